//! The ACL rules for heartbeats. A connection handles these itself, so they do not pass the controller's gate.

use std::sync::Mutex;

use kraftd_controller::{apis, gate};
use kraftd_metadata::access::Rules;
use kraftd_protocol::{api::ApiKey, messages::broker_heartbeat::BrokerHeartbeatResponse};
use kraftd_security::Sender;

use super::lock;

/// A copy of the controller's ACL rules.
#[derive(Debug, Default)]
pub struct AccessRules {
    rules: Mutex<Rules>,
}

impl AccessRules {
    /// Returns the error response to a heartbeat if its sender is not authorized to send heartbeats.
    pub(crate) fn refuse_heartbeat(&self, sender: &Sender) -> Option<BrokerHeartbeatResponse> {
        let rules = lock(&self.rules).clone();
        let api = apis::find(ApiKey::BROKER_HEARTBEAT).expect("heartbeats are served");
        let refusal = gate::check(&rules, api, sender).err()?;
        Some(BrokerHeartbeatResponse {
            error_code: refusal.code,
            ..Default::default()
        })
    }

    pub(super) fn publish(&self, rules: &Rules) {
        *lock(&self.rules) = rules.clone();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kraftd_metadata::access::acls::Acls;
    use kraftd_protocol::ErrorCode;

    use super::*;

    /// Otherwise any client could keep a broker alive that has failed.
    #[test]
    fn heartbeats_of_unauthorized_clients_are_rejected() {
        let shared = AccessRules::default();
        let anyone = Sender::default();
        assert!(
            shared.refuse_heartbeat(&anyone).is_none(),
            "there is no authorizer"
        );
        let mut rules = Rules::new(Some(Arc::default()));
        rules.load(&Acls::default());
        shared.publish(&rules);
        let refusal = shared.refuse_heartbeat(&anyone).expect("a refusal");
        assert_eq!(refusal.error_code, ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    }
}
