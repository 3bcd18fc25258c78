//! Hashes the part of a voter's state that determines its further behaviour. Exact times and request ids are
//! left out, so that a search over all orders of events recognises states that it has already seen.

use std::hash::{Hash, Hasher};

use kraftd_base::time::Now;

use super::{Peer, Raft, RequestId, fetch::ReplicaFetch, identity::Fetchers, role::Role};

impl Raft {
    /// Returns whether this voter waits for the response of `peer` to this request. From any other response it
    /// learns only the epoch and the leader.
    pub fn awaits(&self, peer: Peer, id: RequestId) -> bool {
        self.requests.awaits(peer, id)
    }

    /// Hashes the state of this voter. Two voters with equal hashes behave alike from now on, as long as only
    /// expired timers fire.
    pub fn fingerprint(&self, now: Now, hasher: &mut impl Hasher) {
        // A new field does not compile until it is listed here.
        let Raft {
            options,
            history,
            rng: _,
            state,
            role: _,
            peer_epochs,
            log,
            durable_end,
            snapshots,
            installing,
            writing_chunk,
            high_watermark,
            committed_at_start,
            began_ms: _,
            leader_address,
            told_leader,
            requests,
            parked,
            leader_heard_at: _,
            next_early_election,
            early_elections: _,
            goes_last_until: _,
            failures,
            moved,
            may_have_topics,
            shutting_down,
            failed,
            reported: _,
            effects: _,
            checked: _,
        } = self;

        // Hash only whether a timer has expired. Its deadline would make almost all states differ.
        (state, log, durable_end, high_watermark, committed_at_start).hash(hasher);
        (snapshots, installing, writing_chunk).hash(hasher);
        (told_leader, shutting_down, failed, may_have_topics).hash(hasher);
        (*next_early_election > now.time).hash(hasher);
        (matches!(self.role, Role::Follower(_)) && self.leader_silent_at() > now.time).hash(hasher);
        peer_epochs.fingerprint(hasher);
        (history, options.directory_id).hash(hasher);
        self.fingerprint_role(now, hasher);

        // Addresses change only in a dynamic quorum.
        let is_dynamic = !self.has_static_voters();
        if is_dynamic {
            (leader_address, failures.any()).hash(hasher);
            moved.fingerprint(hasher);
        }
        let others = self.others().into_iter().map(Peer::Node);
        for peer in others.chain(self.bootstrap_servers()) {
            let is_ready = requests.ready_at(peer).map(|at| at <= now.time);
            (is_ready, is_dynamic && requests.is_failing(peer)).hash(hasher);
        }

        // Tokens and the order of arrival do not change what a waiting Fetch gets.
        let parked = parked.all().values().map(ReplicaFetch::position);
        let mut parked: Vec<_> = parked.collect();
        parked.sort_unstable();
        parked.hash(hasher);
    }

    fn fingerprint_role(&self, now: Now, hasher: &mut impl Hasher) {
        self.role.name().hash(hasher);
        match &self.role {
            Role::Unattached(_) => {}
            Role::Prospective(prospective) => {
                let yields = prospective.yield_until > now.time;
                let checks_leader = prospective.checks_leader;
                (yields, &prospective.rivals, prospective.lost, checks_leader).hash(hasher);
                (
                    &prospective.ballots,
                    &prospective.strangers,
                    prospective.download,
                )
                    .hash(hasher);
            }
            Role::Candidate(candidate) => candidate.ballots.hash(hasher),
            Role::Leader(leader) => {
                (leader.epoch_start, leader.progress.high_watermark()).hash(hasher);
                let Fetchers {
                    duplicate_ids,
                    history_ids,
                    suspects,
                } = &leader.fetchers;
                duplicate_ids.fingerprint(now, hasher);
                (history_ids, suspects).hash(hasher);
                leader.change.as_ref().map(|change| change.end).hash(hasher);
                for (id, replica) in leader.progress.voters() {
                    let was_told =
                        replica.last_fetch.is_some() || leader.last_begin_ack.contains_key(&id);
                    (id, replica.end, replica.told_high_watermark, was_told).hash(hasher);
                }
            }
            Role::Follower(follower) => {
                (
                    follower.early_election_at.is_some(),
                    follower.leader_has_answered,
                )
                    .hash(hasher);
                follower.leader_has_our_log.hash(hasher);
                (follower.lost, follower.told_high_watermark).hash(hasher);
                (follower.leader_end, follower.download).hash(hasher);
            }
            Role::Resigned(resigned) => (
                &resigned.unacked,
                &resigned.successors,
                resigned.has_restarted,
            )
                .hash(hasher),
        }
    }
}
