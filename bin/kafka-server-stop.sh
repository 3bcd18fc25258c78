#!/bin/sh
# Stops the kraftd nodes on this machine and the brokers that run beside them, like Kafka's command of this name.
exec "$(dirname "$(readlink -f "$0")")/kraftd.sh" stop --as-kafka "$@"
