#!/bin/sh
# Tests the Debian package and its unit: boots a new Debian with systemd in namespaces of its own, and installs, starts,
# upgrades and removes the package there. Needs root, and takes a minute if scripts/package.sh has built the package.
set -eu
cd "$(dirname "$0")/.."
if [ "$(id -u)" != 0 ]; then
    echo "only root can make a Debian and boot it: run this as root" >&2
    exit 1
fi
scripts/setup.sh --systemd
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1 | tr - '~')
deb=target/kraftd_$version-1_$(dpkg --print-architecture).deb
[ -e "$deb" ] || scripts/package.sh deb
. /etc/os-release

folder=$(mktemp -d)
trap 'rm -rf --one-file-system "$folder"' EXIT
root=$folder/debian
debootstrap --variant=minbase --include=systemd,adduser "$VERSION_CODENAME" "$root" >"$folder/log" 2>&1 || {
    tail "$folder/log" >&2
    exit 1
}
echo "127.0.0.1 localhost" >"$root/etc/hosts"
cp "$deb" "$root/kraftd.deb"
cp scripts/deb/session.sh "$root/session.sh"
cat >"$root/etc/systemd/system/session.service" <<END
[Unit]
SuccessAction=exit
FailureAction=exit
[Service]
ExecStart=/bin/sh -eu /session.sh
StandardOutput=file:/session.log
END
# Without systemd on this machine, the container cannot get a unit of its own.
[ -d /run/systemd/system ] && unit="" || unit=--keep-unit
code=0
timeout 300 systemd-nspawn --directory="$root" --private-network --register=no $unit --link-journal=no \
    --console=read-only --boot -- --unit=session.service >"$folder/log" 2>&1 || code=$?
cat "$root/session.log" || tail "$folder/log" >&2
exit $code
