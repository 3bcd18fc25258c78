//! The six roles of a voter and their data. The epoch, the vote and the leader outlive a role, so they are in
//! the [`QuorumState`](crate::stored::QuorumState).

use std::collections::{BTreeMap, BTreeSet};

use kraftd_base::time::Time;
use kraftd_protocol::{NodeId, Offset, OffsetAndEpoch, features::VersionRange};

use super::{
    identity::Fetchers,
    progress::Progress,
    voters::{Change, NewAddress, VoterSet, majority},
};

/// The role of a voter in the current epoch (`org.apache.kafka.raft.EpochState`).
#[derive(Clone, Debug)]
pub enum Role {
    Unattached(Unattached),
    Prospective(Prospective),
    Candidate(Candidate),
    Leader(Box<Leader>),
    Follower(Follower),
    Resigned(Resigned),
}

/// Knows no leader, and may have voted in this epoch.
#[derive(Clone, Debug)]
pub struct Unattached {
    pub(super) election_at: Time,
}

/// Asks for pre-votes (KIP-996). It holds an election only if it would win, so that it does not depose a
/// healthy leader for nothing.
#[derive(Clone, Debug)]
pub struct Prospective {
    pub(super) ballots: Ballots,
    /// When this round of pre-votes times out.
    pub(super) election_at: Time,
    /// The earliest time for the election. Until then, this voter gives way to another prospective voter whose
    /// log is at least as complete. A blank voter waits this long for the pre-votes of all voters.
    pub(super) yield_until: Time,
    /// The voters to which it gives way. It asks them again before it stands for election. A rival that is saving a new
    /// epoch answers only afterwards. So the two do not split the vote, unless that save outlasts the round.
    pub(super) rivals: BTreeSet<NodeId>,
    /// Why the previous leader is considered lost. `None` if it timed out or there was none.
    pub(super) lost: Option<LeaderLoss>,
    /// The download from that leader. It resumes if this voter follows the same leader again.
    pub(super) download: Option<Download>,
    /// Whether the leader's connection has broken, and the leader has neither answered nor refused a new one. Only the
    /// fetch timeout can then start an election.
    pub(super) checks_leader: bool,
    /// The voters that have shown another history in this round.
    pub(super) strangers: BTreeSet<NodeId>,
}

/// Asks for votes in a new epoch that it opened.
#[derive(Clone, Debug)]
pub struct Candidate {
    pub(super) ballots: Ballots,
    pub(super) election_at: Time,
}

/// Fetches from the leader, whose id is in the quorum state.
#[derive(Clone, Debug)]
pub struct Follower {
    /// When the leader times out. Every valid response postpones this.
    pub(super) leader_times_out_at: Time,
    /// An earlier time for the election, because the leader resigned or seems to be gone.
    pub(super) early_election_at: Option<Time>,
    /// Whether the leader has answered in this epoch. If it has, this voter refuses pre-votes to protect it.
    pub(super) leader_has_answered: bool,
    /// Why the leader is considered lost, if it is.
    pub(super) lost: Option<LeaderLoss>,
    /// The highest high watermark that the leader has sent.
    pub(super) told_high_watermark: Offset,
    /// Whether the leader has found the end of this log in its own log. If so, the leader has all records of
    /// this log.
    pub(super) leader_has_our_log: bool,
    /// Used only while this voter is amnesiac.
    pub(super) leader_end: LeaderEnd,
    pub(super) download: Option<Download>,
    /// When this node sent its last request about its membership.
    pub(super) membership_requested_at: Time,
    /// When this node may next ask the leader to change what the voters say of it.
    pub(super) next_membership_request_at: Time,
    /// The levels of kraft.version that this static voter has sent to the leader. `None` if it must send them (again).
    pub(super) told_kraft_versions: Option<VersionRange>,
}

/// The end of the leader's log, which an amnesiac voter asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum LeaderEnd {
    Unknown,
    /// The Fetch in flight asks for it.
    Asked,
    Known(Offset),
}

/// Why a voter believes that its leader no longer leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum LeaderLoss {
    /// The leader closed its connection and has not answered since. It may be alive, and then refuses
    /// pre-votes.
    Disconnected,
    /// The leader said that it resigned, or the node at its address says that it does not lead. A valid
    /// response to a Fetch sent afterwards disproves this. A response to a Fetch that was already in flight
    /// (`fetch_in_flight`) does not.
    Resigned { fetch_in_flight: bool },
}

impl LeaderLoss {
    /// The value to keep after a change of role, since responses to earlier requests are then ignored.
    pub(super) fn after_role_change(self) -> LeaderLoss {
        match self {
            LeaderLoss::Disconnected => self,
            LeaderLoss::Resigned { .. } => LeaderLoss::Resigned {
                fetch_in_flight: false,
            },
        }
    }
}

/// A snapshot that is being downloaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Download {
    pub id: OffsetAndEpoch,
    /// Bytes received so far.
    pub position: u64,
    /// The bytes of the whole snapshot, or 0 before its first chunk.
    pub size: u64,
}

/// Appends records and counts acknowledgements.
#[derive(Clone, Debug)]
pub struct Leader {
    /// The offset of this epoch's LeaderChange record.
    pub(super) epoch_start: Offset,
    pub(super) progress: Progress,
    pub(super) fetchers: Fetchers,
    /// Whether the LeaderChange record is committed. The controller is then told that this node leads.
    pub(super) announced: bool,
    /// When this node's disk last completed a write, or had nothing left to write.
    pub(super) last_disk_progress: Time,
    /// When this node's disk last completed a write that was quick, or that the followers had not overtaken.
    pub(super) disk_kept_up_at: Time,
    /// When each voter last answered BeginQuorumEpoch.
    pub(super) last_begin_ack: BTreeMap<NodeId, Time>,
    /// The change of the voters for which this leader waits.
    pub(super) change: Option<Change>,
    /// The voters that wait for their place in the log.
    pub(super) next_voters: Option<VoterSet>,
    pub(super) new_addresses: BTreeMap<NodeId, NewAddress>,
    /// For each broker with partitions and an empty log: the offset that its first snapshot must reach.
    pub(super) snapshot_floors: BTreeMap<NodeId, Offset>,
    /// The brokers that must not read the log yet.
    pub(super) withheld_from: BTreeSet<NodeId>,
}

/// Was the leader of this epoch, and has no leader until the next epoch.
#[derive(Clone, Debug)]
pub struct Resigned {
    pub(super) election_at: Time,
    /// Voters that have not acknowledged EndQuorumEpoch.
    pub(super) unacked: BTreeSet<NodeId>,
    /// The voters that should stand for election, the most complete log first.
    pub(super) successors: Vec<NodeId>,
    /// Whether only a restart has ended its leadership.
    pub(super) has_restarted: bool,
}

impl Role {
    pub(super) fn as_leader(&self) -> Option<&Leader> {
        match self {
            Role::Leader(leader) => Some(leader),
            Role::Unattached(_) | Role::Prospective(_) | Role::Candidate(_) => None,
            Role::Follower(_) | Role::Resigned(_) => None,
        }
    }

    /// Returns the answers so far, if the role asks for votes or pre-votes.
    pub(super) fn ballots(&self) -> Option<&Ballots> {
        match self {
            Role::Prospective(Prospective { ballots, .. })
            | Role::Candidate(Candidate { ballots, .. }) => Some(ballots),
            Role::Unattached(_) | Role::Leader(_) | Role::Follower(_) | Role::Resigned(_) => None,
        }
    }

    pub(super) fn ballots_mut(&mut self) -> Option<&mut Ballots> {
        match self {
            Role::Prospective(Prospective { ballots, .. })
            | Role::Candidate(Candidate { ballots, .. }) => Some(ballots),
            Role::Unattached(_) | Role::Leader(_) | Role::Follower(_) | Role::Resigned(_) => None,
        }
    }

    /// Returns Kafka's name for the role, as in the metric `current-state`.
    pub fn name(&self) -> &'static str {
        match self {
            Role::Unattached(_) => "unattached",
            Role::Prospective(_) => "prospective",
            Role::Candidate(_) => "candidate",
            Role::Leader(_) => "leader",
            Role::Follower(_) => "follower",
            Role::Resigned(_) => "resigned",
        }
    }

    /// Returns Kafka's name for the role in log messages.
    pub(super) fn state_name(&self) -> &'static str {
        match self {
            Role::Unattached(_) => "UnattachedState",
            Role::Prospective(_) => "ProspectiveState",
            Role::Candidate(_) => "CandidateState",
            Role::Leader(_) => "Leader",
            Role::Follower(_) => "FollowerState",
            Role::Resigned(_) => "ResignedState",
        }
    }
}

/// The answers to one round of pre-votes or votes, including this node's own if it is a voter.
#[derive(Clone, Debug, Hash)]
pub(super) struct Ballots {
    answers: BTreeMap<NodeId, bool>,
    /// Voters that do not support pre-votes (Kafka 3.9). Only a real election shows how they vote.
    without_pre_vote: BTreeSet<NodeId>,
    /// Voters that are asked again, whatever they have answered before.
    awaited: BTreeSet<NodeId>,
    voters: usize,
}

impl Ballots {
    /// `own` is this node, if it is one of the `voters`.
    pub(crate) fn new(own: Option<NodeId>, voters: usize) -> Ballots {
        Ballots {
            answers: own.into_iter().map(|own| (own, true)).collect(),
            without_pre_vote: BTreeSet::new(),
            awaited: BTreeSet::new(),
            voters,
        }
    }

    pub(crate) fn record(&mut self, voter: NodeId, granted: bool) {
        // A granted vote stays granted: answers may arrive twice and out of order.
        let answer = self.answers.entry(voter).or_insert(granted);
        *answer |= granted;
    }

    /// Records that the voter does not support pre-votes.
    pub(crate) fn record_no_pre_vote_support(&mut self, voter: NodeId) {
        self.without_pre_vote.insert(voter);
    }

    /// Discards a refusal, so that the voter is asked again.
    pub(crate) fn ask_again(&mut self, voter: NodeId) {
        self.answers.retain(|id, granted| *id != voter || *granted);
    }

    /// Makes the round wait until one more request to each of these voters has ended.
    pub(crate) fn await_again(&mut self, voters: BTreeSet<NodeId>) {
        self.awaited.extend(voters);
    }

    pub(crate) fn on_request_ended(&mut self, voter: NodeId) {
        self.awaited.remove(&voter);
    }

    pub(crate) fn awaits_any(&self) -> bool {
        !self.awaited.is_empty()
    }

    pub(crate) fn answered(&self, voter: NodeId) -> bool {
        let has_answered =
            self.answers.contains_key(&voter) || self.without_pre_vote.contains(&voter);
        has_answered && !self.awaited.contains(&voter)
    }

    pub(crate) fn all_granted(&self) -> bool {
        self.granted().count() == self.voters
    }

    pub(crate) fn granted(&self) -> impl Iterator<Item = NodeId> + '_ {
        let granted = self.answers.iter().filter(|(_, granted)| **granted);
        granted.map(|(voter, _)| *voter)
    }

    pub(crate) fn refused(&self) -> impl Iterator<Item = NodeId> + '_ {
        let refused = self.answers.iter().filter(|(_, granted)| !**granted);
        refused.map(|(voter, _)| *voter)
    }

    pub(crate) fn won(&self) -> bool {
        self.granted().count() >= majority(self.voters)
    }

    /// Returns whether this voter wins if all voters without pre-votes vote for it.
    pub(crate) fn may_win(&self) -> bool {
        self.granted().count() + self.without_pre_vote.len() >= majority(self.voters)
    }

    /// Returns whether so many voters refused that this voter cannot win any more.
    pub(crate) fn lost(&self) -> bool {
        self.voters - self.refused().count() < majority(self.voters)
    }
}
