#!/bin/sh
# Runs two lines of shell at once, and fails if either fails. Tests with real processes wait for much of their time, and
# work that needs only a processor can use that time. The output of the second line comes last.
# Usage: scripts/side-by-side.sh WAITING BUSY
set -eu
log=$(mktemp)
trap 'rm -f "$log"' EXIT
trap 'exit 130' INT
# Without `env`, the shell would make a background job ignore Ctrl-C.
env --default-signal=INT sh -ec "$2" >"$log" 2>&1 &
status=0
sh -ec "$1" || status=$?
if wait $!; then
    # After a failure, keep its message near the end.
    [ $status = 0 ] || sed -i '/^test result: /!d' "$log"
else
    status=$?
fi
cat "$log"
exit $status
