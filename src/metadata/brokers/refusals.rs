//! The brokers that the active controller has refused for their version, or as unprepared. The response to a
//! registration has no message, so `kraftd status` shows the reason.

use std::collections::BTreeMap;

use kraftd_base::time::Time;
use kraftd_protocol::NodeId;

/// A refused broker exits after a minute, and its service starts it again.
const REPORTED_MS: u64 = 300_000;
const MAX_BROKERS: usize = 20;

#[derive(Default)]
pub struct Refusals(BTreeMap<NodeId, (Time, String)>);

impl Refusals {
    pub(super) fn note(&mut self, id: NodeId, now: Time, reason: &str) {
        self.0
            .retain(|other, (at, _)| *other != id && now.ms_since(*at) < REPORTED_MS);
        if self.0.len() < MAX_BROKERS {
            self.0.insert(id, (now, reason.to_owned()));
        }
    }

    pub fn forget(&mut self, id: NodeId) {
        self.0.remove(&id);
    }

    pub fn recent(&self, now: Time) -> BTreeMap<NodeId, String> {
        let all = self.0.iter();
        let recent = all.filter(|(_, (at, _))| now.ms_since(*at) < REPORTED_MS);
        recent
            .map(|(id, (_, reason))| (*id, reason.clone()))
            .collect()
    }
}
