//! Returns partitions to their preferred leaders by itself (`auto.leader.rebalance.enable`).
//!
//! Kafka returns all of them at once, every five minutes. kraftd does that only if the operator has set the interval. Otherwise
//! each broker gets its partitions soon after it has caught up, and a few at a time: a JVM that has just started is slow.

use std::{collections::BTreeMap, mem};

use super::{
    Partition,
    election::Election,
    partition_change::Changes,
    periodic::{MAX_ELECTIONS_PER_RUN, elect},
};
use crate::{
    metadata::{
        Cx, MAX_RECORDS_PER_USER_OP, Outcome, State,
        brokers::Session,
        topics::{Mark, TopicIdPartition},
    },
    protocol::{NodeId, records::MetadataRecord},
    time::Time,
    words::counted,
};

/// How often [`return_few`] must run. After a change of leader, followers may back off for a second, and then wait in a long
/// poll. If the next change came earlier, these gaps would add up for a producer.
pub const INTERVAL_MS: u64 = 3_000;
/// How long a broker must have been in all its ISRs.
const SETTLE_MS: u64 = 9_000;
/// A broker that stays out of an ISR gets its other partitions after this time, which is Kafka's default interval.
const MAX_WAIT_MS: u64 = 300_000;
/// A broker gets its partitions back in at most this many runs, unless they have more records than a batch.
const RUNS: usize = 10;
const MIN_PER_RUN: usize = 2;

/// The active brokers that do not lead all their preferred partitions.
#[derive(Clone, Debug, Default)]
pub struct Returning(BTreeMap<Session, Return>);

#[derive(Clone, Copy, Debug)]
struct Return {
    waits_since: Time,
    in_sync_since: Option<Time>,
    /// How many partitions the broker gets in each run. Set in the first one.
    per_run: Option<usize>,
}

/// Returns all partitions that can return. The response is true if there may be more.
pub fn return_all(state: &State, cx: &mut Cx<'_>) -> Outcome<bool> {
    let changes = Changes::new(state, cx);
    let unspared = state
        .brokers
        .iter()
        .filter(|(id, _)| !state.wishes.spares(*id));
    let elected = unspared.flat_map(|(id, _)| to(&changes, id));
    let records: Vec<_> = elected.take(MAX_ELECTIONS_PER_RUN).collect();
    let more = records.len() == MAX_ELECTIONS_PER_RUN;
    Outcome::split(records, more)
}

/// Returns a few partitions to each broker that has caught up. The response is false: the next run must not come earlier.
pub fn return_few(state: &State, cx: &mut Cx<'_>) -> Outcome<bool> {
    let (now, topics) = (cx.now.time, &state.topics);
    let (mut before, mut after) = (mem::take(&mut cx.sessions.returning), Returning::default());
    let (changes, mut records) = (Changes::new(state, cx), Vec::new());
    let active = state
        .brokers
        .iter()
        .filter(|(id, it)| it.is_active() && !state.wishes.spares(*id));
    for (id, broker) in active.filter(|(id, _)| topics.any(Mark::Imbalanced(*id))) {
        let session = (id, broker.epoch);
        let mut waiting = before.0.remove(&session).unwrap_or(Return::new(now));
        let is_in_sync = !topics.any(Mark::OutOfSync(id));
        waiting.in_sync_since = is_in_sync.then(|| waiting.in_sync_since.unwrap_or(now));
        if waiting.is_due(now) {
            let per_run = *waiting.per_run.get_or_insert_with(|| begin(state, id));
            let wanted = per_run.min(MAX_RECORDS_PER_USER_OP - records.len());
            let full = records.len() + wanted;
            records.extend(to(&changes, id).take(wanted));
            // No further partition can return to this broker, so its wait begins again.
            if records.len() < full {
                continue;
            }
        }
        after.0.insert(session, waiting);
    }
    cx.sessions.returning = after;
    Outcome::split(records, false)
}

/// Logs that a broker begins to get its partitions, and returns how many it gets in each run.
fn begin(state: &State, id: NodeId) -> usize {
    let count = in_sync(state, id).count();
    let per_run = count.div_ceil(RUNS).max(MIN_PER_RUN);
    if count > 0 {
        let (partitions, seconds) = (counted(count, "partition"), INTERVAL_MS / 1000);
        tracing::info!(
            "Broker {id} is the preferred leader of {partitions} that it does not lead. It gets up to {per_run} every {seconds} seconds."
        );
    }
    per_run
}

/// Returns the preferred partitions of a broker that it does not lead, although it is in their ISR.
fn in_sync(state: &State, id: NodeId) -> impl Iterator<Item = (TopicIdPartition, Partition<'_>)> {
    let imbalanced = state.topics.marked(Mark::Imbalanced(id));
    imbalanced.filter(move |(_, it)| it.isr.contains(&id))
}

/// Returns the records that make a broker the leader of these partitions.
fn to<'a>(changes: &'a Changes, id: NodeId) -> impl Iterator<Item = MetadataRecord> + 'a {
    elect(
        changes,
        in_sync(changes.state, id),
        Some(Election::Preferred),
    )
}

impl Return {
    fn new(now: Time) -> Return {
        Return {
            waits_since: now,
            in_sync_since: None,
            per_run: None,
        }
    }

    fn is_due(&self, now: Time) -> bool {
        let has_settled = |since| now.ms_since(since) >= SETTLE_MS;
        self.in_sync_since.is_some_and(has_settled) || now.ms_since(self.waits_since) >= MAX_WAIT_MS
    }
}
