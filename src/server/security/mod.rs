//! What lies between a socket and the requests: encryption and authentication.

mod accounts;
mod signing_keys;
mod stream;
pub mod tls;

use std::sync::Arc;

use tokio::runtime::Handle;

use crate::{
    config::ControllerListener,
    driver::shared::Credentials,
    security::{
        SecurityProtocol, TokenOptions,
        sasl::{
            jwt::Validator,
            server::{Settings, Users},
        },
    },
    transport::random_text,
};
use accounts::ScramAccounts;
use signing_keys::SigningKeys;
pub use stream::Stream;
pub use tls::Tls;

/// How a listener authenticates its clients with SASL.
pub struct SaslListener {
    pub settings: Arc<Settings>,
    pub accounts: ScramAccounts,
    pub security_protocol: SecurityProtocol,
}

impl SaslListener {
    /// Returns `None` if the listener does not use SASL.
    pub fn of(
        listener: &ControllerListener,
        tokens: Option<TokenOptions>,
        credentials: &Arc<Credentials>,
        runtime: &Handle,
    ) -> Option<SaslListener> {
        let sasl = listener.sasl.as_ref()?;
        let mut mechanisms = sasl.server.mechanisms.iter();
        let source = mechanisms.find_map(|enabled| match &enabled.users {
            Users::OfProvider(Validator::Signed(signed)) => Some(signed.keys.clone()),
            _ => None,
        });
        let signing_keys = SigningKeys::start(runtime, source);
        Some(SaslListener {
            settings: sasl.server.clone(),
            accounts: ScramAccounts::new(
                credentials.clone(),
                tokens,
                sasl.login.clone(),
                random_text(),
                signing_keys,
            ),
            security_protocol: match listener.tls {
                Some(_) => SecurityProtocol::SaslSsl,
                None => SecurityProtocol::SaslPlaintext,
            },
        })
    }
}
