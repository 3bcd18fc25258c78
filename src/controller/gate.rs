//! The gate that every request passes before it is handled. It checks that the sender has the API's permission.
//! Connections answer some heartbeats themselves, and call [`check`] before that, too.

use kraftd_metadata::{ApiError, access::Rules};
use kraftd_protocol::{ErrorCode, api::ApiKey};
use kraftd_security::Sender;

use super::apis::{Api, RequiredPermission};

/// Returns the error for a request whose sender may not use the API.
pub fn check(rules: &Rules, api: &Api, sender: &Sender) -> Result<(), ApiError> {
    let access = rules.access(api.key, sender);
    let operation = match api.permission {
        RequiredPermission::None => return Ok(()),
        RequiredPermission::Acls(_, message) if !rules.has_authorizer() => {
            // Consoles read the ACLs all the time.
            if api.key != ApiKey::DESCRIBE_ACLS {
                tracing::info!(
                    "Refused to change ACLs: the file of this controller lacks authorizer.class.name."
                );
            }
            return Err(ApiError::new(ErrorCode::SECURITY_DISABLED, message));
        }
        RequiredPermission::Cluster(operation) | RequiredPermission::Acls(operation, _) => {
            Some(operation)
        }
        RequiredPermission::Items(_) => None,
    };

    // Until the ACLs are loaded, the controller could allow or deny the wrong client.
    if !access.is_decidable() {
        let message =
            "This controller has not read the ACLs yet; until then, it serves only super.users.";
        return Err(ApiError::new(ErrorCode::UNKNOWN_SERVER_ERROR, message));
    }

    // Permissions for single topics, groups and users are left to the handler.
    match operation {
        Some(operation) if !access.allows_on_cluster(operation) => {
            let message = format!("Request {} needs {operation} permission.", api.key.name());
            let code = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
            Err(ApiError::new(code, message))
        }
        Some(_) | None => Ok(()),
    }
}
