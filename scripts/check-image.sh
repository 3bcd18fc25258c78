#!/bin/sh
# Builds an image without the binary, and checks the form of its archive. It takes seconds, and needs no engine.
set -eu
cd "$(dirname "$0")/.."
scripts/setup.sh --image
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
mkdir "$folder/files"
cp -R bin config "$folder/files"
sh -eu scripts/image/build.sh "$folder/files" 0 "$(dpkg --print-architecture)" "$folder" >/dev/null
echo "The image has the form that docker load demands."
