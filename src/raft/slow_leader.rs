//! A leader whose records reach the other voters only slowly.
//!
//! A leader resigns if a majority makes no progress ([`super::progress`]). That helps if only its own link is slow. But
//! if all links are, each successor would fail at the same large write, which would never commit. Timeouts cannot tell
//! these cases apart, so the voters measure:
//!
//! 1. The leader sends BeginQuorumEpoch to a voter that does not fetch. The voter *reports* how much of the response to
//!    its last Fetch has arrived. More bytes than before keep the leader in office.
//! 2. If no majority makes progress, these reports tell the leader how fast it sends. It asks all followers for a
//!    *speed test*: to send padded pre-votes to a majority, several times as fast as that.
//! 3. If a follower reports that it has done so, the leader resigns.
//!
//! All this is in a tagged field, which Java skips. Java's followers report nothing, so their leader resigns as in
//! Kafka. A wrong result costs an election or a delay, but never a record.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut};
use kraftd_base::time::{Now, Time};
use kraftd_protocol::{
    NodeId,
    messages::vote::{VoteRequest, VoteResponse},
    schema::UnknownTaggedFields,
};

use super::{
    Claim, Inbound, Purpose, Raft,
    role::{Leader, Role},
};

/// The field is in the partition of a message. Its tag is far above those that Kafka uses.
const TAG: u32 = 10_005;
/// A follower must be this many times as fast as the leader. Equal links differ so much only if they lose many packets.
const SPEEDUP: u64 = 4;
/// The first and the largest padding. Each request doubles what a voter has got, so a slow link is soon free again.
const PADDING_BYTES: (u64, u64) = (32 << 10, 4 << 20);
/// A follower begins one test at most in this many fetch timeouts.
const TEST_EVERY: u64 = 3;
/// A leader that waits for slow responses asks for this many reports in a fetch timeout.
const REPORTS_PER_TIMEOUT: u64 = 8;

/// What a follower says in its answer to BeginQuorumEpoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Report {
    /// How much of the leader's response has arrived, if it is incomplete.
    received_bytes: u64,
    is_faster: bool,
}

/// The last speed test of a follower.
#[derive(Clone, Debug)]
pub(super) struct SpeedTest {
    began: Time,
    /// What each voter must get.
    bytes: u64,
    /// What each voter has got in time. The leader is left out, and so is a voter that may not vote.
    delivered: BTreeMap<NodeId, u64>,
}

/// Returns whether the partition of a Vote request is that of [`Raft::padded_pre_vote`].
pub(super) fn is_padded(fields: &UnknownTaggedFields) -> bool {
    fields.get(TAG).is_some()
}

impl Raft {
    /// How long a speed test may take.
    fn speed_test_ms(&self) -> u64 {
        self.options.fetch_timeout_ms / 2
    }

    /// Returns when the leader next asks `peer` for a report, if it waits for slow responses.
    pub(super) fn next_report_at(&self, leader: &Leader, peer: NodeId) -> Option<Time> {
        leader.progress.slow_bytes_per_s()?;
        let period_ms = self.options.fetch_timeout_ms / REPORTS_PER_TIMEOUT;
        let last = leader.last_begin_ack.get(&peer).copied();
        Some(
            self.stalls_at()?
                .max(last.unwrap_or_default().plus_ms(period_ms)),
        )
    }

    /// Returns the field by which a stalled leader asks for a speed test. It has the bytes that each voter must get.
    pub(super) fn speed_test_request(&self, now: Now) -> Option<UnknownTaggedFields> {
        self.stalls_at().filter(|at| *at <= now.time)?;
        let progress = &self.role.as_leader()?.progress;
        // The next leader would have to serve the brokers, too.
        let peers = (self.voters().majority() - 1).max(1);
        let share = progress
            .waiting_replicas(self.log.end)
            .div_ceil(peers)
            .max(1);
        let bytes = progress
            .slow_bytes_per_s()?
            .saturating_mul(SPEEDUP * share as u64);
        let bytes = bytes.saturating_mul(self.speed_test_ms()) / 1000;
        Some(UnknownTaggedFields::of(
            TAG,
            bytes.to_be_bytes().to_vec().into(),
        ))
    }

    /// Handles the partition in an announcement of this follower's leader. Returns the report, if there is anything to
    /// say.
    pub(super) fn report_to_leader(
        &mut self,
        now: Now,
        inbound: Inbound,
        request: &UnknownTaggedFields,
    ) -> Option<UnknownTaggedFields> {
        let asked = request
            .get(TAG)
            .and_then(|it| it.clone().try_get_u64().ok());
        let asked = asked.filter(|_| self.may_elect());
        let mut peers = self.others();
        peers.retain(|peer| Some(*peer) != self.state.leader);
        let majority = self.voters().majority();
        let Role::Follower(follower) = &mut self.role else {
            return None;
        };
        follower.leader_confirmed_at = now.time;
        follower.leader_reads_reports = inbound.has_claim;

        let pause_ms = TEST_EVERY * self.options.fetch_timeout_ms;
        follower
            .speed_test
            .take_if(|it| now.time.ms_since(it.began) >= pause_ms);
        let is_faster = asked.is_some_and(|bytes| {
            let test = follower.speed_test.get_or_insert_with(|| SpeedTest {
                began: now.time,
                bytes: bytes.max(PADDING_BYTES.0),
                delivered: peers.iter().map(|peer| (*peer, 0)).collect(),
            });
            1 + test.reached() >= majority
        });
        let report = Report {
            received_bytes: follower.received_bytes,
            is_faster,
        };
        (inbound.has_claim && report != Report::default()).then(|| report.write())
    }

    /// Handles the partition in a voter's answer to BeginQuorumEpoch.
    pub(super) fn on_report(&mut self, now: Now, from: NodeId, fields: &UnknownTaggedFields) {
        let (Role::Leader(leader), Some(report)) = (&mut self.role, Report::read(fields)) else {
            return;
        };
        leader
            .progress
            .on_receiving(now, from, report.received_bytes);
        let progress_at = leader.progress.majority_progress_at().unwrap_or(now.time);
        if report.is_faster && now.time.ms_since(progress_at) >= self.options.fetch_timeout_ms {
            let why =
                format!("its records reach the voters slowly, and voter {from} has faster links");
            self.become_resigned(now, &why);
            // The others must stand first, but they follow this node until its resignation has crossed the slow links.
            if let Role::Resigned(resigned) = &mut self.role {
                resigned.election_at = resigned
                    .election_at
                    .plus_ms(self.options.request_timeout_ms);
            }
        }
    }

    /// Sends the next padded pre-vote to each voter that has not got enough.
    pub(super) fn continue_speed_test(&mut self, now: Now) {
        let Some(test) = self.running_speed_test(now).cloned() else {
            return;
        };
        for (&peer, &delivered) in &test.delivered {
            if delivered < test.bytes && self.requests.ready(peer, now.time) {
                let request = self.padded_pre_vote(peer, test.padding_after(delivered));
                self.send(peer, Purpose::TestSpeed, request);
            }
        }
    }

    /// Returns a request that only this voter accepts, and that is no part of an election.
    pub(super) fn padded_pre_vote(&self, to: NodeId, bytes: u64) -> VoteRequest {
        let mut request = self.vote_request(to, true, self.log.end_id());
        request.topics[0].partitions[0].unknown_tagged_fields =
            UnknownTaggedFields::of(TAG, vec![0; bytes as usize].into());
        request
    }

    /// Handles the answer to a padded pre-vote. kraftd grants it if it may vote. Java's voters always may.
    pub(super) fn on_speed_test_response(
        &mut self,
        now: Now,
        from: NodeId,
        response: &VoteResponse,
    ) {
        let mut partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        let is_java = Claim::read(&response.unknown_tagged_fields).is_none();
        if let Some(test) = self.running_speed_test(now)
            && let Some(delivered) = test.delivered.remove(&from)
            && (is_java || partitions.any(|it| it.vote_granted))
        {
            test.delivered
                .insert(from, delivered + test.padding_after(delivered));
        }
    }

    fn running_speed_test(&mut self, now: Now) -> Option<&mut SpeedTest> {
        let limit_ms = self.speed_test_ms();
        let Role::Follower(follower) = &mut self.role else {
            return None;
        };
        let test = follower.speed_test.as_mut();
        test.filter(|it| now.time.ms_since(it.began) <= limit_ms)
    }
}

impl SpeedTest {
    /// Returns how many voters have got enough.
    fn reached(&self) -> usize {
        self.delivered
            .values()
            .filter(|it| **it >= self.bytes)
            .count()
    }

    fn padding_after(&self, delivered: u64) -> u64 {
        let (first, largest) = PADDING_BYTES;
        delivered.clamp(first, largest).min(self.bytes - delivered)
    }
}

impl Report {
    fn write(self) -> UnknownTaggedFields {
        let mut bytes = Vec::new();
        bytes.put_u64(self.received_bytes);
        bytes.put_u8(self.is_faster.into());
        UnknownTaggedFields::of(TAG, bytes.into())
    }

    /// Returns `None` if the field is missing or too short. Later releases may append to it.
    fn read(fields: &UnknownTaggedFields) -> Option<Report> {
        let mut bytes = &fields.get(TAG)?[..];
        Some(Report {
            received_bytes: bytes.try_get_u64().ok()?,
            is_faster: bytes.try_get_u8().ok()? != 0,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_keeps_its_bytes_and_may_grow() {
        let report = Report {
            received_bytes: 0x0102,
            is_faster: true,
        };
        let bytes = [0, 0, 0, 0, 0, 0, 1, 2, 1, 7];
        let field = |length| UnknownTaggedFields::of(TAG, bytes[..length].to_vec().into());
        assert_eq!(report.write(), field(9));
        assert_eq!(Report::read(&field(10)), Some(report));
        assert!((0..9).all(|length| Report::read(&field(length)).is_none()));
    }
}
