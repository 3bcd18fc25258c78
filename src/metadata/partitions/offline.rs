//! Explains partitions without a leader: which brokers have the messages, and what an administrator can do.

use std::{cmp::Reverse, collections::BTreeMap, fmt};

use serde::{Deserialize, Serialize};

use crate::{
    metadata::{State, topics::TopicIdPartition},
    protocol::NodeId,
};

/// Maximum number of partitions to examine. A failed broker may leave a hundred thousand without a leader.
pub const MAX_PARTITIONS: usize = 1_000;
/// Maximum number of reasons in a report.
pub const MAX_REASONS: usize = 10;
/// Maximum number of partitions named for each reason.
const MAX_NAMES: usize = 10;

/// The brokers with a replica of a partition without a leader, grouped by which messages they have.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Holders {
    /// Brokers with all acknowledged messages. Each can lead as soon as it is back.
    pub awaited: Vec<NodeId>,
    /// Brokers that had all acknowledged messages in a log directory that is now missing: the disk failed or was
    /// replaced.
    pub without_directory: Vec<NodeId>,
    /// Brokers whose replica may lack acknowledged messages.
    pub others: Vec<NodeId>,
    /// Brokers that never had all acknowledged messages, and whose log directory is now missing. Absent in reports of
    /// older releases, which count them among `others`.
    #[serde(default)]
    pub others_without_directory: Vec<NodeId>,
}

/// Partitions that have no leader for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OfflinePartitions {
    pub count: usize,
    /// The first of these partitions, as `topic-0`.
    pub partitions: Vec<String>,
    #[serde(flatten)]
    pub holders: Holders,
}

impl State {
    /// Groups the brokers of a partition without a leader by their messages. Returns `None` if the partition has a
    /// leader or does not exist.
    pub fn holders(&self, key: TopicIdPartition) -> Option<Holders> {
        let partition = &self.topics.partition(key)?;
        if partition.leader.is_some() {
            return None;
        }
        let is_missing = |id: &NodeId| self.missing_directory(partition, *id).is_some();
        let mut complete = [partition.isr, partition.elr].concat();
        if complete.iter().all(is_missing) {
            let last_known = partition.last_known_elr.iter();
            complete.extend(last_known.filter(|id| !partition.elr.contains(id)));
        }
        let others = partition.replicas.iter().copied();
        let mut others: Vec<NodeId> = others.filter(|id| !complete.contains(id)).collect();
        others.sort_unstable();
        let (without_directory, awaited) = complete.into_iter().partition(is_missing);
        let (others_without_directory, others) = others.into_iter().partition(is_missing);
        Some(Holders {
            awaited,
            without_directory,
            others,
            others_without_directory,
        })
    }

    /// Explains why these partitions have no leader. Partitions with the same reason are grouped, and the largest
    /// groups come first.
    pub fn explain_offline(
        &self,
        keys: impl Iterator<Item = TopicIdPartition>,
    ) -> Vec<OfflinePartitions> {
        let mut explained: BTreeMap<Holders, OfflinePartitions> = BTreeMap::new();
        for key in keys.take(MAX_PARTITIONS) {
            let Some((holders, topic)) = self.holders(key).zip(self.topics.name(key.topic_id))
            else {
                continue;
            };
            let alike = explained.entry(holders).or_insert_with_key(|holders| {
                let holders = holders.clone();
                OfflinePartitions {
                    count: 0,
                    partitions: Vec::new(),
                    holders,
                }
            });
            alike.count += 1;
            if alike.partitions.len() < MAX_NAMES {
                alike
                    .partitions
                    .push(format!("{topic}-{}", key.partition_id));
            }
        }
        let mut explained: Vec<OfflinePartitions> = explained.into_values().collect();
        explained.sort_by_key(|alike| Reverse(alike.count));
        explained.truncate(MAX_REASONS);
        explained
    }
}

impl OfflinePartitions {
    /// Returns a sentence that says which partitions have no leader, and which broker has their messages.
    pub fn reason(&self) -> String {
        let Holders {
            awaited,
            without_directory,
            ..
        } = &self.holders;
        let subject = match self.count {
            1 => "1 partition has".to_owned(),
            count => format!("{count} partitions have"),
        };
        let more = match self.count - self.partitions.len() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let names = self.partitions.join(", ") + &more;
        if !awaited.is_empty() {
            let brokers = Brokers(awaited);
            return format!("{subject} no leader until {brokers} is back: {names}.");
        }
        let holder = if without_directory.is_empty() {
            "No broker is known to have all acknowledged messages.".to_owned()
        } else {
            format!(
                "All acknowledged messages were in a log directory that {} no longer has.",
                Brokers(without_directory)
            )
        };
        format!("{subject} no leader: {names}. {holder}")
    }

    /// Returns a sentence that says how to get a leader anyway.
    pub fn remedy(&self) -> String {
        let Holders {
            awaited,
            without_directory,
            others,
            others_without_directory,
        } = &self.holders;
        let has_no_other = [without_directory, others, others_without_directory]
            .iter()
            .all(|brokers| brokers.is_empty());
        if has_no_other {
            return "No other broker has a replica.".to_owned();
        }
        let elect = if others.is_empty() {
            "elect its replica".to_owned()
        } else {
            // The election would choose one of these, which may lack messages.
            format!("elect its replica while {} is stopped", Brokers(others))
        };
        let if_lost = match awaited.len() {
            1 => "If that broker is permanently lost",
            _ => "If these brokers are permanently lost",
        };
        let condition = match (awaited.is_empty(), &without_directory[..]) {
            (false, []) => format!("{if_lost}, "),
            (false, brokers) => format!(
                "{if_lost}, repair the missing log directory of {}, restart that broker and {elect}. If that \
                 directory is permanently lost too, ",
                Brokers(brokers)
            ),
            (true, []) => "To continue without them, ".to_owned(),
            (true, brokers) => {
                // A single one was the last leader, and leads again without an election.
                let then = match brokers.len() {
                    1 => String::new(),
                    _ => format!(" If it does not become the leader, {elect}."),
                };
                format!(
                    "Stop the broker, repair the directory, and keep the copy of the partition that is in it. Move any \
                     empty copy out of the broker's other directories, and start the broker.{then} If the directory is \
                     permanently lost, "
                )
            }
        };
        let choice = if others.is_empty() {
            // The broker creates no new replica while the failed directory is in `log.dirs`.
            let empty = [&without_directory[..], others_without_directory].concat();
            let brokers = Brokers(&empty);
            format!("start {brokers} without its missing directory and elect the empty replica")
        } else {
            // If no broker with messages is running, the command elects an empty replica.
            let brokers = Brokers(others);
            format!(
                "make sure that {brokers} is running, and elect its replica, which may lack messages"
            )
        };
        let name = self
            .partitions
            .first()
            .and_then(|name| name.rsplit_once('-'));
        let (topic, partition_id) = name.unwrap_or_default();
        format!(
            "{condition}{choice}: kafka-leader-election.sh --bootstrap-server HOST:PORT --election-type unclean --topic \
             {topic} --partition {partition_id}"
        )
    }
}

/// Formats a choice of brokers: `broker 1`, `broker 1 or 2`.
struct Brokers<'a>(&'a [NodeId]);

impl fmt::Display for Brokers<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ids: Vec<String> = self.0.iter().map(NodeId::to_string).collect();
        write!(f, "broker {}", ids.join(" or "))
    }
}
