//! What the mover has begun, and must end or undo. It is JSON in a dynamic setting, and is written in one batch with
//! the changes that it describes. Later releases read it, so the serialized names must not change.
//!
//! The setting belongs to the node id of a controller, so no broker reconfigures itself for it.

use std::collections::{BTreeMap, BTreeSet};

use kraftd_protocol::{NodeId, Uuid, records::MetadataRecord};
use serde::{Deserialize, Serialize};

use super::{operator_requests, planned_move::Move};
use crate::{State, partitions::Partition, topics::TopicIdPartition};

pub(super) const LEDGER: &str = "kraftd.moves";

/// How many partitions are copied at the same time, in all and by one broker.
const MAX_COPIED: usize = 50;
const MAX_INCOMING: usize = 5;
/// With this much for the moves, the ledger stays below the 32,767 bytes of a setting.
const MAX_MOVE_BYTES: usize = 28_000;
/// How many brokers a hindrance names.
pub(super) const MAX_NAMED_BROKERS: usize = 20;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Ledger {
    pub moves: Vec<Begun>,
    pub throttled: Vec<Throttled>,
    /// The brokers to which the mover has given this rate.
    pub rated: BTreeSet<NodeId>,
    pub rate: Option<String>,
    /// The moves that have ended.
    pub done: usize,
    #[serde(skip_serializing_if = "is_default")]
    pub done_bytes: u64,
    #[serde(flatten)]
    pub rest: Rest,
    /// The brokers whose copies take too long.
    #[serde(skip_serializing_if = "is_default")]
    pub stalled: BTreeSet<NodeId>,
}

/// What has not begun. With it, each node can report the progress without a survey.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Rest {
    pub waiting: usize,
    #[serde(skip_serializing_if = "is_default")]
    pub waiting_bytes: u64,
    /// This and the next field are those of the [survey](super::survey::Survey).
    #[serde(rename = "blocked")]
    pub unplanned: usize,
    #[serde(skip_serializing_if = "is_default")]
    pub offline: usize,
    /// The targets that are down or in maintenance.
    #[serde(skip_serializing_if = "is_default")]
    pub unready: BTreeSet<NodeId>,
}

/// The capacity that is free for more moves.
pub(super) struct Slots<'a> {
    state: &'a State,
    /// How many partitions each broker is copying.
    incoming: BTreeMap<NodeId, usize>,
    /// The space that is left in the ledger, or 0 if enough moves run.
    free_bytes: usize,
    running: BTreeMap<TopicIdPartition, usize>,
}

/// A reassignment of the mover.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Begun {
    pub topic: Uuid,
    pub partition: i32,
    /// The replicas to which a cancellation returns.
    pub from: Vec<NodeId>,
    pub to: Vec<NodeId>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub bytes: Option<u64>,
}

/// The entries that the mover has added to the list of throttled followers of a topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Throttled {
    pub topic: Uuid,
    pub entries: Vec<String>,
}

impl Ledger {
    pub(super) fn read(state: &State) -> Ledger {
        let resource = state
            .operator_requests()
            .ledger
            .map(|id| operator_requests::resource(Some(id)));
        let text = resource.and_then(|it| state.configs.get(&it, LEDGER));
        text.and_then(|it| serde_json::from_str(it).ok())
            .unwrap_or_default()
    }

    /// Returns the record that stores a ledger, or removes the stored one. `own` is the id of this controller.
    pub(super) fn record(ledger: Option<&Ledger>, state: &State, own: NodeId) -> MetadataRecord {
        let text = ledger.map(|it| serde_json::to_string(it).expect("a ledger has no maps"));
        operator_requests::set(state.operator_requests().ledger.or(Some(own)), LEDGER, text)
    }

    /// Removes the moves that are no longer under way, and returns them.
    pub(crate) fn forget_ended(&mut self, state: &State) -> Vec<Begun> {
        let runs = |begun: &Begun| {
            state
                .topics
                .partition(begun.key())
                .is_some_and(|it| begun.is_under_way(&it))
        };
        let ended: Vec<Begun> = self.moves.extract_if(.., |it| !runs(it)).collect();
        self.done = self.done.saturating_add(ended.len());
        self.done_bytes = ended
            .iter()
            .map(|it| it.as_move().bytes_to_copy())
            .fold(self.done_bytes, u64::saturating_add);
        ended
    }

    /// Returns how many partitions other tools are reassigning. No move begins meanwhile.
    pub(super) fn other_reassignments(&self, state: &State) -> u64 {
        state
            .topics
            .counts()
            .reassigning
            .saturating_sub(self.moves.len() as u64)
    }

    /// An offline partition is not being copied, so it keeps no other one waiting.
    pub(super) fn slots<'a>(&self, state: &'a State) -> Slots<'a> {
        let copied = Vec::from_iter(self.moves.iter().filter(|it| it.has_leader(state)));
        let mut incoming = BTreeMap::new();
        for id in copied.iter().flat_map(|it| it.new_brokers()) {
            *incoming.entry(id).or_insert(0) += 1;
        }
        let running = BTreeMap::from_iter(
            self.moves
                .iter()
                .map(|it| (it.key(), max_bytes(&it.as_move()))),
        );
        Slots {
            state,
            incoming,
            free_bytes: match copied.len() < MAX_COPIED {
                true => MAX_MOVE_BYTES.saturating_sub(running.values().sum()),
                false => 0,
            },
            running,
        }
    }

    /// Adds a move, or gives a running one another target.
    pub(super) fn add(&mut self, begun: &Move) {
        match self.moves.iter_mut().find(|it| it.key() == begun.key) {
            Some(running) => running.to = begun.to.to_vec(),
            None => self.moves.push(Begun {
                topic: begun.key.topic_id,
                partition: begun.key.partition_id,
                from: begun.from.to_vec(),
                to: begun.to.to_vec(),
                bytes: begun.bytes,
            }),
        }
    }
}

impl Slots<'_> {
    /// Whether a broker can copy one more partition.
    pub(super) fn is_open(&self, id: NodeId) -> bool {
        self.state.can_take_replicas(id) && self.incoming.get(&id) < Some(&MAX_INCOMING)
    }

    /// Whether no further partition can move.
    pub(super) fn is_full(&self) -> bool {
        self.free_bytes < max_bytes_of(1)
    }

    pub(super) fn admit(&self, wanted: &Move) -> bool {
        let free_bytes = || self.free_bytes + self.running.get(&wanted.key).unwrap_or(&0);
        wanted.new_brokers().all(|id| self.is_open(id)) && max_bytes(wanted) <= free_bytes()
    }
}

/// Returns the most that a move and its throttles can add to the ledger, whichever of its replicas are new.
fn max_bytes(it: &Move) -> usize {
    max_bytes_of(it.from.len().max(it.to.len()))
}

fn max_bytes_of(replicas: usize) -> usize {
    160 + 57 * replicas
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Begun {
    pub(super) fn key(&self) -> TopicIdPartition {
        TopicIdPartition {
            topic_id: self.topic,
            partition_id: self.partition,
        }
    }

    pub(super) fn new_brokers(&self) -> impl Iterator<Item = NodeId> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }

    pub(crate) fn as_move(&self) -> Move {
        Move {
            key: self.key(),
            from: self.from[..].into(),
            to: self.to[..].into(),
            bytes: self.bytes,
        }
    }

    pub(super) fn has_leader(&self, state: &State) -> bool {
        state
            .topics
            .partition(self.key())
            .is_some_and(|it| it.leader.is_some())
    }

    /// Returns the brokers for which the move waits.
    pub(super) fn awaited(&self, state: &State) -> impl Iterator<Item = NodeId> {
        let partition = state.topics.partition(self.key());
        partition.into_iter().flat_map(Partition::awaited)
    }

    /// Anyone could write the ledger under a Java controller, so this also checks that the way back is valid.
    fn is_under_way(&self, partition: &Partition) -> bool {
        let old = partition
            .replicas
            .iter()
            .filter(|id| self.from.contains(id));
        partition.is_reassigning()
            && partition.target().eq(self.to.iter().copied())
            && old.count() == self.from.len()
            && !self.from.is_empty()
    }
}
