//! Finds the leader for a node that no leader tells about itself, since it is not a voter or does not know the voters.
//! It sends a Fetch to one node after the other. Each answers with the leader that it knows.

use kraftd_base::time::{Now, Time};
use kraftd_protocol::NodeId;

use super::{Peer, Purpose, Raft, role::Role};

impl Raft {
    /// Sends a Fetch to the next node that may know the leader.
    pub(super) fn seek_leader(&mut self, now: Now) {
        let due = self.next_search().filter(|(_, at)| *at <= now.time);
        if let Some((peer, _)) = due {
            // Without a node id, the request acknowledges nothing.
            let request = self.fetch_request(NodeId::NONE, self.log.end_id(), 0);
            self.send(peer, Purpose::FindLeader, request);
        }
    }

    pub(super) fn next_search_at(&self) -> Option<Time> {
        self.next_search().map(|(_, at)| at)
    }

    /// Returns the next node to ask, and when. Asks one at a time. A node that could not help is asked again after the
    /// others, because it has a longer backoff.
    fn next_search(&self) -> Option<(Peer, Time)> {
        if !self.seeks_leader() {
            return None;
        }
        let leader = self.state.leader;
        let others = self
            .others()
            .into_iter()
            .filter(|peer| Some(*peer) != leader);
        let peers: Vec<Peer> = self
            .bootstrap_servers()
            .chain(others.map(Peer::Node))
            .collect();
        let ready = peers
            .into_iter()
            .map(|peer| Some((self.requests.ready_at(peer)?, peer)));
        let ready: Vec<(Time, Peer)> = match self.looks_for_older_quorum() {
            // It has no time to wait for a node that is down.
            true => ready.flatten().collect(),
            false => ready.collect::<Option<_>>()?,
        };
        let (at, peer) = ready.into_iter().min_by_key(|(at, _)| *at)?;
        Some((peer, at))
    }

    fn seeks_leader(&self) -> bool {
        if self.is_told_about_leaders() || self.installing.is_some() {
            return false;
        }
        match &self.role {
            Role::Unattached(_) => true,
            Role::Follower(follower) => {
                let leader = self.state.leader;
                let is_failing = leader.is_some_and(|leader| self.requests.is_failing(leader));
                follower.lost.is_some() || is_failing
            }
            Role::Resigned(_) => !self.may_stand(),
            Role::Leader(_) => self.looks_for_older_quorum(),
            Role::Prospective(_) | Role::Candidate(_) => false,
        }
    }

    /// Returns whether each new leader tells this node about itself. Leaders do so in a static quorum. But a voter that
    /// has lost its records may not know that the voters are in the log now, and that it is no voter any more. It
    /// notices no election when every other voter has answered its questions ([`super::amnesia`]).
    fn is_told_about_leaders(&self) -> bool {
        let still_asks = || !self.recovery().unheard.is_empty();
        self.has_static_voters()
            && !self.would_pass_for_static_voter()
            && (self.may_vote() || still_asks())
    }
}
