#!/bin/sh
# Runs a command that runs tests, and ends its output with how many have passed, failed and been skipped.
# Usage: scripts/count-tests.sh COMMAND...
#
# Rust's test harness cannot skip a running test, and reports it as passed. So such a test adds the line
# "NAME needs WHAT" to the file $SKIP_LOG (tests/support/src/needs.rs), and this script corrects the report.
set -euf
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT
export SKIP_LOG="$work/skipped"
: >"$SKIP_LOG"

passed=0 failed=0 skipped_in_suite=0 failures=""

# Prints a line of the harness, corrected if necessary, and counts its results.
count() {
    line=$1
    # shellcheck disable=SC2086 # the words of the line
    set -- $line
    case $line in
    "test "*" ... ok")
        while read -r name need; do
            [ "$name" = "$2" ] || continue
            line="test $name ... skipped, ${need%%:*}"
            skipped_in_suite=$((skipped_in_suite + 1))
        done <"$SKIP_LOG"
        ;;
    "test "*" ... FAILED") failures="$failures $2" ;;
    "test result: "*" passed; "*" failed; "*)
        passed=$((passed + $4)) failed=$((failed + $6))
        if [ $skipped_in_suite != 0 ]; then
            line="test result: $3 $(($4 - skipped_in_suite)) passed; ${line#* passed; }; $skipped_in_suite skipped"
        fi
        skipped_in_suite=0
        ;;
    esac
    printf '%s\n' "$line"
}

summarise() {
    status=$(cat "$work/status")
    skipped=$(wc -l <"$SKIP_LOG")
    # A suite that has crashed has reported nothing as passed.
    passed=$((passed - skipped + skipped_in_suite))
    printf '\nTests: %s passed, %s failed, %s skipped.\n' $passed $failed "$skipped"
    cut -d ' ' -f 3- "$SKIP_LOG" | sort | uniq -c | sort -rn | sed -E 's/^ *([0-9]+) (.*)/  \1 skipped for lack of \2./'
    for name in $failures; do
        echo "  FAILED: $name"
    done
    if [ $failed != 0 ]; then
        [ "$status" != 0 ] || status=1
    elif [ "$status" != 0 ]; then
        echo "  FAILED: a step has ended with the exit code $status. Its error is above."
    elif [ $passed = 0 ]; then
        echo "  FAILED: no test has run."
        status=1
    fi
    [ "$status" = 0 ] || echo "Suites that come after a failed step have not run."
    exit "$status"
}

{
    status=0
    "$@" 2>&1 || status=$?
    echo $status >"$work/status"
} | {
    while IFS= read -r line || [ -n "$line" ]; do
        count "$line"
    done
    summarise
}
