//! Voters in the log that start at another address than the log has for them.
//!
//! Only a leader changes an address in the log. So if most voters have moved, they must find each other without it.
//! After a failed election or round of pre-votes, a voter asks each bootstrap server for the pre-vote of a voter that
//! has not answered. The request names the directory of that voter, so only it can accept the request. It is then
//! addressed there. A candidate keeps asking: the majority that granted its pre-votes may include a rival.
//!
//! A voter at a new address may also be a copy of a volume, whose acknowledgements would count as those of the
//! original. So it first sends such a request for itself to the address in the log, and stops if it is accepted.

use std::{
    collections::BTreeMap,
    hash::{Hash, Hasher},
};

use kraftd_base::time::{Now, Time};
use kraftd_protocol::{
    Epoch, ErrorCode, NodeId, Offset, OffsetAndEpoch, quorum_answer::PartitionResult,
};

use crate::{Endpoint, Peer, Purpose, Raft};

/// What a node knows about addresses that are not in the log.
#[derive(Clone, Debug, Default)]
pub(crate) struct Moved {
    /// The voter for whose pre-vote each bootstrap server was last asked.
    asked: BTreeMap<Peer, NodeId>,
    found: BTreeMap<NodeId, Found>,
    original: Option<Original>,
    /// The address that the log had for this node at its start, if it is outdated but still leads here.
    kept: Option<Endpoint>,
}

/// Where a voter has answered. It counts while the log has the same address for it.
#[derive(Clone, Debug, Hash)]
struct Found {
    in_log: Option<Endpoint>,
    at: Endpoint,
}

/// The question whether this replica also runs at the address that the log has for it.
#[derive(Clone, Copy, Debug)]
struct Original {
    /// The epoch of the node at that address, as far as it has told it. It checks the receiver only in that epoch.
    epoch: Epoch,
    until: Time,
}

impl Raft {
    pub(crate) fn endpoint_in_log(&self, voter: NodeId) -> Option<&Endpoint> {
        let listener_name = &self.options.advertised.listener_name;
        self.voters().endpoint(voter, listener_name)
    }

    /// Returns where a voter has answered, if that is not its address in the log.
    pub(crate) fn found_endpoint(&self, voter: NodeId) -> Option<&Endpoint> {
        let found = self.moved.found.get(&voter)?;
        (found.in_log.as_ref() == self.endpoint_in_log(voter)).then_some(&found.at)
    }

    /// Returns the old address of this voter if it works. The voter announces it until the log has the new one
    /// (`voters/new_address.rs`). The only voter needs no address to be elected, so it can always correct a mistake.
    pub(crate) fn kept_endpoint(&self) -> Option<&Endpoint> {
        let kept = self.moved.kept.as_ref()?;
        (self.endpoint_in_log(self.options.node_id) == Some(kept) && !self.is_only_voter())
            .then_some(kept)
    }

    pub(crate) fn forget_found_endpoint(&mut self, voter: NodeId) {
        self.moved.found.remove(&voter);
    }

    /// Asks the bootstrap servers for voters that do not answer at their addresses.
    pub(crate) fn look_for_moved_voters(&mut self, now: Now) {
        for (server, voter) in self.questions_for_moved_voters() {
            if self.requests.ready(server, now.time) {
                self.moved.asked.insert(server, voter);
                let question = self.vote_request(voter, true, self.log.end_id());
                self.send(server, Purpose::FindVoter(voter), question);
            }
        }
    }

    pub(crate) fn next_look_for_moved_voters_at(&self) -> Option<Time> {
        let questions = self.questions_for_moved_voters().into_iter();
        let ready = questions.filter_map(|(server, _)| self.requests.ready_at(server));
        ready.min()
    }

    /// Returns each bootstrap server that may be a missing voter, with the next voter to ask it for.
    fn questions_for_moved_voters(&self) -> Vec<(Peer, NodeId)> {
        let Some(ballots) = self.role.ballots() else {
            return Vec::new();
        };
        if !self.failures.any() || self.kraft_version() == 0 {
            return Vec::new();
        }
        let others = self.others().into_iter();
        let (answered, missing): (Vec<_>, Vec<_>) =
            others.partition(|voter| ballots.answered(*voter));
        let question = |server: Peer| {
            let address = self.peer_endpoint(server)?;
            let is_there = |voter: &NodeId| self.peer_endpoint(Peer::Node(*voter)) == Some(address);
            if *address == self.options.advertised || answered.iter().any(is_there) {
                return None;
            }
            let last = self.moved.asked.get(&server);
            let elsewhere = || missing.iter().filter(|voter| !is_there(voter));
            let next = elsewhere().find(|voter| Some(*voter) > last);
            Some((server, *next.or(elsewhere().next())?))
        };
        self.bootstrap_servers().filter_map(question).collect()
    }

    /// Handles the answer of a bootstrap server that was asked for the pre-vote of a voter.
    pub(crate) fn on_moved_voter_answer(
        &mut self,
        now: Now,
        server: Peer,
        voter: NodeId,
        answer: Option<PartitionResult>,
    ) {
        self.requests.back_off(server, now);
        let is_voter = answer
            .is_some_and(|it| matches!(it.error, ErrorCode::NONE | ErrorCode::FENCED_LEADER_EPOCH));
        if let (true, Some(at)) = (is_voter, self.peer_endpoint(server).cloned()) {
            tracing::info!(
                "voter {voter} answers at {}:{}, and not at its address in the log",
                at.host,
                at.port
            );
            let in_log = self.endpoint_in_log(voter).cloned();
            self.moved.found.insert(voter, Found { in_log, at });
            self.requests.forget_one(voter);
        }
    }

    /// Begins to look for the original of this replica, if the log has another address for it.
    pub(crate) fn begin_to_look_for_original(&mut self, now: Now) {
        if self.unrecorded_address().is_some() && self.log.end > Offset(0) {
            self.moved.original = Some(Original {
                epoch: Epoch(0),
                until: now.time.plus_ms(self.options.election_timeout_ms),
            });
        }
    }

    /// Returns until when this node waits for an answer of its original. Meanwhile it does nothing else.
    pub(crate) fn awaits_original_until(&self) -> Option<Time> {
        self.moved.original.map(|original| original.until)
    }

    /// Asks the address in the log whether this replica runs there. Returns whether the answer is still awaited.
    pub(crate) fn look_for_original(&mut self, now: Now) -> bool {
        self.moved.original.take_if(|it| it.until <= now.time);
        let (Some(original), own) = (self.moved.original, self.options.node_id) else {
            return false;
        };
        if self.requests.ready(Peer::OldAddress, now.time) {
            let mut question = self.vote_request(own, true, OffsetAndEpoch::default());
            question.topics[0].partitions[0].replica_epoch = original.epoch;
            self.send(Peer::OldAddress, Purpose::FindOriginal, question);
        }
        true
    }

    /// Answers a request that this replica has sent to itself.
    pub(crate) fn answer_copy(&mut self) -> Result<bool, ErrorCode> {
        if self.moved.original.is_some() {
            // The old address is another name of this node.
            self.moved.kept = self.endpoint_in_log(self.options.node_id).cloned();
            return Err(ErrorCode::INVALID_VOTER_KEY);
        }
        tracing::warn!(
            "a copy of this node's directory was started at another address. It stops, because it must not count as this \
             voter. `kraftd recover --cluster-id` makes a copy a cluster of its own"
        );
        Ok(false)
    }

    /// Ends the search for the original, unless the node at its address must be asked again in a later epoch.
    pub(crate) fn on_original_answer(&mut self, answer: Option<PartitionResult>) {
        if let (Some(original), Some(PartitionResult { error, epoch, .. })) =
            (self.moved.original.take(), answer)
            && error == ErrorCode::FENCED_LEADER_EPOCH
            && epoch > original.epoch
        {
            self.moved.original = Some(Original { epoch, ..original });
        }
    }

    pub(super) fn stop_as_copy(&mut self) {
        let own = self.options.node_id;
        if let Some(Endpoint { host, port, .. }) = self.endpoint_in_log(own) {
            self.fail(format!(
                "this directory is a copy: voter {own} runs at {host}:{port} with the same \
                 directory id. To move the voter, stop it there, and copy its directory again. To \
                 make the copy a cluster of its own, run `kraftd recover FILE --cluster-id NEW_ID`"
            ));
        }
    }
}

impl Moved {
    pub(crate) fn fingerprint(&self, hasher: &mut impl Hasher) {
        (
            &self.asked,
            &self.found,
            &self.kept,
            self.original.map(|it| it.epoch),
        )
            .hash(hasher);
    }
}
