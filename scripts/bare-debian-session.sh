#!/bin/sh
# The commands that scripts/bare-debian.sh runs on the bare Debian. Each one is printed, and the first that fails ends
# the session.
set -eu
refused() { # refused COMMAND...
    if "$@"; then exit 1; fi
}
cd /opt/kraftd-*
set -x
bin/kraftd --version
grep "Apache Kafka" NOTICE
grep -w raft-engine licenses/crates.txt
ls licenses/aws-lc.txt licenses/jemalloc.txt licenses/musl.txt
id=$(bin/kafka-storage.sh random-uuid)

# A file with both roles needs a Java Kafka, which is not installed here.
refused bin/kafka-server-start.sh -daemon config/kraft/server.properties
bin/kraftd split config/kraft/server.properties
file=config/kraft/controller.properties
bin/kafka-storage.sh format -t "$id" -c $file
bin/kafka-storage.sh info -c $file
bin/kafka-server-start.sh -daemon $file
leads="Becoming the active controller"
timeout 20 sh -c "until grep '$leads' logs/kafkaServer.out; do sleep 0.1; done"
grep VmRSS "/proc/$(pidof kraftd)/status"
bin/kafka-server-stop.sh
timeout 20 sh -c 'while pidof kraftd; do sleep 0.1; done' >/dev/null
tail -n 1 logs/kafkaServer.out

# The commands without .sh, on the directory of the first start.
rm logs/kafkaServer.out
bin/kafka-server-start -daemon $file
timeout 20 sh -c "until grep -s '$leads' logs/kafkaServer.out; do sleep 0.1; done"
bin/kraftd dump --records /var/lib/kraftd | head -n 3
bin/kafka-server-stop
timeout 20 sh -c 'while pidof kraftd; do sleep 0.1; done' >/dev/null
refused bin/kafka-server-stop
