#!/bin/sh
# Builds all packages around one static binary (musl), which needs no libraries of the machine:
#   tarball  target/kraftd-VERSION.tgz, with bin/, launcher/, config/, docs/, examples/, charts/, licenses/, and in share/
#            man pages, shell completions and a systemd unit
#   image    target/kraftd-VERSION-image.tar, a container image
#   deb      target/kraftd_VERSION-1_ARCHITECTURE.deb, a Debian package
# Arguments name the packages that are wanted. The tarball is always built, because the others are made from its files.
# `--binary FILE` takes a static binary that exists instead of building one. Cargo is still needed, for the licences.
# `--arm64` builds for arm64 on another kind of machine, and writes to target/arm64.
set -eu
# All users may read what this builds.
umask 022

usage() {
    echo "usage: $0 [--arm64] [--binary FILE] [tarball] [image] [deb]" >&2
    exit 2
}
machine=$(uname -m)
out=target
binary=""
packages=""
while [ $# -gt 0 ]; do
    case "$1" in
    --arm64) machine=aarch64 out=target/arm64 ;;
    --binary)
        [ $# -ge 2 ] || usage
        binary=$(realpath -e "$2")
        shift
        ;;
    tarball | image | deb) packages="$packages $1" ;;
    *) usage ;;
    esac
    shift
done
packages=${packages:-image deb}

cd "$(dirname "$0")/.."
architecture=$(echo "$machine" | sed 's/x86_64/amd64/; s/aarch64/arm64/')
strip=strip
run=env
if [ "$machine" != "$(uname -m)" ]; then
    scripts/setup.sh --arm64
    strip=aarch64-linux-gnu-strip
    run=qemu-aarch64
fi
target=$machine-unknown-linux-musl
# A missing tool must not show only after the long build.
scripts/setup.sh --licenses
for package in $packages; do
    [ "$package" = tarball ] || scripts/setup.sh "--$package"
done
[ -n "$binary" ] || binary=$(scripts/build-static.sh "$machine")
libraries=$(readelf --dynamic "$binary")
if echo "$libraries" | grep NEEDED >&2; then
    echo "$binary is not static: it needs these libraries" >&2
    exit 1
fi
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
if [ "$($run "$binary" --version)" != "kraftd $version" ]; then
    echo "$binary is not kraftd $version" >&2
    exit 1
fi

name=kraftd-$version
stage=$out/package/$name
rm -rf "$stage"
mkdir -p "$stage/launcher/bin" "$stage/libexec" "$stage/share/systemd"
cp -RL --parents charts examples "$stage"
cp -R --parents bin config docs tests/*.md CHANGELOG.md CONTRIBUTING.md LICENSE NOTICE README.md "$stage"
sh -eu scripts/licenses/build.sh "$stage/licenses" "$target"
ln -s ../../libexec/kraftd "$stage/launcher/bin/java"
$strip --remove-section=.comment -o "$stage/libexec/kraftd" "$binary"
$run "$stage/libexec/kraftd" manual "$stage/share"
sed 's|/usr/bin/kraftd|/opt/kraftd/bin/kraftd|; s|/usr/share/doc/kraftd|/opt/kraftd/docs|; s|man:[^ ]* ||' \
    scripts/deb/kraftd.service >"$stage/share/systemd/kraftd.service"
# The files of a clone have the permissions that its owner's umask gave them.
chmod -R u+w,go-w,a+rX "$stage"
tar --sort=name --owner=0 --group=0 --numeric-owner -C $out/package -czf "$out/$name.tgz" "$name"
echo "$out/$name.tgz ($(du -h "$out/$name.tgz" | cut -f 1))"

for package in $packages; do
    [ "$package" = tarball ] || sh -eu "scripts/$package/build.sh" "$stage" "$version" "$architecture" $out
done
