//! A process under test. Its output goes to a file, signals go to its own process id, and it ends with the test.

mod ports;

use std::{
    env,
    ffi::{OsStr, OsString},
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    sync::Once,
    thread,
    time::{Duration, Instant},
};

use kraftd::server::signals::is_ignored;
use rustix::process::{Pid, Resource, Signal, getrlimit, kill_process, setrlimit};
use tokio::{
    runtime,
    signal::unix::{SignalKind, signal},
};

use crate::limit::{RunInTime, WaitInTime};

pub use ports::free_port;

/// Number of lines of a log that a failure message shows.
const TAIL_LINES: usize = 30;

/// Returns a command whose process inherits none of the user's settings for Kafka, and starts with the default action
/// for the signals that tests send.
///
/// `nohup` and a shell's `&` start the tests with some of them ignored, and a child would inherit that. A child does
/// not inherit a handler. So this process gets a handler for each of them, which does nothing.
pub fn new_command(program: impl AsRef<OsStr>) -> Command {
    static HANDLERS: Once = Once::new();
    HANDLERS.call_once(|| {
        let runtime = runtime::Builder::new_current_thread().enable_io().build();
        let runtime = runtime.expect("a runtime");
        let _context = runtime.enter();
        for sent in [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM] {
            let kind = SignalKind::from_raw(sent.as_raw());
            if is_ignored(kind) {
                // The handler stays after its stream is dropped.
                drop(signal(kind).expect("a handler"));
            }
        }
    });
    let mut command = Command::new(program);
    for (name, _) in removed_variables() {
        command.env_remove(name);
    }

    // Messages name kraftd by its path unless it is in `PATH`. That must not depend on the developer's machine.
    let (path, built) = (env::var_os("PATH"), env::var_os("CARGO_BIN_EXE_kraftd"));
    let folder = built.and_then(|it| Some(Path::new(&it).parent()?.to_owned()));
    let folders = path.iter().flat_map(env::split_paths).chain(folder);
    command.env("PATH", env::join_paths(folders).expect("a path"));
    command
}

/// Whether an exported variable would change what a test starts, or even lead a command to the user's cluster. kraftd
/// also warns of each `KRAFTD_` variable that it does not know.
fn affects_nodes(name: &str) -> bool {
    const NAMES: [&str; 4] = ["JMX_PORT", "KRAFTD", "LOG_DIR", "SIGNAL"];
    NAMES.contains(&name) || name.starts_with("KAFKA_") || name.starts_with("KRAFTD_")
}

/// Returns the variables that [`new_command`] removes. If this program starts itself again, it needs those among them
/// that control tests, such as `KRAFTD_SEED`.
pub fn removed_variables() -> impl Iterator<Item = (OsString, OsString)> {
    env::vars_os().filter(|(name, _)| affects_nodes(&name.to_string_lossy()))
}

/// Lets this process open as many files as it may.
pub fn raise_limit_of_open_files() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    setrlimit(Resource::Nofile, limit).expect("a higher limit of open files");
}

/// A running process. Dropping it kills it.
pub struct Process {
    name: String,
    child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts `command` with both outputs appended to `log`. The test can write to its standard input.
    pub fn start(name: &str, mut command: Command, log: &Path) -> Process {
        let out = File::options()
            .create(true)
            .append(true)
            .open(log)
            .expect("a log file");
        let err = out.try_clone().expect("the log file twice");
        let child = command
            .stdin(Stdio::piped())
            .stdout(out)
            .stderr(err)
            .spawn()
            .unwrap_or_else(|error| panic!("cannot start {name} ({command:?}): {error}"));
        Process {
            name: name.to_owned(),
            child,
            log: log.to_owned(),
        }
    }

    pub fn child(&mut self) -> &mut Child {
        &mut self.child
    }

    /// Sends SIGKILL, and returns when the process has ended.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait_in_time();
    }

    /// Sends SIGTERM, and waits until the process ends.
    pub fn terminate(&mut self, timeout: Duration) -> ExitStatus {
        self.signal_to_end();
        self.wait_for_end(timeout)
    }

    /// Sends SIGTERM.
    pub fn signal_to_end(&self) {
        self.signal(Signal::TERM);
    }

    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(self.child.id() as i32).expect("a process id");
        kill_process(pid, signal).expect("a signal to our child");
    }

    /// Returns the exit status, if the process has ended.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("a child's state")
    }

    pub fn wait_for_end(&mut self, timeout: Duration) -> ExitStatus {
        let name = self.name.clone();
        let log = self.log.clone();
        wait_for(&format!("the end of {name}"), timeout, || {
            match self.ended() {
                Some(status) => Ok(status),
                None => Err(format!("it still runs; its log ends with:\n{}", tail(&log))),
            }
        })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Returns the last lines of a log.
pub fn tail(log: &Path) -> String {
    let text = fs::read(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let lines: Vec<&str> = text.lines().collect();
    let from = lines.len().saturating_sub(TAIL_LINES);
    format!("--- {}\n{}", log.display(), lines[from..].join("\n"))
}

/// Repeats the probe until it succeeds. Panics with the last error when the time is up.
#[track_caller]
pub fn wait_for<T>(
    what: &str,
    timeout: Duration,
    mut probe: impl FnMut() -> Result<T, String>,
) -> T {
    let start = Instant::now();
    loop {
        match probe() {
            Ok(value) => return value,
            Err(complaint) if start.elapsed() > timeout => {
                panic!("waited {timeout:?} in vain for {what}: {complaint}")
            }
            Err(_) => thread::sleep(Duration::from_millis(20)),
        }
    }
}

/// Waits until a log contains the text. Panics with the end of the log when the time is up.
#[track_caller]
pub fn wait_for_text(log: &Path, text: &str, timeout: Duration) {
    wait_for(text, timeout, || {
        let bytes = fs::read(log).unwrap_or_default();
        let is_there = String::from_utf8_lossy(&bytes).contains(text);
        is_there.then_some(()).ok_or_else(|| tail(log))
    });
}

/// Runs a command and returns what it printed. Panics if it failed.
#[track_caller]
pub fn run_to_end(what: &str, mut command: Command) -> String {
    let output = command.output_in_time();
    let output =
        output.unwrap_or_else(|error| panic!("cannot start {what} ({command:?}): {error}"));
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "{what} ended with {}\n--- stdout\n{stdout}\n--- stderr\n{stderr}",
        output.status
    );
    stdout
}
