//! What an administrator does with the voters, in the order that docs/VOTERS.md asks for.

use kraftd::{
    protocol::{NodeId, ReplicaKey},
    raft::{Raft, majority},
    stored::Standing,
};
use rand::RngExt;

use super::{
    super::world::{FETCH_TIMEOUT_MS, World},
    history::History,
    runs,
};

/// No node joins beyond this number.
const MOST_NODES: usize = 6;

impl History {
    /// Moves static voters into the log. If they are there, changes them or the configuration of a node.
    pub fn change_voters(&mut self) {
        let Some(leader) = self.newest_leader() else {
            return;
        };
        if self.world.raft(leader).is_some_and(Raft::has_static_voters) {
            return self.move_voters_into_log(leader);
        }
        match self.rng.random_range(0..4) {
            0 => self.replace_configuration(),
            1 => self.join(leader),
            2 => self.add_voter(leader),
            _ => self.remove_voter(leader),
        }
    }

    fn move_voters_into_log(&mut self, leader: NodeId) {
        // Kafka 3.9 cannot read voters in the log.
        if !self.may_upgrade || !self.world.old.is_empty() {
            return;
        }
        let now = self.world.now(leader);
        let raft = self.world.raft(leader);
        if raft.is_some_and(|raft| raft.voters_for_log(now).is_ok()) {
            self.play(&format!("upgrade {leader}"));
        }
    }

    /// Restarts a node with a configuration that no longer lists the voters.
    fn replace_configuration(&mut self) {
        // A node that does not know the voters from its log depends on its only bootstrap server. Two such nodes may
        // have each other's address.
        let can_do_without = |world: &World, id| {
            let knows_voters = |raft: &Raft| raft.kraft_version() > 0;
            !world.nodes[&id].joins && world.raft(id).is_some_and(knows_voters)
        };
        if self.invariants.has_voters_in_log()
            && let Some(id) = self.any(can_do_without)
            && let Some(other) = self.any(|_, other| other != id)
        {
            self.play(&format!("reconfigure {id} via={other}"));
            self.play(&format!("kill {id}"));
            self.play(&format!("restart {id}"));
        }
    }

    pub fn join(&mut self, leader: NodeId) {
        let nodes = self.world.nodes.len();
        if nodes < MOST_NODES && !self.are_voters_listed() {
            self.play(&format!("join {} via={leader}", nodes + 1));
        }
    }

    /// Adds a node that runs and is no voter. It may have been one before it lost its disk.
    pub fn add_voter(&mut self, leader: NodeId) {
        let voters = self.voters(leader);
        let is_new =
            |world: &World, id| runs(world, id) && voters.iter().all(|voter| voter.id != id);
        if let Some(id) = self.any(is_new) {
            self.play(&format!("add {id} leader={leader}"));
        }
    }

    /// Removes a voter that has lost its disk, or else any voter.
    pub fn remove_voter(&mut self, leader: NodeId) {
        let voters = self.voters(leader);
        let is_lost = |world: &World, id| {
            let voter = voters.iter().find(|voter| voter.id == id);
            voter.is_some_and(|voter| *voter != world.replica_of(id))
        };
        // The leader refuses a removal that depends on a voter with lost records, but it needs a fetch timeout to
        // notice the loss.
        let is_noticed = self.world.time.ms_since(self.last_loss) >= FETCH_TIMEOUT_MS;
        let is_there = |world: &World, voter: ReplicaKey| {
            let found = world.nodes[&voter.id].disk.log.clone().recover();
            let is_sound = found.quorum_state.standing == Standing::Sound;
            voter == world.replica_of(voter.id) && (is_sound || is_noticed)
        };
        // Those that stay must be able to commit.
        let can_leave = |world: &World, id| {
            let rest = voters.iter().filter(|voter| voter.id != id);
            let rest: Vec<&ReplicaKey> = rest.collect();
            let there = rest.iter().filter(|voter| is_there(world, ***voter));
            (1..voters.len()).contains(&rest.len()) && there.count() >= majority(rest.len())
        };
        let lost = self.any(is_lost);
        let id = match self.are_voters_listed() {
            true => lost,
            false => lost.or_else(|| self.any(can_leave)),
        };
        if let Some(id) = id {
            self.play(&format!("remove {id} leader={leader}"));
        }
    }

    /// Returns whether a configuration still lists the voters. Such a node would not follow a new voter, so none is
    /// added before all have been replaced.
    pub fn are_voters_listed(&self) -> bool {
        self.world.nodes.values().any(|node| !node.joins)
    }

    pub fn voters(&self, leader: NodeId) -> Vec<ReplicaKey> {
        let raft = self.world.raft(leader);
        raft.map_or(Vec::new(), |raft| raft.voters().keys().collect())
    }
}
