//! Sets and removes Kafka's replication throttle for the moves in the ledger. What an operator has set stays: the
//! ledger says which entries in the list of a topic, and which rates of brokers, are ours.
//!
//! Only the new replicas are throttled. A throttle of leaders would also slow replicas that catch up after a restart,
//! and would count the traffic to followers that are in sync.

use std::{collections::BTreeSet, mem};

use kraftd_protocol::{NodeId, Uuid, records::MetadataRecord};

use super::{
    ledger::{Ledger, Throttled},
    operator_requests::{resource, set},
};
use crate::{
    State,
    configs::{ConfigResource, MAX_VALUE_LENGTH, ResourceType},
};

pub(super) const LIST: &str = "follower.replication.throttled.replicas";
pub const RATE: &str = "follower.replication.throttled.rate";

/// A broker reconfigures itself for each change, so it keeps our rate while it copies nothing. But the ledger must stay
/// small.
const MAX_IDLE_BROKERS: usize = 200;

/// Returns the records that throttle the moves of the ledger to this rate, or that remove all our throttles.
pub(super) fn update(state: &State, ledger: &mut Ledger, rate: Option<u64>) -> Vec<MetadataRecord> {
    let moves = ledger.moves.iter().filter(|_| rate.is_some());
    let copies: Vec<_> = moves
        .flat_map(|it| it.new_brokers().map(|id| (it.topic, it.partition, id)))
        .collect();
    let mut records = update_rates(
        state,
        ledger,
        copies.iter().map(|(_, _, id)| *id).collect(),
        rate,
    );
    let old = mem::take(&mut ledger.throttled);
    let topics = old
        .iter()
        .map(|it| it.topic)
        .chain(copies.iter().map(|(topic, ..)| *topic));
    for topic in topics.collect::<BTreeSet<Uuid>>() {
        let Some(name) = state.topics.name(topic) else {
            continue;
        };
        let resource = ConfigResource::new(ResourceType::TOPIC, &**name);
        let added = old
            .iter()
            .find(|it| it.topic == topic)
            .map_or(&[][..], |it| &it.entries);
        let wanted = copies
            .iter()
            .filter(|it| it.0 == topic)
            .map(|(_, partition, id)| format!("{partition}:{id}"));
        let current = state.configs.get(&resource, LIST).unwrap_or_default();
        let (text, entries) = edit(current, added, wanted.collect());
        if text != current && !(added.is_empty() && entries.is_empty()) {
            records.push(
                resource
                    .record(LIST, Some(text).filter(|it| !it.is_empty()))
                    .into(),
            );
        }
        if !entries.is_empty() {
            ledger.throttled.push(Throttled { topic, entries });
        }
    }
    records
}

/// Replaces the entries that we have `added` to a list. Returns the new list, and those of the `wanted` entries that
/// are ours.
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

fn update_rates(
    state: &State,
    ledger: &mut Ledger,
    copying: BTreeSet<NodeId>,
    rate: Option<u64>,
) -> Vec<MetadataRecord> {
    // Brokers before Kafka 3.8 ignore a rate for all brokers, so each gets a copy of it. Our own rate is one less than
    // was asked, so that an operator's round number is never taken for it.
    let of_all = state.configs.get(&resource(None), RATE);
    let rate = rate.map(|rate| of_all.map_or((rate - 1).max(1).to_string(), str::to_owned));
    let (mut records, mut rated) = (Vec::new(), BTreeSet::new());
    for id in ledger
        .rated
        .union(&copying)
        .copied()
        .filter(|id| own_rate(state, ledger, *id).is_none())
    {
        let is_needed = copying.contains(&id) || ledger.rated.len() <= MAX_IDLE_BROKERS;
        let wanted = rate.as_deref().filter(|_| is_needed);
        if state.configs.get(&resource(Some(id)), RATE) != wanted {
            records.push(set(Some(id), RATE, wanted.map(str::to_owned)));
        }
        rated.extend(wanted.map(|_| id));
    }
    (ledger.rate, ledger.rated) = (rate, rated);
    records
}

/// Returns the rate that an operator has set for a broker.
fn own_rate<'a>(state: &'a State, ledger: &Ledger, id: NodeId) -> Option<&'a str> {
    let rate = state.configs.get(&resource(Some(id)), RATE);
    rate.filter(|_| !ledger.rated.contains(&id) || rate != ledger.rate.as_deref())
}

impl State {
    /// Returns the brokers for which a rate of the operator replaces the throttle of moves, each with that rate.
    pub fn own_rates(&self) -> impl Iterator<Item = (NodeId, &str)> {
        let (ledger, of_all) = (Ledger::read(self), self.configs.get(&resource(None), RATE));
        self.brokers
            .iter()
            .filter_map(move |(id, _)| Some((id, own_rate(self, &ledger, id).or(of_all)?)))
    }
}
