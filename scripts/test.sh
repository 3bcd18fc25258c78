#!/bin/sh
# Runs the tests that every change must pass, from a fresh clone, real Kafka brokers included. It needs no privileges: a
# test that needs one is skipped without it. With NO_SKIPS=1, that test fails instead.
set -eu
cd "$(dirname "$0")/.."
if [ $# != 0 ]; then
    echo "$0 takes no arguments. docs/TESTING.md says how to run single tests." >&2
    exit 2
fi
scripts/setup.sh --tests
echo "This takes about 10 minutes on two cores, and 3 once everything is built." >&2
. scripts/first-build.sh
. scripts/proptest-seed.sh

# Maven downloads Kafka while Cargo compiles.
scripts/side-by-side.sh 'cargo test --locked --no-run --lib --bins --test core --test it' scripts/fetch-jars.sh

# Nothing more is downloaded, and the tests must reach their own servers directly.
unset all_proxy http_proxy https_proxy ALL_PROXY HTTP_PROXY HTTPS_PROXY
skips=$(sed -n 's/^[^#]/--skip &/p' tests/it/slow.txt | xargs)
scripts/count-tests.sh scripts/side-by-side.sh "
    cargo test --locked --no-fail-fast --lib --bins
    scripts/run-tests.sh --unoptimised --test it -- --test-threads $(($(nproc) + 4)) $skips" "
    cargo test --locked --test core"
echo "This command leaves out the slow tests. .ci/run adds them and needs root: see docs/TESTING.md."
