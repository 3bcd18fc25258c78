//! Merges the responses of the voters and of the local node into a report.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    path::PathBuf,
    time::{SystemTime, UNIX_EPOCH},
};

use kraftd_metadata::brokers::detection;
use kraftd_protocol::{
    ErrorCode, NodeId, Offset, Uuid, messages::describe_quorum::ReplicaState, program::Program,
};
use kraftd_raft::{self as raft, ReplicaProgress};

use super::{
    Verdict,
    node::{NodeStatus, PeerStatus},
    report::{
        Leader, OtherLeader, ReplicaReport, Report, STALLED_COMMIT_MS, VoterReport, VoterState,
    },
};
use crate::{
    client::probe::{Probe, Probed},
    config::{Voter, listeners::host_port},
    transport::PeerError,
};

/// If a voter times out, its last response to the local node is used instead, unless that is older than this.
const RECENT_MS: i64 = 1000;

impl Report {
    /// Returns a report without findings. `probes` are those of the `asked` nodes.
    pub(super) fn merge(
        voters: &[Voter],
        asked: &[Voter],
        probes: Vec<Probed>,
        node: Option<NodeStatus>,
        cluster_id: Option<String>,
    ) -> Report {
        let view = remote_leader(voters, &probes)
            .or_else(|| local_leader(node.as_ref()?, voters, &probes));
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
        let directory_ids = directory_ids(node.as_ref(), &answers);
        let reports = voters.iter().zip(probes).map(|(voter, probed)| {
            let is_foreign = probed.as_ref().is_ok_and(&is_foreign);
            let is_lost = |probe| !is_foreign && has_lost_records(probe, voter.id, &directory_ids);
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
            verdict: Verdict::unknown(),
            spare: 0,
            dir: PathBuf::new(),
            listed_voters: Vec::new(),
            file_node_id: None,
            options: String::new(),
            is_secured: false,
            has_never_run: false,
            login_option: String::new(),
            has_address_variable: false,
            bootstrap_servers: Vec::new(),
            has_copied_metadata: false,
            metadata_error: None,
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
        report.spare = report.usable.saturating_sub(report.majority);
        report
    }
}

/// Returns the directory ids of the voters, according to the logs of the local node and of those that have answered.
fn directory_ids(
    local: Option<&NodeStatus>,
    answers: &[(&Voter, &Probe)],
) -> Vec<(NodeId, String)> {
    let own = local.iter().flat_map(|node| &node.quorum.voters_in_log);
    let others = answers
        .iter()
        .flat_map(|(_, probe)| probe.remarks.directory_ids.clone());
    own.map(|it| (it.id, it.directory_id.clone()))
        .chain(others)
        .collect()
}

/// Returns whether the node that has answered lacks the records of voter `id`. One that is no voter by its own account
/// may only lack the record that adds it, so the directory ids in the other logs decide.
fn has_lost_records(probe: &Probe, id: NodeId, directory_ids: &[(NodeId, String)]) -> bool {
    let expected = Vec::from_iter(directory_ids.iter().filter(|it| it.0 == id).map(|it| &it.1));
    let is_another = |found| !expected.is_empty() && !expected.contains(&found);
    probe.has_lost_records || probe.observer_directory_id.as_ref().is_some_and(is_another)
}

/// Returns the nodes that lead another quorum than `leader` does. A leader that was just deposed is none of them.
fn other_leaders(leader: Option<NodeId>, answers: &[(&Voter, &Probe)]) -> Vec<OtherLeader> {
    let leaders = answers
        .iter()
        .filter_map(|(node, probe)| Some((node, &probe.claim, probe.quorum.as_ref()?)));
    let Some((_, own_claim, own)) = leaders.clone().find(|(node, ..)| Some(node.id) == leader)
    else {
        return Vec::new();
    };
    let key = |it: &ReplicaState| (it.replica_id, it.replica_directory_id);
    let is_own_voter = |voter| own.current_voters.iter().any(|it| key(it) == key(voter));
    let others = leaders.filter(|(_, claim, quorum)| {
        let claims = own_claim.as_ref().zip(claim.as_ref());
        claims.is_some_and(|(a, b)| a.conflicts_with(b))
            || !quorum.current_voters.iter().any(is_own_voter)
    });
    others
        .map(|(node, _, quorum)| OtherLeader {
            id: quorum.leader_id,
            address: host_port(&node.host, node.port),
        })
        .collect()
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
    let caught_up_ms = quorum
        .current_voters
        .iter()
        .map(|it| it.last_caught_up_timestamp);
    let waits = own.is_some_and(|own| own.log_end_offset > quorum.high_watermark);
    let estimate_ms = majority_lag_ms(caught_up_ms).filter(|_| waits);
    let wait_ms = probe.remarks.commit_wait_ms.or(estimate_ms);
    let leader = Leader {
        stalled_ms: wait_ms.filter(|ms| *ms >= STALLED_COMMIT_MS),
        voters: keys,
        refused_logs: probe.refused.clone(),
        refused_brokers: probe.remarks.refused_brokers.clone(),
        refused_topics: probe.remarks.refused_topics.clone(),
        unreachable_listeners: probe.remarks.unreachable_listeners.clone(),
        awaited_brokers: probe.remarks.awaited_brokers.clone(),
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

/// Returns the view of the local node, if it leads, or follows a leader that refuses this command.
fn local_leader(node: &NodeStatus, voters: &[Voter], probes: &[Probed]) -> Option<LeaderView> {
    let quorum = &node.quorum;
    let refuses = |id: NodeId| {
        let mut answers = voters.iter().zip(probes);
        answers.any(|(it, probed)| {
            it.id == id && probed.as_ref().is_err_and(|it| it.kind.is_of_security())
        })
    };
    let leader = Leader {
        stalled_ms: node.stalled_ms,
        id: quorum
            .leader_id
            .filter(|id| *id == node.node_id || quorum.hears_leader && refuses(*id))?,
        epoch: quorum.epoch,
        high_watermark: quorum.high_watermark,
        log_end_offset: quorum.log_end_offset,
        voters: Vec::new(),
        crash_detection: BTreeMap::new(),
        refused_logs: BTreeMap::new(),
        refused_brokers: BTreeMap::new(),
        refused_topics: Vec::new(),
        awaited_brokers: Vec::new(),
        unreachable_listeners: Vec::new(),
    };
    let (voters, observers) = (quorum.voters.iter(), quorum.observers.iter());
    Some(LeaderView::new(leader, voters.cloned(), observers.cloned()))
}

/// Returns how long ago a majority last had all records of a leader that does not tell how long its records wait. The
/// times are those of all voters. The leader's own is the present, and -1 means never.
fn majority_lag_ms(caught_up_ms: impl Iterator<Item = i64>) -> Option<u64> {
    let mut times = Vec::from_iter(caught_up_ms);
    times.sort_unstable_by_key(|ms| Reverse(*ms));
    let of_majority = *times.get(raft::majority(times.len()) - 1)?;
    (of_majority >= 0).then(|| times[0].abs_diff(of_majority))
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
            unrecorded_address: probe.remarks.unrecorded_address,
            snapshot_download: probe.remarks.download,
            colocated_broker: probe.colocated_broker,
            claim: probe.claim,
            certificate: probe.certificate,
            hears_leader: probe.remarks.hears_leader,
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

fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.unwrap_or_default().as_millis() as i64
}

#[cfg(test)]
mod tests {
    use kraftd_metadata::health::Health;
    use kraftd_protocol::Epoch;
    use serde_json::json;

    use super::*;
    use crate::{
        client::connection::RequestError,
        status::{Code, Level, NodeError, PeerAnswer, findings::findings},
    };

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

    /// Returns the report of node 1, which does not run, about one other voter.
    fn report_about(voter: VoterReport) -> Report {
        Report {
            dir: "data".into(),
            now_ms: NOW_MS,
            voters: vec![voter],
            node_id: Some(NodeId(1)),
            node_error: Some(NodeError::NotRunning),
            ..Report::merge(&[], &[], Vec::new(), None, None)
        }
    }

    /// Docker and Kubernetes remove the name of a stopped container.
    #[test]
    fn a_voter_that_has_lost_its_name_is_down() {
        let blames_name = |has_answered: bool| {
            let mut voter = late(false, ErrorCode::NONE, 0);
            voter.error = Some(PeerError::UnknownName);
            voter.peer_status = voter.peer_status.filter(|_| has_answered);
            let found = findings(&report_about(voter));
            found.iter().any(|it| it.code == Code::UnresolvedName)
        };
        assert!(!blames_name(true));
        assert!(blames_name(false));
    }

    #[test]
    fn the_missing_majority_is_an_effect_of_the_first_cause() {
        let found = findings(&report_about(late(false, ErrorCode::NONE, 0)));
        let codes = Vec::from_iter(found.iter().map(|it| it.code));
        assert_eq!(codes, [Code::ControllersDown, Code::ControllersUnreachable]);
        assert!(found[0].what.contains("is not running"));
        assert!(found[0].what.contains(
            "
No leader can be elected"
        ));
        assert!(found[1].what.contains("is unavailable: timed out"));
    }

    fn three_voters() -> [Voter; 3] {
        [1, 2, 3].map(|id| Voter {
            id: NodeId(id),
            host: format!("host-{id}"),
            port: 9093,
        })
    }

    /// Returns the report of voter 1 of three, which has seen no commit for five seconds. All voters respond.
    fn stalled(leader: i32, fetched_ms: Option<i64>) -> Report {
        let voters = three_voters();
        let node = json!({
            "version": "", "clusterId": "", "nodeId": 1, "nowMs": NOW_MS, "startedMs": 0, "peers": [],
            "role": "", "epoch": 7, "leaderId": leader, "hearsLeader": true, "stalledMs": 5_000,
            "logStartOffset": 0, "logEndOffset": 9, "logEndEpoch": 7, "durableEndOffset": 9,
            "standing": {"state": "sound"}, "granted": [], "refused": [], "foreignNodes": [],
            "voters": [{"id": 2, "lastFetchMs": fetched_ms}, {"id": 3}], "observers": [],
            "isStopping": false, "isReplaced": false,
        });
        let node = serde_json::from_value(node).expect("a status");
        let probes = vec![Ok(Probe::default()); 3];
        Report::merge(&voters, &voters, probes, Some(node), None)
    }

    #[test]
    fn a_leader_is_stalled_only_if_a_majority_has_fetched_from_it() {
        let code = |fetched_ms| findings(&stalled(1, fetched_ms))[0].code;
        assert_eq!(code(Some(NOW_MS)), Code::CommitsStalled);
        assert_eq!(code(None), Code::NoLeader);
    }

    #[test]
    fn a_follower_reports_a_stall_if_the_leader_cannot_be_asked() {
        let report = Report {
            is_local_only: true,
            ..stalled(2, None)
        };
        assert!(!report.is_committing());
        assert_eq!(findings(&report)[0].code, Code::CommitsStalled);
    }

    /// Only the link between this host and the leader has failed.
    #[test]
    fn a_leader_that_another_voter_hears_is_unknown_and_not_missing() {
        let level = |hears_leader| {
            let mut probe = Probe {
                leader: Some(NodeId(1)),
                ..Probe::default()
            };
            probe.remarks.hears_leader = hears_leader;
            let timed_out = RequestError::new(PeerError::TimedOut, "late");
            let probes = vec![Err(timed_out), Ok(probe), Ok(Probe::default())];
            let report = Report::merge(&three_voters(), &three_voters(), probes, None, None);
            report.judged().verdict.level
        };
        assert_eq!([true, false].map(level), [Level::Unknown, Level::Critical]);
    }

    #[test]
    fn a_node_without_a_leader_is_critical_even_if_only_it_can_be_asked() {
        let mut report = Report {
            is_local_only: true,
            ..stalled(2, None)
        };
        let node = report.node.as_mut().expect("a node");
        (node.stalled_ms, node.quorum.hears_leader) = (None, false);
        let verdict = report.judged().verdict;
        assert_eq!(
            (verdict.level, verdict.code),
            (Level::Critical, Some(Code::NoLeader))
        );
    }

    /// The brokers may have returned since this node has last caught up.
    #[test]
    fn the_metadata_of_a_node_that_is_behind_proves_no_outage() {
        let level = |since_ms: i64| {
            let mut report = stalled(1, Some(NOW_MS));
            let leader = report.leader.as_mut().expect("a leader");
            (leader.stalled_ms, leader.high_watermark) = (None, Some(Offset(9)));
            report.node.as_mut().expect("a node").node_id = NodeId(2);
            report.node_id = Some(NodeId(2));
            let at_ms = report.leader_now_ms() - since_ms;
            let replica = &mut report.voters[1].replica;
            (replica.lag, replica.last_caught_up_ms) = (Some(3), Some(at_ms));
            let mut health = Health::default();
            let owners = [NodeId(101), NodeId(102)].into();
            health.shared_addresses = [("kafka:9092".to_owned(), owners)].into();
            report.metadata = Some(health);
            report.judged().verdict.level
        };
        let levels = [100, 60_000].map(level);
        assert_eq!(levels, [Level::Critical, Level::Unknown]);
    }

    #[test]
    fn only_the_lag_of_a_majority_counts() {
        let lag = |times: &[i64]| majority_lag_ms(times.iter().copied());
        assert_eq!(lag(&[100, 9_000, 8_900]), Some(100));
        assert_eq!(lag(&[100, 9_000, -1, 8_900, 200]), Some(8_800));
        assert_eq!([lag(&[-1, 9_000, -1]), lag(&[])], [None, None]);
    }

    #[test]
    fn a_slow_name_lookup_is_not_reported_as_an_unknown_name() {
        let report = late(true, ErrorCode::NONE, 0);
        assert_eq!(json!(report.state), "slow name lookup");
        assert_eq!(report.address(), "[::1]:9093");
    }
}
