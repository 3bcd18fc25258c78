# shellcheck shell=sh
# Sourced by the test commands. Each commit gives the property tests other cases, and always the same ones.
commit=$(git rev-parse --short=8 HEAD 2>/dev/null || echo 0)
export PROPTEST_RNG_SEED="${PROPTEST_RNG_SEED:-$((0x$commit))}"
echo "PROPTEST_RNG_SEED=$PROPTEST_RNG_SEED" >&2
