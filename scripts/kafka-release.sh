#!/bin/sh
# Prints the release of Kafka that kraftd corresponds to.
set -eu
sed -n 's/^pub const KAFKA_RELEASE: &str = "\(.*\)";/\1/p' "$(dirname "$0")/../src/protocol/program.rs" | grep .
