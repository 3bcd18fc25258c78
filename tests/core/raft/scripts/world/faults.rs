//! The faults of a script: broken connections, crashes, and disks that are replaced or damaged.

use kraftd::{
    driver::Disk,
    protocol::{NodeId, ReplicaKey},
    raft::{RequestId, SendError},
    time::Time,
};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use testing::{
    memory_log::{Damage, MemoryLog},
    voters::first_voters,
};

use super::{World, load, without_unsynced};
use crate::raft::scripts::messages::{Content, Message, Step};

impl World {
    fn fail_requests(&mut self, peer: NodeId, id: NodeId, error: SendError) {
        let pending = self.node(id).pending.iter();
        let broken: Vec<RequestId> = pending
            .filter(|(_, (to, _))| *to == peer)
            .map(|(request, _)| *request)
            .collect();
        for request in broken {
            self.node(id).pending.remove(&request);
            let outcome = Err(error);
            self.with(id, |raft, now| {
                raft.on_response(now, peer.into(), request, outcome)
            });
        }
    }

    pub fn disconnect(&mut self, peer: NodeId, id: NodeId) {
        self.fail_requests(peer, id, SendError::Disconnected);
        self.with(id, |raft, now| raft.on_disconnect(now, peer));
    }

    /// Closes the connection of a node to a peer, and refuses its next one, as a firewall does.
    pub fn reject(&mut self, peer: NodeId, id: NodeId) {
        self.disconnect(peer, id);
        self.fail_requests(peer, id, SendError::Refused);
    }

    fn stop(&mut self, id: NodeId) {
        // Its connections are gone, and the answers with them. The next process uses the same request ids again.
        let stays =
            |message: &Message| message.to != id || matches!(message.content, Content::Request(_));
        self.waiting.retain(stays);
        self.late.retain(stays);
        self.next.retain(|step| match step {
            Step::Message(message) => stays(message),
            Step::Sync(_) => true,
        });
        let node = self.node(id);
        node.raft = None;
        node.disk = Disk::new(std::mem::take(&mut node.disk.log), load, Time(0));
        node.askers.clear();
        node.pending.clear();
        node.ahead_us = 0;
        node.stalls = false;
        node.saves_until = None;
        node.inbox.clear();
        node.installing = None;
    }

    pub fn kill(&mut self, id: NodeId) {
        self.stop(id);
        let others: Vec<NodeId> = self
            .nodes
            .keys()
            .copied()
            .filter(|other| *other != id)
            .collect();
        for other in others {
            self.disconnect(id, other);
        }
    }

    pub fn cut_power(&mut self, id: NodeId) {
        self.stop(id);
        let node = self.node(id);
        node.dark = true;
        node.disk.log = without_unsynced(&node.disk.log);
    }

    /// Gives a node that is down a blank disk. If it `joins`, its configuration no longer lists the voters.
    pub fn replace_disk(&mut self, id: NodeId, joins: bool) {
        let node = self.node(id);
        assert!(node.raft.is_none(), "{id} is down");
        node.joins |= joins;
        if node.joins {
            self.renew_directory_id(id);
        }
        let node = self.node(id);
        let directory_id = node.directory_id;
        node.disk.log = MemoryLog::formatted(ReplicaKey { id, directory_id }, Vec::new());
    }

    /// Gives a node that is down a disk that `format --standalone` has written.
    pub fn format_standalone(&mut self, id: NodeId) {
        self.replace_disk(id, true);
        let own = self.replica_of(id);
        self.node(id).disk.log = MemoryLog::formatted(own, first_voters([own]));
    }

    /// Gives a node the new directory id that `format` has chosen for its disk.
    pub fn renew_directory_id(&mut self, id: NodeId) {
        self.node(id).directory_id.0[0] += 0x10;
    }

    /// From its next start on, the node's configuration has `via` as bootstrap server, and does not list the voters.
    pub fn reconfigure(&mut self, id: NodeId, via: NodeId) {
        self.node(id).joins = true;
        self.set_bootstrap_servers(id, vec![via]);
    }

    /// Damages the disk of a node that is down. Seeds differ in the place.
    pub fn damage(&mut self, id: NodeId, damage: Damage, seed: u64) {
        let log = &mut self.node(id).disk.log;
        log.damage(damage, &mut ChaCha8Rng::seed_from_u64(seed));
    }

    /// Flips a bit of the last batch.
    pub fn rot_last(&mut self, id: NodeId) {
        let node = self.node(id);
        let last = node.disk.log.batches().last().expect("a batch");
        let end = last.base_offset();
        let rotten = |seed| {
            let mut log = node.disk.log.clone();
            log.damage(Damage::Rot, &mut ChaCha8Rng::seed_from_u64(seed));
            let found = log.clone().recover();
            (found.end == end).then_some(log)
        };
        node.disk.log = (0..1000).find_map(rotten).expect("some seed");
    }
}
