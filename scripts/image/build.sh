# A step of scripts/package.sh: builds a container image for `docker load` and `podman load`, without either of them. It
# stands in for apache/kafka as a controller. The arguments are the folder with the files of the tarball, and the version.
files=$1
version=$2
stage=target/image
rm -rf "$stage"
mkdir -p "$stage/root" "$stage/archive"
root=$stage/root

# A shell and the usual commands, for the scripts and for `docker exec`.
mkdir -p "$root/bin" "$root/etc/kafka/docker" "$root/opt/kafka" "$root/tmp"
chmod 1777 "$root/tmp"
cp "$(command -v busybox)" "$root/bin/busybox"
busybox --list | grep -vx busybox | while read -r command; do
    ln -s busybox "$root/bin/$command"
done
cp -R "$files/." "$root/opt/kafka"
cp scripts/image/run "$root/etc/kafka/docker/run"
cp scripts/image/passwd scripts/image/group "$root/etc/"

# The same user as in apache/kafka, so that it can read the volumes of that image.
own=$stage/own
mkdir -p "$own/var/lib/kafka/data" "$own/mnt/shared/config" "$own/etc/kafka/secrets" "$own/opt/kafka/config"
layer=$stage/layer.tar
common="--sort=name --mtime=@0 --numeric-owner --format=gnu"
# shellcheck disable=SC2086 # several options
tar $common --owner=0 --group=0 -C "$root" -cf "$layer" bin etc opt tmp
# shellcheck disable=SC2086
tar $common --owner=1000 --group=1000 -C "$own" -rf "$layer" \
    --no-recursion var/lib/kafka var/lib/kafka/data mnt/shared/config etc/kafka/secrets opt/kafka/config

digest() {
    sha256sum "$1" | cut -d ' ' -f 1
}
layer_id=$(digest "$layer")
case "$(uname -m)" in
x86_64) architecture=amd64 ;;
aarch64) architecture=arm64 ;;
*) architecture=$(uname -m) ;;
esac
cat >"$stage/config.json" <<EOF
{
  "architecture": "$architecture",
  "os": "linux",
  "config": {
    "User": "appuser",
    "Env": ["PATH=/opt/kafka/bin:/bin", "KRAFTD_CONTAINER=1"],
    "Cmd": ["/etc/kafka/docker/run"],
    "ExposedPorts": {"9093/tcp": {}},
    "Volumes": {"/etc/kafka/secrets": {}, "/mnt/shared/config": {}, "/var/lib/kafka/data": {}},
    "Labels": {"org.opencontainers.image.title": "kraftd", "org.opencontainers.image.version": "$version"}
  },
  "rootfs": {"type": "layers", "diff_ids": ["sha256:$layer_id"]}
}
EOF
config_id=$(digest "$stage/config.json")
mv "$layer" "$stage/archive/$layer_id.tar"
mv "$stage/config.json" "$stage/archive/$config_id.json"
printf '[{"Config": "%s.json", "RepoTags": ["kraftd:%s"], "Layers": ["%s.tar"]}]\n' \
    "$config_id" "$version" "$layer_id" >"$stage/archive/manifest.json"
image=target/kraftd-$version-image.tar
# shellcheck disable=SC2086
tar $common --owner=0 --group=0 -C "$stage/archive" -cf "$image" "$config_id.json" "$layer_id.tar" manifest.json
echo "$image ($(du -h "$image" | cut -f 1)): docker load -i $image"
