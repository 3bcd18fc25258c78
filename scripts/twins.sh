#!/bin/sh
# Plays the day of each seed with real brokers, under Java's controllers and under kraftd, and compares the two:
# scripts/twins.sh [--brokers|--power] [--early-fencing] SEED... An option applies to the seeds that follow it.
# tests/TWINS.md explains them. A seed takes about two minutes. The logs stay in target/twins.
set -eu
cd "$(dirname "$0")/.."
usage() {
    echo "usage: $0 [--brokers|--power] [--early-fencing] SEED..., such as $0 \$(seq 100 119)" >&2
    exit 2
}
last=
for last; do
    case $last in
    --brokers | --power | --early-fencing) ;;
    "" | *[!0-9]*) usage ;;
    esac
done
case $last in "" | --*) usage ;; esac
scripts/setup.sh --faults
KRAFTD_TWINS="$*" scripts/run-tests.sh --quiet --test faults -- never_worse_than_java --nocapture
