//! Warns if the metadata lacks the SCRAM password in the node's file. Open connections would hide that for long.

use std::{sync::Arc, time::Duration};

use kraftd_base::words::{escaped, shell_word};
use kraftd_security::sasl::{Login, Mechanism};
use tokio::{task::spawn_blocking, time::sleep};
use tracing::{info, warn};

use crate::{driver::shared::Credentials, installation};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Logs each change, for as long as the node runs. Returns at once unless the node logs in with SCRAM.
pub(crate) async fn watch_own_login(login: Arc<Login>, credentials: Arc<Credentials>) {
    let (user, mechanism, mut was_valid) = (escaped(&login.name), login.mechanism, true);
    while let Mechanism::Scram(_) = mechanism {
        sleep(POLL_INTERVAL).await;
        let (own, known) = (login.clone(), credentials.clone());
        let compare = spawn_blocking(move || !(known.are_committed() && known.lack(&own)));
        let is_valid = compare.await.unwrap_or(was_valid);
        match (was_valid, is_valid) {
            (true, false) => warn!(
                "This node logs in as {user}, but the metadata has no {mechanism} credential with that name and \
                 password. The controllers refuse its new connections. Correct its file and restart it, or create the \
                 credential before you stop any node: kafka-configs.sh --bootstrap-server HOST:PORT --alter --user {} \
                 --add-config '{mechanism}=[password=PASSWORD]'. If the quorum is down, follow {}.",
                shell_word(&login.name),
                installation::section("SCRAM", "SECURITY.md")
            ),
            (false, true) => info!("The metadata now has the {mechanism} credential of {user}."),
            (true, true) | (false, false) => {}
        }
        was_valid = is_valid;
    }
}
