#!/bin/sh
# Runs the tests that are too slow for CI. Run it before a release, as root. It takes about LONG_MINUTES minutes on two cores.
# Arguments name the parts to run instead of all:
#   simulation      new seeds of the simulation and of the random histories
#   search          a longer search of the orders of events
#   bug-bank        known bugs are built in, and the tests must find each one
#   dependencies    licences and security advisories (deny.toml)
#   build-packages  the tarball, the image and the Debian package
#   java            the ignored tests with real Kafka, and new seeds of random commands
#   faults          new seeds of faults and signals for real processes, and silent leaders
#   monitoring      the web page in a browser, and dashboards in Prometheus
#   try-packages    installs and runs what build-packages has built
# Every run draws new seeds and prints them. KRAFTD_FIRST_SEED=N repeats those of an earlier run.
set -eu
cd "$(dirname "$0")/.."
logs=target/test-long

simulation() {
    KRAFTD_SEEDS=$seed..$((seed + 200)) cargo test --locked --test core every_seed
    KRAFTD_SEEDS=$seed..$((seed + 1000)) cargo test --locked --test core raft::scripts::random::
    PROPTEST_RNG_SEED=$seed HISTORIES=5000 cargo test --locked --test core no_leader_lacks
}

search() {
    KRAFTD_SEARCH_SECONDS=120 cargo test --locked --test core no_order_of_events -- --nocapture
}

bug_bank() {
    scripts/bug-bank.sh
}

dependencies() {
    command -v cargo-deny >/dev/null 2>&1 || cargo install --locked cargo-deny
    cargo deny check
}

java() {
    cargo test --locked --test java -- --ignored --skip with_the_tarball
    KRAFTD_SEEDS=$seed..$((seed + 3)) cargo test --locked --test java random_commands
}

faults() {
    KRAFTD_SEED=$seed cargo test --locked --test faults survive
    KRAFTD_SEED=$seed cargo test --locked --test it random_signals
    KRAFTD_SEED=$seed cargo test --locked --test faults silence:: -- --ignored --skip in_the_sandbox --show-output
}

monitoring() {
    cargo test --locked --test it -- --ignored server::page server::dashboards
}

build_packages() {
    scripts/package.sh tarball image deb
}

try_packages() {
    scripts/bare-debian.sh
    scripts/try-image.sh
    scripts/try-deb.sh
    cargo test --locked --test java with_the_tarball -- --ignored
}

# Runs each part up to its first failure, with its output in a file, and notes those that fail.
run() {
    for part; do
        began=$(date +%s)
        # In a condition, the shell would ignore `set -e` for the whole part.
        set +e
        (set -ex && "$(echo "$part" | tr - _)") >"$logs/$part.log" 2>&1
        code=$?
        set -e
        took="$(($(date +%s) - began)) s"
        if [ $code = 0 ]; then
            echo "$part: passed in $took"
        else
            echo "$part: FAILED after $took. Its output is in $logs/$part.log" | tee -a "$logs/failed"
        fi
    done
}

# These parts need only a processor. They use the time in which the tests with Kafka wait.
beside_java="bug-bank build-packages simulation search dependencies"
# These parts measure time, or need the packages.
alone="faults monitoring try-packages"
all="java $beside_java $alone"
for part; do
    case " $all " in
    *" $part "*) ;;
    *) echo "there is no part $part. The parts are: $all" >&2 && exit 2 ;;
    esac
done
seed=${KRAFTD_FIRST_SEED:-$(od -An -N4 -tu4 /dev/urandom | tr -d ' ')}
echo "KRAFTD_FIRST_SEED=$seed. The output of each part goes to $logs."
rm -rf $logs
mkdir -p $logs
for tools in java clients browser dashboards musl image deb; do
    scripts/setup.sh --$tools
done
cargo test --locked --workspace --no-run --quiet
# shellcheck disable=SC2086 # lists of parts
if [ $# -gt 0 ]; then
    run "$@"
else
    run java &
    (renice -n 19 -p "$(exec sh -c 'echo $PPID')" >/dev/null && run $beside_java)
    wait
    run $alone
fi
[ ! -e $logs/failed ]
