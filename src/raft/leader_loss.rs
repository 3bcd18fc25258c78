//! When a follower gives up its leader. An election needs one of these reasons:
//!
//! - The leader has resigned, or the node at its address says that it does not lead.
//! - Its port refuses a new connection. Its process has ended, unless a firewall rejects this voter.
//! - No complete response to a Fetch has arrived for `controller.quorum.fetch.timeout.ms`. Brokers drop a late
//!   response, too, so waiting longer would commit records that they cannot fetch. Answers to other requests do not
//!   count. The timeout does not run while the follower waits for its own disk, and it is extended by the time for
//!   which a request about the follower's membership has held up the Fetch.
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

    /// Restarts the fetch timeout when the disk has finished. Until then, the leader had no Fetch to answer.
    pub(super) fn on_response_stored(&mut self, now: Now) {
        self.on_leader_heard(now);
    }

    /// Extends the fetch timeout by the round trip of a request about this node's membership. The next Fetch had to
    /// wait for it. The timeout does not restart, because a repeated request would then keep a leader that can send
    /// only small responses.
    pub(super) fn discount_membership_request(&mut self, now: Now) {
        if let Role::Follower(follower) = &mut self.role {
            let began = follower.membership_requested_at.max(self.leader_heard_at);
            let took_ms = now.time.ms_since(began);
            follower.leader_times_out_at = follower.leader_times_out_at.plus_ms(took_ms);
            self.leader_heard_at = self.leader_heard_at.plus_ms(took_ms);
        }
    }

    /// Returns whether this is a follower that has a reason to doubt its leader.
    pub(super) fn misses_leader(&self, now: Now) -> bool {
        let is_silent = self.is_leader_silent(now);
        matches!(&self.role, Role::Follower(it) if it.lost.is_some() || is_silent)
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

    pub(super) fn is_leader_silent(&self, now: Now) -> bool {
        now.time >= self.leader_silent_at() && !self.waits_for_disk()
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
            // This voter is too far behind to win.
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
