//! How the start script of `kraftd install-scripts` reaches the launcher: through Kafka's original script, so that all
//! options in that script count.
//!
//! That leaves one way to take over a node. The price: the original script must not choose its own Java.

use std::process::Command;

use kraftd::{
    config::{Environment, JavaCommand, RealJava},
    failure::Outcome,
    machine::ServerArguments,
};

use super::{exec, node::LaunchedNode, switch::installed_script};

/// The launcher's folder in an installation.
pub const FOLDER: &str = "libexec/launcher";

/// Replaces this process by Kafka's script, if there is one, and if the launcher can do what the arguments ask for.
pub fn start_through_kafka(arguments: &ServerArguments) -> Outcome {
    let Some(file) = arguments
        .file
        .as_ref()
        .filter(|_| arguments.words.is_empty())
    else {
        return Ok(());
    };
    let is_plain = arguments.half_of.is_none() && arguments.with_java_broker.is_none();
    let is_launched = JavaCommand::of(&Environment::of_process()).is_some();
    let java = JavaCommand {
        options: Vec::new(),
    };
    let is_node =
        || LaunchedNode::read(java, file.to_owned(), arguments.overrides.clone()).is_some();
    let Some(script) = installed_script().filter(|_| is_plain && !is_launched && is_node()) else {
        return Ok(());
    };
    let launcher = script.ancestors().nth(2).unwrap_or(&script).join(FOLDER);
    let mut command = Command::new(&script);
    command.arg(file);
    command.args(arguments.overrides.iter().flat_map(|it| ["--override", it]));
    command.args(arguments.check.then_some("--check"));
    RealJava::replace_in(&mut command, &launcher);
    Err(exec(command))
}
