//! One run: a cluster, clients and faults, and then the checks.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    thread::{self, Scope},
    time::{Duration, Instant},
};

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::{
    checks::{check, note},
    cluster::{Cluster, Shared, TIMEOUT},
    error::{ChaosError, Result, wait_for},
    finder::{Active, Ending},
    history::Event,
    inject::{Inbox, Request},
    messages, metadata,
    nemesis::Nemesis,
    options::Options,
    plan::{Plan, Round},
    program::Program,
    report,
    verdict::{Verdict, Violation},
};
use crate::protocol::Uuid;

/// The pause between two reads of the log, and between two looks at the processes.
const POLL: Duration = Duration::from_millis(20);
/// The user's program gets this long to start before the first fault.
const HEAD_START: Duration = Duration::from_secs(3);

struct Run<'a> {
    shared: &'a Shared,
    nemesis: Nemesis<'a>,
    clients: messages::Workload,
    program: Option<Program>,
    /// The id of the workload's topic.
    topic: Option<Uuid>,
    inbox: Inbox,
    /// Decides what a request for a fault leaves open.
    rng: ChaCha8Rng,
    /// When the faults began.
    begun: Instant,
}

/// Performs a run, writes its files and prints its verdict. An error means that the cluster could not be started, or that the
/// files could not be written. Must be called from the main thread.
pub fn run(options: Options) -> Result<Verdict> {
    let (shared, mut verdict) = (&Shared::new(options), Verdict::default());
    let (is_over, is_workload_over) = (&AtomicBool::new(false), &AtomicBool::new(false));
    let (mut cluster, has_read_all) = thread::scope(|scope| -> Result<_> {
        let _endings = (Ending(is_over), Ending(is_workload_over));
        let follow = |active: &mut Active| {
            shared
                .observer
                .catch_up(active, &shared.history)
                .then_some(POLL)
        };
        scope.spawn(move || shared.finder.repeat(is_over, follow));
        let mut run = Run::start(shared, scope)?;
        let workload = metadata::workload::Workload::prepare(&mut run.nemesis.cluster)?;
        let changes = scope.spawn(move || workload.run(is_workload_over));
        let played = run.play(&mut verdict);
        shared.history.tell("checking");
        run.program = None;
        let finished = played
            .and(run.nemesis.end_all())
            .and_then(|()| run.heal())
            .and_then(|()| run.clients.finish());
        let has_read_all = finished
            .map_err(|error| note(shared, run.cause(error), &mut verdict))
            .is_ok();
        is_workload_over.store(true, Ordering::Relaxed);
        changes
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        Ok((run.nemesis.cluster, has_read_all))
    })?;
    check(&mut cluster, has_read_all, &mut verdict);
    let closed = cluster.close(!verdict.has_passed());
    report::write(&shared.options, &shared.history.events(), &verdict)?;
    closed.map(|()| verdict)
}

impl<'a> Run<'a> {
    /// Starts the nodes and the clients, and returns when the consumer group has committed an offset.
    fn start<'s>(shared: &'a Shared, scope: &'s Scope<'s, '_>) -> Result<Run<'a>>
    where
        'a: 's,
    {
        let options = &shared.options;
        shared
            .history
            .tell(&format!("starting {}", report::nodes(options)));
        let mut cluster = Cluster::create(shared)?;
        cluster.nodes.iter_mut().try_for_each(|node| node.start())?;
        let mut nemesis = Nemesis::new(cluster);
        nemesis.settle()?;
        let mut clients = messages::Workload::start(&nemesis.cluster, scope)?;
        wait_for("the first messages", TIMEOUT, || {
            nemesis.cluster.check().and(clients.check())?;
            let has_committed = |it: &Event| matches!(it, Event::Commit(it) if it.call.is_served());
            Ok(shared
                .history
                .events()
                .iter()
                .any(has_committed)
                .then_some(()))
        })?;
        let inside = if options.sandbox.has_namespaces() {
            ", inside the run's namespaces"
        } else {
            ""
        };
        shared.history.tell(&format!(
            "the brokers serve at {}{inside}",
            nemesis.cluster.bootstrap_servers()
        ));
        Ok(Run {
            shared,
            nemesis,
            clients,
            program: None,
            topic: shared.observer.seen().state.topics.id(messages::NAME),
            inbox: Inbox::open(&options.dir)?,
            rng: ChaCha8Rng::seed_from_u64(options.seed),
            begun: Instant::now(),
        })
    }

    /// Injects faults until the time is over or the user's program has exited.
    fn play(&mut self, verdict: &mut Verdict) -> Result<()> {
        let options = &self.shared.options;
        if !options.program.is_empty() {
            self.program = Some(Program::start(&self.nemesis.cluster)?);
            self.pause(HEAD_START)?;
        }
        for round in
            Plan::new(options.seed, &options.faults).take(options.rounds.unwrap_or(usize::MAX))
        {
            if self.is_late() || self.has_program_exited() {
                break;
            }
            self.play_round(round)?;
        }
        self.serve_until(|run| run.is_late() || !options.faults.is_empty())?;
        if self.program.is_some() && !self.has_program_exited() {
            self.shared.history.tell("waiting for your program to exit");
            self.serve_until(|_| false)?;
        }
        self.judge(verdict);
        Ok(())
    }

    /// A run whose plan has injected nothing proves nothing.
    fn judge(&mut self, verdict: &mut Verdict) {
        let options = &self.shared.options;
        let is_fault = |it: &Event| matches!(it, Event::Fault(_));
        let is_untested =
            !options.faults.is_empty() && !self.shared.history.events().iter().any(is_fault);
        let hint = match options.sandbox.has_namespaces() {
            true => " If it needs the network, use --no-namespaces.",
            false => "",
        };
        match (self.program.as_mut().and_then(Program::status), is_untested) {
            (Some(status), true) if !status.success() => verdict.unchecked.push(format!(
                "Your program failed before the first fault ({status}).{hint}"
            )),
            (Some(_), true) => verdict
                .unchecked
                .push("Your program exited before the first fault. Let it run longer.".to_owned()),
            (None, true) => verdict.unchecked.push("No fault was injected.".to_owned()),
            (Some(status), false) if !status.success() => {
                verdict.add(Violation::ProgramFailed, format!("It ended with {status}."))
            }
            (_, false) => {}
        }
    }

    fn play_round(&mut self, mut round: Round) -> Result<()> {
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
            if self.has_program_exited() {
                break;
            }
            match self.nemesis.begin(&fault) {
                Err(ChaosError::Impossible(reason)) => self
                    .shared
                    .history
                    .tell(&format!("{} is skipped: {reason}", fault.kind)),
                other => drop(other?),
            }
        }
        self.serve_until(|run| run.nemesis.is_idle())?;
        self.nemesis.end_all()?;
        self.nemesis.wait_until_served()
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
            if is_done(self) || self.has_program_exited() {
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
        if !self.shared.options.faults.is_empty() {
            let reason = "the seed chooses the faults of this run. Start it with --faults none";
            return Err(ChaosError::Impossible(reason.to_owned()));
        }
        match request {
            Request::Inject(mut fault) => {
                fault.dice = self.rng.random();
                self.nemesis.begin(&fault)
            }
            Request::Heal => {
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

    fn has_program_exited(&mut self) -> bool {
        self.program.as_mut().and_then(Program::status).is_some()
    }
}
