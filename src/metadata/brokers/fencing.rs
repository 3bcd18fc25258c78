//! Fences brokers that do not ask for it: when their session times out, or earlier if their process is
//! [provably dead](super::processes).
//!
//! A broker that is fenced by mistake cuts its logs, and loses what it has acknowledged with `acks=1`. So the controller acts
//! early only if it has no reason to suspect itself, and if the cluster can spare the broker.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Broker, Session};
use crate::{
    metadata::{Cx, Outcome, State, partitions::transition::Transition},
    protocol::NodeId,
};

/// Why a broker was fenced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FencingCause {
    /// Its connections have closed, and its address refuses new ones.
    Dead,
    /// It is dead, but has the last replica in sync of a partition. It has only left its other ISRs.
    DeadButLastInSync,
    /// It has sent no heartbeat for `broker.session.timeout.ms`.
    TimedOut,
    /// It has completed a controlled shutdown.
    Shutdown,
    /// It has asked to be fenced.
    Requested,
}

impl FencingCause {
    pub const ALL: [FencingCause; 5] = [
        FencingCause::Dead,
        FencingCause::DeadButLastInSync,
        FencingCause::TimedOut,
        FencingCause::Shutdown,
        FencingCause::Requested,
    ];
}

/// Why a broker that seems dead keeps its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Doubt {
    #[error("this controller was paused within the last session timeout")]
    Paused,
    #[error("this controller has not heard from a majority of the voters for a second")]
    NoMajority,
    #[error("broker {0} has no connection to this controller either")]
    NotAlone(NodeId),
    #[error("more than a third of the brokers would be out of service")]
    TooMany,
}

/// Ends one session that has timed out, and fences its broker. Returns true if there may be more.
pub fn fence_stale(state: &State, cx: &mut Cx<'_>) -> Outcome<bool> {
    let (now, timeout_ms) = (cx.now.time, cx.options.session_timeout_ms);
    if let Some(id) = cx.sessions.notes.end_wait(now) {
        let mut transition = Transition::new(state.clone(), cx.sessions, id);
        transition.elect_missing_leaders();
        return Outcome::in_steps(transition, true);
    }
    while let Some((id, epoch)) = cx.sessions.expired(now, timeout_ms) {
        let broker = state.brokers.get(id);
        if broker.is_some_and(|broker| broker.epoch == epoch && !broker.fenced) {
            tracing::info!(
                "Fencing broker {id} at epoch {epoch} because its session has timed out."
            );
            cx.sessions.on_fenced(id);
            // Keep the session until the state shows the broker as fenced, since these records may be rejected.
            return Outcome::in_steps(fence(state, cx, id, FencingCause::TimedOut), true);
        }
        cx.sessions.end(id, epoch);
    }
    Outcome::unchanged(false)
}

/// Fences a broker whose process is dead, unless there is a doubt. The response is that doubt. The brokers in
/// `connected` have a connection to this node.
pub fn fence_dead(
    state: &State,
    cx: &mut Cx<'_>,
    connected: &BTreeSet<Session>,
    (id, epoch): Session,
) -> Outcome<Option<Doubt>> {
    let broker = state.brokers.get(id);
    let Some(broker) = broker.filter(|it| it.epoch == epoch && !it.fenced) else {
        return Outcome::unchanged(None);
    };
    if let Some(doubt) = doubt(state, cx, connected, (id, broker)) {
        return Outcome::unchanged(Some(doubt));
    }
    tracing::info!(
        "The process of broker {id} at epoch {epoch} has ended: it has no connection to this controller, and a listener that \
         has answered before refuses connections."
    );
    cx.sessions.on_fenced(id);
    let timeout_ms = cx.options.session_timeout_ms;
    cx.sessions.on_removed_early((id, epoch), timeout_ms);
    Outcome::in_steps(fence(state, cx, id, FencingCause::Dead), None)
}

fn fence(state: &State, cx: &Cx<'_>, id: NodeId, cause: FencingCause) -> Transition {
    let mut transition = Transition::new(state.clone(), cx.sessions, id);
    transition.fence(cause);
    transition
}

fn doubt(
    state: &State,
    cx: &Cx<'_>,
    connected: &BTreeSet<Session>,
    (id, broker): (NodeId, &Broker),
) -> Option<Doubt> {
    let timeout_ms = cx.options.session_timeout_ms;
    if cx.sessions.was_paused(cx.now.time, timeout_ms) {
        return Some(Doubt::Paused);
    }
    let others = || state.brokers.iter().filter(|(other, _)| *other != id);
    let unfenced = || others().filter(|(_, it)| !it.fenced);
    let is_connected = |id: NodeId, it: &Broker| connected.contains(&(id, it.epoch));
    // A rack may fail as a whole. Only a broker in another rack shows that the fault is not on this side.
    let is_in_rack = |it: &Broker| broker.rack.is_some() && it.rack == broker.rack;
    let has_witness =
        unfenced().any(|(id, it)| it.rack.is_some() && !is_in_rack(it) && is_connected(id, it));
    let mut missing = unfenced().filter(|(id, it)| !is_connected(*id, it));
    if let Some((other, _)) = missing.find(|(_, it)| !(has_witness && is_in_rack(it))) {
        return Some(Doubt::NotAlone(other));
    }
    // Brokers that were taken out of a cluster often stay registered.
    let counted = || others().filter(|(id, it)| !it.fenced || state.topics.has_replica_on(*id));
    let all = 1 + counted().count();
    let out = 1 + counted().filter(|(_, it)| !it.is_active()).count();
    (3 * out > all).then_some(Doubt::TooMany)
}
