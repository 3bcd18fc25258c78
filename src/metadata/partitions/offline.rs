//! Explains partitions without a leader: what they wait for, and which brokers have their messages.

use std::{cmp::Reverse, collections::BTreeMap};

use kraftd_base::words::{brokers, listed};
use kraftd_protocol::NodeId;
use serde::{Deserialize, Serialize};

use super::{
    election::{Election, Wait},
    notes::Notes,
    standing::{Rank, Standing, Standings},
};
use crate::{
    State,
    health::{MissingDirectory, Partitions},
    topics::TopicIdPartition,
};

/// Maximum number of partitions to examine. A failed broker may leave a hundred thousand without a leader.
pub const MAX_PARTITIONS: usize = 1_000;
/// Maximum number of reasons in a report.
pub const MAX_REASONS: usize = 10;

/// Why a partition has no leader, and which messages its brokers have.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Holders {
    pub waits_for: Wait,
    /// Brokers that can lead as soon as they are back.
    pub awaited: Vec<NodeId>,
    /// Brokers that had all acknowledged messages in a log directory that is now missing.
    pub without_directory: Vec<NodeId>,
    /// These directories, as far as their ids are known.
    pub missing_directories: Vec<MissingDirectory>,
    /// Brokers whose replica may lack acknowledged messages.
    pub others: Vec<NodeId>,
    /// Brokers that a reassignment adds. They have no message if the partition has had no leader since then.
    #[serde(default)]
    pub being_added: Vec<NodeId>,
    /// Brokers that never had all acknowledged messages, and whose log directory is now missing.
    pub others_without_directory: Vec<NodeId>,
}

impl Holders {
    /// Returns the brokers that an unclean election can choose, if they run.
    pub fn candidates(&self) -> Vec<NodeId> {
        [&self.others[..], &self.being_added].concat()
    }

    /// Returns the reason in a few words.
    pub fn summary(&self) -> String {
        match self.waits_for {
            Wait::Broker => format!("waits for {}", any_of(&self.awaited)),
            Wait::Directory | Wait::Choice => {
                format!(
                    "its messages were in a missing directory of {}",
                    any_of(&self.without_directory)
                )
            }
            Wait::UncleanElection => "no replica is known to have all messages".to_owned(),
        }
    }
}

/// Partitions that have no leader for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OfflinePartitions {
    #[serde(flatten)]
    pub partitions: Partitions,
    #[serde(flatten)]
    pub holders: Holders,
}

impl State {
    /// Returns why a partition has no leader, or `None` if it has one or does not exist.
    pub fn holders(&self, key: TopicIdPartition) -> Option<Holders> {
        let partition = self.topics.partition(key)?;
        if partition.leader.is_some() {
            return None;
        }
        // With no broker active, the election names what it would wait for.
        let standings = Standings::of(self, &Notes::default(), (key, &partition), |_| false);
        let waits_for = standings.elect(Election::Online, false).err()?;
        let mut replicas: Vec<Standing> = standings.iter().collect();
        replicas.sort_unstable_by_key(|it| it.id);
        let best = replicas.iter().map(Standing::order).min()?;
        let is_awaited =
            |it: &Standing| it.rank <= Rank::Eligible || it.had_all() && it.order() == best;
        let (missing, present): (Vec<Standing>, _) = replicas
            .iter()
            .partition(|it| it.missing_directory.is_some());
        let (awaited, others): (Vec<Standing>, _) = present.into_iter().partition(is_awaited);
        let (being_added, others): (Vec<Standing>, _) = others
            .into_iter()
            .partition(|it| it.rank == Rank::BeingAdded);
        let (had_all, had_some): (Vec<Standing>, _) =
            missing.into_iter().partition(Standing::had_all);
        let ids = |replicas: &[Standing]| replicas.iter().map(|it| it.id).collect();
        let directory = |it: &Standing| MissingDirectory::new(it.id, it.missing_directory?);
        Some(Holders {
            waits_for,
            awaited: ids(&awaited),
            without_directory: ids(&had_all),
            missing_directories: had_all.iter().filter_map(directory).collect(),
            others: ids(&others),
            being_added: ids(&being_added),
            others_without_directory: ids(&had_some),
        })
    }

    /// Explains why these partitions have no leader. Partitions with the same reason are grouped, and the largest
    /// groups come first.
    pub fn explain_offline(
        &self,
        keys: impl Iterator<Item = TopicIdPartition>,
    ) -> Vec<OfflinePartitions> {
        let mut groups: BTreeMap<Holders, Partitions> = BTreeMap::new();
        for key in keys.take(MAX_PARTITIONS) {
            if let Some(holders) = self.holders(key) {
                groups.entry(holders).or_default().add(self, key);
            }
        }
        let group = |(holders, partitions)| OfflinePartitions {
            partitions,
            holders,
        };
        let mut explained: Vec<OfflinePartitions> = groups.into_iter().map(group).collect();
        explained.sort_by_key(|alike| Reverse(alike.partitions.count));
        explained.truncate(MAX_REASONS);
        explained
    }
}

impl OfflinePartitions {
    /// Returns sentences that say which partitions have no leader, and why.
    pub fn reason(&self) -> String {
        let (holders, names) = (&self.holders, &self.partitions);
        let subject = match names.count {
            1 => "1 partition has no leader".to_owned(),
            count => format!("{count} partitions have no leader"),
        };
        let missing = self.missing();
        let older = match &holders.others[..] {
            [] => String::new(),
            ids => format!(" The copy on {} may lack some.", any_of(ids)),
        };
        let added = match &holders.being_added[..] {
            [] => String::new(),
            ids => format!(
                " A reassignment is adding {}, which may have no message at all.",
                brokers(ids)
            ),
        };
        match holders.waits_for {
            Wait::Broker => format!(
                "{subject} until {} is back: {names}.",
                any_of(&holders.awaited)
            ),
            Wait::Directory => format!("{subject}: {names}. The messages were in {missing}."),
            Wait::Choice => {
                format!("{subject}: {names}. The messages were in {missing}.{older}{added}")
            }
            Wait::UncleanElection => format!(
                "{subject}: {names}. No running broker is known to have all acknowledged messages.{added}"
            ),
        }
    }

    /// Returns the advice for a log. It leaves all ways that lose messages to `kraftd status`, which knows the present.
    pub fn remedy(&self) -> String {
        const STATUS: &str = "`kraftd status` prints the steps";
        match self.holders.waits_for {
            Wait::Broker => format!(
                "Start {} with its disks. That loses no message. If it cannot run, {STATUS}.",
                any_of(&self.holders.awaited)
            ),
            Wait::Directory | Wait::Choice => {
                format!("Keep that disk, even if it has failed. {STATUS}.")
            }
            Wait::UncleanElection => format!("{STATUS}."),
        }
    }

    /// Returns the words for the missing directories that had the messages.
    fn missing(&self) -> String {
        let directories = &self.holders.missing_directories;
        let ids = match directories.is_empty() {
            true => String::new(),
            false => format!(" ({})", listed(directories)),
        };
        let brokers = any_of(&self.holders.without_directory);
        format!("a log directory that {brokers} no longer has{ids}")
    }
}

/// Returns `broker 1`, or `broker 1 or 2`.
fn any_of(brokers: &[NodeId]) -> String {
    let ids: Vec<String> = brokers.iter().map(NodeId::to_string).collect();
    format!("broker {}", ids.join(" or "))
}
