//! Notices a leader that has stopped answering although its connection is open: its process hangs, or the network is
//! cut. Otherwise its followers would learn this only after the fetch timeout.
//!
//! A leader answers a Fetch in the time that the request allows, even if there is nothing new, and an UpdateRaftVoter
//! at once. If the response is late, the leader may only be busy. A busy leader still answers ApiVersions on a new
//! connection.

use std::{
    convert::Infallible,
    future, io,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::{sleep, timeout},
};

use super::{LinkContext, PeerAddress};
use crate::{
    protocol::frame,
    server::{input::Input, security::Stream},
};

/// A response may be late by a fifth of the request timeout: 400 ms by default. A slow connection gets more time.
const PART_OF_REQUEST_TIMEOUT: u32 = 5;

/// A peer from which this node waits for a response.
pub struct Watched {
    pub peer: PeerAddress,
    /// The address of the open connection.
    pub address: SocketAddr,
    pub client_id: String,
    /// How long the peer may hold the request.
    pub held: Duration,
    /// How much longer responses take: at least one round trip.
    pub delay: Duration,
    /// Whether a part of the response has arrived. A large one may take long.
    pub is_answering: Arc<AtomicBool>,
}

impl Watched {
    /// Reports the peer as silent if this is not cancelled in time.
    pub async fn watch(self, context: &LinkContext) -> Infallible {
        let half = context.request_timeout / PART_OF_REQUEST_TIMEOUT / 2;
        sleep(self.held + half + 2 * self.delay).await;
        // A new connection takes several round trips.
        let limit = half + 4 * self.delay;
        if !self.is_answering() {
            let asked = timeout(limit, self.ask(context)).await;
            // If the process has ended, the link reports this.
            let is_unreachable = |error: io::Error| {
                use io::ErrorKind::{HostUnreachable, NetworkUnreachable};
                matches!(error.kind(), HostUnreachable | NetworkUnreachable)
            };
            let is_silent = asked.map_or(true, |asked| asked.is_err_and(is_unreachable));
            if is_silent
                && !self.is_answering()
                && let Some(peer) = self.peer.id.node()
            {
                context.inbox.push(Input::Silent { peer });
            }
        }
        future::pending().await
    }

    fn is_answering(&self) -> bool {
        self.is_answering.load(Ordering::Relaxed)
    }

    /// Sends a question on a new connection, and waits for the answer.
    async fn ask(&self, context: &LinkContext) -> io::Result<()> {
        let socket = TcpStream::connect(self.address).await?;
        let mut stream = match &context.tls {
            Some(tls) => tls.connect(socket, &self.peer.host).await?,
            None => Stream::Plain(socket),
        };
        // Every node answers a version that does not exist before authentication (KIP-511), and without its controller
        // thread, which may be busy.
        let question = frame::api_versions(i16::MAX, &self.client_id).map_err(io::Error::other)?;
        stream.write_all(&question).await?;
        stream.flush().await?;
        stream.read_u8().await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use std::iter;

    use tokio::{net::TcpListener, runtime};

    use super::*;
    use crate::{
        protocol::NodeId,
        server::{clock::Clock, peer_responses::PeerResponses},
    };

    /// Returns whether a peer is reported as silent. It accepts new connections in any case.
    async fn is_reported(answers_questions: bool, is_answering: bool) -> bool {
        let context = LinkContext {
            own_id: NodeId(1),
            request_timeout: Duration::from_millis(500),
            clock: Clock::start(),
            peer_responses: Arc::new(PeerResponses::new()),
            traffic: Arc::default(),
            inbox: Arc::default(),
            tls: None,
            login: None,
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        let watched = Watched {
            peer: PeerAddress {
                id: NodeId(2).into(),
                host: "localhost".to_owned(),
                port: address.port(),
            },
            address,
            client_id: "raft-client-1".to_owned(),
            held: Duration::ZERO,
            delay: Duration::ZERO,
            is_answering: Arc::new(AtomicBool::new(is_answering)),
        };
        let serve = async {
            let mut open = Vec::new();
            loop {
                let (mut socket, _) = listener.accept().await.expect("a connection");
                if answers_questions {
                    socket.write_all(&[0; 8]).await.expect("an answer");
                }
                open.push(socket);
            }
        };
        let both = async { tokio::join!(watched.watch(&context), serve) };
        let _cancelled = timeout(Duration::from_millis(300), both).await;
        let mut inputs = iter::from_fn(|| context.inbox.next_within(Duration::ZERO));
        inputs.any(|input| matches!(input, Input::Silent { .. }))
    }

    #[test]
    fn only_a_peer_that_answers_nothing_is_silent() {
        let runtime = runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("a runtime").block_on(async {
            assert!(is_reported(false, false).await);
            assert!(!is_reported(true, false).await, "it is busy");
            assert!(!is_reported(false, true).await, "its response is large");
        });
    }
}
