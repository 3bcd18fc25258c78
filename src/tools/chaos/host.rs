//! The part of a run that stays outside the sandbox. It runs the user's program and service with the machine's own
//! network, as the run [orders](super::link).

use std::{
    env, fs, io,
    net::{Ipv4Addr, TcpListener},
    os::{fd::OwnedFd, unix::fs::symlink},
    time::{Duration, Instant},
};

use kraftd_node::{console::complain, server::signals::StopSignals};
use rustix::process::Signal;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::UnixStream,
    time::interval,
};

use super::{
    link::{self, Exit, Order, Status},
    options::{OPTIONS_FILE, Options},
    program::{self, Contained},
};
use crate::supervisor::child_process::contained;

const POLL: Duration = Duration::from_millis(50);
/// A service that exits by itself is started at most this often.
const RESTART_INTERVAL: Duration = Duration::from_secs(1);
/// A service that always exits sooner than this has not been tested.
pub(super) const STEADY_AFTER: Duration = Duration::from_secs(5);

/// Performs a run in its sandbox, and kills whatever is left. Returns its exit code, or `None` after a signal. Must be
/// called from the main thread.
pub fn supervise(options: &mut Options) -> io::Result<Option<i32>> {
    let listeners = (0..options.brokers).map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)));
    let listeners: Vec<TcpListener> = listeners.collect::<io::Result<_>>()?;
    options.relay = listeners
        .iter()
        .map(TcpListener::local_addr)
        .collect::<io::Result<_>>()?;
    fs::write(
        options.dir.join(OPTIONS_FILE),
        serde_json::to_string(options)?,
    )?;
    fs::create_dir(options.dir.join(program::BIN))?;
    symlink(
        env::current_exe()?,
        options.dir.join(program::BIN).join("kraftd"),
    )?;
    let (socket, input) = link::create(listeners)?;
    socket.set_nonblocking(true)?;
    let mut command = options.sandbox.enclose(env::current_exe()?);
    command.args(["chaos", "inside"]).arg(&options.dir);
    tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?
        .block_on(async {
            let mut signals = StopSignals::listen()?;
            // The socket outlives the run, which would otherwise begin its checks after a signal.
            let mut socket = UnixStream::from_std(socket)?;
            let mut run = Contained::spawn(contained(&command).stdin(OwnedFd::from(input)))?;
            let mut host = Host {
                options,
                program: None,
                service: None,
                fault: None,
                was_steady: false,
                status: Status::default(),
            };
            tokio::select! {
                _ = signals.first() => Ok(None),
                served = host.serve(&mut socket) => served.and_then(|()| run.wait()).map(Some),
            }
        })
}

struct Host<'a> {
    options: &'a Options,
    /// Each with the time of its start.
    program: Option<(Contained, Instant)>,
    service: Option<(Contained, Instant)>,
    /// The present fault of the service.
    fault: Option<Order>,
    was_steady: bool,
    status: Status,
}

impl Host<'_> {
    /// Returns when the run has ended.
    async fn serve(&mut self, socket: &mut UnixStream) -> io::Result<()> {
        let (mut orders, mut ticks) = (BufReader::new(socket).lines(), interval(POLL));
        loop {
            tokio::select! {
                _ = ticks.tick() => self.watch()?,
                line = orders.next_line() => {
                    let Ok(Some(line)) = line else { return Ok(()) };
                    self.obey(serde_json::from_str(&line)?)?;
                    orders.get_mut().write_all(link::line(self.status).as_bytes()).await?;
                }
            }
        }
    }

    fn obey(&mut self, order: Order) -> io::Result<()> {
        match order {
            Order::Look => {}
            Order::Start => {
                self.start_service()?;
                self.program = program::start(self.options)?.map(|it| (it, Instant::now()));
            }
            Order::End => (self.program, self.service, self.fault) = (None, None, None),
            Order::KillService => self.hit(order, Signal::KILL),
            Order::StopService => self.hit(order, Signal::TERM),
            Order::PauseService => self.hit(order, Signal::STOP),
            Order::RestoreService => match self.fault.take() {
                Some(Order::PauseService) => self.signal_service(Signal::CONT),
                Some(_) => self.start_service()?,
                None => {}
            },
        }
        Ok(())
    }

    fn hit(&mut self, fault: Order, signal: Signal) {
        self.was_steady |= self.status.service_runs && self.status.service_exits == 0;
        self.fault = Some(fault);
        self.signal_service(signal);
    }

    fn signal_service(&mut self, signal: Signal) {
        self.service
            .iter_mut()
            .for_each(|(it, _)| it.signal(signal));
    }

    fn start_service(&mut self) -> io::Result<()> {
        self.service = None;
        self.service = program::start_service(self.options)?.map(|it| (it, Instant::now()));
        Ok(())
    }

    fn watch(&mut self) -> io::Result<()> {
        if let Some((program, started)) = &mut self.program {
            let is_late = self
                .options
                .timeout
                .is_some_and(|it| started.elapsed() >= it);
            self.status.exit = program
                .code()
                .map(Exit::Code)
                .or(is_late.then_some(Exit::TimedOut));
            self.program.take_if(|_| self.status.exit.is_some());
        }
        let Some((service, started)) = &mut self.service else {
            return Ok(());
        };
        let (code, age) = (service.code(), started.elapsed());
        self.status.service_runs = code.is_none();
        self.was_steady |= code.is_none() && age >= STEADY_AFTER;
        if let Some(code) = code.filter(|_| self.fault.is_none() && age >= RESTART_INTERVAL) {
            complain!(
                "Your service exited by itself with code {code}, and is started again. See service.log."
            );
            self.status.service_exits += 1;
            self.status.service_failure = Some(code);
            self.start_service()?;
        }
        self.status.service_failure.take_if(|_| self.was_steady);
        Ok(())
    }
}
