//! Reports a broker that fetches from a static quorum, but never registers.
//!
//! A Java broker follows any leader, but registers only with one whose id is in its `controller.quorum.voters`. With
//! other ids, it exits after a minute, and its log names no cause. An adoption changes the ids of all static voters.

use std::collections::BTreeMap;

use kraftd_base::{
    time::{Now, Time},
    words::joined,
};
use kraftd_protocol::{NodeId, hosts::host_port};
use kraftd_raft::VoterSet;

use super::Controller;

/// A broker registers before it loads its partitions, so this is ample.
const PATIENCE_MS: u64 = 10_000;
/// After this time without a Fetch, the next one is from a new process.
const SILENCE_MS: u64 = 3_000;
/// Further nodes are not reported.
const MAX_NODES: usize = 100;

#[derive(Default)]
pub(super) struct Unregistered(BTreeMap<NodeId, Fetches>);

struct Fetches {
    first: Time,
    last: Time,
}

impl Unregistered {
    /// Records a Fetch. Returns true once for each process, when it has fetched for too long.
    fn on_fetch(&mut self, id: NodeId, now: Time) -> bool {
        self.0.retain(|_, it| now.ms_since(it.last) < SILENCE_MS);
        if self.0.len() >= MAX_NODES && !self.0.contains_key(&id) {
            return false;
        }
        let (first, last) = (now, now);
        let fetches = self.0.entry(id).or_insert(Fetches { first, last });
        let previous = std::mem::replace(&mut fetches.last, now);
        previous.ms_since(fetches.first) < PATIENCE_MS && now.ms_since(fetches.first) >= PATIENCE_MS
    }
}

impl Controller {
    /// Must be called for each Fetch of an authorized sender.
    pub(super) fn warn_if_unregistered(&mut self, now: Now, id: NodeId) {
        let (voters, brokers) = (self.raft.voters(), &self.replayed.state().brokers);
        if let Some(active) = &mut self.active
            && self.raft.has_static_voters()
            && id.known().is_some()
            && voters.get(id).is_none()
            && !brokers.contains(id)
            && active.unregistered.on_fetch(id, now.time)
        {
            tracing::warn!(
                "Node {id} has fetched the metadata for {} s, but has not registered as a broker. If it is a broker, its \
                 file needs exactly these ids: controller.quorum.voters={}",
                PATIENCE_MS / 1000,
                setting(voters)
            );
        }
    }
}

fn setting(voters: &VoterSet) -> String {
    joined(voters.iter().filter_map(|(id, voter)| {
        let endpoint = voter.endpoints.first()?;
        Some(format!("{id}@{}", host_port(&endpoint.host, endpoint.port)))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_process_is_reported_once() {
        let mut nodes = Unregistered::default();
        let seconds = (0..30).chain(40..45).chain(50..70);
        let is_reported = |at: &u64| nodes.on_fetch(NodeId(7), Time::default().plus_ms(at * 1000));
        assert_eq!(Vec::from_iter(seconds.filter(is_reported)), [10, 60]);
    }
}
