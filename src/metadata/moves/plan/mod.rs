//! Plans the moves of a drain or a rebalance. The same input gives the same plan. A partition that is being reassigned
//! counts as if it had arrived.
//!
//! First, each partition gets the changes that it needs (`place`). Then the brokers are evened out, `by_count` or
//! `by_size`, and no disk gets more than fits (`space`). Last, the preferred leaders are evened out.

mod board;
mod by_count;
mod by_size;
mod cluster;
mod cycles;
mod even;
mod place;
mod racks;
mod search;
mod set;
pub mod space;

use std::collections::BTreeSet;

use kraftd_protocol::{NodeId, Uuid};
use serde::{Deserialize, Serialize};

use self::{cluster::Cluster, space::Usage};
use super::planned_move::{Move, sort_by_urgency};
use crate::{State, configs::minimum::Minimum, topics::TopicIdPartition};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Goal {
    /// Moves all replicas off these brokers, and no others.
    Drain(BTreeSet<NodeId>),
    /// Spreads each partition over the racks, and evens out the numbers of replicas.
    Rebalance,
    /// Spreads each partition over the racks, and evens out the use of disks. It needs [`Constraints::usage`].
    RebalanceBySize,
    /// Adds or removes replicas, and moves no others.
    ReplicationFactor(usize),
}

/// What a plan must respect.
#[derive(Clone, Debug, Default)]
pub struct Constraints {
    /// Only these topics move. Without any, all do.
    pub topics: BTreeSet<Uuid>,
    /// Only these brokers get replicas. Without any, all may.
    pub targets: BTreeSet<NodeId>,
    /// Whether a drain may leave a partition less well spread over the racks.
    pub may_worsen_racks: bool,
    pub usage: Option<Usage>,
    /// The `min.insync.replicas` that a broker has reported. It may be only in its file.
    pub reported_min_isr: Option<usize>,
    /// The moves of an earlier drain that have not begun. They keep their targets, unless these are drained, too.
    pub kept: Vec<Move>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The most urgent first, and otherwise ordered by the name of the topic.
    pub moves: Vec<Move>,
    /// The partitions that cannot reach the goal. The operator must change something first.
    pub obstacles: Vec<(TopicIdPartition, UnmovableReason)>,
    /// The partitions that stay as they are, and keep no other one from moving.
    pub skipped: Vec<(TopicIdPartition, UnmovableReason)>,
}

/// Why a partition cannot move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum UnmovableReason {
    TooFewBrokers,
    TooFewRacks,
    /// Brokers require at most as many replicas in sync as a partition has. So a move would raise the minimum, and stop
    /// producers with `acks=all` until it ends.
    MinIsrAboveReplicationFactor,
    NoSpace,
    UnknownSize,
    Offline,
}

impl Constraints {
    pub fn minimum(&self, state: &State) -> Minimum {
        state.minimum(None, self.reported_min_isr)
    }
}

impl Goal {
    /// Returns the brokers that may get replicas. A fenced one is expected to return, unless it has none.
    pub fn members(&self, state: &State) -> Vec<NodeId> {
        let is_member = |id: &NodeId| {
            state.may_get_replicas(*id)
                && !self.drains(*id)
                && (state.brokers.is_active(*id) || state.topics.has_replica_on(*id))
        };
        state
            .brokers
            .iter()
            .map(|(id, _)| id)
            .filter(is_member)
            .collect()
    }

    pub fn is_rebalance(&self) -> bool {
        matches!(self, Goal::Rebalance | Goal::RebalanceBySize)
    }

    fn drains(&self, id: NodeId) -> bool {
        matches!(self, Goal::Drain(ids) if ids.contains(&id))
    }

    pub fn plan(&self, state: &State, constraints: &Constraints) -> Plan {
        let (cluster, mut hindered) = (Cluster::of(state, self, constraints), Vec::new());
        let replicas = match self {
            Goal::RebalanceBySize => by_size::replicas(&cluster, &mut hindered),
            Goal::Drain(_) | Goal::Rebalance | Goal::ReplicationFactor(_) => {
                by_count::replicas(&cluster, &mut hindered)
            }
        };
        let mut moves = cluster.moves_to(&by_count::with_even_leaders(&cluster, &replicas));
        sort_by_urgency(&mut moves, state, constraints.minimum(state));
        hindered.sort_by_key(|(partition, _)| *partition);
        let hindered = hindered
            .into_iter()
            .map(|(partition, why)| (cluster.keys[partition], why));
        let (skipped, obstacles) =
            hindered.partition(|(_, why)| self.is_rebalance() || *why == UnmovableReason::Offline);
        Plan {
            moves,
            obstacles,
            skipped,
        }
    }
}
