//! Checks each member of the consumer group. While it has a partition, it must read each message once, in order and in
//! time.

use std::collections::BTreeMap;

use super::{Place, at};
use crate::chaos::{
    history::{Event, Outcome, Sent, seconds},
    verdict::{Verdict, Violation},
};

/// Twice the session of a member. The time of faults does not count.
const MAX_DELAY_US: u64 = 90_000_000;

pub(super) fn check(events: &[Event], kept: &BTreeMap<Place, i64>, verdict: &mut Verdict) {
    // For each member and partition, the last offset since the assignment.
    let mut positions: BTreeMap<(usize, usize), Option<i64>> = BTreeMap::new();
    for event in events {
        if let Event::Assign {
            client, partition, ..
        } = event
        {
            positions.insert((*client, *partition), None);
        } else if let Event::Read(it) = event
            && let Some(last) = positions
                .get_mut(&(it.client, it.partition))
                .and_then(|last| last.replace(it.offset))
        {
            let place = (it.partition, it.offset);
            let case = || {
                format!(
                    "At {:.3} s, member {} read the message {} right after offset {last}.",
                    seconds(it.at_us),
                    it.client,
                    at(place)
                )
            };
            if it.offset <= last {
                verdict.add(Violation::PollWentBack, case());
            } else if kept.range((it.partition, last + 1)..place).next().is_some() {
                verdict.add(Violation::PollSkipped, case());
            }
        }
    }
    check_stalls(events, verdict);
}

fn check_stalls(events: &[Event], verdict: &mut Verdict) {
    let faults = Vec::from_iter(events.iter().filter_map(Event::fault));
    for (sent, delay_us) in delays(events).filter(|(_, it)| *it > MAX_DELAY_US) {
        let (from_us, to_us) = (sent.call.end_us, sent.call.end_us + delay_us);
        let excused_us: u64 = faults
            .iter()
            .map(|it| {
                it.end_us
                    .min(to_us)
                    .saturating_sub(it.start_us.max(from_us))
            })
            .sum();
        if delay_us > MAX_DELAY_US + excused_us {
            let (value, from, to) = (sent.value, seconds(from_us), seconds(to_us));
            verdict.add(
                Violation::Stall,
                format!(
                    "Message {value} was acknowledged at {from:.1} s, and first read at {to:.1} s."
                ),
            );
        }
    }
}

/// Returns how long each message has waited for the group after its acknowledgement.
pub(crate) fn delays(events: &[Event]) -> impl Iterator<Item = (&Sent, u64)> {
    let mut first_reads = BTreeMap::new();
    for event in events {
        if let Event::Read(it) = event {
            first_reads.entry(it.value).or_insert(it.at_us);
        }
    }
    events.iter().filter_map(move |event| match event {
        Event::Send(it) if it.call.outcome == Outcome::Done => Some((
            it,
            first_reads.get(&it.value)?.saturating_sub(it.call.end_us),
        )),
        _ => None,
    })
}
