//! BrokerHeartbeat: a broker reports that it is alive, how far it has read the metadata, and whether it wants to be
//! fenced or to shut down (`BrokerHeartbeatManager.calculateNextBrokerState`, `ReplicationControlManager`).

use std::{collections::BTreeSet, sync::Arc};

use kraftd_protocol::{
    BrokerEpoch, ErrorCode, NodeId, Uuid, features::MetadataVersion, messages::broker_heartbeat::*,
};

use super::{Broker, Brokers, fencing::FencingCause};
use crate::{ApiError, Cx, Outcome, State, partitions::transition::Transition};

/// The state that the controller keeps a broker in (`BrokerControlState`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Control {
    Fenced,
    Unfenced,
    ControlledShutdown,
    ShutdownNow,
}

/// Returns the broker if the epoch is that of its current registration (`checkBrokerEpoch`).
pub(crate) fn check_epoch(
    state: &State,
    id: NodeId,
    epoch: BrokerEpoch,
) -> Result<&Broker, ApiError> {
    let message = match state.brokers.get(id) {
        Some(broker) if broker.epoch == epoch => return Ok(broker),
        Some(broker) => {
            let known = broker.epoch;
            format!("Expected broker epoch {known}, but got broker epoch {epoch}")
        }
        None => format!("No broker registration found for broker id {id}"),
    };
    Err(ApiError::new(ErrorCode::STALE_BROKER_EPOCH, message))
}

/// The registered brokers, as committed and as of the newest appended records.
#[derive(Clone, Debug)]
pub struct KnownBrokers {
    pub committed: Brokers,
    pub newest: Brokers,
}

impl KnownBrokers {
    /// Quick check for equality: true only if nothing has changed, but may be false for equal values.
    pub fn is_same(&self, other: &KnownBrokers) -> bool {
        self.committed.is_same(&other.committed) && self.newest.is_same(&other.newest)
    }
}

/// Answers a heartbeat that changes nothing, from a broker without uncommitted changes. Most heartbeats are like
/// that. Returns `None` if the controller has to process the heartbeat; otherwise the response equals that of
/// [`broker_heartbeat`].
pub fn steady(
    brokers: &KnownBrokers,
    request: &BrokerHeartbeatRequest,
) -> Option<BrokerHeartbeatResponse> {
    let broker = brokers.committed.get(request.broker_id)?;
    let newest = brokers.newest.get(request.broker_id)?;
    if !Arc::ptr_eq(broker, newest) {
        return None;
    }
    let lives = broker.epoch == request.broker_epoch && broker.is_active();
    let stays = !request.want_fence && !request.want_shut_down;
    let is_caught_up = request.current_metadata_offset >= broker.registered_at;
    // A failed directory is not in the metadata, so each new active controller must learn of it.
    let disks_are_as_known =
        request.offline_log_dirs.is_empty() && !cordons_others(broker, request);
    (lives && stays && is_caught_up && disks_are_as_known).then(|| BrokerHeartbeatResponse {
        is_caught_up,
        is_fenced: false,
        ..Default::default()
    })
}

pub fn broker_heartbeat(
    state: &State,
    cx: &mut Cx<'_>,
    request: &BrokerHeartbeatRequest,
) -> Result<Outcome<BrokerHeartbeatResponse>, ApiError> {
    let id = request.broker_id;
    let broker = check_epoch(state, id, request.broker_epoch)?;
    if !has_stopped(cx, id, broker) {
        let session = (id, broker.epoch);
        cx.leader.sessions.on_contact(session, cx.now.time);
        if !cx.leader.deaths.is_dead(session) {
            cx.leader.sessions.confirm(session);
        }
    }
    let is_caught_up = request.current_metadata_offset >= broker.registered_at;
    let current = match () {
        () if cx.leader.progress.controlled_shutdown_offset(id).is_some() => {
            Control::ControlledShutdown
        }
        () if broker.fenced => Control::Fenced,
        () => Control::Unfenced,
    };
    let next = next_control(state, cx, request, current, broker);
    let is_fenced = matches!(next, Control::Fenced | Control::ShutdownNow);
    let progress = &mut cx.leader.progress;
    progress.on_applied(id, request.current_metadata_offset);
    progress.on_failed_directories(id, &request.offline_log_dirs);
    let mut transition = Transition::new(state.clone(), cx.leader, id);
    report_directories(state, request, broker, &mut transition);
    match next {
        _ if next == current => {}
        Control::Fenced => transition.fence(FencingCause::Requested),
        Control::ShutdownNow => transition.fence(FencingCause::Shutdown),
        Control::Unfenced => transition.unfence(),
        Control::ControlledShutdown => transition.begin_shutdown(),
    }
    if next == Control::ShutdownNow {
        // The broker stops now, and may register again at once. That registration follows the fencing in the log, so
        // it cannot be committed before the fencing. (Kafka 4 refuses the registration until the session has timed
        // out.)
        cx.leader.end_session((id, broker.epoch));
        cx.leader.progress.permit_stop(id);
    }
    let response = BrokerHeartbeatResponse {
        is_caught_up,
        is_fenced,
        should_shut_down: next == Control::ShutdownNow,
        ..Default::default()
    };
    Ok(Outcome::in_steps(transition, response))
}

/// Whether the process is fenced for good, because it has asked to stop. The log shows that only if the broker had to
/// hand over leaderships.
fn has_stopped(cx: &Cx<'_>, id: NodeId, broker: &Broker) -> bool {
    broker.fenced && (broker.in_controlled_shutdown || cx.leader.progress.may_stop(id))
}

/// Returns the next state of the broker. Granted requests are logged in Kafka's words. Requests that have to wait are
/// not logged, since the broker repeats them every two seconds.
fn next_control(
    state: &State,
    cx: &Cx<'_>,
    request: &BrokerHeartbeatRequest,
    current: Control,
    broker: &Broker,
) -> Control {
    let id = request.broker_id;
    let leads = || state.topics.led_by(id).next().is_some();
    let is_caught_up = request.current_metadata_offset >= broker.registered_at;
    let mut disks = broker.directories.iter();
    let has_disk = broker.directories.is_empty()
        || disks.any(|directory| !request.offline_log_dirs.contains(directory));
    // The heartbeat may have been delayed while its sender died or stopped.
    let is_gone = cx.leader.deaths.is_dead((id, broker.epoch)) || has_stopped(cx, id, broker);
    match (current, request.want_fence, request.want_shut_down) {
        (Control::Fenced, _, true) => {
            tracing::info!(
                "Fenced broker {id} has requested and been granted an immediate shutdown."
            );
            Control::ShutdownNow
        }
        (Control::Fenced, false, false) if is_caught_up && has_disk && !is_gone => {
            tracing::info!(
                "The request from broker {id} to unfence has been granted because it has caught up with the offset \
                 of its register broker record {}.",
                broker.registered_at
            );
            Control::Unfenced
        }
        (Control::Unfenced, true, false) => {
            tracing::info!("Unfenced broker {id} has requested and been granted fencing");
            Control::Fenced
        }
        (Control::Unfenced, false, true) if leads() => {
            tracing::info!(
                "Unfenced broker {id} has requested and been granted a controlled shutdown."
            );
            Control::ControlledShutdown
        }
        (Control::Unfenced, _, true) => {
            tracing::info!(
                "Unfenced broker {id} has requested and been granted an immediate shutdown."
            );
            Control::ShutdownNow
        }
        (Control::ControlledShutdown, _, _) if !leads() => {
            let wanted = cx.leader.progress.controlled_shutdown_offset(id);
            let lowest = cx.leader.progress.lowest_active_offset(&state.brokers);
            match wanted.zip(lowest) {
                Some((wanted, lowest)) if wanted <= lowest => {
                    tracing::info!(
                        "The request from broker {id} to shut down has been granted since the lowest active offset \
                         {lowest} is now greater than the broker's controlled shutdown offset {wanted}."
                    );
                    Control::ShutdownNow
                }
                _ if cx.leader.progress.has_grace_ended(id, cx.now.time) => {
                    tracing::info!(
                        "The request from broker {id} to shut down has been granted since all active brokers have fetched \
                         the new leaders."
                    );
                    Control::ShutdownNow
                }
                _ => Control::ControlledShutdown,
            }
        }
        (unchanged, _, _) => unchanged,
    }
}

/// Records log directories that failed since the last heartbeat, and changes of the cordoned directories.
fn report_directories(
    state: &State,
    request: &BrokerHeartbeatRequest,
    broker: &Broker,
    transition: &mut Transition,
) {
    let version = state.metadata_version().unwrap_or(MetadataVersion::MINIMUM);
    if version.is_directory_assignment_supported() {
        transition.fail_directories(&request.offline_log_dirs);
    }
    if version.is_cordoned_log_dirs_supported() && cordons_others(broker, request) {
        let cordoned = request.cordoned_log_dirs.clone();
        transition.then_write(transition.registration_change(|it| it.cordoned_log_dirs = cordoned));
    }
}

/// Whether the broker reports other cordoned directories than those registered.
fn cordons_others(broker: &Broker, request: &BrokerHeartbeatRequest) -> bool {
    let set = |directories: &Vec<Uuid>| directories.iter().copied().collect::<BTreeSet<_>>();
    let known = broker.cordoned_directories.as_ref().map(set);
    let named = request.cordoned_log_dirs.as_ref().map(set);
    named.is_some() && named != known
}
