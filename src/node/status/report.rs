//! The data of a status report. Scripts read its JSON, so the serialized names and enumerated values must not change.

use std::{collections::BTreeMap, fmt, path::PathBuf};

use kraftd_metadata::{brokers::detection::Detections, health::Health};
use kraftd_protocol::{
    Epoch, NodeId, Offset,
    node_remarks::{RefusedTopic, SnapshotDownload, UnreachableListener},
    program::Program,
};
use kraftd_raft::{Claim, MAX_FETCH_SILENCE_MS, RefusedLogs};
use kraftd_security::certificate::Lifetime;
use serde::{Serialize, Serializer};

use super::{
    Finding, Verdict,
    node::{NodeStatus, PeerStatus},
};
use crate::{client::connection::RequestError, config::listeners::host_port, transport::PeerError};

/// A quorum is stalled if records wait, and it has committed none for this long.
pub(crate) const STALLED_COMMIT_MS: u64 = 2_000;
/// A replica that was caught up within this time is not reported as lagging.
pub(super) const MAX_LAG_MS: i64 = 5000;

/// The state of a quorum and its problems. Times are milliseconds since 1970.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub verdict: Verdict,
    pub now_ms: i64,
    /// The configuration file that names the voters.
    pub file: String,
    pub cluster_id: Option<String>,
    pub leader: Option<Leader>,
    /// The leaders of other quorums with this cluster id, among the voters and the bootstrap servers.
    pub other_leaders: Vec<OtherLeader>,
    /// The number of voters that form a majority.
    pub majority: usize,
    /// The number of available voters: those that respond and are not known to be unable to vote.
    pub usable: usize,
    /// The number of voters that may still fail before the quorum loses its majority.
    pub spare: usize,
    pub voters: Vec<VoterReport>,
    /// Whether the voters are in the log (kraft.version 1).
    pub has_voters_in_log: bool,
    /// The observers (brokers), according to the leader.
    pub observers: Vec<ReplicaReport>,
    /// The brokers and partitions, according to the local node or to the log of the leader.
    pub metadata: Option<Health>,
    /// The id of the voter in the configuration file.
    pub node_id: Option<NodeId>,
    /// The status of the local node, if it runs.
    pub node: Option<NodeStatus>,
    #[serde(rename = "nodeTrouble")]
    pub node_error: Option<NodeError>,
    /// The worst come first.
    pub findings: Vec<Finding>,
    /// Whether the command lacks the Secrets with which it would ask the voters. Then only the local node's view
    /// counts.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_local_only: bool,
    /// The metadata directory of the local node.
    #[serde(skip)]
    pub(super) dir: PathBuf,
    /// Whether the local node is formatted, but knows no voters, and its directories hold no data.
    #[serde(skip)]
    pub(super) has_never_run: bool,
    /// The ids in the file's `controller.quorum.voters`.
    #[serde(skip)]
    pub(super) listed_voters: Vec<NodeId>,
    /// The `node.id` of the file, whatever its roles are.
    #[serde(skip)]
    pub(super) file_node_id: Option<NodeId>,
    /// The options with which the commands of remedies name the cluster, each after a space.
    #[serde(skip)]
    pub(super) options: String,
    /// The option with which those commands log in at an address, after a space.
    #[serde(skip)]
    pub(super) login_option: String,
    /// Whether the controllers use TLS or SASL.
    #[serde(skip)]
    pub(super) is_secured: bool,
    /// Whether [`ADDRESS_VARIABLE`](super::ADDRESS_VARIABLE) is set.
    #[serde(skip)]
    pub(super) has_address_variable: bool,
    /// The file's `controller.quorum.bootstrap.servers`.
    #[serde(skip)]
    pub(super) bootstrap_servers: Vec<BootstrapServer>,
    /// Whether the metadata is a copy of the leader's.
    #[serde(skip)]
    pub(super) has_copied_metadata: bool,
    /// Why the command could not copy the metadata.
    #[serde(skip)]
    pub(super) metadata_error: Option<String>,
}

pub(super) struct BootstrapServer {
    pub address: String,
    pub responds: bool,
    pub error: Option<RequestError>,
    /// The kraftd that responds there.
    pub node: Option<NodeId>,
}

/// The leader, according to itself.
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Leader {
    pub id: NodeId,
    pub epoch: Epoch,
    /// `None` if it has been elected, but has not committed anything in its epoch yet.
    pub high_watermark: Option<Offset>,
    pub log_end_offset: Offset,
    /// For how long records have waited in vain for a commit, if the quorum is stalled.
    pub stalled_ms: Option<u64>,
    /// Whether it would fence each broker at once after a crash. Empty if it has not said so.
    pub crash_detection: Detections,
    /// The nodes that it refuses for their logs.
    pub refused_logs: RefusedLogs,
    /// The brokers that it has recently refused, each with the reason.
    pub refused_brokers: BTreeMap<NodeId, String>,
    /// The topics that it keeps refusing, because they need more brokers than there are.
    pub(super) refused_topics: Vec<RefusedTopic>,
    pub(super) unreachable_listeners: Vec<UnreachableListener>,
    /// The unfenced brokers that have not sent it a heartbeat yet.
    #[serde(skip)]
    pub awaited_brokers: Vec<NodeId>,
    /// The voters that it counts, in order, with their directory ids if these are in the log. Empty for the local node.
    #[serde(skip)]
    pub voters: Vec<(NodeId, Option<String>)>,
}

#[derive(Serialize)]
pub struct OtherLeader {
    pub id: NodeId,
    pub address: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct VoterReport {
    pub id: NodeId,
    pub host: String,
    pub port: u16,
    pub state: VoterState,
    /// `None` if it has not answered.
    pub program: Option<Program>,
    /// Why the request to it failed.
    #[serde(rename = "trouble")]
    pub error: Option<PeerError>,
    #[serde(rename = "troubleReason")]
    pub error_reason: Option<String>,
    /// Whether the name lookup took longer than the timeout, so that the voter was not asked.
    pub slow_lookup: bool,
    /// Whether it did not respond in time, so that this data comes from the local node.
    pub is_late: bool,
    /// Whether its name does not resolve here, although it fetches from the local node, which is the leader.
    #[serde(skip)]
    pub fetches_without_a_name: bool,
    /// The other voter that responds at its address.
    pub impostor: Option<NodeId>,
    pub cluster_id: Option<String>,
    /// Whether it belongs to another cluster.
    pub is_foreign: bool,
    /// Whether the node has another directory id than this voter, so it is not a voter. Its disk was replaced, or has
    /// lost records.
    pub has_new_directory: bool,
    /// Whether the node says that it does not have this voter's records: it has lost some, or has another directory.
    pub has_lost_records: bool,
    /// How far it has copied the snapshot of the leader, while it does.
    pub snapshot_download: Option<SnapshotDownload>,
    /// The address that it advertises, if its log has another one. Only a kraftd says that.
    pub unrecorded_address: Option<String>,
    /// The broker that runs beside it, if its node has both roles. Only a kraftd says that.
    pub colocated_broker: Option<NodeId>,
    #[serde(skip)]
    pub claim: Option<Claim>,
    #[serde(skip)]
    pub(super) certificate: Option<Lifetime>,
    /// Whether it says that its leader responds to it. Only a kraftd says that.
    #[serde(skip)]
    pub(super) hears_leader: bool,
    pub epoch: Option<Epoch>,
    pub leader_id: Option<NodeId>,
    #[serde(flatten)]
    pub replica: ReplicaReport,
    /// Its last responses to the local node.
    #[serde(rename = "heard")]
    pub peer_status: Option<PeerStatus>,
}

#[derive(Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaReport {
    #[serde(rename = "replicaId")]
    pub id: NodeId,
    pub log_end_offset: Option<Offset>,
    /// The number of records that it has yet to fetch from the leader.
    pub lag: Option<i64>,
    pub last_fetch_ms: Option<i64>,
    pub last_caught_up_ms: Option<i64>,
}

/// Why the local node did not report its status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind")]
pub enum NodeError {
    #[serde(rename = "doesNotRun")]
    NotRunning,
    /// A process has locked the directory, but has no socket there.
    #[serde(rename = "hasNoSocket")]
    NoSocket { pid: i32 },
    #[serde(rename = "notForYou")]
    PermissionDenied,
    #[serde(rename = "doesNotAnswer")]
    NoResponse,
}

/// The role of a voter, or why it is unavailable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VoterState {
    Leader,
    Follower,
    /// The role that the local node reports for itself.
    Local(String),
    /// It names itself as the leader of its epoch, but is not the current leader.
    Resigned,
    NoLeader,
    /// It names a leader that is not the current one, or that is not responding.
    WaitsFor(NodeId),
    /// It did not respond in time, but has recently responded to the local node.
    Slow,
    SlowLookup,
    Failed(PeerError),
    WrongCluster,
    /// This other voter responds at its address.
    WrongNode(NodeId),
    NewDirectory,
}

impl Report {
    /// Returns the voters that count towards a majority.
    pub(crate) fn usable_voters(&self) -> impl Iterator<Item = &VoterReport> {
        let cannot_acknowledge =
            |node: &&NodeStatus| node.must_not_vote() || node.has_stalled_disk();
        let impaired = self.node.as_ref().filter(cannot_acknowledge);
        let impaired = impaired.map(|node| node.node_id);
        let here = self.node.as_ref().map(|node| node.node_id);
        let usable = move |voter: &&VoterReport| {
            // The local node answers through its socket, and a voter that fetches from it follows it. Both
            // work, even if their names or addresses cannot be used from this machine.
            let works = Some(voter.id) == here || voter.fetches_without_a_name;
            let answers = voter.error.is_none() || works;
            let is_there = voter.impostor.is_none() || works;
            let is_replica = is_there && !voter.is_foreign && !voter.has_new_directory;
            answers
                && is_replica
                && !self.is_refused(voter.id)
                && !voter.has_lost_records
                && Some(voter.id) != impaired
        };
        self.voters.iter().filter(usable)
    }

    /// Whether the quorum can commit new records.
    pub fn is_committing(&self) -> bool {
        self.has_leader_and_majority() && self.stalled_ms().is_none()
    }

    /// Returns for how long the quorum has been stalled. If only the local node could be asked, its view counts.
    pub(super) fn stalled_ms(&self) -> Option<u64> {
        match &self.node {
            Some(node) if self.is_local_only => node.stalled_ms,
            Some(_) | None => self.leader.as_ref()?.stalled_ms,
        }
    }

    /// Returns the local node, if only its view counts. Its open connections may work while new ones are refused, as
    /// they are after certificates have expired.
    pub(super) fn only_witness(&self) -> Option<&NodeStatus> {
        let is_shut_out = self
            .leading_voter()
            .is_some_and(VoterReport::refuses_command);
        self.node
            .as_ref()
            .filter(|_| self.is_local_only || is_shut_out)
    }

    /// Whether there may be a leader that refuses this command, or that this host cannot reach.
    pub(super) fn is_leader_unknown(&self) -> bool {
        self.may_leader_refuse() || self.hidden_leader().is_some()
    }

    /// Whether there may be a leader that refuses this command.
    pub(super) fn may_leader_refuse(&self) -> bool {
        let refusing = self.voters.iter().filter(|it| it.refuses_command()).count();
        let may_have_majority = match self.voters.is_empty() {
            true => self
                .bootstrap_servers
                .iter()
                .any(BootstrapServer::refuses_command),
            false => refusing > 0 && self.usable + refusing >= self.majority,
        };
        self.leader.is_none() && may_have_majority
    }

    /// Returns a leader that does not respond here, but to enough voters for a majority.
    pub(super) fn hidden_leader(&self) -> Option<NodeId> {
        let followers = |id| {
            let voters = self.usable_voters();
            voters
                .filter(move |it| it.hears_leader && it.leader_id == Some(id))
                .count()
        };
        let mut silent = self
            .voters
            .iter()
            .filter(|it| it.error.is_some() || it.is_late);
        let leader = silent.find(|it| followers(it.id) >= (self.majority - 1).max(1))?;
        self.leader.is_none().then_some(leader.id)
    }

    /// Whether a leader has committed in its epoch, and a majority is available. The quorum may still be stalled.
    pub(crate) fn has_leader_and_majority(&self) -> bool {
        if let Some(node) = self.only_witness() {
            return node.quorum.hears_leader;
        }
        let has_committed = self
            .leader
            .as_ref()
            .is_some_and(|it| it.high_watermark.is_some());
        has_committed && self.usable + self.refusing_followers() >= self.majority
    }

    /// Whether a time on the leader's clock is as recent as the last Fetch of a healthy follower.
    fn is_recent(&self, at_ms: Option<i64>) -> bool {
        at_ms.is_some_and(|at_ms| self.leader_now_ms() - at_ms <= MAX_FETCH_SILENCE_MS as i64)
    }

    /// Counts the other voters that refuse this command, but fetch from the leader.
    fn refusing_followers(&self) -> usize {
        let others = self.voters.iter().filter(|it| !self.runs_here(it.id));
        others
            .filter(|it| it.refuses_command() && self.is_recent(it.replica.last_fetch_ms))
            .count()
    }

    /// Whether the quorum commits, and nothing shows that another log may be the right one.
    pub fn is_working(&self) -> bool {
        self.is_committing() && !self.findings.iter().any(|it| it.is_split)
    }

    /// Whether the quorum works, and each voter follows the leader, has its records, and can vote.
    pub fn is_caught_up(&self) -> bool {
        let Some(leader) = self.leader.as_ref().filter(|_| self.is_working()) else {
            return false;
        };
        let is_caught_up = |voter: &VoterReport| {
            // Under load, the lag may never be 0.
            (voter.epoch, voter.leader_id) == (Some(leader.epoch), Some(leader.id))
                && !voter.is_late
                && voter.unrecorded_address.is_none()
                && (voter.replica.lag == Some(0) || self.is_recent(voter.replica.last_caught_up_ms))
        };
        self.usable == self.voters.len()
            && self.voters.iter().all(is_caught_up)
            && !self.node.as_ref().is_some_and(|it| it.is_stopping)
    }

    /// Whether a longer timeout may tell more, because a name lookup or a running voter was too slow for this report.
    pub fn needs_more_time(&self) -> bool {
        self.voters.iter().any(|it| it.slow_lookup || it.is_late)
    }

    pub(super) fn leading_voter(&self) -> Option<&VoterReport> {
        let leader = self.leader.as_ref()?;
        self.voters.iter().find(|it| it.id == leader.id)
    }

    /// Returns the time on the leader's clock, which is that of the times of all replicas.
    pub fn leader_now_ms(&self) -> i64 {
        let own = self.leading_voter().and_then(|it| it.replica.last_fetch_ms);
        own.unwrap_or(self.now_ms)
    }

    /// Whether the local node has told its metadata, and follows the quorum.
    pub fn has_current_metadata(&self) -> bool {
        let is_current = |it: &NodeStatus| it.quorum.hears_leader && !it.must_not_vote();
        let replicas = self.voters.iter().map(|it| &it.replica);
        let mut replicas = replicas.chain(&self.observers);
        self.metadata.is_some()
            && self.node.as_ref().is_some_and(is_current)
            && !replicas.any(|it| Some(it.id) == self.node_id && self.is_behind(it))
    }

    /// Whether this replica has lacked records of the leader for a while.
    pub(super) fn is_behind(&self, replica: &ReplicaReport) -> bool {
        let is_old = |at_ms| self.leader_now_ms() - at_ms >= MAX_LAG_MS;
        replica.lag > Some(0) && replica.last_caught_up_ms.is_none_or(is_old)
    }

    /// Whether this controller runs from the file of the report, on this host.
    pub(super) fn runs_here(&self, id: NodeId) -> bool {
        let has_process =
            self.node.is_some() || matches!(self.node_error, Some(NodeError::NoSocket { .. }));
        self.node_id == Some(id) && has_process
    }

    /// Whether a voter is known to share its node with a broker.
    pub(super) fn has_nodes_with_both_roles(&self) -> bool {
        let mut brokers = self.metadata.iter().flat_map(|it| &it.overview.brokers);
        self.voters.iter().any(|it| it.colocated_broker.is_some())
            || brokers.any(|broker| self.voters.iter().any(|it| it.id == broker.id))
    }

    /// Returns when an observer has last fetched, on the leader's clock.
    pub fn last_fetch_ms(&self, id: NodeId) -> Option<i64> {
        self.observers.iter().find(|it| it.id == id)?.last_fetch_ms
    }

    /// Whether a node responds at the address of this voter.
    pub(super) fn responds(&self, id: NodeId) -> bool {
        self.voters
            .iter()
            .any(|it| it.id == id && it.error.is_none())
    }

    /// Whether the leader refuses this node for its log.
    pub(super) fn is_refused(&self, id: NodeId) -> bool {
        self.leader
            .as_ref()
            .is_some_and(|it| it.refused_logs.contains_key(&id))
    }

    /// Returns the newest epoch that any voter of the cluster knows.
    pub fn newest_epoch(&self) -> Option<Epoch> {
        let ours = self
            .voters
            .iter()
            .filter(|voter| !voter.is_foreign && !self.is_refused(voter.id));
        ours.filter_map(|voter| voter.epoch).max()
    }
}

impl BootstrapServer {
    pub(super) fn refuses_command(&self) -> bool {
        self.error
            .as_ref()
            .is_some_and(|it| it.kind.is_of_security())
    }
}

impl VoterReport {
    pub(super) fn refuses_command(&self) -> bool {
        self.error.is_some_and(PeerError::is_of_security)
    }

    pub fn address(&self) -> String {
        match self.host.is_empty() {
            true => "address unknown".to_owned(),
            false => host_port(&self.host, self.port),
        }
    }
}

/// The label in the text report. The web page has the same labels in its table `STATES`.
impl fmt::Display for VoterState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            VoterState::Leader => f.write_str("leader"),
            VoterState::Follower => f.write_str("follower"),
            VoterState::Local(role) => f.write_str(role),
            VoterState::Resigned => f.write_str("resigned"),
            VoterState::NoLeader => f.write_str("knows no leader"),
            VoterState::WaitsFor(leader) => write!(f, "waits for leader {leader}"),
            VoterState::Slow => f.write_str("slow to respond"),
            VoterState::SlowLookup => f.write_str("slow name lookup"),
            VoterState::Failed(error) => error.fmt(f),
            VoterState::WrongCluster => f.write_str("wrong cluster"),
            VoterState::WrongNode(other) => write!(f, "is node {other}"),
            VoterState::NewDirectory => f.write_str("has a new directory id"),
        }
    }
}

/// The value in the JSON. It is independent of the label, because scripts compare it.
impl Serialize for VoterState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let value = match self {
            VoterState::Leader => "leader",
            VoterState::Follower => "follower",
            VoterState::Local(role) => role,
            VoterState::Resigned => "resigned",
            VoterState::NoLeader => "knows no leader",
            VoterState::WaitsFor(leader) => {
                return serializer.collect_str(&format_args!("waits for leader {leader}"));
            }
            VoterState::Slow => "answers, but slowly",
            VoterState::SlowLookup => "slow name lookup",
            VoterState::Failed(PeerError::Refused) => "connection refused",
            VoterState::Failed(PeerError::Unreachable) => "unreachable",
            VoterState::Failed(PeerError::UnknownName) => "name does not resolve",
            VoterState::Failed(PeerError::TimedOut) => "no answer in time",
            VoterState::Failed(PeerError::Closed) => "closes the connection",
            VoterState::Failed(PeerError::NotKafka) => "does not speak Kafka's protocol",
            VoterState::Failed(PeerError::Tls) => "TLS fails",
            VoterState::Failed(PeerError::Authentication) => "refuses the log-in",
            VoterState::Failed(PeerError::Denied) => "permission denied",
            VoterState::Failed(PeerError::Other) => "cannot be reached",
            VoterState::WrongCluster => "of another cluster",
            VoterState::WrongNode(other) => {
                return serializer.collect_str(&format_args!("is node {other}"));
            }
            VoterState::NewDirectory => "has a new directory id",
        };
        serializer.serialize_str(value)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn errors_keep_their_names_in_json() {
        let errors = [
            NodeError::NotRunning,
            NodeError::NoSocket { pid: 7 },
            NodeError::PermissionDenied,
            NodeError::NoResponse,
        ];
        let expected = json!([
            {"kind": "doesNotRun"},
            {"kind": "hasNoSocket", "pid": 7},
            {"kind": "notForYou"},
            {"kind": "doesNotAnswer"},
        ]);
        assert_eq!(json!(errors), expected);
        assert_eq!(json!(PeerError::Authentication), "logIn");
    }

    #[test]
    fn the_page_shows_the_same_labels_as_the_text() {
        use PeerError::*;
        let page = include_str!("../server/http/page.html");
        let errors = [
            Refused,
            Unreachable,
            UnknownName,
            TimedOut,
            Closed,
            NotKafka,
            Tls,
            Authentication,
            Denied,
            Other,
        ];
        let others = [VoterState::Slow, VoterState::WrongCluster];
        for state in errors.map(VoterState::Failed).into_iter().chain(others) {
            let (value, label) = (json!(state), json!(state.to_string()));
            let entry = format!("{value}: {label},");
            assert!(value == label || page.contains(&entry), "{entry}");
        }
    }
}
