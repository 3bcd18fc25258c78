#!/bin/sh
# Runs the tests with known bugs built in, one after the other, and writes the seed that finds each bug into
# docs/BUG-BANK.md. Bugs in the core are patches, applied to a copy of the source. All are compiled in, and a thread has
# the bug that it is named after (gate.rs).
set -eu
cd "$(dirname "$0")/.."
page=$PWD/docs/BUG-BANK.md
bugs=$PWD/tests/core/simulation/core_bugs
copy=target/bug-bank
parts="bin config benches src tests Cargo.lock Cargo.toml rust-toolchain.toml"
mkdir -p $copy
(cd $copy && rm -rf $parts)
cp -R $parts $copy
cd $copy
# Leaves out the commands, which the simulation does not need and which take long to build.
sed -i '/^pub mod cli;/d' src/lib.rs
echo 'fn main() {}' > src/main.rs
# Of the tests in tests/it, only the random histories of raft look for bugs.
echo 'mod raft { mod scripts; } use testing::script;' > tests/it/main.rs
cat "$bugs/gate.rs" >> src/lib.rs
for patch in "$bugs"/*.patch; do
    patch -p1 -s -F0 < "$patch"
done
export CARGO_TARGET_DIR=$PWD/target CARGO_INCREMENTAL=1 KRAFTD_CORE_BUGS=1
status=0
cargo test --profile ci --locked --test simulation --test messages --test it --no-fail-fast -- \
    bank:: --include-ignored --nocapture --test-threads 1 > found.log 2>&1 || status=$?
cargo test --profile ci --locked --test search -- \
    --ignored --nocapture >> found.log 2>&1 || status=$?
grep -aE "is found by|was not found|fails without|^test result|^error" found.log
grep -aoE "^[A-Za-z0-9-]+ is found by seed [0-9]+" found.log | while read -r bug _ _ _ _ seed; do
    sed -i -E "s/^(\| \`$bug\`[^|]*\|[^|]*\|) [0-9?]+ /\1 $seed /" "$page"
done
exit $status
