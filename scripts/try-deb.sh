#!/bin/sh
# Tests the Debian package and its unit on a new Debian with systemd, in namespaces of its own. The first boot installs,
# starts, upgrades and removes the package. The second has Java and Kafka, and switches a cluster to kraftd and back.
# Needs root, and takes some minutes if scripts/package.sh has built the package.
set -eu
cd "$(dirname "$0")/.."
if [ "$(id -u)" != 0 ]; then
    echo "only root can make a Debian and boot it: run this as root" >&2
    exit 1
fi
scripts/setup.sh --systemd
scripts/setup.sh --java
scripts/fetch-jars.sh
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1 | tr - '~')
deb=target/kraftd_$version-1_$(dpkg --print-architecture).deb
[ -e "$deb" ] || scripts/package.sh deb
. /etc/os-release

folder=$(mktemp -d)
trap 'rm -rf --one-file-system "$folder"' EXIT
root=$folder/debian
debootstrap --variant=minbase --include=systemd,adduser "$VERSION_CODENAME" "$root" >"$folder/log" 2>&1 || {
    tail "$folder/log" >&2
    exit 1
}
echo "127.0.0.1 localhost" >"$root/etc/hosts"
echo localhost >"$root/etc/hostname"
cp "$deb" "$root/kraftd.deb"
cat >"$root/etc/systemd/system/session.service" <<END
[Unit]
SuccessAction=exit
FailureAction=exit
[Service]
ExecStart=/bin/sh -eu /session.sh
StandardOutput=truncate:/session.log
END

# boot SCRIPT: boots the Debian, runs this script there, and prints its output.
boot() {
    cp "$1" "$root/session.sh"
    # Without systemd on this machine, the container cannot get a unit of its own.
    [ -d /run/systemd/system ] && unit="" || unit=--keep-unit
    code=0
    timeout 900 systemd-nspawn --directory="$root" --private-network --register=no $unit --link-journal=no \
        --console=read-only --boot -- --unit=session.service >"$folder/log" 2>&1 || code=$?
    cat "$root/session.log" || tail "$folder/log" >&2
    return $code
}

# Puts Java and Kafka where the manual has them. Maven Central lacks Kafka's scripts, so two short ones stand in for them.
install_kafka() {
    jlink --add-modules java.se,jdk.unsupported,jdk.management --output "$root/usr/lib/jvm/java-17-openjdk-amd64"
    ln -s /usr/lib/jvm/java-17-openjdk-amd64/bin/java "$root/usr/bin"
    kafka=$root/opt/kafka
    mkdir -p "$kafka/bin" "$kafka/config"
    cp -RL "target/kafka/$(scripts/kafka-release.sh)" "$kafka/libs"
    cat >"$kafka/bin/kafka-run-class.sh" <<'END'
#!/bin/sh
exec "${JAVA_HOME:+$JAVA_HOME/bin/}java" -Xmx256m $gc_log -cp '/opt/kafka/libs/*' "$@"
END
    cat >"$kafka/bin/kafka-server-start.sh" <<'END'
#!/bin/sh
gc_log=-Xlog:gc:file=${LOG_DIR:-/opt/kafka/logs}/gc.log exec /opt/kafka/bin/kafka-run-class.sh kafka.Kafka "$@"
END
    chmod -R a+rX "$kafka"
    chmod 755 "$kafka"/bin/*
}

boot scripts/deb/session.sh
rm -r "$root/var/lib/kraftd"
install_kafka
boot scripts/deb/switch.sh
