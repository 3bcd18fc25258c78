//! Runs a test where it sees only its own processes and ports.
//!
//! `kraftd stop` and `kraftd status` search the whole machine for servers. Without isolation, a test would stop the
//! user's nodes, and its output would depend on the tests that run beside it.

use std::{
    env,
    process::{Command, Stdio},
    sync::LazyLock,
    thread,
};

use rustix::process::geteuid;

use crate::{can_run, limit::RunInTime, process::new_command};

/// This environment variable is set inside the namespaces.
const INSIDE: &str = "TEST_IS_ISOLATED";

/// Runs the rest of the calling test in new namespaces. It must be the first statement of the test.
#[macro_export]
macro_rules! isolate {
    () => {
        if !$crate::isolation::is_isolated() {
            return $crate::isolation::run_this_test();
        }
    };
}

pub fn is_isolated() -> bool {
    env::var_os(INSIDE).is_some()
}

/// Runs the calling test again in new namespaces, and panics unless it passes there.
pub fn run_this_test() {
    static HAS_NAMESPACES: LazyLock<bool> = LazyLock::new(|| {
        let probe = in_namespaces().arg("true").output_in_time();
        probe.is_ok_and(|it| it.status.success())
    });
    let reason = "it needs `ip`, and root or user namespaces";
    if !can_run(*HAS_NAMESPACES, reason) {
        return;
    }
    let thread = thread::current();
    let test = thread.name().expect("the name of the test");
    let mut command = in_namespaces();
    command
        .arg(env::current_exe().expect("this program"))
        .args(["--exact", test, "--include-ignored"])
        .env(INSIDE, "1")
        .stderr(Stdio::inherit());
    let output = command.output_in_time().expect("the test starts");
    let printed = String::from_utf8_lossy(&output.stdout);
    let has_passed = output.status.success() && printed.contains("ok. 1 passed;");
    assert!(has_passed, "{}: {printed}", output.status);
}

/// Returns a command that runs its arguments with their own processes, mounts and loopback interface. The user stays
/// the same. Everything in there ends with the calling thread.
fn in_namespaces() -> Command {
    // The shell stays as process 1, which collects the daemons that have exited.
    const FIRST_PROCESS: &str = r#"(PATH=$PATH:/usr/sbin:/sbin; ip link set lo up) &&
        setpriv --inh-caps=-all --ambient-caps=-all "$@"; exit"#;
    let mut command = new_command("setpriv");
    command.args(["--pdeathsig", "KILL", "unshare", "--net"]);
    command.args(["--pid", "--mount-proc", "--kill-child"]);
    if !geteuid().is_root() {
        command.args(["--map-current-user", "--keep-caps"]);
    }
    command.args(["sh", "-c", FIRST_PROCESS, "sh"]);
    command
}
