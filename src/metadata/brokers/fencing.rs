//! Fences brokers that do not ask for it: when their session times out, or earlier if their process is
//! [dead](super::processes) and the operator has turned early fencing on.
//!
//! A broker that is fenced by mistake cuts its logs, and loses what it has acknowledged with `acks=1`. So the
//! controller acts early only if it has no reason to suspect itself, and if the cluster can spare the broker.
//!
//! A dead broker leaves its ISRs only with its fencing, because Java's leaders keep waiting for an unfenced follower.

use std::collections::BTreeSet;

use kraftd_base::time::Time;
use kraftd_protocol::NodeId;
use serde::{Deserialize, Serialize};

use super::{Broker, Session, deaths::Doubt, lone_replicas};
use crate::{Cx, LeaderState, Outcome, State, partitions::transition::Transition};

/// Within a session timeout, at most one of this many brokers is fenced early.
pub const BROKERS_PER_EARLY_FENCING: usize = 3;

/// Why a broker was fenced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FencingCause {
    /// Its connections have closed, and its address refuses new ones.
    Dead,
    /// It has sent no heartbeat for `broker.session.timeout.ms`.
    TimedOut,
    /// It has completed a controlled shutdown.
    Shutdown,
    /// It has asked to be fenced.
    Requested,
}

impl FencingCause {
    pub const ALL: [FencingCause; 4] = [
        FencingCause::Dead,
        FencingCause::TimedOut,
        FencingCause::Shutdown,
        FencingCause::Requested,
    ];
}

/// Ends one session that has timed out, and fences its broker. Returns true if there may be more.
pub fn fence_stale(state: &State, cx: &mut Cx<'_>) -> Outcome<bool> {
    let (now, timeout_ms) = (cx.now.time, cx.options.session_timeout_ms);
    cx.leader.sessions.on_awake(now, timeout_ms);
    if let Some(id) = cx.leader.deaths.take_due(now) {
        let mut transition = Transition::new(state.clone(), cx.leader, id);
        transition.elect_missing_leaders();
        return Outcome::in_steps(transition, true);
    }
    while let Some((id, epoch)) = cx.leader.sessions.expired(now, timeout_ms) {
        let broker = state.brokers.get(id);
        if broker.is_some_and(|broker| broker.epoch == epoch && !broker.fenced) {
            tracing::info!(
                "Fencing broker {id} at epoch {epoch} because its session has timed out."
            );
            // Keep the session until the state shows the broker as fenced, since these records may be rejected.
            return Outcome::in_steps(fence(state, cx, id, FencingCause::TimedOut), true);
        }
        cx.leader.end_session((id, epoch));
    }
    Outcome::unchanged(false)
}

/// Fences a broker whose process is dead. The caller has found no [`doubt`].
pub fn fence_dead(state: &State, cx: &mut Cx<'_>, (id, epoch): Session) -> Outcome<()> {
    tracing::info!(
        "The process of broker {id} at epoch {epoch} has ended: it has no connection to this controller, and a listener that \
         has answered before refuses connections."
    );
    tracing::info!("Fencing broker {id} because its process has ended.");
    let timeout_ms = cx.options.session_timeout_ms;
    cx.leader
        .on_dead_leaving((id, epoch), cx.now.time, timeout_ms);
    Outcome::in_steps(fence(state, cx, id, FencingCause::Dead), ())
}

fn fence(state: &State, cx: &mut Cx<'_>, id: NodeId, cause: FencingCause) -> Transition {
    cx.leader.progress.on_fenced(id);
    let mut transition = Transition::new(state.clone(), cx.leader, id);
    transition.fence(cause);
    transition
}

/// Returns why a broker whose process is dead must not be fenced now. A broker `is_responsive` if it is connected to
/// this node, and has fetched lately. When many brokers die, this runs for each check of each one, so it ends at the
/// first reason.
pub fn doubt(
    state: &State,
    leader: &LeaderState,
    (now, timeout_ms): (Time, u64),
    is_responsive: impl Fn(Session) -> bool,
    (id, broker): (NodeId, &Broker),
) -> Option<Doubt> {
    if leader.sessions.was_paused(now, timeout_ms) {
        return Some(Doubt::Paused);
    }
    let deaths = &leader.deaths;
    let unfenced = || state.brokers.iter().filter(|(_, it)| !it.fenced);
    let is_dead = |id: NodeId, it: &Broker| deaths.is_dead((id, it.epoch));
    // The next process of a dead broker fetches before it registers.
    let is_alive = |id: NodeId, it: &Broker| is_responsive((id, it.epoch)) && !is_dead(id, it);
    // A rack may die as a whole. Only a broker in another rack shows that the fault is not on this side.
    let is_in_rack = |it: &Broker| broker.rack.is_some() && it.rack == broker.rack;
    let has_witness =
        unfenced().any(|(id, it)| it.rack.is_some() && !is_in_rack(it) && is_alive(id, it));
    let died_with_rack = |id: NodeId, it: &Broker| has_witness && is_in_rack(it) && is_dead(id, it);
    // A silent broker may have failed first. It must not become the last replica in sync.
    let mut missing = unfenced().filter(|(other, it)| *other != id && !is_alive(*other, it));
    if let Some((other, _)) = missing.find(|(other, it)| !died_with_rack(*other, it)) {
        return Some(Doubt::NotAlone(other));
    }
    if let Some(topic) = lone_replicas::topic_without(state, deaths, id) {
        return Some(Doubt::LoneReplica(topic.clone()));
    }
    // Only early fencings can be mistakes, so brokers that are down for other reasons do not count.
    let is_out = |id: &NodeId| state.brokers.get(*id).is_some_and(|it| it.fenced);
    let early = BTreeSet::from_iter(deaths.fenced_early().filter(is_out)).len();
    let all = unfenced().count() + early;
    (BROKERS_PER_EARLY_FENCING * (early + 1) > all).then_some(Doubt::TooMany)
}
