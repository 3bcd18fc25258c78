//! Starts the user's program and service, and keeps their output.

use std::{
    env,
    fs::File,
    io::{self, Read, Write},
    process::{Child, Command, Stdio},
    thread::{self, JoinHandle},
    time::Duration,
};

use kraftd_node::{console, procfs::running_descendants};
use rustix::process::{Pid, Signal, kill_process};

use super::{error::wait_for, inject::RUN_VARIABLE, options::Options};
use crate::supervisor::child_process::contained;

/// The folder with a link to this kraftd.
pub(crate) const BIN: &str = "run/bin";
/// How long to wait for the last output. A terminal may be paused.
const OUTPUT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a program has after each warning.
const GRACE: Duration = Duration::from_secs(5);
/// Runs the service, and ends when all its processes have: each inherits the pipe of `$(...)` as descriptor 9.
/// Otherwise SIGTERM would end a start script at once, and its children would be killed before they have stopped.
const SERVICE_SCRIPT: &str = r#"trap : TERM; exit $(sh -c "$1" 9>&1 >&2; echo $?)"#;

/// A command of [`contained`]. It and everything that it has started are killed when this is dropped.
pub(crate) struct Contained {
    child: Child,
    copiers: Vec<JoinHandle<()>>,
    /// These signals come first, so that it can clean up.
    warnings: &'static [Signal],
}

impl Contained {
    pub(super) fn spawn(command: &mut Command) -> io::Result<Contained> {
        Ok(Contained {
            child: command.spawn()?,
            copiers: Vec::new(),
            warnings: &[],
        })
    }

    /// Returns `None` while it runs.
    pub(super) fn code(&mut self) -> Option<i32> {
        self.child.try_wait().ok()??;
        self.wait().ok()
    }

    pub(super) fn wait(&mut self) -> io::Result<i32> {
        Ok(self.child.wait()?.code().unwrap_or(-1))
    }

    /// Sends a signal to all its processes.
    pub(super) fn signal(&mut self, signal: Signal) {
        if self.code().is_none() {
            for process in running_descendants(Pid::from_child(&self.child)) {
                let _ended = kill_process(process, signal);
            }
        }
    }
}

impl Drop for Contained {
    fn drop(&mut self) {
        for warning in self.warnings {
            self.signal(*warning);
            self.signal(Signal::CONT);
            let _in_time = wait_for("the exit", GRACE, || Ok(self.code()));
        }
        if self.code().is_none() {
            let _ended = kill_process(Pid::from_child(&self.child), Signal::TERM);
            let _ended = self.wait();
        }
        let _in_time = wait_for("the output", OUTPUT_TIMEOUT, || {
            Ok(self
                .copiers
                .iter()
                .all(JoinHandle::is_finished)
                .then_some(()))
        });
    }
}

/// Starts the program, if there is one. Its output goes to the terminal and to `program.log`.
pub(super) fn start(options: &Options) -> io::Result<Option<Contained>> {
    let Some((name, arguments)) = options.program.split_first() else {
        return Ok(None);
    };
    let (log, (output, stdout), (errors, stderr)) =
        (log(options, "program.log")?, io::pipe()?, io::pipe()?);
    let mut program = Contained::spawn(
        prepared(options, Command::new(name).args(arguments))
            .stdout(stdout)
            .stderr(stderr),
    )?;
    program.copiers = vec![
        copy(output, log.try_clone()?, console::Relay),
        copy(errors, log, io::stderr()),
    ];
    // pytest and others run their teardown only after SIGINT.
    program.warnings = &[Signal::INT, Signal::TERM];
    Ok(Some(program))
}

/// Starts the service, if there is one. Its output goes to `service.log`.
pub(crate) fn start_service(options: &Options) -> io::Result<Option<Contained>> {
    let Some(line) = &options.service else {
        return Ok(None);
    };
    let log = log(options, "service.log")?;
    let mut command = prepared(
        options,
        Command::new("sh").args(["-c", SERVICE_SCRIPT, "sh", line]),
    );
    let mut service = Contained::spawn(command.stdout(log.try_clone()?).stderr(log))?;
    service.warnings = &[Signal::TERM];
    Ok(Some(service))
}

fn prepared(options: &Options, command: &Command) -> Command {
    let mut path = options.dir.join(BIN).into_os_string();
    path.push(":");
    path.push(env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into()));
    let mut command = contained(command);
    command
        .env("KAFKA_BOOTSTRAP_SERVERS", options.relay_servers())
        .env("KAFKA_LIBS", &options.jars)
        .env(RUN_VARIABLE, &options.dir)
        .env("PATH", path)
        // Python would keep its output in a buffer, and lose it when it is killed.
        .env("PYTHONUNBUFFERED", "1")
        .stdin(Stdio::null());
    command
}

fn log(options: &Options, name: &str) -> io::Result<File> {
    File::options()
        .create(true)
        .append(true)
        .open(options.dir.join(name))
}

fn copy(
    mut from: io::PipeReader,
    mut log: File,
    mut terminal: impl Write + Send + 'static,
) -> JoinHandle<()> {
    thread::spawn(move || {
        let mut buffer = [0; 8192];
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            let _lost = (
                log.write_all(&buffer[..count]),
                terminal.write_all(&buffer[..count]),
            );
        }
    })
}
