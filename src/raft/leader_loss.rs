//! When a follower gives up its leader. An election needs one of these reasons:
//!
//! - The leader has resigned, or the node at its address says that it does not lead.
//! - Its port refuses a new connection. Its process has ended, unless a firewall rejects this voter.
//! - Nothing has arrived from it for `controller.quorum.fetch.timeout.ms`.
//!
//! A broken connection is no reason, because firewalls and proxies reset the connections of healthy leaders. The
//! follower then *checks* the leader: it asks for its pre-vote on a new connection. It asks the other voters at the
//! same time, so that the check adds no round trip to the replacement of a dead leader.

use kraftd_base::time::{Now, Time};
use kraftd_protocol::NodeId;

use super::{
    Raft, SendError,
    requests::pause_ms,
    role::{LeaderLoss, Role},
};

impl Raft {
    /// Handles a connection to `peer` that has broken. If the peer is the leader, this node checks it.
    pub fn on_disconnect(&mut self, now: Now, peer: NodeId) {
        if self.state.leader == Some(peer) {
            self.on_leader_lost(now, LeaderLoss::Disconnected);
        }
        self.after_input(now);
    }

    /// Checks a silent leader, like [`Raft::on_disconnect`].
    #[deprecated(note = "the fetch timeout decides when a leader is silent")]
    pub fn on_silence(&mut self, now: Now, peer: NodeId) {
        self.on_disconnect(now, peer);
    }

    /// Takes note that a further part of a response has arrived from `peer`. On a slow link, the whole response may
    /// take longer than the fetch timeout, although the leader is not silent.
    pub fn on_partial_response(&mut self, now: Now, peer: NodeId) {
        if self.state.leader == Some(peer) {
            self.on_leader_heard(now);
        }
        self.after_input(now);
    }

    /// Restarts the fetch timeout.
    pub(super) fn on_leader_heard(&mut self, now: Now) {
        self.leader_heard_at = now.time;
        if let Role::Follower(follower) = &mut self.role {
            follower.leader_times_out_at = now.time.plus_ms(self.options.fetch_timeout_ms);
        }
    }

    /// Returns from when on the leader's silence justifies an election. A failed round of pre-votes does not change it.
    pub(super) fn leader_silent_at(&self) -> Time {
        self.leader_heard_at.plus_ms(self.options.fetch_timeout_ms)
    }

    /// Handles a request to the leader that has got no response.
    pub(super) fn on_leader_unreachable(&mut self, now: Now, error: SendError) {
        match (error, &mut self.role) {
            (SendError::Refused, Role::Prospective(prospective)) => {
                prospective.checks_leader = false;
            }
            (SendError::Refused | SendError::Disconnected, _) => {
                self.on_leader_lost(now, LeaderLoss::Disconnected);
            }
            (SendError::TimedOut | SendError::UnsupportedVersion, _) => {}
        }
    }

    /// Schedules a round of pre-votes because the leader may be gone, or says that it no longer leads. The first such
    /// round starts at once. Further ones are delayed more and more until a leader answers again.
    pub(super) fn on_leader_lost(&mut self, now: Now, lost: LeaderLoss) {
        let Role::Follower(follower) = &mut self.role else {
            return;
        };
        if !matches!(follower.lost, Some(LeaderLoss::Resigned { .. })) {
            follower.lost = Some(lost);
        }
        let first_ms = self.options.retry_backoff_ms;
        let max_ms = self.options.election_timeout_ms;
        let wait_ms = match lost {
            // This voter is too far behind to win, and a change of its role would restart the download.
            LeaderLoss::Disconnected if follower.download.is_some() => return,
            LeaderLoss::Disconnected => 0,
            // A resigning leader names its successors in its next message. If all voters stood for election before
            // that arrives, they could split the vote.
            LeaderLoss::Resigned { .. } => first_ms,
        };
        if follower.early_election_at.is_none() {
            follower.early_election_at =
                Some(now.time.plus_ms(wait_ms).max(self.next_early_election));
            let pause = pause_ms(self.early_elections, first_ms, max_ms);
            self.next_early_election = now.time.max(self.next_early_election).plus_ms(pause);
            self.early_elections += 1;
        }
    }
}
