//! Finds the topics in which an early fencing would let one replica acknowledge messages alone.
//!
//! Kafka acknowledges nothing while a dead broker is in the ISR. A *lone replica* would, and a power cut on its host
//! would then lose those messages. So a broker is not fenced early if that leaves exactly one running replica in sync,
//! unless the metadata shows that `min.insync.replicas` is above 1. The brokers' files are unknown here.

use std::{collections::BTreeMap, sync::Arc};

use kraftd_protocol::NodeId;

use super::deaths::Deaths;
use crate::{
    State,
    configs::{ConfigResource, MIN_INSYNC_REPLICAS},
    topics::Mark,
};

/// Returns a topic that would have a lone replica without this broker, and without the others that are dead.
pub(super) fn topic_without<'a>(
    state: &'a State,
    deaths: &Deaths,
    id: NodeId,
) -> Option<&'a Arc<str>> {
    let dead = state.brokers.iter();
    let dead = dead.filter(|(other, it)| *other == id || deaths.is_dead((*other, it.epoch)));
    let (dead, default) = (
        Vec::from_iter(dead.map(|(id, _)| id)),
        lowest_default(state),
    );
    let (key, _) = state.topics.marked(Mark::InIsr(id)).find(|(key, it)| {
        it.isr.iter().filter(|id| !dead.contains(id)).count() == 1
            && state.topics.min_isr(key.topic_id).unwrap_or(default) <= 1
    })?;
    state.topics.name(key.topic_id)
}

/// Returns such a topic for each broker that has one, if only that broker died. This examines every topic, and the
/// partitions of those whose minimum is 1 or unknown.
pub fn topics(state: &State) -> BTreeMap<NodeId, String> {
    let mut found = BTreeMap::new();
    for (name, partition) in state.topics.with_minimum_of_one(lowest_default(state)) {
        if let [first, second] = *partition.isr {
            for id in [first, second] {
                found.entry(id).or_insert_with(|| name.to_string());
            }
        }
    }
    found
}

/// Returns the lowest minimum that any broker may apply to a topic without one of its own.
fn lowest_default(state: &State) -> usize {
    let of = |resource: ConfigResource| {
        let text = state.configs.get(&resource, MIN_INSYNC_REPLICAS);
        text.and_then(|it| it.trim().parse().ok()).unwrap_or(1)
    };
    let of_single_brokers = state.configs.brokers_with(MIN_INSYNC_REPLICAS).map(of);
    of_single_brokers.fold(of(ConfigResource::all_brokers()), usize::min)
}
