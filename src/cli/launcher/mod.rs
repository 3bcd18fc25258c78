//! The launcher: kraftd called through a link named `java`. Kafka's scripts end in `$JAVA_HOME/bin/java`, so one
//! variable switches a controller, and all that surrounds it stays. docs/CONTAINERS.md is the manual.
//!
//! One rule covers both directions: if a node cannot switch, the program that has its directory runs it.

mod call;
mod node;

use std::{env, ffi::OsString, os::unix::process::CommandExt, path::Path, process::Command};

use kraftd::{
    config::{CONTAINER_SWITCH, Environment, JavaCommand, RealJava},
    console::{self, complain},
    failure::{Failure, Outcome, fail},
    machine::LAUNCHER,
    server::{
        self,
        signals::{self, Startup},
    },
    supervisor::child_process::CANNOT_RUN,
};
use tracing::warn;

use self::{call::Call, node::Node};
use super::{server::logging::Logging, storage::format};

const SWITCH: &str = "KRAFTD";
/// Where kraftd's own image keeps its log by default. Apache's image has another default.
const IMAGE_VOLUME: &str = "/var/lib/kafka/data";

/// What follows when the launcher has done its part.
enum Next {
    Java,
    Exit,
}

/// Returns the words for Java, if this process was called as the launcher.
pub fn words() -> Option<Vec<OsString>> {
    let mut words = env::args_os();
    let is_launcher = Path::new(&words.next()?).ends_with(LAUNCHER) || words.next()? == LAUNCHER;
    is_launcher.then(|| words.collect())
}

pub fn run(words: &[OsString]) -> Outcome {
    match Call::parse(words).map_or(Ok(Next::Java), |call| perform(call, words))? {
        Next::Exit => Ok(()),
        Next::Java => {
            let error = RealJava::find().map_or_else(Into::into, |java| exec(java.command(words)));
            Err(error.with_code(CANNOT_RUN))
        }
    }
}

fn perform(Call { node, format }: Call, words: &[OsString]) -> Outcome<Next> {
    if JavaCommand::of(&Environment::of_process()).as_ref() != Some(&node.java) {
        return Err(exec(again(&node.java, words)?));
    }
    signals::restore()?;
    match format {
        None => start(&node),
        // A script may delete Java's vote after this step, so only the start gives the directory back.
        Some(_) if node.is_broker || node.would_lock_out_owner() || is_off()? => Ok(Next::Java),
        Some(arguments) => format_and_take_over(&node, arguments),
    }
}

/// Returns the command that repeats this call under the name kraftd, with Java's options in its environment. The
/// command line keeps `java` and `kafka.Kafka`, by which scripts find the process.
fn again(java: &JavaCommand, words: &[OsString]) -> Outcome<Command> {
    let program = env::current_exe()?;
    if program.ends_with(LAUNCHER) {
        return fail!(
            "{} must be a symbolic link to kraftd, not a copy",
            program.display()
        );
    }
    let mut command = Command::new(program);
    // The script has already written its variables to the file.
    command
        .arg0("kraftd")
        .arg(LAUNCHER)
        .args(words)
        .env_remove(CONTAINER_SWITCH);
    java.pass_to(&mut command);
    Ok(command)
}

fn start(node: &Node) -> Outcome<Next> {
    let (startup, file) = (Startup::begin()?, node.file.display());
    Logging::from_env()
        .unwrap_or_default()
        .start(node.is_broker)?;
    node.refuse_log_in(IMAGE_VOLUME.as_ref())?;
    if is_off()? {
        match node.give_back() {
            Ok(()) => {}
            Err(reason) if node.is_kraftds() => {
                warn!(
                    "{SWITCH}=off, but kraftd runs the node of {file}, because it cannot give it back now: {reason}"
                );
                return node.serve(node.config()?, startup).map(|()| Next::Exit);
            }
            Err(error) => {
                return fail!("{error}\nThe next start of the node repeats this step.");
            }
        }
    } else {
        match node.take() {
            Ok(config) => return node.serve(config, startup).map(|()| Next::Exit),
            Err(error) if node.is_taken() => return Err(with_way_back(&error)),
            Err(reason) => {
                warn!("Java runs the node of {file}, because kraftd cannot take it over: {reason}")
            }
        }
    }
    // Java would inherit the signals that the startup blocks.
    startup.end();
    Ok(Next::Java)
}

/// Strimzi deletes Java's vote between this step and the start. So this step takes over the log, together with the
/// vote.
fn format_and_take_over(node: &Node, arguments: format::Arguments) -> Outcome<Next> {
    let done = node.config().and_then(|config| {
        format::run(arguments)?;
        if node.has_java_log() {
            node.check_controller(&config)?;
            Logging::from_env()?.start(false)?;
            node.announce();
            server::take_over(&config)?;
        }
        Ok(())
    });
    match done {
        Ok(()) => Ok(Next::Exit),
        Err(error) if node.is_taken() => Err(with_way_back(&error)),
        Err(error) if RealJava::find().is_err() => Err(error),
        Err(reason) => {
            complain!("kraftd leaves this command to Java: {reason}");
            Ok(Next::Java)
        }
    }
}

fn with_way_back(error: &Failure) -> Failure {
    format!("{error}\nTo run this node on Java, start it with {SWITCH}=off.").into()
}

/// YAML turns `off` into `false`, and a file of variables may leave quotes or a line end in the value.
fn is_off() -> Outcome<bool> {
    let value = env::var_os(SWITCH).unwrap_or_default();
    let value = value.to_string_lossy();
    match value
        .trim()
        .trim_matches(['"', '\''])
        .to_lowercase()
        .as_str()
    {
        "" | "on" | "true" | "yes" | "1" => Ok(false),
        "off" | "false" | "no" | "0" => Ok(true),
        _ => fail!("{SWITCH}={value}: expected on or off"),
    }
}

/// Replaces this process. Returns only if that fails.
fn exec(mut command: Command) -> Failure {
    console::flush();
    let error = command.exec();
    format!("cannot run {}: {error}", command.get_program().display()).into()
}
