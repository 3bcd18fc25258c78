//! `kraftd status`: prints the status report of the quorum, and exits with 0 if the quorum can commit.

mod monitor;

use std::{
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use kraftd::{
    client::connection::Connector,
    config::Identity,
    config::login_of,
    console::say,
    failure::{Failure, Outcome, fail},
    inspect::{ReadError, Replica, Start},
    log::meta_properties,
    machine::read_with_timeout,
    metadata::{brokers::lone_replicas, health::Health, partitions::Partition},
    protocol::{NodeId, program::Program},
    security::sasl::Mechanism,
    status::{RESPONSE_TIMEOUT, Report, Reporter, VoterReport, VoterState, text},
    supervisor::layout::Layout,
    transport::PeerError,
};

use super::{
    duration,
    node_file::{self, HOW_TO_NAME},
    output,
    progress::Bar,
    target::{self, Cluster},
};

/// The timeout of a second try. A name server that is down costs each lookup five seconds.
const SECOND_TIMEOUT: Duration = Duration::from_secs(8);
/// `--wait` doubles the timeout up to this, while voters are too slow for it.
const MAX_RESPONSE_TIMEOUT: Duration = Duration::from_secs(32);
/// How long `--wait` looks for a process. A start script with `-daemon` returns before that of its node exists.
const START_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(clap::Args)]
pub struct Arguments {
    /// The configuration file of a node, like --config.
    #[arg(value_name = "FILE", conflicts_with_all = ["config", "bootstrap_controller", "command_config"])]
    file: Option<PathBuf>,
    /// Print one JSON object instead of text.
    #[arg(long)]
    json: bool,
    /// Print one line, and exit as a monitoring plugin does: 0 healthy, 1 warning, 2 critical, 3 unknown.
    #[arg(long, conflicts_with_all = ["json", "wait"])]
    monitor: bool,
    /// Wait until every voter runs and has caught up, and so has the broker of each node with both roles. Use it
    /// between the steps of a rolling restart.
    #[arg(long)]
    wait: bool,
    /// How long to wait for voters that do not respond: 2s by default. With --wait: when to give up, and exit with 1.
    /// With --monitor: the limit of the whole command, 8s by default.
    #[arg(long, value_name = "TIME", value_parser = duration::above_zero)]
    timeout: Option<Duration>,
    #[command(flatten)]
    target: target::Arguments,
}

/// Why there is no report.
struct NoReport {
    failure: Failure,
    /// Whether the controllers were asked, and seem to be down.
    is_down: bool,
}

impl From<Failure> for NoReport {
    fn from(failure: Failure) -> NoReport {
        NoReport {
            failure,
            is_down: false,
        }
    }
}

impl From<ReadError> for NoReport {
    fn from(error: ReadError) -> NoReport {
        NoReport {
            is_down: error.is_outage(),
            failure: error.into(),
        }
    }
}

impl NoReport {
    /// Returns `None` if the command has run as another user, and has printed its report.
    fn as_report(&self) -> Option<Report> {
        Some(Report::of_failure(
            self.failure.message.as_ref()?,
            self.is_down,
        ))
    }
}

pub fn run(mut arguments: Arguments) -> Outcome {
    arguments.target.config = arguments.file.take().or(arguments.target.config);
    if arguments.monitor {
        return monitor::run(arguments.target, arguments.timeout);
    }
    let print = |report: &Report| -> Outcome {
        let output = match arguments.json {
            true => serde_json::to_string_pretty(report)?,
            false => text::format(report, output::terminal_width()),
        };
        say!("{}", output.trim_end());
        Ok(())
    };
    match gather(&arguments) {
        Ok((report, missing)) => {
            print(&report)?;
            match missing {
                Some(missing) => fail!("Timed out: {missing}."),
                None => report.is_working().then_some(()).ok_or(Failure::REPORTED),
            }
        }
        Err(error) => {
            error
                .as_report()
                .iter()
                .filter(|_| arguments.json)
                .try_for_each(print)?;
            Err(error.failure)
        }
    }
}

/// Returns the report, and what `--wait` has waited for in vain.
fn gather(arguments: &Arguments) -> Result<(Report, Option<String>), NoReport> {
    let timeout = arguments
        .timeout
        .filter(|_| !arguments.wait)
        .unwrap_or(RESPONSE_TIMEOUT);
    let began = Instant::now();
    if arguments.wait && !arguments.target.names_cluster()? {
        let limit = arguments.timeout.unwrap_or(START_TIMEOUT);
        node_file::wait_for_controller(limit.min(START_TIMEOUT));
    }
    let cluster = arguments.target.any_cluster("status", timeout)?;
    let (report, missing) = match arguments.wait {
        true => wait(&cluster, began, arguments.timeout)?,
        false => (ask(&cluster, timeout)?, None),
    };
    let second_timeout = arguments.timeout.is_none().then_some(SECOND_TIMEOUT);
    let report = complete(report, &cluster, second_timeout)?;
    if !arguments.json {
        check_guess(&cluster, &report)?;
    }
    Ok((report, missing))
}

/// Adds what the first answers lack.
fn complete(
    mut report: Report,
    cluster: &Cluster,
    second_timeout: Option<Duration>,
) -> Result<Report, ReadError> {
    // Without the leader's answer, the report would call a healthy quorum leaderless.
    if let Some(timeout) = second_timeout
        && report.leader.is_none()
        && report.needs_more_time()
    {
        report = ask(cluster, timeout)?;
    }
    if !report.has_current_metadata() {
        let (followers, mut error) = (followers_in(&report), None);
        report = report.with_metadata(|leader| {
            // Any other address may lead to another quorum. If the leader has just stopped, its followers name the
            // next one.
            copy_health(cluster.clone(), vec![address_of(leader)])
                .or_else(|first| copy_health(cluster.clone(), followers).map_err(|_| first))
                .map_err(|it| error = Some(it.to_string()))
                .ok()
        });
        report = report.with_metadata_error(error);
    }
    Ok(report.for_this_shell(&cluster.options))
}

/// Fails if the command has only guessed the file, and has found no cluster with it.
fn check_guess(cluster: &Cluster, report: &Report) -> Outcome {
    if let Some((sample, _)) = cluster.node.as_ref().filter(|_| cluster.is_guess)
        && report.cluster_id.is_none()
        && report.usable == 0
    {
        return fail!(
            "specify the node's configuration file: no controller runs on this machine, and the node of {} is not \
             formatted\n{HOW_TO_NAME}",
            sample.display()
        );
    }
    Ok(())
}

fn ask(cluster: &Cluster, timeout: Duration) -> Result<Report, ReadError> {
    match &cluster.node {
        Some((file, node)) => Ok(of_node(file, node, timeout)),
        None => {
            let mut target = cluster.target.clone();
            target.connector.timeout = target.connector.timeout.max(timeout);
            Ok(Report::remote(&target, || None)?)
        }
    }
}

/// Returns the first report in which all voters have caught up, or the last one within the limit with what is missing.
fn wait(
    cluster: &Cluster,
    began: Instant,
    limit: Option<Duration>,
) -> Outcome<(Report, Option<String>)> {
    let (first_try, bar) = (Instant::now(), Bar::spinner("Waiting for the voters"));
    let mut brokers = ColocatedBrokers::default();
    let mut timeout = RESPONSE_TIMEOUT;
    loop {
        let has_time = limit.is_none_or(|it| began.elapsed() < it);
        let left = limit.map_or(timeout, |it| it.saturating_sub(began.elapsed()));
        let asked = ask(cluster, left.clamp(RESPONSE_TIMEOUT, timeout)).and_then(|report| {
            if report.needs_more_time() {
                timeout = MAX_RESPONSE_TIMEOUT.min(2 * timeout);
            }
            let missing = match report.is_caught_up() {
                _ if refuses_scram_user(cluster, &report) => {
                    Some("a voter refuses the SCRAM user of this node".to_owned())
                }
                true => brokers
                    .first_behind(cluster, &report)?
                    .map(|id| format!("broker {id} is not running, or is not in sync")),
                false
                    if report
                        .voters
                        .iter()
                        .any(|it| it.unrecorded_address.is_some()) =>
                {
                    Some("the log lacks the new address of a voter".to_owned())
                }
                false => Some("not every voter runs and has caught up".to_owned()),
            };
            Ok((report, missing))
        });
        match asked {
            Ok((report, _)) if report.is_local_only => {
                return fail!(
                    "--wait must ask all voters, but this command cannot read the Secrets for that."
                );
            }
            Ok((report, Some(missing))) if has_time => {
                let first = report
                    .findings
                    .first()
                    .and_then(|it| it.what.lines().next());
                bar.describe(first.map_or(missing, str::to_owned));
            }
            // The report is older than the look at the brokers. And a node that was starting had no socket yet when the
            // report began.
            Ok((report, None)) if brokers.metadata.is_some() || report.node_error.is_some() => {
                return Ok((ask(cluster, timeout)?, None));
            }
            Ok(result) => return Ok(result),
            // A node that stops closes its connections, but so does one with other security settings.
            Err(error)
                if has_time && (error.is_outage() || first_try.elapsed() < RESPONSE_TIMEOUT) => {}
            Err(error) => return Err(error.into()),
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// All voters have the same SCRAM users. If the local one refuses the user of its own file, it refuses the other
/// voters, too. They would notice that only at their next connection.
fn refuses_scram_user(cluster: &Cluster, report: &Report) -> bool {
    let login = cluster
        .node
        .as_ref()
        .and_then(|(_, node)| login_of(node).ok()?);
    login.is_some_and(|it| matches!(it.mechanism, Mechanism::Scram(_)))
        && report
            .voters
            .iter()
            .any(|it| it.error == Some(PeerError::Authentication))
}

/// Watches the brokers that share a node with a voter. They restart with it, but take longer.
#[derive(Default)]
struct ColocatedBrokers {
    metadata: Option<Replica<()>>,
    /// The time of the first look, on the leader's clock. A broker that was just killed is still active, but does not
    /// fetch after this.
    since_ms: Option<i64>,
}

impl ColocatedBrokers {
    /// Returns such a broker that does not serve, or is out of sync in a partition with a leader.
    fn first_behind(
        &mut self,
        cluster: &Cluster,
        report: &Report,
    ) -> Result<Option<NodeId>, ReadError> {
        let is_java = |it: &&VoterReport| matches!(it.program, Some(Program::Java(_)));
        let mut ids = Vec::from_iter(report.voters.iter().filter_map(|it| it.colocated_broker));
        if ids.is_empty() && !report.voters.iter().any(|it| is_java(&it)) {
            return Ok(None);
        }
        let since_ms = *self.since_ms.get_or_insert(report.leader_now_ms());
        // A new process fetches before it registers, while its killed predecessor may still count as active.
        let is_awaited = |id| {
            report
                .leader
                .iter()
                .any(|it| it.awaited_brokers.contains(id))
        };
        if let Some(id) = ids
            .iter()
            .find(|id| report.last_fetch_ms(**id) <= Some(since_ms) || is_awaited(id))
        {
            return Ok(Some(*id));
        }
        let current = self
            .metadata
            .take()
            .and_then(|mut it| it.refresh().is_ok().then_some(it));
        let replica = current.map_or_else(|| cluster.try_read(Start::Newest), Ok)?;
        let state = self.metadata.insert(replica).state();
        // Under Java, both roles have one id.
        let of_java = report.voters.iter().filter(is_java).map(|it| it.id);
        ids.extend(of_java.filter(|id| state.brokers.get(*id).is_some()));
        let is_behind = |id: &NodeId| {
            let mut partitions = state.topics.each(state.topics.out_of_sync());
            let lacks = |it: &Partition| {
                it.replicas.contains(id) && !it.isr.contains(id) && !it.adding_replicas.contains(id)
            };
            !state.brokers.is_active(*id)
                || partitions.any(|(_, it)| it.leader.is_some() && lacks(&it))
        };
        Ok(ids.into_iter().find(is_behind))
    }
}

fn of_node(file: &Path, identity: &Identity, timeout: Duration) -> Report {
    let node = identity.clone();
    let on_disk = read_with_timeout(move || {
        let controller = Layout::read(&node).ok()?.controller(&node);
        let properties = meta_properties::read(&controller.metadata_log_dir)
            .ok()
            .flatten();
        Some((controller, properties.map(|it| it.cluster_id)))
    });
    let (identity, cluster_id) = on_disk.flatten().unwrap_or((identity.clone(), None));
    let connector = Connector::of(&identity, timeout);
    Reporter::new(file, identity, cluster_id).report(&connector)
}

fn followers_in(report: &Report) -> Vec<(String, u16)> {
    let follows = |voter: &&VoterReport| voter.state == VoterState::Follower;
    report
        .voters
        .iter()
        .filter(follows)
        .map(address_of)
        .collect()
}

fn address_of(voter: &VoterReport) -> (String, u16) {
    (voter.host.clone(), voter.port)
}

/// Copies the metadata from the leader that these servers name, and sums it up.
fn copy_health(mut cluster: Cluster, servers: Vec<(String, u16)>) -> Outcome<Health> {
    cluster.target.servers = servers;
    let mut replica = cluster.read::<()>(Start::Newest)?;
    let options = cluster.options_with(&mut replica.leader);
    let mut health = replica.state().health(&options);
    // The leader may fence early, whatever the settings of this command say.
    health.lone_replica_topics = lone_replicas::topics(replica.state());
    // Only a controller knows whether these elections were recent.
    health.replaced_leaders.clear();
    Ok(health)
}
