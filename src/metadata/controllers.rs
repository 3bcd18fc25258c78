//! ControllerRegistration and UnregisterController: the registered controllers, their listeners and the features they
//! support (KIP-919, `ClusterControlManager.registerController`).

use std::sync::Arc;

use imbl::OrdMap;
use kraftd_protocol::{
    ErrorCode, NodeId, Uuid,
    features::{self, VersionRange},
    messages::{
        controller_registration::*,
        unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse},
    },
    records::*,
};

use super::{ApiError, Cx, Outcome, State, brokers::registration::check_listener};

/// Every registered controller.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Controllers {
    controllers: OrdMap<NodeId, Arc<RegisterControllerRecord>>,
}

impl Controllers {
    pub fn get(&self, id: NodeId) -> Option<&RegisterControllerRecord> {
        self.controllers.get(&id).map(Arc::as_ref)
    }

    pub fn contains(&self, id: NodeId) -> bool {
        self.controllers.contains_key(&id)
    }

    pub fn iter(&self) -> impl Iterator<Item = &RegisterControllerRecord> {
        self.controllers.values().map(Arc::as_ref)
    }

    /// Returns the levels of a feature that each controller supports; 0-0 if the controller does not know the
    /// feature.
    pub fn supported(&self, feature: &str) -> impl Iterator<Item = (NodeId, VersionRange)> {
        self.iter().map(move |controller| {
            let range = controller
                .features
                .iter()
                .find(|known| known.name == feature);
            let range = range.map_or(VersionRange::DISABLED, |known| VersionRange {
                min: known.min_supported_version,
                max: known.max_supported_version,
            });
            (controller.controller_id, range)
        })
    }

    pub(super) fn replay_register(
        &mut self,
        record: &RegisterControllerRecord,
    ) -> Result<(), String> {
        self.controllers
            .insert(record.controller_id, Arc::new(record.clone()));
        Ok(())
    }

    pub(super) fn replay_unregister(
        &mut self,
        record: &UnregisterControllerRecord,
    ) -> Result<(), String> {
        let id = record.controller_id;
        let removed = self.controllers.remove(&id);
        removed
            .map(drop)
            .ok_or_else(|| format!("controller {id} is not registered"))
    }

    /// Returns the records that recreate these registrations.
    pub(super) fn records(&self) -> impl Iterator<Item = MetadataRecord> + Send + use<> {
        let controllers = self.controllers.clone();
        controllers
            .into_iter()
            .map(|(_, record)| RegisterControllerRecord::clone(&record).into())
    }
}

fn check(state: &State, request: &ControllerRegistrationRequest) -> Result<(), ApiError> {
    let version = state.metadata_version();
    if !version.is_some_and(|version| version.is_controller_registration_supported()) {
        let message = "The current MetadataVersion is too old to support controller registrations.";
        return Err(ApiError::new(ErrorCode::UNSUPPORTED_VERSION, message));
    }
    request.listeners.iter().try_for_each(|listener| {
        let Listener { name, host, .. } = listener;
        check_listener(name, host, listener.port, listener.security_protocol)
    })
}

pub fn register_controller(
    state: &State,
    _cx: &mut Cx<'_>,
    request: &ControllerRegistrationRequest,
) -> Result<Outcome<ControllerRegistrationResponse>, ApiError> {
    check(state, request)?;
    let endpoint = |listener: &Listener| ControllerEndpoint {
        name: listener.name.clone(),
        host: listener.host.clone(),
        port: listener.port,
        security_protocol: listener.security_protocol,
        ..Default::default()
    };
    let feature = |offered: &Feature| ControllerFeature {
        name: offered.name.clone(),
        min_supported_version: offered.min_supported_version,
        max_supported_version: offered.max_supported_version,
        ..Default::default()
    };
    let record = RegisterControllerRecord {
        controller_id: request.controller_id,
        incarnation_id: request.incarnation_id,
        zk_migration_ready: false,
        end_points: request.listeners.iter().map(endpoint).collect(),
        features: request.features.iter().map(feature).collect(),
        ..Default::default()
    };
    let response = ControllerRegistrationResponse {
        error_message: None,
        ..Default::default()
    };
    Ok(Outcome::atomic(vec![record.into()], response))
}

/// Removes the registration of a controller that has left the quorum. A running one registers again at once.
pub fn unregister_controller(
    state: &State,
    cx: &mut Cx<'_>,
    request: &UnregisterControllerRequest,
) -> Result<Outcome<UnregisterControllerResponse>, ApiError> {
    let controller_id = request.controller_id;
    if controller_id == cx.options.node_id {
        let message = "Controller cannot unregister itself while it is active.";
        return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
    }
    // A feature could then be raised beyond what that voter supports (KAFKA-20865).
    if cx.options.voter_ids.contains(&controller_id) {
        let message = format!(
            "Cannot unregister controller {controller_id} because it is part of the voter set."
        );
        return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
    }
    let response = UnregisterControllerResponse {
        error_message: None,
        ..Default::default()
    };
    let version = state.metadata_version();
    if !version.is_some_and(|version| version.is_controller_unregistration_supported()) {
        if state.controllers.contains(controller_id) {
            return Ok(Outcome::atomic(
                vec![retired(controller_id).into()],
                response,
            ));
        }
        let message =
            "The current MetadataVersion is too old to support controller unregistration.";
        return Err(ApiError::new(ErrorCode::UNSUPPORTED_VERSION, message));
    }
    if !state.controllers.contains(controller_id) {
        let message = format!("Controller ID {controller_id} is not currently registered.");
        let code = ErrorCode::CONTROLLER_ID_NOT_REGISTERED;
        return Err(ApiError::new(code, message));
    }
    let record = UnregisterControllerRecord {
        controller_id,
        ..Default::default()
    };
    Ok(Outcome::atomic(vec![record.into()], response))
}

/// Returns a registration that has no address, and holds up no upgrade. Before metadata.version 4.4, no record removes
/// a controller. So Kafka cannot leave such a version once an old controller is gone.
fn retired(controller_id: NodeId) -> RegisterControllerRecord {
    let any_level = |(name, _): (&str, VersionRange)| ControllerFeature {
        name: name.to_owned(),
        min_supported_version: 0,
        max_supported_version: i16::MAX,
        ..Default::default()
    };
    RegisterControllerRecord {
        controller_id,
        // A running controller sees that this is not its own registration, and sends that again.
        incarnation_id: Uuid::ONE,
        features: features::supported(true)
            .into_iter()
            .map(any_level)
            .collect(),
        ..Default::default()
    }
}
