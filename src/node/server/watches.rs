//! Tells the end of a broker's process from a firewall that rejects. Both refuse new connections.
//!
//! A *watch* is a connection to a listener on which neither side sends anything. When the process ends, its kernel
//! closes the watch with a FIN. A firewall only drops packets, or answers them with a reset or an ICMP error.
//!
//! The broker's own connections cannot show that: it also closes them with a FIN when a request times out behind a
//! firewall. And it has none to the standbys, one of which may have to judge it after a failover.

use std::{
    collections::BTreeSet,
    io::{self, ErrorKind},
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use kraftd_metadata::brokers::Session;
use tokio::{
    io::AsyncReadExt,
    net::TcpStream,
    sync::Semaphore,
    time::{sleep, timeout},
};

/// Each visit begins a watch, so they overlap: a paused broker has not accepted the newest one, and its kernel resets
/// that. A watch ends long before `connections.max.idle.ms`.
const LIFETIME: Duration = Duration::from_secs(15);
/// The kernel closes all sockets of a process within this time.
const CLOSING_TIME: Duration = Duration::from_millis(500);
/// For how long a FIN counts. That covers a failover, and the session of the broker.
const MEMORY: Duration = Duration::from_secs(60);

/// An address of a broker's process.
type Target = (Session, SocketAddr);

pub(super) struct Watches {
    sockets: Semaphore,
    closed: Mutex<BTreeSet<Target>>,
}

impl Watches {
    pub(super) fn new(max_sockets: usize) -> Arc<Watches> {
        Arc::new(Watches {
            sockets: Semaphore::new(max_sockets),
            closed: Mutex::default(),
        })
    }

    /// Whether the address has closed a watch with a FIN, and has shown no life since.
    pub(crate) fn has_closed(&self, target: Target) -> bool {
        self.closed().contains(&target)
    }

    pub(super) fn forget(&self, target: Target) {
        self.closed().remove(&target);
    }

    /// Uses a new connection as a watch, unless too many are open.
    pub(super) async fn hold(self: Arc<Watches>, target: Target, socket: TcpStream) {
        let Ok(permit) = self.sockets.try_acquire() else {
            return;
        };
        let Ok(Ok(0)) = timeout(LIFETIME, read_despite_resets(socket, target.1)).await else {
            return;
        };
        self.closed().insert(target);
        // A listener that still accepts has only closed an idle connection.
        sleep(CLOSING_TIME).await;
        let refuses = timeout(CLOSING_TIME, TcpStream::connect(target.1))
            .await
            .is_ok_and(|it| it.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused));
        drop(permit);
        if refuses {
            sleep(MEMORY).await;
        }
        self.forget(target);
    }

    fn closed(&self) -> MutexGuard<'_, BTreeSet<Target>> {
        self.closed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads from a watch. After a reset it connects again, or else a death before the next visit would have no proof.
async fn read_despite_resets(mut socket: TcpStream, address: SocketAddr) -> io::Result<usize> {
    loop {
        if let Ok(count) = socket.read(&mut [0]).await {
            return Ok(count);
        }
        sleep(CLOSING_TIME).await;
        socket = TcpStream::connect(address).await?;
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{BrokerEpoch, NodeId};
    use rustix::net::sockopt::set_socket_linger;
    use tokio::{net::TcpListener, runtime};

    use super::*;

    /// Returns whether a watch counts as closed after `end`, which gets the listener and returns what stays open.
    async fn counts<T>(end: impl AsyncFnOnce(TcpListener) -> T) -> bool {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let (watches, target) = (Watches::new(1), ((NodeId(1), BrokerEpoch(7)), address));
        let socket = TcpStream::connect(address).await.expect("connects");
        let _open = end(listener).await;
        let _elapsed = timeout(4 * CLOSING_TIME, watches.clone().hold(target, socket)).await;
        watches.has_closed(target)
    }

    async fn reset_and_end(listener: TcpListener) {
        let (watch, _) = listener.accept().await.expect("a watch");
        set_socket_linger(&watch, Some(Duration::ZERO)).expect("an option");
        drop(watch);
        drop(listener.accept().await);
    }

    #[test]
    fn only_the_end_of_a_process_counts() {
        let runtime = runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("a runtime").block_on(async {
            let (death, refusal, reset, idle, death_after_reset) = tokio::join!(
                counts(async |it| drop(it.accept().await)),
                counts(async |it| it.accept().await),
                counts(async |it| drop(it)),
                counts(async |it| (drop(it.accept().await), it)),
                counts(async |it| tokio::spawn(reset_and_end(it))),
            );
            assert!(death_after_reset);
            assert_eq!((death, refusal, reset, idle), (true, false, false, false));
        });
    }
}
