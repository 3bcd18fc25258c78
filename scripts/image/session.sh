# Runs inside of the namespaces of scripts/try-image.sh. The arguments are a folder with the files of the image in `image`,
# and a folder with the jars of Kafka or an empty word.
cd "$1"
jars=$2
cluster_id=4L6g3nShT-eMCtK--X86sw
voters=1@controller-1:9093,2@controller-2:9093,3@controller-3:9093

fail() {
    echo "failed: $1" >&2
    tail -n 20 ./*.log >&2
    exit 1
}

# eventually WHAT COMMAND...: repeats the command until it succeeds. Its output is in the file `output`.
eventually() {
    what=$1
    shift
    deadline=$(($(date +%s) + 90))
    until "$@" >output 2>&1; do
        [ "$(date +%s)" -lt $deadline ] || fail "$what: $(cat output)"
        sleep 0.1
    done
    echo "ok: $what"
}

ls image/opt/kafka/NOTICE image/opt/kafka/licenses/crates.txt

# Each host is a network namespace on one bridge, and all know each other by name, as in a network of compose. A container
# without a `hostname` has its id as host name, and the others know that name, too.
mount -t tmpfs none /run
ip link add bridge up type bridge
echo "127.0.0.1 localhost" >hosts
number=0
for host in controller-1 controller-2 controller-3 kafka-1; do
    number=$((number + 1))
    ip netns add $host
    ip link add $host up master bridge type veth peer name eth0 netns $host
    ip -n $host address add 10.0.0.$number/24 dev eth0
    ip -n $host link set eth0 up
    ip -n $host link set lo up
    echo "10.0.0.$number $host c0ffee00000$number" >>hosts
done
chmod 644 hosts

# create NUMBER: gives the container controller-NUMBER the files of the image.
create() {
    rm -rf "controller-$1"
    cp -a image "controller-$1"
    mkdir "controller-$1/proc" "controller-$1/dev"
    cp -p hosts "controller-$1/etc/hosts"
}

# start NUMBER VARIABLE...: starts a container, like `docker start`. The command of the image is its process 1.
start() {
    name=controller-$1
    hostname=c0ffee00000$1
    shift
    printf '%s\n' PATH=/opt/kafka/bin:/bin KRAFTD_CONTAINER=1 "$@" >"$name.env"
    # shellcheck disable=SC2016 # for the inner shell
    ip netns exec "$name" unshare --mount --uts --pid --fork sh -eu -c '
        hostname "$2"
        mount -t proc proc "$1/proc"
        for device in null random urandom; do
            touch "$1/dev/$device"
            mount --bind "/dev/$device" "$1/dev/$device"
        done
        ln -sfn /proc/self/fd "$1/dev/fd"
        exec chroot --userspec=1000:1000 "$1" env -i $(cat "$1.env") /etc/kafka/docker/run
    ' sh "$name" "$hostname" >"$name.log" 2>&1 &
    echo $! >"$name.pid"
}

# process_of NUMBER: prints the id that process 1 of a container has here.
process_of() {
    grep -lsx "PPid:.$(cat "controller-$1.pid")" /proc/[0-9]*/status | cut -d / -f 3
}

# inside NUMBER COMMAND...: runs a command in a container, like `docker exec`.
inside() {
    name=controller-$1
    process=$(process_of "$1")
    shift
    # shellcheck disable=SC2046 # one variable on each line
    nsenter --target "$process" --mount --uts --net --pid --root --wd --setuid 1000 --setgid 1000 \
        /bin/env -i $(cat "$name.env") "$@"
}

# ends NUMBER CODE TEXT: the container ends with this exit code, and has logged this.
ends() {
    code=0
    wait "$(cat "controller-$1.pid")" || code=$?
    if [ "$code" != "$2" ] || ! grep -q "$3" "controller-$1.log"; then
        fail "expected exit code $2 and \`$3\` from controller-$1, but the code is $code"
    fi
    echo "ok: controller-$1 ends with $code, $3"
}

# stop NUMBER: stops a container, like `docker stop`.
stop() {
    kill "$(process_of "$1")"
    ends "$1" 0 "shut down completed"
}

# reports NUMBER PATTERN: `kraftd status` in a container finds a leader, and prints this.
reports() {
    inside "$1" kraftd status --timeout 1s >report && cat report && grep -q "$2" report
}

# example NUMBER VARIABLE...: starts a container with the variables that a controller has in Kafka's compose example of
# isolated controllers (docker/examples/docker-compose-files/cluster/isolated/plaintext), and then with further ones.
example() {
    number=$1
    shift
    start "$number" "KAFKA_NODE_ID=$number" KAFKA_PROCESS_ROLES=controller KAFKA_CONTROLLER_QUORUM_VOTERS=$voters \
        KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_LISTENERS=CONTROLLER://:9093 CLUSTER_ID=$cluster_id \
        KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1 KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0 \
        KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1 KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1 \
        KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR=1 KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR=1 \
        KAFKA_LOG_DIRS=/tmp/kraft-combined-logs "$@"
}

# kafka CLASS ARGUMENT...: runs a program of Kafka on the host kafka-1.
kafka() {
    ip netns exec kafka-1 java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Djdk.net.hosts.file=hosts -cp "$jars/*" "$@"
}

# Starts the first broker of the example, with the properties that its variables stand for.
start_broker() {
    cat >broker.properties <<END
node.id=4
process.roles=broker
controller.quorum.voters=$voters
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://:19092,PLAINTEXT_HOST://:9092
advertised.listeners=PLAINTEXT://kafka-1:19092,PLAINTEXT_HOST://localhost:29092
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
inter.broker.listener.name=PLAINTEXT
offsets.topic.replication.factor=1
group.initial.rebalance.delay.ms=0
transaction.state.log.min.isr=1
transaction.state.log.replication.factor=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
log.dirs=$PWD/broker
END
    kafka kafka.tools.StorageTool format -t $cluster_id -c broker.properties >kafka-1.log 2>&1 || fail "format the broker"
    kafka kafka.Kafka broker.properties >kafka-1.log 2>&1 &
}

echo "# The compose example of isolated controllers"
for number in 1 2 3; do
    create $number
    example $number
done
eventually "three containers elect a leader" reports 1 "3 of 3"
cat output
[ "$(inside 1 cat /proc/1/comm)" = kraftd ] || fail "kraftd is not process 1"
for check in 'nc -z localhost PORT' 'nc -vzw 2 controller-2 PORT' 'nc 127.0.0.1 PORT -w2 -z' 'bash -c ": </dev/tcp/localhost/PORT"'; do
    eventually "the health check $check" inside 1 /bin/sh -c "$(echo "$check" | sed s/PORT/9093/)"
    ! inside 1 /bin/sh -c "$(echo "$check" | sed s/PORT/9099/)" 2>/dev/null || fail "$check succeeds on a closed port"
done
inside 1 /launcher/bin/java -version 2>&1 | grep -q "finds no java" || fail "the image has no launcher"
if [ -n "$jars" ]; then
    start_broker
    eventually "a Java broker registers" grep "Kafka Server started" kafka-1.log
fi
leader=$(awk '$3 == "leader" { print $1 }' report)
other=$((leader % 3 + 1))
stop "$leader"
eventually "the other two elect a leader" reports $other "2 of 3"
if [ -n "$jars" ]; then
    kafka org.apache.kafka.tools.TopicCommand --bootstrap-server kafka-1:19092 --create --topic orders >topics.log 2>&1 ||
        fail "create a topic"
    echo "ok: the broker follows the new leader: $(grep '^Created topic' topics.log)"
fi
example "$leader" KAFKA_KRAFTD_HTTP_LISTENER=:9404
eventually "the container comes back with its data, and /readyz answers 200" \
    inside $other wget -qO- "http://controller-$leader:9404/readyz"
for number in 1 2 3; do
    stop $number
done

# alone DIRECTORY VARIABLE...: a new container that is the only voter leads, and has its data in this directory.
alone() {
    directory=$1
    shift
    start 1 KAFKA_NODE_ID=1 KAFKA_CONTROLLER_QUORUM_VOTERS=1@controller-1:9093 "$@"
    eventually "leads with its data in $directory" reports 1 "1 of 1"
    [ -e "controller-1$directory/meta.properties" ] || fail "$directory is not formatted"
    stop 1
}

echo "# Other ways to configure a container"
set -- KAFKA_PROCESS_ROLES=controller KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_LISTENERS=CONTROLLER://:9093
create 1
alone /var/lib/kafka/data "$@" KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT
create 1
alone /tmp/other "$@" KAFKA_LOG_DIR=/tmp/other KRAFTD_RELEASE_VERSION=3.9
grep "Formatting .* 3.9-IV0" controller-1.log || fail "the release is not 3.9"
mv controller-1/tmp/other volume
create 1
mkdir controller-1/data controller-1/tmp/kafka-logs
mount --bind volume controller-1/data
example 1
ends 1 1 "Set KAFKA_LOG_DIRS=/data"
umount controller-1/data
mount --bind volume controller-1/tmp/kafka-logs
alone /tmp/kafka-logs "$@"
grep "already formatted" controller-1.log || fail "the mounted log is not used"
umount controller-1/tmp/kafka-logs
create 1
cp image/opt/kafka/config/controller.properties controller-1/mnt/shared/config/server.properties
alone /tmp/mounted KAFKA_LOG_DIRS=/tmp/mounted
create 1
example 1 KAFKA_PROCESS_ROLES=
ends 1 1 "process.roles"
