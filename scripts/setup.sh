#!/bin/sh
# Checks that the tools for the build and the tests are installed. Root on Debian gets those that are missing; otherwise
# the script names them and fails. Without an argument it checks the C compiler and cargo. One argument adds tools:
#   --kafka        for running a Kafka broker
#   --java         for compiling Kafka clients, too
#   --tests        for scripts/test.sh
#   --faults       for network faults
#   --ci           for .ci/run
#   --clients      for client libraries of other languages, together with --java
#   --new-go       for those libraries, and for the benchmark against etcd; it only checks
#   --old-java     for Kafka 2 with SASL
#   --postgres     for examples/shop
#   --musl         for a static binary
#   --arm64        for a static arm64 binary, on another kind of machine
#   --licenses     for the list of licences in the packages
#   --image        for a container image
#   --deb          for a Debian package
#   --bare-debian  for a Debian with nothing else installed
#   --systemd      for a Debian that runs systemd
#   --fuzz         for libFuzzer
#   --dashboards   for queries to Prometheus, and the tests of the alerts
#   --kerberos     for a KDC
#   --browser      for the test of the web page
set -eu
if [ "$(uname -s)" != Linux ]; then
    echo "kraftd runs only on Linux, and this is $(uname -s). Use a Linux container or virtual machine." >&2
    exit 1
fi
if ! command -v cargo >/dev/null 2>&1; then
    echo "missing: cargo. Install Rust with rustup (https://rustup.rs) and run this again." >&2
    exit 1
fi
if [ -n "${1:-}" ] && ! grep -q -e "^#   $1 " "$0"; then
    echo "there is no option $1. The first lines of $0 list the options." >&2
    exit 2
fi

can_install() {
    [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null 2>&1
}

need() { # need COMMAND PACKAGE...
    command -v "$1" >/dev/null 2>&1 && return
    missing="$missing $1"
    shift
    packages="$packages $*"
}

# Prints the major release of `java` or `javac`. That of Java 8 is 1.
java_release() {
    "$1" -version 2>&1 | sed -En 's/^(javac |.* version ")([0-9]+).*/\2/p'
}

need_java() { # need_java COMMAND jre|jdk OLDEST_RELEASE
    java_command=$1 java_package=openjdk-25-$2-headless oldest_java=$3
    need "$1" "$java_package"
    need mvn maven
}

# On Debian the network tools are in these folders, which are not in every user's PATH.
PATH=$PATH:/usr/sbin:/sbin
missing=""
packages=""
java_command=""
need cc gcc libc6-dev
case ${1:-} in
--kafka) need_java java jre 17 ;;
# The tests compare with what Java does, and that differs between its releases.
--java | --tests | --faults | --ci) need_java javac jdk 25 ;;
esac
if [ "${1:-}" = "--tests" ]; then
    # Issues certificates (tests/support/src/issuer.rs).
    need openssl openssl
    need prlimit util-linux
    # Only the tests with namespaces use it, and they are skipped without it.
    if can_install && unshare --mount true 2>/dev/null; then
        need ip iproute2
    fi
fi
if [ "${1:-}" = "--faults" ] || [ "${1:-}" = "--ci" ]; then
    need unshare util-linux
    need ip iproute2
    need nft nftables
fi
if [ "${1:-}" = "--ci" ]; then
    need openssl openssl
    need strace strace
    need mkfs.ext4 e2fsprogs
    # For the linearizability checker (tests/faults).
    need go golang-go
    # For the samples of the manual, and for Kafka's stop script.
    need jq jq
    need curl curl
    need ps procps
fi
if [ "${1:-}" = "--clients" ]; then
    # Debian's Python has no pip for virtual environments without this package.
    if ! python3 -c "import ensurepip" 2>/dev/null; then
        missing="$missing python3"
        packages="$packages python3-venv"
    fi
    need node nodejs
    need npm npm
fi
if [ "${1:-}" = "--musl" ]; then
    need musl-gcc musl-tools
    need strip binutils
    need make make
    need javac default-jdk-headless
fi
if [ "${1:-}" = "--licenses" ]; then
    need jq jq
fi
if [ "${1:-}" = "--new-go" ]; then
    wanted=$(cut -d . -f 1,2 "$(dirname "$0")/../.go-version")
    found=$(go env GOVERSION 2>/dev/null | sed 's/^go//')
    if ! printf '%s\n' "$wanted" "$found" | sort -VC; then
        echo "missing: Go $wanted or later (found: ${found:-none}). Install it from https://go.dev/dl and run this again." >&2
        exit 1
    fi
fi
if [ "${1:-}" = "--image" ]; then
    # The image takes its shell from Debian's packages.
    need apt-get apt
    [ -n "$missing" ] || apt-cache show bash-static >/dev/null 2>&1 || apt-get update -qq
fi
if [ "${1:-}" = "--arm64" ]; then
    need aarch64-linux-gnu-gcc gcc-aarch64-linux-gnu
    need aarch64-linux-musl-gcc musl-dev:arm64
    need qemu-aarch64 qemu-user
fi
if [ "${1:-}" = "--deb" ]; then
    need dpkg-deb dpkg
fi
if [ "${1:-}" = "--bare-debian" ]; then
    need debootstrap debootstrap
    need ip iproute2
fi
if [ "${1:-}" = "--systemd" ]; then
    need debootstrap debootstrap
    need systemd-nspawn systemd-container
fi
if [ "${1:-}" = "--old-java" ]; then
    need "$(echo /usr/lib/jvm/java-17-*/bin/java | cut -d ' ' -f 1)" openjdk-17-jre-headless
fi
if [ "${1:-}" = "--postgres" ]; then
    need pg_ctlcluster postgresql python3-venv
fi
if [ "${1:-}" = "--browser" ]; then
    need chromedriver chromium chromium-driver
fi
if [ "${1:-}" = "--dashboards" ]; then
    need prometheus prometheus
fi
if [ "${1:-}" = "--kerberos" ]; then
    need krb5kdc krb5-kdc
    need kadmin.local krb5-admin-server
fi
if [ "${1:-}" = "--fuzz" ]; then
    need c++ g++
fi
if [ -n "$packages" ]; then
    if can_install; then
        echo "installing$packages"
        export DEBIAN_FRONTEND=noninteractive
        case $packages in *:arm64*) dpkg --add-architecture arm64 ;; esac
        apt-get update -qq
        # shellcheck disable=SC2086 # a list of packages
        apt-get install -y -qq $packages >/dev/null
    else
        echo "missing:$missing. Install$packages (Debian's names) and run this again." >&2
        exit 1
    fi
fi
if [ -n "$java_command" ]; then
    for program in java "$java_command"; do
        release=$(java_release "$program")
        if [ "${release:-0}" -lt "$oldest_java" ]; then
            echo "This needs Java $oldest_java or later, but \`$program -version\` prints: $("$program" -version 2>&1 | sed 1q)" >&2
            echo "Install $java_package (its name in Debian 13), put it first in PATH, and run this again." >&2
            exit 1
        fi
    done
fi
if [ "${1:-}" = "--tests" ] && openssl version | grep -Eq '^(OpenSSL [01]\.|LibreSSL)'; then
    echo "The tests need OpenSSL 3 or later, but this is $(openssl version). Put a newer one first in PATH." >&2
    exit 1
fi
case ${1:-} in
--musl) machine=$(uname -m) ;;
--arm64) machine=aarch64 ;;
*) exit 0 ;;
esac
# A call of cargo installs the toolchain that rust-toolchain.toml names. `rustup target add` only adds to it.
cargo --version >/dev/null
rustup target add "$machine-unknown-linux-musl"
