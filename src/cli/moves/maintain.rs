//! `kraftd broker maintain` and `kraftd broker resume`

use kraftd::{
    client::wishes::elect_preferred,
    inspect::Replica,
    metadata::{
        State,
        moves::wishes::{DRAIN, MAINTENANCE, ON},
        partitions::Partition,
        topics::{Mark, TopicIdPartition},
    },
    protocol::NodeId,
    words::{brokers, counted, joined},
};
use serde_json::json;

use super::session::{self, Pending, Session};
use crate::cli::{
    broker,
    output::{self, Done},
};

/// How many leaders return in one request.
const MAX_ELECTIONS: usize = 1_000;

#[derive(clap::Args)]
pub struct Arguments {
    /// One or more brokers.
    #[arg(value_name = "ID", required = true, value_delimiter = ',', value_parser = broker::id)]
    brokers: Vec<NodeId>,
    #[command(flatten)]
    session: session::Arguments,
}

pub fn maintain(
    Arguments {
        brokers: ids,
        session,
    }: &Arguments,
) -> Done {
    let mut session = Session::open(session, "broker maintain")?;
    broker::check_known(session.state(), ids)?;
    let settings = ids
        .iter()
        .map(|id| (Some(*id), MAINTENANCE, Some(ON.to_owned())));
    session.send(&Vec::from_iter(settings))?;
    let mut most = 0;
    if !session.arguments.no_wait {
        session.wait("Moving leaders", |replica| {
            let left = ids
                .iter()
                .map(|id| replica.state().to_hand_over(*id).count())
                .sum();
            pending(left, &mut most, None)
        })?;
    }
    report(&session, ids, |id, leaders| match leaders {
        0 => format!("Broker {id} is in maintenance, and leads no partitions."),
        _ if session.state().to_hand_over(id).next().is_some() => {
            format!("Broker {id} is in maintenance. Its leaders are moving.")
        }
        _ => format!(
            "Broker {id} is in maintenance. It still leads {}, because no other broker can.",
            counted(leaders, "partition")
        ),
    })?;
    let ids = joined(ids);
    session.tell(format!(
        "Before a stop, run `kraftd broker can-stop {ids}`. To end the maintenance, run `kraftd broker resume {ids}`."
    ));
    Ok(())
}

pub fn resume(
    Arguments {
        brokers: ids,
        session,
    }: &Arguments,
) -> Done {
    let mut session = Session::open(session, "broker resume")?;
    broker::check_known(session.state(), ids)?;
    let settings = ids
        .iter()
        .flat_map(|id| [MAINTENANCE, DRAIN].map(|key| (Some(*id), key, None)));
    session.send(&Vec::from_iter(settings))?;
    let mut most = 0;
    if !session.arguments.no_wait {
        session.wait("Returning leaders", |replica| {
            return_leaders(replica, ids, &mut most)
        })?;
    }
    report(&session, ids, |id, leaders| {
        match session.state().topics.has_replica_on(id) {
            true => format!(
                "Broker {id} is in service, and leads {}.",
                counted(leaders, "partition")
            ),
            false => format!(
                "Broker {id} is in service, but has no replicas. `kraftd rebalance` gives it some."
            ),
        }
    })
}

/// Elects each broker where it is the preferred leader, once it has caught up in all those partitions.
fn return_leaders(replica: &mut Replica<()>, ids: &[NodeId], most: &mut usize) -> Option<Pending> {
    let state = &replica.content.state;
    let is_ready = |id: &NodeId| {
        state.brokers.is_active(*id) && to_return(state, *id).all(|(_, it)| it.isr.contains(id))
    };
    let waiting = ids
        .iter()
        .copied()
        .filter(|id| to_return(state, *id).next().is_some());
    let (ready, behind): (Vec<NodeId>, Vec<NodeId>) = waiting.partition(is_ready);
    if !ready.is_empty() {
        let keys = ready
            .iter()
            .flat_map(|id| to_return(state, *id))
            .take(MAX_ELECTIONS);
        let named = keys
            .filter_map(|(key, _)| Some((&**state.topics.name(key.topic_id)?, key.partition_id)));
        let _tried_again = elect_preferred(&mut replica.leader, named);
    }
    let note = format!("Waiting for {} to run and catch up.", brokers(&behind));
    let left = ids.iter().map(|id| to_return(state, *id).count()).sum();
    pending(left, most, (!behind.is_empty()).then_some(note))
}

/// Returns the partitions that prefer a broker, and have another leader.
fn to_return(state: &State, id: NodeId) -> impl Iterator<Item = (TopicIdPartition, Partition<'_>)> {
    let imbalanced = state.topics.each(state.topics.with(Mark::Imbalanced(id)));
    imbalanced.filter(move |(_, it)| {
        it.leader.is_some()
            && state.brokers.contains(id)
            && state.missing_directory(it, id).is_none()
    })
}

/// `most` is the largest number of leaders that was left so far.
fn pending(left: usize, most: &mut usize, note: Option<String>) -> Option<Pending> {
    *most = left.max(*most);
    (left > 0).then(|| Pending {
        part: 1.0 - left as f64 / *most as f64,
        text: format!("{} to go.", counted(left, "leader")),
        note,
    })
}

/// `line` gets a broker, and the number of partitions that it leads.
fn report(session: &Session, ids: &[NodeId], line: impl Fn(NodeId, usize) -> String) -> Done {
    let state = session.state();
    let rows = ids.iter().map(|id| (*id, state.topics.led_by(*id).count()));
    if session.arguments.json {
        let rows = rows.map(
            |(id, leaders)| json!({"id": id, "mode": state.wishes.mode(id), "leaders": leaders}),
        );
        return output::print_json(json!({}), "brokers", rows);
    }
    output::print(|out| {
        rows.into_iter()
            .try_for_each(|(id, leaders)| writeln!(out, "{}", line(id, leaders)))
    })
}
