#!/bin/sh
# Tests kraftd's own image with Docker. It takes a minute if scripts/package.sh has built the image.
set -eu
cd "$(dirname "$0")/.."
. scripts/image/docker.sh
image=kraftd:$version
data=/var/lib/kafka/data
docker network create --internal "$prefix" >/dev/null

# start NUMBER OPTION...: replaces the container of a controller by a new one.
start() {
    number=$1
    shift
    docker rm --force --volumes "$prefix-$number" >/dev/null 2>&1 || true
    docker run --detach --name "$prefix-$number" --network "$prefix" --hostname "controller-$number" \
        --network-alias "controller-$number" -e "KAFKA_NODE_ID=$number" -e KAFKA_PROCESS_ROLES=controller \
        -e KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER -e KAFKA_LISTENERS=CONTROLLER://:9093 "$@" "$image" >/dev/null
}

# inside NUMBER COMMAND...
inside() {
    number=$1
    shift
    docker exec "$prefix-$number" "$@"
}

# ends NUMBER CODE TEXT: the container ends with this exit code, and has logged this.
ends() {
    code=$(timeout 60 docker wait "$prefix-$1") || fail "controller $1 still runs"
    [ "$code" = "$2" ] && prints "$3" docker logs "$prefix-$1" || fail "expected exit code $2 and \`$3\`, but the code is $code"
    echo "ok: controller $1 ends with $code, $3"
}

stop() {
    docker stop "$prefix-$1" >/dev/null
    ends "$1" 0 "shut down completed"
}

# reports NUMBER PATTERN: `kraftd status` in a container finds a leader, and prints this.
reports() {
    eventually "controller $1 reports $2" prints "$2" inside "$1" kraftd status --timeout 1s
}

echo "# A static quorum, with the restrictions of a hardened cluster"
static() {
    start "$1" --read-only --user 4242:4242 --cap-drop ALL --security-opt no-new-privileges -v "$prefix-$1:$data" \
        -e KAFKA_CONTROLLER_QUORUM_VOTERS=1@controller-1:9093,2@controller-2:9093,3@controller-3:9093 \
        -e KAFKA_KRAFTD_HTTP_LISTENER=:9404
}
static 1
eventually "a controller is healthy without a leader" prints '^healthy' docker inspect -f '{{.State.Health.Status}}' "$prefix-1"
static 2
static 3
reports 1 "3 of 3"
[ "$(inside 1 cat /proc/1/comm)" = kraftd ] || fail "kraftd is not process 1"
for check in 'nc -z localhost PORT' 'nc -vzw 2 controller-2 PORT' 'nc 127.0.0.1 PORT -w2 -z' 'bash -c ": </dev/tcp/localhost/PORT"'; do
    eventually "the health check $check" inside 1 sh -c "$(echo "$check" | sed s/PORT/9093/)"
    ! inside 1 sh -c "$(echo "$check" | sed s/PORT/9099/)" 2>/dev/null || fail "$check succeeds on a closed port"
done
inside 1 /launcher/bin/java -version 2>&1 | grep -q "finds no java" || fail "the image has no launcher"
leader=$(inside 1 kraftd status | awk '$3 == "leader" { print $1 }')
other=$((leader % 3 + 1))
stop "$leader"
reports $other "Start controller $leader"
static "$leader"
eventually "a new container is ready" inside $other wget -qO- "http://controller-$leader:9404/readyz"
prints "already formatted" docker logs "$prefix-$leader" || fail "the new container lacks the data"
docker kill --signal STOP "$prefix-$other" >/dev/null
! inside $other kraftd container health 2>/dev/null || fail "a suspended controller is healthy"

echo "# A dynamic quorum"
# dynamic NUMBER OPTION...
dynamic() {
    number=$1
    shift
    start "$number" -v "$prefix-dynamic-$number:$data" -e KAFKA_CONTROLLER_QUORUM_AUTO_JOIN_ENABLE=true \
        -e KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=controller-1:9093,controller-2:9093,controller-3:9093 "$@"
}
containers | xargs docker rm --force >/dev/null
dynamic 1
ends 1 1 KRAFTD_INITIAL_CONTROLLERS
dynamic 1 -e KRAFTD_INITIAL_CONTROLLERS=standalone
reports 1 "1 of 1"
dynamic 2 -e KRAFTD_INITIAL_CONTROLLERS=none
dynamic 3 -e KRAFTD_INITIAL_CONTROLLERS=none
reports 1 "3 of 3"
containers | xargs docker rm --force >/dev/null
dynamic 1 -e KRAFTD_INITIAL_CONTROLLERS=standalone
dynamic 2
dynamic 3
reports 1 "3 of 3"
containers | xargs docker rm --force >/dev/null

echo "# Mounts"
alone() {
    start 1 -e KAFKA_CONTROLLER_QUORUM_VOTERS=1@controller-1:9093 "$@"
}
# leads DIRECTORY OPTION...: a new container that is the only voter leads, and has its data in this directory.
leads() {
    directory=$1
    shift
    alone "$@"
    reports 1 "1 of 1"
    inside 1 test -e "$directory/meta.properties" || fail "$directory is not formatted"
    stop 1
}
leads $data -e KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT
prints "mounted no volume" docker logs "$prefix-1" || fail "there is no warning"
docker start "$prefix-1" >/dev/null
reports 1 "1 of 1"
[ "$(docker logs "$prefix-1" 2>&1 | grep -c "mounted no volume")" = 2 ] || fail "the second start does not warn"
alone -v "$prefix-above:/var/lib/kafka"
ends 1 1 "Move the mount to $data"
leads /var/lib/kafka/metadata -v "$prefix-above:/var/lib/kafka" -e KAFKA_LOG_DIRS=/var/lib/kafka/metadata
alone -v "$prefix-beside:$data" -e KAFKA_LOG_DIRS=/tmp/kraft-combined-logs
ends 1 1 "Set KAFKA_LOG_DIRS=$data"
alone -v "$prefix-beside:$data" -e KAFKA_LOG_DIRS=/tmp/kraft-combined-logs --read-only --tmpfs /tmp
ends 1 1 "Set KAFKA_LOG_DIRS=$data"
leads $data/meta -v "$prefix-two:$data" -e KAFKA_LOG_DIRS=$data/logs -e KAFKA_METADATA_LOG_DIR=$data/meta
alone -v "$prefix-two:$data"
ends 1 1 "set KAFKA_LOG_DIRS=$data/meta"
leads /tmp/other -e KAFKA_LOG_DIR=/tmp/other -e KRAFTD_RELEASE_VERSION=3.9
prints "Formatting .* 3.9-IV0" docker logs "$prefix-1" || fail "the release is not 3.9"
leads $data -v "$prefix-moved:$data"
alone -v "$prefix-moved:/data"
ends 1 1 "set KAFKA_LOG_DIRS=/data"
leads /tmp/kafka-logs -v "$prefix-moved:/tmp/kafka-logs"
prints "already formatted" docker logs "$prefix-1" || fail "the mounted log is not used"
alone -v "$prefix-moved:$data" -e CLUSTER_ID=4L6g3nShT-eMCtK--X86sw
ends 1 1 "Invalid cluster.id"
echo log.dirs=/tmp/mounted >"$folder/server.properties"
chmod 644 "$folder/server.properties"
leads /tmp/mounted -v "$folder:/mnt/shared/config:ro"
alone -e KAFKA_PROCESS_ROLES=
ends 1 1 "process.roles"
