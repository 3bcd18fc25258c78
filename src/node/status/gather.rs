//! Creates a report: finds the voters, and queries them and the local node.

use std::{
    env, io,
    path::{self, Path, PathBuf},
    sync::Arc,
    thread,
    time::Duration,
};

use kraftd_base::words::{joined, shell_arguments, shell_word};
use kraftd_metadata::health::Health;
use kraftd_protocol::{NodeId, Offset, Uuid};
use kraftd_security::sasl::Login;
use rustls::ClientConfig;

use super::{
    ADDRESS_VARIABLE, Finding, Verdict,
    findings::{findings, nothing_checked},
    node::NodeStatus,
    report::{BootstrapServer, NodeError, Report, VoterReport},
    socket,
};
use crate::{
    client::{
        connection::{Connector, RequestError},
        probe::{self, Probe, Probed},
        target::Target,
    },
    config::{Identity, Voter, WarningKind, listeners::host_port},
    log::{directory, lost_majority::Survivor},
    transport::PeerError,
};

/// How long a voter may take to respond. All views wait equally long, so that they reach the same verdict.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The minimum timeout for the local node. It responds without the network, and knows much about the other voters.
const MIN_LOCAL_TIMEOUT: Duration = Duration::from_millis(250);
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
    pub fn report(&self, connector: &Connector) -> Report {
        let identity = &self.identity;
        let mut report = self.report_on(&identity.voters, connector);
        let voters_in_log = self.voters_in_log(&report, connector);
        if !voters_in_log.is_empty() {
            if voters_in_log != identity.voters {
                report = self.report_on(&voters_in_log, connector);
            }
            report.has_voters_in_log = true;
        } else if report.voters.is_empty() {
            // The errors of the bootstrap servers say why no voter is known.
            report = self.report_from(
                &[],
                &servers_besides(&[], &identity.bootstrap_servers),
                connector,
            );
        }
        report.judged()
    }

    /// Makes the report with what a running node uses for its peers.
    pub(crate) fn report_as_node(
        &self,
        tls: Option<Arc<ClientConfig>>,
        login: Option<Arc<Login>>,
        timeout: Duration,
    ) -> Report {
        self.report(&Connector::new_secured(tls.map(Ok), login.map(Ok), timeout))
    }

    /// Returns the voters of a dynamic quorum. The local node names them, or else the leader, the log on the disk, or
    /// any other controller. `report` is about the voters in the file.
    fn voters_in_log(&self, report: &Report, connector: &Connector) -> Vec<Voter> {
        let identity = &self.identity;
        match &report.node {
            Some(node) => return node.voters_in_log(),
            None if !identity.voters.is_empty() && !report.has_voters_in_log => return Vec::new(),
            None => {}
        }
        let target = Target::of(identity, connector.clone());
        let (mut voters, is_silent) = match target.voters_in_log() {
            Ok(voters) => (voters, false),
            Err(error) => (Vec::new(), error.is_silence()),
        };
        if voters.is_empty() && report.node_error == Some(NodeError::NotRunning) {
            voters = stored_voters(&identity.metadata_log_dir).unwrap_or_default();
        }
        if voters.is_empty() && !is_silent {
            voters = target.known_voters().unwrap_or_default();
        }
        voters
    }

    /// Queries the local node, if it is a controller, and the voters at the same time.
    fn query(
        &self,
        voters: &[Voter],
        connector: &Connector,
    ) -> (Option<io::Result<NodeStatus>>, Vec<Probed>) {
        let identity = &self.identity;
        let (dir, is_controller) = (&identity.metadata_log_dir, identity.is_controller);
        let timeout = connector.timeout.max(MIN_LOCAL_TIMEOUT);
        let ask = move || is_controller.then(|| socket::ask(dir, timeout));
        thread::scope(|scope| {
            let local = thread::Builder::new().spawn_scoped(scope, ask);
            let probes = probe::all(voters, self.cluster_id.as_deref(), connector);
            let node = match local {
                Ok(local) => local.join().unwrap_or_default(),
                // The user has reached the process limit.
                Err(_) => ask(),
            };
            (node, probes)
        })
    }

    fn report_on(&self, voters: &[Voter], connector: &Connector) -> Report {
        self.report_from(
            voters,
            &with_servers(voters, &self.identity.bootstrap_servers),
            connector,
        )
    }

    /// `asked` begins with the voters.
    fn report_from(&self, voters: &[Voter], asked: &[Voter], connector: &Connector) -> Report {
        let identity = &self.identity;
        let dir = &identity.metadata_log_dir;
        let (node, mut probes) = self.query(asked, connector);
        judge_by_leader(asked, &mut probes);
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
        let server = |(host, port): &(String, u16)| {
            let mut answers = asked.iter().zip(&probes);
            let answer = answers.find(|(it, _)| it.host == *host && it.port == *port);
            let probe = answer.and_then(|(_, it)| it.as_ref().ok());
            let error = answer.and_then(|(_, it)| it.as_ref().err());
            BootstrapServer {
                address: host_port(host, *port),
                responds: probe.is_some(),
                error: error.cloned(),
                node: probe.and_then(Probe::kraftd_id),
            }
        };
        let is_secured = connector.is_secured();
        let file = shell_word(self.file.display());
        Report {
            bootstrap_servers: identity.bootstrap_servers.iter().map(server).collect(),
            dir: dir.clone(),
            has_never_run: voters.is_empty()
                && node_error == Some(NodeError::NotRunning)
                && self.cluster_id.is_some()
                && identity.all_dirs().iter().all(|it| directory::is_blank(it)),
            listed_voters: identity.voters.iter().map(|it| it.id).collect(),
            file_node_id: Some(identity.node_id),
            options: format!(" -c {file}"),
            login_option: match is_secured {
                true => format!(" --command-config {file}"),
                false => String::new(),
            },
            is_secured,
            is_local_only: lacks_secrets && node.is_some() && probes.iter().all(Result::is_err),
            file: self.file.display().to_string(),
            has_voters_in_log,
            node_id: identity.is_controller.then_some(identity.node_id),
            node_error,
            ..Report::merge(voters, asked, probes, node, self.cluster_id.clone())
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
        let mut answers = probes
            .iter()
            .flatten()
            .filter(|probe| probe.leader.is_some());
        let of_leader = answers.clone().find(|probe| probe.quorum.is_some());
        let cluster_id = of_leader
            .or_else(|| answers.next())
            .and_then(|probe| probe.cluster_id.clone());
        // A node without metadata does not tell its cluster id, but it refuses a request with another one.
        if cluster_id.is_some() && probes.iter().flatten().any(|it| it.cluster_id.is_none()) {
            probes = probe::all(&asked, cluster_id.as_deref(), &target.connector);
        }
        judge_by_leader(&asked, &mut probes);
        let has_voters_in_log = names_voters_in_log(&probes);
        let mut report = Report::merge(&voters, &asked, probes, None, cluster_id);
        report.has_voters_in_log = has_voters_in_log;
        report.is_secured = target.connector.is_secured();
        let servers = target
            .servers
            .iter()
            .map(|(host, port)| host_port(host, *port));
        report.options = format!(" --bootstrap-controller {}", shell_word(joined(servers)));
        Ok(report.with_metadata(|_| metadata()))
    }

    /// Returns the report of a command that has learnt nothing. `is_down` says that no controller has answered.
    pub fn of_failure(reason: &str, is_down: bool) -> Report {
        let report = Report::merge(&[], &[], Vec::new(), None, None);
        report.with_findings(vec![nothing_checked(reason, is_down)])
    }

    /// Finds the problems in the data that the report has now.
    pub(super) fn judged(self) -> Report {
        let found = findings(&self);
        self.with_findings(found)
    }

    fn with_findings(mut self, findings: Vec<Finding>) -> Report {
        self.findings = findings;
        self.verdict = Verdict::of(&self);
        self
    }

    /// Notes why the metadata could not be copied.
    pub fn with_metadata_error(mut self, reason: Option<String>) -> Report {
        self.metadata_error = reason;
        self.judged()
    }

    /// Fits the commands of remedies to the shell of this process. They need `options` to reach the cluster.
    pub fn for_this_shell(mut self, options: &[String]) -> Report {
        self.has_address_variable = env::var_os(ADDRESS_VARIABLE).is_some();
        let options = shell_arguments(options);
        self.options += &options;
        if self.file_node_id.is_none() {
            self.login_option = options;
        }
        self.judged()
    }

    /// Completes a report that lacks current metadata. If there is a leader, `copy` gets it, and may copy its metadata.
    pub fn with_metadata(mut self, copy: impl FnOnce(&VoterReport) -> Option<Health>) -> Report {
        let leader = self.leading_voter().filter(|_| self.is_committing());
        if let Some(copied) = leader.and_then(copy) {
            (self.metadata, self.has_copied_metadata) = (Some(copied), true);
        }
        self.judged()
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
    let voters = Survivor::read(dir).ok()?.voters?.voters;
    Some(voters.iter().filter_map(Voter::of_record).collect())
}

/// Fills in what the leader knows of the voters that could not be asked: their addresses are unknown, or they deny this
/// user the answer.
fn judge_by_leader(asked: &[Voter], probes: &mut [Probed]) {
    let quorum = probes.iter().flatten().find_map(|it| it.quorum.clone());
    // A voter that denies what its leader allows has other settings.
    let leader_allows = probes
        .iter()
        .flatten()
        .any(|it| it.quorum.is_some() && !it.is_denied);
    let fetched_ms = |id| {
        let mut replicas = quorum.iter().flat_map(|it| &it.current_voters);
        replicas
            .find(|it| it.replica_id == id)
            .map_or(0, |it| it.last_fetch_timestamp)
    };
    for (voter, probed) in asked.iter().zip(probes) {
        let is_denied = probed.as_ref().is_ok_and(|it| it.is_denied);
        *probed = match &quorum {
            _ if !is_denied && !voter.host.is_empty() => continue,
            Some(it)
                if !(is_denied && leader_allows)
                    && fetched_ms(it.leader_id).saturating_sub(fetched_ms(voter.id))
                        <= MAX_SILENCE_MS =>
            {
                Ok(Probe {
                    leader: Some(it.leader_id),
                    epoch: Some(it.leader_epoch),
                    ..probed.clone().unwrap_or_default()
                })
            }
            _ if is_denied => Err(RequestError::new(
                PeerError::Denied,
                "this user lacks CLUSTER_ACTION, and is not in super.users",
            )),
            Some(_) => Err(RequestError::new(
                PeerError::TimedOut,
                "it does not fetch from the leader",
            )),
            None => continue,
        };
    }
}

/// Returns the voters, followed by the bootstrap servers at other addresses. These may lead quorums of their own.
fn with_servers(voters: &[Voter], servers: &[(String, u16)]) -> Vec<Voter> {
    match voters {
        [] => Vec::new(),
        _ => [voters, &servers_besides(voters, servers)].concat(),
    }
}

fn servers_besides(voters: &[Voter], servers: &[(String, u16)]) -> Vec<Voter> {
    let is_voter = |host: &str, port| voters.iter().any(|it| it.host == host && it.port == port);
    let others = servers.iter().filter(|(host, port)| !is_voter(host, *port));
    let id = NodeId::NONE;
    others
        .cloned()
        .map(|(host, port)| Voter { id, host, port })
        .collect()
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
