//! Changes of the voters by the leader: what AddRaftVoter, RemoveRaftVoter and UpdateRaftVoter have in common. The
//! checks, their order and their messages are Kafka's (`AddVoterHandler`, `RemoveVoterHandler`, `UpdateVoterHandler`).
//!
//! New voters are appended only when the controller says so. Its records already have their offsets while they linger,
//! so the next offset needs one owner. Every caller of raft must therefore ask for new voters after each input.

use kraftd_base::{time::Now, time::Time};
use kraftd_protocol::{
    ErrorCode, Offset, ReplicaKey,
    api::{ApiKey, Response},
    control_records::ControlRecord,
    features::VersionRange,
    messages::{add_raft_voter::AddRaftVoterResponse, remove_raft_voter::RemoveRaftVoterResponse},
    record_batch::RecordBatch,
};

use super::{Endpoint, VoterSet};
use crate::{Effect, Raft, Token, role::Role};

/// A change that the leader is making. There is at most one.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    /// The request, until it is answered.
    pub asker: Option<Asker>,
    /// The voter to add, until it is appended.
    pub joining: Option<Joining>,
    /// The end of the record with the new voters, once it is appended.
    pub end: Option<Offset>,
    /// When the leader stops waiting for the change, and allows another one.
    pub expires_at: Time,
}

/// A replica that is to become a voter.
#[derive(Clone, Debug)]
pub(crate) struct Joining {
    pub key: ReplicaKey,
    pub endpoints: Vec<Endpoint>,
    /// The levels of kraft.version that it supports, once it has said so.
    pub kraft_versions: Option<VersionRange>,
}

/// A request to add or to remove a voter.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Asker {
    pub token: Token,
    pub api: ApiKey,
    /// Whether to answer when the change is committed, or already when it is appended.
    pub when_committed: bool,
}

/// The error and the message of a refused change.
pub(crate) type Refusal = (ErrorCode, String);

impl Raft {
    /// Returns the voters for the next change, if the leader can make one now.
    pub(super) fn changeable_voters(&mut self, what: &str) -> Result<VoterSet, Refusal> {
        let timed_out = |message: String| Err((ErrorCode::REQUEST_TIMED_OUT, message));
        let leader = self.role.as_leader();
        if leader.is_some_and(|leader| leader.change.is_some()) {
            return timed_out(
                "Request timed out waiting for leader to handle previous voter change request"
                    .to_owned(),
            );
        }
        let Some(high_watermark) = self.leader_high_watermark() else {
            return timed_out(
                "Request timed out waiting for leader to establish HWM and fence previous voter \
                 changes"
                    .to_owned(),
            );
        };
        let level = self.kraft_version();
        if level == 0 {
            let message = format!(
                "Cluster doesn't support {what} voter because the kraft.version feature is {level}"
            );
            return Err((ErrorCode::UNSUPPORTED_VERSION, message));
        }
        let offset = self.history.newest_offset();
        if offset >= high_watermark {
            return timed_out(format!(
                "Request timed out waiting for voters to commit the latest voter change at Optional[{offset}] with HWM \
                 {high_watermark}"
            ));
        }
        Ok(self.voters().clone())
    }

    /// Returns whether this node knows of a change of the voters that has begun, and is not committed.
    pub fn is_changing_voters(&self) -> bool {
        let has_begun = self.role.as_leader().is_some_and(|it| it.change.is_some());
        let newest = self.history.newest_offset();
        has_begun || self.high_watermark.is_some_and(|end| end <= newest)
    }

    /// Begins a change for which the leader now waits.
    pub(super) fn begin_change(&mut self, now: Now, asker: Asker, joining: Option<Joining>) {
        let expires_at = now.time.plus_ms(self.options.request_timeout_ms);
        if let Role::Leader(leader) = &mut self.role {
            leader.change = Some(Change {
                asker: Some(asker),
                joining,
                end: None,
                expires_at,
            });
        }
    }

    /// Keeps new voters for [`Raft::append_next_voters`]. The caller of raft may have given the next offsets to its own
    /// records, so raft does not append the voters by itself.
    pub(super) fn set_next_voters(&mut self, voters: VoterSet) {
        if let Role::Leader(leader) = &mut self.role {
            leader.next_voters = Some(voters);
        }
    }

    /// Returns whether [`Raft::append_next_voters`] would append a record.
    pub fn has_next_voters(&self) -> bool {
        self.role
            .as_leader()
            .is_some_and(|it| it.next_voters.is_some())
    }

    /// Appends the voters that the last input has decided on, if there are any. They count from now on. Must be called
    /// after each input, when the caller has appended all its own batches.
    pub fn append_next_voters(&mut self, now: Now) {
        let Role::Leader(leader) = &mut self.role else {
            return;
        };
        let Some(voters) = leader.next_voters.take() else {
            return;
        };
        let record = ControlRecord::KRaftVoters(voters.to_record());
        let (base, epoch) = (self.log.end, self.state.epoch);
        let batch = RecordBatch::of_control_records(base, epoch, now.wall_clock_ms, [&record]);
        let batch = batch.expect("a voter set has a fixed form");
        let end = batch.end_offset();
        let mut answered = None;
        if let Some(change) = &mut leader.change {
            change.end = Some(end);
            change.joining = None;
            answered = change.asker.take_if(|asker| !asker.when_committed);
        }
        let keys: Vec<String> = voters.keys().map(java_key).collect();
        tracing::info!(offset = base.0, "new voters: {}", keys.join(", "));
        self.append(now, batch);
        if let Some(asker) = answered {
            self.answer_change(asker, Ok(()));
        }
    }

    /// Answers the request whose change is now committed.
    pub(crate) fn complete_change(&mut self) {
        let committed = self.leader_high_watermark();
        let is_committed = |change: &Change| change.end.is_some() && change.end <= committed;
        let leader = self.role.as_leader();
        if leader
            .and_then(|leader| leader.change.as_ref())
            .is_some_and(is_committed)
        {
            self.finish_change(Ok(()));
        }
    }

    /// Stops waiting for a change that takes too long. If its record is appended, it may still be committed.
    pub(crate) fn expire_change(&mut self, now: Now) {
        if self.change_expires_at().is_some_and(|at| at <= now.time) {
            self.finish_change(Err(default_refusal(ErrorCode::REQUEST_TIMED_OUT)));
        }
    }

    pub(crate) fn change_expires_at(&self) -> Option<Time> {
        let change = self.role.as_leader()?.change.as_ref()?;
        Some(change.expires_at)
    }

    pub(crate) fn finish_change(&mut self, result: Result<(), Refusal>) {
        if let Role::Leader(leader) = &mut self.role
            && let Some(change) = leader.change.take()
            && let Some(asker) = change.asker
        {
            self.answer_change(asker, result);
        }
    }

    pub(super) fn answer_change(&mut self, asker: Asker, result: Result<(), Refusal>) {
        let (error_code, error_message) = match result {
            Ok(()) => (ErrorCode::NONE, None),
            Err((code, message)) => (code, Some(message)),
        };
        let response: Response = match asker.api {
            ApiKey::ADD_RAFT_VOTER => AddRaftVoterResponse {
                error_code,
                error_message,
                ..Default::default()
            }
            .into(),
            _ => RemoveRaftVoterResponse {
                error_code,
                error_message,
                ..Default::default()
            }
            .into(),
        };
        let token = asker.token;
        self.effects.push_back(Effect::Reply { token, response });
    }
}

/// Returns a refusal with the default message of the error code.
pub(crate) fn default_refusal(code: ErrorCode) -> Refusal {
    (code, code.message().to_owned())
}

/// Formats a replica like Java.
pub(super) fn java_key(key: ReplicaKey) -> String {
    format!(
        "ReplicaKey(id={}, directoryId={})",
        key.id, key.directory_id
    )
}
