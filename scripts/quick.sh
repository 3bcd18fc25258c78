#!/bin/sh
# The edit loop: runs the unit tests, the golden scripts and a few seeds of the simulation. After a small change it takes
# about a minute on two cores. Its first run builds the optimised core, which takes several minutes.
set -eu
cd "$(dirname "$0")/.."
scripts/setup.sh
# One build for both runs keeps all cores busy.
cargo test-optimised --locked --lib --bins --test core --no-run
cargo test-optimised --locked --quiet --lib --bins
KRAFTD_SEEDS=4 scripts/run-tests.sh --quiet --test core -- _scripts raft_survives controllers_survive
