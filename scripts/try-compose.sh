#!/bin/sh
# Runs examples/containers with Docker Compose: a cluster moves from Java to kraftd and back, and a new one starts on
# kraftd. Each must keep all acknowledged messages. KAFKA_IMAGE names Kafka's image. It takes some minutes.
set -eu
cd "$(dirname "$0")/.."
. scripts/image/docker.sh
# Kafka may start slowly.
patience=180
usual=$(sed -n 's/^ARG BASE=//p' examples/containers/Dockerfile)
kafka_image=${KAFKA_IMAGE:-$usual}
docker build --quiet -t "$prefix" --build-arg "BASE=$kafka_image" examples/containers

compose() {
    docker compose --project-name "$prefix" --project-directory "$folder" "$@"
}

# up IMAGE: starts the example with this image for the controllers, and without ports on the host.
up() {
    sed "s|image: $usual|image: $kafka_image|; s|image: kafka-with-kraftd|image: $1|; /ports:/d" \
        examples/containers/compose.yaml >"$folder/compose.yaml"
    compose up --detach >"$folder/log" 2>&1 || fail "docker compose up: $(cat "$folder/log")"
}

# exchange_addresses: replaces the controllers. Docker hands out the lowest free address, so each gets that of another.
exchange_addresses() {
    # shellcheck disable=SC2046 # lists of containers
    set -- $(docker inspect --format '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}{{.Name}}' \
        $(containers | grep controller) | sort -V | cut -d / -f 2)
    # A JVM caches an address for 30 s. The brokers' caches expire, and fill again while they search for a leader.
    sleep 30
    docker pause "$@" >/dev/null
    sleep 8
    docker unpause "$@" >/dev/null
    compose up --no-start >"$folder/log" 2>&1 || fail "docker compose up: $(cat "$folder/log")"
    for container in "$2" "$3" "$1"; do
        docker start "$container" >/dev/null
    done
}

# tool CLASS ARGUMENT...: runs one of Kafka's tools beside a broker.
tool() {
    class=$1
    shift
    compose exec -T broker-4 timeout $patience /opt/kafka/bin/kafka-run-class.sh "org.apache.kafka.tools.$class" \
        --bootstrap-server broker-4:19092 "$@"
}

# writes TOPIC: creates a topic, which needs the controllers, and writes 100 messages to it.
writes() {
    eventually "the topic $1 is created" tool TopicCommand --create --if-not-exists --topic "$1" --partitions 6
    acknowledged=$(tool VerifiableProducer --topic "$1" --max-messages 100 --acks -1 | grep -c producer_send_success || true)
    [ "$acknowledged" = 100 ] || fail "only $acknowledged messages of $1 are acknowledged"
}

reads() {
    for topic; do
        found=$(tool consumer.ConsoleConsumer --topic "$topic" --from-beginning --max-messages 100 --timeout-ms 60000 2>/dev/null |
            grep -x '[0-9]*' | sort -u | wc -l)
        [ "$found" = 100 ] || fail "only $found messages of $topic are read"
        echo "ok: all messages of $topic are read"
    done
}

# runs PROGRAM: `kraftd status` shows that this program runs all three voters.
runs() {
    status=$(compose exec -T controller-1 kraftd status) && echo "$status" &&
        [ "$(echo "$status" | grep -cE "^[123] .* (leader|follower) .* $1")" = 3 ]
}

echo "# From Java to kraftd, and back"
up "$kafka_image"
writes under-java
up "$prefix"
eventually "kraftd runs the controllers" runs kraftd
writes under-kraftd
echo KRAFTD=off >"$folder/.env"
exchange_addresses
eventually "Java runs the controllers" runs java
writes back-under-java
reads under-java under-kraftd back-under-java

for image in "$prefix" "kraftd:$version"; do
    echo "# A new cluster with the controllers of $image"
    compose down --volumes --timeout 0 >/dev/null 2>&1
    rm -f "$folder/.env"
    up "$image"
    writes before
    eventually "kraftd runs the controllers" runs kraftd
    compose down >/dev/null 2>&1
    up "$image"
    writes after
    reads before after
done
