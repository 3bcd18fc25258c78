//! Compares two states of the metadata, such as a snapshot and a replay of the log.

use kraftd_metadata::State;
use kraftd_protocol::{BrokerEpoch, NodeId, records::MetadataRecord};

/// Returns the type of the first record in which snapshots of these states would differ. The states themselves always
/// differ if there is a broker: a snapshot does not have the offset of its registration.
pub fn first_difference(one: &State, other: &State) -> Option<&'static str> {
    let [mut ones, mut others] = [one, other].map(|it| it.snapshot_records().map(normalized));
    loop {
        let (one, other) = (ones.next(), others.next());
        let name = one.as_ref().or(other.as_ref())?.name();
        if one != other {
            return Some(name);
        }
    }
}

/// Removes what differs between the log and a snapshot of Java: the order of sets, and the last broker to get producer
/// ids.
fn normalized(mut record: MetadataRecord) -> MetadataRecord {
    match &mut record {
        MetadataRecord::RegisterBroker(broker) => {
            broker.end_points.sort_by_key(|it| it.name.clone());
            broker.features.sort_by_key(|it| it.name.clone());
            broker.log_dirs.sort_by_key(|id| id.0);
            if let Some(cordoned) = &mut broker.cordoned_log_dirs {
                cordoned.sort_by_key(|id| id.0);
            }
        }
        MetadataRecord::RegisterController(controller) => {
            controller.end_points.sort_by_key(|it| it.name.clone());
            controller.features.sort_by_key(|it| it.name.clone());
        }
        MetadataRecord::ProducerIds(ids) => {
            (ids.broker_id, ids.broker_epoch) = (NodeId::NONE, BrokerEpoch::NONE);
        }
        _ => {}
    }
    record
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{
        Offset,
        records::{BrokerFeature, RegisterBrokerRecord},
    };

    use super::*;

    fn with_broker(offset: i64, features: [&str; 2]) -> State {
        let feature = |name: &str| BrokerFeature {
            name: name.to_owned(),
            ..Default::default()
        };
        let record = RegisterBrokerRecord {
            features: features.map(feature).into(),
            ..Default::default()
        };
        let mut state = State::default();
        let replayed = state.replay(Offset(offset), &record.into());
        replayed.expect("a registration");
        state
    }

    #[test]
    fn states_are_compared_without_offsets_and_the_order_of_sets() {
        let state = with_broker(3, ["a", "b"]);
        assert_eq!(first_difference(&state, &with_broker(70, ["b", "a"])), None);
        for other in [with_broker(3, ["a", "c"]), State::default()] {
            assert!(first_difference(&state, &other).is_some());
            assert!(first_difference(&other, &state).is_some());
        }
    }
}
