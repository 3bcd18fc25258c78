//! What the server and the client share about connections: TLS configurations, nonces for authentication, and the kinds
//! of failed requests.

mod peer_error;
pub mod tls;
pub mod tls_error;
pub mod trial;
mod trust;

use uuid::Uuid;

pub use peer_error::PeerError;

/// Returns 64 random characters, for nonces.
pub(crate) fn random_text() -> String {
    let part = || Uuid::new_v4().simple();
    format!("{}{}", part(), part())
}
