//! Registers this controller in the metadata. After every start, the registration is sent to the active controller
//! until the state contains it (KIP-919, `ControllerRegistrationManager`).

use kraftd_base::time::{Now, Time};
use kraftd_metadata::{Cx, State, controllers};
use kraftd_protocol::{
    ErrorCode, NodeId, Uuid,
    api::Response,
    features,
    messages::controller_registration::{
        ControllerRegistrationRequest, ControllerRegistrationResponse, Feature, Listener,
    },
};
use kraftd_raft::SendError;

use super::{Controller, Effect};

/// Shortest and longest pause after a registration that had no effect. The pause doubles each time.
const MIN_BACKOFF_MS: u64 = 100;
const MAX_BACKOFF_MS: u64 = 120_000;

impl Controller {
    /// Registers this controller with the active controller, which may be this one.
    pub(super) fn register(&mut self, now: Now) {
        let leader = self.leader;
        let begun = self
            .registration
            .begin(now, self.replayed.state().stable(), leader);
        let (Some((id, request)), Some(leader)) = (begun, leader) else {
            return;
        };
        if leader != self.options.metadata.node_id {
            let to = leader;
            return self.effects.push_back(Effect::Register { to, id, request });
        }
        let registered = self.operate(now, 0, None, |state: &State, cx: &mut Cx| {
            controllers::register_controller(state, cx, &request)
        });
        let response = match registered {
            Ok((response, _)) => response,
            Err(error) => ControllerRegistrationResponse {
                error_code: error.code,
                error_message: Some(error.message),
                ..Default::default()
            },
        };
        if let Some(problem) = self.registration.on_response(now, id, Ok(response.into())) {
            tracing::warn!("cannot register this controller: {problem}");
        }
    }
}

/// The progress of this controller's registration.
pub(super) struct Registration {
    request: ControllerRegistrationRequest,
    /// Id of the request in flight.
    in_flight: Option<u64>,
    next_id: u64,
    backoff_ms: u64,
    /// The next request is not sent before this time.
    not_before: Time,
}

impl Registration {
    pub(super) fn new(
        node_id: NodeId,
        incarnation_id: Uuid,
        listeners: Vec<Listener>,
        unstable_features: bool,
    ) -> Registration {
        let features = features::supported(unstable_features).into_iter();
        let features = features.map(|(name, range)| Feature {
            name: name.to_owned(),
            min_supported_version: range.min,
            max_supported_version: range.max,
            ..Default::default()
        });
        Registration {
            request: ControllerRegistrationRequest {
                controller_id: node_id,
                incarnation_id,
                listeners,
                features: features.collect(),
                ..Default::default()
            },
            in_flight: None,
            next_id: 0,
            backoff_ms: MIN_BACKOFF_MS,
            not_before: Time(0),
        }
    }

    /// Returns when to try next, or `None` if there is nothing to do.
    pub(super) fn deadline(&self, state: &State, leader: Option<NodeId>) -> Option<Time> {
        let wanted = leader.is_some() && self.in_flight.is_none() && self.is_wanted(state);
        wanted.then_some(self.not_before)
    }

    /// Returns whether the controller must still register: the state does not contain this incarnation,
    /// and its metadata.version supports registrations.
    fn is_wanted(&self, state: &State) -> bool {
        let id = self.request.controller_id;
        let registered = state.controllers.get(id);
        let incarnation_id = registered.map(|registered| registered.incarnation_id);
        incarnation_id != Some(self.request.incarnation_id)
            && state
                .metadata_version()
                .is_some_and(|version| version.is_controller_registration_supported())
    }

    /// Returns the request to send now, and the id with which its response must be reported.
    pub(super) fn begin(
        &mut self,
        now: Now,
        state: &State,
        leader: Option<NodeId>,
    ) -> Option<(u64, ControllerRegistrationRequest)> {
        let due = self
            .deadline(state, leader)
            .is_some_and(|due| due <= now.time);
        due.then(|| {
            self.next_id += 1;
            self.in_flight = Some(self.next_id);
            (self.next_id, self.request.clone())
        })
    }

    /// Handles the response, or the reason why there is none. The next attempt is delayed even if the response
    /// reports success, because the registration may not be in the state yet. Returns what went wrong, if anything.
    pub(super) fn on_response(
        &mut self,
        now: Now,
        id: u64,
        outcome: Result<Response, SendError>,
    ) -> Option<String> {
        self.in_flight.take_if(|in_flight| *in_flight == id)?;
        self.not_before = now.time.plus_ms(self.backoff_ms);
        self.backoff_ms = (self.backoff_ms * 2).min(MAX_BACKOFF_MS);
        match outcome {
            Ok(Response::ControllerRegistration(response)) if response.error_code.is_ok() => None,
            Ok(Response::ControllerRegistration(response)) => {
                Some(describe(response.error_code, response.error_message))
            }
            Ok(other) => Some(format!("unexpected {} response", other.api_key().name())),
            Err(error) => Some(format!("{error:?}")),
        }
    }

    /// Makes the next request go to the new leader at once.
    pub(super) fn on_leader_change(&mut self) {
        self.in_flight = None;
        self.backoff_ms = MIN_BACKOFF_MS;
        self.not_before = Time(0);
    }
}

fn describe(code: ErrorCode, message: Option<String>) -> String {
    message.unwrap_or_else(|| code.message().to_owned())
}
