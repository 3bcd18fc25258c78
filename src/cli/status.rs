//! `kraftd status`: prints the status report of the quorum, and exits with 0 if the quorum can commit.

use std::{io, path::PathBuf, process::ExitCode, time::Duration};

use kraftd::{
    config::{Identity, WarningKind},
    console::{complain, say},
    log::meta_properties,
    status::{Report, Reporter, text},
    supervisor::layout::Layout,
};
use terminal_size::{Width, terminal_size_of};

use super::{fail, node_file, read_with_timeout};

#[derive(clap::Args)]
pub struct Arguments {
    /// The configuration file of a node. Defaults to the file of the `kraftd server` that is running on this machine, or
    /// else config/controller.properties.
    #[arg(value_name = "FILE", conflicts_with = "config")]
    file: Option<PathBuf>,
    /// The configuration file, as an option like that of kafka-storage.sh.
    #[arg(short = 'c', long = "config", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Override a property of the file, as `kraftd server` does.
    #[arg(long = "override", value_name = "PROPERTY=VALUE")]
    overrides: Vec<String>,
    /// Print one JSON object instead of text.
    #[arg(long)]
    json: bool,
    /// How long to wait for the voters, in milliseconds. The command returns as soon as all have responded.
    #[arg(long, default_value_t = 2000, value_name = "MS", value_parser = clap::value_parser!(u64).range(1..))]
    timeout: u64,
}

pub fn run(arguments: &Arguments) -> ExitCode {
    let named = arguments.file.as_ref().or(arguments.config.as_ref());
    let mut file = match node_file::named_or_found(named.map(PathBuf::as_path), "status") {
        Ok(file) => file,
        Err(exit_code) => return exit_code,
    };
    file.overrides.extend_from_slice(&arguments.overrides);
    let identity = match file.values().and_then(Identity::of) {
        Ok(identity) => identity,
        Err(error) => return fail(error.in_file(&file.path)),
    };
    for warning in &identity.values.warnings {
        if warning.kind == WarningKind::UnresolvedVariable {
            complain!("{}: {warning}", file.path.display());
        }
    }
    let node = identity.clone();
    let on_disk = read_with_timeout(move || {
        let controller = Layout::read(&node).ok()?.controller(&node);
        let properties = meta_properties::read(&controller.metadata_log_dir)
            .ok()
            .flatten();
        Some((controller, properties.map(|it| it.cluster_id)))
    });
    let (identity, cluster_id) = on_disk.flatten().unwrap_or((identity, None));
    let reporter = Reporter::new(&file.path, identity, cluster_id);
    let report = reporter.report(Duration::from_millis(arguments.timeout));
    let output = if arguments.json {
        serde_json::to_string_pretty(&report)
    } else {
        Ok(for_terminal(&report))
    };
    match output {
        Ok(output) => say!("{}", output.trim_end()),
        Err(error) => return fail(error),
    }
    if report.is_committing() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Formats the report for the width of the terminal. Output to a file or a pipe is not wrapped, so that scripts can parse it.
fn for_terminal(report: &Report) -> String {
    let text = text::format(report);
    match terminal_size_of(io::stdout()) {
        Some((Width(columns), _)) => text::wrap(&text, columns.into()),
        None => text,
    }
}
