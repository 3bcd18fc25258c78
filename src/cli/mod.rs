//! The command line. Each command has a module, and further modules hold what several commands share.

mod adopt;
mod backup;
mod broker;
mod broker_ids;
mod chaos;
mod check;
mod cluster;
mod config;
mod dump;
mod history;
mod install_scripts;
mod internal;
pub mod launcher;
mod manual;
mod maven;
mod moves;
mod node_file;
mod output;
mod partition;
mod progress;
mod quickstart;
mod recover;
mod running_servers;
mod server;
mod serves;
mod split;
mod status;
mod stop;
mod storage;
mod target;
mod tool;
mod usage;

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process::ExitCode,
    sync::mpsc,
    thread,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use clap::{CommandFactory, Parser, Subcommand};
use kraftd::{console::complain, server::signals, supervisor::as_owner};
use rustix::process::geteuid;

use self::output::exit_code;

/// The release of Kafka whose commands kraftd replaces.
const KAFKA_RELEASE: &str = "4.4.0";

/// A controller for Apache Kafka clusters in KRaft mode.
#[derive(Parser)]
#[command(name = "kraftd", version, max_term_width = 80)]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Run a controller (`kafka-server-start.sh`).
    Server(server::Arguments),
    /// Check the configuration files of a cluster before its nodes are started.
    Check(check::Arguments),
    /// Print the configuration of a node and the origin of each value.
    Config(config::Arguments),
    /// Split a file with process.roles=broker,controller into one file per role.
    Split(split::Arguments),
    /// Print the records in metadata logs and snapshots, even of a running node.
    Dump(dump::Arguments),
    /// Show the state of the quorum and diagnose its problems.
    Status(status::Arguments),
    /// List the brokers, ask whether one can stop, or maintain or drain one.
    #[command(subcommand)]
    Broker(broker::Command),
    /// Spread the partitions over racks and brokers, or change the replication factor of topics.
    Rebalance(moves::Rebalance),
    /// List partitions, such as those that are offline or under-replicated.
    #[command(subcommand)]
    Partition(partition::Command),
    /// Show what has changed in the cluster, and when.
    History(history::Arguments),
    /// Write the metadata of a running cluster to a file.
    Backup(backup::Arguments),
    /// Stop the controllers on this machine (`kafka-server-stop.sh`).
    Stop(stop::Arguments),
    /// Format and inspect log directories (`kafka-storage.sh`).
    #[command(subcommand, args_override_self = true)]
    Storage(storage::Command),
    /// Recover a quorum that has lost most of its disks from the best remaining log.
    Recover(recover::Arguments),
    /// Take over a stopped Java node with process.roles=broker,controller and its partitions, or give it back.
    Adopt(adopt::Arguments),
    /// Format, start and stop the controllers on several hosts over ssh.
    Cluster(cluster::Arguments),
    /// Run three controllers on this machine to try kraftd.
    Quickstart(quickstart::Arguments),
    /// Test a cluster, or your own program, under faults.
    Chaos(chaos::Arguments),
    /// Write man pages and shell completions.
    Manual(manual::Arguments),
    /// Make the scripts of a Kafka installation run controllers with kraftd. Brokers still run on Kafka.
    InstallScripts(install_scripts::Arguments),
    /// Print whether kraftd or Kafka handles a command line. The scripts of `install-scripts` use this.
    #[command(hide = true)]
    Serves(serves::Arguments),
    /// Run a command, and stop it when the parent process exits.
    #[command(hide = true)]
    Tethered(internal::Tethered),
    /// Run kraftd as the owner of a process. Root uses this to read the files of other users.
    #[command(hide = true)]
    AsOwnerOf(internal::AsOwnerOf),
    /// Print which node a process runs.
    #[command(hide = true)]
    NodeOf(internal::NodeOf),
}

/// Where `server.properties` is.
#[derive(clap::Args)]
pub struct ConfigFile {
    /// The configuration file of the node.
    #[arg(short = 'c', long = "config", value_name = "FILE")]
    config: PathBuf,
}

/// Reports an error in the command line, or prints the help that it asks for.
pub fn explain(error: &clap::Error) -> ExitCode {
    if !error.use_stderr() {
        let _ended = error.print();
        return ExitCode::SUCCESS;
    }
    let explained = usage::without_passwords(&error.render().to_string());
    complain!("{}", explained.trim_end());
    let words: Vec<String> = std::env::args_os()
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    if words.get(1).is_some_and(|word| word == "chaos") {
        return ExitCode::from(chaos::COULD_NOT_RUN);
    }
    if usage::lacks_cluster_id(&words) {
        complain!("{}", usage::NO_CLUSTER_ID);
        return ExitCode::FAILURE;
    }
    let command = Arguments::command();
    if let Some(hint) = usage::storage_hint(error, &command) {
        complain!("{hint}");
    }
    if words.get(1).is_some_and(|word| word == "storage")
        && let Some(storage) = command.find_subcommand("storage")
        && let Some(sentence) = usage::storage_sentence(error, storage)
    {
        complain!("{sentence}");
    }
    // Kafka's tools use this exit code for all errors.
    ExitCode::FAILURE
}

/// Runs the command.
pub fn run(arguments: Arguments) -> ExitCode {
    if let Err(error) = signals::restore() {
        return fail(format!("cannot handle signals: {error}"));
    }
    match arguments.command {
        Command::Server(arguments) => server::run(&arguments),
        Command::Check(arguments) => check::run(&arguments),
        Command::Config(arguments) => config::run(&arguments),
        Command::Split(arguments) => split::run(&arguments),
        Command::Dump(arguments) => dump::run(&arguments),
        Command::Status(arguments) => exit_code(status::run(arguments)),
        Command::Broker(command) => exit_code(broker::run(&command)),
        Command::Partition(command) => exit_code(partition::run(&command)),
        Command::History(arguments) => exit_code(history::run(&arguments)),
        Command::Rebalance(arguments) => exit_code(moves::rebalance(&arguments)),
        Command::Backup(arguments) => exit_code(backup::run(&arguments)),
        Command::Stop(arguments) => stop::run(&arguments),
        Command::Storage(command) => storage::run(command),
        Command::Recover(arguments) => recover::run(&arguments),
        Command::Adopt(arguments) => adopt::run(&arguments),
        Command::Cluster(arguments) => cluster::run(&arguments),
        Command::Quickstart(arguments) => quickstart::run(arguments),
        Command::Chaos(arguments) => chaos::run(arguments),
        Command::Manual(arguments) => manual::run(&arguments),
        Command::InstallScripts(arguments) => install_scripts::run(&arguments),
        Command::Serves(arguments) => serves::run(&arguments),
        Command::Tethered(arguments) => internal::tethered(&arguments),
        Command::AsOwnerOf(arguments) => internal::as_owner_of(&arguments),
        Command::NodeOf(arguments) => internal::node_of(&arguments),
    }
}

/// Returns the time in milliseconds since 1970.
fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.unwrap_or_default().as_millis() as i64
}

/// How long a command waits for a disk that may hang.
const DISK_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns what is read from a disk, or `None` if the disk takes too long.
fn read_with_timeout<T: Send + 'static>(read: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let (done, result) = mpsc::channel();
    let thread = thread::Builder::new().spawn(move || done.send(read()));
    thread.ok()?;
    result.recv_timeout(DISK_TIMEOUT).ok()
}

/// Returns advice if a directory belongs to another user. That user's node could not open files that this process
/// creates there.
fn advice_for_owner(dir: &Path) -> Option<String> {
    let own = geteuid().as_raw();
    let owner = fs::metadata(dir).map_or(own, |dir| dir.uid());
    (owner != own).then(|| {
        let (shown, owner) = (dir.display(), as_owner::user_name(owner));
        format!(
            "{shown} belongs to {owner}, and the node could not open files that another user creates there. Run this \
             command as {owner}"
        )
    })
}

/// Reports an error on standard error, and returns the exit code of Kafka's tools.
fn fail(error: impl std::fmt::Display) -> ExitCode {
    complain!("{error}");
    ExitCode::FAILURE
}
