#!/bin/sh
# Tests the tarball on a Debian with nothing else installed, in network and process namespaces of its own. Debian comes
# from the sources that apt uses. Needs root, and takes a minute after the build. Arguments are passed to scripts/package.sh.
set -eu
cd "$(dirname "$0")/.."
if [ "$(id -u)" != 0 ]; then
    echo "only root can make a Debian and enter it: run this as root" >&2
    exit 1
fi
scripts/setup.sh --bare-debian
scripts/package.sh tarball "$@"
tarball=$(ls target/kraftd-*.tgz)
. /etc/os-release

root=$(mktemp -d)
trap 'rm -rf --one-file-system "$root"' EXIT
debootstrap --variant=minbase "$VERSION_CODENAME" "$root" >"$root.log" 2>&1 || {
    tail "$root.log" >&2
    exit 1
}
rm "$root.log"
echo "127.0.0.1 localhost" >"$root/etc/hosts"
echo "Debian $(cat "$root/etc/debian_version"), $(ls "$root"/var/lib/dpkg/info/*.list | wc -l) packages"
tar -xzf "$tarball" -C "$root/opt"
cp scripts/bare-debian-session.sh "$root/session.sh"

# The kernel ends all processes of the session when the session ends.
unshare --mount --net --pid --fork --kill-child sh -eu -c '
    ip link set lo up
    mount -t proc proc "$1/proc"
    exec chroot "$1" /bin/sh /session.sh
' sh "$root"
