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
        adopted::Handover,
        directory,
        lost_majority::{self, NewQuorum, Survivor},
        meta_properties::random_uuid,
    },
    metadata::restore::Plan,
    protocol::ReplicaKey,
    supervisor::layout::Layout,
};

use self::situation::Situation;
use super::{
    adopt, fail, now_ms,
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
    /// The output of `kraftd storage list-partitions` on each stopped broker. If the log is older than the brokers' disks, as
    /// a backup is, these listings keep their messages.
    #[arg(long, value_name = "LISTING", num_args = 1..)]
    partitions: Vec<PathBuf>,
    /// Recover from the best of these logs, which must end at OFFSET. Everything that was committed from that offset on
    /// is lost. Without this option, the command only reports what it finds.
    #[arg(long, value_name = "OFFSET")]
    accept_loss_from: Option<i64>,
    /// Make a copy of a cluster's directories a cluster of its own, with this id.
    #[arg(long, value_name = "ID", allow_hyphen_values = true, value_parser = cluster_id)]
    cluster_id: Option<String>,
    /// For a node with both roles that must be adopted again: as for `kraftd adopt`.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    id_offset: Option<i32>,
}

pub fn run(arguments: &Arguments) -> ExitCode {
    match recover(arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => fail(error),
    }
}

fn recover(arguments: &Arguments) -> Result<(), String> {
    let file = &arguments.file;
    let node = CheckedFile::load(file).map_err(text)?.identity;
    if !node.is_controller {
        return Err(format!(
            "{} configures a broker. Specify the file of a controller, followed by the directory of the broker",
            file.display()
        ));
    }
    let identity = controller_of(&node, file)?;
    let now_ms = now_ms();
    let own = identity.metadata_log_dir.as_path();
    let copies = arguments.copies.iter().map(PathBuf::as_path);
    let dirs: Vec<&Path> = [own].into_iter().chain(copies).collect();
    let found: Vec<_> = dirs.iter().map(|dir| Survivor::read(dir)).collect();
    for (dir, found) in dirs.iter().zip(&found) {
        say!("{}", report::directory(dir, found, now_ms));
    }
    let logs: Vec<&Survivor> = found.iter().flatten().collect();
    let listings = partitions::read_listings(&arguments.partitions, &logs)?;
    for (path, listing) in arguments.partitions.iter().zip(&listings) {
        say!("{}", report::listing(path, listing, now_ms));
    }
    let new_id = arguments.cluster_id.as_deref();
    let histories = lost_majority::best_of_each(&logs).into_iter();
    let histories = histories.map(|best| Situation::new(&identity, &logs, best, new_id));
    let histories: Vec<Situation> = histories.collect();
    let Some(recommended) = histories.last() else {
        return Err(
            "None of these directories has a readable log. Copy __cluster_metadata-0 from other nodes, including \
             brokers, to this host, and add the copies to the command"
                .to_owned(),
        );
    };
    let situation = match arguments.accept_loss_from {
        Some(offset) => {
            chosen(&histories, offset).map_err(|why| format!("Nothing was changed. {why}"))?
        }
        None => recommended,
    };
    let plan = partitions::plan(situation, &listings, now_ms)?;
    let outlook = partitions::outlook(situation, &listings, &plan);
    if arguments.accept_loss_from.is_none() {
        say!("{}", instructions::choice(arguments, &histories, &outlook));
        return Ok(());
    }
    let next_steps = carry_out(arguments, &node, situation, plan, now_ms)?;
    say!("{}", format!("{outlook}\n{next_steps}").trim_start());
    Ok(())
}

/// Returns the controller of a node. A node whose adoption is not whole counts as not adopted.
fn controller_of(node: &Identity, file: &Path) -> Result<Identity, String> {
    Ok(match Layout::read(node).map_err(text)? {
        Layout::Adopted(it) if it.check_finished(&node.metadata_log_dir, file).is_err() => {
            node.clone()
        }
        layout => layout.controller(node),
    })
}

/// Gives the node the chosen log, and returns what to do next.
fn carry_out(
    arguments: &Arguments,
    node: &Identity,
    chosen: &Situation,
    plan: Plan,
    now_ms: i64,
) -> Result<String, String> {
    let (file, mut best) = (&arguments.file, chosen.best.clone());
    let id_offset =
        |controller: &Identity| Some(controller.node_id.0 - node.node_id.0).filter(|it| *it != 0);
    let mut handover = None;
    if chosen.needs_adoption() {
        let begun = adopt::recovery::begin(file, &best, arguments.id_offset).map_err(text)?;
        // The adoption has moved the node's own log.
        if !best.dir.exists() {
            best.dir = begun.controller_dir().join(directory::NAME);
        }
        handover = Some(begun);
    } else if arguments.id_offset.is_some() && arguments.id_offset != id_offset(chosen.identity) {
        return Err(format!(
            "Nothing was changed. This controller already has the id {}, so remove --id-offset",
            chosen.node_id()
        ));
    }
    let identity = Layout::read(node).map_err(text)?.controller(node);
    let situation = Situation::new(&identity, chosen.logs, &best, chosen.new_cluster_id);
    let quorum = new_quorum(&situation, plan, now_ms)?;
    if let Some(new_id) = situation.new_cluster_id {
        situation.ensemble().set_cluster_id(new_id).map_err(text)?;
    }
    let restarted =
        lost_majority::restart_quorum(&identity.metadata_log_dir, &best, &quorum).map_err(text)?;
    handover
        .map_or(Ok(()), Handover::finish_adoption)
        .map_err(text)?;
    Ok(instructions::after(
        file,
        &situation,
        &restarted,
        id_offset(&identity),
    ))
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

fn new_quorum(situation: &Situation, plan: Plan, now_ms: i64) -> Result<NewQuorum, String> {
    let Situation { identity, logs, .. } = situation;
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
        changes: plan.records,
        now_ms,
    })
}

fn text(error: impl ToString) -> String {
    error.to_string()
}
