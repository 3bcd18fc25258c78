#!/bin/sh
# Lists what a release of Kafka has that kraftd lacks. CONTRIBUTING.md says what to do with the list.
# Usage: scripts/compare-release.sh [RELEASE]. The default is the newest release that Maven offers.
# The exit code is 0 without a difference, 1 with one, and 2 if the comparison could not run.
set -eu
cd "$(dirname "$0")/.."
case $#:${1:-} in
0: | 1:[0-9]*.[0-9]*.[0-9]*) ;;
*) echo "usage: $0 [RELEASE], for example $(scripts/kafka-release.sh)" >&2 && exit 2 ;;
esac
scripts/setup.sh --java || exit 2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() {
    cat "$work/log" >&2
    echo "$1" >&2
    exit 2
}

# A range selects the highest number. Maven's own RELEASE can be a later fix of an older release.
newest() {
    mvn --quiet --batch-mode --update-snapshots --file tests/support/broker-jars/pom.xml \
        org.apache.maven.plugins:maven-dependency-plugin:3.6.1:list \
        -Dkafka.version="[$(scripts/kafka-release.sh),)" -DoutputFile="$work/jars" >"$work/log" 2>&1 &&
        sed -n 's/.*:kafka_[0-9.]*:jar:\([^:]*\):.*/\1/p' "$work/jars" | grep .
}

release=${1:-$(newest)} || fail "Maven cannot find the newest release. Check that it reaches its repository, or name a release."
scripts/fetch-jars.sh kafka-jars "$release" || exit 2
echo "Comparing kraftd with Kafka $release. The first build takes some minutes." >&2
status=0
KRAFTD_COMPARED_RELEASE=$release KRAFTD_REPORT=$work/report \
    scripts/run-tests.sh --test java -- kraftd_has_all_that_the_release_lists >"$work/log" 2>&1 || status=1
[ -s "$work/report" ] || fail "The comparison has not run. The lines above say why."
cat "$work/report"
exit $status
