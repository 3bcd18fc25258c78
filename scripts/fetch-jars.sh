#!/bin/sh
# Downloads the jars of a Maven project in tests/support into target/kafka/RELEASE, unless they are there.
# Usage: scripts/fetch-jars.sh [PROJECT RELEASE]. The default is the release of Kafka that most tests use.
set -eu
cd "$(dirname "$0")/.."
project=${1:-kafka-jars}
release=${2:-$(scripts/kafka-release.sh)}
folder=$(realpath -m "${CARGO_TARGET_DIR:-target}/kafka")
jars=$folder/${release:?}
mkdir -p "$folder"

# Several tests may need the jars at once.
exec 9>"$folder.lock"
flock 9
[ ! -d "$jars" ] || exit 0
rm -rf "$jars.partial"
if ! MAVEN_OPTS="-XX:TieredStopAtLevel=1 ${MAVEN_OPTS:-}" mvn --quiet --batch-mode --file "tests/support/$project/pom.xml" \
    org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies \
    -Dkafka.version="$release" -DincludeScope=runtime -DoutputDirectory="$jars.partial" >"$jars.log" 2>&1; then
    cat "$jars.log" >&2
    echo "Maven cannot download $project $release. Check that this release exists, and that Maven is installed and reaches its repository. A proxy belongs in ~/.m2/settings.xml." >&2
    exit 1
fi
mv "$jars.partial" "$jars"
