//! Brokers that come and go.

use kraftd_base::words::{escaped, listed};
use kraftd_protocol::{
    NodeId,
    records::{BrokerRegistrationChangeRecord, RegisterBrokerRecord, UNFENCE},
};

use super::{Kind, What};
use crate::State;

fn what(id: NodeId, event: &str) -> What {
    What {
        brokers: vec![id],
        ..What::new(Kind::Broker, format!("broker {id} {event}"))
    }
}

/// Returns `None` if a process only registers again, as it does after an upgrade of the metadata.version.
pub(super) fn registered(state: &State, record: &RegisterBrokerRecord) -> Option<What> {
    let event = match state.brokers.get(record.broker_id) {
        Some(known) if known.incarnation_id == record.incarnation_id => return None,
        Some(_) => "registered after a restart",
        None => "joined the cluster",
    };
    let endpoint = record.end_points.first();
    let address = endpoint.map(|it| format!(" at {}", escaped(&it.address())));
    let event = format!("{event}{}", address.unwrap_or_default());
    Some(what(record.broker_id, &event))
}

pub(super) fn unregistered(id: NodeId) -> What {
    what(id, "was unregistered")
}

pub(super) fn fenced(state: &State, id: NodeId) -> What {
    let broker = state.brokers.get(id);
    match broker.is_some_and(|it| it.in_controlled_shutdown) {
        true => what(id, "was fenced after its controlled shutdown"),
        false => what(id, "was fenced"),
    }
}

pub(super) fn unfenced(id: NodeId) -> What {
    what(id, "became active")
}

pub(super) fn changed(state: &State, record: &BrokerRegistrationChangeRecord) -> Option<What> {
    let id = record.broker_id;
    let directories = state.brokers.get(id)?.directories.iter();
    let failed = directories.filter(|it| !record.log_dirs.contains(it));
    Some(match record.fenced {
        UNFENCE => unfenced(id),
        0 if record.in_controlled_shutdown != 0 => what(id, "began a controlled shutdown"),
        0 if record.log_dirs.is_empty() => return None,
        0 => what(id, &format!("lost log directory {}", listed(failed))),
        _ => fenced(state, id),
    })
}
