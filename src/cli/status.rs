//! `kraftd status`: prints the status report of the quorum, and exits with 0 if the quorum can commit.

use std::{
    io,
    path::{Path, PathBuf},
    time::Duration,
};

use kraftd::{
    config::Identity,
    console::{complain, say},
    failure::{Failure, Outcome, fail},
    inspect::{ReadError, Start},
    log::meta_properties,
    machine::read_with_timeout,
    metadata::health::Health,
    status::{Report, Reporter, VoterReport, text},
    supervisor::layout::Layout,
};
use terminal_size::{Width, terminal_size_of};

use super::{
    duration,
    node_file::{DEFAULT_FILE, HOW_TO_NAME},
    target::{self, Cluster},
};

#[derive(clap::Args)]
pub struct Arguments {
    /// The configuration file of a node, like --config.
    #[arg(value_name = "FILE", conflicts_with_all = ["config", "bootstrap_controller"])]
    file: Option<PathBuf>,
    /// Print one JSON object instead of text.
    #[arg(long)]
    json: bool,
    /// How long to wait for voters that do not respond. A bare number means milliseconds.
    #[arg(long, default_value = "2s", value_name = "TIME", value_parser = duration::or_milliseconds)]
    timeout: Duration,
    #[command(flatten)]
    target: target::Arguments,
}

pub fn run(mut arguments: Arguments) -> Outcome {
    let timeout = arguments.timeout;
    arguments.target.config = arguments.file.or(arguments.target.config);
    let cluster = arguments.target.cluster_with("status", timeout)?;
    let copy = |leader: &VoterReport| copy_health(cluster.clone(), leader);
    let report = match &cluster.node {
        Some((file, node)) if node.is_controller => of_node(file, node, timeout),
        Some((file, broker)) => of_node(file, broker, timeout).with_metadata(copy),
        None => Report::remote(&cluster.target, || None)
            .map_err(ReadError::from)?
            .with_metadata(copy),
    };
    let is_sample = arguments.target.config.is_none()
        && cluster
            .node
            .is_some_and(|(file, _)| file == Path::new(DEFAULT_FILE));
    if is_sample && report.cluster_id.is_none() && report.usable == 0 && !arguments.json {
        return fail!(
            "specify the node's configuration file: no kraftd server is running on this machine, and the node of \
             {DEFAULT_FILE} is not formatted\n{HOW_TO_NAME}"
        );
    }
    let output = if arguments.json {
        serde_json::to_string_pretty(&report)?
    } else {
        for_terminal(&report)
    };
    say!("{}", output.trim_end());
    report.is_working().then_some(()).ok_or(Failure::REPORTED)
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
    Reporter::new(file, identity, cluster_id).report(timeout)
}

fn copy_health(mut cluster: Cluster, leader: &VoterReport) -> Option<Health> {
    // Another address may lead to a quorum of its own.
    cluster.target.servers = vec![(leader.host.clone(), leader.port)];
    let replica = cluster.read::<()>(Start::Newest);
    let replica = replica.inspect_err(|it| complain!("{it}")).ok()?;
    let mut health = replica.state().health(&cluster.options());
    // Only a controller knows whether these elections were recent.
    health.replaced_leaders.clear();
    Some(health)
}

/// Formats the report for the width of the terminal. Output to a file or a pipe is not wrapped, so that scripts can
/// parse it.
fn for_terminal(report: &Report) -> String {
    let text = text::format(report);
    match terminal_size_of(io::stdout()) {
        Some((Width(columns), _)) => text::wrap(&text, columns.into()),
        None => text,
    }
}
