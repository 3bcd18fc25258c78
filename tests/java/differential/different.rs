//! Requests that kraftd answers otherwise on purpose. Each names what tells of it in `tests/DEVIATIONS.md`. They come
//! last, since the two clusters do not agree after them.

use kraftd::protocol::messages::{broker_registration, envelope};

use super::{cases::Case, world::World};
use crate::requests::*;

/// A metadata offset beyond whatever the log may hold.
const CAUGHT_UP: i64 = 1_000_000;

/// What the table in the docs says, then the request that shows it.
pub const CASES: &[(&str, Case)] = &[
    (
        "names no leader to a Java voter",
        ("vote of a stranger in an older epoch", 2, |w| {
            vote(&w.cluster_id, 2, 0, false)
        }),
    ),
    (
        "names no leader to a Java voter",
        ("pre-vote of a stranger", 2, |w| {
            vote(&w.cluster_id, 2, 1, true)
        }),
    ),
    (
        "A broker has a newer log than the leader",
        ("fetch beyond the end", 17, |w| {
            fetch_at(&w.cluster_id, 1, 1_000_000, 1)
        }),
    ),
    (
        "principal in a format of its own",
        ("envelope from a principal of another format", 0, |_| {
            envelope::EnvelopeRequest {
                request_principal: Some(vec![9].into()),
                ..envelope(5, &create(vec![], false))
            }
            .into()
        }),
    ),
    (
        "A broker of Kafka 3.0 to 3.2 registers",
        ("registration without metadata.version", 4, |w| {
            broker_registration::BrokerRegistrationRequest {
                features: Vec::new(),
                ..registration(&w.cluster_id, 109, 1)
            }
            .into()
        }),
    ),
    (
        "a directory that it has not registered",
        ("directory of another", 0, |w| {
            assign_dirs((102, w.epoch(102)), directory(103), w.topic("a"), 0)
        }),
    ),
    (
        "a directory that it has not registered",
        ("directory, unknown", 0, |w| {
            assign_dirs((102, w.epoch(102)), directory(5), w.topic("a"), 0)
        }),
    ),
    (
        "was allowed to stop and starts again",
        ("another life after a shutdown", 4, |w| {
            broker_registration::BrokerRegistrationRequest {
                previous_broker_epoch: w.epoch(101),
                ..registration(&w.cluster_id, 101, 4)
            }
            .into()
        }),
    ),
];

/// Lets broker 101 stop, which leads nothing any more.
pub fn prepare(world: &mut World) -> String {
    let epoch = world.epoch(101);
    world.ask(1, &heartbeat((101, epoch), CAUGHT_UP, false, true).into())
}
