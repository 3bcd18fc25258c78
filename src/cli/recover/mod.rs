//! `kraftd recover`: restarts a quorum that has lost most of its logs, or whose directories are copies.
//!
//! Without `--accept-loss-from` it only reads: it shows what is left in the node's own directory and in copies from
//! other hosts, which log is the best, and what would be lost. The option takes the offset from which records are lost,
//! so an administrator must have seen that report first.

mod instructions;
mod outlook;
mod report;

use std::path::{Path, PathBuf};

use kraftd::{
    config::CheckedFile,
    console::say,
    failure::{Outcome, fail},
    log::lost_majority::{self, Survivor},
    machine::now_ms,
    recover::{Situation, carry_out, chosen, controller_of, partitions},
};

use super::{progress::Bar, storage::format::cluster_id};

#[derive(clap::Args)]
pub struct Arguments {
    /// The configuration file of the controller to recover. The controller must be stopped.
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Copies of the metadata logs of other nodes, including brokers. Specify __cluster_metadata-0, its parent
    /// directory, or a file of `kraftd backup`.
    #[arg(value_name = "DIR")]
    copies: Vec<PathBuf>,
    /// The output of `kraftd storage list-partitions` on each stopped broker. If the log is older than the brokers'
    /// disks, as a backup is, these listings keep their messages.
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

pub fn run(arguments: &Arguments) -> Outcome {
    let file = &arguments.file;
    let node = CheckedFile::load(file)?.identity;
    if !node.is_controller {
        return fail!(
            "{} configures a broker. Specify the file of a controller, followed by the directory of the broker",
            file.display()
        );
    }
    let identity = controller_of(&node, file)?;
    let now_ms = now_ms();
    let own = identity.metadata_log_dir.as_path();
    let copies = arguments.copies.iter().map(PathBuf::as_path);
    let dirs: Vec<&Path> = [own].into_iter().chain(copies).collect();
    let found: Vec<_> = Bar::during("Reading the logs", || {
        dirs.iter().map(|dir| Survivor::read(dir)).collect()
    });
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
        return fail!(
            "None of these directories has a readable log. Copy __cluster_metadata-* from other nodes, including \
             brokers, to this host, and add the copies to the command"
        );
    };
    let situation = match arguments.accept_loss_from {
        Some(offset) => {
            chosen(&histories, offset).map_err(|why| format!("Nothing was changed. {why}"))?
        }
        None => recommended,
    };
    let bar = Bar::spinner("Replaying the metadata");
    let plan = partitions::plan(situation, &listings, now_ms)?;
    let outlook = outlook::describe(situation, &listings, &plan)
        + &outlook::missing_user(situation).unwrap_or_default();
    drop(bar);
    if arguments.accept_loss_from.is_none() {
        say!("{}", instructions::choice(arguments, &histories, &outlook));
        return Ok(());
    }
    let is_exact_copy = situation.is_exact_copy(&plan);
    let done = Bar::during("Writing the new log", || {
        carry_out(file, arguments.id_offset, &node, situation, plan, now_ms)
    })?;
    let situation = Situation::new(&done.controller, &logs, situation.best, new_id);
    let next_steps = match is_exact_copy {
        true => instructions::after_import(&situation),
        false => instructions::after(file, &situation, &done.restarted, done.id_offset),
    };
    say!("{}", format!("{outlook}\n{next_steps}").trim_start());
    Ok(())
}
