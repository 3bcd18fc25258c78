//! Notes when a node is in sync again. That can be long after the end of its fault.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::UNIX_EPOCH,
};

use kraftd_protocol::{BrokerEpoch, NodeId};

use super::{
    finder::Finder,
    history::{Event, History},
    observer::Observer,
};

#[derive(Default)]
pub(crate) struct Recoveries(Mutex<BTreeMap<NodeId, Awaited>>);

#[derive(Clone, Copy)]
enum Awaited {
    /// The epoch of its dead process, which may still be in the ISRs.
    Broker(Option<BrokerEpoch>),
    /// When its fault ended, in milliseconds since 1970.
    Controller(i64),
}

impl Recoveries {
    pub(crate) fn await_broker(&self, id: NodeId, dead_epoch: Option<BrokerEpoch>) {
        let mut awaited = self.awaited();
        if dead_epoch.is_some() || !awaited.contains_key(&id) {
            awaited.insert(id, Awaited::Broker(dead_epoch));
        }
    }

    pub(crate) fn await_controller(&self, id: NodeId) {
        let now_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
        self.awaited()
            .insert(id, Awaited::Controller(now_ms as i64));
    }

    /// Adds an event for each node that has recovered since the last call.
    pub(super) fn look(&self, finder: &Finder, observer: &Observer, history: &History) {
        let needs_quorum = self
            .awaited()
            .values()
            .any(|it| matches!(it, Awaited::Controller(_)));
        let voters = needs_quorum
            .then(|| finder.find())
            .flatten()
            .map_or(Vec::new(), |it| it.quorum.current_voters);
        let seen = observer.seen();
        let has_recovered = |id: &NodeId, awaited: &mut Awaited| match *awaited {
            Awaited::Broker(dead) => seen.is_in_sync(*id) && seen.epoch(*id) != dead,
            Awaited::Controller(since_ms) => voters
                .iter()
                .any(|it| it.replica_id == *id && it.last_caught_up_timestamp >= since_ms),
        };
        for (node, _) in self.awaited().extract_if(.., has_recovered) {
            history.push(Event::Synced {
                node,
                at_us: history.now_us(),
            });
        }
    }

    fn awaited(&self) -> MutexGuard<'_, BTreeMap<NodeId, Awaited>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
