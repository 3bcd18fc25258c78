//! Creates namespaces for the tests that need their own mounts, ports or list of processes.
//!
//! Without a file, `kraftd stop` and `kraftd status` search the whole machine for servers. A test of that search begins
//! with [`isolate!`](crate::isolate). Otherwise it would stop the user's nodes, and those of other tests.

use std::{env, process::Command};

use crate::{
    limit::LIMIT,
    needs::Need,
    process::{new_command, removed_variables},
    rerun,
    users::is_root,
};

/// This environment variable is set in an isolated test.
const INSIDE: &str = "TEST_IS_ISOLATED";

/// Runs the rest of the calling test where it sees only its own processes and ports. Only `needs!` may come before it.
#[macro_export]
macro_rules! isolate {
    () => {
        if !$crate::namespaces::is_isolated() {
            $crate::needs!(Namespaces);
            return $crate::namespaces::isolate_this_test();
        }
    };
}

pub fn is_isolated() -> bool {
    env::var_os(INSIDE).is_some()
}

/// Runs the calling test again in new namespaces, and panics unless it passes there.
pub fn isolate_this_test() {
    let mut command = isolated();
    command.env(INSIDE, "1");
    command.arg(env::current_exe().expect("this program"));
    command.envs(removed_variables());
    rerun::assert_passes(command, &rerun::test_name(), LIMIT);
}

/// Returns a command that runs its arguments as root, in the namespaces that these options of `unshare` create.
#[track_caller]
pub fn as_root(options: &[&str]) -> Command {
    unshare(options, &["--map-root-user"])
}

/// Returns a command that runs its arguments as this user, with their own processes, mounts and loopback interface.
pub(crate) fn isolated() -> Command {
    // The shell stays as process 1, which collects the daemons that have exited.
    const FIRST_PROCESS: &str = r#"(PATH=$PATH:/usr/sbin:/sbin; ip link set lo up) &&
        setpriv --inh-caps=-all --ambient-caps=-all "$@"; exit"#;
    let options = ["--net", "--pid", "--mount-proc", "--kill-child"];
    let mut command = unshare(&options, &["--map-current-user", "--keep-caps"]);
    command.args(["sh", "-c", FIRST_PROCESS, "sh"]);
    command
}

/// Returns a command that ends with the calling thread. Without root, it also creates a user namespace with `mapping`.
#[track_caller]
fn unshare(options: &[&str], mapping: &[&str]) -> Command {
    Need::Namespaces.assert_declared();
    let mut command = new_command("setpriv");
    command
        .args(["--pdeathsig", "KILL", "unshare"])
        .args(options);
    if !is_root() {
        command.args(mapping);
    }
    command
}
