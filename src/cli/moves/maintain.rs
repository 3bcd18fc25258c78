//! `kraftd broker maintain` and `kraftd broker resume`

use kraftd::{
    client::operator_requests::elect_preferred,
    failure::Outcome,
    inspect::Replica,
    metadata::{
        State,
        moves::operator_requests::{MAINTENANCE, Mode, ON},
        partitions::Partition,
        topics::{Mark, TopicIdPartition},
    },
    protocol::NodeId,
    words::{brokers, counted, is_or_are, joined},
};
use serde_json::json;

use super::session::{self, Pending, Session};
use crate::cli::{
    broker_ids,
    output::{self},
};

/// How many leaders return in one request.
const MAX_ELECTIONS: usize = 1_000;

#[derive(clap::Args)]
pub struct Arguments {
    /// One or more brokers.
    #[arg(value_name = "ID", required = true, value_delimiter = ',', value_parser = broker_ids::parse)]
    brokers: Vec<NodeId>,
    #[command(flatten)]
    session: session::Arguments,
}

pub fn maintain(
    Arguments {
        brokers: ids,
        session,
    }: &Arguments,
) -> Outcome {
    let mut session = Session::open(session, "broker maintain")?;
    broker_ids::check_known(session.state(), ids)?;
    note_unchanged(&session, ids, true);
    let settings = ids
        .iter()
        .map(|id| (Some(*id), MAINTENANCE, Some(ON.to_owned())));
    session.send(&Vec::from_iter(settings))?;
    let mut most = 0;
    if !session.arguments.no_wait {
        session.wait("Moving leaderships", |replica| {
            let left = ids
                .iter()
                .map(|id| replica.state().to_hand_over(*id).count())
                .sum();
            pending(left, &mut most)
        })?;
    }
    report(&session, ids, |id, leaders| match leaders {
        0 => format!("Broker {id} is in maintenance, and leads no partitions."),
        _ if session.state().to_hand_over(id).next().is_some() => {
            format!("Broker {id} is in maintenance. It is giving up its leaderships.")
        }
        _ => format!(
            "Broker {id} is in maintenance. It still leads {}, because no other broker can.",
            counted(leaders, "partition")
        ),
    })?;
    let others = Vec::from_iter(
        session
            .state()
            .operator_requests()
            .maintained()
            .filter(|id| !ids.contains(id)),
    );
    if !others.is_empty() {
        session.tell(format!(
            "The maintenance of {} has not ended, so `can-stop` does not count on those replicas.",
            brokers(others)
        ));
    }
    let ids = joined(ids);
    let [can_stop, resume] =
        ["can-stop", "resume"].map(|it| session.next_command(&format!("broker {it} {ids}")));
    session.tell(format!(
        "Before a stop, run `{can_stop}`. To end the maintenance, run `{resume}`."
    ));
    Ok(())
}

pub fn resume(
    Arguments {
        brokers: ids,
        session,
    }: &Arguments,
) -> Outcome {
    let mut session = Session::open(session, "broker resume")?;
    broker_ids::check_known(session.state(), ids)?;
    note_unchanged(&session, ids, false);
    // A script may patch all brokers, or try again. So this never ends a drain.
    session.send(&Vec::from_iter(
        ids.iter().map(|id| (Some(*id), MAINTENANCE, None)),
    ))?;
    let mut most = 0;
    if !session.arguments.no_wait {
        session.wait("Returning leaderships", |replica| {
            return_leaders(replica, ids, &mut most)
        })?;
    }
    let state = session.state();
    let cancel = |id| session.next_command(&format!("broker drain {id} --cancel"));
    report(&session, ids, |id, leaders| match state.mode(id) {
        Some(Mode::Draining) => format!(
            "Broker {id} has no maintenance now, but is still being drained. To end that, run: {}",
            cancel(id)
        ),
        Some(mode) => format!(
            "Broker {id} has no maintenance now, but is still {mode}. To let it get replicas again, run: {}",
            cancel(id)
        ),
        None if !state.brokers.is_active(id) => {
            format!("Broker {id} may lead and get replicas again, but it is down.")
        }
        None if !state.topics.has_replica_on(id) => format!(
            "Broker {id} is in service, but has no replicas. `{}` gives it some.",
            session.next_command("rebalance")
        ),
        None => format!(
            "Broker {id} is in service, and leads {}.",
            counted(leaders, "partition")
        ),
    })
}

/// Says so if all brokers are in maintenance already, or if none is.
fn note_unchanged(session: &Session, ids: &[NodeId], wants_maintenance: bool) {
    let requests = session.state().operator_requests();
    if ids
        .iter()
        .all(|id| requests.maintains(*id) == wants_maintenance)
    {
        let subject = format!("{} {}", brokers(ids), is_or_are(ids.len()));
        session.tell(match wants_maintenance {
            true => format!("No setting was changed: {subject} already in maintenance."),
            false => format!("No setting was changed: {subject} not in maintenance."),
        });
    }
}

/// Elects each broker where it is the preferred leader, once it has caught up.
fn return_leaders(replica: &mut Replica<()>, ids: &[NodeId], most: &mut usize) -> Option<Pending> {
    let state = &replica.content.state;
    let ids = ids.iter().copied().filter(|id| state.brokers.contains(*id));
    let (behind, mut ready): (Vec<NodeId>, Vec<NodeId>) = ids.partition(|id| is_behind(state, *id));
    ready.retain(|id| !state.operator_requests().maintains(*id));
    let keys = || {
        ready
            .iter()
            .flat_map(|id| waiting(state, Mark::Imbalanced, *id))
    };
    let left = keys().count();
    if left > 0 {
        let named = keys()
            .filter_map(|(key, _)| Some((&**state.topics.name(key.topic_id)?, key.partition_id)));
        let _tried_again = elect_preferred(&mut replica.leader, named.take(MAX_ELECTIONS));
    }
    let text = format!("Waiting for {} to run and catch up.", brokers(&behind));
    let catching_up = (!behind.is_empty()).then(|| Pending {
        part: 0.0,
        note: Some(text.clone()),
        text,
        needs_kraftd: false,
    });
    let electing = pending(left, most).map(|it| Pending {
        needs_kraftd: false,
        ..it
    });
    electing.or(catching_up)
}

fn is_behind(state: &State, id: NodeId) -> bool {
    let is_down = !state.brokers.is_active(id) && state.topics.has_replica_on(id);
    is_down || waiting(state, Mark::OutOfSync, id).next().is_some()
}

/// Returns the partitions in which a broker has this mark, and for which it makes sense to wait.
fn waiting(
    state: &State,
    mark: fn(NodeId) -> Mark,
    id: NodeId,
) -> impl Iterator<Item = (TopicIdPartition, Partition<'_>)> {
    let marked = state.topics.each(state.topics.with(mark(id)));
    marked.filter(move |(_, it)| {
        let is_being_added = it.adding_replicas.contains(&id) && !it.isr.contains(&id);
        it.leader.is_some() && !is_being_added && state.missing_directory(it, id).is_none()
    })
}

/// `most` is the largest number of leaderships that was left so far.
fn pending(left: usize, most: &mut usize) -> Option<Pending> {
    *most = left.max(*most);
    (left > 0).then(|| Pending {
        part: 1.0 - left as f64 / *most as f64,
        text: format!("{} to go.", counted(left, "partition")),
        note: None,
        needs_kraftd: true,
    })
}

/// `line` gets a broker, and the number of partitions that it leads.
fn report(session: &Session, ids: &[NodeId], line: impl Fn(NodeId, usize) -> String) -> Outcome {
    let state = session.state();
    let rows = ids.iter().map(|id| (*id, state.topics.led_by(*id).count()));
    if session.arguments.json {
        let rows =
            rows.map(|(id, leaders)| json!({"id": id, "mode": state.mode(id), "leaders": leaders}));
        return output::print_json(json!({}), "brokers", rows);
    }
    output::print(|out| {
        rows.into_iter()
            .try_for_each(|(id, leaders)| writeln!(out, "{}", line(id, leaders)))
    })
}
