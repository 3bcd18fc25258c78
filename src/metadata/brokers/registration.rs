//! BrokerRegistration and UnregisterBroker: add a broker process to the cluster, and remove a broker
//! (`ClusterControlManager.registerBroker`).

use std::{ops::RangeInclusive, slice};

use kraftd_protocol::{
    BrokerEpoch, ErrorCode,
    features::{METADATA_VERSION, MetadataVersion},
    messages::{
        broker_registration::*,
        unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse},
    },
    records::{
        BrokerEndpoint, BrokerFeature, MetadataRecord, RegisterBrokerRecord, UnregisterBrokerRecord,
    },
};

use super::{
    Broker,
    deaths::{Death, Doubt},
    lone_replicas,
};
use crate::{
    ApiError, Cx, Outcome, State,
    partitions::{broker_events::Stop, transition::Transition},
};

pub fn register_broker(
    state: &State,
    cx: &mut Cx<'_>,
    request: &BrokerRegistrationRequest,
) -> Result<Outcome<BrokerRegistrationResponse>, ApiError> {
    let id = request.broker_id;
    let existing = state.brokers.get(id);
    if let Some(known) = existing.filter(|it| it.incarnation_id != request.incarnation_id) {
        cx.leader.sessions.on_successor((id, known.epoch));
    }
    // The response has no field for the message.
    if let Err(error) = check(state, cx, request) {
        tracing::info!("registration of broker {id} refused: {error}");
        if error.code == ErrorCode::UNSUPPORTED_VERSION || error.message == UNPREPARED {
            cx.leader.refusals.note(id, cx.now.time, &error.message);
        }
        return Err(error);
    }
    let version = state.metadata_version().unwrap_or(MetadataVersion::MINIMUM);
    let same_life = existing.filter(|known| known.incarnation_id == request.incarnation_id);
    let log_dirs = match version.is_directory_assignment_supported() {
        true => request.log_dirs.clone(),
        false => Vec::new(),
    };
    let may_be_anywhere = log_dirs.len() > 1;
    let broker_epoch = same_life.map_or(BrokerEpoch(cx.next_offset.0), |known| known.epoch);
    let record = RegisterBrokerRecord {
        broker_id: id,
        incarnation_id: request.incarnation_id,
        broker_epoch,
        end_points: request.listeners.iter().map(endpoint).collect(),
        features: request.features.iter().map(feature).collect(),
        rack: request.rack.clone(),
        fenced: same_life.is_none_or(|known| known.fenced),
        in_controlled_shutdown: same_life.is_some_and(|known| known.in_controlled_shutdown),
        log_dirs,
        ..Default::default()
    };
    let directories = record.log_dirs.clone();
    let record = MetadataRecord::from(record);
    let mut transition = match same_life {
        Some(_) => {
            let mut transition = Transition::new(state.clone(), cx.leader, id);
            transition.keep_only(&directories);
            transition
        }
        None => replace_process(state, cx, request, &record),
    };
    transition.then_write(record);
    if may_be_anywhere && same_life.is_some_and(|known| known.directories.is_empty()) {
        // Brokers register their directories when the metadata.version is raised to 3.7 or later.
        transition.ask_for_unreported();
    }
    let response = BrokerRegistrationResponse {
        broker_epoch,
        ..Default::default()
    };
    Ok(Outcome::in_steps(transition, response))
}

/// Returns the changes that precede the `registration` of a new process of a broker.
fn replace_process(
    state: &State,
    cx: &mut Cx<'_>,
    request: &BrokerRegistrationRequest,
    registration: &MetadataRecord,
) -> Transition {
    let id = request.broker_id;
    let existing = state.brokers.get(id).map(|known| &**known);
    let previous = request.previous_broker_epoch;
    let stop = match existing {
        _ if cx.api_version < 3 || previous == BrokerEpoch::NONE => Stop::Crash,
        Some(known) if known.epoch == previous => Stop::Orderly,
        Some(_) | None => Stop::Unchecked,
    };
    cx.leader.forget_reports(id);
    if stop != Stop::Orderly {
        cx.leader.notes.accept_refused(id, &request.log_dirs);
    }
    cx.leader.notes.forget_refused(id);
    let timeout_ms = cx.options.session_timeout_ms;
    if let Some(session) = existing.filter(|it| !it.fenced).map(|it| (id, it.epoch))
        && cx.leader.deaths.is_dead(session)
    {
        cx.leader.on_dead_leaving(session, cx.now.time, timeout_ms);
    }
    let (incarnation, epoch) = (request.incarnation_id, cx.next_offset);
    let cleaned = " record(s) to clean up previous incarnations.";
    let message = match existing.map(|known| known.incarnation_id) {
        None => (
            format!(
                "No previous registration found for broker {id}. New incarnation ID is {incarnation}. Generated "
            ),
            format!("{cleaned} New broker epoch is {epoch}."),
        ),
        Some(previous) => (
            format!(
                "Registering a new incarnation of broker {id}. Previous incarnation ID was {previous}; new incarnation ID \
                 is {incarnation}. Generated "
            ),
            format!("{cleaned} Broker epoch will become {epoch}."),
        ),
    };
    let registered = state.after(slice::from_ref(registration));
    let mut transition = Transition::new(registered, cx.leader, id);
    transition.restart(existing, stop, message);
    transition
}

fn check(state: &State, cx: &Cx<'_>, request: &BrokerRegistrationRequest) -> Result<(), ApiError> {
    let id = request.broker_id;
    if request.cluster_id != cx.options.cluster_id {
        return Err(ApiError::new(
            ErrorCode::INCONSISTENT_CLUSTER_ID,
            format!(
                "Expected cluster ID {}, but got cluster ID {}. Either the broker was formatted with a \
                 wrong --cluster-id, or its configuration names this controller by mistake.",
                cx.options.cluster_id, request.cluster_id
            ),
        ));
    }
    let timeout_ms = cx.options.session_timeout_ms;
    let alive_elsewhere = state.brokers.get(id).is_some_and(|known| {
        known.incarnation_id != request.incarnation_id
            && cx
                .leader
                .sessions
                .is_valid((id, known.epoch), cx.now.time, timeout_ms)
            && !is_gone(state, cx, request, known)
    });
    if alive_elsewhere {
        return Err(ApiError::new(
            ErrorCode::DUPLICATE_BROKER_REGISTRATION,
            "Another broker is registered with that broker id. If the broker was recently restarted \
             this should self-resolve once the heartbeat manager expires the broker's session.",
        ));
    }
    if request.is_migrating_zk_broker {
        return Err(ApiError::new(
            ErrorCode::BROKER_ID_NOT_REGISTERED,
            "Controller does not support registering ZK brokers.",
        ));
    }
    let version = state.metadata_version().unwrap_or(MetadataVersion::MINIMUM);
    // Brokers older than 3.7 report no directories. That they are too old is the more useful answer.
    check_features(state, request)?;
    if version.is_directory_assignment_supported() {
        check_directories(state, request)?;
    }
    // Otherwise the broker could lead with empty logs, and the other replicas would drop their messages.
    let prepared = state.brokers.get(id).and_then(|it| it.prepared_directory());
    if prepared.is_some_and(|it| !request.log_dirs.contains(&it)) {
        return Err(ApiError::new(ErrorCode::INVALID_REGISTRATION, UNPREPARED));
    }
    request.listeners.iter().try_for_each(|listener| {
        let Listener { name, host, .. } = listener;
        if name.is_empty() {
            let message = "Broker listeners must be named.";
            return Err(ApiError::new(ErrorCode::INVALID_REGISTRATION, message));
        }
        check_listener(name, host, listener.port, listener.security_protocol)
    })
}

/// Whether the `known` process of a broker may be replaced before its session has ended. That takes it out of its ISRs,
/// so the doubts against an early fencing apply. The limit of a third does not apply if the new process has the old
/// directories.
fn is_gone(
    state: &State,
    cx: &Cx<'_>,
    request: &BrokerRegistrationRequest,
    known: &Broker,
) -> bool {
    let (id, deaths) = (request.broker_id, &cx.leader.deaths);
    match deaths.get((id, known.epoch)) {
        Some(Death::Fenced { .. }) => true,
        Some(Death::Doubted(Doubt::TooMany)) => {
            let mut directories = request.log_dirs.iter();
            let has_disk = directories.any(|it| known.directories.contains(it));
            // The checks have ended when the new process connected, and an ISR may have shrunk since.
            has_disk && lone_replicas::topic_without(state, deaths, id).is_none()
        }
        Some(Death::Doubted(_) | Death::Mistaken { .. }) | None => false,
    }
}

/// Checks that Java nodes can read a listener (`ListenerInfo`). Any other value would stop them when they replay the
/// record, at every restart. A Java controller that is asked to write such a record resigns.
pub(crate) fn check_listener(
    name: &str,
    host: &str,
    port: u16,
    protocol: i16,
) -> Result<(), ApiError> {
    /// PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL (`SecurityProtocol`).
    const PROTOCOLS: RangeInclusive<i16> = 0..=3;
    let what = if !PROTOCOLS.contains(&protocol) {
        format!("Unknown security protocol {protocol} in listener {name}")
    } else if port == 0 || host.trim().is_empty() {
        format!("Listener {name} has no host or no port: {host:?}, port {port}")
    } else {
        return Ok(());
    };
    Err(ApiError::new(ErrorCode::INVALID_REGISTRATION, what))
}

fn check_directories(state: &State, request: &BrokerRegistrationRequest) -> Result<(), ApiError> {
    let invalid = |message: String| Err(ApiError::new(ErrorCode::INVALID_REGISTRATION, message));
    let directories = &request.log_dirs;
    if directories.is_empty() {
        return invalid("No directories specified in request".to_owned());
    }
    if directories.iter().any(|directory| directory.is_reserved()) {
        return invalid("Reserved directory ID in request".to_owned());
    }
    let mut sorted = directories.clone();
    sorted.sort_unstable();
    if sorted.windows(2).any(|pair| pair[0] == pair[1]) {
        return invalid("Duplicate directory ID in request".to_owned());
    }
    let taken = directories.iter().find_map(|directory| {
        let owner = state.brokers.owner(*directory)?;
        (owner != request.broker_id).then_some((owner, directory))
    });
    match taken {
        None => Ok(()),
        Some((owner, directory)) => invalid(format!(
            "Broker {owner} is already registered with directory {directory}"
        )),
    }
}

/// Why a broker that comes from ZooKeeper is refused.
pub const UNPREPARED: &str = "It was not prepared with the import from ZooKeeper that the \
                              controllers have. Stop it, and run `kraftd import-zookeeper \
                              NEW_FILE --prepare BACKUP` with that import.";

/// What to do about a broker of a release in which KRaft was a preview.
pub const PREVIEW: &str = "it runs Kafka 3.0 to 3.2, in which KRaft was a preview that does not work with kraftd. Use Kafka 3.3 or later";

/// Checks that the broker supports the finalized level of every feature. If a feature has none, the broker must
/// support level 0.
fn check_features(state: &State, request: &BrokerRegistrationRequest) -> Result<(), ApiError> {
    let unsupported = |name: &str, level: i16, min: i16, max: i16| {
        let remedy = match level > max {
            true if name == METADATA_VERSION && state.topics.count() > 0 => {
                "It is older than this cluster: upgrade it."
            }
            true if name == METADATA_VERSION => {
                "It is older than this cluster: upgrade it. If the cluster has no data yet, you can instead empty the \
                 controllers' directories, and format them with --release-version (in kraftd's image, set KRAFTD_RELEASE_VERSION)."
            }
            true => {
                "It is older than the features of this cluster: upgrade it, or lower the feature with \
                 kafka-features.sh downgrade."
            }
            false => {
                "It is newer than the features of this cluster: raise the feature with kafka-features.sh upgrade once \
                 all nodes support it, or start an older release of the broker."
            }
        };
        let message = format!(
            "Unable to register because the broker does not support finalized version {level} of \
             {name}. The broker wants a version between {min} and {max}, inclusive. {remedy}"
        );
        Err(ApiError::new(ErrorCode::UNSUPPORTED_VERSION, message))
    };
    // If metadata.version does not fit, a remedy for another feature would not help.
    let version = request
        .features
        .iter()
        .find(|it| it.name == METADATA_VERSION);
    for offered in version.into_iter().chain(&request.features) {
        let level = state.features.level(&offered.name);
        let (min, max) = (offered.min_supported_version, offered.max_supported_version);
        if level < min || level > max {
            return unsupported(&offered.name, level, min, max);
        }
    }
    let offers = |name: &str| request.features.iter().any(|offered| offered.name == name);
    if !offers(METADATA_VERSION) {
        // Kafka answers with INVALID_REGISTRATION, whose name such a broker does not know.
        let message = format!("Request features do not contain 'metadata.version': {PREVIEW}.");
        return Err(ApiError::new(ErrorCode::UNSUPPORTED_VERSION, message));
    }
    for finalized in state.features.finalized() {
        if !offers(&finalized.name) && finalized.max_version_level != 0 {
            return unsupported(&finalized.name, finalized.max_version_level, 0, 0);
        }
    }
    Ok(())
}

fn endpoint(listener: &Listener) -> BrokerEndpoint {
    BrokerEndpoint {
        name: listener.name.clone(),
        host: listener.host.clone(),
        port: listener.port,
        security_protocol: listener.security_protocol,
        ..Default::default()
    }
}

fn feature(offered: &Feature) -> BrokerFeature {
    BrokerFeature {
        name: offered.name.clone(),
        min_supported_version: offered.min_supported_version,
        max_supported_version: offered.max_supported_version,
        ..Default::default()
    }
}

pub fn unregister_broker(
    state: &State,
    cx: &mut Cx<'_>,
    request: &UnregisterBrokerRequest,
) -> Result<Outcome<UnregisterBrokerResponse>, ApiError> {
    let id = request.broker_id;
    let Some(broker) = state.brokers.get(id) else {
        let message = format!("Broker ID {id} is not currently registered");
        return Err(ApiError::new(ErrorCode::BROKER_ID_NOT_REGISTERED, message));
    };
    let record = MetadataRecord::from(UnregisterBrokerRecord {
        broker_id: id,
        broker_epoch: broker.epoch,
        ..Default::default()
    });
    cx.leader.forget_reports(id);
    let mut transition = Transition::new(state.after(slice::from_ref(&record)), cx.leader, id);
    transition.unregister();
    transition.then_write(record);
    let response = UnregisterBrokerResponse::default();
    Ok(Outcome::in_steps(transition, response))
}
