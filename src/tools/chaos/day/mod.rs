//! Plays a script of faults on an untidy cluster, and measures what its clients feel. The twin runs
//! (`tests/faults/twins`) play the same day under Java's controllers and under kraftd.

mod clients;
mod counter;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::AtomicBool,
    thread,
    time::{Duration, Instant},
};

use kraftd_protocol::NodeId;
use serde::{Deserialize, Serialize};

use self::{clients::Clients, counter::Counter};
use super::{
    cluster::{Cluster, Shared, TIMEOUT},
    disk,
    error::{Result, wait_for},
    fault::Fault,
    finder::{Active, Ending},
    nemesis::Nemesis,
    options::Options,
};

/// The pause between two reads of the metadata log.
const POLL: Duration = Duration::from_millis(200);
/// After this time, no controller has a session for a killed broker.
const LONG_AGO: Duration = Duration::from_secs(11);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Day {
    pub topics: Vec<Topic>,
    /// A broker that dies before the day begins, and keeps its replicas.
    pub long_dead: Option<NodeId>,
    pub steps: Vec<Step>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Topic {
    pub name: String,
    /// The replicas of each partition.
    pub replicas: Vec<Vec<NodeId>>,
    pub min_isr: usize,
    pub is_unclean: bool,
    /// The setting of its producer.
    pub acks: String,
    /// The partitions that clients use.
    pub used: Vec<usize>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Step {
    /// Begins a fault, which ends by itself.
    Begin(Fault),
    Wait(Duration),
    /// Ends all faults at once.
    EndAll,
    /// Waits until this broker runs and has logged its start.
    AwaitStart(NodeId),
    /// All that the brokers have written so far counts as flushed.
    Flush,
    /// This broker must not run. It loses what it has written since the last flush, as in a power cut.
    LoseUnflushed(NodeId),
    /// Begins the next part of the day, which has its own [`Counts`].
    NextPart,
}

/// What the clients have felt.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Felt {
    pub topics: BTreeMap<String, TopicFelt>,
    /// The longest time in which the consumer group committed no offsets.
    pub commit_gap: Gap,
    /// What the controllers have done in each part of the day.
    #[serde(default)]
    pub parts: Vec<Counts>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Counts {
    /// The elections that have produced a leader of the quorum.
    pub elections: u64,
    /// How often a broker was fenced although its process was neither killed nor stopped.
    pub fenced_live_brokers: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TopicFelt {
    /// The longest time in which a partition acknowledged nothing.
    pub write_gap: Gap,
    /// The sum of all such times of more than three seconds, in the worst partition.
    pub stalled_ms: u64,
    /// The longest time in which the group read nothing from a partition.
    pub read_gap: Gap,
    /// The acknowledged messages that cannot be read at the end, in the partitions that are not offline.
    pub lost: u64,
    /// The partitions that take no messages at the end.
    pub offline: u64,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Gap {
    /// When it began, on the clock of the run's progress lines.
    pub start_ms: u64,
    pub length_ms: u64,
}

impl Day {
    /// Must be called from the main thread, in the sandbox.
    pub fn play(&self, options: Options) -> Result<Felt> {
        let (shared, is_over) = (&Shared::new(options), &AtomicBool::new(false));
        thread::scope(|scope| {
            let _ending = Ending(is_over);
            let follow = |active: &mut Active| {
                let has_caught_up = shared.observer.catch_up(active, &shared.history);
                has_caught_up.then_some(POLL)
            };
            scope.spawn(move || shared.finder.repeat(is_over, follow));
            let mut cluster = Cluster::create(shared)?;
            cluster.nodes.iter_mut().try_for_each(|node| node.start())?;
            cluster.wait_for_brokers()?;
            let mut clients = Clients::create_topics(&cluster, &self.topics)?;
            let mut counter = Counter::new(&shared.observer);
            if let Some(id) = self.long_dead {
                counter.note_death(id);
                cluster.nodes.retain(|node| node.id != id);
                thread::sleep(LONG_AGO);
            }
            clients.begin()?;
            let mut nemesis = Nemesis::new(cluster);
            nemesis.spares_only_copies = false;
            let _before_the_day = counter.take();
            let mut player = Player {
                nemesis,
                counter,
                parts: Vec::new(),
            };
            self.steps.iter().try_for_each(|it| player.perform(it))?;
            serve_until(&mut player.nemesis, "the last fault to end", |it| {
                it.is_idle()
            })?;
            for id in player.nemesis.cluster.brokers() {
                player.perform(&Step::AwaitStart(id))?;
            }
            let mut felt = clients.finish()?;
            player.end_part()?;
            felt.parts = player.parts;
            shared.history.tell("the day is over");
            player.nemesis.cluster.close(false).map(|()| felt)
        })
    }
}

struct Player<'a> {
    nemesis: Nemesis<'a>,
    counter: Counter<'a>,
    parts: Vec<Counts>,
}

impl Player<'_> {
    fn perform(&mut self, step: &Step) -> Result<()> {
        let (begun, nemesis) = (Instant::now(), &mut self.nemesis);
        match step {
            Step::Begin(fault) => self.begin(fault),
            Step::Wait(time) => serve_until(nemesis, "a pause", |_| begun.elapsed() >= *time),
            Step::EndAll => nemesis.end_all(),
            Step::AwaitStart(id) => serve_until(nemesis, &format!("broker {id} to start"), |it| {
                let node = it.cluster.node(*id);
                node.child.is_some() && node.has_started()
            }),
            Step::Flush => {
                for node in nemesis.cluster.nodes.iter_mut().filter(|it| it.is_broker) {
                    node.synced = disk::last_segments(&node.disk(), |_| true);
                }
                Ok(())
            }
            Step::LoseUnflushed(id) => {
                let node = nemesis.cluster.node(*id);
                disk::cut(&disk::last_segments(&node.disk(), |_| true), &node.synced)
            }
            Step::NextPart => self.end_part(),
        }
    }

    fn begin(&mut self, fault: &Fault) -> Result<()> {
        self.nemesis.end_due()?;
        // A fencing before this fault counts, even if the fault kills the broker.
        self.counter.read();
        let before = self.processes();
        self.nemesis.begin(fault)?;
        for (id, _) in before.difference(&self.processes()) {
            self.counter.note_death(*id);
        }
        Ok(())
    }

    /// Returns the nodes that run, with their process ids.
    fn processes(&self) -> BTreeSet<(NodeId, u32)> {
        let nodes = self.nemesis.cluster.nodes.iter();
        nodes
            .filter_map(|it| Some((it.id, it.child.as_ref()?.id())))
            .collect()
    }

    /// Fails if a node has exited by itself.
    fn end_part(&mut self) -> Result<()> {
        self.nemesis.cluster.wait_for_active()?;
        self.parts.push(self.counter.take());
        Ok(())
    }
}

/// Ends faults when they are due, until `is_done`.
fn serve_until(
    nemesis: &mut Nemesis,
    what: &str,
    is_done: impl Fn(&mut Nemesis) -> bool,
) -> Result<()> {
    wait_for(what, TIMEOUT, || {
        nemesis.end_due()?;
        Ok(is_done(nemesis).then_some(()))
    })
}
