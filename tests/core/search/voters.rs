//! An administrator changes the voters in the log.

use kraftd::{
    protocol::{
        NodeId,
        api::Request,
        messages::{
            add_raft_voter::{AddRaftVoterRequest, Listener},
            remove_raft_voter::RemoveRaftVoterRequest,
        },
    },
    raft::Raft,
};
use testing::voters::endpoint;

use crate::search::{quorum::Quorum, step::Step};

impl Quorum {
    /// Returns the changes that a leader may be asked for. A voter whose disk is lost is removed before any other
    /// change.
    pub fn changes(&self, leader: &Raft) -> Vec<Step> {
        let mut voters = leader.voters().keys();
        let lost = voters.find(|key| self.nodes[&key.id].key() != *key);
        let ids = self
            .nodes
            .keys()
            .filter(|id| lost.is_none_or(|it| it.id == **id));
        ids.map(|id| Step::AddOrRemove(leader.id(), *id)).collect()
    }

    pub fn add_or_remove(&mut self, leader: NodeId, id: NodeId) -> Result<usize, String> {
        let voters = self.nodes[&leader].raft.as_ref().map(Raft::voters);
        let address = endpoint(id);
        let request: Request = match voters.and_then(|voters| voters.key(id)) {
            Some(key) => RemoveRaftVoterRequest {
                voter_id: id,
                voter_directory_id: key.directory_id,
                ..Default::default()
            }
            .into(),
            None => AddRaftVoterRequest {
                voter_id: id,
                voter_directory_id: self.nodes[&id].key().directory_id,
                listeners: vec![Listener {
                    name: address.listener_name,
                    host: address.host,
                    port: address.port,
                    ..Default::default()
                }],
                ..Default::default()
            }
            .into(),
        };
        self.ask_from_outside(leader, request)
    }
}
