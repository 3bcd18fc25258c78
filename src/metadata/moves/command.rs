//! What an operator's plan is for. Stored and saved plans have its JSON, so the serialized names must not change.

use std::{collections::BTreeSet, fmt};

use kraftd_base::words::{escaped, joined, shell_word};
use kraftd_protocol::{NodeId, Uuid};
use serde::{Deserialize, Serialize};

use super::plan::Goal;
use crate::{State, partitions::Replicas, topics::TopicIdPartition};

/// Marks a name or a pattern as excluded. No topic can have it in its name.
pub const EXCLUDED: char = '!';

/// A command, with the options that choose its moves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    pub goal: Goal,
    /// The names and patterns of `--topic`, and after [`EXCLUDED`] those of `--exclude-topic`.
    pub topics: BTreeSet<String>,
    /// Empty without `--to`.
    pub targets: BTreeSet<NodeId>,
}

/// The values of `--topic`, or those of `--exclude-topic`.
#[derive(Default)]
pub struct TopicPatterns<'a> {
    pub names: BTreeSet<&'a str>,
    /// The values with a `*`.
    pub patterns: Vec<&'a str>,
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

    /// Returns the included topics, and the excluded ones.
    pub fn topic_patterns(&self) -> (TopicPatterns<'_>, TopicPatterns<'_>) {
        let (mut included, mut excluded) = <(TopicPatterns, TopicPatterns)>::default();
        for value in &self.topics {
            match value.strip_prefix(EXCLUDED) {
                Some(rest) => excluded.add(rest),
                None => included.add(value),
            }
        }
        (included, excluded)
    }

    /// Returns the topics that may move, ordered by name.
    pub fn chosen_topics(&self, state: &State) -> impl Iterator<Item = Uuid> {
        let (included, excluded) = self.topic_patterns();
        let takes_all = included.values().next().is_none();
        state.topics.iter().filter_map(move |(name, id)| {
            ((takes_all || included.select(name)) && !excluded.select(name)).then_some(id)
        })
    }

    /// Returns the partitions that need a move which has not begun.
    pub fn unmet(&self, state: &State) -> impl Iterator<Item = TopicIdPartition> {
        self.chosen_topics(state)
            .flat_map(|id| state.topics.keyed(id))
            .filter(|(_, it)| !self.is_met_by(&Replicas::from_iter(it.target())))
            .map(|(key, _)| key)
    }
}

impl<'a> TopicPatterns<'a> {
    fn add(&mut self, value: &'a str) {
        match value.contains('*') {
            true => self.patterns.push(value),
            false => _ = self.names.insert(value),
        }
    }

    fn select(&self, topic: &str) -> bool {
        self.names.contains(topic) || self.patterns.iter().any(|it| matches(it, topic))
    }

    fn values(&self) -> impl Iterator<Item = &&'a str> {
        self.names.iter().chain(&self.patterns)
    }
}

/// Whether a name fits a pattern, in which `*` stands for any text.
pub fn matches(pattern: &str, name: &str) -> bool {
    let mut parts = pattern.split('*');
    let rest = parts.next().and_then(|first| name.strip_prefix(first));
    let Some(last) = parts.next_back() else {
        return rest == Some("");
    };
    let middle = rest.and_then(|it| it.strip_suffix(last));
    middle
        .and_then(|middle| parts.try_fold(middle, |text, part| Some(text.split_once(part)?.1)))
        .is_some()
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
        let (included, excluded) = self.topic_patterns();
        let options = [
            ("--topic", joined(included.values())),
            ("--exclude-topic", joined(excluded.values())),
            ("--to", joined(&self.targets)),
        ];
        let mut used = options.iter().filter(|(_, list)| !list.is_empty());
        used.try_for_each(|(option, list)| write!(f, " {option} {}", shell_word(escaped(list))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_stands_for_any_text() {
        for pattern in ["orders", "*", "ord*", "*ers", "orders*", "o*d*s", "**r*r*"] {
            assert!(matches(pattern, "orders"), "{pattern}");
        }
        for pattern in ["", "order", "rd*", "*der", "order*ers", "o*e*d*", "ord.*"] {
            assert!(!matches(pattern, "orders"), "{pattern}");
        }
    }
}
