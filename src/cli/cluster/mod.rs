//! `kraftd cluster`: formats, starts, monitors and stops the controllers of several hosts, and the Java brokers
//! beside them, over the user's own ssh.

mod adopt;
mod host;
mod quorum;

use std::{
    collections::BTreeSet,
    io::{self, IsTerminal},
    thread,
    time::{Duration, Instant},
};

use indicatif::{ProgressBar, ProgressStyle};
use kraftd::{
    client::connection::Connector,
    config::{Voter, listeners::host_port},
    console::{complain, say},
    failure::{Outcome, fail},
    log::meta_properties,
    protocol::NodeId,
    words::listed,
};

use self::{
    host::{Access, Broker, HOW_TO_REACH, Host, StopOutcome},
    quorum::Quorum,
};
use super::{duration, output};

#[derive(clap::Args)]
pub struct Arguments {
    /// What to do on the hosts.
    action: Action,
    /// The hosts of the controllers.
    #[arg(long, value_delimiter = ',', required = true, value_name = "HOST,...")]
    hosts: Vec<String>,
    /// The command that connects to a host. It gets the host and a command line as arguments.
    #[arg(long, default_value = SSH, value_name = "COMMAND")]
    ssh: String,
    /// The directory of kraftd on each host. It contains bin.
    #[arg(long, default_value = "kraftd")]
    dir: String,
    /// The configuration file on each host, relative to --dir.
    #[arg(
        long,
        default_value = "config/controller.properties",
        value_name = "PATH"
    )]
    config: String,
    /// The Kafka installation on each host that runs the broker if the file has process.roles=broker,controller.
    /// Default: KAFKA_HOME on the host.
    #[arg(long, value_name = "DIR")]
    with_java_broker: Option<String>,
    /// The hosts with a new disk. They are formatted even if other hosts are already formatted.
    #[arg(long, value_delimiter = ',', value_name = "HOST,...")]
    new_disk: Vec<String>,
    /// How long to wait for the nodes to start and elect a leader, or to exit. A bare number means seconds. Default:
    /// 30s, and 5m for adopt.
    #[arg(long, value_name = "TIME", value_parser = duration::or_seconds)]
    timeout: Option<Duration>,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Action {
    /// Format unformatted hosts, start the nodes, and wait until all respond and a leader is elected.
    Start,
    /// Stop the nodes and wait until they have exited.
    Stop,
    /// Show the leader and the lag of each voter. Fails if there is no leader or a host is unreachable.
    Status,
    /// Stop the Java nodes with both roles, take them over with their partitions, and start them with kraftd.
    Adopt,
}

/// The default of `--ssh`. A host that hangs must not keep the others from being reached.
const SSH: &str = "ssh -o ConnectTimeout=10 -o ServerAliveInterval=5";

/// How long a command on a host may take, in addition to `--timeout`.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a node may take to answer.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(100);

pub fn run(arguments: &Arguments) -> Outcome {
    let usual = if let Action::Adopt = arguments.action {
        300
    } else {
        30
    };
    let timeout = arguments.timeout.unwrap_or(Duration::from_secs(usual));
    let access = Access {
        ssh: &arguments.ssh,
        dir: &arguments.dir,
        config: &arguments.config,
        java_broker: arguments.with_java_broker.as_deref(),
        timeout: timeout + COMMAND_TIMEOUT,
    };
    let mut failed = Failed::default();
    let names = arguments.hosts.iter().map(String::as_str);
    let read = |name| failed.note(name, Host::read(&access, name));
    let hosts: Vec<Host> = names.filter_map(read).collect();
    if !failed.0.is_empty() {
        complain!("{HOW_TO_REACH}");
    }
    let done = match arguments.action {
        _ if hosts.is_empty() => Ok(()),
        Action::Start => {
            let new_disk = &arguments.new_disk;
            check(&hosts).and_then(|()| start(hosts, new_disk, &mut failed, timeout))
        }
        Action::Adopt => failed
            .result()
            .and_then(|()| check(&hosts))
            .and_then(|()| adopt::run(&hosts, timeout)),
        Action::Stop => stop(hosts, &mut failed, timeout),
        Action::Status => status(&hosts).and_then(|()| check(&hosts)),
    };
    done.and_then(|()| failed.result())
}

/// The hosts where a step has failed. Errors are reported at once, and the other hosts continue.
#[derive(Default)]
struct Failed<'a>(Vec<&'a str>);

impl<'a> Failed<'a> {
    fn note<T>(&mut self, host: &'a str, done: Outcome<T>) -> Option<T> {
        let note = |error| {
            complain!("{error}");
            self.0.push(host);
        };
        done.map_err(note).ok()
    }

    /// Returns an error if a host has failed.
    fn result(&self) -> Outcome {
        if self.0.is_empty() {
            Ok(())
        } else {
            fail!("failed on {}: see the errors above", self.0.join(", "))
        }
    }
}

/// Checks that the hosts have different ids and belong to the same cluster.
fn check(hosts: &[Host]) -> Outcome {
    let nodes: BTreeSet<NodeId> = hosts.iter().map(Host::node_id).collect();
    if nodes.len() < hosts.len() {
        return fail!(
            "two of these hosts have the same node.id: {}. Set a unique node.id in the file on each host.",
            list(hosts, |host| host.node_id().to_string())
        );
    }
    let clusters: BTreeSet<&String> = hosts
        .iter()
        .filter_map(|it| it.cluster_id.as_ref())
        .collect();
    if clusters.len() > 1 {
        return fail!(
            "these hosts were formatted for different clusters: {}. Find out which of them has the \
             metadata, and format the directories of the others again with its id.",
            list(hosts, |host| host
                .cluster_id
                .clone()
                .unwrap_or("none".to_owned()))
        );
    }
    Ok(())
}

fn list(hosts: &[Host], what: impl Fn(&Host) -> String) -> String {
    let each = hosts
        .iter()
        .map(|host| format!("{} {}", host.name, what(host)));
    each.collect::<Vec<_>>().join(", ")
}

fn start<'a>(
    mut hosts: Vec<Host<'a>>,
    new_disk: &[String],
    failed: &mut Failed<'a>,
    timeout: Duration,
) -> Outcome {
    let cluster_id = cluster_id(&hosts, failed)?;
    let is_new_cluster = hosts.iter().all(|host| host.cluster_id.is_none());
    let id_offset = hosts.iter().find_map(Host::id_offset);
    let first_voters = is_new_cluster.then(|| first_voters(&hosts)).flatten();
    hosts.retain(|host| {
        let may_format = is_new_cluster || new_disk.iter().any(|name| name == host.name);
        let formatted = format_one(
            host,
            &cluster_id,
            may_format,
            first_voters.as_deref(),
            id_offset.is_some(),
        );
        failed.note(host.name, formatted).is_some()
    });
    if first_voters.is_some() && !failed.0.is_empty() && !hosts.is_empty() {
        return fail!(
            "not all voters of the new quorum could be formatted, so no node was started. Fix the error, delete the \
             directories that were just formatted ({}), and run the command again",
            list(&hosts, |host| host
                .identity
                .metadata_log_dir
                .display()
                .to_string())
        );
    }
    let has_new_disk = |host: &Host| new_disk.iter().any(|name| name == host.name);
    hosts.sort_by_key(|host| id_offset.is_some() && has_new_disk(host));
    hosts.retain_mut(|host| {
        let adopted = adopt::new_disk(host, id_offset.filter(|_| has_new_disk(host)));
        failed
            .note(host.name, adopted.and_then(|()| start_one(host)))
            .is_some()
    });
    if hosts.is_empty() {
        return Ok(());
    }
    wait_until_all_serve(&hosts, timeout)
}

/// Waits for the controllers and the brokers of the hosts, and prints their state.
fn wait_until_all_serve(hosts: &[Host], timeout: Duration) -> Outcome {
    wait_for_controllers(hosts, timeout)?;
    let brokers = hosts.iter().filter_map(|host| host.broker.as_ref());
    let brokers: Vec<&Broker> = brokers.collect();
    let serve = || brokers.iter().all(|broker| serves(broker).is_ok());
    let all_serve = brokers.is_empty() || wait("waiting for the brokers", timeout, serve);
    status(hosts)?;
    if all_serve {
        Ok(())
    } else {
        fail!(
            "not all brokers accept connections after {} s; see {}. Increase --timeout to wait longer",
            timeout.as_secs(),
            logs(hosts)
        )
    }
}

/// Returns the voters of a new quorum that keeps them in the log, as `--initial-controllers` takes them.
fn first_voters(hosts: &[Host]) -> Option<String> {
    let voter = |host: &Host| {
        let directory_id = meta_properties::random_uuid();
        format!("{}:{directory_id}", host.controller)
    };
    let is_dynamic = hosts.iter().all(|host| host.identity.has_voters_in_log());
    is_dynamic.then(|| hosts.iter().map(voter).collect::<Vec<_>>().join(","))
}

/// Formats a host unless it is formatted.
fn format_one(
    host: &Host,
    cluster_id: &str,
    may_format: bool,
    first_voters: Option<&str>,
    is_adopted: bool,
) -> Outcome {
    if host.cluster_id.is_some() {
        return Ok(());
    }
    let has_voters_in_log = host.identity.has_voters_in_log();
    if !may_format {
        let (name, dir) = (host.name, host.identity.metadata_log_dir.display());
        let never_led = if has_voters_in_log {
            ". If this cluster has never had a leader, delete the formatted directories on the other hosts instead: \
             its voters must be formatted together"
        } else {
            ""
        };
        return fail!(
            "{name}: {dir} is not formatted, but other hosts are. If a disk should be mounted there, mount it: \
             without it, the node would lose the records that it has acknowledged. If the disk is new, add --new-disk \
             {name}{never_led}"
        );
    }
    host.format(cluster_id, first_voters)?;
    say!("{}: formatted for cluster {cluster_id}", host.name);
    if has_voters_in_log && first_voters.is_none() && !host.joins_by_itself() && !is_adopted {
        say!("{}: {JOINS_BY_HAND}", host.name);
    }
    Ok(())
}

fn start_one(host: &Host) -> Outcome {
    let did = if host.answers() {
        "is already running"
    } else {
        host.start()?;
        "started"
    };
    say!("{}: node {} {did}", host.name, host.node_id());
    Ok(())
}

const JOINS_BY_HAND: &str = "this controller is not a voter yet. If it is still listed as a voter with its old disk, \
                             remove that voter (`kraftd voter remove`). Then add this one \
                             (`kraftd voter add`)";

/// Waits until there is a leader, and the controller of each host answers.
fn wait_for_controllers(hosts: &[Host], timeout: Duration) -> Outcome {
    let ready = || {
        let quorum = Quorum::ask(hosts);
        quorum.leader().is_some() && quorum.silent().next().is_none()
    };
    let what = "waiting for the controllers to elect a leader";
    if wait(what, timeout, ready) {
        return Ok(());
    }
    let seconds = timeout.as_secs();
    let quorum = Quorum::ask(hosts);
    let silent = logs(quorum.silent());
    match show(hosts, &quorum) {
        // The leader was elected just after the timeout.
        Ok(()) if silent.is_empty() => Ok(()),
        Ok(()) => fail!(
            "not all controllers respond after {seconds} s; see {silent}. Increase --timeout to wait longer"
        ),
        Err(_no_leader) => fail!(
            "no leader was elected within {seconds} s; see {}, and run `kraftd status` on one of the hosts",
            logs(hosts)
        ),
    }
}

fn logs<'a, 'b: 'a>(hosts: impl IntoIterator<Item = &'a Host<'b>>) -> String {
    let logs: Vec<String> = hosts.into_iter().map(Host::log).collect();
    logs.join(", ")
}

/// Returns the cluster id of the hosts. Creates a new one only if no voter can already have another.
fn cluster_id(hosts: &[Host], failed: &Failed) -> Outcome<String> {
    if let Some(known) = hosts.iter().find_map(|host| host.cluster_id.clone()) {
        return Ok(known);
    }
    if !failed.0.is_empty() {
        return fail!(
            "none of the other hosts is formatted, and {} may already have a cluster id. Nothing was formatted or \
             started",
            failed.0.join(", ")
        );
    }
    match others(hosts) {
        None => Ok(meta_properties::random_uuid().to_string()),
        Some(others) => fail!(
            "none of these hosts is formatted, and {others}, which may already have a cluster id. List all hosts in \
             --hosts."
        ),
    }
}

/// Says which controllers the configuration names besides those of these hosts.
fn others(hosts: &[Host]) -> Option<String> {
    let identity = &hosts.first()?.identity;
    // Several names may stand for one controller, or one for all.
    let servers = identity.bootstrap_servers.len();
    if identity.voters.is_empty() {
        return (servers > hosts.len())
            .then(|| format!("controller.quorum.bootstrap.servers lists {servers} controllers"));
    }
    let named = |voter: &&Voter| hosts.iter().any(|host| host.node_id() == voter.id);
    let missing = identity.voters.iter().filter(|voter| !named(voter));
    let missing: Vec<NodeId> = missing.map(|voter| voter.id).collect();
    (!missing.is_empty()).then(|| {
        format!(
            "controller.quorum.voters lists other controllers ({})",
            listed(&missing)
        )
    })
}

fn stop<'a>(mut hosts: Vec<Host<'a>>, failed: &mut Failed<'a>, timeout: Duration) -> Outcome {
    hosts.retain(|host| {
        let did = match failed.note(host.name, host.stop(None)) {
            Some(StopOutcome::Done | StopOutcome::StillRunning) => "is stopping",
            Some(StopOutcome::NotRunning) => "is not running",
            None => return false,
        };
        say!("{}: node {} {did}", host.name, host.node_id());
        true
    });
    let progress = spinner("waiting for the nodes to exit");
    let begun = Instant::now();
    hosts.retain(|host| {
        let outcome = host.stop(Some(timeout.saturating_sub(begun.elapsed())));
        // A node that runs in a container, or from another file, is not found on its host, but answers.
        failed
            .note(host.name, outcome)
            .is_some_and(|outcome| outcome == StopOutcome::StillRunning || host.answers())
    });
    progress.finish_and_clear();
    if hosts.is_empty() {
        Ok(())
    } else {
        fail!(
            "still running after {} s; see {}. Increase --timeout to wait longer",
            begun.elapsed().as_secs(),
            logs(&hosts)
        )
    }
}

/// Asks the hosts for the state of the quorum, and prints it.
fn status(hosts: &[Host]) -> Outcome {
    show(hosts, &Quorum::ask(hosts))
}

/// Prints a table of the voters and of the brokers beside them. The log ends and lags are those that the leader
/// reports.
fn show(hosts: &[Host], quorum: &Quorum) -> Outcome {
    let titles = ["NODE", "ADDRESS", "STATE", "LOG END", "LAG"];
    let mut rows = vec![titles.map(str::to_owned)];
    rows.extend(quorum.rows());
    let brokers = hosts.iter().filter_map(|host| host.broker.as_ref());
    rows.extend(brokers.map(broker_row));
    say!("{}", output::columns(&rows).trim_end());
    let Some(leader) = quorum.leader() else {
        return fail!(
            "No leader. Start the controllers that are unavailable. For a diagnosis, run `kraftd status` on a host \
             whose controller is running"
        );
    };
    let (id, epoch) = (leader.id, leader.epoch);
    let watermark = leader.high_watermark.unwrap_or_default();
    say!("Leader {id} of epoch {epoch}, high watermark {watermark}");
    Ok(())
}

fn broker_row(broker: &Broker) -> [String; 5] {
    let state = match serves(broker) {
        Ok(()) => "broker".to_owned(),
        Err(error) => format!("unavailable: {error}"),
    };
    let address = host_port(&broker.host, broker.port);
    [&broker.id.to_string(), &address, &state, "-", "-"].map(str::to_owned)
}

/// Checks whether a Java broker accepts connections. It does so once a controller has unfenced it.
fn serves(broker: &Broker) -> Outcome {
    let connected = Connector::new(ANSWER_TIMEOUT).connect((&broker.host, broker.port));
    connected.map(drop).map_err(Into::into)
}

/// Waits for a condition and shows progress. Returns whether it became true in time.
fn wait(what: &'static str, timeout: Duration, mut until: impl FnMut() -> bool) -> bool {
    let progress = spinner(what);
    let started = Instant::now();
    let mut done = until();
    while !done && started.elapsed() < timeout {
        thread::sleep(POLL);
        done = until();
    }
    progress.finish_and_clear();
    done
}

/// Shows progress while waiting. If standard error is not a terminal, prints a single line instead.
fn spinner(what: &'static str) -> ProgressBar {
    if !io::stderr().is_terminal() {
        complain!("{what}");
    }
    let style = ProgressStyle::with_template("{spinner} {msg} ({elapsed})");
    let progress = ProgressBar::new_spinner().with_message(what);
    progress.set_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
    progress.enable_steady_tick(Duration::from_millis(100));
    progress
}
