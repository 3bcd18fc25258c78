//! Invariants of a single node, checked after every input, also in release builds. A voter that violates one
//! stops before it can do further damage. The simulator checks the invariants between nodes.

use kraftd_protocol::Offset;

use super::{Raft, role::Role};
use crate::stored::QuorumState;

/// The state after the previous input.
#[derive(Clone, Debug, Default)]
pub(super) struct PreviousState {
    state: QuorumState,
    high_watermark: Option<Offset>,
}

impl Raft {
    pub(super) fn check_invariants(&mut self) {
        let own = self.options.node_id;
        let leader = self.state.leader;
        match &self.role {
            Role::Unattached(_) | Role::Candidate(_) => assert_eq!(leader, None),
            Role::Prospective(_) => {}
            Role::Follower(_) => assert!(leader.is_some() && leader != Some(own)),
            Role::Leader(_) | Role::Resigned(_) => assert_eq!(leader, Some(own)),
        }
        if let Role::Candidate(_) | Role::Leader(_) = self.role {
            let voted = self.state.voted.map(|voted| voted.id);
            assert_eq!(voted, Some(own), "a candidate votes for itself");
            assert!(self.may_vote(), "an amnesiac is no candidate");
        }
        assert!(
            self.parked.all().is_empty() || self.is_leader(),
            "only a leader has parked fetches"
        );

        assert!(self.log.start.offset <= self.log.end);
        assert!(
            self.durable_end <= self.log.end,
            "what is on disk was appended"
        );
        assert!(
            self.log.last_epoch() <= self.state.epoch,
            "no record has a future epoch"
        );
        let committed = self.high_watermark.unwrap_or(Offset(0));
        assert!(
            committed <= self.log.end,
            "committed records are in the log"
        );

        if self.is_blank() {
            assert_eq!(self.log.end, Offset(0), "a voter with records is not blank");
        }

        let before = &self.checked;
        assert!(
            self.high_watermark >= before.high_watermark,
            "the high watermark never falls"
        );
        assert!(
            self.state.epoch >= before.state.epoch,
            "epochs never go back"
        );
        if self.state.epoch == before.state.epoch {
            let kept = before.state.voted.is_none() || before.state.voted == self.state.voted;
            assert!(kept, "a vote is given once in an epoch");
            let kept = before.state.leader.is_none() || before.state.leader == self.state.leader;
            assert!(kept, "an epoch has one leader");
        }
        self.checked = PreviousState {
            state: self.state.clone(),
            high_watermark: self.high_watermark,
        };
    }
}
