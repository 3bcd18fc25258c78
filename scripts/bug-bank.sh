#!/bin/sh
# Runs the tests with known bugs built in, one after the other, and writes the seed that finds each bug into
# tests/BUG-BANK.md. Bugs in the core are patches, applied to a copy of the source. All are compiled in, and a thread has
# the bug that it is named after (gate.rs). Arguments choose tests by name, as those of `cargo test` do.
set -eu
cd "$(dirname "$0")/.."
scripts/setup.sh
page=$PWD/tests/BUG-BANK.md
bugs=$PWD/tests/core/simulation/core_bugs
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$PWD/target}"
copy=$CARGO_TARGET_DIR/bug-bank
rm -rf "$copy"
mkdir -p "$copy"
cp -R .cargo benches docs src tests Cargo.lock Cargo.toml rust-toolchain.toml "$copy"
cd "$copy"
# The copy shares the compiled dependencies. With another version and without a binary, it replaces nothing else.
sed -i 's/^version = "[^"]*/&-bugs/' Cargo.toml
rm src/main.rs
tee -a src/raft/lib.rs src/metadata/lib.rs src/controller/lib.rs <"$bugs/gate.rs" >>src/node/lib.rs
for patch in "$bugs"/*.patch; do
    patch -p1 -s -F0 <"$patch"
done
[ $# != 0 ] || set -- bank:: every_bug_is_found
status=0
KRAFTD_CORE_BUGS=1 cargo test-optimised --test core -- \
    "$@" --include-ignored --nocapture --test-threads 1 >found.log 2>&1 || status=$?
grep -aE "is found by|was not found|fails without|^test result|^error" found.log
grep -aoE "[A-Za-z0-9-]+ is found by seed [0-9]+" found.log | while read -r bug _ _ _ _ seed; do
    sed -i -E "s/^(\| \`$bug\`[^|]*\|[^|]*\|) [0-9?]+ /\1 $seed /" "$page"
done
exit $status
