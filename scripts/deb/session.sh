# The commands that scripts/try-deb.sh runs as root on a Debian with systemd. Each one is printed, and the first that fails
# ends the session.
refused() { # refused COMMAND...
    if "$@"; then exit 1; fi
}
leads() {
    timeout 20 sh -c 'until kraftd status --timeout 1s >/status 2>&1; do sleep 0.1; done' || {
        cat /status
        journalctl --no-pager -u kraftd
        exit 1
    }
    head -n 1 /status
}
of_service() { # of_service PROPERTY
    systemctl show --value -p "$1" kraftd
}
file=/etc/kraftd/controller.properties
set -x

dpkg -i /kraftd.deb
refused systemctl is-enabled kraftd
refused systemctl is-active kraftd
test -z "$(systemd-analyze verify --man=no kraftd.service 2>&1)"
test "$(stat -c %U:%G:%a /etc/kraftd /var/lib/kraftd | xargs)" = "root:kraftd:750 kraftd:kraftd:750"
ls /usr/share/doc/kraftd/NOTICE /usr/share/doc/kraftd/licenses/crates.txt
ls /usr/share/man/man1/kraftd.1.gz /usr/share/bash-completion/completions/kraftd*
/usr/share/kraftd/launcher/bin/java -version 2>&1 | grep "kraftd's launcher finds no java"

sed -i 's/^controller.quorum.voters=.*/controller.quorum.voters=1@localhost:9093/' $file
# A start without a format fails, and the journal has the cause as an error.
refused systemctl start kraftd
systemctl stop kraftd
journalctl --sync
journalctl -p err -u kraftd | grep "storage format"

runuser -u kraftd -- kraftd storage format -t "$(/usr/share/kraftd/bin/kafka-storage.sh random-uuid)" -c $file
systemctl enable --now kraftd
leads
test "$(stat -c %U "/proc/$(of_service MainPID)")" = kraftd
journalctl -u kraftd | grep "Kafka Server started"
runuser -u nobody -- kraftd status 2>&1 | grep "with sudo"

# A node that dies is started again.
restarts=$(of_service NRestarts)
systemctl kill --signal=KILL kraftd
leads
test "$(of_service NRestarts)" = $((restarts + 1))

# An upgrade keeps the edited file and restarts the node.
pid=$(of_service MainPID)
dpkg -i /kraftd.deb
leads
test "$(of_service MainPID)" != "$pid"

systemctl stop kraftd
test "$(of_service Result):$(of_service ExecMainStatus)" = success:0
kraftd status | grep "is not running"
systemctl start kraftd
leads

pid=$(of_service MainPID)
dpkg --remove kraftd
refused test -e "/proc/$pid"
ls $file /var/lib/kraftd/meta.properties
dpkg --purge kraftd
ls /var/lib/kraftd/meta.properties
test -z "$(find /etc /usr -name '*kraftd*')"
