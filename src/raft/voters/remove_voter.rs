//! Answers RemoveRaftVoter requests (KIP-853). The order of the checks is Kafka's
//! (`KafkaRaftClient.handleRemoveVoterRequest`, `RemoveVoterHandler`).

use kraftd_base::time::Now;
use kraftd_protocol::{
    ErrorCode, NodeId, ReplicaKey, api::ApiKey, messages::remove_raft_voter::RemoveRaftVoterRequest,
};

use super::{
    VoterSet,
    change::{Asker, Refusal, java_key},
};
use crate::{Raft, Token, progress::Replica};

impl Raft {
    pub(crate) fn on_remove_voter(
        &mut self,
        now: Now,
        token: Token,
        request: &RemoveRaftVoterRequest,
    ) {
        let asker = Asker {
            token,
            api: ApiKey::REMOVE_RAFT_VOTER,
            when_committed: true,
        };
        if let Err(refusal) = self.remove_voter(now, asker, request) {
            self.answer_change(asker, Err(refusal));
        }
    }

    fn remove_voter(
        &mut self,
        now: Now,
        asker: Asker,
        request: &RemoveRaftVoterRequest,
    ) -> Result<(), Refusal> {
        let key = ReplicaKey {
            id: request.voter_id,
            directory_id: request.voter_directory_id,
        };
        self.check_change_request("Remove", request.cluster_id.as_deref(), key)?;
        let voters = self.changeable_voters("removing")?;
        if voters.key(key.id) != Some(key) || voters.size() == 1 {
            let keys: Vec<String> = voters.keys().map(java_key).collect();
            let message = format!(
                "Cannot remove voter {} from the set of voters [{}]",
                java_key(key),
                keys.join(", ")
            );
            return Err((ErrorCode::VOTER_NOT_FOUND, message));
        }
        let rest = voters.without(key.id);
        if !self.is_followed_by(now, &rest) {
            let message = format!(
                "Cannot remove voter {} while no majority of the remaining voters is caught up with this leader",
                java_key(key)
            );
            return Err((ErrorCode::REQUEST_TIMED_OUT, message));
        }
        self.begin_change(now, asker, None);
        self.set_next_voters(rest);
        Ok(())
    }

    /// Whether these voters could commit the change. One that has lost records does not acknowledge any, and would
    /// never do so again if it learned that the voters have changed.
    fn is_followed_by(&self, now: Now, voters: &VoterSet) -> bool {
        let Some(leader) = self.role.as_leader() else {
            return false;
        };
        let follows = |(id, replica): &(NodeId, &Replica)| {
            replica.has_kept_up(now, self.options.fetch_timeout_ms) && voters.contains(*id)
        };
        let followers = leader.progress.voters().filter(follows).count();
        let own = usize::from(voters.has(self.own_key()));
        followers + own >= voters.majority()
    }
}
