//! `kraftd adopt FILE`: takes over a stopped Java node with both roles, or gives it back. [`kraftd::log::adopted`] has the
//! steps on the disk, and [`quorum`] those with the other voters.

mod node;
mod quorum;
mod voter;

use std::{error::Error, path::PathBuf, process::ExitCode};

use kraftd::{
    console::say,
    log::adopted::{Handover, Stage},
    words::shell_word,
};

use self::node::Node;
use super::{fail, install_scripts};

/// Parts of what `--check` prints. `kraftd cluster` looks for them in the output of its hosts, so they must not change.
pub const ALREADY_ADOPTED: &str = "is already adopted";
pub const ONE_AT_A_TIME: &str = "one node at a time";
pub const BY_HAND: &str = "Do this by hand:";

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

#[derive(clap::Args)]
pub struct Arguments {
    /// The configuration file of a node with process.roles=broker,controller.
    file: PathBuf,
    /// Give the node back to Java's Kafka, with all that was written meanwhile.
    #[arg(long)]
    undo: bool,
    /// Say what the command would do, and whether the cluster can spare the node now. The node may be running. Changes nothing.
    #[arg(long)]
    check: bool,
    /// How much to add to node.id for the id of the controller. Static voters must all use the same number. Default: the smallest
    /// multiple of 100 that leads to no id in use.
    #[arg(long, value_name = "N", conflicts_with = "undo", value_parser = clap::value_parser!(i32).range(1..))]
    id_offset: Option<i32>,
    /// The Kafka installation that will run the broker. Default: KAFKA_HOME.
    #[arg(long, value_name = "DIR")]
    with_java_broker: Option<PathBuf>,
    /// Override a property of the file, as the start of the node does. May be repeated.
    #[arg(long = "override", value_name = "PROPERTY=VALUE")]
    overrides: Vec<String>,
    /// How long to wait for each step that needs the other voters.
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    timeout: u64,
}

pub fn run(arguments: &Arguments) -> ExitCode {
    let done = Node::read(arguments).and_then(|node| match arguments.undo {
        true => undo(&node),
        false => adopt(&node),
    });
    done.map_or_else(fail, |()| ExitCode::SUCCESS)
}

fn adopt(node: &Node) -> Outcome {
    let (id, controller_id, file) = (node.id(), node.adoption.controller_id, node.file());
    match node.noted {
        Some(Stage::Adopted) => {
            say!("Node {id} {ALREADY_ADOPTED}: its controller has the id {controller_id}.");
            return Ok(());
        }
        Some(Stage::Returning) => return Ok(node.adoption.check_finished(&node.arguments.file)?),
        Some(Stage::Adopting) | None => node
            .check_adoptable()
            .and_then(|()| voter::refuse_observer(node))?,
    }
    say!(
        "Broker {id} keeps its id, its directories and its partitions. The controller gets the id {controller_id}."
    );
    let Some(mut handover) = prepare(node)? else {
        return Ok(());
    };
    voter::remove(node, &handover, controller_id)?;
    handover.take()?;
    say!(
        "Moved the metadata log to {}. Java can no longer run this node.",
        handover.controller_dir().display()
    );
    voter::add(node, &handover)?;
    handover.finish_adoption()?;
    advise_on_brokers(node);
    say!("Adopted node {id}. Start it with kraftd and the same file, {file}.");
    if let Some(kafka) = node
        .kafka()
        .filter(|kafka| !install_scripts::are_installed(kafka.home()))
    {
        say!(
            "Kafka's own kafka-server-start.sh now fails for this node. To keep your scripts and services working, run `kraftd \
             install-scripts {}`.",
            shell_word(kafka.home().display())
        );
    }
    Ok(())
}

fn undo(node: &Node) -> Outcome {
    let (id, file) = (node.id(), node.file());
    let Some(stage) = node.noted else {
        node.check_is_of_java()?;
        say!("Node {id} is not adopted. Java's Kafka can run it with {file}.");
        return Ok(());
    };
    say!(
        "Controller {} gets the id {id} back. Broker {id} keeps its partitions.",
        node.adoption.controller_id
    );
    let Some(mut handover) = prepare(node)? else {
        return Ok(());
    };
    if stage == Stage::Adopting {
        // The old voter may have been removed. Only a log in the controller's directory can join again.
        handover.take()?;
    }
    if handover.is_moved() {
        // This may refuse the log, so it comes first.
        handover.export()?;
        voter::remove(node, &handover, id)?;
        handover.begin_return()?;
        voter::add(node, &handover)?;
    }
    handover.finish_return()?;
    advise_on_brokers(node);
    say!("Gave node {id} back. Start it with Java's Kafka and the same file, {file}.");
    if let Some(kafka) = node
        .kafka()
        .filter(|kafka| install_scripts::are_installed(kafka.home()))
    {
        say!(
            "First restore Kafka's own scripts: kraftd install-scripts --undo {}",
            shell_word(kafka.home().display())
        );
    }
    Ok(())
}

/// Says how the nodes take turns, and locks this one if it is its turn. Returns `None` if only a check was asked for.
fn prepare(node: &Node) -> Outcome<Option<Handover>> {
    say!(
        "{}",
        match node.adoption.has_voters_in_log {
            true => format!("The voters are in the log, so the cluster changes {ONE_AT_A_TIME}."),
            false =>
                "The voters are static, so all of them must be stopped, and all must be changed."
                    .to_owned(),
        }
    );
    if node.arguments.check {
        advise_on_brokers(node);
        if let Some(advice) = node.advice_for_start() {
            say!("{advice}");
        }
        node.check_exportable()?;
        voter::check_can_stop(node)?;
        say!("No obstacle was found, and nothing was changed.");
        return Ok(None);
    }
    let handover = node.lock()?;
    node.refuse_running_voters()?;
    Ok(Some(handover))
}

/// Brokers name static voters by their ids, so they must follow the change.
fn advise_on_brokers(node: &Node) {
    if !node.adoption.has_voters_in_log {
        say!("{}", node.advice_for_brokers());
    }
}
