#!/bin/sh
# Runs the tests that are too slow for CI. Run it before a release, as root. It takes several hours on two cores.
# Arguments name the parts to run instead of all:
#   simulation      new seeds of the simulation and of the random histories
#   search          a longer search of the orders of events
#   bug-bank        known bugs are built in, and the tests must find each one
#   fuzz            each fuzz target for 20 seconds
#   dependencies    licences and security advisories (deny.toml)
#   build-packages  the tarball, the image and the Debian package
#   java            the ignored tests with real Kafka, and new seeds of random commands
#   runbooks        new seeds of an operator's steps on nodes with both roles
#   two-faults      the advice heals new pairs of faults
#   advice          the stories on secured clusters and on nodes with both roles, and new seeds of mistakes
#   faults          new seeds of faults and signals for real processes, and silent leaders
#   shop            `kraftd chaos` finds the five mistakes of examples/shop
#   twins           new days with real brokers, under Java's controllers and under kraftd
#   monitoring      the web page in a browser, and dashboards and alerts in Prometheus
#   limits          the time limits of hand-overs, elections and commands, with the packaged binary
#   try-packages    installs and runs what build-packages has built
#   containers      the image and the Compose example, in your Docker. KAFKA_IMAGE names another image of Kafka
#   arm64           builds the packages for arm64, and runs the tarball under qemu
#   kubernetes      the Helm chart, in the cluster that KRAFTD_TEST_KUBECONFIG names
#   unprivileged    the README's two commands in a clone of the last commit, as a user without namespaces
# Every run draws new seeds and prints them. KRAFTD_FIRST_SEED=N repeats those of an earlier run.
set -eu
cd "$(dirname "$0")/.."
logs=target/test-long

# with_seeds COUNT TEST...
with_seeds() {
    range=$seed..$((seed + $1))
    shift
    KRAFTD_SEEDS=$range scripts/run-tests.sh --test core -- "$@"
}

simulation() {
    with_seeds 300 raft_survives controllers_survive moves_survive
    with_seeds 2000 metadata::planner
    with_seeds 1000 taken_for_dead hiccups a_far_and_slow_leader every_input_meets
    with_seeds 10000 lasting_faults
    with_seeds 40 voters_in_the_log_survive
    with_seeds 2 under_overload same_seed
    with_seeds 1000 raft::scripts::random::
    PROPTEST_RNG_SEED=$seed HISTORIES=5000 scripts/run-tests.sh --test core -- no_leader_lacks no_second_fault no_move_loses
}

search() {
    KRAFTD_SEARCH_SECONDS=120 scripts/run-tests.sh --test core -- no_order_of_events --nocapture
}

bug_bank() {
    scripts/bug-bank.sh
}

fuzz() {
    scripts/fuzz.sh 20
}

dependencies() {
    command -v cargo-deny >/dev/null 2>&1 || cargo install --locked cargo-deny@0.22.3
    cargo fetch --locked
    cargo deny fetch db || echo "The advisories cannot be updated. The check uses those of the last run."
    cargo deny --offline check
}

java() {
    scripts/run-tests.sh --test java -- --ignored --skip with_the_tarball --skip two_faults --skip advice::mistakes
    KRAFTD_SEEDS=$seed..$((seed + 3)) scripts/run-tests.sh --test java -- random_commands
    KRAFTD_SEEDS=244 scripts/run-tests.sh --test it -- follows_an_interrupted
}

runbooks() {
    KRAFTD_SEEDS=$seed..$((seed + 4)) scripts/run-tests.sh --test java -- --ignored a_life_keeps a_runbook_ends
    # A broker of Kafka 3.9 restarts while the leader is missing from the file's bootstrap servers.
    KRAFTD_SEED=2886114367 scripts/run-tests.sh --test java -- --ignored a_runbook_ends
}

two_faults() {
    KRAFTD_SEEDS=$seed..$((seed + 20)) scripts/run-tests.sh --test java -- two_faults --ignored
}

advice() {
    KRAFTD_SETUP=secured scripts/run-tests.sh --test java -- advice:: --include-ignored \
        --skip advice::calm --skip advice::mistakes --skip advice::secured --skip nodes_with_both_roles
    # shellcheck disable=SC2046 # a list of stories
    KRAFTD_SETUP=both-roles scripts/run-tests.sh --test java -- --include-ignored \
        $(sed '/^#/d; s/^/advice::/' tests/java/advice/both-roles.txt)
    KRAFTD_SEEDS=$seed..$((seed + 10)) scripts/run-tests.sh --test java -- advice::mistakes --ignored --show-output
}

faults() {
    scripts/run-tests.sh --test faults -- survive --ignored
    KRAFTD_SEED=$seed scripts/run-tests.sh --test faults -- survive --ignored
    KRAFTD_SEED=$seed scripts/run-tests.sh --test faults -- documented_ --ignored
    KRAFTD_SEED=$seed scripts/run-tests.sh --test it -- random_signals
    KRAFTD_SEED=$seed scripts/run-tests.sh --test faults -- silence:: --ignored --show-output
}

shop() {
    # shellcheck disable=SC2046 # a list of seeds
    scripts/try-shop.sh $(seq "$seed" $((seed + 4)))
}

twins() {
    seeds=$(seq "$seed" $((seed + 4)))
    # shellcheck disable=SC2086 # a list of seeds
    scripts/twins.sh $seeds --brokers $seeds --power $seeds --early-fencing $seeds --brokers $seeds
    # On a fast machine, a broker returns with a blank disk early in its old session.
    scripts/twins.sh 3310231561
}

monitoring() {
    scripts/run-tests.sh --test it -- --ignored server::page server::dashboards
}

build_packages() {
    scripts/package.sh tarball image deb
}

limits() {
    scripts/bench.sh limits
}

try_packages() {
    scripts/bare-debian.sh
    scripts/try-deb.sh
    scripts/run-tests.sh --test java -- with_the_tarball --ignored
}

containers() {
    scripts/try-image.sh
    scripts/try-compose.sh
}

arm64() {
    scripts/package.sh --arm64
    scripts/try-arm64.sh
}

kubernetes() {
    scripts/try-kubernetes.sh
}

unprivileged() {
    clone=$(mktemp -d)
    git clone --quiet . "$clone"
    chown -R nobody "$clone"
    cd "$clone"
    scripts/unprivileged.sh user sh -ec '
        scripts/quickstart.sh --with-kafka --stop-when-ready --ports 19651,19652,19653 --broker-port 19650
        scripts/test.sh'
    rm -rf "$clone"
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
            echo "$part: FAILED after $took. Its output is in $logs/$part.log"
            status=1
        fi
    done
}

# .github/workflows/nightly.yml also lists the parts.
with_java="java runbooks two-faults advice"
# These parts need only a processor. They use the time in which the tests with Kafka wait.
beside_java="bug-bank build-packages simulation search dependencies fuzz"
# These parts measure time, or need the packages.
alone="faults shop twins monitoring limits try-packages containers arm64 kubernetes unprivileged"
all="$with_java $beside_java $alone"
for part; do
    case " $all " in
    *" $part "*) ;;
    *) echo "there is no part $part. The parts are: $all" >&2 && exit 2 ;;
    esac
done
if [ "$(id -u)" != 0 ]; then
    echo "several tests need root: run this as root" >&2
    exit 1
fi
# A test that lacks what it needs must fail, instead of being skipped.
export NO_SKIPS=1
seed=${KRAFTD_FIRST_SEED:-$(od -An -N4 -tu4 /dev/urandom | tr -d ' ')}
echo "KRAFTD_FIRST_SEED=$seed. The output of each part goes to $logs."
mkdir -p $logs
for tools in ci new-go old-java clients postgres browser dashboards kerberos musl image deb fuzz; do
    scripts/setup.sh --$tools
done
cargo test-optimised --locked --test '*' --no-run --quiet
status=0
# shellcheck disable=SC2086 # lists of parts
if [ $# -gt 0 ]; then
    run "$@"
else
    # Without `env`, the shell would make a background job ignore Ctrl-C.
    KRAFTD_FIRST_SEED=$seed env --default-signal=INT nice -n 19 scripts/test-long.sh $beside_java &
    background=$!
    run $with_java
    wait $background || status=1
    run $alone
fi
exit $status
