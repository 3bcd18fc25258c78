//! Returns partitions to their preferred leaders by itself (`auto.leader.rebalance.enable`).
//!
//! As in Kafka, all of them return every five minutes. A broker that stays in sync gets its own earlier only if an
//! operator's maintenance, drain or rebalance has ended. The controller cannot know whether clients reach a broker.

use std::{collections::BTreeMap, mem};

use kraftd_base::{time::Time, words::counted};
use kraftd_protocol::{BrokerEpoch, NodeId};

use super::{
    election::Election,
    partition_change::Changes,
    periodic::{MAX_ELECTIONS_PER_RUN, elect},
};
use crate::{Cx, Outcome, State, brokers::Session, topics::Mark};

/// Kafka's default for `leader.imbalance.check.interval.seconds`.
pub const DEFAULT_INTERVAL_MS: u64 = 300_000;
/// How often the controller looks for brokers that may get their partitions early.
pub const EARLY_INTERVAL_MS: u64 = 1_000;
/// How long a broker must have been in all its ISRs.
const SETTLE_MS: u64 = 9_000;

/// The brokers that may get their partitions early.
#[derive(Default)]
pub struct Returning {
    /// The processes whose partitions return when the operator's request has ended, unless they are fenced after that.
    after_request: BTreeMap<NodeId, BrokerEpoch>,
    in_sync_since: BTreeMap<Session, Time>,
}

/// Returns all partitions that can return. The response is true if there may be more.
pub fn return_all(state: &State, cx: &mut Cx<'_>) -> Outcome<bool> {
    cx.leader
        .returning
        .after_request
        .retain(|id, _| has_operator_request(state, *id));
    return_to(state, cx, state.brokers.iter().map(|(id, _)| id))
}

/// Returns their partitions to the brokers that have settled, once for each request. They return together,
/// because each change of leaders can stall a producer for a second. The response is true if there may be more.
pub fn return_after_operator_requests(state: &State, cx: &mut Cx<'_>) -> Outcome<bool> {
    let settled = cx.leader.returning.settled(state, cx.now.time);
    let outcome = return_to(state, cx, settled.iter().map(|(id, _)| *id));
    if !outcome.records.is_empty() {
        let partitions = counted(outcome.records.len(), "partition");
        tracing::info!("Electing the preferred leader of {partitions} before the periodic check.");
    }
    if !outcome.response {
        for session in settled {
            cx.leader.returning.after_request.remove(&session.0);
        }
    }
    outcome
}

impl Returning {
    /// Notes that an operator's request affects the leaderships of these brokers.
    pub(crate) fn on_operator_request(&mut self, state: &State, ids: impl Iterator<Item = NodeId>) {
        self.after_request
            .extend(ids.filter_map(|id| Some((id, state.brokers.get(id)?.epoch))));
    }

    /// Notes which of the waiting brokers are in sync, and returns those that have been for long enough.
    fn settled(&mut self, state: &State, now: Time) -> Vec<Session> {
        self.after_request.retain(|id, epoch| {
            has_operator_request(state, *id) || is_active(state, (*id, *epoch))
        });
        let affected = self.after_request.iter().map(|(id, epoch)| (*id, *epoch));
        let released = affected.filter(|(id, _)| !has_operator_request(state, *id));
        let in_sync = released.filter(|it| is_in_sync(state, *it));
        let before = mem::take(&mut self.in_sync_since);
        self.in_sync_since = in_sync
            .map(|it| (it, *before.get(&it).unwrap_or(&now)))
            .collect();
        let settled = self
            .in_sync_since
            .iter()
            .filter(|(_, since)| now.ms_since(**since) >= SETTLE_MS);
        settled.map(|(session, _)| *session).collect()
    }
}

/// Whether the broker is in maintenance, or replicas are being moved.
fn has_operator_request(state: &State, id: NodeId) -> bool {
    state.operator_requests().maintains(id) || state.operator_requests().has_ledger()
}

/// Whether the process is active, and in the ISR of each of its partitions that has a leader.
fn is_in_sync(state: &State, session: Session) -> bool {
    let mut behind = state.topics.marked(Mark::OutOfSync(session.0));
    is_active(state, session) && behind.all(|(_, it)| it.leader.is_none())
}

fn is_active(state: &State, (id, epoch): Session) -> bool {
    let broker = state.brokers.get(id);
    broker.is_some_and(|it| it.epoch == epoch && it.is_active())
}

fn return_to(state: &State, cx: &Cx<'_>, ids: impl Iterator<Item = NodeId>) -> Outcome<bool> {
    let changes = Changes::new(state, cx);
    let elected = ids
        .filter(|id| state.brokers.is_active(*id) && !state.operator_requests().maintains(*id))
        .flat_map(|id| {
            let imbalanced = state.topics.marked(Mark::Imbalanced(id));
            let in_sync = imbalanced.filter(move |(_, it)| it.isr.contains(&id));
            elect(&changes, in_sync, Some(Election::Preferred))
        });
    let records: Vec<_> = elected.take(MAX_ELECTIONS_PER_RUN).collect();
    let more = records.len() == MAX_ELECTIONS_PER_RUN;
    Outcome::split(records, more)
}
