//! An administrator maintains, drains and rebalances brokers, and cancels all of it when the faults have ended.

use kraftd::{
    metadata::{
        State,
        moves::operator_requests::{
            self, DRAIN, MAINTENANCE, Mode, ON, REBALANCE, RUNNING, THROTTLE,
        },
        topics::TopicIdPartition,
    },
    protocol::{
        NodeId,
        api::Request,
        messages::incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
        },
        records::MetadataRecord,
    },
};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use testing::metadata_world::throttles;

use crate::simulation::{
    clients::BROKERS,
    coverage::{Coverage, Mark},
};

/// Returns a request that begins or ends a maintenance, drain or rebalance. In a `calm` world it removes all of them.
pub fn operator_request(rng: &mut ChaCha8Rng, calm: bool) -> Request {
    let broker = Some(NodeId(rng.random_range(BROKERS)));
    let of_all = || BROKERS.map(|id| resource(Some(NodeId(id)), &[MAINTENANCE, DRAIN], None));
    let resources = match rng.random_range(0..12) {
        _ if calm => of_all()
            .chain([resource(None, &[REBALANCE], None)])
            .collect(),
        0..2 => vec![resource(broker, &[MAINTENANCE], Some(ON))],
        2..5 => vec![resource(broker, &[DRAIN], Some(RUNNING))],
        5..7 => vec![resource(None, &[REBALANCE], Some(ON))],
        7 => vec![resource(None, &[REBALANCE], None)],
        8 => return throttle(rng),
        9 => vec![resource(broker, &[MAINTENANCE, DRAIN], None)],
        _ => of_all().collect(),
    };
    request(resources)
}

/// Returns a request that sets the rate of moves.
pub fn throttle(rng: &mut ChaCha8Rng) -> Request {
    let rate = ["none", "1000"][rng.random_range(0..2)];
    request(vec![resource(None, &[THROTTLE], Some(rate))])
}

fn request(resources: Vec<AlterConfigsResource>) -> Request {
    IncrementalAlterConfigsRequest {
        resources,
        ..Default::default()
    }
    .into()
}

fn resource(broker: Option<NodeId>, keys: &[&str], value: Option<&str>) -> AlterConfigsResource {
    let config = |key: &&str| AlterableConfig {
        name: (*key).to_owned(),
        config_operation: i8::from(value.is_none()),
        value: value.map(str::to_owned),
        ..Default::default()
    };
    let resource = operator_requests::resource(broker);
    AlterConfigsResource {
        resource_type: resource.resource_type.0,
        resource_name: resource.name,
        configs: keys.iter().map(config).collect(),
        ..Default::default()
    }
}

/// Checks a committed record, which has changed `before` into `after`.
pub fn check_record(
    before: &State,
    record: &MetadataRecord,
    after: &State,
    coverage: &mut Coverage,
) {
    match record {
        MetadataRecord::PartitionChange(change) => {
            let key = TopicIdPartition::of(change);
            let [old, new] =
                [before, after].map(|state| state.topics.partition(key).and_then(|it| it.leader));
            if let Some(leader) =
                new.filter(|id| new != old && after.operator_requests().maintains(*id))
            {
                let mut needless = after.to_hand_over(leader);
                assert!(
                    needless.all(|(it, _)| it != key),
                    "a broker in maintenance is elected: {change:?}"
                );
            }
            if new != old
                && old.is_some_and(|id| after.operator_requests().maintains(id))
                && change.isr.is_none()
            {
                coverage.reach(Mark::LeaderHandedOver);
            }
        }
        MetadataRecord::Config(config) if config.name == DRAIN => {
            for id in BROKERS
                .map(NodeId)
                .filter(|id| before.operator_requests().stored_mode(*id) == Some(Mode::Draining))
            {
                if after.operator_requests().stored_mode(id) == Some(Mode::Drained) {
                    assert!(
                        !after.topics.has_replica_on(id),
                        "broker {id} is drained, and has replicas"
                    );
                    coverage.reach(Mark::Drained);
                }
            }
        }
        _ => {}
    }
}

/// Checks the state after a committed batch.
pub fn check_batch(before: &State, after: &State, is_election: bool, coverage: &mut Coverage) {
    let [old, new] = [before, after].map(State::progress);
    let Some(old) = old else { return };
    let Some(new) = new else {
        // The request for a rate throttles nothing. It may have just arrived, and the mover's next step removes it.
        let mut left = throttles(after);
        if !left.is_empty() {
            coverage.reach(Mark::ThrottleAfterMoves);
        }
        left.retain(|it| !(it.contains(THROTTLE) && after.has_open_operator_requests()));
        return assert_eq!(left, [""; 0], "no move is under way");
    };
    let is_wanted = new.is_rebalancing || !new.draining.is_empty();
    for (mark, is_reached) in [
        (Mark::MoveEnded, new.done > old.done && is_wanted),
        (Mark::MoveUndone, new.done > old.done && !is_wanted),
        (Mark::MovesOutlastedLeader, is_election && new.moving > 0),
        (
            Mark::MovesPaused,
            new.hindrance.is_some() && new.waiting > 0,
        ),
    ] {
        if is_reached {
            coverage.reach(mark);
        }
    }
}

/// Whether the administrator still has something to cancel.
pub fn is_wanted(state: &State) -> bool {
    let requests = state.operator_requests();
    requests.rebalance
        || BROKERS
            .map(NodeId)
            .any(|id| requests.stored_mode(id).is_some())
}

/// Checks the end of a run. The administrator has cancelled everything.
pub fn check_end(state: &State) {
    assert!(!is_wanted(state), "{:?}", state.operator_requests());
    assert_eq!(throttles(state), [""; 0], "all moves are cancelled");
}
