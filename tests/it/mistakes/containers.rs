//! Tests that commands leave nodes in containers alone. Their paths name other files than those of this machine.

use testing::{namespaces, needs};

use super::site::{Site, exit_code_and_output};

/// Runs a process that only has the name and arguments of `kraftd server FILE` in a root directory of its own, and
/// then `kraftd stop`.
const SCRIPT: &str = r#"
PATH=$PATH:/usr/sbin:/sbin
root=$DATA-root
mkdir -p "$root/usr"
mount --bind /usr "$root/usr"
for link in bin lib lib64; do ln -s "usr/$link" "$root/$link"; done
cp /bin/sh "$root/kraftd"
echo 'sleep 60; exit' >"$root/server"
chroot "$root" /kraftd server /server.properties &
until head -c 7 /proc/$!/cmdline | grep -q /kraftd; do sleep 0.05; done
"$KRAFTD" stop
"#;

/// `stop` without options ends all nodes that it finds, so the test has its own process ids.
#[test]
fn stop_skips_nodes_in_containers() {
    needs!(Namespaces);
    let site = Site::new();
    let mut command = namespaces::as_root(&["--pid", "--kill-child", "--mount-proc"]);
    command.args(["sh", "-ec", SCRIPT]);
    command
        .env("DATA", site.data())
        .env("KRAFTD", testing::kraftd());
    let (code, said) = exit_code_and_output(command);
    let reason =
        "(/server.properties) was not stopped, because it runs in a container. Stop it there\n";
    assert!(said.contains(reason), "{said}");
    assert!(said.contains("No kafka server to stop\n"), "{said}");
    assert_eq!(code, Some(1));
}
