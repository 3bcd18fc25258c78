//! Creates a report: queries the local node and all voters, and merges their responses.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    io,
    path::{self, Path, PathBuf},
    thread,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use super::{
    findings::findings,
    histories::other_leaders,
    node::{NodeStatus, PeerStatus},
    report::{Leader, NodeError, ReplicaReport, Report, VoterReport, VoterState},
    socket,
};
use crate::{
    client::{
        connection::{Connector, RequestError},
        probe::{self, Probe, Probed},
        quorum,
        target::Target,
    },
    config::{Identity, Voter, WarningKind},
    log::{directory, lost_majority::Survivor},
    metadata::{brokers::detection, health::Health},
    protocol::{
        ErrorCode, NodeId, Offset, Uuid, messages::describe_quorum::ReplicaState, program::Program,
    },
    raft::{self, ReplicaProgress},
    transport::PeerError,
};

/// The minimum timeout for the local node. It responds without the network, and knows much about the other voters.
const MIN_LOCAL_TIMEOUT: Duration = Duration::from_millis(250);
/// If a voter times out, its last response to the local node is used instead, unless that is older than this.
const RECENT_MS: i64 = 1000;

/// A voter whose address is unknown counts as down if it has not fetched for Kafka's default fetch timeout.
const MAX_SILENCE_MS: i64 = 2000;

/// Creates reports from the point of view of one node.
pub struct Reporter {
    file: PathBuf,
    identity: Identity,
    cluster_id: Option<String>,
}

impl Reporter {
    /// `file` is the configuration file of the node. `cluster_id` is the id in its `meta.properties`, if known. The
    /// caller reads it, so that a report does not wait for a stalled disk.
    pub fn new(file: &Path, identity: Identity, cluster_id: Option<String>) -> Reporter {
        Reporter {
            file: path::absolute(file).unwrap_or_else(|_| file.to_owned()),
            identity,
            cluster_id,
        }
    }

    /// Queries the voters, and blocks until they have responded or timed out.
    ///
    /// The voters in the log take precedence over those in the configuration.
    pub fn report(&self, timeout: Duration) -> Report {
        let identity = &self.identity;
        let mut report = self.report_on(&identity.voters, timeout);
        let voters_in_log = self.voters_in_log(&report, timeout);
        if !voters_in_log.is_empty() {
            if voters_in_log != identity.voters {
                report = self.report_on(&voters_in_log, timeout);
            }
            report.has_voters_in_log = true;
        }
        report.findings = findings(&report);
        report
    }

    /// Returns the voters of a dynamic quorum. The local node names them, or else the leader, the log on the disk, or
    /// any other controller. `report` is about the voters in the file.
    fn voters_in_log(&self, report: &Report, timeout: Duration) -> Vec<Voter> {
        let identity = &self.identity;
        match &report.node {
            Some(node) => return node.voters_in_log(),
            None if !identity.voters.is_empty() && !report.has_voters_in_log => return Vec::new(),
            None => {}
        }
        let target = Target::of(identity, Connector::of(identity, timeout));
        let mut voters = quorum::voters_in_log(&target.servers, &target.connector);
        if voters.is_empty() && report.node_error == Some(NodeError::NotRunning) {
            voters = stored_voters(&identity.metadata_log_dir).unwrap_or_default();
        }
        if voters.is_empty() {
            voters = target.known_voters().unwrap_or_default();
        }
        voters
    }

    /// Queries the local node, if it is a controller, and the voters at the same time.
    fn query(
        &self,
        voters: &[Voter],
        timeout: Duration,
    ) -> (Option<io::Result<NodeStatus>>, Vec<Probed>) {
        let identity = &self.identity;
        let (dir, is_controller) = (&identity.metadata_log_dir, identity.is_controller);
        let ask = move || is_controller.then(|| socket::ask(dir, timeout.max(MIN_LOCAL_TIMEOUT)));
        thread::scope(|scope| {
            let local = thread::Builder::new().spawn_scoped(scope, ask);
            let connector = Connector::of(identity, timeout);
            let probes = probe::all(voters, self.cluster_id.as_deref(), &connector);
            let node = match local {
                Ok(local) => local.join().unwrap_or_default(),
                // The user has reached the process limit.
                Err(_) => ask(),
            };
            (node, probes)
        })
    }

    fn report_on(&self, voters: &[Voter], timeout: Duration) -> Report {
        let identity = &self.identity;
        let dir = &identity.metadata_log_dir;
        let asked = with_servers(voters, &identity.bootstrap_servers);
        let (node, probes) = self.query(&asked, timeout);
        let (node, node_error) = match node {
            Some(Ok(node)) => (Some(node), None),
            Some(Err(error)) => (None, Some(node_error(&error, dir))),
            None => (None, None),
        };
        let has_voters_in_log = match node.as_ref().map(|node| &node.quorum) {
            Some(quorum) if !quorum.voters_in_log.is_empty() => true,
            Some(quorum) if quorum.log_end_offset > Offset(0) => false,
            Some(_) | None => identity.voters.is_empty() || names_voters_in_log(&probes),
        };
        let lacks_secrets = identity
            .values
            .warnings
            .iter()
            .any(|it| it.kind == WarningKind::UnreadSecret);
        Report {
            dir: dir.clone(),
            listed_voters: identity.voters.iter().map(|it| it.id).collect(),
            is_local_only: lacks_secrets && node.is_some() && probes.iter().all(Result::is_err),
            file: self.file.display().to_string(),
            has_voters_in_log,
            node_id: identity.is_controller.then_some(identity.node_id),
            node_error,
            ..Report::merge(voters, &asked, probes, node, self.cluster_id.clone())
        }
    }
}

impl Report {
    /// Creates a report without a local node. `metadata` is called if there is a leader, from which it may copy the
    /// metadata.
    pub fn remote(
        target: &Target,
        metadata: impl FnOnce() -> Option<Health>,
    ) -> Result<Report, RequestError> {
        let voters = target.voters()?;
        let asked = with_servers(&voters, &target.servers);
        let mut probes = probe::all(&asked, None, &target.connector);
        judge_without_address(&voters, &mut probes);
        let has_voters_in_log = names_voters_in_log(&probes);
        let mut answers = probes
            .iter()
            .flatten()
            .filter(|probe| probe.leader.is_some());
        let of_leader = answers.clone().find(|probe| probe.quorum.is_some());
        let cluster_id = of_leader
            .or_else(|| answers.next())
            .and_then(|probe| probe.cluster_id.clone());
        let mut report = Report::merge(&voters, &asked, probes, None, cluster_id);
        report.has_voters_in_log = has_voters_in_log;
        Ok(report.with_metadata(|_| metadata()))
    }

    /// Completes a report that lacks current metadata. If there is a leader, `copy` gets it, and may copy its metadata.
    pub fn with_metadata(mut self, copy: impl FnOnce(&VoterReport) -> Option<Health>) -> Report {
        let leader = self.leader.as_ref().filter(|_| self.is_committing());
        let leader = leader.and_then(|leader| self.voters.iter().find(|it| it.id == leader.id));
        self.metadata = leader.and_then(copy).or(self.metadata);
        self.findings = findings(&self);
        self
    }

    /// Merges the responses of the voters and of the local node. `probes` are those of the `asked` nodes.
    fn merge(
        voters: &[Voter],
        asked: &[Voter],
        probes: Vec<Probed>,
        node: Option<NodeStatus>,
        cluster_id: Option<String>,
    ) -> Report {
        let view = remote_leader(voters, &probes).or(node.as_ref().and_then(local_leader));
        let cluster_id = node
            .as_ref()
            .map(|node| node.cluster_id.clone())
            .or(cluster_id);
        let is_foreign = |probe: &Probe| {
            let theirs = probe.cluster_id.as_ref();
            probe.is_foreign || theirs.zip(cluster_id.as_ref()).is_some_and(|(a, b)| a != b)
        };
        let leader_id = view.as_ref().map(|view| view.leader.id);
        let answers = asked
            .iter()
            .zip(&probes)
            .filter_map(|(node, probed)| Some((node, probed.as_ref().ok()?)));
        let answers: Vec<_> = answers.filter(|(_, probe)| !is_foreign(probe)).collect();
        let other_leaders = other_leaders(leader_id, &answers);
        let reports = voters.iter().zip(probes).map(|(voter, probed)| {
            let is_foreign = probed.as_ref().is_ok_and(&is_foreign);
            let is_lost = |probe| !is_foreign && has_lost_records(probe, voter.id, node.as_ref());
            let has_lost_records = probed.as_ref().is_ok_and(is_lost);
            let mut report = VoterReport::new(voter, probed, is_foreign, leader_id);
            report.has_lost_records = has_lost_records && report.impostor.is_none();
            // If the node is foreign, the leader's data for this id belongs to the node that had the id before.
            let replica = view.as_ref().and_then(|view| view.voters.get(&voter.id));
            if let Some(replica) = replica.filter(|_| !is_foreign) {
                report.replica = replica.clone();
            }
            if let Some(node) = &node {
                report.merge_local_status(node);
            }
            if view
                .as_ref()
                .is_some_and(|view| view.has_new_directory(voter.id))
            {
                report.has_new_directory = true;
                report.state = VoterState::NewDirectory;
            }
            report
        });
        let reports = reports.collect();
        let (leader, observers) = view.map(|view| (view.leader, view.observers)).unzip();
        // The leader keeps the former directory of a node for some minutes.
        let mut observers: Vec<ReplicaReport> = observers.unwrap_or_default();
        observers.sort_by_key(|it| (it.id, Reverse(it.last_fetch_ms)));
        observers.dedup_by_key(|it| it.id);
        let mut report = Report {
            dir: PathBuf::new(),
            listed_voters: Vec::new(),
            now_ms: now_ms(),
            file: "the configuration of the controllers".to_owned(),
            leader,
            other_leaders,
            majority: raft::majority(voters.len()),
            usable: 0,
            voters: reports,
            has_voters_in_log: false,
            observers,
            cluster_id,
            node_id: None,
            metadata: node.as_ref().and_then(|node| node.metadata.clone()),
            node,
            node_error: None,
            is_local_only: false,
            findings: Vec::new(),
        };
        report.usable = report.usable_voters().count();
        report
    }
}

/// Whether a node of this cluster says that the voters are in the log.
fn names_voters_in_log(probes: &[Probed]) -> bool {
    probes
        .iter()
        .flatten()
        .filter(|it| !it.is_foreign)
        .any(|probe| {
            let mut voters = probe.quorum.iter().flat_map(|it| &it.current_voters);
            probe.remarks.has_voters_in_log && !probe.remarks.voters.is_empty()
                || voters.any(|it| it.replica_directory_id != Uuid::ZERO)
        })
}

/// Returns the voters in the log of a node that does not run.
fn stored_voters(dir: &Path) -> Option<Vec<Voter>> {
    let voters = Survivor::read(dir).ok()?.voters?.voters.into_iter();
    let voters = voters.filter_map(|voter| {
        let endpoint = voter.endpoints.into_iter().next()?;
        Some(Voter {
            id: voter.voter_id,
            host: endpoint.host,
            port: endpoint.port,
        })
    });
    Some(voters.collect())
}

/// Replaces the answers of the voters whose addresses are unknown by what the leader knows of them.
fn judge_without_address(voters: &[Voter], probes: &mut [Probed]) {
    let Some(quorum) = probes.iter().flatten().find_map(|it| it.quorum.clone()) else {
        return;
    };
    let fetched_ms = |id| {
        let replica = quorum.current_voters.iter().find(|it| it.replica_id == id);
        replica.map_or(0, |it| it.last_fetch_timestamp)
    };
    for (voter, probed) in voters
        .iter()
        .zip(probes)
        .filter(|(it, _)| it.host.is_empty())
    {
        *probed = match fetched_ms(quorum.leader_id).saturating_sub(fetched_ms(voter.id))
            <= MAX_SILENCE_MS
        {
            true => Ok(Probe {
                leader: Some(quorum.leader_id),
                epoch: Some(quorum.leader_epoch),
                ..Probe::default()
            }),
            false => Err(RequestError::new(
                PeerError::TimedOut,
                "it does not fetch from the leader",
            )),
        };
    }
}

/// Returns the voters, followed by the bootstrap servers at other addresses. These may lead quorums of their own.
fn with_servers(voters: &[Voter], servers: &[(String, u16)]) -> Vec<Voter> {
    let is_voter = |host: &str, port| voters.iter().any(|it| it.host == host && it.port == port);
    let others = servers
        .iter()
        .filter(|(host, port)| !voters.is_empty() && !is_voter(host, *port));
    let others = others.cloned().map(|(host, port)| Voter {
        id: NodeId::NONE,
        host,
        port,
    });
    voters.iter().cloned().chain(others).collect()
}

/// Returns whether the node that has answered lacks the records of voter `id`. One that is no voter by its own account
/// may only lack the record that adds it, so the directory id in the local node's log decides.
fn has_lost_records(probe: &Probe, id: NodeId, local: Option<&NodeStatus>) -> bool {
    let mut voters = local.iter().flat_map(|node| &node.quorum.voters_in_log);
    let expected = voters.find(|it| it.id == id).map(|it| &it.directory_id);
    let ids = expected.zip(probe.observer_directory_id.as_ref());
    probe.has_lost_records || ids.is_some_and(|(expected, found)| expected != found)
}

/// A leader, and what it knows about the replicas.
struct LeaderView {
    leader: Leader,
    voters: BTreeMap<NodeId, ReplicaReport>,
    observers: Vec<ReplicaReport>,
}

impl LeaderView {
    fn new(
        leader: Leader,
        voters: impl Iterator<Item = ReplicaProgress>,
        observers: impl Iterator<Item = ReplicaProgress>,
    ) -> LeaderView {
        let end = leader.log_end_offset;
        let report = |replica| ReplicaReport::new(replica, end);
        let voters = voters.map(report).map(|voter| (voter.id, voter));
        LeaderView {
            leader,
            voters: voters.collect(),
            observers: observers.map(report).collect(),
        }
    }

    /// Whether the node of this voter fetches as an observer. The times decide, because the leader keeps a former
    /// observer for some minutes after it has become a voter.
    fn has_new_directory(&self, id: NodeId) -> bool {
        let as_voter = self.voters.get(&id).and_then(|voter| voter.last_fetch_ms);
        let mut observers = self.observers.iter();
        let mut keys = self.leader.voters.iter();
        let is_static = keys.any(|(_, directory_id)| directory_id.is_none());
        !is_static
            && observers.any(|observer| observer.id == id && observer.last_fetch_ms > as_voter)
    }
}

/// Returns the leader of the newest epoch, according to itself.
fn remote_leader(voters: &[Voter], probes: &[Probed]) -> Option<LeaderView> {
    let answers = voters.iter().zip(probes);
    let answers = answers.filter_map(|(voter, probed)| {
        let probe = probed.as_ref().ok().filter(|probe| !probe.is_foreign)?;
        let quorum = probe.quorum.as_ref()?;
        (quorum.leader_id == voter.id).then_some((quorum, probe))
    });
    // A node that runs alone may have any epoch.
    let (quorum, probe) =
        answers.max_by_key(|(it, _)| (it.current_voters.len() > 1, it.leader_epoch))?;
    let mut all = quorum.current_voters.iter();
    let own = all.find(|replica| replica.replica_id == quorum.leader_id);
    let key = |voter: &ReplicaState| {
        let directory_id = Some(voter.replica_directory_id).filter(|id| *id != Uuid::ZERO);
        (voter.replica_id, directory_id.map(|id| id.to_string()))
    };
    let mut keys: Vec<_> = quorum.current_voters.iter().map(key).collect();
    keys.sort_unstable();
    let leader = Leader {
        voters: keys,
        refused_logs: probe.refused.clone(),
        refused_brokers: probe.remarks.refused_brokers.clone(),
        crash_detection: detection::read(quorum),
        id: quorum.leader_id,
        epoch: quorum.leader_epoch,
        high_watermark: quorum.high_watermark.known(),
        log_end_offset: own.map_or(Offset::NONE, |own| own.log_end_offset),
    };
    let known = |ms: i64| Some(ms).filter(|ms| *ms >= 0);
    let progress = |replica: &ReplicaState| ReplicaProgress {
        id: replica.replica_id,
        log_end_offset: replica.log_end_offset.known(),
        last_fetch_ms: known(replica.last_fetch_timestamp),
        last_caught_up_ms: known(replica.last_caught_up_timestamp),
    };
    let voters = quorum.current_voters.iter().map(progress);
    Some(LeaderView::new(
        leader,
        voters,
        quorum.observers.iter().map(progress),
    ))
}

/// Returns the view of the local node if it is the leader. This is used if it did not respond over the network.
fn local_leader(node: &NodeStatus) -> Option<LeaderView> {
    let quorum = &node.quorum;
    let leader = Leader {
        id: quorum.leader_id.filter(|leader| *leader == node.node_id)?,
        epoch: quorum.epoch,
        high_watermark: quorum.high_watermark,
        log_end_offset: quorum.log_end_offset,
        voters: Vec::new(),
        crash_detection: BTreeMap::new(),
        refused_logs: BTreeMap::new(),
        refused_brokers: BTreeMap::new(),
    };
    let (voters, observers) = (quorum.voters.iter(), quorum.observers.iter());
    Some(LeaderView::new(leader, voters.cloned(), observers.cloned()))
}

impl ReplicaReport {
    fn new(progress: ReplicaProgress, leader_end: Offset) -> ReplicaReport {
        let lag = |end: Offset| (leader_end.0 - end.0).max(0);
        ReplicaReport {
            id: progress.id,
            log_end_offset: progress.log_end_offset,
            lag: progress.log_end_offset.map(lag),
            last_fetch_ms: progress.last_fetch_ms,
            last_caught_up_ms: progress.last_caught_up_ms,
        }
    }
}

impl VoterReport {
    fn new(
        voter: &Voter,
        probed: Probed,
        is_foreign: bool,
        current_leader: Option<NodeId>,
    ) -> VoterReport {
        let (probe, error) = match probed {
            Ok(probe) => (probe, None),
            Err(error) => (Probe::default(), Some(error)),
        };
        let leader_there = probe.quorum.as_ref().map(|quorum| quorum.leader_id);
        let impostor = probe
            .other_node
            .or(leader_there.filter(|leader| *leader != voter.id));
        let state = match (&error, probe.leader) {
            (Some(error), _) if error.slow_lookup => VoterState::SlowLookup,
            (Some(error), _) => VoterState::Failed(error.kind),
            (None, _) if is_foreign => VoterState::WrongCluster,
            (None, _) if let Some(other) = impostor => VoterState::WrongNode(other),
            (None, None) => VoterState::NoLeader,
            (None, Some(leader)) if leader == voter.id && current_leader != Some(leader) => {
                VoterState::Resigned
            }
            (None, Some(leader)) if current_leader != Some(leader) => VoterState::WaitsFor(leader),
            (None, Some(leader)) if leader == voter.id => VoterState::Leader,
            (None, Some(_)) => VoterState::Follower,
        };
        VoterReport {
            id: voter.id,
            host: voter.host.clone(),
            port: voter.port,
            state,
            program: probe.program,
            error: error.as_ref().map(|it| it.kind),
            slow_lookup: error.as_ref().is_some_and(|it| it.slow_lookup),
            is_late: false,
            fetches_without_a_name: false,
            impostor,
            error_reason: error.map(|it| it.reason),
            cluster_id: probe.cluster_id,
            is_foreign,
            has_new_directory: false,
            has_lost_records: false,
            snapshot_download: probe.remarks.download,
            claim: probe.claim,
            epoch: probe.epoch,
            leader_id: probe.leader,
            replica: ReplicaReport {
                id: voter.id,
                ..Default::default()
            },
            peer_status: None,
        }
    }

    /// Adds what the local node knows about itself, or about this other voter.
    fn merge_local_status(&mut self, node: &NodeStatus) {
        if node.node_id == self.id {
            self.state = match node.quorum.leader_id {
                Some(leader) if leader != self.id && !node.quorum.hears_leader => {
                    VoterState::WaitsFor(leader)
                }
                _ => VoterState::Local(node.quorum.role.clone()),
            };
            self.program = Some(Program::Kraftd(Some(node.version.clone())));
            self.epoch = Some(node.quorum.epoch);
            self.leader_id = node.quorum.leader_id;
            self.cluster_id = Some(node.cluster_id.clone());
            let end = node.quorum.log_end_offset;
            self.replica.log_end_offset.get_or_insert(end);
        } else {
            let peer = node.peers.iter().find(|peer| peer.id == self.id);
            self.peer_status = peer.cloned();
            let fetches = self.has_recently_fetched_from(node);
            match self.error {
                Some(PeerError::TimedOut) => {
                    if fetches {
                        let quorum = &node.quorum;
                        (self.epoch, self.leader_id) = (Some(quorum.epoch), quorum.leader_id);
                        self.mark_late();
                    }
                    self.use_recent_response(node.now_ms);
                }
                Some(PeerError::UnknownName) => self.fetches_without_a_name = fetches,
                _ => {}
            }
        }
    }

    /// Whether this voter has recently fetched from the local node, which is the leader. It may do so even if
    /// it did not answer in time.
    fn has_recently_fetched_from(&self, leader: &NodeStatus) -> bool {
        let mut replicas = leader.quorum.voters.iter();
        let replica = replicas.find(|replica| replica.id == self.id);
        let fetched_ms = replica.and_then(|replica| replica.last_fetch_ms);
        fetched_ms.is_some_and(|at_ms| leader.now_ms - at_ms <= RECENT_MS)
    }

    fn mark_late(&mut self) {
        self.state = VoterState::Slow;
        (self.error, self.error_reason) = (None, None);
        (self.slow_lookup, self.is_late) = (false, true);
    }

    /// If this voter has recently answered the local node, uses that answer: the voter works, but is too slow
    /// for the timeout.
    fn use_recent_response(&mut self, now_ms: i64) {
        let peer_status = self.peer_status.as_ref();
        let peer_status = peer_status.filter(|peer_status| peer_status.last_failure.is_none());
        let Some((_, answer)) = peer_status.and_then(PeerStatus::last_response) else {
            return;
        };
        if now_ms - answer.at_ms > RECENT_MS {
            return;
        }
        (self.epoch, self.leader_id) = (answer.leader_epoch, answer.leader_id);
        self.is_foreign = answer.error == ErrorCode::INCONSISTENT_CLUSTER_ID.name();
        self.mark_late();
        if self.is_foreign {
            self.state = VoterState::WrongCluster;
            self.replica = ReplicaReport {
                id: self.id,
                ..Default::default()
            };
        }
    }
}

fn node_error(error: &io::Error, dir: &Path) -> NodeError {
    match error.kind() {
        io::ErrorKind::PermissionDenied => NodeError::PermissionDenied,
        io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => {
            match directory::holder(dir) {
                Some(pid) => NodeError::NoSocket { pid },
                None => NodeError::NotRunning,
            }
        }
        _ => NodeError::NoResponse,
    }
}

fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.unwrap_or_default().as_millis() as i64
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{protocol::Epoch, status::PeerAnswer};

    const NOW_MS: i64 = 1_000_000;

    /// A voter that has timed out, with an earlier answer to the local node.
    fn late(slow_lookup: bool, error: ErrorCode, at_ms: i64) -> VoterReport {
        let voter = Voter {
            id: NodeId(2),
            host: "::1".to_owned(),
            port: 9093,
        };
        let timed_out = RequestError {
            slow_lookup,
            ..RequestError::new(PeerError::TimedOut, "late")
        };
        let mut report = VoterReport::new(&voter, Err(timed_out), false, None);
        let answer = PeerAnswer {
            at_ms,
            error: error.name().to_owned(),
            leader_epoch: Some(Epoch(7)),
            ..PeerAnswer::default()
        };
        report.peer_status = Some(PeerStatus {
            id: voter.id,
            host: voter.host,
            port: voter.port,
            last_answers: BTreeMap::from([("Fetch".to_owned(), answer)]),
            last_failure: None,
        });
        report.use_recent_response(NOW_MS);
        report
    }

    #[test]
    fn a_recent_response_to_the_local_node_outweighs_a_timeout() {
        let foreign = late(false, ErrorCode::INCONSISTENT_CLUSTER_ID, NOW_MS - 12);
        assert!(foreign.is_foreign && foreign.error.is_none());
        assert_eq!(json!(foreign.state), "of another cluster");
        let slow = late(true, ErrorCode::NONE, NOW_MS - 12);
        assert_eq!((slow.error, slow.epoch), (None, Some(Epoch(7))));
        assert_eq!(json!(slow.state), "answers, but slowly");
        let gone = late(false, ErrorCode::NONE, NOW_MS - RECENT_MS - 1);
        assert_eq!(gone.error, Some(PeerError::TimedOut));
        assert_eq!(json!(gone.state), "no answer in time");
    }

    #[test]
    fn the_missing_majority_is_reported_before_its_causes() {
        let report = Report {
            dir: "data".into(),
            listed_voters: Vec::new(),
            is_local_only: false,
            now_ms: NOW_MS,
            file: String::new(),
            cluster_id: None,
            leader: None,
            other_leaders: Vec::new(),
            majority: 1,
            usable: 0,
            voters: vec![late(false, ErrorCode::NONE, 0)],
            has_voters_in_log: false,
            observers: Vec::new(),
            node_id: Some(NodeId(1)),
            metadata: None,
            node: None,
            node_error: Some(NodeError::NotRunning),
            findings: Vec::new(),
        };
        let found = findings(&report);
        let found = Vec::from_iter(found.iter().map(|finding| &finding.what));
        let expected = [
            "No leader can be elected",
            "is not running",
            "is unavailable: timed out",
        ];
        assert_eq!(found.len(), expected.len(), "{found:?}");
        for (what, expected) in found.iter().zip(expected) {
            assert!(what.contains(expected), "{what}");
        }
    }

    #[test]
    fn a_slow_name_lookup_is_not_reported_as_an_unknown_name() {
        let report = late(true, ErrorCode::NONE, 0);
        assert_eq!(json!(report.state), "slow name lookup");
        assert_eq!(report.address(), "[::1]:9093");
    }
}
