#!/bin/sh
# Checks the formatting, the lints and the rustdoc of all code, tests, benchmarks and fuzz targets included.
set -eu
cd "$(dirname "$0")/.."
cargo fmt --all --check
cargo clippy --locked --workspace --all-targets -- -D warnings
# `--all-targets` leaves out the suites that plain `cargo test` does not run.
cargo clippy --locked --workspace --test '*' -- -D warnings
scripts/fuzz.sh --check

# If a dev-dependency added a feature to a dependency, the tests would compile it again, and all that needs it.
features() {
    cargo tree --locked --prefix none --format '{p} {f}' "$@" | sed 's/ (\*)//' | sort -u
}
built=$(features --package kraftd --edges normal,build | grep .)
if echo "$built" | grep -vxF "$(features --workspace)"; then
    echo "The tests need these crates with more features. Enable those in [dependencies], too." >&2
    exit 1
fi

# The binary has the name of the library, so it needs a run of its own.
export RUSTDOCFLAGS="-D warnings"
cargo rustdoc --locked --package kraftd --bin kraftd
cargo doc --locked --no-deps --document-private-items --workspace
