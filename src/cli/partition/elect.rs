//! `kraftd partition elect`: holds unclean elections in exactly the partitions that wait for lost disks.
//!
//! Kafka's tool takes one partition, or all, and cannot choose among several older copies.

use std::iter;

use kraftd::{
    client::elections::{self, Election},
    client::remote_log,
    console::say,
    failure::{Outcome, fail},
    inspect::Start,
    metadata::{
        State,
        moves::operator_requests::Mode,
        partitions::{Partition, offline::Holders},
        topics::TopicIdPartition,
    },
    protocol::NodeId,
    words::{brokers, counted},
};

use crate::cli::{broker_ids, output, progress::Bar, target};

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
    /// With the order of the replicas that makes this broker win, if it is not the present one.
    Elect(NodeId, Option<Vec<NodeId>>),
    NoCopy,
    /// It has a copy, but the operator must act first.
    Refuse(String),
}

pub fn run(arguments: &Arguments) -> Outcome {
    let cluster = arguments
        .target
        .cluster_to_change("partition elect", remote_log::TIMEOUT)?;
    let mut replica = cluster.read::<()>(Start::Newest)?;
    let state = replica.state().clone();
    broker_ids::check_known(&state, &arguments.lost)?;
    super::list::check_topics(&state, &arguments.topics)?;
    let mut rows = vec![["PARTITION", "NEW LEADER"].map(str::to_owned)];
    let (mut elections, mut refused) = (Vec::new(), 0);
    for key in state.topics.without_leader() {
        let result = match choose(&state, key, arguments) {
            None => continue,
            Some(Choice::Elect(id, new_order)) => {
                let topic = state
                    .topics
                    .name(key.topic_id)
                    .map_or_else(String::new, ToString::to_string);
                elections.push((
                    (key, id),
                    Election {
                        topic,
                        partition: key.partition_id,
                        new_order,
                    },
                ));
                match state
                    .holders(key)
                    .is_some_and(|it| it.being_added.contains(&id))
                {
                    true => format!("{id}, which is still being added, and may be empty"),
                    false => id.to_string(),
                }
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
    say!("{}", output::columns(&rows));
    if !arguments.execute {
        say!(
            "Nothing was changed. With --execute, these partitions lose the messages that their new leaders lack."
        );
        return Ok(());
    }
    let (chosen, elections): (Vec<(TopicIdPartition, NodeId)>, Vec<Election>) =
        elections.into_iter().unzip();
    let bar = Bar::new("Electing leaders");
    elections::hold(&mut replica.leader, &elections, &|part| bar.set(part))?;
    drop(bar);
    cluster.refresh(&mut replica, &|| false)?;
    let topics = &replica.state().topics;
    let failed = chosen
        .iter()
        .filter(|(key, id)| {
            topics
                .partition(*key)
                .is_some_and(|it| it.leader != Some(*id))
        })
        .count();
    say!(
        "{} got a leader.",
        counted(chosen.len() - failed, "partition")
    );
    match refused + failed {
        0 => Ok(()),
        left => fail!(
            "{} with a copy did not get the chosen leader. Start no broker with an empty disk yet. `kraftd status` says what to do.",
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
    let holders = state.holders(key)?;
    let mut others = holders.candidates();
    let Holders {
        awaited,
        without_directory,
        ..
    } = holders;
    let (topic, needed) = (
        state.topics.name(key.topic_id)?,
        [&awaited[..], &without_directory].concat(),
    );
    let is_named = (topics.is_empty() || topics.iter().any(|it| **it == **topic))
        && partition.is_none_or(|it| it == key.partition_id);
    let waits_for_lost =
        needed.iter().any(|id| lost.contains(id)) || needed.is_empty() && lost.is_empty();
    if !is_named || !waits_for_lost {
        return None;
    }
    let runs = |id: &&NodeId| state.brokers.is_active(**id);
    let stopped = others
        .iter()
        .filter(|id| !runs(id) && state.brokers.get(**id).is_some());
    if let Some(id) = needed.iter().chain(stopped).find(|id| !lost.contains(id)) {
        return Some(Choice::Refuse(format!(
            "broker {id} may have a copy. Bring it back, or add it to --lost"
        )));
    }
    others.retain(|id| runs(&id));
    Some(match (&others[..], *leader, awaited.iter().find(runs)) {
        // A replacement of the lost directory is all that is left.
        ([], Some(id), _) if without_directory.contains(&id) => Choice::Elect(id, None),
        ([], ..) => Choice::NoCopy,
        (_, _, Some(id)) => Choice::Refuse(format!(
            "the election would choose the lost copy. Stop broker {id} first"
        )),
        (_, Some(id), _) if !others.contains(&id) => {
            Choice::Refuse(format!("broker {id} has no copy, or does not run"))
        }
        ([only], ..) => Choice::Elect(*only, None),
        (_, Some(id), _) => among_several(state, &state.topics.partition(key)?, &others, id),
        (_, None, _) => Choice::Refuse(format!(
            "{} may have copies. Choose one with --leader",
            brokers(&others)
        )),
    })
}

/// An unclean election takes the first of several equal replicas. If `leader` might not win, the others must stop.
fn among_several(
    state: &State,
    partition: &Partition,
    running: &[NodeId],
    leader: NodeId,
) -> Choice {
    if state.mode(leader) == Some(Mode::Maintenance) {
        return Choice::Refuse(format!(
            "broker {leader} is in maintenance. Resume it first"
        ));
    }
    let (replicas, rivals) = (
        partition.replicas,
        Vec::from_iter(running.iter().filter(|id| **id != leader)),
    );
    let is_first = replicas.iter().find(|id| running.contains(id)) == Some(&leader);
    let can_reorder = replicas.iter().all(|id| state.brokers.get(*id).is_some());
    let are_equal = !partition.is_reassigning()
        && !rivals
            .iter()
            .any(|id| partition.last_leader() == Some(**id));
    if !are_equal || !is_first && !can_reorder {
        return Choice::Refuse(format!(
            "another copy might win. Stop {} for the election, and add it to --lost",
            brokers(rivals)
        ));
    }
    let rest = replicas.iter().copied().filter(|id| *id != leader);
    Choice::Elect(
        leader,
        (!is_first).then(|| iter::once(leader).chain(rest).collect()),
    )
}
