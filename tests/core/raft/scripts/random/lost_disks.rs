//! Lost disks: which loss the quorum must survive now, and how the disk is lost.

use kraftd::{
    protocol::{NodeId, Offset, ReplicaKey},
    raft::majority,
    stored::Standing,
};
use rand::{RngExt, seq::IndexedRandom};

use super::{
    super::world::{World, without_unsynced},
    history::History,
    invariants::voters_in_log,
    is_down,
};

const DAMAGES: [&str; 6] = [
    "rot",
    "rot",
    "misdirected",
    "tail-lost",
    "cut-undone",
    "voter-state-lost",
];

impl History {
    /// Replaces or damages the disk of a node that is down, if the quorum must survive that now.
    pub fn lose_disk(&mut self) {
        let Some(first_end) = self.invariants.first_committed_end() else {
            return;
        };
        let may_lose =
            |world: &World, id| is_down(world, id) && must_survive_loss(world, id, first_end);
        let Some(id) = self.any(may_lose) else { return };
        // A simulated disk counts the new directory ids that its node takes. On another disk, the node would take the
        // same ones again, and not be another replica.
        let node = &self.world.nodes[&id];
        let has_taken_id = self.world.directory_of(id) != node.directory_id;
        let line = match has_taken_id || self.rng.random() {
            true => self.damage_disk(id),
            false => self.replace_disk(id),
        };
        self.last_loss = self.world.time;
        self.play(&line);
    }

    /// Gives a new disk to a node that does not start, as its error message advises. The node has lost records, and its
    /// saved voters say that it may be one of two.
    pub fn replace_refused_disk(&mut self, id: NodeId) {
        let via = self.any(|_, other| other != id).expect("another node");
        self.play(&format!("replace-disk {id} joins=1 via={via}"));
        self.play(&format!("restart {id}"));
    }

    fn damage_disk(&mut self, id: NodeId) -> String {
        let damage = DAMAGES.choose(&mut self.rng).expect("a kind of damage");
        let seed: u16 = self.rng.random();
        format!("damage {id} {damage} {seed}")
    }

    fn replace_disk(&mut self, id: NodeId) -> String {
        let lists_voters = !self.world.nodes[&id].joins;
        // A node cannot join a static quorum.
        let may_join = self.invariants.has_voters_in_log() && self.rng.random();
        if (!lists_voters || may_join)
            && let Some(other) = self.any(|_, other| other != id)
        {
            return format!("replace-disk {id} joins=1 via={other}");
        }
        // `format` chooses a new directory id, but `meta.properties` may also come from a backup.
        let new_id = ["", " new-id=1"].choose(&mut self.rng).expect("a choice");
        format!("replace-disk {id}{new_id}")
    }
}

/// Returns whether the quorum must survive that this node loses its disk. `first_end` is the end of the first committed
/// record.
fn must_survive_loss(world: &World, victim: NodeId, first_end: Offset) -> bool {
    // A node that has lost records may vote again when it has copied them. Without any record it could found a new
    // quorum with a blank node.
    let has_records = |id: NodeId| {
        let mut log = world.nodes[&id].disk.log.clone();
        log.synced_end() >= first_end && log.recover().quorum_state.standing == Standing::Sound
    };
    // Static voters recover in place, and need the others for that. So they must lose one disk at a time.
    let has_static_voters = world.nodes.values().any(|node| !node.joins);
    if has_static_voters && !world.nodes.keys().all(|id| has_records(*id)) {
        return false;
    }
    // A voter in the log that loses its disk is another replica from then on, and the old one counts as down. So each
    // log must still name a majority of voters that have their disks, also after a power cut.
    let is_there = |key: &&ReplicaKey| {
        key.id != victim && **key == world.replica_of(key.id) && has_records(key.id)
    };
    let logs = world.nodes.values().map(|node| &node.disk.log);
    let mut logs = logs.flat_map(|log| [log.clone(), without_unsynced(log)]);
    logs.all(|mut log| {
        let voters = voters_in_log(&log.recover());
        voters.is_empty() || voters.iter().filter(is_there).count() >= majority(voters.len())
    })
}
