//! Warns if the metadata lacks the SCRAM password in the node's file. Open connections would hide that for long.

use std::{sync::Arc, time::Duration};

use kraftd_base::words::{escaped, shell_word};
use kraftd_security::sasl::{Login, Mechanism, scram::Keys};
use tokio::{task::spawn_blocking, time::sleep};
use tracing::{info, warn};

use crate::driver::shared::Credentials;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Logs each change, for as long as the node runs. Returns at once unless the node logs in as a SCRAM user.
pub(crate) async fn watch_own_login(login: Arc<Login>, credentials: Arc<Credentials>) {
    let (Mechanism::Scram(mechanism), false) = (login.mechanism, login.is_token) else {
        return;
    };
    let mut was_valid = true;
    loop {
        sleep(POLL_INTERVAL).await;
        if !credentials.are_committed() {
            continue;
        }
        let (stored, own) = (
            credentials.scram(mechanism.id(), &login.name),
            login.clone(),
        );
        let compare = move || {
            stored.is_some_and(|it| {
                let salted = own.password.salted(mechanism, &it.salt, it.iterations);
                Keys::of(mechanism, &salted).stored == it.stored_key
            })
        };
        let is_valid = spawn_blocking(compare).await.unwrap_or(was_valid);
        let (user, mechanism) = (escaped(&login.name), login.mechanism);
        match (was_valid, is_valid) {
            (true, false) => warn!(
                "This node logs in as {user}, but the metadata has no {mechanism} credential with that name and \
                 password. The controllers refuse its new connections. Correct its file and restart it, or create the \
                 credential before you stop any node: kafka-configs.sh --bootstrap-server HOST:PORT --alter --user {} \
                 --add-config '{mechanism}=[password=PASSWORD]'",
                shell_word(&login.name)
            ),
            (false, true) => info!("The metadata now has the {mechanism} credential of {user}."),
            (true, true) | (false, false) => {}
        }
        was_valid = is_valid;
    }
}
