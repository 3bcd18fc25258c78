//! Quorums that keep their voters in the log (KIP-853). The administrator removes voters, and nodes lose their disks. A
//! node with a new disk is another replica. Both become voters again by themselves
//! (`controller.quorum.auto.join.enable`).

use std::ops::Range;

use kraftd::{
    protocol::{
        NodeId, ReplicaKey, Uuid, control_records::ControlRecord,
        messages::remove_raft_voter::RemoveRaftVoterRequest,
    },
    raft::{Raft, Token},
};
use rand::{RngExt, seq::IteratorRandom};
use testing::{
    memory_log::MemoryLog,
    voters::{endpoint, first_voters},
};

use crate::simulation::{
    assert_reached,
    coverage::Mark,
    crossing::Input,
    disks::{REPAIR_US, is_sound},
    nemesis::Fault,
    node::Node,
    plan::Plan,
    run_seeds, seeds,
    world::{Event, World},
};

const SEEDS: u64 = 30;
/// The time between two removals, in microseconds.
const REMOVE_EVERY_US: Range<u64> = 1_000_000..15_000_000;
/// No other request has this token. The administrator does not need the response.
const TOKEN: Token = Token(u64::MAX - 1);
/// The bootstrap servers have the ids from here downwards.
const FIRST_BOOTSTRAP_SERVER: i32 = -2;

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn voters_in_the_log_survive_every_seed() {
    let seeds = seeds(SEEDS);
    let test = "voters::voters_in_the_log_survive_every_seed";
    let coverage = run_seeds(test, seeds.clone(), |seed| {
        Plan::with_controllers(seed).with_voters_in_log().mixed()
    });
    let others = [Fault::Snapshot, Fault::Stranger, Fault::SwapDisks];
    assert_reached(&coverage, seeds, SEEDS, Mark::OF_VOTERS_IN_LOG, &others);
}

/// The leader writes a new address in answer to a vote, at any moment between the writes of administrators.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn voters_that_change_their_addresses_survive_every_seed() {
    let seeds = seeds(SEEDS);
    let test = "voters::voters_that_change_their_addresses_survive_every_seed";
    let coverage = run_seeds(test, seeds.clone(), Plan::with_new_addresses);
    let others = [Fault::Snapshot, Fault::Stranger, Fault::SwapDisks];
    assert_reached(&coverage, seeds, SEEDS, &[Mark::AddressChanged], &others);
}

impl Plan {
    pub fn with_new_addresses(seed: u64) -> Plan {
        Plan {
            new_addresses: true,
            ..Plan::with_controllers(seed).with_voters_in_log()
        }
    }

    /// Returns the plan with controllers that keep their voters in the log.
    pub fn with_voters_in_log(self) -> Plan {
        // Voters in the log follow candidates that they do not know, so strangers may change their state.
        let plan = self.with(Fault::Stranger, None);
        Plan {
            voters_in_log: true,
            old_node: false,
            ..plan.with(Fault::SwapDisks, None)
        }
    }
}

/// Returns the node that has this id as a bootstrap server.
pub fn bootstrap_server(id: NodeId) -> Option<NodeId> {
    (id.0 <= FIRST_BOOTSTRAP_SERVER).then_some(NodeId(FIRST_BOOTSTRAP_SERVER + 1 - id.0))
}

/// Returns the replica that a node is with its present disk.
fn present(node: &Node) -> ReplicaKey {
    let taken = node.disk.log.clone().recover().directory_id;
    ReplicaKey {
        id: node.id,
        directory_id: taken.unwrap_or(node.directory_id),
    }
}

/// Returns the newest voters that a node knows, committed or not.
fn newest_voters(node: &Node) -> Vec<ReplicaKey> {
    if let Some(raft) = node.raft() {
        return raft.voters().keys().collect();
    }
    let found = node.disk.log.clone().recover().voters;
    let newest = found.iter().rev().find_map(|(_, record)| match record {
        ControlRecord::KRaftVoters(record) => Some(&record.voters),
        _ => None,
    });
    let voters = newest.into_iter().flatten();
    voters
        .map(|voter| ReplicaKey {
            id: voter.voter_id,
            directory_id: voter.voter_directory_id,
        })
        .collect()
}

/// Whether the log of a node has another address for a voter than its first one.
fn has_new_address(node: &Node) -> bool {
    let records = node.disk.log.clone().recover().voters;
    records.iter().any(|(_, record)| {
        matches!(record, ControlRecord::KRaftVoters(record)
            if record.voters.iter().any(|it| it.endpoints[0].host != endpoint(it.voter_id).host))
    })
}

impl World {
    /// Formats the disks of the first voters.
    pub fn format_first_voters(&mut self) {
        let keys: Vec<ReplicaKey> = self.nodes.values().map(present).collect();
        let records = first_voters(keys.iter().copied());
        for key in keys {
            self.node(key.id).disk.log = MemoryLog::formatted(key, records.clone());
        }
        self.schedule_removal();
    }

    /// Returns a new disk, formatted with `--no-initial-controllers`.
    pub fn format_to_join(&mut self, id: NodeId) -> MemoryLog {
        let node = self.node(id);
        node.directory_id.0[0] = node.directory_id.0[0].wrapping_add(0x10);
        let directory_id = node.directory_id;
        MemoryLog::formatted(ReplicaKey { id, directory_id }, Vec::new())
    }

    /// Returns how many voters a node knows, and those of them that still have the disk with which they became voters.
    pub fn voters_of(&self, node: &Node) -> (usize, Vec<&Node>) {
        let nodes = self.nodes.values();
        if !self.plan.voters_in_log {
            return (self.nodes.len(), nodes.collect());
        }
        let voters = newest_voters(node);
        let is_voter = |node: &&Node| voters.contains(&present(node));
        (voters.len(), nodes.filter(is_voter).collect())
    }

    /// Whether every node knows that all nodes are voters with their present disks. Only then may a voter be removed or
    /// lose its disk, so that a majority of the others always has its disk.
    pub fn all_are_voters(&self) -> bool {
        let all: Vec<ReplicaKey> = self.nodes.values().map(present).collect();
        let knows = |node: &Node| {
            node.disk.log.saved_quorum_state().voters == all && newest_voters(node) == all
        };
        self.nodes.values().all(knows)
    }

    /// Notes with which directory id a node starts. Another replica has given no vote yet.
    pub fn note_replica(&mut self, id: NodeId, taken: Option<Uuid>) {
        let node = self.node(id);
        let now = Some(taken.unwrap_or(node.directory_id));
        let before = std::mem::replace(&mut node.started_as, now);
        if before.is_some() && before != now {
            self.coverage.reach(Mark::VoterReplaced);
            self.checker.forget_votes_of(id);
        }
        if self.plan.new_addresses && has_new_address(&self.nodes[&id]) {
            self.coverage.reach(Mark::AddressChanged);
        }
    }

    /// A node that has lost records ends when it learns that the voters are in the log. Its next start takes a new
    /// directory id. A static voter with a blank disk ends if its file does not list the voters.
    pub fn restart_after_failure(&mut self, id: NodeId, reason: &str) {
        let is_expected = match self.nodes[&id].lacks_voters {
            true => reason.contains("Copy controller.quorum.voters"),
            false => self.plan.voters_in_log && reason.contains("give it a new directory id"),
        };
        assert!(is_expected, "node {id} gave up: {reason}");
        self.kill(id);
        self.after(REPAIR_US, Event::Start(id));
    }

    fn schedule_removal(&mut self) {
        let us = self.rng.random_range(REMOVE_EVERY_US);
        self.after(us, Event::RemoveVoter);
    }

    /// The administrator removes a voter, which may be the leader.
    pub fn remove_voter(&mut self) {
        if self.healed {
            return;
        }
        self.schedule_removal();
        let now = self.now;
        let is_free = |node: &Node| !node.is_stalled(now) && node.busy_until <= now;
        let leads = |node: &&Node| is_free(node) && node.raft().is_some_and(Raft::is_leader);
        let leader = self
            .nodes
            .values()
            .find(leads)
            .map(|node| (node.id, node.life));
        // A node whose disk cannot be read is still among the voters, but the other two would need it.
        let may_remove = || self.all_are_voters() && self.nodes.values().all(is_sound);
        let Some((leader, life)) = leader.filter(|_| self.nodes.len() > 1 && may_remove()) else {
            return;
        };
        let voters = newest_voters(&self.nodes[&leader]).into_iter();
        let voter = voters.choose(&mut self.rng).expect("a leader has voters");
        // The others would draw a second id. raft/identity/judge.rs states this limit.
        let has_history_id = |id| {
            self.nodes[&id]
                .disk
                .log
                .saved_quorum_state()
                .origin
                .id()
                .is_some()
        };
        if has_history_id(voter.id) && !has_history_id(leader) {
            return self.coverage.reach(Mark::VoterKeptForHistoryId);
        }
        let request = RemoveRaftVoterRequest {
            cluster_id: None,
            voter_id: voter.id,
            voter_directory_id: voter.directory_id,
            ..Default::default()
        };
        let size = |world: &World| world.nodes[&leader].raft().map(|raft| raft.voters().size());
        let before = size(self);
        self.give(
            leader,
            life,
            Input::Request("RemoveRaftVoter"),
            |core, now| {
                core.on_request(now, now.time, TOKEN, 0, request.into());
            },
        );
        if size(self) < before {
            self.coverage.reach(Mark::VoterRemoved);
        }
    }
}
