#!/bin/sh
# Runs a benchmark with the binary that users get: scripts/bench.sh NAME [ARGUMENT...]. docs/PERFORMANCE.md lists the names.
# Nothing else should run on the machine meanwhile.
set -eu
cd "$(dirname "$0")/.."
if [ $# = 0 ]; then
    echo "usage: $0 NAME [ARGUMENT...]" >&2
    exit 2
fi
name=$1
shift
case $name in
limits | quorum) scripts/setup.sh --faults ;;
*) scripts/setup.sh --java ;;
esac
[ "$name" != etcd ] || scripts/setup.sh --new-go
KRAFTD_BINARY=$(scripts/build-static.sh)
export KRAFTD_BINARY
if [ "$name" = limits ]; then
    # These tests print times. Here they also fail if one is above its limit.
    KRAFTD_TIME_LIMITS=1 exec scripts/run-tests.sh --test faults --test java -- --include-ignored --nocapture --test-threads 1 \
        hand_over:: is_not_ready silent_leader two_unreachable_voters
fi
# Cargo also builds the program, which is not measured. Benchmarks always unwind, so with `panic = "abort"` it would compile
# every library twice.
CARGO_PROFILE_RELEASE_PANIC=unwind cargo bench --locked --bench "$name" -- "$@"
