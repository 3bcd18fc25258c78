//! What the controller knows of each replica of a partition. [`election`](super::election) and
//! [`deletion`](super::deletion) decide by nothing else.
//!
//! A replica is the log in the directory on record. If that directory is missing from the broker's registration, the
//! disk has failed, was replaced, or has only got another id. The broker may then report a log in another directory, a
//! *replacement*. Nothing tells whether a replacement has all messages or none, so it ranks below every replica that
//! has copied some.
//!
//! Kafka's records cannot say that a replica is a replacement. So the missing directory stays on record, and the active
//! controller only notes the broker's report. A replacement leads only after that report, because a failed disk has no
//! log to serve.

use kraftd_protocol::{NodeId, Uuid};
use smallvec::SmallVec;

use super::{Partition, notes::Notes};
use crate::{State, topics::TopicIdPartition};

/// Which messages the log in the directory on record has. The best rank comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// It is in the ISR, and has all acknowledged messages.
    InSync,
    /// It has all of them, too, because none was acknowledged after it left the ISR (KIP-966).
    Eligible,
    /// It had all of them, but its broker was killed and may have lost the newest.
    LastLeader,
    Behind,
    /// A reassignment adds it, and it has the fewest messages.
    BeingAdded,
    /// It was added while the partition had no leader.
    NeverCopied,
}

/// Whether a replica can lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Presence {
    /// Its broker is active, and has the log or a replacement.
    Serving,
    /// Its broker or its disk may return.
    Away,
    /// Its broker is not registered.
    Gone,
}

/// One replica.
#[derive(Clone, Copy, Debug)]
pub(super) struct Standing {
    pub id: NodeId,
    pub rank: Rank,
    pub presence: Presence,
    /// The directory on record, if it is missing.
    pub missing_directory: Option<Uuid>,
    /// Whether it leads the partition, or was the last to lead it.
    pub led_last: bool,
    pub is_in_maintenance: bool,
}

impl Standing {
    /// Whether the log in the directory on record had all acknowledged messages when its broker last ran.
    pub(super) fn had_all(&self) -> bool {
        self.rank <= Rank::LastLeader
    }

    /// Whether the replica is known to have all acknowledged messages.
    pub(super) fn is_complete(&self) -> bool {
        self.rank <= Rank::Eligible
            && self.missing_directory.is_none()
            && self.presence != Presence::Gone
    }

    /// Whether the replica is complete, and serves.
    pub(crate) fn is_reliable(&self) -> bool {
        self.is_complete() && self.presence == Presence::Serving
    }

    /// Returns a key that sorts better replicas first.
    pub(super) fn order(&self) -> (bool, Rank) {
        let may_have_none = self.missing_directory.is_some() || self.rank == Rank::NeverCopied;
        (may_have_none, self.rank)
    }
}

/// All replicas of a partition, the preferred leader first.
pub(super) struct Standings(SmallVec<Standing, 4>);

impl Standings {
    /// Judges the replicas of a partition. `is_active` says which brokers may lead.
    pub(super) fn of(
        state: &State,
        notes: &Notes,
        (key, partition): (TopicIdPartition, &Partition),
        is_active: impl Fn(NodeId) -> bool,
    ) -> Standings {
        let last_leader = partition.last_leader();
        let standing = |(id, directory): (NodeId, Uuid)| {
            let led_last = last_leader == Some(id);
            let rank = match () {
                () if partition.isr.contains(&id) => Rank::InSync,
                () if partition.elr.contains(&id) => Rank::Eligible,
                () if led_last => Rank::LastLeader,
                () if notes.has_never_copied((id, key), partition) => Rank::NeverCopied,
                () if partition.adding_replicas.contains(&id) => Rank::BeingAdded,
                () => Rank::Behind,
            };
            let broker = state.brokers.get(id);
            let is_online = |directory: Uuid| broker.is_none_or(|it| it.has_online(directory));
            let missing_directory = (!is_online(directory)).then_some(directory);
            let replacement = || notes.replacement(state, (id, key), partition);
            let has_log = missing_directory.is_none() || replacement().is_some_and(is_online);
            let presence = match broker {
                None => Presence::Gone,
                Some(_) if has_log && is_active(id) => Presence::Serving,
                Some(_) => Presence::Away,
            };
            Standing {
                id,
                rank,
                presence,
                missing_directory,
                led_last,
                is_in_maintenance: state.operator_requests().maintains(id),
            }
        };
        let replicas = partition.replicas.iter().copied();
        Standings(
            replicas
                .zip(partition.directories())
                .map(standing)
                .collect(),
        )
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Standing> + Clone {
        self.0.iter().copied()
    }

    /// Whether a replica is in the ISR, and [reliable](Standing::is_reliable).
    pub(super) fn is_in_sync(&self, id: NodeId) -> bool {
        self.iter()
            .any(|it| it.id == id && it.rank == Rank::InSync && it.is_reliable())
    }
}

impl State {
    /// Returns the directory of a broker's replica if it is missing from the broker's registration. Otherwise, and if
    /// the broker is not registered or has no replica, returns `None`.
    pub fn missing_directory(&self, partition: &Partition, broker: NodeId) -> Option<Uuid> {
        let directory = partition.directory(broker)?;
        let is_missing = !self.brokers.get(broker)?.has_online(directory);
        is_missing.then_some(directory)
    }
}
