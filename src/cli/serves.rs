//! `kraftd serves COMMAND ARGUMENTS`: decides whether Kafka's own script or kraftd runs a command, if both are
//! installed in the same directory (`install_scripts.rs`). Kafka's script runs it if it concerns only a plain broker,
//! or if it has options that kraftd does not know. These may be of a later Kafka.

use std::path::PathBuf;

use clap::{ArgMatches, CommandFactory, error::ErrorKind};
use kraftd::{
    config::{Environment, JavaCommand, values::Values},
    console::{complain, say},
    failure::Outcome,
};

use super::launcher::LaunchedNode;

#[derive(clap::Args)]
pub struct Arguments {
    /// kafka-server-start or kafka-storage.
    command: String,
    /// The arguments of that command.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

pub fn run(arguments: &Arguments) -> Outcome {
    let is_start = arguments.command == "kafka-server-start";
    let ours = ["kraftd", if is_start { "server" } else { "storage" }];
    let words = arguments.arguments.iter().map(String::as_str);
    let words = Vec::from_iter(
        ours.into_iter()
            .chain(words.filter(|word| *word != "-daemon")),
    );
    let is_later = |error: clap::Error| {
        [ErrorKind::UnknownArgument, ErrorKind::InvalidSubcommand].contains(&error.kind())
    };
    let is_later = !is_start
        && super::Arguments::command()
            .try_get_matches_from(&words)
            .is_err_and(is_later);
    let broker = named_file(&words).and_then(|(file, overrides)| plain_broker(file, overrides));
    if let Some(broker) = broker.as_ref().filter(|_| is_start) {
        broker.old_ids().inspect(|it| complain!("{it}"));
    }
    say!(
        "{}",
        if is_later || broker.is_some() {
            "kafka"
        } else {
            "kraftd"
        }
    );
    Ok(())
}

/// If the file has errors, kraftd runs the command and reports them.
fn plain_broker(file: PathBuf, overrides: Vec<String>) -> Option<LaunchedNode> {
    let values = Values::read(&file, &overrides, &Environment::of_process()).ok()?;
    let java = JavaCommand {
        options: Vec::new(),
    };
    LaunchedNode::read(java, file, overrides)
        .filter(|it| is_of_broker(&values) && it.is_plain_broker())
}

fn is_of_broker(values: &Values) -> bool {
    match values.list("process.roles") {
        Ok(roles) if !roles.is_empty() => roles.iter().all(|role| role == "broker"),
        // Kafka 3.9 still supports brokers with ZooKeeper.
        Ok(_) | Err(_) => values.is_set("zookeeper.connect"),
    }
}

/// Returns the configuration file and the overrides among the arguments. Ignores options that only Kafka knows.
fn named_file(words: &[&str]) -> Option<(PathBuf, Vec<String>)> {
    let command = super::Arguments::command().ignore_errors(true);
    let matches = command.try_get_matches_from(words);
    let mut matches = &matches.ok()?;
    while let Some((_, inner)) = matches.subcommand() {
        matches = inner;
    }
    let file = |id| matches.try_get_one::<PathBuf>(id).ok().flatten();
    let file = file("config").or_else(|| file("file"))?;
    Some((file.clone(), overrides(matches)))
}

fn overrides(matches: &ArgMatches) -> Vec<String> {
    let given = matches.try_get_many::<String>("overrides").ok().flatten();
    given.into_iter().flatten().cloned().collect()
}
