//! One run: a cluster, clients and faults, and then the checks.

use std::{
    io,
    net::TcpListener,
    sync::atomic::{AtomicBool, Ordering},
    thread::{self, Scope},
    time::{Duration, Instant},
};

use kraftd_base::words::counted;
use kraftd_protocol::Uuid;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::{
    checks::{check, note},
    cluster::{Cluster, Shared, TIMEOUT},
    error::{ChaosError, Result, wait_for},
    fault::{Action, Fault, Kind, Target},
    finder::{Active, Ending},
    history::Event,
    host::STEADY_AFTER,
    inject::{Inbox, Request},
    link::{Exit, Link, Order, Status},
    messages, metadata,
    nemesis::{Nemesis, Reach},
    options::{Controllers, Options},
    plan::{Plan, Round},
    relay::{Relay, Route},
    report,
    verdict::{Verdict, Violation},
};

/// The pause between two reads of the log, and between two looks at the processes.
const POLL: Duration = Duration::from_millis(20);
/// The user's program gets this long between its first request and the first fault.
const HEAD_START: Duration = Duration::from_secs(3);
/// The checks compare snapshots, so short runs need some, too.
const SNAPSHOT_INTERVAL: (&str, &str) = ("metadata.log.max.snapshot.interval.ms", "15000");

/// What the user's program has said of the planned faults.
#[derive(Clone, Copy, PartialEq)]
enum ProgramPhase {
    Starting,
    Ready,
    Healed,
}

struct Run<'a> {
    shared: &'a Shared,
    nemesis: Nemesis<'a>,
    clients: messages::Workload,
    link: &'a Link,
    relay: Relay,
    status: Status,
    program_phase: ProgramPhase,
    /// How many controllers the plan has switched.
    switches: usize,
    /// The id of the workload's topic.
    topic: Option<Uuid>,
    inbox: Inbox,
    /// Decides what a request for a fault leaves open.
    rng: ChaCha8Rng,
    /// When the faults began.
    begun: Instant,
}

/// Performs a run, writes its files and prints its verdict. An error means that the cluster could not be started, or
/// that the files could not be written. Must be called from the main thread.
pub fn run(mut options: Options) -> Result<Verdict> {
    let (link, listeners) = Link::open()?;
    options.controller_properties.insert(
        0,
        (
            SNAPSHOT_INTERVAL.0.to_owned(),
            SNAPSHOT_INTERVAL.1.to_owned(),
        ),
    );
    let (mut verdict, shared) = (Verdict::of(&options), &Shared::new(options));
    shared
        .history
        .tell(&format!("starting {}", report::nodes(&verdict)));
    let (is_over, is_workload_over) = (&AtomicBool::new(false), &AtomicBool::new(false));
    let (mut cluster, has_read_all) = thread::scope(|scope| -> Result<_> {
        let _endings = (Ending(is_over), Ending(is_workload_over));
        let follow = |active: &mut Active| {
            shared.observer.catch_up(active, &shared.history).then(|| {
                shared
                    .recoveries
                    .look(&shared.finder, &shared.observer, &shared.history);
                POLL
            })
        };
        scope.spawn(move || shared.finder.repeat(is_over, follow));
        let mut run = Run::start(shared, &link, listeners, scope)?;
        let workload = metadata::workload::Workload::prepare(&mut run.nemesis.cluster)?;
        let changes = scope.spawn(move || workload.run(is_workload_over));
        let played = run.play(&mut verdict);
        shared.history.tell("checking");
        let healed = played
            .and(link.ask(Order::End))
            .and(run.nemesis.end_all())
            .and_then(|()| run.heal());
        // Jepsen's checker needs a history that ends with the final polls.
        is_workload_over.store(true, Ordering::Relaxed);
        changes
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        let has_read_all = healed
            .and_then(|()| run.clients.finish())
            .map_err(|error| note(shared, run.cause(error), &mut verdict))
            .is_ok();
        Ok((run.nemesis.cluster, has_read_all))
    })?;
    check(&mut cluster, has_read_all, &mut verdict);
    let closed = cluster.close(!verdict.has_passed());
    report::write(&shared.options.dir, &shared.history.events(), &mut verdict)?;
    closed.map(|()| verdict)
}

/// In the namespaces, the relay also listens inside, for the workload's transactions.
fn start_relay(options: &Options, of_host: Vec<TcpListener>) -> io::Result<Relay> {
    let mut routes = Vec::new();
    for (broker, outside) in options.broker_ids().zip(of_host) {
        let inside = options
            .sandbox
            .has_namespaces()
            .then(|| TcpListener::bind(outside.local_addr()?))
            .transpose()?;
        let address = options.address_for_relay(broker);
        routes.extend(inside.into_iter().chain([outside]).map(|listener| Route {
            listener,
            broker,
            address,
        }));
    }
    Relay::start(routes)
}

impl<'a> Run<'a> {
    /// Starts the nodes and the clients, and returns when an offset and a transaction are committed.
    fn start<'s>(
        shared: &'a Shared,
        link: &'a Link,
        listeners: Vec<TcpListener>,
        scope: &'s Scope<'s, '_>,
    ) -> Result<Run<'a>>
    where
        'a: 's,
    {
        let options = &shared.options;
        let mut cluster = Cluster::create(shared)?;
        let relay = start_relay(options, listeners).map_err(|source| ChaosError::Io {
            action: "start the relay".to_owned(),
            source,
        })?;
        cluster.nodes.iter_mut().try_for_each(|node| node.start())?;
        let mut nemesis = Nemesis::new(cluster);
        nemesis.settle()?;
        let (mut clients, evictor) = messages::Workload::start(&nemesis.cluster, scope)?;
        nemesis.reach = Some(Reach {
            link,
            relay: relay.clone(),
            evictor,
        });
        wait_for(
            "the first commit and transaction (see clients.log)",
            TIMEOUT,
            || {
                nemesis.cluster.check().and(clients.check())?;
                let has_committed =
                    |it: &Event| matches!(it, Event::Commit(it) if it.call.is_served());
                let has_transacted =
                    |it: &Event| matches!(it, Event::Transaction(it) if it.call.is_served());
                let events = shared.history.events();
                Ok(
                    (events.iter().any(has_committed) && events.iter().any(has_transacted))
                        .then_some(()),
                )
            },
        )?;
        shared
            .history
            .tell(&format!("the brokers serve at {}", options.relay_servers()));
        Ok(Run {
            shared,
            nemesis,
            clients,
            link,
            relay,
            status: Status::default(),
            program_phase: if options.has_application() {
                ProgramPhase::Starting
            } else {
                ProgramPhase::Ready
            },
            switches: 0,
            topic: shared.observer.seen().state.topics.id(messages::NAME),
            inbox: Inbox::open(&options.dir)?,
            rng: ChaCha8Rng::seed_from_u64(options.seed),
            begun: Instant::now(),
        })
    }

    /// Injects faults until the time is over or the user's program has exited.
    fn play(&mut self, verdict: &mut Verdict) -> Result<()> {
        let options = &self.shared.options;
        self.link.ask(Order::Start)?;
        if self.program_phase == ProgramPhase::Starting && !options.faults.is_empty() {
            self.wait_for_application()?;
        }
        let plan = Plan::new(options.seed, &options.faults, options.has_application());
        for (number, round) in plan.take(options.rounds.unwrap_or(usize::MAX)).enumerate() {
            self.serve_until(|run| run.program_phase == ProgramPhase::Ready || run.is_late())?;
            if self.is_late() || self.has_application_ended() {
                break;
            }
            let switches = options.controllers == Controllers::Mixed && number % 2 == 1;
            self.play_round(round, switches, verdict)?;
        }
        self.serve_until(|run| run.is_late() || !options.faults.is_empty())?;
        if !options.program.is_empty() && !self.has_application_ended() {
            self.shared.history.tell("waiting for your program to exit");
            self.serve_until(|_| false)?;
        }
        self.judge(verdict);
        Ok(())
    }

    /// The time of the faults counts from the end of this wait. A build may come first.
    fn wait_for_application(&mut self) -> Result<()> {
        let options = &self.shared.options;
        let sign = if options.waits_for_ready {
            "run `kraftd chaos ready`"
        } else {
            "connect"
        };
        self.shared
            .history
            .tell(&format!("waiting for your program to {sign}"));
        let has_come = |run: &Run| {
            run.program_phase != ProgramPhase::Starting
                || !options.waits_for_ready && run.relay.has_guest()
        };
        self.serve_until(|run| has_come(run) || options.program.is_empty() && run.is_late())?;
        if has_come(self) {
            if self.program_phase == ProgramPhase::Starting {
                self.program_phase = ProgramPhase::Ready;
                self.pause(HEAD_START)?;
            }
            self.begun = Instant::now();
        }
        Ok(())
    }

    /// A run proves nothing if its plan has injected nothing, or if the faults could not reach the program.
    fn judge(&self, verdict: &mut Verdict) {
        let options = &self.shared.options;
        let has_faults = self
            .shared
            .history
            .events()
            .iter()
            .any(|it| matches!(it, Event::Begin(_)));
        let is_planned = !options.faults.is_empty();
        // A program may do nothing but ask for faults, to test the cluster.
        let is_absent =
            options.has_application() && !self.relay.has_guest() && (is_planned || !has_faults);
        let failure = match self.status.exit {
            None | Some(Exit::Code(0)) => None,
            Some(Exit::Code(code)) => Some(format!("ended with exit status: {code}.")),
            Some(Exit::TimedOut) => options
                .timeout
                .map(|it| format!("did not exit within {it:?} (--timeout).")),
        };
        let gap = match (is_absent, is_planned && !has_faults, self.status.exit) {
            _ if self.status.service_failure.is_some() => Some("Your service never stayed up."),
            (true, ..) => {
                Some("Your program never connected to the brokers in KAFKA_BOOTSTRAP_SERVERS.")
            }
            (_, false, _) => None,
            _ if self.program_phase == ProgramPhase::Starting && options.waits_for_ready => {
                Some("Your program never ran `kraftd chaos ready`.")
            }
            (.., Some(Exit::Code(0))) => {
                Some("Your program exited before the first fault. Let it run longer.")
            }
            (.., Some(_)) => Some("Your program failed before the first fault."),
            (.., None) => Some("No fault was injected."),
        };
        match gap {
            Some(gap) => verdict.unchecked.extend(
                [gap.to_owned()]
                    .into_iter()
                    .chain(failure.map(|it| format!("Your program {it}"))),
            ),
            None => failure
                .into_iter()
                .for_each(|it| verdict.add(Violation::ProgramFailed, format!("It {it}"))),
        }
        let (done, trip) = (self.switches, 2 * usize::from(options.voters));
        if options.controllers == Controllers::Mixed && is_planned && done < trip {
            verdict.unchecked.push(format!(
                "The run ended after {done} of the {trip} switches to kraftd and back. Let it run \
                 longer."
            ));
        }
        if let exits @ 1.. = self.status.service_exits {
            verdict.remarks.push(format!(
                "Your service exited by itself {}, and was started again. See service.log.",
                counted(exits, "time")
            ));
        }
    }

    /// If it `switches` a controller, it does so during its faults, or else right after them.
    fn play_round(
        &mut self,
        mut round: Round,
        switches: bool,
        verdict: &mut Verdict,
    ) -> Result<()> {
        round
            .faults
            .retain(|(_, it)| self.shared.options.obstacle(it.kind).is_none());
        if round.faults.iter().any(|(_, it)| it.kind.action.damages()) {
            self.nemesis.wait_until_recovered()?;
        }
        if round.is_settled {
            self.nemesis.settle()?;
        }
        for (pause, fault) in round.faults {
            self.pause(pause)?;
            if fault.kind.target == Target::Service {
                self.let_service_start()?;
            }
            if !self.wants_faults() {
                break;
            }
            if let Some(reason) = self.attempt(&fault)? {
                self.shared
                    .history
                    .tell(&format!("{} is skipped: {reason}", fault.kind));
                verdict.faults_left_out.insert(fault.kind, reason);
            }
        }
        let is_postponed = switches && !self.switch_next()?;
        self.serve_until(|run| run.nemesis.is_idle())?;
        if is_postponed {
            self.switch_next()?;
        }
        self.nemesis.end_all()?;
        self.nemesis.wait_until_served()
    }

    /// A fault would not test a service that is still starting after the last one.
    fn let_service_start(&mut self) -> Result<()> {
        let history = &self.shared.history;
        let end_us = |it: &Event| {
            it.fault()
                .filter(|it| it.fault.target == Target::Service)
                .map(|it| it.end_us)
        };
        let last_us = history.events().iter().rev().find_map(end_us);
        self.serve_until(|_| {
            last_us.is_none_or(|it| Duration::from_micros(history.now_us() - it) >= STEADY_AFTER)
        })
    }

    /// Begins a fault, or returns why that is impossible now.
    fn attempt(&mut self, fault: &Fault) -> Result<Option<String>> {
        match self.nemesis.begin(fault) {
            Err(ChaosError::Impossible(reason)) => Ok(Some(reason)),
            other => other.map(|_| None),
        }
    }

    /// Switches the controllers in turn. Returns whether that was possible.
    fn switch_next(&mut self) -> Result<bool> {
        let id = 1 + self.switches % usize::from(self.shared.options.voters);
        let kind = Kind {
            action: Action::Switch,
            target: Target::Controller,
        };
        let fault = Fault {
            kind,
            subject: Some(id.to_string()),
            dice: 0,
            lasts: Duration::ZERO,
        };
        let is_done = self.wants_faults() && self.attempt(&fault)?.is_none();
        self.switches += usize::from(is_done);
        Ok(is_done)
    }

    fn wants_faults(&self) -> bool {
        self.program_phase == ProgramPhase::Ready && !self.has_application_ended()
    }

    fn pause(&mut self, time: Duration) -> Result<()> {
        let end = Instant::now() + time;
        self.serve_until(|_| Instant::now() >= end)
    }

    /// Ends faults when they are due and answers requests, until `is_done` or until the user's program has exited.
    fn serve_until(&mut self, is_done: impl Fn(&Run) -> bool) -> Result<()> {
        loop {
            self.nemesis.end_due().and(self.clients.check())?;
            if !self.shared.observer.seen().divergences.is_empty() {
                return Err(ChaosError::Impossible(
                    "the committed log has changed".to_owned(),
                ));
            }
            self.status = self.link.ask(Order::Look)?;
            if is_done(self) || self.has_application_ended() {
                return Ok(());
            }
            let Some((request, reply)) = self.inbox.next() else {
                thread::sleep(POLL);
                continue;
            };
            let done = self.serve(request);
            reply(done.as_ref().cloned().map_err(ToString::to_string));
            if !matches!(done, Err(ChaosError::Impossible(_))) {
                done?;
            }
        }
    }

    fn serve(&mut self, request: Request) -> Result<String> {
        match request {
            Request::Inject(_) if !self.shared.options.faults.is_empty() => {
                let reason = "the seed chooses the faults of this run. Start it with --faults none";
                Err(ChaosError::Impossible(reason.to_owned()))
            }
            Request::Ready => {
                self.program_phase = ProgramPhase::Ready;
                Ok("faults may come from now on".to_owned())
            }
            Request::Inject(mut fault) => {
                fault.dice = self.rng.random();
                self.nemesis.begin(&fault)
            }
            Request::Heal => {
                self.program_phase = ProgramPhase::Healed;
                self.nemesis.end_all()?;
                self.heal().map(|()| "all nodes have caught up".to_owned())
            }
        }
    }

    /// Waits until the cluster has recovered from faults that have ended.
    fn heal(&mut self) -> Result<()> {
        self.nemesis.wait_until_served()?;
        self.nemesis.wait_until_recovered()?;
        self.nemesis.settle()
    }

    /// Returns why the run has failed. If the workload is broken, the cluster is not to blame for a timeout.
    fn cause(&mut self, error: ChaosError) -> ChaosError {
        let topic = self.shared.observer.seen().state.topics.id(messages::NAME);
        match error {
            _ if self.shared.observer.seen().has_fallen_behind => ChaosError::Workload(
                "The controllers deleted a part of their log before the run had read it."
                    .to_owned(),
            ),
            _ if topic != self.topic => ChaosError::Workload(format!(
                "The topic {} was deleted. The checks need it.",
                messages::NAME
            )),
            ChaosError::TimedOut { .. } => self.clients.check().err().unwrap_or(error),
            error => error,
        }
    }

    fn is_late(&self) -> bool {
        self.begun.elapsed() >= self.shared.options.duration
    }

    /// Whether the program has exited, or the shell cannot run the command of the service.
    fn has_application_ended(&self) -> bool {
        self.status.exit.is_some() || matches!(self.status.service_failure, Some(126 | 127))
    }
}
