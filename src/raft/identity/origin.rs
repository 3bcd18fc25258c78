//! Gives a history its random id, and passes it on.
//!
//! One history must never get two ids, or its voters would refuse each other. So a leader draws one only if no voter
//! can have one: it has committed the first record of the log itself, or every other voter has said so in this epoch.
//! The second way serves quorums that were founded without an id, as by Java. A follower saves its leader's id before
//! it copies records.
//!
//! So the first batch of a history is copied before it has an id, and another history may have a batch with the same
//! offset and epoch. A follower without an id therefore also compares the timestamps of the two first batches.
//!
//! The only static voter needs no other voter to commit. So it begins a history of its own, also if it had one before.
//! Voters of that parent history may join it, unless they have written anything since.
//!
//! `kraftd recover` keeps the id of the chosen log, or makes one from its last record. It tells logs without ids apart
//! by their epochs and LeaderChange records (`log/lost_majority/histories.rs`), and the operator chooses.

use kraftd_protocol::{Offset, ReplicaKey, Uuid, schema::UnknownTaggedFields};
use rand::Rng;

use super::claim::Claim;
use crate::{
    Inbound, Raft,
    stored::{Origin, Parent},
};

impl Raft {
    pub(crate) fn claim(&self) -> Claim {
        Claim {
            node: self.options.node_id,
            origin: self.state.origin,
            parent: self.state.parent,
            end: self.log.end_id(),
            has_static_log: self.has_static_voters() && self.log.end > Offset(0),
            has_several_voters: self.voters().size() > 1,
            newer_logs: self.state.newer_logs.clone(),
            began_ms: self.began_ms(),
        }
    }

    fn began_ms(&self) -> Option<i64> {
        let has_first_batch = self.log.start.offset == Offset(0) && self.log.end > Offset(0);
        self.began_ms.filter(|_| has_first_batch)
    }

    /// Returns whether this log has no id, and another first batch than the leader's.
    pub(crate) fn began_elsewhere(&self, leader: Option<&Claim>) -> bool {
        let both = self.began_ms().zip(leader.and_then(|it| it.began_ms));
        self.state.origin == Origin::Unknown && both.is_some_and(|(own, other)| own != other)
    }

    /// Returns the tagged fields of the response to a request.
    pub(crate) fn claim_for(&self, inbound: Inbound) -> UnknownTaggedFields {
        match inbound.has_claim {
            true => self.claim().write(),
            false => Default::default(),
        }
    }

    pub(crate) fn has_run_alone(&self) -> bool {
        self.state.origin.is_alone()
    }

    /// Gives the only static voter a new id at its start, unless no other voter has its present one.
    pub(crate) fn begin_own_history_if_alone(&mut self) {
        if self.is_only_static_voter() && !self.has_run_alone() {
            let (id, end) = (
                self.state.origin.id().unwrap_or(Uuid::ZERO),
                self.log.end_id(),
            );
            self.state.parent = Some(Parent { id, end });
            self.state.origin = Origin::Alone(self.new_history_id());
            self.save_state();
        }
    }

    pub(super) fn is_only_static_voter(&self) -> bool {
        self.has_static_voters() && self.is_only_voter()
    }

    /// Lets a leader that has committed a record with its quorum save their common id.
    pub(crate) fn name_history_if_due(&mut self) {
        let origin = match self.state.origin {
            Origin::Shared(_) => None,
            _ if self.leader_high_watermark().is_none() => None,
            Origin::Alone(id) => (!self.is_only_static_voter()).then_some(Origin::Shared(id)),
            Origin::Unknown => self.agreed_history_id().map(Origin::Shared),
        };
        if let Some(origin) = origin {
            self.state.origin = origin;
            self.save_state();
        }
    }

    /// Returns an id that conflicts with that of no voter, if this leader can know one.
    fn agreed_history_id(&self) -> Option<Uuid> {
        let leader = self.role.as_leader()?;
        let told = &leader.fetchers.history_ids;
        let has_heard_all = leader
            .progress
            .voters()
            .all(|(id, _)| told.contains_key(&id));
        if leader.epoch_start > Offset(0) && !has_heard_all {
            return None;
        }
        let mut ids = told
            .values()
            .flatten()
            .filter(|_| leader.epoch_start > Offset(0));
        match ids.next() {
            Some(first) => ids.all(|id| id == first).then_some(*first),
            None => Some(self.new_history_id()),
        }
    }

    fn new_history_id(&self) -> Uuid {
        // A stream of its own keeps the id independent of the timeouts, which peers can observe.
        let mut rng = self.rng.clone();
        rng.set_stream(u64::MAX);
        Uuid::random(|bytes| rng.fill_bytes(bytes))
    }

    pub(super) fn note_history_id(&mut self, replica: ReplicaKey, claim: &Claim) {
        // The replica lists other voters, and may lead this history with them.
        if let Origin::Alone(id) = self.state.origin
            && claim.has_several_voters
            && self.is_leader()
        {
            self.state.origin = Origin::Shared(id);
            self.save_state();
        }
        if self.state.origin == Origin::Unknown
            && self.voters().has(replica)
            && let Some(fetchers) = self.fetchers_mut()
        {
            fetchers.history_ids.insert(replica.id, claim.origin.id());
        }
    }

    /// Saves what the leader says about the history that this node is about to copy.
    pub(crate) fn save_leaders_claim(&mut self, claim: Option<Claim>) {
        let (Some(claim), state) = (claim, &mut self.state) else {
            return;
        };
        let origin = claim.origin.id().map_or(state.origin, Origin::Shared);
        if (origin, claim.parent, &claim.newer_logs)
            != (state.origin, state.parent, &state.newer_logs)
        {
            (state.origin, state.parent, state.newer_logs) =
                (origin, claim.parent, claim.newer_logs);
            self.save_state();
        }
    }

    pub(super) fn stop_for_other_history(&mut self) {
        let cause = match self.has_run_alone() {
            true => {
                "this node has run as the only voter, and a majority of its present voters does not share that history"
            }
            false => {
                "a majority of the voters has another history than this node: two quorums were founded with one cluster id"
            }
        };
        self.fail(format!(
            "{cause}. Keep this directory. If the other voters have all your topics, start this \
             node with an empty directory. If not, stop all controllers, and run `kraftd recover \
             FILE` here with copies of their logs"
        ));
    }
}
