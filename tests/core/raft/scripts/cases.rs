//! Rare situations that once showed a bug. The test of each asserts that it still occurs.

use kraftd::protocol::{NodeId, ReplicaKey, api::Request};

use super::world::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Case {
    /// A leader is about to add a replica that has lost records.
    DamagedReplicaIsInvited,
    /// A voter has taken a new directory id, and fetches from a deposed leader whose voters are still static.
    NewReplicaFollowsStaticLeader,
}

impl Case {
    /// Returns the case that the arrival of this request is, if any.
    pub fn of(world: &World, from: NodeId, to: NodeId, request: &Request) -> Option<Case> {
        let (sender, receiver) = (world.raft(from)?, world.raft(to)?);
        if let Request::BeginQuorumEpoch(begin) = request {
            let invited = begin.topics.first()?.partitions.first()?.voter_directory_id;
            let is_invited = invited == world.directory_of(to) && sender.voters().key(to).is_none();
            let is_damaged = receiver.amnesia().is_some() && !receiver.is_voter();
            return (is_invited && is_damaged).then_some(Case::DamagedReplicaIsInvited);
        }

        let is_former_disk = |key: &ReplicaKey| key.id == from && *key != world.replica_of(from);
        let follows = matches!(request, Request::Fetch(_))
            && receiver.is_leader()
            && receiver.has_static_voters()
            && receiver.epoch() == sender.epoch();
        let is_new =
            sender.kraft_version() == 0 && sender.quorum_state().voters.iter().any(is_former_disk);
        (follows && is_new).then_some(Case::NewReplicaFollowsStaticLeader)
    }
}
