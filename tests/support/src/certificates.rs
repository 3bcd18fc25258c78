//! Settings for the stores of `tests/certificates`.

use std::sync::Arc;

use kraftd::{
    config::{Environment, tls::Tls, values::Values},
    transport::tls::client_config,
};
use rustls::{ClientConfig, client::Resumption};

use crate::repository;

/// Returns the settings of a node or client with this keystore.
pub fn stores(keystore: &str) -> Vec<String> {
    let store = |kind: &str, file: &str| {
        let file = repository("tests/certificates").join(file);
        [
            format!("ssl.{kind}.location={}", file.display()),
            format!("ssl.{kind}.password=secret"),
        ]
    };
    [
        store("keystore", keystore),
        store("truststore", "trust.jks"),
    ]
    .concat()
}

/// Returns with what a test itself connects to controllers.
pub fn own_config() -> Arc<ClientConfig> {
    let values = Values::read(
        "/dev/null".as_ref(),
        &stores("node.jks"),
        &Environment::default(),
    );
    let tls = Tls::of(&values.expect("the settings"), "", "SSL").expect("valid settings");
    let config = client_config(&tls.expect("a protocol with TLS")).expect("stores");
    // A resumed session would skip the certificates.
    let mut config = Arc::unwrap_or_clone(config);
    config.resumption = Resumption::disabled();
    Arc::new(config)
}
