#!/bin/sh
# Runs the kraftd binary that belongs to this script: from the tarball, from a build in the clone, or from PATH.
set -u
# Through the link launcher/bin/java, it is the launcher.
[ "${0##*/}" != java ] || set -- java "$@"
self=$(readlink -f "$0")
home=$(dirname "$(dirname "$self")")
for kraftd in "$home/libexec/kraftd" "$home/target/release/kraftd" "$home/target/debug/kraftd"; do
    [ -x "$kraftd" ] && exec "$kraftd" "$@"
done
kraftd=$(command -v kraftd || true)
[ -n "$kraftd" ] && [ "$(readlink -f "$kraftd")" != "$self" ] && exec "$kraftd" "$@"
echo "kraftd is not built: run cargo build --release in $home" >&2
exit 1
