//! Finds the longest time without service after each fault.

use std::collections::BTreeSet;

use crate::chaos::{
    history::{Event, Injected},
    messages::PARTITIONS,
};

/// The longest gaps from the beginning of a fault until the first one that begins after its end. Faults that overlap
/// share their gaps.
pub(super) struct Outage<'a> {
    pub fault: &'a Injected,
    /// The longest time in which one partition acknowledged no message.
    pub messages_us: u64,
    pub metadata_us: u64,
    /// When each node of the fault was in sync again. `u64::MAX` if it never was.
    pub synced_us: Vec<u64>,
}

impl Outage<'_> {
    /// Returns when all its nodes were in sync again.
    pub(crate) fn over_us(&self) -> u64 {
        self.synced_us
            .iter()
            .fold(self.fault.end_us, |last, it| last.max(*it))
    }
}

pub(crate) fn of_faults<'a>(events: &'a [Event]) -> Vec<Outage<'a>> {
    let (mut faults, mut metadata, mut partitions) =
        (Vec::new(), Vec::new(), vec![Vec::new(); PARTITIONS]);
    let mut synced = BTreeSet::new();
    for event in events {
        match event {
            Event::Fault(it) => faults.push(it),
            Event::Metadata(it) if it.call.is_served() => metadata.push(it.call.end_us),
            Event::Synced { node, at_us } => _ = synced.insert((*node, *at_us)),
            Event::Send(it) if it.call.error.is_none() && it.partition < PARTITIONS => {
                partitions[it.partition].push(it.call.end_us)
            }
            _ => {}
        }
    }
    faults.sort_by_key(|it| it.start_us);
    partitions
        .iter_mut()
        .chain([&mut metadata])
        .for_each(|moments| moments.sort_unstable());
    let outage = |fault: &'a Injected| {
        let Injected {
            start_us, end_us, ..
        } = *fault;
        let next = faults.get(faults.partition_point(|it| it.start_us <= end_us));
        let gap = |moments: &Vec<u64>| {
            let last = moments.last().map_or(end_us, |last| end_us.max(*last));
            longest_gap(moments, start_us, next.map_or(last, |it| it.start_us))
        };
        let synced_us = |id: &_| {
            synced
                .range((*id, end_us)..(*id, u64::MAX))
                .next()
                .map_or(u64::MAX, |it| it.1)
        };
        Outage {
            fault,
            synced_us: fault.nodes.iter().map(synced_us).collect(),
            messages_us: partitions.iter().map(gap).max().unwrap_or(0),
            metadata_us: gap(&metadata),
        }
    };
    faults.iter().copied().map(outage).collect()
}

/// Returns the longest gap between two successive moments of an interval, including its ends.
fn longest_gap(moments: &[u64], from: u64, to: u64) -> u64 {
    let within =
        &moments[moments.partition_point(|it| *it < from)..moments.partition_point(|it| *it < to)];
    let (starts, ends) = (
        [&from].into_iter().chain(within),
        within.iter().chain([&to]),
    );
    starts
        .zip(ends)
        .map(|(start, end)| end - start)
        .max()
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_may_be_at_either_end() {
        let gaps = [(0, 22), (10, 22), (10, 90), (30, 40)]
            .map(|(from, to)| longest_gap(&[9, 12, 20, 21, 95], from, to));
        assert_eq!(gaps, [9, 8, 69, 10]);
    }
}
