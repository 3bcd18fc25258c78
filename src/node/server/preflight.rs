//! The checks of a start that do not need the log. They write nothing, so a failed one leaves the disk unchanged.

use std::{net::TcpListener, sync::Arc};

use kraftd_protocol::records::MetadataRecord;

use super::{
    StartError,
    connection::{accept::ConnectionQuotas, listener},
    http,
    security::{SigningKeys, Tls},
};
use crate::{
    config::Config,
    log::{bootstrap, directory, ensemble::Ensemble, meta_properties::MetaProperties},
};

/// What a start reads and reserves before it writes anything.
pub(crate) struct Preflight {
    pub ensemble: Ensemble,
    pub properties: MetaProperties,
    pub bootstrap: Vec<MetadataRecord>,
    /// The controller listeners, in the order of the configuration.
    pub listeners: Vec<BoundListener>,
    pub quotas: ConnectionQuotas,
    pub http_listeners: Vec<(TcpListener, http::Offer)>,
}

/// A controller listener that does not accept connections yet.
pub(crate) struct BoundListener {
    /// One for each address of its host.
    pub sockets: Vec<TcpListener>,
    /// `None` if the listener does not use TLS.
    pub tls: Option<Arc<Tls>>,
    /// `None` unless clients show signed tokens.
    pub signing_keys: Option<Arc<SigningKeys>>,
}

/// Verifies the directories, reads the keystores, and binds the ports.
pub(super) fn preflight(config: &Config) -> Result<Preflight, StartError> {
    let identity = &config.identity;
    let metadata_log_dir = &identity.metadata_log_dir;
    let ensemble = Ensemble::load(metadata_log_dir, &identity.log_dirs);
    let properties = ensemble.verify(identity.node_id, identity.has_voters_in_log())?;
    let bootstrap = bootstrap::read(metadata_log_dir)?;
    let is_only_voter = identity.voters.len() == 1;
    directory::check_usable(
        metadata_log_dir,
        identity.node_id,
        properties.directory_id,
        is_only_voter,
    )?;
    let quotas = ConnectionQuotas::of(config)?;
    let mut stores = Vec::new();
    for settings in config.listeners() {
        let tls = settings
            .tls
            .as_ref()
            .map(Tls::new)
            .transpose()
            .map_err(StartError::Security)?;
        let keys = settings
            .identity_provider()
            .map(SigningKeys::new)
            .transpose()
            .map_err(StartError::Security)?;
        stores.push((tls.map(Arc::new), keys.map(Arc::new)));
    }
    // This comes last: if the node is already running, its port is in use, but the error about its directory is
    // clearer.
    let mut listeners = Vec::new();
    for (settings, (tls, signing_keys)) in config.listeners().zip(stores) {
        let sockets = listener::bind(&settings.bound)?;
        listeners.push(BoundListener {
            sockets,
            tls,
            signing_keys,
        });
    }
    Ok(Preflight {
        ensemble,
        properties,
        bootstrap: bootstrap.unwrap_or_default(),
        listeners,
        quotas,
        http_listeners: http::bind(&config.monitoring)?,
    })
}
