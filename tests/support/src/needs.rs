//! What some tests need and some machines lack. A test names it with [`needs!`](crate::needs!), and is skipped without
//! it.
//!
//! Rust's test harness counts a test that returns early as passed. `scripts/count-tests.sh` corrects that.

use std::{
    cell::RefCell,
    env,
    fs::File,
    io::{self, Write},
    os::unix::process::CommandExt,
    process::Command,
    sync::OnceLock,
    thread,
};

use crate::{
    limit::RunInTime,
    namespaces,
    process::new_command,
    rerun::test_name,
    users::{NOBODY, is_root},
};

/// If this environment variable is 1, a test fails instead of being skipped.
const NO_SKIPS: &str = "NO_SKIPS";
/// This environment variable names a file that gets a line for each skipped test.
const SKIP_LOG: &str = "SKIP_LOG";

/// Skips the calling test unless the machine has each of these [`Need`]s.
#[macro_export]
macro_rules! needs {
    ($($need:ident),+) => {
        if !($($crate::needs::Need::$need.declare())&&+) {
            return;
        }
    };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Mounts, a network or process ids of its own.
    Namespaces,
    /// Processes of root and of another user.
    Root,
    /// A user that permissions and limits apply to. Root must be able to become one.
    PlainUser,
    /// A file system in a file.
    LoopDevice,
    Strace,
    Jq,
}

thread_local! {
    static DECLARED: RefCell<Vec<Need>> = const { RefCell::new(Vec::new()) };
}

impl Need {
    /// Returns whether the calling test can run. If not, reports it as skipped.
    pub fn declare(self) -> bool {
        DECLARED.with_borrow_mut(|declared| declared.push(self));
        let is_met = self.is_met();
        if !is_met {
            skip(self.description());
        }
        is_met
    }

    /// Panics if the calling test lacks its `needs!`. So that mistake also shows on a machine that has everything.
    #[track_caller]
    pub fn assert_declared(self) {
        // The harness names the thread of a test. Threads that a test starts have no name.
        let is_test = thread::current().name().is_some();
        let is_declared = DECLARED.with_borrow(|declared| declared.contains(&self));
        assert!(
            is_declared || !is_test,
            "this test must begin with `needs!({self:?})`"
        );
    }

    fn description(self) -> &'static str {
        match self {
            Need::Namespaces => {
                "namespaces: install iproute2, and run as root; in Docker, add --privileged"
            }
            Need::Root => "root: run as root, such as in a container",
            Need::PlainUser => "a user other than root: run the tests as such a user",
            Need::LoopDevice => {
                "a loop device: install e2fsprogs, and run as root; in Docker, add --privileged"
            }
            Need::Strace => "strace 5.3 or later: install it, and allow ptrace",
            Need::Jq => "jq: install it",
        }
    }

    /// Tries it out once. The user id alone says little: root in a container lacks most rights.
    fn is_met(self) -> bool {
        macro_rules! once {
            ($probe:expr) => {{
                static IS_MET: OnceLock<bool> = OnceLock::new();
                *IS_MET.get_or_init(|| $probe)
            }};
        }
        match self {
            Need::Namespaces => once!(can_create_namespaces()),
            Need::Root => once!(is_root() && succeeds(new_command("true").uid(NOBODY))),
            Need::PlainUser => !is_root() || Need::Root.is_met(),
            Need::LoopDevice => once!(can_mount_a_file()),
            Need::Strace => once!(
                succeeds(strace().args(["-DfZ", "--seccomp-bpf", "true"]))
                    && succeeds(strace().arg("true"))
            ),
            Need::Jq => once!(succeeds(new_command("jq").arg("--version"))),
        }
    }
}

/// Returns a command that runs strace.
#[track_caller]
pub fn strace() -> Command {
    Need::Strace.assert_declared();
    new_command("strace")
}

fn can_create_namespaces() -> bool {
    let mount = ["mount", "-t", "tmpfs", "none", "/tmp"];
    succeeds(namespaces::isolated().arg("true"))
        && succeeds(namespaces::as_root(&["--mount"]).args(mount))
}

fn can_mount_a_file() -> bool {
    let script = "truncate -s 8M disk; mkfs.ext4 -q disk; mount -o loop disk .";
    let folder = tempfile::tempdir().expect("a folder");
    let mut command = namespaces::as_root(&["--mount"]);
    succeeds(command.args(["sh", "-ec", script]).current_dir(&folder))
}

fn succeeds(command: &mut Command) -> bool {
    let output = command.output_in_time();
    output.is_ok_and(|output| output.status.success())
}

fn skip(need: &str) {
    let test = test_name();
    assert!(
        env::var_os(NO_SKIPS).is_none_or(|value| value != "1"),
        "{NO_SKIPS} is set, but {test} needs {need}"
    );
    // A single write keeps the lines of concurrent tests apart.
    let line = format!("{test} needs {need}\n");
    let written = match env::var_os(SKIP_LOG) {
        Some(path) => File::options()
            .append(true)
            .open(path)
            .and_then(|mut log| log.write_all(line.as_bytes())),
        // The harness hides what `eprintln!` prints in a test that passes.
        None => io::stderr().write_all(format!("SKIPPED {line}").as_bytes()),
    };
    written.expect("a report of the skipped test");
}
