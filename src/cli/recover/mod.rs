//! `kraftd recover`: restarts a quorum that has lost most of its logs, or whose directories are copies.
//!
//! Without `--accept-loss-from` it only reads: it shows what is left in the node's own directory and in copies from
//! other hosts, which log is the best, and what would be lost. The option takes the offset from which records are lost,
//! so an administrator must have seen that report first.

mod instructions;
mod partitions;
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
use super::{
    fail, now_ms,
    storage::{first_voters::FirstVoters, format::cluster_id},
};

#[derive(clap::Args)]
pub struct Arguments {
    /// The configuration file of the controller to recover. The controller must be stopped.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Copies of the metadata logs of other nodes, including brokers. Specify __cluster_metadata-0, its parent
    /// directory, or a file of `kraftd backup`.
    #[arg(value_name = "DIR")]
    copies: Vec<PathBuf>,
    /// Recover from the best of these logs, which must end at OFFSET. Everything that was committed from that offset on
    /// is lost. Without this option, the command only reports what it finds.
    #[arg(long, value_name = "OFFSET")]
    accept_loss_from: Option<i64>,
    /// Make a copy of a cluster's directories a cluster of its own, with this id.
    #[arg(long, value_name = "ID", allow_hyphen_values = true, value_parser = cluster_id)]
    cluster_id: Option<String>,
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
    let new_id = arguments.cluster_id.as_deref();
    let histories = lost_majority::best_of_each(&logs).into_iter();
    let histories = histories.map(|best| Situation::new(&identity, &logs, best, new_id));
    let histories: Vec<Situation> = histories.collect();
    if histories.is_empty() {
        return Err(
            "None of these directories has a readable log. Copy __cluster_metadata-0 from other nodes, including \
             brokers, to this host, and add the copies to the command"
                .to_owned(),
        );
    }
    let Some(offset) = arguments.accept_loss_from else {
        say!("{}", instructions::choice(arguments, &histories));
        return Ok(());
    };
    let situation =
        chosen(&histories, offset).map_err(|why| format!("Nothing was changed. {why}"))?;
    let quorum = new_quorum(&identity, &logs, situation, now_ms)?;
    if let Some(new_id) = new_id {
        situation.ensemble().set_cluster_id(new_id).map_err(text)?;
    }
    let restarted = lost_majority::restart_quorum(own, situation.best, &quorum).map_err(text)?;
    say!("{}", instructions::after(file, situation, &restarted));
    Ok(())
}

/// Returns the history whose best log ends at `offset`, or why it must not be recovered.
fn chosen<'a>(histories: &'a [Situation], offset: i64) -> Result<&'a Situation<'a>, String> {
    if let Some(obstacle) = histories.iter().find_map(Situation::obstacle) {
        return Err(obstacle);
    }
    let end = |history: &Situation| history.best.end.offset.0;
    let ending = histories.iter().filter(|history| end(history) == offset);
    match ending.collect::<Vec<_>>()[..] {
        [history] => Ok(history),
        [] => {
            let ends: Vec<String> = histories.iter().map(|it| end(it).to_string()).collect();
            Err(format!(
                "The best log ends at offset {}, not at {offset}. The report above shows what would be lost",
                ends.join(" or ")
            ))
        }
        [..] => Err(format!(
            "Several histories end at offset {offset}. Run the command on a controller that has the right one, or an empty \
             directory, and specify only logs of that history"
        )),
    }
}

fn new_quorum(
    identity: &Identity,
    logs: &[&Survivor],
    situation: &Situation,
    now_ms: i64,
) -> Result<NewQuorum, String> {
    let changes = partitions::with_later_epochs(situation.best, now_ms).map_err(|error| {
        format!(
            "Nothing was changed. Cannot recover from {}: {error}",
            situation.best.dir.display()
        )
    })?;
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
        changes,
        now_ms,
    })
}

fn text(error: impl ToString) -> String {
    error.to_string()
}
