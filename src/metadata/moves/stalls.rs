//! Finds the brokers whose copies take too long. The controller sees only when a move ends, and not how much is copied.

use std::collections::{BTreeMap, BTreeSet};

use kraftd_base::time::Time;
use kraftd_protocol::NodeId;

use super::{
    ledger::{Begun, Ledger},
    operator_requests::{DEFAULT_THROTTLE, resource},
    throttle::RATE,
};
use crate::State;

/// A broker gets this long, and twice the time that its bytes need.
const GRACE_MS: u64 = 30_000;
const WITHOUT_SIZES_MS: u64 = 600_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Stalls {
    /// When each broker that copies has last ended a move, or got another rate, and that rate.
    since: BTreeMap<NodeId, (Time, u64)>,
}

impl Stalls {
    /// Returns the running brokers that have ended no move for too long.
    pub(super) fn find(
        &mut self,
        state: &State,
        ledger: &Ledger,
        ended: &[Begun],
        now: Time,
    ) -> BTreeSet<NodeId> {
        let mut bytes: BTreeMap<NodeId, Option<u64>> = BTreeMap::new();
        for begun in ledger.moves.iter().filter(|it| it.has_leader(state)) {
            for id in begun
                .awaited(state)
                .filter(|id| state.brokers.is_active(*id))
            {
                let sum = bytes.entry(id).or_insert(Some(0));
                *sum = sum
                    .zip(begun.bytes)
                    .map(|(sum, more)| sum.saturating_add(more));
            }
        }
        let rate = |id| {
            let rate = state
                .configs
                .get(&resource(Some(id)), RATE)
                .and_then(|it| it.parse().ok());
            // Networks and disks may not reach a higher one.
            rate.unwrap_or(u64::MAX).clamp(1, DEFAULT_THROTTLE)
        };
        let has_ended = |id| ended.iter().flat_map(Begun::new_brokers).any(|it| it == id);
        self.since
            .retain(|id, (_, old)| bytes.contains_key(id) && !has_ended(*id) && *old == rate(*id));
        bytes.retain(|id, bytes| {
            let (since, rate) = *self.since.entry(*id).or_insert((now, rate(*id)));
            let needed_ms =
                bytes.map(|it| (it / rate).saturating_mul(2_000).saturating_add(GRACE_MS));
            now.ms_since(since) > needed_ms.unwrap_or(WITHOUT_SIZES_MS)
        });
        bytes.into_keys().collect()
    }
}
