# shellcheck shell=sh
# Sourced by the README's commands. An incremental build takes longer the first time, and pays only after an edit. So
# they build incrementally only if another Cargo command has done so in this clone.
if [ -z "$(ls "${CARGO_TARGET_DIR:-target}/debug/incremental" 2>/dev/null)" ]; then
    export CARGO_INCREMENTAL="${CARGO_INCREMENTAL:-0}"
fi
