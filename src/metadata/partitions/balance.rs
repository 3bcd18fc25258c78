//! Returns partitions to their preferred leaders by itself (`auto.leader.rebalance.enable`).
//!
//! As in Kafka, all of them return every five minutes. A broker gets its own earlier if there is evidence that it is well: it was
//! [restarted gracefully](crate::metadata::brokers::processes::Processes::restarted), and stays in sync.

use std::{collections::BTreeMap, mem};

use super::{
    election::Election,
    partition_change::Changes,
    periodic::{MAX_ELECTIONS_PER_RUN, elect},
};
use crate::{
    metadata::{Cx, Outcome, State, brokers::Session, topics::Mark},
    protocol::NodeId,
    time::Time,
    words::{brokers, counted},
};

/// Kafka's default for `leader.imbalance.check.interval.seconds`.
pub const DEFAULT_INTERVAL_MS: u64 = 300_000;
/// How often [`return_early`] must run.
pub const EARLY_INTERVAL_MS: u64 = 1_000;
/// How long a restarted broker must have been in all its ISRs.
const SETTLE_MS: u64 = 9_000;

/// The restarted brokers that are in sync, or have got their partitions.
#[derive(Default)]
pub(crate) struct Returning(BTreeMap<Session, Return>);

#[derive(Clone, Copy, PartialEq)]
enum Return {
    InSyncSince(Time),
    Done,
}

/// Returns all partitions that can return. The response is true if there may be more.
pub fn return_all(state: &State, cx: &mut Cx<'_>) -> Outcome<bool> {
    return_to(state, cx, state.brokers.iter().map(|(id, _)| id))
}

/// Returns their partitions to the `restarted` brokers that have settled, once for each restart. They return together, because
/// each change of leaders can stall a producer for a second. The response is true if there may be more.
pub fn return_early(state: &State, cx: &mut Cx<'_>, restarted: &[Session]) -> Outcome<bool> {
    let (now, before) = (cx.now.time, mem::take(&mut cx.leader.returning.0));
    let mut settled = Vec::new();
    for session in restarted.iter().copied() {
        let stage = *before.get(&session).unwrap_or(&Return::InSyncSince(now));
        match stage {
            Return::InSyncSince(_) if !is_in_sync(state, session) => continue,
            Return::InSyncSince(since) if now.ms_since(since) >= SETTLE_MS => settled.push(session),
            Return::InSyncSince(_) | Return::Done => {}
        }
        cx.leader.returning.0.insert(session, stage);
    }
    let ids = settled.iter().map(|(id, _)| *id);
    let outcome = return_to(state, cx, ids.clone());
    if !outcome.records.is_empty() {
        let leaderships = counted(outcome.records.len(), "leadership");
        tracing::info!(
            "Returning {leaderships} to {} after a graceful restart.",
            brokers(ids)
        );
    }
    if !outcome.response {
        let done = settled.into_iter().map(|it| (it, Return::Done));
        cx.leader.returning.0.extend(done);
    }
    outcome
}

/// Whether the process is active, and in the ISR of each of its partitions that has a leader.
fn is_in_sync(state: &State, (id, epoch): Session) -> bool {
    let broker = state.brokers.get(id);
    let mut behind = state.topics.marked(Mark::OutOfSync(id));
    broker.is_some_and(|it| it.epoch == epoch && it.is_active())
        && behind.all(|(_, it)| it.leader.is_none())
}

fn return_to(state: &State, cx: &Cx<'_>, ids: impl Iterator<Item = NodeId>) -> Outcome<bool> {
    let changes = Changes::new(state, cx);
    let elected = ids.filter(|id| !state.wishes.spares(*id)).flat_map(|id| {
        let imbalanced = state.topics.marked(Mark::Imbalanced(id));
        let in_sync = imbalanced.filter(move |(_, it)| it.isr.contains(&id));
        elect(&changes, in_sync, Some(Election::Preferred))
    });
    let records: Vec<_> = elected.take(MAX_ELECTIONS_PER_RUN).collect();
    let more = records.len() == MAX_ELECTIONS_PER_RUN;
    Outcome::split(records, more)
}
