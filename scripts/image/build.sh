# A step of scripts/package.sh: builds a container image for `docker load` and `podman load`, without either of them. It
# stands in for apache/kafka as a controller. The arguments are the folder with the files of the tarball, the version,
# the architecture, and the folder for the result.
files=$1
version=$2
architecture=$3
stage=$4/image
rm -rf "$stage"
mkdir -p "$stage/root" "$stage/archive"
root=$stage/root

# A shell and the usual commands, for the scripts and for `docker exec`.
for folder in bin etc/kafka/docker etc/kafka/secrets mnt/shared/config opt/kafka tmp var/lib/kafka/data; do
    mkdir -p "$root/$folder"
done
# The container may run as any user. A new volume gets the permissions of this folder.
chmod 1777 "$root/tmp" "$root/var/lib/kafka/data"
for package in busybox-static bash-static; do
    (cd "$stage" && apt-get download -qq "$package:$architecture" && dpkg-deb -x "$package"_*.deb debian)
    install -D -m 644 "$stage/debian/usr/share/doc/$package/copyright" "$root/etc/copyright/$package"
done
cp "$(find "$stage/debian" -path '*bin/busybox')" "$root/bin/busybox"
cp "$(find "$stage/debian" -path '*bin/bash-static')" "$root/bin/bash"
# busybox's own shell would run its own nc, whatever PATH says.
ln -s bash "$root/bin/sh"
install scripts/image/nc "$root/bin"
run=env
[ "$architecture" = "$(dpkg --print-architecture)" ] || run=qemu-aarch64
commands=$($run "$root/bin/busybox" --list)
for command in $commands; do
    [ -e "$root/bin/$command" ] || ln -s busybox "$root/bin/$command"
done
cp -R "$files/." "$root/opt/kafka"
ln -s opt/kafka/launcher "$root/launcher"
cp scripts/image/run "$root/etc/kafka/docker/run"
cp scripts/image/passwd scripts/image/group "$root/etc/"

# Commands that were written for apache/kafka name this file.
ln -s /mnt/shared/config/server.properties "$root/opt/kafka/config/server.properties"

# The user of apache/kafka owns the data, so that each image can read the volumes of the other.
layer=$stage/layer.tar
common="--sort=name --mtime=@0 --numeric-owner --format=gnu"
# shellcheck disable=SC2086 # several options
tar $common --owner=0 --group=0 -C "$root" -cf "$layer" --exclude=var/lib/kafka bin etc launcher mnt opt tmp var
# shellcheck disable=SC2086
tar $common --owner=1000 --group=1000 -C "$root" -rf "$layer" var/lib/kafka

digest() {
    sha256sum "$1" | cut -d ' ' -f 1
}
layer_id=$(digest "$layer")
second=1000000000
# The time of the commit keeps the build reproducible. A source archive has no commit.
revision=$(git rev-parse HEAD 2>/dev/null || true)
created=$(date -u -d "@$(git log -1 --format=%ct 2>/dev/null || date +%s)" +%FT%TZ)
cat >"$stage/config.json" <<EOF
{
  "architecture": "$architecture",
  "os": "linux",
  "created": "$created",
  "config": {
    "User": "1000",
    "Env": ["PATH=/opt/kafka/bin:/bin", "KRAFTD_CONTAINER=1", "KRAFTD_IMAGE=1"],
    "Cmd": ["/etc/kafka/docker/run"],
    "Healthcheck": {
      "Test": ["CMD", "/opt/kafka/libexec/kraftd", "container", "health"],
      "Interval": $((5 * second)), "Timeout": $((10 * second)), "StartPeriod": $((60 * second)), "Retries": 3
    },
    "ExposedPorts": {"9093/tcp": {}},
    "Volumes": {"/var/lib/kafka/data": {}},
    "Labels": {
      "org.opencontainers.image.title": "kraftd",
      "org.opencontainers.image.description": "A controller for Apache Kafka clusters in KRaft mode",
      "org.opencontainers.image.version": "$version",
      "org.opencontainers.image.revision": "$revision",
      "org.opencontainers.image.created": "$created",
      "org.opencontainers.image.licenses": "Apache-2.0"
    }
  },
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$layer_id"]}
}
EOF
config_id=$(digest "$stage/config.json")
mv "$layer" "$stage/archive/$layer_id.tar"
mv "$stage/config.json" "$stage/archive/$config_id.json"
printf '[{"Config": "%s.json", "RepoTags": ["kraftd:%s"], "Layers": ["%s.tar"]}]\n' \
    "$config_id" "$version" "$layer_id" >"$stage/archive/manifest.json"
image=$4/kraftd-$version-image.tar
# shellcheck disable=SC2086
tar $common --owner=0 --group=0 -C "$stage/archive" -cf "$image" "$config_id.json" "$layer_id.tar" manifest.json
sh -eu scripts/image/check.sh "$image"
echo "$image ($(du -h "$image" | cut -f 1)): docker load -i $image"
