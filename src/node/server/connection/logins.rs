//! The thread for the TLS handshakes and SASL exchanges of new connections. A handshake takes about a millisecond, and
//! thousands of brokers connect after a failover. On the network thread, they and the open connections would hold each
//! other up.

use std::future;

use tokio::{
    runtime::{Builder, Handle},
    sync::Mutex,
    task::{JoinSet, yield_now},
};

use crate::server::{StartError, runtime::spawn_thread};

pub(crate) struct Logins {
    thread: Handle,
    turns: Mutex<()>,
}

impl Logins {
    pub(crate) fn start() -> Result<Logins, StartError> {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .build()
            .map_err(StartError::Runtime)?;
        let thread = runtime.handle().clone();
        spawn_thread("logins", move || runtime.block_on(future::pending()))?;
        Ok(Logins {
            thread,
            turns: Mutex::default(),
        })
    }

    /// Runs a login on this thread. It ends if the returned future is dropped.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        login: impl Future<Output = T> + Send + 'static,
    ) -> T {
        let mut task = JoinSet::new();
        task.spawn_on(login, &self.thread);
        task.join_all().await.remove(0)
    }

    /// Waits until a handshake may begin. Those that have begun go first. Otherwise, none would finish before all have
    /// begun.
    pub(crate) async fn wait_for_turn(&self) {
        let _turn = self.turns.lock().await;
        yield_now().await;
    }
}
