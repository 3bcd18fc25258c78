//! The command line. Each command has a module, and further modules hold what several commands share.

mod adopt;
mod backup;
mod broker;
mod broker_ids;
mod chaos;
mod check;
mod cluster;
mod config;
mod container;
mod dump;
mod duration;
mod examples;
mod file_argument;
mod history;
mod import_zookeeper;
mod install_scripts;
mod internal;
mod launcher;
mod manual;
mod maven;
mod moves;
mod node_file;
mod output;
mod overview;
mod partition;
mod progress;
mod quickstart;
mod recover;
mod server;
mod serves;
mod split;
mod status;
mod stop;
mod storage;
mod target;
mod tool;
mod usage;
mod voter;

use std::{env, path::PathBuf};

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use kraftd::{
    failure::{Failure, Outcome},
    machine::ServerArguments,
    server::signals,
    status::Level,
};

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
    Server(ServerArguments),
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
    /// Add or remove a voter of a dynamic quorum.
    #[command(subcommand)]
    Voter(voter::Command),
    /// Spread the partitions over racks and brokers, or change the replication factor of topics.
    Rebalance(moves::Rebalance),
    /// List partitions, such as those that are offline, or elect leaders after the loss of a disk.
    #[command(subcommand)]
    Partition(partition::Command),
    /// Show what has changed in the cluster, and when.
    History(history::Arguments),
    /// Write the metadata of a running cluster to a file.
    Backup(backup::Arguments),
    /// Stop one node, or all controllers on this machine (`kafka-server-stop.sh`).
    Stop(stop::Arguments),
    /// Format and inspect log directories (`kafka-storage.sh`).
    #[command(subcommand, args_override_self = true)]
    Storage(storage::Command),
    /// Recover a quorum that has lost most of its disks from the best remaining log.
    Recover(recover::Arguments),
    /// Take over a stopped Java node with process.roles=broker,controller and its partitions, or give it back.
    Adopt(adopt::Arguments),
    /// Move a cluster from ZooKeeper to kraftd, with one stop of all brokers.
    ImportZookeeper(import_zookeeper::Arguments),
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
    /// Start or check the controller of kraftd's container image.
    #[command(subcommand, hide = true)]
    Container(container::Command),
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

/// Runs the command line of this process.
pub fn run() -> Outcome {
    if let Some(words) = launcher::words() {
        return launcher::run(&words);
    }
    let matches = overview::grouped(commands()).try_get_matches();
    match matches.and_then(|it| Arguments::from_arg_matches(&it)) {
        Ok(arguments) => perform(arguments),
        Err(error) if error.use_stderr() => {
            let mut forms =
                file_argument::other_forms(&Vec::from_iter(env::args_os()), error.kind())
                    .into_iter();
            let parsed = forms.find_map(|words| Arguments::try_parse_from(words).ok());
            perform(parsed.ok_or_else(|| explain(&error))?)
        }
        Err(help) => {
            let _ended = help.print();
            Ok(())
        }
    }
}

/// Returns all commands, with their examples.
fn commands() -> clap::Command {
    examples::added(Arguments::command())
}

/// Returns the value of an environment variable, unless it is empty. A file of variables may leave quotes or a line end
/// in it.
fn variable(name: &str) -> Option<String> {
    let value = env::var_os(name)?.to_string_lossy().into_owned();
    Some(value.trim().trim_matches(['"', '\'']).to_owned()).filter(|it| !it.is_empty())
}

/// Describes an error in the command line.
fn explain(error: &clap::Error) -> Failure {
    let mut lines = vec![usage::without_passwords(
        error.render().to_string().trim_end(),
    )];
    let words = Vec::from_iter(env::args_os().map(|word| word.to_string_lossy().into_owned()));
    let all = Arguments::command();
    match words.get(1).map(String::as_str) {
        Some("chaos") => return Failure::from(lines.concat()).with_code(chaos::COULD_NOT_RUN),
        Some("status") if words.iter().any(|word| word == "--monitor") => {
            return Failure::from(lines.concat()).with_code(Level::Unknown.exit_code());
        }
        Some("storage") if usage::lacks_cluster_id(&words) => {
            lines.push(usage::NO_CLUSTER_ID.to_owned())
        }
        Some(name @ "storage") => lines.extend(
            all.find_subcommand(name)
                .and_then(|it| usage::storage_sentence(error, it)),
        ),
        _ => lines.extend(usage::storage_hint(error, &all)),
    }
    lines.join("\n").into()
}

fn perform(arguments: Arguments) -> Outcome {
    signals::restore().map_err(|error| format!("cannot handle signals: {error}"))?;
    match arguments.command {
        Command::Server(arguments) => {
            launcher::installed::start_through_kafka(&arguments)?;
            server::run(&arguments)
        }
        Command::Check(arguments) => check::run(&arguments),
        Command::Config(arguments) => config::run(&arguments),
        Command::Split(arguments) => split::run(&arguments),
        Command::Dump(arguments) => dump::run(&arguments),
        Command::Status(arguments) => status::run(arguments),
        Command::Broker(command) => broker::run(&command),
        Command::Voter(command) => voter::run(&command),
        Command::Partition(command) => partition::run(&command),
        Command::History(arguments) => history::run(&arguments),
        Command::Rebalance(arguments) => moves::rebalance(&arguments),
        Command::Backup(arguments) => backup::run(&arguments),
        Command::Stop(arguments) => stop::run(arguments),
        Command::Storage(command) => storage::run(command),
        Command::Recover(arguments) => recover::run(&arguments),
        Command::Adopt(arguments) => adopt::run(arguments),
        Command::ImportZookeeper(arguments) => import_zookeeper::run(&arguments),
        Command::Cluster(arguments) => cluster::run(&arguments),
        Command::Quickstart(arguments) => quickstart::run(&arguments),
        Command::Chaos(arguments) => chaos::run(arguments),
        Command::Manual(arguments) => manual::run(&arguments),
        Command::InstallScripts(arguments) => install_scripts::run(&arguments),
        Command::Container(command) => container::run(command),
        Command::Serves(arguments) => serves::run(&arguments),
        Command::Tethered(arguments) => internal::tethered(&arguments),
        Command::AsOwnerOf(arguments) => internal::as_owner_of(&arguments),
        Command::NodeOf(arguments) => internal::node_of(&arguments),
    }
}
