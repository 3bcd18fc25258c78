#!/bin/sh
# Builds kraftd and runs three controllers on this machine. Takes the arguments of `kraftd quickstart`, such as
# --with-kafka, --dir and --ports; --help lists them.
set -eu
cd "$(dirname "$0")/.."
case " $* " in
*" --with-kafka "*) scripts/setup.sh --kafka ;;
*) scripts/setup.sh ;;
esac
if [ ! -e "${CARGO_TARGET_DIR:-target}/debug/kraftd" ]; then
    echo "The first build takes about 5 minutes on two cores. The tests reuse it." >&2
fi
. scripts/first-build.sh
exec cargo run --locked -- quickstart "$@"
