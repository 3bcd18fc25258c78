#!/bin/sh
# Fuzzes the targets in fuzz/fuzz_targets, or those that are named, one after the other and on all cores:
# scripts/fuzz.sh [SECONDS] [TARGET...]
# SECONDS is the time for each target, 60 by default. The inputs in fuzz/corpus and those of earlier runs (target/fuzz)
# come first. The first crash, hang or excessive use of memory ends the run and leaves its input in fuzz/artifacts.
# `scripts/fuzz.sh --check` only checks that the targets compile and have first inputs, and their formatting and lints.
set -eu
cd "$(dirname "$0")/.."
# The manifest has another name in the repository, because `cargo install --git` accepts only one package with programs.
cp fuzz/manifest.toml fuzz/Cargo.toml
# The targets use the same versions as the server. Cargo adds libFuzzer to the copy.
cp Cargo.lock fuzz/Cargo.lock
if [ "${1:-}" = --check ]; then
    sed -n 's/.*{ name = "\([a-z_]*\)".*/\1/p' fuzz/manifest.toml | xargs -I {} ls fuzz/corpus/{}/ >/dev/null
    cargo fmt --manifest-path fuzz/Cargo.toml --check
    exec cargo clippy --manifest-path fuzz/Cargo.toml --target-dir "${CARGO_TARGET_DIR:-target}" \
        --no-default-features -- -D warnings
fi
seconds=${1:-60}
[ $# -eq 0 ] || shift
scripts/setup.sh --fuzz
command -v cargo-fuzz >/dev/null 2>&1 || cargo install --locked cargo-fuzz@0.13.2
# cargo-fuzz uses flags of the nightly compiler; this variable makes the pinned compiler accept them. Sanitizers are off,
# because they look for errors that safe Rust excludes. The build is optimised and has the checks of a debug build.
export RUSTC_BOOTSTRAP=1
cargo fuzz build --sanitizer none
# shellcheck disable=SC2046 # a list of targets
[ $# -gt 0 ] || set -- $(cargo fuzz list)
for target; do
    echo "== $target"
    found=${CARGO_TARGET_DIR:-target}/fuzz/$target
    mkdir -p "$found"
    cargo fuzz run --sanitizer none --jobs "$(nproc)" "$target" "$found" "fuzz/corpus/$target" -- \
        -max_total_time="$seconds" -timeout=10 -rss_limit_mb=1024 -ignore_timeouts=0 -ignore_ooms=0
done
