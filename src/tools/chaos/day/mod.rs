//! Plays a script of faults on an untidy cluster, and measures what its clients feel. The twin runs
//! (`tests/faults/twins`) play the same day under Java's controllers and under kraftd.

mod clients;

use std::{
    collections::BTreeMap,
    sync::atomic::AtomicBool,
    thread,
    time::{Duration, Instant},
};

use serde::{Deserialize, Serialize};

use self::clients::Clients;
use super::{
    cluster::{Cluster, Shared, TIMEOUT},
    error::{Result, wait_for},
    fault::Fault,
    finder::{Active, Ending},
    nemesis::Nemesis,
    options::Options,
};
use crate::protocol::NodeId;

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
}

/// What the clients have felt.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Felt {
    pub topics: BTreeMap<String, TopicFelt>,
    /// The longest time in which the consumer group committed no offsets.
    pub commit_gap: Gap,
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
            if let Some(id) = self.long_dead {
                cluster.nodes.retain(|node| node.id != id);
                thread::sleep(LONG_AGO);
            }
            clients.begin()?;
            let mut nemesis = Nemesis::new(cluster);
            nemesis.spares_only_copies = false;
            for step in &self.steps {
                step.perform(&mut nemesis)?;
            }
            serve_until(&mut nemesis, "the last fault to end", |it| it.is_idle())?;
            for id in nemesis.cluster.brokers() {
                Step::AwaitStart(id).perform(&mut nemesis)?;
            }
            let felt = clients.finish()?;
            shared.history.tell("the day is over");
            nemesis.cluster.check()?;
            nemesis.cluster.close(false).map(|()| felt)
        })
    }
}

impl Step {
    fn perform(&self, nemesis: &mut Nemesis) -> Result<()> {
        let begun = Instant::now();
        match self {
            Step::Begin(fault) => nemesis.end_due().and(nemesis.begin(fault).map(drop)),
            Step::Wait(time) => serve_until(nemesis, "a pause", |_| begun.elapsed() >= *time),
            Step::EndAll => nemesis.end_all(),
            Step::AwaitStart(id) => serve_until(nemesis, &format!("broker {id} to start"), |it| {
                let node = it.cluster.node(*id);
                node.child.is_some() && node.has_started()
            }),
        }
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
