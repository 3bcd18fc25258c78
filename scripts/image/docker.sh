# What the tests with a container engine share. They use the `docker` of the caller. All that they create has $prefix in
# its name, and is removed at the end. Only the loaded image kraftd:VERSION stays.
if ! docker compose version >/dev/null 2>&1 || ! docker version >/dev/null 2>&1; then
    echo "this test needs a running Docker with Compose, and the right to use it" >&2
    exit 1
fi
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
archive=target/kraftd-$version-image.tar
[ -e "$archive" ] || scripts/package.sh image
docker load -i "$archive"

prefix=kraftd-try-$$
folder=$(mktemp -d)
chmod 755 "$folder"

# containers: prints the names of the containers of this test.
containers() {
    docker ps --all --format '{{.Names}}' | grep "^$prefix-" || true
}

clean_up() {
    containers | xargs -r docker rm --force --volumes >/dev/null
    for kind in network volume; do
        docker $kind ls --format '{{.Name}}' | grep -E "^$prefix(\$|[-_])" | xargs -r docker $kind rm >/dev/null
    done
    docker image rm "$prefix" >/dev/null 2>&1 || true
    rm -rf "$folder"
}
trap clean_up EXIT
trap 'exit 1' INT TERM

fail() {
    echo "failed: $1" >&2
    for container in $(containers); do
        echo "# $container" >&2
        docker logs --tail 15 "$container" >&2
    done
    exit 1
}

. scripts/eventually.sh
