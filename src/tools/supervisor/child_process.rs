//! Starts child processes that stop when this process exits, even if it is killed and cannot stop them.
//!
//! - A broker runs below `kraftd tethered PARENT COMMAND...`. The kernel signals that process when its parent
//!   has ended, and it then asks the broker to stop. The start script may run the broker as a child and end
//!   first, so `kraftd tethered` ends only after every process below it.
//! - The controller must run until the broker has stopped. It reads from a pipe whose other end is held by both
//!   the supervisor and `kraftd tethered`, and stops when that end is closed, or when the supervisor writes to it.
//! - The processes of a fault test are killed instead, because they may be suspended.

use std::{
    collections::HashSet,
    env,
    ffi::OsString,
    future,
    io::{self, Read},
    os::unix::process::{CommandExt, ExitStatusExt},
    process::{self, Command, ExitCode, ExitStatus, Stdio},
    thread,
    time::{Duration, Instant},
};

use kraftd_base::stopping::BROKER_TIMEOUT;
use kraftd_node::{
    config::Environment,
    console::{self, complain},
    procfs::{running_descendants, running_strays},
    server::signals::{StopSignals, leave_stop_to},
};
use nix::sys::signal::{SIGQUIT, SigSet, raise};
use rustix::{
    io::Errno,
    process::{
        Pid, Resource, Rlimit, Signal, WaitOptions, WaitStatus, getpid, getppid, kill_process,
        kill_process_group, set_child_subreaper, set_parent_process_death_signal, setrlimit, wait,
    },
};
use tokio::signal::unix::{SignalKind, signal};

use super::SupervisorError;

/// The running program, even if its file has been replaced.
pub(super) const OWN_EXECUTABLE: &str = "/proc/self/exe";

/// The exit code if a command cannot be run, as in shells.
pub const CANNOT_RUN: u8 = 127;
/// Added to the signal's number in the exit code of a process that was ended by a signal, as in shells and
/// JVMs.
const ENDED_BY_SIGNAL: i32 = 128;

/// Returns a command that runs this program again. Its environment sets no keys, because the configuration file
/// already contains them.
pub fn kraftd_command(words: &[&str]) -> Result<Command, SupervisorError> {
    let kraftd = env::current_exe();
    let kraftd = kraftd.map_err(|error| SupervisorError::io("find the kraftd binary", error))?;
    let mut command = Command::new(kraftd);
    command.args(words);
    for name in Environment::key_variables() {
        command.env_remove(name);
    }
    Ok(command)
}

/// Runs a command without showing its output, and waits for it. The command gets SIGTERM if this process exits, and
/// Ctrl-C reaches only this process. Call this from the main thread ([`tethered`]).
pub fn run_quietly(command: &Command, input: Stdio) -> Result<(), SupervisorError> {
    let mut child = with_wrapper(command, &["--exec"]);
    let output = child.process_group(0).stdin(input).output();
    let output = output.map_err(|error| {
        SupervisorError::io(format!("run {}", command.get_program().display()), error)
    })?;
    if output.status.success() {
        return Ok(());
    }
    let reason = match String::from_utf8_lossy(&output.stderr).trim() {
        "" => output.status.to_string(),
        printed => printed.to_owned(),
    };
    Err(SupervisorError::CommandFailed(reason))
}

/// Returns a command that runs the given one below `kraftd tethered`, in a process group of its own. Start it
/// from the main thread: the kernel reports the end of the thread that started it, not that of the process.
pub fn tethered(command: &Command) -> Command {
    let mut tethered = with_wrapper(command, &[]);
    tethered.process_group(0);
    tethered
}

/// Returns a command that the kernel kills when this process exits. Start it from the main thread ([`tethered`]).
pub(crate) fn killed_with_parent(command: &Command) -> Command {
    with_wrapper(command, &["--exec", "--kill"])
}

/// Like [`tethered`], but the command and everything below it are killed at once: when this process or the command
/// exits, and at SIGTERM.
pub fn contained(command: &Command) -> Command {
    let mut contained = with_wrapper(command, &["--kill"]);
    contained.process_group(0);
    contained
}

/// Runs a command until it exits or a signal asks this process to stop. Then kills every process below this one.
/// Returns the exit code, or `None` after a signal. Call this from the main thread ([`tethered`]).
pub fn contain(command: &Command) -> io::Result<Option<u8>> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let _context = runtime.enter();
    let (mut signals, mut child_ended) = (StopSignals::listen()?, signal(SignalKind::child())?);
    set_child_subreaper(Some(getpid()))?;
    let child = Pid::from_child(&killed_with_parent(command).process_group(0).spawn()?);
    let code = runtime.block_on(async {
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((ended, status))) if ended == child => return Some(exit_code(status)),
                Ok(Some(_)) => continue,
                Ok(None) | Err(_) => {}
            }
            tokio::select! {
                _ = signals.first() => return None,
                _ = child_ended.recv() => {}
            }
        }
    });
    // A process may start another one before it is killed.
    loop {
        for process in running_descendants(getpid()) {
            let _ended = kill_process(process, Signal::KILL);
        }
        match wait(WaitOptions::NOHANG) {
            Err(Errno::CHILD) => return Ok(code),
            Ok(Some(_)) => {}
            Ok(None) | Err(_) => thread::sleep(Duration::from_millis(10)),
        }
    }
}

/// Implements `kraftd tethered --kill`. `command` must not be empty.
pub fn run_contained(parent: i32, command: &[OsString]) -> io::Result<ExitCode> {
    end_with_parent(parent, Signal::TERM)?;
    let code = contain(Command::new(&command[0]).args(&command[1..]))?;
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}

/// Returns the command `kraftd tethered OPTIONS PARENT -- COMMAND`.
fn with_wrapper(command: &Command, options: &[&str]) -> Command {
    let mut tethered = Command::new(OWN_EXECUTABLE);
    tethered.arg0("kraftd").arg("tethered").args(options);
    tethered.args([&process::id().to_string(), "--"]);
    tethered.arg(command.get_program()).args(command.get_args());
    copy_environment(command, &mut tethered);
    tethered
}

/// Gives a command the variables and the working directory that were set for another one.
pub(super) fn copy_environment(from: &Command, to: &mut Command) {
    for (name, value) in from.get_envs() {
        match value {
            Some(value) => to.env(name, value),
            None => to.env_remove(name),
        };
    }
    if let Some(dir) = from.get_current_dir() {
        to.current_dir(dir);
    }
}

/// Implements `kraftd tethered`: runs the command, and [ends like it](end_like) when all processes below this one have
/// exited.
pub fn run(parent: i32, command: &[OsString]) -> io::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(watch(parent, command))
}

/// Implements `kraftd tethered --exec`: replaces this process with the command, which gets `signal` when `parent`
/// exits. Returns only if the command cannot be run. `command` must not be empty.
pub fn exec(parent: i32, command: &[OsString], signal: Signal) -> io::Result<ExitCode> {
    end_with_parent(parent, signal)?;
    let (program, words) = command.split_first().expect("a program");
    let error = Command::new(program).args(words).exec();
    complain!("cannot run {}: {error}", program.display());
    Ok(ExitCode::from(CANNOT_RUN))
}

/// Makes the kernel send a signal to this process when its parent ends.
pub(super) fn end_with_parent(parent: i32, signal: Signal) -> io::Result<()> {
    set_parent_process_death_signal(Some(signal))?;
    // The parent may have ended before this call.
    if getppid().map(|parent| parent.as_raw_nonzero().get()) == Some(parent) {
        Ok(())
    } else {
        Err(io::Error::other(format!(
            "the parent process {parent} has exited"
        )))
    }
}

/// Runs the command, and waits until it and all processes that it leaves behind have ended. Asks them to stop
/// at the first signal, or when the command itself has ended.
async fn watch(parent: i32, command: &[OsString]) -> io::Result<ExitCode> {
    let mut signals = StopSignals::listen()?;
    let mut child_ended = signal(SignalKind::child())?;
    // SIGQUIT asks Java for its threads, and must not end this process. A handler would be wrong: the child would have
    // it until `exec`, so the supervisor would send it the signal. `tethered --exec` unblocks it for the command.
    SigSet::from_iter([SIGQUIT]).thread_block()?;
    end_with_parent(parent, Signal::TERM)?;
    // Orphaned descendants become children of this process.
    set_child_subreaper(Some(getpid()))?;
    // `--exec` makes the kernel stop the command even if this process is killed.
    let mut child = Command::new(OWN_EXECUTABLE);
    child.args(["tethered", "--exec", &process::id().to_string(), "--"]);
    let child = Pid::from_child(&child.args(command).spawn()?);
    let mut code = None;
    let mut asked: Option<Instant> = None;
    let mut asked_strays = HashSet::new();
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some((ended, status))) => {
                if ended == child {
                    code = Some(ExitStatus::from_raw(status.as_raw()));
                }
                continue;
            }
            Err(Errno::CHILD) => return Ok(end_like(code.unwrap_or_default())),
            Ok(None) | Err(_) => {}
        }
        if code.is_some() && asked.is_none() {
            asked = Some(ask_group_to_stop());
        }
        // A start script may have put the broker into a process group of its own. When the script has ended,
        // the broker becomes a child of this process.
        let strays = asked.map_or(Vec::new(), |_| running_strays(getpid()));
        for stray in strays {
            if asked_strays.insert(stray) {
                let _ended = kill_process(stray, Signal::TERM);
            }
        }
        let too_late = async {
            match asked {
                Some(asked) => tokio::time::sleep_until((asked + BROKER_TIMEOUT).into()).await,
                None => future::pending().await,
            }
        };
        tokio::select! {
            // The signal to the group also reaches this process.
            _ = signals.first() => asked = Some(asked.unwrap_or_else(ask_group_to_stop)),
            _ = child_ended.recv() => {}
            () = too_late => {
                for process in running_descendants(getpid()) {
                    let _ended = kill_process(process, Signal::KILL);
                }
                kill_process_group(getpid(), Signal::KILL)?;
            }
        }
    }
}

fn ask_group_to_stop() -> Instant {
    let _ended = kill_process_group(getpid(), Signal::TERM);
    Instant::now()
}

/// Replaces this process by a new one with the same command line. Returns only if that fails.
pub(super) fn start_again() -> SupervisorError {
    console::flush();
    let mut words = env::args_os();
    let error = env::current_exe().map_or_else(
        |error| error,
        |it| {
            Command::new(it)
                .arg0(words.next().unwrap_or_default())
                .args(words)
                .exec()
        },
    );
    SupervisorError::io("start kraftd again", error)
}

/// Returns the exit code of a child, or dies of the signal that has ended it. A service manager treats these
/// differently. If this process survives the signal, as the first one of a container does, it exits as a shell would.
pub(super) fn end_like(child: ExitStatus) -> ExitCode {
    let Some(number) = child.signal() else {
        return ExitCode::from(child.code().unwrap_or_default() as u8);
    };
    console::flush();
    // A core file of this process would replace that of the child.
    let (current, maximum) = (Some(0), Some(0));
    let _best_effort = setrlimit(Resource::Core, Rlimit { current, maximum });
    // Rust's handler for SIGSEGV and SIGBUS takes the first of these signals.
    for signal in [number; 2].into_iter().filter_map(|it| it.try_into().ok()) {
        let _survived = raise(signal);
    }
    ExitCode::from((ENDED_BY_SIGNAL + number) as u8)
}

fn exit_code(status: WaitStatus) -> u8 {
    let by_signal = status.terminating_signal();
    let by_signal = by_signal.map(|signal| ENDED_BY_SIGNAL + signal);
    status.exit_status().or(by_signal).unwrap_or_default() as u8
}

/// Stops this process gracefully when its standard input ends, that is, when no process holds the other end of
/// the pipe. The controller of a node with both roles (`is_half`) stops only then, or when its supervisor writes to
/// that pipe.
pub fn stop_at_end_of_input(is_half: bool) {
    leave_stop_to(getppid().filter(|_| is_half));
    thread::spawn(move || {
        let mut input = io::stdin().take(if is_half { 1 } else { u64::MAX });
        let _ended = io::copy(&mut input, &mut io::sink());
        leave_stop_to(None);
        let _never_fails = kill_process(getpid(), Signal::TERM);
    });
}
