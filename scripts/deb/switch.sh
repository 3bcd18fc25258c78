# scripts/try-deb.sh runs this as root on a Debian with systemd, Java and Kafka. A controller moves from Java to the launcher,
# to kraftd.service, and back. Then a new node with both roles runs. The lines for the units come from the package's manual.
manual=/usr/share/doc/kraftd
cluster=5L6g3nShT-eMCtK--X86sw
controller=/opt/kafka/config/controller.properties

# edit UNIT: does what `systemctl edit` does with the lines on standard input.
edit() {
    mkdir -p "/etc/systemd/system/$1.service.d"
    tee "/etc/systemd/system/$1.service.d/override.conf" | grep =
    systemctl daemon-reload
}
# printed HEADING: prints the first lines for a unit below this heading of CONTAINERS.md.
printed() {
    sed -n "/^#* $1\$/,\$p" $manual/CONTAINERS.md | sed -n '/^\[Service\]/,$p' | sed '/^```/,$d'
}
# java_unit NAME FILE
java_unit() {
    cat >"/etc/systemd/system/$1.service" <<END
[Service]
User=kafka
Environment=JAVA_HOME=$JAVA_HOME
ExecStart=/opt/kafka/bin/kafka-server-start.sh $2
SuccessExitStatus=143
[Install]
WantedBy=multi-user.target
END
    runuser -u kafka -- /opt/kafka/bin/kafka-run-class.sh kafka.tools.StorageTool format -t $cluster -c "$2"
    systemctl enable --now "$1"
}
tool() { # tool CLASS ARGUMENT...
    class=$1
    shift
    /opt/kafka/bin/kafka-run-class.sh -Dorg.slf4j.simpleLogger.defaultLogLevel=error "org.apache.kafka.tools.$class" \
        --bootstrap-server localhost:9092 "$@"
}
# runs PROGRAM: this program leads.
runs() {
    timeout 90 sh -c "until kraftd status 2>&1 | tee /status | grep -E '^1 .* leader .* $1'; do sleep 0.5; done" || {
        cat /status
        journalctl --no-pager -n 30 -u kafka -u kraftd
        exit 1
    }
}
# writes TOPIC: creates a topic, which needs the controller, and writes 100 messages to it.
writes() {
    tool TopicCommand --create --topic "$1" --partitions 3
    test "$(tool VerifiableProducer --topic "$1" --max-messages 100 --acks -1 | grep -c producer_send_success)" = 100
}
reads() {
    for topic; do
        test "$(tool consumer.ConsoleConsumer --topic "$topic" --from-beginning --max-messages 100 --timeout-ms 60000 | sort -u | wc -l)" = 100
    done
}
# node ROLES ID LISTENERS DIRECTORY: prints the file of a node.
node() {
    printf '%s\n' "process.roles=$1" "node.id=$2" "listeners=$3" "log.dirs=$4" controller.listener.names=CONTROLLER \
        controller.quorum.voters=1@localhost:9093 offsets.topic.replication.factor=1 offsets.topic.num.partitions=1
}
export JAVA_HOME=/usr/lib/jvm/java-17-openjdk-amd64
set -x

dpkg -i /kraftd.deb
useradd --system kafka
install -d -o kafka /var/lib/kafka /opt/kafka/logs
node controller 1 CONTROLLER://localhost:9093 /var/lib/kafka/controller >$controller
node broker 2 PLAINTEXT://localhost:9092 /var/lib/kafka/broker >/opt/kafka/config/broker.properties
java_unit kafka $controller
java_unit broker /opt/kafka/config/broker.properties
runs java
writes under-java

printed systemd | edit kafka
systemctl restart kafka
runs kraftd
writes under-the-launcher

printed "The last step: kraftd.service" | edit kraftd
systemctl disable --now kafka
systemctl enable --now kraftd
runs kraftd
writes under-kraftd-service

systemctl disable --now kraftd
{
    printed systemd
    echo Environment=KRAFTD=off
} | edit kafka
systemctl enable --now kafka
runs java
journalctl -u kafka | grep "Java runs the node"
systemctl revert kafka kraftd
systemctl restart kafka
runs java
writes back-under-java
reads under-java under-the-launcher under-kraftd-service back-under-java
systemctl disable --now broker
systemctl disable --now kafka

# A new cluster with both roles.
{
    echo '[Service]'
    grep '^| a file with both roles' $manual/RUNNING.md | grep -o '`[A-Za-z]*=[^`]*`' | tr -d '`'
} | edit kraftd
node broker,controller 1 PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093 /var/lib/kraftd >/etc/kraftd/controller.properties
runuser -u kraftd -- kraftd storage format -t $cluster -c /etc/kraftd/controller.properties
systemctl enable --now kraftd
writes before
systemctl stop kraftd
find /var/lib/kraftd -name .kafka_cleanshutdown | grep .
systemctl start kraftd
writes after
reads before after
