#!/bin/sh
# Runs a command in this folder with few privileges, to test the README's commands. Run it as root.
# Usage: scripts/unprivileged.sh SETTING COMMAND...
#   container        root with Docker's default capabilities, and without namespaces
#   user             the user nobody, without namespaces; that user must own this folder
#   user-namespaces  the same user, with user namespaces
# As in a container, /dev/shm has 64 MiB, and no process collects orphans. HOME is target/home, and no variable
# is inherited. So downloads must work without settings for a proxy.
set -eu
if [ "${1:-}" != --inside ]; then
    case $#:${1:-} in
    1:*) ;;
    *:container | *:user | *:user-namespaces)
        mounts=$(mktemp -d)
        trap 'rmdir "$mounts"' EXIT
        # `timeout` is process 1, and waits only for its own child.
        unshare --mount --pid --mount-proc --kill-child timeout --foreground 2h "$0" --inside "$mounts" "$@"
        exit
        ;;
    esac
    echo "usage: $0 container|user|user-namespaces COMMAND..." >&2
    exit 2
fi
mounts=$2 setting=$3
shift 3

mount -t tmpfs -o size=64m,noexec none /dev/shm
mount -t tmpfs none "$mounts"
mkdir "$mounts/rust" "$mounts/root"
# Another user may have no access to root's Rust.
mount --bind -o ro "$(rustc --print sysroot)" "$mounts/rust"
# The Java in /usr/bin may be older than the caller's.
java=$(dirname "$(realpath "$(command -v java || echo /usr/bin/java)")")
home=$PWD/target/home
set -- env -i -C "$PWD" HOME="$home" MAVEN_OPTS="-Duser.home=$home" PATH="$mounts/rust/bin:$java:/usr/bin:/bin" CI=true "$@"

if [ "$setting" = container ]; then
    of_docker=+audit_write,+chown,+dac_override,+fowner,+fsetid,+kill,+mknod,+net_bind_service,+net_raw,+setfcap,+setgid,+setpcap,+setuid,+sys_chroot
    set -- setpriv --inh-caps=-all --bounding-set="-all,$of_docker" "$@"
else
    set -- setpriv --reuid nobody --regid nogroup --clear-groups "$@"
fi
if [ "$setting" != user-namespaces ]; then
    # The kernel gives no user namespace to a process in a chroot.
    mount --rbind / "$mounts/root"
    set -- chroot "$mounts/root" "$@"
fi
exec "$@"
