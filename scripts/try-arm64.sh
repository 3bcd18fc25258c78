#!/bin/sh
# Tests the arm64 tarball on an x86 machine. Its voter must lead two x86 voters over TLS, and it must open the directories of
# earlier releases. Needs Linux 6.7 or later, and micromamba.
#
# This takes two releases of qemu. Only that of Debian 12 can report pages of 64 KiB. Only a newer one supports
# PR_SET_CHILD_SUBREAPER, which a node with both roles needs.
set -eu
cd "$(dirname "$0")/.."
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
[ -e "target/arm64/kraftd-$version.tgz" ] || scripts/package.sh --arm64 tarball
if [ "${1:-}" != --inside ]; then
    [ -e target/qemu ] || micromamba create -qy -p "$PWD/target/qemu" -c conda-forge qemu-execve-aarch64=10.2
    cargo test-optimised --locked --test it --no-run
    exec unshare --map-root-user --mount scripts/try-arm64.sh --inside
fi
# kraftd starts itself as a child, so the kernel must call qemu. This rule for arm64 programs holds only in these namespaces.
mount -t binfmt_misc none /mnt
printf ':arm64:M:18:\\xb7\\x00::%s:' "$PWD/target/qemu/bin/qemu-execve-aarch64" >/mnt/register
folder=$(mktemp -d)
pids=
# shellcheck disable=SC2086 # a list
trap 'kill $pids || true; wait; rm -rf "$folder"' EXIT
tar -xzf "target/arm64/kraftd-$version.tgz" -C "$folder" --strip-components=1
arm64=$folder/libexec/kraftd

voter() { # voter ID COMMAND ELECTION_TIMEOUT_MS
    cat >"$folder/$1.properties" <<END
process.roles=controller
node.id=$1
controller.quorum.voters=1@localhost:19641,2@localhost:19642,3@localhost:19643
controller.quorum.election.timeout.ms=$3
controller.listener.names=SSL
listeners=SSL://localhost:1964$1
log.dirs=$folder/$1
ssl.client.auth=required
ssl.keystore.type=PEM
ssl.keystore.location=tests/certificates/node.pem
ssl.truststore.type=PEM
ssl.truststore.location=tests/certificates/authority.pem
END
    $2 storage format -t 4L6g3nShT-eMCtK--X86sw -c "$folder/$1.properties"
    $2 server "$folder/$1.properties" >"$folder/$1.log" 2>&1 &
    pids="$pids $!"
}
# The x86 voters leave the election to the other one.
voter 1 "qemu-aarch64 -p 65536 $arm64" 1000
voter 2 target/debug/kraftd 600000
voter 3 target/debug/kraftd 600000
deadline=$(($(date +%s) + 60))
until "$arm64" status "$folder/1.properties" | grep 'the leader is 1, .* high watermark .* 3 of 3'; do
    [ "$(date +%s)" -lt $deadline ] || { tail "$folder"/*.log && exit 1; }
    sleep 1
done
KRAFTD_BINARY=$arm64 scripts/run-tests.sh --test it -- stored_formats:: a_stored_drain_goes_on_without_a_command
