#!/bin/sh
# Runs `cargo test-optimised --locked`, but fails if a filter selects no test. Cargo would pass, so a test that is renamed
# or ignored would silently stop running.
# Usage: scripts/run-tests.sh [--unoptimised] CARGO_OPTION... -- [OPTION | FILTER]...
set -euf
test="test-optimised"
if [ "${1:-}" = --unoptimised ]; then
    test="test"
    shift
fi
targets=""
while [ "${1?the arguments must include --}" != -- ]; do
    targets="$targets $1"
    shift
done
shift

list() {
    # shellcheck disable=SC2086 # a list of options
    listed=$(CARGO_TERM_QUIET=true cargo $test --locked $targets -- --list "$@") || exit
    echo "$listed" | sed -n 's/: test$//p'
}
all=$(list)
case " $* " in
*" --include-ignored "*) running=$all ;;
*" --ignored "*) running=$(list --ignored) ;;
*)
    ignored=$(list --ignored)
    running=$(echo "$all" | grep -vxF -e "$ignored" || true)
    ;;
esac

# require FILTER TESTS
require() {
    echo "$2" | grep -qF -e "$1" && return
    echo "$1 selects no test of \`cargo $test$targets\`. Check its name, and whether the test is ignored." >&2
    exit 1
}
previous=""
for word; do
    case "$previous $word" in
    "--skip "*) require "$word" "$all" ;;
    "--test-threads "* | *" --"*) ;;
    *) require "$word" "$running" ;;
    esac
    previous=$word
done
# shellcheck disable=SC2086 # a list of options
exec cargo $test --locked $targets -- "$@"
