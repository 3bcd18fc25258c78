//! Broker sessions: the active controller's record of which brokers are alive. It is never written to the log, and
//! each new leader starts with a new one (`BrokerHeartbeatManager`, `BrokerHeartbeatTracker`).

use std::{
    collections::{BTreeMap, BTreeSet},
    mem::discriminant,
};

use super::{Session, fencing::Doubt};
use crate::{
    metadata::{
        State,
        configs::{MIN_INSYNC_REPLICAS, ResourceType},
        moves::mover::Mover,
        partitions::{balance::Returning, notes::Notes},
        topics::TopicIdPartition,
    },
    protocol::{BrokerEpoch, Epoch, NodeId, Offset, Uuid, records::MetadataRecord},
    time::Time,
};

/// The controller checks the sessions this many times in each timeout, as Kafka does.
pub const CHECKS_PER_SESSION: u64 = 8;
/// If a check of the sessions is this late, this process was paused.
const PAUSE_MS: u64 = 1_000;
/// When the other brokers have fetched the records of a controlled shutdown, they get this long to apply them: at least, at
/// most, and a millisecond more for this many partitions. Meanwhile the old leader tells clients the new ones (KIP-951).
const GRACE_MS: (u64, u64) = (100, 800);
const PARTITIONS_PER_GRACE_MS: u64 = 5;

/// The leader's unreplicated knowledge of its brokers.
#[derive(Clone, Debug, Default)]
pub struct Sessions {
    /// Time of the last heartbeat from each broker, by id and epoch.
    contacts: BTreeMap<Session, Time>,
    /// The sessions whose process is [provably dead](super::processes).
    dead: BTreeMap<Session, Death>,
    progress: BTreeMap<NodeId, Progress>,
    /// When this process last noted that it runs. If that was long ago, this process was paused, not the brokers.
    last_check: Option<Time>,
    /// When this process last continued after a pause.
    paused_at: Option<Time>,
    /// Offset of the newest change of `min.insync.replicas` for each topic, and under `None` for all of them. That one begins
    /// as the last record before this controller became active.
    minimum_changed_at: BTreeMap<Option<Uuid>, Offset>,
    pub(in crate::metadata) notes: Notes,
    /// The partitions whose reassignment waited only for their leader at the last check, with its leader epoch.
    pub(crate) leaders_of_reassignments: BTreeSet<(TopicIdPartition, Epoch)>,
    pub(in crate::metadata) returning: Returning,
    pub(crate) mover: Mover,
}

/// What the controller has done about a dead process.
#[derive(Clone, Copy, Debug, Default)]
struct Death {
    is_removed: bool,
    /// The last reason not to remove it.
    doubt: Option<Doubt>,
}

/// How far a broker has read the metadata, and the state of its shutdown.
#[derive(Clone, Copy, Debug)]
struct Progress {
    /// Offset of the newest metadata that the broker has applied.
    metadata_offset: Offset,
    shutdown: Option<Shutdown>,
}

/// A controlled shutdown.
#[derive(Clone, Copy, Debug)]
struct Shutdown {
    /// The offset that all active brokers must reach before the broker may stop.
    offset: Offset,
    grace_ms: u64,
    /// When the broker may stop, even if the others have not reported that offset. Set when they have fetched it.
    grace_end: Option<Time>,
}

impl Sessions {
    /// Returns the sessions of a new leader. Every unfenced broker starts with a full session timeout. `log_end` is
    /// the end of the log, which holds the records of earlier leaders.
    pub fn activate(state: &State, now: Time, log_end: Offset) -> Sessions {
        let unfenced = state.brokers.iter().filter(|(_, broker)| !broker.fenced);
        Sessions {
            contacts: unfenced
                .map(|(id, broker)| ((id, broker.epoch), now))
                .collect(),
            last_check: Some(now),
            // The last record is this leader's own LeaderChange record.
            minimum_changed_at: BTreeMap::from([(None, log_end.plus(-2))]),
            ..Sessions::default()
        }
    }

    /// Records a heartbeat that arrived at `at`, whether or not it has been processed yet.
    pub fn on_contact(&mut self, broker: NodeId, epoch: BrokerEpoch, at: Time) {
        let last = self.contacts.entry((broker, epoch)).or_insert(at);
        *last = (*last).max(at);
    }

    /// Returns the time of the last heartbeat from this broker epoch, unless its session has ended.
    pub fn last_contact(&self, id: NodeId, epoch: BrokerEpoch) -> Option<Time> {
        self.contacts.get(&(id, epoch)).copied()
    }

    /// Whether this broker epoch has sent a heartbeat within the session timeout.
    pub fn is_valid(&self, id: NodeId, epoch: BrokerEpoch, now: Time, timeout_ms: u64) -> bool {
        let last = self.contacts.get(&(id, epoch));
        last.is_some_and(|last| now.ms_since(*last) < timeout_ms)
    }

    pub fn on_dead(&mut self, session: Session) {
        if self.contacts.contains_key(&session) {
            self.dead.entry(session).or_default();
        }
    }

    /// Records that a process is alive which seemed dead. Returns whether it was removed from its ISRs.
    pub fn on_revived(&mut self, session: Session) -> bool {
        self.dead.remove(&session).is_some_and(|it| it.is_removed)
    }

    pub(super) fn is_dead(&self, session: Session) -> bool {
        self.dead.contains_key(&session)
    }

    /// Records that a dead process leaves its ISRs before its session ends.
    pub(super) fn on_removed_early(&mut self, session: Session, timeout_ms: u64) {
        if let (Some(death), Some(last)) =
            (self.dead.get_mut(&session), self.contacts.get(&session))
        {
            death.is_removed = true;
            self.notes
                .removed_early
                .insert(session.0, last.plus_ms(timeout_ms));
        }
    }

    pub fn was_removed_early(&self, session: Session) -> bool {
        self.dead.get(&session).is_some_and(|it| it.is_removed)
    }

    /// Records why a dead process keeps its session. Returns whether the reason has changed.
    pub fn is_new_doubt(&mut self, session: Session, doubt: Doubt) -> bool {
        let death = self.dead.get_mut(&session);
        death.is_some_and(|it| {
            it.doubt.replace(doubt).as_ref().map(discriminant) != Some(discriminant(&doubt))
        })
    }

    /// Whether this process was paused within the last session timeout.
    pub(super) fn was_paused(&self, now: Time, timeout_ms: u64) -> bool {
        self.paused_at
            .is_some_and(|at| now.ms_since(at) < timeout_ms)
    }

    /// Forgets what a broker has reported, because it registers again or is unregistered. Its session stays until it times
    /// out, because the records of the change may be rejected.
    pub(super) fn forget_reports(&mut self, id: NodeId) {
        self.progress.remove(&id);
        self.notes.forget_reports(id);
    }

    /// Forgets the minimums of deleted topics, and outdated notes.
    pub(crate) fn forget_outdated(&mut self, state: &State) {
        let topics = &state.topics;
        self.minimum_changed_at
            .retain(|topic, _| topic.is_none_or(|id| topics.name(id).is_some()));
        self.notes.forget_outdated(state);
    }

    /// Records that this process runs. If it was paused, every broker gets a full session timeout, because heartbeats sent
    /// during the pause may still be unread.
    pub fn on_awake(&mut self, now: Time, timeout_ms: u64) {
        let last_check = self.last_check.replace(now).unwrap_or(now);
        if now.ms_since(last_check) > timeout_ms / 2 {
            self.contacts.values_mut().for_each(|last| *last = now);
        }
        if now.ms_since(last_check) > timeout_ms / CHECKS_PER_SESSION + PAUSE_MS {
            self.paused_at = Some(now);
        }
    }

    /// Returns the broker with the oldest heartbeat, if that is at least `timeout_ms` ago.
    pub(super) fn expired(&mut self, now: Time, timeout_ms: u64) -> Option<(NodeId, BrokerEpoch)> {
        self.on_awake(now, timeout_ms);
        let (session, last) = self.contacts.iter().min_by_key(|(_, last)| **last)?;
        (now.ms_since(*last) >= timeout_ms).then_some(*session)
    }

    /// Removes the session of this broker epoch.
    pub(super) fn end(&mut self, id: NodeId, epoch: BrokerEpoch) {
        self.contacts.remove(&(id, epoch));
        self.dead.remove(&(id, epoch));
    }

    /// Records how far a broker has read, as reported in a heartbeat.
    pub fn on_progress(&mut self, id: NodeId, metadata_offset: Offset, fenced: bool) {
        let fresh = Progress {
            metadata_offset,
            shutdown: None,
        };
        let progress = self.progress.entry(id).or_insert(fresh);
        progress.metadata_offset = metadata_offset;
        if fenced {
            progress.shutdown = None;
        }
    }

    /// Cancels the controlled shutdown of a broker that was fenced although it did not ask for it.
    pub(super) fn on_fenced(&mut self, id: NodeId) {
        if let Some(progress) = self.progress.get_mut(&id) {
            progress.shutdown = None;
        }
    }

    /// Notes the changes of `min.insync.replicas` among records that follow `state`, and begin at `start`. A topic that these
    /// records create does not count, since no leader of it has used another value yet.
    pub fn on_records(&mut self, state: &State, start: Offset, records: &[MetadataRecord]) {
        for (index, record) in records.iter().enumerate() {
            if let MetadataRecord::Config(config) = record
                && config.name == MIN_INSYNC_REPLICAS
                && let Some(topic) = match ResourceType(config.resource_type) {
                    ResourceType::TOPIC => state.topics.id(&config.resource_name).map(Some),
                    ResourceType(_) => Some(None),
                }
            {
                self.minimum_changed_at
                    .insert(topic, start.plus(index as i64));
            }
        }
    }

    /// Whether a broker has reported that it applied the newest change of a topic's `min.insync.replicas`.
    pub fn knows_minimum(&self, id: NodeId, topic_id: Uuid) -> bool {
        let changed_at = [None, Some(topic_id)].map(|it| self.minimum_changed_at.get(&it));
        let mut changed_at = changed_at.into_iter().flatten();
        let progress = self.progress.get(&id);
        progress.is_some_and(|progress| changed_at.all(|it| progress.metadata_offset >= *it))
    }

    /// Whether the broker is in a controlled shutdown that this leader has granted.
    pub(super) fn is_shutting_down(&self, id: NodeId) -> bool {
        self.controlled_shutdown_offset(id).is_some()
    }

    /// Starts the controlled shutdown of a broker, whose records end at `offset` and change this many partitions. Later calls
    /// do not change the offset (KAFKA-14292).
    pub(crate) fn on_controlled_shutdown(&mut self, id: NodeId, offset: Offset, partitions: usize) {
        if let Some(progress) = self.progress.get_mut(&id) {
            let grace_ms = GRACE_MS.0 + partitions as u64 / PARTITIONS_PER_GRACE_MS;
            progress.shutdown.get_or_insert(Shutdown {
                offset,
                grace_ms: grace_ms.min(GRACE_MS.1),
                grace_end: None,
            });
        }
    }

    /// Returns the offset that all active brokers must reach before this one may stop: that of the records that moved
    /// its leaderships away.
    pub fn controlled_shutdown_offset(&self, id: NodeId) -> Option<Offset> {
        Some(self.progress.get(&id)?.shutdown?.offset)
    }

    /// Records that all active brokers have fetched the records of a controlled shutdown. Returns when the broker may stop.
    pub fn on_shutdown_fetched(&mut self, id: NodeId, now: Time) -> Option<Time> {
        let shutdown = self.progress.get_mut(&id)?.shutdown.as_mut()?;
        Some(
            *shutdown
                .grace_end
                .get_or_insert(now.plus_ms(shutdown.grace_ms)),
        )
    }

    pub(super) fn has_grace_ended(&self, id: NodeId, now: Time) -> bool {
        let end = || self.progress.get(&id)?.shutdown?.grace_end;
        end().is_some_and(|end| end <= now)
    }

    /// Whether a broker has reported that it applied the record at this offset.
    pub fn has_applied(&self, id: NodeId, offset: Offset) -> bool {
        self.progress
            .get(&id)
            .is_some_and(|it| it.metadata_offset >= offset)
    }

    /// Returns the lowest metadata offset among the active brokers, or `None` if one of them has not reported any
    /// yet. Without active brokers it is the maximum offset, as in Kafka.
    pub(super) fn lowest_active_offset(&self, state: &State) -> Option<Offset> {
        let brokers = state.brokers.iter();
        let active = brokers.filter(|(_, broker)| broker.is_active());
        let mut lowest = Offset(i64::MAX);
        for (id, _) in active {
            lowest = lowest.min(self.progress.get(&id)?.metadata_offset);
        }
        Some(lowest)
    }
}
