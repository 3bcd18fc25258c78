//! How far each broker has applied the metadata, and how far its controlled shutdown has come
//! (`BrokerHeartbeatManager`).

use std::collections::BTreeMap;

use kraftd_base::time::Time;
use kraftd_protocol::{NodeId, Offset, Uuid};

use super::Brokers;

/// When the other brokers have fetched the records of a controlled shutdown, they get this long to apply them: at
/// least, at most, and a millisecond more for this many partitions. Meanwhile the old leader tells clients the new ones
/// (KIP-951).
const GRACE_MS: (u64, u64) = (100, 800);
const PARTITIONS_PER_GRACE_MS: u64 = 5;

/// What the newest process of each broker has reported to this leader.
#[derive(Default)]
pub struct Progress {
    /// The offset of the newest record that each broker has applied.
    applied: BTreeMap<NodeId, Offset>,
    /// The log directories that have failed since each broker started.
    failed_directories: BTreeMap<NodeId, Vec<Uuid>>,
    shutdowns: BTreeMap<NodeId, Shutdown>,
}

#[derive(Clone, Copy, PartialEq)]
enum Shutdown {
    /// The broker has handed over its leaderships, and waits for the permission to stop.
    Waiting {
        /// The offset that all active brokers must reach first.
        offset: Offset,
        grace_ms: u64,
        /// When the broker may stop, even if the others have not reported that offset. Set when they have fetched it.
        grace_end: Option<Time>,
    },
    Permitted,
}

impl Progress {
    /// Records the offset in a heartbeat.
    pub fn on_applied(&mut self, id: NodeId, offset: Offset) {
        self.applied.insert(id, offset);
    }

    /// Records the failed directories in a heartbeat. A failed directory stays failed until the broker restarts.
    pub(super) fn on_failed_directories(&mut self, id: NodeId, directories: &[Uuid]) {
        if !directories.is_empty() {
            self.failed_directories.insert(id, directories.to_vec());
        }
    }

    pub(crate) fn has_failed(&self, id: NodeId, directory: Uuid) -> bool {
        self.failed_directories
            .get(&id)
            .is_some_and(|it| it.contains(&directory))
    }

    /// Whether a broker has reported that it applied the record at this offset.
    pub(crate) fn has_applied(&self, id: NodeId, offset: Offset) -> bool {
        self.applied.get(&id).is_some_and(|it| *it >= offset)
    }

    /// Returns the end of the records that a broker has reported as applied.
    pub fn applied_end(&self, id: NodeId) -> Offset {
        Offset(
            self.applied
                .get(&id)
                .map_or(0, |last| last.0.saturating_add(1)),
        )
    }

    /// Returns the lowest metadata offset among the active brokers, or `None` if one of them has not reported any
    /// yet. Without active brokers it is the maximum offset, as in Kafka.
    pub(super) fn lowest_active_offset(&self, brokers: &Brokers) -> Option<Offset> {
        let active = brokers.iter().filter(|(_, broker)| broker.is_active());
        let offsets = active.map(|(id, _)| self.applied.get(&id).copied());
        offsets.min().unwrap_or(Some(Offset(i64::MAX)))
    }

    /// Starts the controlled shutdown of a broker, whose records end at `offset` and change this many partitions. Later
    /// calls do not change the offset (KAFKA-14292).
    pub(crate) fn on_controlled_shutdown(&mut self, id: NodeId, offset: Offset, partitions: usize) {
        let grace_ms = GRACE_MS.0 + partitions as u64 / PARTITIONS_PER_GRACE_MS;
        self.shutdowns.entry(id).or_insert(Shutdown::Waiting {
            offset,
            grace_ms: grace_ms.min(GRACE_MS.1),
            grace_end: None,
        });
    }

    /// If the broker waits for its permission to stop, returns the offset that all active brokers must reach first.
    pub fn controlled_shutdown_offset(&self, id: NodeId) -> Option<Offset> {
        match self.shutdowns.get(&id)? {
            Shutdown::Waiting { offset, .. } => Some(*offset),
            Shutdown::Permitted => None,
        }
    }

    /// Records that all active brokers have fetched the records of a controlled shutdown. Returns when the broker may
    /// stop.
    pub fn on_shutdown_fetched(&mut self, id: NodeId, now: Time) -> Option<Time> {
        match self.shutdowns.get_mut(&id)? {
            Shutdown::Waiting {
                grace_ms,
                grace_end,
                ..
            } => Some(*grace_end.get_or_insert(now.plus_ms(*grace_ms))),
            Shutdown::Permitted => None,
        }
    }

    pub(super) fn has_grace_ended(&self, id: NodeId, now: Time) -> bool {
        let shutdown = self.shutdowns.get(&id);
        matches!(shutdown, Some(Shutdown::Waiting { grace_end: Some(end), .. }) if *end <= now)
    }

    pub(super) fn permit_stop(&mut self, id: NodeId) {
        self.shutdowns.insert(id, Shutdown::Permitted);
    }

    pub(super) fn may_stop(&self, id: NodeId) -> bool {
        self.shutdowns.get(&id) == Some(&Shutdown::Permitted)
    }

    /// Ends the controlled shutdown of a broker that is fenced although it did not ask for it.
    pub(super) fn on_fenced(&mut self, id: NodeId) {
        self.shutdowns.remove(&id);
    }

    pub fn forget(&mut self, id: NodeId) {
        self.applied.remove(&id);
        self.failed_directories.remove(&id);
        self.shutdowns.remove(&id);
    }
}
