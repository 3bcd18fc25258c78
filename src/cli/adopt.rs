//! `kraftd adopt FILE`: takes over a stopped Java node with both roles, or gives it back.

use std::{path::PathBuf, time::Duration};

use kraftd::{
    adopt::{StoppedNode, Task, Verdict, adopt, advise_on_brokers, check, lone_broker, undo},
    config::Identity,
    console::say,
    failure::{Outcome, fail},
    installation,
    log::adopted::Adoption,
    machine::advice_for_owner,
    supervisor::{other_voters, stored_node::StoredNode},
    words::shell_word,
};

use super::{duration, install_scripts};

#[derive(clap::Args)]
pub struct Arguments {
    /// The configuration file of a node with process.roles=broker,controller.
    file: PathBuf,
    /// Give the node back to Java's Kafka, with all that was written meanwhile.
    #[arg(long)]
    undo: bool,
    /// Say what the command would do, and whether the cluster can spare the node now. The node may be running. Changes
    /// nothing.
    #[arg(long)]
    check: bool,
    /// With --check: print one JSON object instead of text.
    #[arg(long, requires = "check")]
    json: bool,
    /// How much to add to node.id for the id of the controller. Static voters must all use the same number. Default:
    /// the smallest multiple of 100 that leads to no id in use.
    #[arg(long, value_name = "N", conflicts_with = "undo", value_parser = clap::value_parser!(i32).range(1..))]
    id_offset: Option<i32>,
    /// The Kafka installation that will run the broker. Default: KAFKA_HOME.
    #[arg(long, value_name = "DIR")]
    with_java_broker: Option<PathBuf>,
    /// Override a property of the file, as the start of the node does. May be repeated.
    #[arg(long = "override", value_name = "PROPERTY=VALUE")]
    overrides: Vec<String>,
    /// How long to wait for each step that needs the other voters. A bare number means seconds.
    #[arg(long, default_value = "60s", value_name = "TIME", value_parser = duration::or_seconds)]
    timeout: Duration,
}

pub fn run(arguments: Arguments) -> Outcome {
    if arguments.undo
        && !arguments.json
        && let Ok(broker) = Identity::load_available(&arguments.file, &arguments.overrides)
        && !broker.is_controller
        && let Some(adoption) = StoredNode::of(&broker)?.adoption()
    {
        return give_back_broker(&arguments, &broker, adoption);
    }
    let task = Task {
        file: arguments.file,
        overrides: arguments.overrides,
        undo: arguments.undo,
        id_offset: arguments.id_offset,
        with_java_broker: arguments.with_java_broker,
        timeout: arguments.timeout,
        is_user_of_node: false,
    };
    let node = &StoppedNode::read(&task)?;
    check(node)?;
    if arguments.json {
        return print(Verdict::of(node), true);
    }
    say!("{}", intention(node));
    if node.is_done() {
        return Ok(());
    }
    if arguments.check {
        return print(Verdict::of(node), false);
    }
    let handover = node.lock()?;
    node.refuse_running_voters()?;
    match arguments.undo {
        true => undo(node, handover).map(|()| advise_after_return(node)),
        false => adopt(node, handover).map(|()| advise_after_adoption(node)),
    }
}

/// Gives back a node that has given up the controller role.
fn give_back_broker(arguments: &Arguments, broker: &Identity, adoption: Adoption) -> Outcome {
    if let Some(advice) = advice_for_owner(&broker.metadata_log_dir) {
        return fail!("Nothing was changed. {advice}.");
    }
    lone_broker::check(broker, adoption)?;
    if arguments.check {
        say!("No obstacle was found, and nothing was changed.");
        return Ok(());
    }
    lone_broker::give_back(broker, adoption)?;
    let (id, file) = (broker.node_id, arguments.file.display());
    say!("Node {id} is a plain broker now. Java's Kafka can run it with {file}.");
    other_voters::old_ids(broker).inspect(|it| say!("{it}"));
    Ok(())
}

/// Says what the command does, and how the nodes take turns.
fn intention(node: &StoppedNode) -> String {
    let (id, controller_id, file) = (node.id(), node.adoption.controller_id, node.file());
    let turns = match node.adoption.has_voters_in_log {
        true => "The quorum is dynamic, so the cluster changes one node at a time.",
        false if !node.task.undo && !node.log.has_records() => {
            "This node has no metadata log. The adopted voters can keep running."
        }
        false => "The voters are static. Stop all of them, and then run this command on each.",
    };
    match (node.task.undo, node.is_done()) {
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

fn advise_after_adoption(node: &StoppedNode) {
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

fn advise_after_return(node: &StoppedNode) {
    let (id, file) = (node.id(), node.file());
    advise_on_brokers(node);
    say!("Gave node {id} back. Start it with Java's Kafka and the same file, {file}.");
    if let Some(kafka) = node
        .kafka()
        .filter(|kafka| install_scripts::are_installed(kafka.home()))
    {
        say!(
            "First restore Kafka's own scripts: {} install-scripts --undo {}",
            installation::program(),
            shell_word(kafka.home().display())
        );
    }
}

/// Prints a verdict, and fails if there is an obstacle.
fn print(verdict: Verdict, as_json: bool) -> Outcome {
    if as_json {
        say!("{}", serde_json::to_string(&verdict)?);
    } else {
        verdict
            .manual_steps
            .iter()
            .chain(&verdict.warnings)
            .for_each(|it| say!("{it}"));
        if verdict.obstacle.is_none() {
            say!("No obstacle was found, and nothing was changed.");
        }
    }
    verdict.obstacle.map_or(Ok(()), |it| Err(it.into()))
}
