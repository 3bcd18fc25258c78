//! `kraftd serves COMMAND ARGUMENTS`: decides whether Kafka's own script or kraftd runs a command, if both are
//! installed in the same directory (`install_scripts.rs`). Kafka's script runs it if it concerns only a broker.

use std::path::PathBuf;

use clap::{ArgMatches, CommandFactory};
use kraftd::{
    config::{Environment, values::Values},
    console::say,
    failure::Outcome,
};

#[derive(clap::Args)]
pub struct Arguments {
    /// kafka-server-start or kafka-storage.
    command: String,
    /// The arguments of that command.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

pub fn run(arguments: &Arguments) -> Outcome {
    let is_of_broker = named_file(arguments).is_some_and(|(file, overrides)| {
        // If the file has errors, kraftd runs the command and reports them.
        let values = Values::read(&file, &overrides, &Environment::of_process());
        values.is_ok_and(|values| is_of_broker(&values))
    });
    say!("{}", if is_of_broker { "kafka" } else { "kraftd" });
    Ok(())
}

fn is_of_broker(values: &Values) -> bool {
    match values.list("process.roles") {
        Ok(roles) if !roles.is_empty() => roles.iter().all(|role| role == "broker"),
        // Kafka 3.9 still supports brokers with ZooKeeper.
        Ok(_) | Err(_) => values.is_set("zookeeper.connect"),
    }
}

/// Returns the configuration file and the overrides among the arguments. Ignores options that only Kafka knows.
fn named_file(arguments: &Arguments) -> Option<(PathBuf, Vec<String>)> {
    let ours = match arguments.command.as_str() {
        "kafka-server-start" => "server",
        _ => "storage",
    };
    let words = arguments.arguments.iter().map(String::as_str);
    let words = words.filter(|word| *word != "-daemon");
    let command = super::Arguments::command().ignore_errors(true);
    let matches = command.try_get_matches_from(["kraftd", ours].into_iter().chain(words));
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
