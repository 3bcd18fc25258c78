//! What the mover has begun, and must end or undo. It is JSON in a dynamic setting, and is written in one batch with the changes
//! that it describes. Later releases read it, so the serialized names must not change.
//!
//! The setting belongs to the node id of a controller, so no broker reconfigures itself for it.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{plan::Move, wishes};
use crate::{
    metadata::{State, partitions::Partition, topics::TopicIdPartition},
    protocol::{NodeId, Uuid, records::MetadataRecord},
};

pub(super) const LEDGER: &str = "kraftd.moves";

const MAX_MOVES: usize = 50;
/// How many partitions a broker copies at the same time.
const MAX_INCOMING: usize = 5;
/// With this many broker ids and their throttles, the ledger stays below the 32,767 bytes of a setting.
const MAX_IDS: usize = 600;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Ledger {
    pub moves: Vec<Begun>,
    pub throttled: Vec<Throttled>,
    /// The brokers to which the mover has given this rate.
    pub rated: BTreeSet<NodeId>,
    pub rate: Option<String>,
    /// The numbers of moves that have ended and that have not begun, and of partitions that cannot be drained.
    pub done: usize,
    pub waiting: usize,
    pub blocked: usize,
}

/// A reassignment of the mover.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Begun {
    pub topic: Uuid,
    pub partition: i32,
    /// The replicas to which a cancellation returns.
    pub from: Vec<NodeId>,
    pub to: Vec<NodeId>,
}

/// The entries that the mover has added to the list of throttled followers of a topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Throttled {
    pub topic: Uuid,
    pub entries: Vec<String>,
}

impl Ledger {
    pub fn read(state: &State) -> Ledger {
        let resource = state.wishes.ledger.map(|id| wishes::resource(Some(id)));
        let text = resource.and_then(|it| state.configs.get(&it, LEDGER));
        text.and_then(|it| serde_json::from_str(it).ok())
            .unwrap_or_default()
    }

    /// Returns the record that stores a ledger, or removes the stored one. `own` is the id of this controller.
    pub fn record(ledger: Option<&Ledger>, state: &State, own: NodeId) -> MetadataRecord {
        let text = ledger.map(|it| serde_json::to_string(it).expect("a ledger has no maps"));
        wishes::set(state.wishes.ledger.or(Some(own)), LEDGER, text)
    }

    /// Forgets the moves that are no longer under way. Returns whether someone else has changed or cancelled one.
    pub fn forget_ended(&mut self, state: &State) -> bool {
        let mut was_changed = false;
        self.moves.retain(|begun| {
            let partition = state.topics.partition(begun.key());
            if partition.is_some_and(|it| begun.is_under_way(&it)) {
                return true;
            }
            self.done = self.done.saturating_add(1);
            was_changed |= partition.is_some_and(|it| it.replicas != begun.to);
            false
        });
        was_changed
    }

    /// Whether a move may begin, or give a running one another target.
    pub fn has_room(&self, wanted: &Move) -> bool {
        let others = || self.moves.iter().filter(|it| it.key() != wanted.key);
        let incoming = |id| {
            others()
                .filter(|it| it.new_brokers().any(|new| new == id))
                .count()
        };
        let ids = || {
            others()
                .map(|it| it.from.len() + it.to.len())
                .sum::<usize>()
        };
        others().count() < MAX_MOVES
            && wanted.new_brokers().all(|id| incoming(id) < MAX_INCOMING)
            && ids() + 2 * wanted.to.len() <= MAX_IDS
    }

    pub fn add(&mut self, begun: Move) {
        match self.moves.iter_mut().find(|it| it.key() == begun.key) {
            Some(running) => running.to = begun.to.to_vec(),
            None => self.moves.push(Begun {
                topic: begun.key.topic_id,
                partition: begun.key.partition_id,
                from: begun.from.to_vec(),
                to: begun.to.to_vec(),
            }),
        }
    }
}

impl Begun {
    pub fn key(&self) -> TopicIdPartition {
        TopicIdPartition {
            topic_id: self.topic,
            partition_id: self.partition,
        }
    }

    pub fn new_brokers(&self) -> impl Iterator<Item = NodeId> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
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
            && self.from.len() == self.to.len()
    }
}
