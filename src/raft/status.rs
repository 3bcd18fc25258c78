//! The status that a node reports of itself. Unlike DescribeQuorum, it is also available from a voter without a
//! leader.

use kraftd_base::time::{Now, Time};
use kraftd_protocol::{Epoch, NodeId, Offset, ReplicaKey};
use serde::{Deserialize, Serialize};

use super::{
    Raft, Recovery,
    progress::Replica,
    role::{Ballots, LeaderLoss, Role},
};

/// A replica that has not fetched for this long is silent. Voters and brokers fetch at least every 500 ms.
pub const MAX_FETCH_SILENCE_MS: u64 = 1_000;

/// The state of a voter at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    /// The role, as in the metric `current-state`.
    pub role: String,
    pub epoch: Epoch,
    pub leader_id: Option<NodeId>,
    /// Whether the voter is the leader, or is a follower that its leader answers.
    pub hears_leader: bool,
    /// The candidate that the voter voted for in this epoch.
    pub voted_id: Option<NodeId>,
    pub log_start_offset: Offset,
    pub log_end_offset: Offset,
    pub log_end_epoch: Epoch,
    /// All records below this offset are on the voter's disk.
    pub durable_end_offset: Offset,
    /// The highest high watermark that the voter has learned of since it started. For a leader, its own one,
    /// which is `None` until a record of its epoch is committed.
    pub high_watermark: Option<Offset>,
    pub standing: StandingStatus,
    /// The voters that granted a vote or pre-vote to this voter, itself included. Empty unless the voter asks
    /// for votes.
    pub granted: Vec<NodeId>,
    /// The voters that refused it.
    pub refused: Vec<NodeId>,
    /// Nodes of other clusters that send requests to this node by mistake.
    pub foreign_nodes: Vec<ForeignNode>,
    /// The newest voters in the log, committed or not. Empty if they are static.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub voters_in_log: Vec<VoterAddress>,
    /// Whether the voters in the log name another replica of this node: it has a new directory id.
    pub is_replaced: bool,
    /// The other voters, and the observers that fetch from this voter. Empty unless it is the leader.
    pub voters: Vec<ReplicaProgress>,
    pub observers: Vec<ReplicaProgress>,
}

/// Whether the voter may vote.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", tag = "state")]
pub enum StandingStatus {
    Sound,
    /// It may vote only for candidates that are blank, too.
    Blank,
    Amnesiac {
        why: String,
        recovery: Recovery,
    },
}

/// A voter of a dynamic quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VoterAddress {
    pub id: NodeId,
    pub directory_id: String,
    pub host: String,
    pub port: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ForeignNode {
    pub id: NodeId,
    pub cluster_id: String,
}

/// The progress of a replica, as its leader knows it. Times are in milliseconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaProgress {
    pub id: NodeId,
    /// `None` before its first Fetch from this leader.
    pub log_end_offset: Option<Offset>,
    pub last_fetch_ms: Option<i64>,
    pub last_caught_up_ms: Option<i64>,
}

/// Why a voter needs a new leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum LeaderLossCause {
    /// The leader closed its connections, as a process that ends does.
    Disconnected,
    /// The leader gave up its leadership.
    Resigned,
    /// The leader did not answer in time.
    Silent,
    /// The voter knows of no earlier leader in its epoch: it has just started, or the last election failed.
    Unknown,
}

impl Raft {
    /// Returns why this voter needs a new leader. Returns `None` if it leads, or follows a leader that it does not
    /// consider lost.
    pub fn leader_loss(&self) -> Option<LeaderLossCause> {
        let cause = |lost: LeaderLoss| match lost {
            LeaderLoss::Disconnected => LeaderLossCause::Disconnected,
            LeaderLoss::Resigned { .. } => LeaderLossCause::Resigned,
        };
        match &self.role {
            Role::Leader(_) => None,
            Role::Follower(follower) => follower.lost.map(cause),
            Role::Prospective(prospective) => Some(match prospective.lost {
                Some(lost) => cause(lost),
                None if self.state.leader.is_some() => LeaderLossCause::Silent,
                None => LeaderLossCause::Unknown,
            }),
            Role::Unattached(_) | Role::Candidate(_) => Some(LeaderLossCause::Unknown),
            Role::Resigned(_) => Some(LeaderLossCause::Resigned),
        }
    }

    /// Returns whether this voter leads, or is a follower that its leader answers.
    pub fn hears_leader(&self) -> bool {
        match &self.role {
            Role::Leader(_) => true,
            Role::Follower(follower) => follower.leader_has_answered && follower.lost.is_none(),
            Role::Unattached(_) | Role::Prospective(_) | Role::Candidate(_) => false,
            Role::Resigned(_) => false,
        }
    }

    /// Returns when a majority last fetched from this leader. `None` for other roles, and for the only voter.
    pub fn last_majority_contact(&self) -> Option<Time> {
        self.role.as_leader()?.progress.majority_fetched_at()
    }

    /// Returns whether a replica has fetched within [`MAX_FETCH_SILENCE_MS`]. `None` if this leader knows no Fetch of
    /// it.
    pub fn has_fetched_lately(&self, now: Now, id: NodeId) -> Option<bool> {
        let replica = self.role.as_leader()?.progress.newest_replica(id)?;
        Some(now.time.ms_since(replica.last_fetch?) <= MAX_FETCH_SILENCE_MS)
    }

    /// Returns the end of the records that a replica has, and was told to be committed. `None` if it has not fetched
    /// lately.
    pub fn told_commit(&self, now: Now, id: NodeId) -> Option<Offset> {
        let replica = self.fetching_replica(now, id)?;
        Some(replica.end.min(replica.told_high_watermark))
    }

    /// Like [`Raft::told_commit`], but a later Fetch has shown that the replica has read that response.
    pub fn confirmed_commit(&self, now: Now, id: NodeId) -> Option<Offset> {
        Some(self.fetching_replica(now, id)?.confirmed_commit)
    }

    fn fetching_replica(&self, now: Now, id: NodeId) -> Option<&Replica> {
        let replica = self.role.as_leader()?.progress.newest_replica(id)?;
        self.has_fetched_lately(now, id)?.then_some(replica)
    }

    /// Returns whether this voter has everything that was committed when its leader last answered. A leader has it
    /// once it has committed a record of its own epoch.
    pub fn is_caught_up(&self) -> bool {
        match &self.role {
            Role::Leader(leader) => leader.progress.high_watermark().is_some(),
            Role::Follower(follower) => {
                let told = follower.told_high_watermark.known();
                follower.leader_has_answered && told.is_some_and(|told| told <= self.durable_end)
            }
            Role::Unattached(_) | Role::Prospective(_) | Role::Candidate(_) => false,
            Role::Resigned(_) => false,
        }
    }

    /// Returns whether this node knows of records that it has not seen committed.
    pub fn awaits_commit(&self) -> bool {
        self.committed_end() < self.log.end
    }

    pub fn status(&self) -> Status {
        let (granted, refused) = self.role.ballots().map(votes).unwrap_or_default();
        let progress = self.role.as_leader().map(|leader| &leader.progress);
        let voters = progress.into_iter().flat_map(|progress| progress.voters());
        let observers = progress.into_iter().flat_map(|it| it.observers());
        let end = self.log.end_id();

        Status {
            role: match &self.role {
                // Java's metric has this name, too.
                Role::Follower(_) if !self.is_voter() => "observer".to_owned(),
                role => role.name().to_owned(),
            },
            epoch: self.state.epoch,
            leader_id: self.leader().map(|(leader, _)| leader),
            hears_leader: self.hears_leader(),
            voted_id: self.state.voted.map(|voted| voted.id),
            log_start_offset: self.log.start.offset,
            log_end_offset: end.offset,
            log_end_epoch: end.epoch,
            durable_end_offset: self.durable_end,
            high_watermark: match progress {
                Some(progress) => progress.high_watermark(),
                None => self.high_watermark,
            },
            standing: match self.amnesia() {
                None if self.is_blank() => StandingStatus::Blank,
                None => StandingStatus::Sound,
                Some(why) => StandingStatus::Amnesiac {
                    why: why.to_owned(),
                    recovery: self.recovery(),
                },
            },
            granted,
            refused,
            foreign_nodes: self.foreign_nodes(),
            voters_in_log: self.voters_in_log(),
            is_replaced: self.is_replaced(),
            voters: voters
                .map(|(id, replica)| progress_of(id, replica))
                .collect(),
            observers: observers
                .map(|(key, replica)| progress_of(key.id, replica))
                .collect(),
        }
    }
}

impl Raft {
    pub(super) fn voters_in_log(&self) -> Vec<VoterAddress> {
        if self.kraft_version() == 0 {
            return Vec::new();
        }
        let listener_name = &self.options.advertised.listener_name;
        let voters = self.voters().keys();
        let address = |key: ReplicaKey| {
            let endpoint = self.voters().endpoint(key.id, listener_name)?;
            Some(VoterAddress {
                id: key.id,
                directory_id: key.directory_id.to_string(),
                host: endpoint.host.clone(),
                port: endpoint.port,
            })
        };
        voters.filter_map(address).collect()
    }
}

fn votes(ballots: &Ballots) -> (Vec<NodeId>, Vec<NodeId>) {
    (ballots.granted().collect(), ballots.refused().collect())
}

fn progress_of(id: NodeId, replica: &Replica) -> ReplicaProgress {
    let known = |ms: i64| Some(ms).filter(|ms| *ms >= 0);
    ReplicaProgress {
        id,
        log_end_offset: replica.end.known(),
        last_fetch_ms: known(replica.last_fetch_ms),
        last_caught_up_ms: known(replica.last_caught_up_ms),
    }
}
