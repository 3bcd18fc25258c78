//! The signals that ask a process to stop.

use std::{
    fs,
    future::poll_fn,
    io, iter,
    net::{Shutdown, TcpListener, TcpStream},
    os::fd::OwnedFd,
    panic, process,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::Poll,
    thread::{self, JoinHandle},
    time::Instant,
};

use kraftd_base::stopping;
use nix::sys::signal::{SigSet, Signal};
use rustix::process::{Pid, getppid, kill_process};
use tokio::{
    runtime,
    signal::unix::{self, SignalKind, signal},
    sync::oneshot,
};
use tracing::info;

use super::StartError;
use crate::console;

/// Signal handling during startup, when there is nothing yet that needs a graceful shutdown. A signal that asks
/// for a stop ends the process at once, and SIGQUIT does nothing. Without a handler, the kernel would also end
/// the process, but not if it is the first process of a container, for which the signal would be lost.
pub struct Startup {
    over: oneshot::Sender<()>,
    thread: JoinHandle<StopSignals>,
    /// Sockets that are bound already.
    listeners: Arc<Mutex<Vec<TcpListener>>>,
}

impl Startup {
    /// Call this before anything that may take a while.
    pub fn begin() -> Result<Startup, StartError> {
        Startup::listen().map_err(StartError::Signals)
    }

    fn listen() -> io::Result<Startup> {
        let runtime = runtime::Builder::new_current_thread().enable_io().build()?;
        let mut signals = {
            let _context = runtime.enter();
            // The handler stays after its stream is dropped.
            drop(signal(SignalKind::quit())?);
            StopSignals::listen()?
        };
        let (over, is_over) = oneshot::channel();
        let listeners: Arc<Mutex<Vec<TcpListener>>> = Arc::default();
        let bound = listeners.clone();
        let wait = async move {
            tokio::select! {
                biased;
                // After a failed start, this thread still handles signals: the main thread may be blocked while it
                // writes the error.
                Ok(()) = is_over => signals,
                kind = signals.first() => {
                    tell(kind);
                    console::flush();
                    stop_listening(&bound);
                    process::exit(0);
                }
            }
        };
        let thread = thread::Builder::new().name("signals".to_owned());
        let thread = thread.spawn(move || runtime.block_on(wait))?;
        // The kernel delivers signals to this thread first. It cannot handle them while it waits for a hanging disk.
        stop_signals().thread_block()?;
        Ok(Startup {
            over,
            thread,
            listeners,
        })
    }

    /// Takes note of sockets that must be closed when a signal ends this process. The kernel does that too late if a
    /// thread waits for a hanging disk: clients could still connect, and would get no answers.
    pub fn bound<'a>(
        &self,
        listeners: impl Iterator<Item = &'a TcpListener>,
    ) -> Result<(), StartError> {
        let listeners: io::Result<Vec<_>> = listeners.map(TcpListener::try_clone).collect();
        let listeners = listeners.map_err(StartError::DuplicateSocket)?;
        lock(&self.listeners).extend(listeners);
        Ok(())
    }

    /// Ends the startup. The caller has to act on signals from now on, and must be the thread that began.
    pub fn end(self) -> StopSignals {
        let _never_fails = stop_signals().thread_unblock();
        let _waiting = self.over.send(());
        let signals = self.thread.join();
        signals.unwrap_or_else(|panic| panic::resume_unwind(panic))
    }
}

fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Closes sockets, although other parts of this process still have them open.
fn stop_listening(listeners: &Mutex<Vec<TcpListener>>) {
    for listener in lock(listeners).drain(..) {
        let socket = TcpStream::from(OwnedFd::from(listener));
        let _closed = socket.shutdown(Shutdown::Both);
    }
}

/// Makes this process independent of the signals that its parent has blocked or ignored. Must be called before any
/// thread starts.
pub fn restore() -> io::Result<()> {
    use Signal::{SIGCHLD, SIGQUIT, SIGTTOU, SIGXFSZ};
    let mut blocked = stop_signals();
    blocked.extend([SIGQUIT, SIGCHLD]);
    blocked.thread_unblock()?;
    // After `stty tostop`, this signal would suspend a server that writes to the terminal from the background. A broker
    // inherits this.
    SigSet::from_iter([SIGTTOU]).thread_block()?;
    let runtime = runtime::Builder::new_current_thread().enable_io().build()?;
    let _context = runtime.enter();
    // If SIGCHLD is ignored, the exit code of a child is lost. SIGXFSZ would end this process when the file with its
    // output reaches a limit of its size. The handlers stay after their streams are dropped.
    for caught in [SIGCHLD, SIGXFSZ] {
        drop(signal(SignalKind::from_raw(caught as i32))?);
    }
    Ok(())
}

/// The signals that ask for a stop.
fn stop_signals() -> SigSet {
    [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP]
        .into_iter()
        .collect()
}

/// Logs the signal with Kafka's message (`LoggingSignalHandler`).
pub fn tell(kind: SignalKind) {
    info!("Terminating process due to signal {}", name(kind));
}

/// The supervisor that decides when this process stops, if one does.
static SUPERVISOR: Mutex<Option<Pid>> = Mutex::new(None);

/// Passes on the signals that ask for a stop to this parent, or obeys them again if it is `None`. systemd signals all
/// processes of a unit at once, but a broker needs its controller until it has stopped.
pub fn leave_stop_to(supervisor: Option<Pid>) {
    *lock(&SUPERVISOR) = supervisor;
}

/// The signals that ask for a stop: SIGTERM, SIGINT and SIGHUP, as in Java's Kafka. The last two are left out if they
/// are ignored at the start, because a handler would override that: `nohup` has SIGHUP ignored, and a shell script
/// SIGINT for commands that end with `&`.
pub struct StopSignals {
    signals: Vec<(SignalKind, unix::Signal)>,
    first_at: Option<Instant>,
}

impl StopSignals {
    /// Installs the handlers. From now on the signals do not end the process. Must be called within a tokio
    /// runtime.
    pub fn listen() -> io::Result<StopSignals> {
        let optional = [SignalKind::interrupt(), SignalKind::hangup()];
        let wanted = optional.into_iter().filter(|kind| !is_ignored(*kind));
        let kinds = iter::once(SignalKind::terminate()).chain(wanted);
        let signals = kinds.map(|kind| Ok((kind, signal(kind)?)));
        Ok(StopSignals {
            signals: signals.collect::<io::Result<_>>()?,
            first_at: None,
        })
    }

    /// Waits for the first signal, and returns it.
    pub async fn first(&mut self) -> SignalKind {
        loop {
            let kind = self.next().await;
            let Some(supervisor) = *lock(&SUPERVISOR) else {
                self.first_at = Some(Instant::now());
                return kind;
            };
            // If it has been killed, its broker is stopping already.
            if getppid() == Some(supervisor) {
                let _ended = kill_process(supervisor, rustix::process::Signal::TERM);
            }
        }
    }

    /// Waits for a signal that asks to exit at once, without waiting for the end of the shutdown
    /// ([`stopping::forces_exit`]).
    pub async fn force_exit_requested(&mut self) {
        loop {
            let Some(first_at) = self.first_at else {
                self.first().await;
                continue;
            };
            let is_interrupt = self.next().await == SignalKind::interrupt();
            if stopping::forces_exit(is_interrupt, first_at.elapsed()) {
                return;
            }
        }
    }

    async fn next(&mut self) -> SignalKind {
        poll_fn(|context| {
            for (kind, signal) in &mut self.signals {
                if signal.poll_recv(context).is_ready() {
                    return Poll::Ready(*kind);
                }
            }
            Poll::Pending
        })
        .await
    }
}

fn name(kind: SignalKind) -> &'static str {
    const NAMES: [(SignalKind, &str); 3] = [
        (SignalKind::terminate(), "SIGTERM"),
        (SignalKind::interrupt(), "SIGINT"),
        (SignalKind::hangup(), "SIGHUP"),
    ];
    let named = NAMES.iter().find(|(other, _)| *other == kind);
    named.map_or("?", |(_, name)| name)
}

/// Whether this process ignores a signal. `nohup` starts it so for SIGHUP, and a shell script for SIGINT if the command
/// ends with `&`.
pub fn is_ignored(kind: SignalKind) -> bool {
    has_signal("self", "SigIgn:", kind)
}

/// Whether a process has a handler for a signal. A process that is only starting may not have one yet, and the
/// signal would kill it.
pub fn handles(pid: Pid, kind: SignalKind) -> bool {
    has_signal(&pid.as_raw_nonzero().to_string(), "SigCgt:", kind)
}

/// Whether a signal is in one of the signal sets that `/proc/PID/status` lists for a process.
fn has_signal(process: &str, set: &str, kind: SignalKind) -> bool {
    let status = fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    let mask = status
        .lines()
        .find_map(|line| line.strip_prefix(set))
        .and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask >> (kind.as_raw_value() - 1) & 1 == 1)
}
