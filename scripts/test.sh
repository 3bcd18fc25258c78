#!/bin/sh
# Runs the tests that every change must pass, from a fresh clone, real Kafka brokers included. .ci/run adds the lints
# and the slower tests.
set -eu
cd "$(dirname "$0")/.."
echo "This takes 10 to 20 minutes on two cores, and half of that once everything is built." >&2
scripts/setup.sh --java
# Each commit gives the property tests other cases, and always the same ones.
commit=$(git rev-parse --short=8 HEAD 2>/dev/null || echo 0)
export PROPTEST_RNG_SEED="${PROPTEST_RNG_SEED:-$((0x$commit))}"
echo "PROPTEST_RNG_SEED=$PROPTEST_RNG_SEED" >&2
cargo test --locked --workspace --no-run
cargo test --locked --workspace --lib --bins

# Tests with real processes wait for much of their time. The other tests use that time.
log=${CARGO_TARGET_DIR:-target}/test-background.log
env --default-signal=INT nice -n 19 sh -ec '
    scripts/run-tests.sh --test core -- --skip simulation:: --skip search::
    KRAFTD_SEEDS=20 scripts/run-tests.sh --test core -- raft_survives controllers_survive
    cargo test --locked --workspace --test crash_lab --test hostile' >"$log" 2>&1 &
background=$!
status=0
cargo test --locked --test it -- --test-threads $(($(nproc) + 4)) &&
    scripts/run-tests.sh --test java -- failover_under_load:: || status=$?
# The output ends with the failure, if there is one.
if wait $background; then
    [ $status = 0 ] || exit $status
else
    status=$?
fi
cat "$log"
exit $status
