//! What an operator's plan is for. Stored and saved plans have its JSON, so the serialized names must not change.

use std::{collections::BTreeSet, fmt};

use kraftd_base::words::{escaped, joined};
use kraftd_protocol::NodeId;
use serde::{Deserialize, Serialize};

use super::plan::Goal;
use crate::{State, partitions::Replicas, topics::TopicIdPartition};

/// A command, with the options that choose its moves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    pub goal: Goal,
    /// Empty without `--topic`, or without `--to`.
    pub topics: BTreeSet<String>,
    pub targets: BTreeSet<NodeId>,
}

impl Command {
    /// Returns the command without options.
    pub fn of(goal: Goal) -> Command {
        Command {
            goal,
            topics: BTreeSet::new(),
            targets: BTreeSet::new(),
        }
    }

    /// Returns the brokers of a drain of all topics. Any other command runs as a rebalance.
    pub fn emptied(&self) -> Option<&BTreeSet<NodeId>> {
        let Goal::Drain(ids) = &self.goal else {
            return None;
        };
        self.topics.is_empty().then_some(ids)
    }

    /// Whether a partition with these replicas needs no move. A rebalance demands nothing of a single partition.
    pub fn is_met_by(&self, replicas: &[NodeId]) -> bool {
        match &self.goal {
            Goal::Drain(ids) => !replicas.iter().any(|id| ids.contains(id)),
            Goal::ReplicationFactor(factor) => replicas.len() == *factor,
            Goal::Rebalance | Goal::RebalanceBySize => true,
        }
    }

    /// Returns the partitions that need a move which has not begun.
    pub fn unmet(&self, state: &State) -> impl Iterator<Item = TopicIdPartition> {
        let chosen = state
            .topics
            .by_name()
            .filter(|(topic, ..)| self.topics.is_empty() || self.topics.contains(*topic));
        chosen
            .filter(|(.., it)| !self.is_met_by(&Replicas::from_iter(it.target())))
            .map(|(_, key, _)| key)
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.goal {
            Goal::Drain(ids) => write!(f, "kraftd broker drain {}", joined(ids))?,
            Goal::Rebalance => write!(f, "kraftd rebalance")?,
            Goal::RebalanceBySize => write!(f, "kraftd rebalance --by size")?,
            Goal::ReplicationFactor(factor) => {
                write!(f, "kraftd rebalance --replication-factor {factor}")?
            }
        }
        let options = [
            ("--topic", joined(&self.topics)),
            ("--to", joined(&self.targets)),
        ];
        let mut used = options.iter().filter(|(_, list)| !list.is_empty());
        used.try_for_each(|(option, list)| write!(f, " {option} {}", escaped(list)))
    }
}
