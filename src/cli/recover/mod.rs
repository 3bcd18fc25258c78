//! `kraftd recover`: restarts a quorum that has lost most of its logs.
//!
//! Without `--accept-loss-from` it only reads: it shows what is left in the node's own directory and in copies from
//! other hosts, which log is the best, and what would be lost. The option takes the offset from which records are lost,
//! so an administrator must have seen that report first.

mod instructions;
mod report;
mod situation;

use std::{
    path::{Path, PathBuf},
    process::ExitCode,
};

use kraftd::{
    config::{CheckedFile, Identity},
    console::say,
    log::{
        lost_majority::{self, NewQuorum, Survivor},
        meta_properties::random_uuid,
    },
    protocol::ReplicaKey,
    supervisor::layout::Layout,
};

use self::situation::Situation;
use super::{fail, now_ms, storage::first_voters::FirstVoters};

#[derive(clap::Args)]
pub struct Arguments {
    /// The configuration file of the controller to recover. The controller must be stopped.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Copies of the metadata logs of other nodes, including brokers. Specify __cluster_metadata-0 or its parent
    /// directory.
    #[arg(value_name = "DIR")]
    copies: Vec<PathBuf>,
    /// Recover from the best of these logs, which must end at OFFSET. Everything that was committed from that offset on
    /// is lost. Without this option, the command only reports what it finds.
    #[arg(long, value_name = "OFFSET")]
    accept_loss_from: Option<i64>,
}

pub fn run(arguments: &Arguments) -> ExitCode {
    match recover(arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(error),
    }
}

fn recover(arguments: &Arguments) -> Result<(), String> {
    let file = &arguments.file;
    let CheckedFile { identity, .. } = CheckedFile::load(file).map_err(text)?;
    if !identity.is_controller {
        return Err(format!(
            "{} configures a broker. Specify the file of a controller, followed by the directory of the broker",
            file.display()
        ));
    }
    let identity = Layout::read(&identity).map_err(text)?.controller(&identity);
    let now_ms = now_ms();
    let own = identity.metadata_log_dir.as_path();
    let copies = arguments.copies.iter().map(PathBuf::as_path);
    let dirs: Vec<&Path> = [own].into_iter().chain(copies).collect();
    let found: Vec<_> = dirs.iter().map(|dir| Survivor::read(dir)).collect();
    for (dir, found) in dirs.iter().zip(&found) {
        say!("{}", report::directory(dir, found, now_ms));
    }
    let logs: Vec<&Survivor> = found.iter().flatten().collect();
    let Some(best) = best(&logs) else {
        return Err(
            "None of these directories has a readable log. Copy __cluster_metadata-0 from other nodes, including \
             brokers, to this host, and add the copies to the command"
                .to_owned(),
        );
    };
    let situation = Situation::new(&identity, &logs, best);
    let obstacle = situation.intact_logs().or_else(|| situation.obstacle());
    match (arguments.accept_loss_from, obstacle) {
        (None, obstacle) => {
            if situation.intact_logs().is_none() {
                say!("{}", report::loss(&situation));
            }
            let next = obstacle.map(|obstacle| format!("{obstacle}."));
            say!(
                "{}",
                next.unwrap_or_else(|| instructions::confirmation(arguments, &situation))
            );
            Ok(())
        }
        (Some(_), Some(obstacle)) => Err(format!("Nothing was changed. {obstacle}")),
        (Some(offset), None) if offset != best.end.offset.0 => Err(format!(
            "Nothing was changed. The best log ends at offset {}, not at {offset}. The report above shows what would \
             be lost",
            best.end.offset
        )),
        (Some(_), None) => {
            let quorum = new_quorum(&identity, &logs, &situation, now_ms)?;
            let restarted = lost_majority::restart_quorum(own, best, &quorum).map_err(text)?;
            say!("{}", instructions::after(file, &situation, &restarted));
            Ok(())
        }
    }
}

/// Returns the log that Raft would elect. If several are equal, returns the first one, which is the node's own.
fn best<'a>(logs: &[&'a Survivor]) -> Option<&'a Survivor> {
    let logs = logs.iter().copied().filter(|log| log.has_records());
    logs.reduce(|best, log| if log.end > best.end { log } else { best })
}

fn new_quorum(
    identity: &Identity,
    logs: &[&Survivor],
    situation: &Situation,
    now_ms: i64,
) -> Result<NewQuorum, String> {
    let mut ensemble = situation.ensemble();
    let directory_id = ensemble.name_directories(random_uuid).map_err(text)?;
    let own = ReplicaKey {
        id: identity.node_id,
        directory_id,
    };
    let epoch = lost_majority::next_epoch(logs, now_ms);
    let first_records = if let Some(before) = &situation.best.voters {
        FirstVoters::recovered(identity, own.directory_id, &before.voters)?.with_leader(own.id)
    } else {
        Vec::new()
    };
    Ok(NewQuorum {
        own,
        epoch: epoch.ok_or(
            "The epoch has reached its maximum, so this quorum cannot be recovered. Create a new \
                            cluster",
        )?,
        first_records,
        now_ms,
    })
}

fn text(error: impl ToString) -> String {
    error.to_string()
}
