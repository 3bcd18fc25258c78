//! The launcher: kraftd called through a link named `java`. Kafka's scripts end in `$JAVA_HOME/bin/java`, so one
//! variable switches a controller, and all that surrounds it stays. docs/CONTAINERS.md is the manual.
//!
//! One rule covers both directions: if a node cannot switch, the program that has its directory runs it.

mod call;
pub mod installed;
mod node;
mod switch;

use std::{env, ffi::OsString, os::unix::process::CommandExt, path::Path, process::Command};

use kraftd::{
    config::{CONTAINER_SWITCH, Environment, JavaCommand, RealJava},
    console::{self, complain},
    failure::{Failure, Outcome, fail},
    machine::{LAUNCHED_NAME, LAUNCHER, predecessor},
    server::{
        self,
        signals::{self, Startup},
    },
    supervisor::{child_process::CANNOT_RUN, other_voters::Others},
};
use tracing::{info, warn};

pub use self::node::LaunchedNode;
use self::{
    call::{Action, Call},
    switch::{SWITCH, Switch, installed_script},
};
use super::{
    server::{Setup, logging::Logging},
    storage::format,
};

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
    let next = match Call::parse(words) {
        Some(call) => perform(call, words)?,
        None if call::is_start(words) && Switch::from_env() == Ok(Switch::Require) => {
            return fail!(
                "{SWITCH}=require, but kraftd cannot read the arguments or the file of this node. Run `kraftd check FILE`"
            );
        }
        None => Next::Java,
    };
    match next {
        Next::Exit => Ok(()),
        Next::Java => {
            let error = RealJava::find().map_or_else(Into::into, |java| exec(java.command(words)));
            Err(error.with_code(CANNOT_RUN))
        }
    }
}

fn perform(Call { node, action }: Call, words: &[OsString]) -> Outcome<Next> {
    if node.is_plain_broker() {
        if let Action::Start = action {
            node.old_ids().inspect(|it| complain!("{it}"));
            node.restrict_broker();
        }
        return Ok(Next::Java);
    }
    if JavaCommand::of(&Environment::of_process()).as_ref() != Some(&node.java) {
        return Err(exec(again(&node.java, words)?));
    }
    signals::restore()?;
    let switch = Switch::from_env()?;
    match action {
        Action::Start => start(&node, switch),
        Action::Check => check(&node, switch).map(|()| Next::Exit),
        Action::Format(_) if node.would_lock_out_owner() => Ok(Next::Java),
        // A script may delete Java's vote after this step, so only the start gives the directory back.
        Action::Format(_) if switch == Switch::Off => Ok(Next::Java),
        Action::Format(_) if (node.is_broker || switch == Switch::Check) && !node.is_taken() => {
            Ok(Next::Java)
        }
        Action::Format(arguments) => format_and_take_over(&node, *arguments),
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
        .arg0(LAUNCHED_NAME)
        .args(words)
        .env_remove(CONTAINER_SWITCH);
    java.pass_to(&mut command);
    Ok(command)
}

fn start(node: &LaunchedNode, switch: Switch) -> Outcome<Next> {
    let (startup, file) = (Startup::begin()?, node.file.display());
    Logging::from_env()
        .unwrap_or_default()
        .start(node.is_broker)?;
    for unknown in Environment::of_process().unknown_variables() {
        warn!("{unknown}");
    }
    node.refuse_log_in(IMAGE_VOLUME.as_ref())?;
    node.stored().iter().for_each(predecessor::wait_for_end);
    let setup = match switch {
        Switch::Off => match node.give_back() {
            Ok(()) => None,
            Err(reason) if node.is_kraftds() => {
                warn!(
                    "{SWITCH}=off, but kraftd runs the node of {file}, because it cannot give it back now: {reason}"
                );
                Some(node.setup()?)
            }
            Err(error) => return fail!("{error}\nThe next start of the node repeats this step."),
        },
        Switch::Check if !node.is_taken() => {
            log_rehearsal(node);
            None
        }
        Switch::On | Switch::Require | Switch::Check => match node.take() {
            Ok(setup) => Some(setup),
            Err(error) => {
                warn!("{}", fall_back(node, switch, &error)?);
                None
            }
        },
    };
    match setup {
        Some(setup) => node.serve(setup, startup).map(|()| Next::Exit),
        None => {
            // Java would inherit the signals that the startup blocks.
            startup.end();
            Ok(Next::Java)
        }
    }
}

/// Fails if [`start`] would, as far as this node alone can tell. Changes nothing.
fn check(node: &LaunchedNode, switch: Switch) -> Outcome {
    for unknown in Environment::of_process().unknown_variables() {
        complain!("{unknown}");
    }
    match switch {
        Switch::Off => Ok(()),
        Switch::Check if !node.is_taken() => Ok(()),
        _ if node.is_kraftds() || node.follows_others(Others::ask) => node.check(),
        _ if predecessor::is_stopping(&node.stored()?) => Ok(()),
        _ => node.rehearse().map(drop).or_else(|error| {
            complain!("{}", fall_back(node, switch, &error)?);
            Ok(())
        }),
    }
}

/// Returns the warning with which Java runs a node that kraftd cannot take. Fails if Java must not run it.
fn fall_back(node: &LaunchedNode, switch: Switch, reason: &Failure) -> Outcome<String> {
    let file = node.file.display();
    if node.is_taken() {
        Err(with_way_back(node, reason))
    } else if switch == Switch::Require {
        fail!("{SWITCH}=require, but kraftd cannot take over the node of {file}: {reason}")
    } else if installed_script().is_some() && !node.is_of_java_cluster() {
        fail!("{reason}")
    } else {
        node.refuse_founding()?;
        Ok(format!(
            "Java runs the node of {file}, because kraftd cannot take it over: {reason}\nEach later start tries again. To \
             prevent that, set {SWITCH}=off."
        ))
    }
}

fn log_rehearsal(node: &LaunchedNode) {
    let decision = format!(
        "{SWITCH}=check: Java runs the node of {}",
        node.file.display()
    );
    match node.rehearse() {
        Ok(remarks) => {
            info!("{decision}. kraftd could take it over");
            remarks.iter().for_each(|it| warn!("{it}"));
        }
        Err(reason) => warn!("{decision}. kraftd could not take it over: {reason}"),
    }
}

/// Strimzi deletes Java's vote between this step and the start. So this step takes over the log, together with the
/// vote.
fn format_and_take_over(node: &LaunchedNode, arguments: format::Arguments) -> Outcome<Next> {
    let done = node.setup().and_then(|setup| {
        format::run(arguments)?;
        if let Setup::Controller(config) = setup
            && !node.is_taken()
            && node.has_java_log()
        {
            node.check_controller(&config)?;
            Logging::from_env()?.start(false)?;
            node.announce();
            server::take_over(&config)?;
        }
        Ok(())
    });
    match done {
        Ok(()) => Ok(Next::Exit),
        Err(error) if node.is_taken() => Err(with_way_back(node, &error)),
        Err(error) if RealJava::find().is_err() => Err(error),
        Err(reason) => {
            complain!("kraftd leaves this command to Java: {reason}");
            Ok(Next::Java)
        }
    }
}

fn with_way_back(node: &LaunchedNode, error: &Failure) -> Failure {
    match node.can_return() {
        true => format!("{error}\nTo run this node on Java, start it with {SWITCH}=off.").into(),
        false => error.to_string().into(),
    }
}

/// Replaces this process. Returns only if that fails.
fn exec(mut command: Command) -> Failure {
    console::flush();
    let error = command.exec();
    format!("cannot run {}: {error}", command.get_program().display()).into()
}
