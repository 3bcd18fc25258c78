#!/bin/sh
# Usage: scripts/try-shop.sh SEED...
# Runs examples/shop with each seed, as a user without root. The correct code must always pass. Each mistake must be found, but
# one run in five may miss it. Run this as root, after a build of the tests: it uses their binary.
# Nothing else should run meanwhile. On a busy machine, the blackout starts too late to outlast the producers' timeout.
set -eu
cd "$(dirname "$0")/.."
scripts/fetch-jars.sh
work=$(mktemp -d)
echo "The runs are in $work."
/usr/bin/python3 -m venv "$work"
"$work/bin/pip" install --quiet -r examples/shop/requirements.txt
cp target/debug/kraftd "$work/bin"
cp -rL "target/kafka/$(scripts/kafka-release.sh)" "$work/libs"
cp -r examples/shop "$work"
chown -R nobody "$work"
cd "$work"
for seed; do
    setpriv --reuid nobody --regid nogroup --clear-groups env HOME="$work" PATH="$work/bin:$PATH" KAFKA_HOME="$work" COLUMNS=160 \
        shop/run --seed "$seed" >"said-$seed" 2>&1 &
    # Two runs share the machine.
    [ -z "${previous:-}" ] || wait "$previous" || true
    previous=$!
done
wait
grep -E '^(PASSED|FAILED|ERROR) |\] checking' said-*
for seed; do
    [ "$(grep -c '^PASSED .*correct' "said-$seed")" = 4 ]
    bin/python3 -c 'import json, sys; it = json.load(sys.stdin); assert [*it["violations"], *it["unchecked"]] == ["program-failed"], it' \
        <"chaos-data/seed-$seed/verdict.json"
done
for mistake in IgnoresErrors WaitsOnlyForTheLeader RetriesWithoutIdempotence CommitsFirst HandlesAgain; do
    found=$(grep -l "^FAILED .*$mistake] - assert " said-* | wc -l)
    echo "$mistake: found in $found of $# runs"
    [ $((5 * found)) -ge $((4 * $#)) ]
done
rm -r "$work"
