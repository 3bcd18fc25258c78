#!/bin/sh
# Fails if a public Rust path of an earlier commit is gone: scripts/public-paths.sh COMMIT. It compares names, and
# no signatures.
#
# rustdoc lists the items. cargo-semver-checks would compare them, but it does not follow a re-export into another
# crate, and every path of kraftd is one.
set -eu
cd "$(dirname "$0")/.."
commit=${1?usage: scripts/public-paths.sh COMMIT}
work=${CARGO_TARGET_DIR:-$PWD/target}/public-paths
# In the usual folder, RUSTC_BOOTSTRAP would make Cargo compile most dependencies again, now and at the next build.
export CARGO_TARGET_DIR="$work/target" LC_ALL=C
lister=$PWD/scripts/list-public-paths.py

# Prints the paths of the checkout in the current folder.
list() {
    rm -f "$CARGO_TARGET_DIR"/doc/*.json
    RUSTC_BOOTSTRAP=1 RUSTDOCFLAGS="-Z unstable-options --output-format json --cap-lints allow" \
        cargo doc --locked --quiet --no-deps --lib --workspace
    python3 "$lister" "$CARGO_TARGET_DIR/doc" >"$work/unsorted"
    sort -u "$work/unsorted"
}

rm -rf "$work/source"
mkdir -p "$work/source"
git archive --output "$work/source.tar" "$commit"
tar -xf "$work/source.tar" -C "$work/source"
# With another version, the old crates replace no build of the present ones.
(cd "$work/source" && sed -i 's/^version = "[^"]*/&-old/' Cargo.toml && cargo update --quiet --workspace && list) >"$work/old"
list >"$work/new"
[ -s "$work/old" ] || { echo "rustdoc has listed no path of $commit" >&2 && exit 1; }
if comm -23 "$work/old" "$work/new" | grep .; then
    echo "These paths of $commit are gone. Add a deprecated alias for each, as CONTRIBUTING.md says." >&2
    exit 1
fi
echo "All $(wc -l <"$work/old") paths of $commit still exist."
