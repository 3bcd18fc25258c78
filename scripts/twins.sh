#!/bin/sh
# Plays the day of each seed with real brokers, under Java's controllers and under kraftd, and compares the two:
# scripts/twins.sh [--brokers] SEED... With --brokers, a day has two episodes of brokers in place of the faults of
# controllers and links. A seed takes about two minutes. The logs stay in target/twins.
set -eu
cd "$(dirname "$0")/.."
arguments="$*"
case "${arguments#--brokers }" in
"" | *[!0-9\ ]*) echo "usage: $0 [--brokers] SEED..., such as $0 \$(seq 100 119)" >&2 && exit 2 ;;
esac
scripts/setup.sh --faults
KRAFTD_TWINS=$arguments scripts/run-tests.sh --quiet --test faults -- never_worse_than_java --nocapture
