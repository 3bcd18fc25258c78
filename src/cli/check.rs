//! `kraftd check`: prints the problems of configuration files, or of a running quorum that kraftd is to join.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use kraftd::{
    check::{self, Severity, live_quorum::Examination},
    client::{remote_log::TIMEOUT, target::Target},
    console::say,
    failure::{Failure, Outcome, fail},
    words::counted,
};

use super::{node_file, progress::Bar, target::Remote};

#[derive(clap::Args)]
#[command(
    mut_arg("bootstrap_controller", |it| it.help(OF_QUORUM))
)]
pub struct Arguments {
    /// The configuration files of some or all nodes of a cluster. For a running quorum, one controller's file can stand
    /// in for --command-config.
    #[arg(value_name = "FILE", conflicts_with = "command_config")]
    files: Vec<PathBuf>,
    #[command(flatten)]
    remote: Remote,
    /// Keep running, and compare kraftd's replay of the log with each new snapshot of the quorum.
    #[arg(long)]
    follow: bool,
}

const OF_QUORUM: &str = "Instead of checking files, check whether kraftd can replace these running controllers. Separate several by commas";

pub fn run(
    Arguments {
        files,
        remote,
        follow,
    }: &Arguments,
) -> Outcome {
    match &files[..] {
        [] if remote.servers()?.is_empty() => {
            fail!("specify the FILE of each node, or --bootstrap-controller HOST:PORT")
        }
        [_, ..] if remote.bootstrap_controller.is_empty() && *follow => {
            fail!("--follow needs --bootstrap-controller HOST:PORT")
        }
        [_, ..] if remote.bootstrap_controller.is_empty() => check_files(files),
        [_, _, ..] => fail!("with --cluster, specify at most one FILE"),
        _ => check_quorum(
            &remote.target(files.first().map(PathBuf::as_path), TIMEOUT)?,
            *follow,
        ),
    }
}

/// Prints a line for each finding, in the order of the files, and errors first.
fn check_files(files: &[PathBuf]) -> Outcome {
    let mut seen = BTreeSet::new();
    let is_new = |file: &&Path| seen.insert(fs::canonicalize(file).unwrap_or(file.into()));
    let files = Vec::from_iter(files.iter().map(PathBuf::as_path).filter(is_new));
    let findings = check::files_in(&files, node_file::environment_of);
    for file in &files {
        for (severity, label) in [(Severity::Error, "error"), (Severity::Warning, "warning")] {
            for text in findings.of(file, severity) {
                say!("{}: {label}: {text}", file.display());
            }
        }
    }
    findings.notes.iter().for_each(|it| say!("{it}"));
    let (files, errors) = (
        counted(files.len(), "file"),
        findings.count(Severity::Error),
    );
    match (errors, findings.count(Severity::Warning)) {
        (0, 0) => say!("No problems found in {files}."),
        (_, warnings) => say!(
            "Found {} and {} in {files}.",
            counted(errors, "error"),
            counted(warnings, "warning")
        ),
    }
    (errors == 0).then_some(()).ok_or(Failure::REPORTED)
}

fn check_quorum(target: &Target, follow: bool) -> Outcome {
    let Examination {
        copy,
        warnings,
        errors,
    } = Bar::during("Examining the quorum", || Examination::of(target))?;
    copy.iter().for_each(|it| say!("{}", it.summary()));
    warnings.iter().for_each(|it| say!("warning: {it}."));
    errors
        .iter()
        .for_each(|it| say!("error: {}.", it.trim_end_matches('.')));
    let Some(mut copy) = copy.filter(|_| errors.is_empty()) else {
        say!("kraftd cannot replace the controllers of this quorum yet.");
        return Err(Failure::REPORTED);
    };
    say!("kraftd can replace the controllers of this quorum.");
    if !follow {
        return Ok(());
    }
    loop {
        let id = copy.compare_next_snapshot(target)?;
        say!("Snapshot {id} matches the metadata that kraftd has replayed.");
    }
}
