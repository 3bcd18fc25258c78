//! `kraftd adopt FILE`: takes over a stopped Java node with both roles, or gives it back. [`kraftd::log::adopted`] has the
//! steps on the disk, and [`quorum`] those with the other voters.

pub mod at_start;
mod check;
mod node;
mod quorum;
pub mod recovery;
mod voter;

use std::{error::Error, path::PathBuf, process::ExitCode};

use kraftd::{
    console::say,
    log::adopted::{Handover, Stage},
    supervisor::role_files::BROKER_DIR,
    words::shell_word,
};

pub use self::check::Verdict;
use self::node::Node;
use super::{fail, install_scripts};

type Outcome<T = ()> = Result<T, Box<dyn Error>>;

#[derive(clap::Args, Default)]
pub struct Arguments {
    /// The configuration file of a node with process.roles=broker,controller.
    file: PathBuf,
    /// Give the node back to Java's Kafka, with all that was written meanwhile.
    #[arg(long)]
    undo: bool,
    /// Say what the command would do, and whether the cluster can spare the node now. The node may be running. Changes nothing.
    #[arg(long)]
    check: bool,
    /// With --check: print one JSON object instead of text.
    #[arg(long, requires = "check")]
    json: bool,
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
    /// Whether this process goes on to run the node. Then another user may own the directory.
    #[arg(skip)]
    is_user_of_node: bool,
}

pub fn run(arguments: &Arguments) -> ExitCode {
    let done = Node::read(arguments).and_then(|node| change(&node));
    done.map_or_else(fail, |()| ExitCode::SUCCESS)
}

/// Fails if the node cannot be changed as the arguments say.
fn check(node: &Node) -> Outcome {
    match (node.arguments.undo, node.is_done()) {
        (false, false) => node
            .check_adoptable()
            .and_then(|()| voter::refuse_observer(node)),
        (false, true) => Ok(()),
        (true, false) => node.refuse_partitions_without_log(),
        (true, true) => node
            .check_is_of_java()
            .and_then(|()| node.refuse_partitions_without_log()),
    }
}

fn change(node: &Node) -> Outcome {
    let arguments = node.arguments;
    check(node)?;
    if arguments.json {
        return Verdict::of(node).print(true);
    }
    say!("{}", intention(node));
    if node.is_done() {
        return Ok(());
    }
    if arguments.check {
        return Verdict::of(node).print(false);
    }
    let handover = node.lock()?;
    node.refuse_running_voters()?;
    match arguments.undo {
        true => undo(node, handover).map(|()| advise_after_return(node)),
        false => adopt(node, handover).map(|()| advise_after_adoption(node)),
    }
}

/// Says what the command does, and how the nodes take turns.
fn intention(node: &Node) -> String {
    let (id, controller_id, file) = (node.id(), node.adoption.controller_id, node.file());
    let turns = match node.adoption.has_voters_in_log {
        true => "The voters are in the log, so the cluster changes one node at a time.",
        false => "The voters are static, so all of them must be stopped, and all must be changed.",
    };
    match (node.arguments.undo, node.is_done()) {
        (false, false) => format!(
            "Broker {id} keeps its id, its directories and its partitions. The controller gets the id {controller_id}.\n{turns}"
        ),
        (false, true) => {
            format!("Node {id} is already adopted: its controller has the id {controller_id}.")
        }
        (true, false) => format!(
            "Controller {controller_id} gets the id {id} back. Broker {id} keeps its partitions.\n{turns}"
        ),
        (true, true) => format!("Node {id} is not adopted. Java's Kafka can run it with {file}."),
    }
}

fn adopt(node: &Node, mut handover: Handover) -> Outcome {
    voter::remove(node, &mut handover, Stage::Adopting)?;
    handover.take()?;
    let done = if node.log.has_records() {
        "Moved the metadata log to"
    } else {
        "Created an empty metadata log in"
    };
    say!(
        "{done} {}. Java cannot run this node until it is given back.",
        handover.controller_dir().display()
    );
    if voter::needs_quorum(node) {
        // Only then can the broker meet a Java leader.
        handover.copy_for_broker(&handover.controller_dir().join(BROKER_DIR))?;
    }
    voter::add(node, &handover)?;
    Ok(handover.finish_adoption()?)
}

fn advise_after_adoption(node: &Node) {
    let (id, file) = (node.id(), node.file());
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
}

fn undo(node: &Node, mut handover: Handover) -> Outcome {
    handover.refuse_lost_log()?;
    let is_half_taken = node.noted != Some(Stage::Returning) && handover.owner()?.is_none();
    if is_half_taken && (handover.is_moved() || !voter::is_unchanged(node)?) {
        // Only a log in the controller's directory can join again.
        voter::remove(node, &mut handover, Stage::Adopting)?;
        handover.take()?;
    }
    if handover.is_moved() {
        // This may refuse the log, so it comes first.
        handover.export()?;
        voter::remove(node, &mut handover, Stage::Returning)?;
        handover.restore_id()?;
        voter::add(node, &handover)?;
    }
    Ok(handover.finish_return()?)
}

fn advise_after_return(node: &Node) {
    let (id, file) = (node.id(), node.file());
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
}

/// Brokers name static voters by their ids, so they must follow the change.
fn advise_on_brokers(node: &Node) {
    if !node.adoption.has_voters_in_log {
        let step = node.step_for_brokers();
        let step = step.unwrap_or_else(|| {
            format!(
                "A broker without a controller would need:\n  {}",
                node.setting_for_brokers()
            )
        });
        say!("Files with both roles stay as they are. {step}");
    }
}
