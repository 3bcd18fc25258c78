//! What lies between a socket and the requests: encryption and authentication.

mod accounts;
mod own_login;
mod signing_keys;
mod stores;
mod stream;
pub mod tls;

use std::sync::Arc;

pub use accounts::ScramAccounts;
use kraftd_security::{SecurityProtocol, TokenOptions, sasl::server::Settings};
pub(crate) use own_login::watch_own_login;
pub use signing_keys::{NoKeys, SigningKeys};
pub use stores::StoreWatcher;
pub use stream::Stream;
pub use tls::Tls;

use crate::{config::ControllerListener, driver::shared::Credentials};

/// How a listener authenticates its clients with SASL.
pub(crate) struct SaslListener {
    pub settings: Arc<Settings>,
    pub accounts: ScramAccounts,
    pub security_protocol: SecurityProtocol,
}

impl SaslListener {
    /// Returns `None` if the listener does not use SASL.
    pub(crate) fn of(
        listener: &ControllerListener,
        tokens: Option<TokenOptions>,
        credentials: &Arc<Credentials>,
        signing_keys: Option<Arc<SigningKeys>>,
    ) -> Option<SaslListener> {
        let sasl = listener.sasl.as_ref()?;
        Some(SaslListener {
            settings: sasl.server.clone(),
            accounts: ScramAccounts::new(
                credentials.clone(),
                tokens,
                sasl.login.clone(),
                signing_keys,
            ),
            security_protocol: match listener.tls {
                Some(_) => SecurityProtocol::SaslSsl,
                None => SecurityProtocol::SaslPlaintext,
            },
        })
    }
}
