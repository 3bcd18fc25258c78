//! Runs several processes together. They are started in order, monitored, and stopped in reverse order. If one
//! ends, all are stopped, unless it is to be started again. They are also stopped on a signal.

use std::{
    fmt::Display,
    fs::{File, OpenOptions},
    io::{self, PipeReader, PipeWriter, Read, Seek, SeekFrom, Write},
    os::unix::process::{CommandExt, ExitStatusExt},
    path::{Path, PathBuf},
    process::{Child, Command, ExitCode},
    time::{Duration, Instant},
};

pub use kraftd_base::stopping::Role;
use kraftd_base::stopping::{DISK_TIMEOUT, LOOK_FOR_LEADER_AFTER, SAME_SIGNAL, must_kill};
use kraftd_node::{
    console::log_line,
    procfs::{has_exited, running_descendants, running_members},
    server::{
        report, runtime,
        signals::{self, Startup},
    },
};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::signal::unix::{Signal as Signals, SignalKind, signal};

use super::{SupervisorError, child_process::tethered, quorum::Quorum};

/// How often the state of child processes is checked.
pub const POLL: Duration = Duration::from_millis(50);
/// How often controllers are asked for a leader while a broker is stopping.
const ASK_EVERY: Duration = Duration::from_secs(1);
/// How long a controller may take to end after it has been interrupted.
const INTERRUPT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait until killed processes are gone.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a broker may take to stop after the only voter has ended. It cannot get the permission that it waits for.
const WITHOUT_VOTER: Duration = Duration::from_secs(3);

/// How long to wait for the last thread of a killed process. It may wait for a hanging disk.
const HANGS_AFTER: Duration = Duration::from_secs(1);

/// The running child processes.
pub struct Nodes {
    running: Vec<SupervisedNode>,
    /// The controllers on which the brokers depend.
    pub quorum: Quorum,
    /// Whether to restart a killed controller, and to continue without one that has shut down after a request.
    pub replaces_controllers: bool,
    /// SIGQUIT, which is passed on to the child processes: they log their status.
    quit_signals: Signals,
    /// A pipe that controllers read from. They stop when its other end closes, after this process and all
    /// brokers have ended (`child_process.rs`).
    tether: (PipeReader, PipeWriter),
}

struct SupervisedNode {
    role: Role,
    name: String,
    command: Command,
    child: Child,
    /// The file for its output. `None` if it inherits the output of this process.
    log: Option<PathBuf>,
    /// Whether it has shut down after a request, while the others continue.
    was_stopped: bool,
}

/// Runs `work` until it returns or a signal asks for a stop, and then stops every node. If `work` fails, logs its error
/// and returns a failing exit code.
pub fn supervise<E: Display>(
    startup: Startup,
    work: impl AsyncFnOnce(&mut Nodes) -> Result<(), E>,
) -> Result<ExitCode, SupervisorError> {
    let runtime = runtime::build().map_err(|error| SupervisorError::io("start a thread", error))?;
    let code = runtime.block_on(until_all_have_ended(startup, work));
    // A request to a controller that does not answer may still be in flight.
    runtime.shutdown_background();
    code
}

async fn until_all_have_ended<E: Display>(
    startup: Startup,
    work: impl AsyncFnOnce(&mut Nodes) -> Result<(), E>,
) -> Result<ExitCode, SupervisorError> {
    let quit_signals = signal(SignalKind::quit());
    let quit_signals =
        quit_signals.map_err(|error| SupervisorError::io("listen for signals", error))?;
    let mut signals = startup.end();
    let mut nodes =
        Nodes::new(quit_signals).map_err(|error| SupervisorError::io("create a pipe", error))?;
    let outcome = tokio::select! {
        biased;
        _ = signals.first() => Ok(()),
        done = work(&mut nodes) => done,
    };
    // Report the error before stopping the other nodes, which may take a while.
    let code = match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            report(&error.to_string());
            ExitCode::FAILURE
        }
    };
    tokio::select! {
        () = nodes.stop() => {}
        () = signals.force_exit_requested() => nodes.kill().await,
    }
    Ok(code)
}

/// Returns the last line of a log, which may be large.
fn last_line(log: &Path) -> io::Result<String> {
    const MAX_BYTES: u64 = 10_000;
    let mut file = File::open(log)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(MAX_BYTES)))?;
    let mut end = Vec::new();
    file.take(MAX_BYTES).read_to_end(&mut end)?;
    let end = String::from_utf8_lossy(&end);
    Ok(end.lines().last().unwrap_or_default().to_owned())
}

impl SupervisedNode {
    fn has_ended(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }

    /// Whether its process has not exited yet. A process that has exited may still have a thread that waits for the
    /// disk.
    fn runs(&mut self) -> bool {
        !self.has_ended() && !has_exited(self.group())
    }

    fn restart(&mut self) -> Result<(), SupervisorError> {
        let started = self.command.spawn();
        self.child =
            started.map_err(|error| SupervisorError::io(format!("start {}", self.name), error))?;
        Ok(())
    }

    /// Returns its process, whose id is also that of its process group.
    fn group(&self) -> Pid {
        Pid::from_child(&self.child)
    }

    fn signal(&mut self, signal: Signal) {
        // If the process has ended, another one may have its id.
        if !self.has_ended() {
            let _ended = kill_process(self.group(), signal);
        }
    }

    fn ask_to_stop(&mut self, mut tether: &PipeWriter) {
        if self.role == Role::Controller {
            let _never_full = tether.write(b"\n");
        }
        self.signal(Signal::TERM);
    }

    /// Kills the processes below the node's own, or that process if there are none. Call this until the node has
    /// ended. `kraftd tethered` ends last because it adopts processes whose parents have ended: a start script may
    /// have put the broker into a process group of its own.
    fn kill(&mut self) {
        if self.has_ended() {
            return;
        }
        let below = running_descendants(self.group());
        if below.is_empty() {
            let _ended = kill_process_group(self.group(), Signal::KILL);
        }
        for process in below {
            let _ended = kill_process(process, Signal::KILL);
        }
    }
}

impl Nodes {
    fn new(quit_signals: Signals) -> io::Result<Nodes> {
        Ok(Nodes {
            running: Vec::new(),
            quorum: Quorum::default(),
            replaces_controllers: false,
            quit_signals,
            tether: io::pipe()?,
        })
    }

    /// Starts a process that appends its output to `NAME.log` in `dir`.
    pub fn start_logging(
        &mut self,
        role: Role,
        name: &str,
        command: Command,
        dir: &Path,
    ) -> Result<(), SupervisorError> {
        let log = dir.join(format!("{name}.log"));
        let started = self.spawn(role, name, command, Some(log));
        started.map_err(|error| SupervisorError::io(format!("start {name}"), error))
    }

    /// Starts a process that inherits the output of this one.
    pub fn start(
        &mut self,
        role: Role,
        name: &str,
        command: Command,
    ) -> Result<(), SupervisorError> {
        let started = self.spawn(role, name, command, None);
        started.map_err(|error| SupervisorError::io(format!("start {name}"), error))
    }

    fn spawn(
        &mut self,
        role: Role,
        name: &str,
        mut command: Command,
        log: Option<PathBuf>,
    ) -> io::Result<()> {
        let (reader, writer) = &self.tether;
        match role {
            Role::Controller => command.stdin(reader.try_clone()?),
            Role::Broker => {
                command = tethered(&command);
                command.stdin(writer.try_clone()?)
            }
        };
        if let Some(log) = &log {
            let output = OpenOptions::new().create(true).append(true).open(log)?;
            command.stdout(output.try_clone()?).stderr(output);
        }
        // Give it a process group of its own, so that Ctrl-C reaches only this process, which then stops the
        // nodes in order.
        let child = command.process_group(0).spawn()?;
        let name = name.to_owned();
        self.running.push(SupervisedNode {
            role,
            name,
            command,
            child,
            log,
            was_stopped: false,
        });
        Ok(())
    }

    /// Restarts killed controllers if [`Nodes::replaces_controllers`] is set. Fails if another process has
    /// ended.
    pub fn check(&mut self) -> Result<(), SupervisorError> {
        for node in self.running.iter_mut().filter(|node| !node.was_stopped) {
            let Ok(Some(status)) = node.child.try_wait() else {
                continue;
            };
            if self.replaces_controllers && node.role == Role::Controller {
                if status.signal() == Some(Signal::KILL.as_raw()) {
                    node.restart()?;
                    log_line(&format!(
                        "{} exited ({status}) and was restarted.",
                        node.name
                    ));
                    continue;
                }
                if status.success() {
                    node.was_stopped = true;
                    log_line(&format!(
                        "{} was stopped and will not be restarted.",
                        node.name
                    ));
                    continue;
                }
            }
            let reason = match &node.log {
                Some(log) => last_line(log)
                    .unwrap_or_else(|error| format!("cannot read {}: {error}", log.display())),
                None => "see its output above. Stopping the other processes".to_owned(),
            };
            let name = node.name.clone();
            return Err(SupervisorError::NodeExited {
                name,
                status,
                reason,
            });
        }
        Ok(())
    }

    /// Waits until all controllers have shut down after a request, if there are any. Fails if a process has ended for
    /// another reason.
    pub async fn watch(&mut self) -> Result<(), SupervisorError> {
        let serves = |node: &SupervisedNode| node.role == Role::Controller && !node.was_stopped;
        let has_controllers = self.running.iter().any(serves);
        while !has_controllers || self.running.iter().any(serves) {
            self.check_after(POLL).await?;
        }
        Ok(())
    }

    /// Waits for `pause`, and then fails if a process has ended.
    pub(crate) async fn check_after(&mut self, pause: Duration) -> Result<(), SupervisorError> {
        self.pause(pause).await;
        self.check()
    }

    /// Waits for `pause`. If a SIGQUIT arrives, passes it on and returns early.
    async fn pause(&mut self, pause: Duration) {
        let quit = self.quit_signals.recv();
        if tokio::time::timeout(pause, quit).await.is_ok() {
            let nodes = self.running.iter().map(SupervisedNode::group);
            let processes = nodes.flat_map(|node| [vec![node], running_descendants(node)].concat());
            for process in processes {
                if signals::handles(process, SignalKind::quit()) {
                    let _ended = kill_process(process, Signal::QUIT);
                }
            }
        }
    }

    /// Stops all processes, the newest first, so that brokers stop before the controllers that they need.
    async fn stop(&mut self) {
        while let Some(node) = self.running.last_mut() {
            node.ask_to_stop(&self.tether.1);
            self.wait_for_newest().await;
            self.running.pop();
        }
    }

    /// Waits until the newest process has ended. Kills it if it takes longer than [`must_kill`] allows.
    async fn wait_for_newest(&mut self) {
        let asked = Instant::now();
        let mut last_led = asked + LOOK_FOR_LEADER_AFTER;
        let mut next_search = last_led;
        let mut search = None;
        let mut exited: Option<Instant> = None;
        let has_failed =
            |node: &mut SupervisedNode| node.role == Role::Controller && node.has_ended();
        let mut has_lost_only_voter =
            self.quorum.voters.len() == 1 && self.running.iter_mut().any(has_failed);
        while let Some(node) = self.running.last_mut()
            && !node.has_ended()
        {
            // Its last thread keeps the port and the lock, which the next start needs. On a busy host, that thread may
            // wait seconds for the disk or for a processor.
            if node.role == Role::Controller && has_exited(node.group()) {
                let exited = exited.get_or_insert_with(Instant::now);
                if exited.elapsed() > DISK_TIMEOUT {
                    return report(&format!(
                        "{} has exited, but is still blocked on disk I/O",
                        node.name
                    ));
                }
            }
            let waits_in_vain =
                has_lost_only_voter && node.role == Role::Broker && asked.elapsed() > WITHOUT_VOTER;
            // The quorum may have grown since the start.
            if waits_in_vain && self.quorum.has_leader(&mut search).await {
                has_lost_only_voter = false;
            }
            if must_kill(node.role, asked.elapsed(), last_led.elapsed())
                || waits_in_vain && has_lost_only_voter
            {
                let (name, seconds) = (&node.name, asked.elapsed().as_secs());
                report(&format!(
                    "killing {name}: it did not stop within {seconds} s"
                ));
                return self.kill_newest().await;
            }
            if node.role == Role::Broker && next_search <= Instant::now() {
                if self.quorum.has_leader(&mut search).await {
                    last_led = Instant::now();
                }
                next_search = Instant::now() + ASK_EVERY;
            }
            self.pause(POLL).await;
        }
    }

    /// Ends all processes that are still running. Brokers are killed. Controllers are interrupted first, because a
    /// process that is killed while its disk hangs keeps its connections open.
    async fn kill(&mut self) {
        for node in &mut self.running {
            match node.role {
                Role::Controller => node.ask_to_stop(&self.tether.1),
                Role::Broker => node.kill(),
            }
        }
        let begun = Instant::now();
        while begun.elapsed() < SAME_SIGNAL + INTERRUPT_TIMEOUT {
            let nodes = self.running.iter_mut();
            let mut controllers = nodes.filter(|node| node.role == Role::Controller);
            if !controllers.any(SupervisedNode::runs) {
                break;
            }
            if begun.elapsed() >= SAME_SIGNAL {
                for node in &mut self.running {
                    node.signal(Signal::INT);
                }
            }
            tokio::time::sleep(POLL).await;
        }
        while !self.running.is_empty() {
            self.kill_newest().await;
            self.running.pop();
        }
    }

    /// Kills the newest node, and waits until its processes are gone and their ports and locks are free.
    async fn kill_newest(&mut self) {
        let Some(node) = self.running.last_mut() else {
            return;
        };
        let begun = Instant::now();
        let runs = |node: &mut SupervisedNode| {
            !node.has_ended() || !running_members(node.group()).is_empty()
        };
        let hangs =
            |node: &SupervisedNode| begun.elapsed() > HANGS_AFTER && has_exited(node.group());
        while runs(node) && !hangs(node) && begun.elapsed() < KILL_TIMEOUT {
            node.kill();
            tokio::time::sleep(POLL).await;
        }
    }
}
