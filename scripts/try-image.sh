#!/bin/sh
# Tests the container image: starts it as a container engine does, in namespaces of its own and as its user. Needs root, and
# takes seconds if scripts/package.sh has built the image. The argument is a folder with the jars of Kafka, for example
# target/kafka/RELEASE after a run of the tests. With it, a Java broker joins the containers.
set -eu
jars=${1:+$(realpath -e "$1")}
cd "$(dirname "$0")/.."
if [ "$(id -u)" != 0 ]; then
    echo "only root can enter the image: run this as root" >&2
    exit 1
fi
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
image=target/kraftd-$version-image.tar
[ -e "$image" ] || scripts/package.sh image

folder=$(mktemp -d)
trap 'rm -rf --one-file-system "$folder"' EXIT
mkdir -m 755 "$folder/image"
layer=$(tar -xOf "$image" manifest.json | sed 's/.*"Layers": \["\([^"]*\)"\].*/\1/')
tar -xOf "$image" "$layer" | tar -xp -C "$folder/image"
# The kernel ends all processes of the session when the session ends.
unshare --mount --net --pid --fork --kill-child --mount-proc sh -eu scripts/image/session.sh "$folder" "$jars"
