//! `kraftd partition elect`: holds unclean elections in exactly the partitions that wait for lost disks.
//!
//! Kafka's tool takes one partition, or all, and cannot choose among several older copies.

use std::iter;

use kraftd::{
    client::elections::{self, Election},
    console::say,
    failure::{Outcome, fail},
    inspect::Start,
    metadata::{State, partitions::offline::Holders, topics::TopicIdPartition},
    protocol::NodeId,
    status::text::columns,
    words::{brokers, counted, listed},
};

use crate::cli::{broker_ids, target};

#[derive(clap::Args)]
pub struct Arguments {
    /// The brokers whose disks are lost for good. Without it, the command takes the partitions that wait for no broker.
    #[arg(long, value_name = "ID", value_delimiter = ',', value_parser = broker_ids::parse)]
    lost: Vec<NodeId>,
    /// Elect only this broker. A partition with several older copies needs this.
    #[arg(long, value_name = "ID", value_parser = broker_ids::parse)]
    leader: Option<NodeId>,
    /// Only partitions of these topics.
    #[arg(long = "topic", value_name = "NAME", value_delimiter = ',')]
    topics: Vec<String>,
    /// Only this partition of those topics.
    #[arg(long, value_name = "N", requires = "topics")]
    partition: Option<i32>,
    /// Hold the elections. Without this option, the command only prints them.
    #[arg(long)]
    execute: bool,
    #[command(flatten)]
    target: target::Arguments,
}

/// What the command does with a partition that waits for the lost disks.
enum Choice {
    Elect(NodeId),
    NoCopy,
    /// It has a copy, but the operator must act first.
    Refuse(String),
}

pub fn run(arguments: &Arguments) -> Outcome {
    let cluster = arguments.target.cluster("partition elect")?;
    let mut replica = cluster.read::<()>(Start::Newest)?;
    let state = replica.state().clone();
    broker_ids::check_known(&state, &arguments.lost)?;
    super::list::check_topics(&state, &arguments.topics)?;
    let mut rows = vec![["PARTITION", "NEW LEADER"].map(str::to_owned)];
    let (mut elections, mut refused) = (Vec::new(), 0);
    for key in state.topics.without_leader() {
        let result = match choose(&state, key, arguments) {
            None => continue,
            Some(Choice::Elect(id)) => {
                elections.extend(election(&state, key, id).map(|it| (key, it)));
                id.to_string()
            }
            Some(Choice::NoCopy) => "none: no running broker has a copy".to_owned(),
            Some(Choice::Refuse(why)) => {
                refused += 1;
                format!("none: {why}")
            }
        };
        rows.push([state.topics.partition_name(key), result]);
    }
    if rows.len() == 1 {
        say!("No such partition is without a leader. Nothing was changed.");
        return Ok(());
    }
    say!("{}", columns(&rows));
    if !arguments.execute {
        say!(
            "Nothing was changed. With --execute, these partitions lose the messages that their new leaders lack."
        );
        return Ok(());
    }
    let (keys, elections): (Vec<TopicIdPartition>, Vec<Election>) = elections.into_iter().unzip();
    elections::hold(&mut replica.leader, &elections)?;
    cluster.refresh(&mut replica, &|| false)?;
    let failed = keys
        .iter()
        .filter(|key| replica.state().holders(**key).is_some())
        .count();
    say!(
        "{} got a leader.",
        counted(keys.len() - failed, "partition")
    );
    match refused + failed {
        0 => Ok(()),
        left => fail!(
            "{} with a copy got no leader. Start no broker with an empty disk yet. `kraftd status` says what to do.",
            counted(left, "partition")
        ),
    }
}

/// Returns `None` if the arguments do not select the partition.
fn choose(state: &State, key: TopicIdPartition, arguments: &Arguments) -> Option<Choice> {
    let Arguments {
        lost,
        leader,
        topics,
        partition,
        ..
    } = arguments;
    let Holders {
        awaited,
        without_directory,
        mut others,
        ..
    } = state.holders(key)?;
    let (topic, needed) = (
        state.topics.name(key.topic_id)?,
        [&awaited[..], &without_directory].concat(),
    );
    let is_named = (topics.is_empty() || topics.iter().any(|it| **it == **topic))
        && partition.is_none_or(|it| it == key.partition_id);
    if !is_named
        || needed.is_empty() != lost.is_empty()
        || !needed.iter().all(|id| lost.contains(id))
    {
        return None;
    }
    let runs = |id: &&NodeId| state.brokers.is_active(**id);
    let down = others
        .iter()
        .find(|id| !runs(id) && !lost.contains(id) && state.brokers.get(**id).is_some());
    if let Some(id) = down {
        return Some(Choice::Refuse(format!(
            "broker {id} has a copy, so start it first"
        )));
    }
    others.retain(|id| runs(&id));
    Some(match (&others[..], *leader, awaited.iter().find(runs)) {
        // A replacement of the lost directory is all that is left.
        ([], Some(id), _) if without_directory.contains(&id) => Choice::Elect(id),
        ([], ..) => Choice::NoCopy,
        (_, _, Some(id)) => Choice::Refuse(format!(
            "the election would choose the lost copy, so stop broker {id} first"
        )),
        (_, Some(id), _) if !others.contains(&id) => return None,
        ([only], ..) => Choice::Elect(*only),
        (_, Some(_), _) if state.topics.partition(key)?.is_reassigning() => {
            Choice::Refuse(format!(
                "cancel its reassignment, to choose among {}",
                listed(&others)
            ))
        }
        (_, Some(id), _) => Choice::Elect(id),
        (_, None, _) => Choice::Refuse(format!(
            "{} have copies, so choose one with --leader",
            brokers(&others)
        )),
    })
}

/// An unclean election takes the first of several equal replicas.
fn election(state: &State, key: TopicIdPartition, leader: NodeId) -> Option<Election> {
    let (replicas, others) = (
        state.topics.partition(key)?.replicas,
        state.holders(key)?.others,
    );
    let first = replicas
        .iter()
        .find(|id| others.contains(id) && state.brokers.is_active(**id));
    let rest = replicas.iter().copied().filter(|id| *id != leader);
    Some(Election {
        topic: state.topics.name(key.topic_id)?.to_string(),
        partition: key.partition_id,
        new_order: first
            .filter(|id| **id != leader)
            .map(|_| iter::once(leader).chain(rest).collect()),
    })
}
