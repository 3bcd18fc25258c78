//! The gate that every request passes before it is handled: does its sender have the right that the API needs?
//! Connections answer some heartbeats themselves, and call [`check`] before that, too.

use kraftd_metadata::{ApiError, access::Rules};
use kraftd_protocol::{ErrorCode, api::ApiKey};
use kraftd_security::Sender;

use super::apis::{Api, Right};

/// Returns the error for a request whose sender may not use the API.
pub fn check(rules: &Rules, api: &Api, sender: &Sender) -> Result<(), ApiError> {
    let access = rules.access(api.key, sender);
    let operation = match api.right {
        Right::None => return Ok(()),
        Right::Acls(_, message) if !rules.has_authorizer() => {
            // Consoles read the ACLs all the time.
            if api.key != ApiKey::DESCRIBE_ACLS {
                tracing::info!(
                    "Refused to change ACLs: the file of this controller lacks authorizer.class.name."
                );
            }
            return Err(ApiError::new(ErrorCode::SECURITY_DISABLED, message));
        }
        Right::Cluster(operation) | Right::Acls(operation, _) => Some(operation),
        Right::Items(_) => None,
    };
    if !access.is_decidable() {
        let message =
            "This controller has not read the ACLs yet; until then, it serves only super.users.";
        return Err(ApiError::new(ErrorCode::UNKNOWN_SERVER_ERROR, message));
    }
    match operation {
        Some(operation) if !access.allows_on_cluster(operation) => {
            let message = format!("Request {} needs {operation} permission.", api.key.name());
            let code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
            Err(ApiError::new(code, message))
        }
        Some(_) | None => Ok(()),
    }
}
