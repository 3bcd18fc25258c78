//! Methods that earlier versions have offered. Nothing in kraftd calls them.

use std::{path::Path, time::Duration};

use kraftd_protocol::NodeId;

use crate::{
    client::connection::Connector,
    config::{ConfigError, Identity},
    driver::shared::Members,
};

impl Connector {
    #[deprecated = "use `Identity::load` and `Connector::like`"]
    pub fn of_file(file: Option<&Path>, timeout: Duration) -> Result<Connector, ConfigError> {
        let identity = file.map(|file| Identity::load(file, &[])).transpose()?;
        Ok(Connector::like(identity.as_ref(), timeout))
    }
}

impl Members {
    #[deprecated = "use `get`"]
    pub fn contains(&self, id: NodeId) -> bool {
        self.get(id).is_some()
    }
}
