# A step of scripts/package.sh: writes the licences of all code that the binary contains. The arguments are the folder for
# them, and Rust's name of the target.
folder=$1
target=$2
tools=target/tools
mkdir -p "$folder"

# Cargo does nothing if this version is installed. Full optimisation would take minutes longer.
CARGO_PROFILE_RELEASE_OPT_LEVEL=1 CARGO_PROFILE_RELEASE_LTO=off CARGO_PROFILE_RELEASE_CODEGEN_UNITS=16 \
    cargo install --quiet --locked --root $tools --features cli cargo-about@0.9.3
cargo fetch --locked --quiet
$tools/bin/cargo-about generate --frozen --fail --target "$target" --config scripts/licenses/about.toml \
    --output-file "$folder/crates.txt" scripts/licenses/template.hbs

crates=$(cargo metadata --frozen --format-version 1)
# copy_from_crate CRATE FILE NAME
copy_from_crate() {
    manifest=$(printf %s "$crates" | jq -er ".packages[] | select(.name == \"$1\").manifest_path")
    cp "${manifest%/*}/$2" "$folder/$3"
}
# These crates build a library in C, which has a licence of its own.
copy_from_crate aws-lc-sys aws-lc/LICENSE aws-lc.txt
copy_from_crate lz4-sys liblz4/lib/LICENSE lz4.txt
copy_from_crate tikv-jemalloc-sys jemalloc/COPYING jemalloc.txt
# The toolchain adds these.
cp scripts/licenses/musl.txt "$folder"
cp "$(rustc --print sysroot)/share/doc/rust/COPYRIGHT-library.html" "$folder/rust-standard-library.html"
