#!/bin/sh
# Plays the day of each seed with real brokers, under Java's controllers and under kraftd, and compares what the clients
# felt: scripts/twins.sh SEED... A seed takes about two minutes. The logs stay in target/twins.
set -eu
cd "$(dirname "$0")/.."
case "$*" in
"" | *[!0-9\ ]*) echo "usage: $0 SEED..., such as $0 \$(seq 100 119)" >&2 && exit 2 ;;
esac
scripts/setup.sh --java
KRAFTD_TWINS="$*" cargo test --locked --quiet --test faults never_worse_than_java -- --nocapture
