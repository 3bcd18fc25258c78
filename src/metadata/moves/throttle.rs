//! Sets and removes Kafka's replication throttles for the moves in the ledger. Each has a leader's side and a follower's side.
//!
//! What an operator has set stays. The ledger says which entries in the lists of a topic are ours. A rate of a broker is ours
//! if a marker key beside it has the same value.

use std::collections::BTreeSet;

use super::{
    ledger::{Begun, Ledger, Throttled},
    wishes::{resource, set},
};
use crate::{
    metadata::{
        State,
        configs::{ConfigResource, MAX_VALUE_LENGTH, ResourceType},
    },
    protocol::{NodeId, Uuid, records::MetadataRecord},
};

const LISTS: [&str; 2] = [
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];
/// Each rate, with its marker.
const RATES: [(&str, &str); 2] = [
    (
        "leader.replication.throttled.rate",
        "kraftd.moves.leader.rate",
    ),
    (
        "follower.replication.throttled.rate",
        "kraftd.moves.follower.rate",
    ),
];

pub(super) fn is_throttle(key: &str) -> bool {
    LISTS.contains(&key) || RATES.iter().any(|(rate, _)| *rate == key)
}

pub(super) fn is_marker(key: &str) -> bool {
    RATES.iter().any(|(_, marker)| *marker == key)
}

/// Returns the records that throttle the moves of the ledger to this rate, or that remove all our throttles.
pub(super) fn update(state: &State, ledger: &mut Ledger, rate: Option<u64>) -> Vec<MetadataRecord> {
    let copying = ledger
        .moves
        .iter()
        .filter(|it| rate.is_some() && it.new_brokers().next().is_some());
    let copying: Vec<&Begun> = copying.collect();
    let mut records = rates(state, &copying, rate);
    let old = std::mem::take(&mut ledger.throttled);
    let topics = old
        .iter()
        .map(|it| it.topic)
        .chain(copying.iter().map(|it| it.topic));
    for topic in topics.collect::<BTreeSet<Uuid>>() {
        let Some(name) = state.topics.name(topic) else {
            continue;
        };
        let resource = ConfigResource::new(ResourceType::TOPIC, &**name);
        let entries = [0, 1].map(|side| {
            let added = old
                .iter()
                .find(|it| it.topic == topic)
                .map_or(&[][..], |it| &it.entries[side]);
            let moves = copying.iter().filter(|it| it.topic == topic);
            let wanted = moves.flat_map(|it| entries(it, side)).collect();
            let current = state
                .configs
                .get(&resource, LISTS[side])
                .unwrap_or_default();
            let (text, ours) = edit(current, added, wanted);
            if text != current && !(added.is_empty() && ours.is_empty()) {
                let value = Some(text).filter(|it| !it.is_empty());
                records.push(resource.record(LISTS[side], value).into());
            }
            ours
        });
        if entries.iter().any(|it| !it.is_empty()) {
            ledger.throttled.push(Throttled { topic, entries });
        }
    }
    records
}

/// As in Kafka's tool, each old replica may send as a leader, and each new one receives as a follower.
fn entries(begun: &Begun, side: usize) -> Vec<String> {
    let brokers = [begun.from.clone(), begun.new_brokers().collect()];
    brokers[side]
        .iter()
        .map(|id| format!("{}:{id}", begun.partition))
        .collect()
}

/// Replaces the entries that we have `added` to a list. Returns the new list, and those of the `wanted` entries that are ours.
fn edit(list: &str, added: &[String], mut wanted: Vec<String>) -> (String, Vec<String>) {
    let is_foreign = |entry: &&str| !entry.is_empty() && !added.iter().any(|it| it == entry);
    let foreign: Vec<&str> = list.split(',').map(str::trim).filter(is_foreign).collect();
    wanted.retain(|entry| !foreign.contains(&entry.as_str()) && !foreign.contains(&"*"));
    let all = foreign
        .iter()
        .copied()
        .chain(wanted.iter().map(String::as_str));
    match all.collect::<Vec<_>>().join(",") {
        text if text.len() <= MAX_VALUE_LENGTH => (text, wanted),
        _ => (foreign.join(","), Vec::new()),
    }
}

/// A broker keeps our rates until all moves have ended, because it reconfigures itself for each change.
fn rates(state: &State, copying: &[&Begun], rate: Option<u64>) -> Vec<MetadataRecord> {
    let involved = copying
        .iter()
        .flat_map(|it| it.from.iter().chain(&it.to))
        .copied();
    let involved = involved.filter(|id| state.brokers.contains(*id));
    let marked = RATES
        .iter()
        .flat_map(|(_, marker)| state.configs.brokers_with(marker));
    let marked = marked.filter_map(|it| it.name.parse().ok().map(NodeId));
    let (rate, mut records) = (rate.map(|it| it.to_string()), Vec::new());
    for id in involved.chain(marked).collect::<BTreeSet<_>>() {
        for (key, marker) in RATES {
            let value = |broker, key| state.configs.get(&resource(broker), key);
            let (own, marked) = (value(Some(id), key), value(Some(id), marker));
            let is_ours = match own {
                Some(_) => own == marked,
                None => value(None, key).is_none(),
            };
            let wanted = rate.as_deref().filter(|_| is_ours);
            if is_ours && own != wanted {
                records.push(set(Some(id), key, wanted.map(str::to_owned)));
            }
            if marked != wanted {
                records.push(set(Some(id), marker, wanted.map(str::to_owned)));
            }
        }
    }
    records
}
