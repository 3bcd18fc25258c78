//! Carries Kafka's requests from the loopback device of the host to the brokers. Each broker advertises its port of the
//! relay on a second listener. The relay connects from the host of all clients, so network faults reach it. It also has
//! faults of its own.

use std::{
    collections::{BTreeMap, BTreeSet},
    future, io, net,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread,
    time::Duration,
};

use kraftd_protocol::NodeId;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::mpsc,
    time::{Instant, sleep, sleep_until},
};

/// More than brokers and clients accept by default.
const MAX_FRAME_BYTES: u32 = 256 << 20;
/// A connection holds this many frames in each direction. Then the sender must wait.
const MAX_HELD_FRAMES: usize = 32;
const POLL: Duration = Duration::from_millis(20);
/// Produce, OffsetCommit, EndTxn and TxnOffsetCommit.
const WRITING_APIS: [i16; 4] = [0, 8, 26, 28];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Hindrance {
    /// A request that writes is carried out, and its connection breaks in place of the response.
    LostResponses,
    /// In each direction.
    Delay(Duration),
    /// Nothing passes. What was sent arrives afterwards, as it would over TCP.
    Blackout,
}

#[derive(Clone, Default)]
pub(crate) struct Relay(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    hindrances: BTreeMap<NodeId, Hindrance>,
    has_guest: bool,
}

/// A port of the relay, and where it leads.
pub(crate) struct Route {
    pub listener: net::TcpListener,
    pub broker: NodeId,
    pub address: SocketAddr,
}

impl Relay {
    /// Serves the routes until this process ends.
    pub(super) fn start(routes: Vec<Route>) -> io::Result<Relay> {
        let (relay, runtime) = (
            Relay::default(),
            tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?,
        );
        for Route {
            listener,
            broker,
            address,
        } in routes
        {
            let _context = runtime.enter();
            listener.set_nonblocking(true)?;
            runtime.spawn(
                relay
                    .clone()
                    .accept(TcpListener::from_std(listener)?, broker, address),
            );
        }
        thread::Builder::new().spawn(move || runtime.block_on(future::pending::<()>()))?;
        Ok(relay)
    }

    /// Whether a client of the user has sent a request.
    pub(crate) fn has_guest(&self) -> bool {
        self.state().has_guest
    }

    pub(super) fn begin(&self, broker: NodeId, hindrance: Hindrance) {
        self.state().hindrances.insert(broker, hindrance);
    }

    pub(super) fn end(&self, broker: NodeId) {
        self.state().hindrances.remove(&broker);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn hindrance(&self, broker: NodeId) -> Option<Hindrance> {
        self.state().hindrances.get(&broker).copied()
    }

    async fn accept(self, listener: TcpListener, broker: NodeId, address: SocketAddr) {
        loop {
            match listener.accept().await {
                Ok((client, _)) => drop(tokio::spawn(self.clone().serve(client, broker, address))),
                Err(_) => sleep(POLL).await,
            }
        }
    }

    async fn serve(
        self,
        mut client: TcpStream,
        broker: NodeId,
        address: SocketAddr,
    ) -> io::Result<()> {
        let mut server = TcpStream::connect(address).await?;
        client.set_nodelay(true).and(server.set_nodelay(true))?;
        let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
        // The correlation ids of the responses to lose.
        let doomed = Mutex::new(BTreeSet::new());
        let doomed = || doomed.lock().unwrap_or_else(PoisonError::into_inner);
        let requests = self.carry(broker, from_client, to_server, |frame| {
            let Some((api, id, name)) = request_header(frame) else {
                return false;
            };
            self.state().has_guest |= !name.starts_with(b"kraftd-");
            if WRITING_APIS.contains(&api)
                && self.hindrance(broker) == Some(Hindrance::LostResponses)
            {
                doomed().insert(id);
            }
            // A controller must not take the relay for the broker: the relay accepts connections for a dead one, too.
            name != b"kraftd-probe"
        });
        let responses = self.carry(broker, from_server, to_client, |frame| {
            frame
                .first_chunk::<4>()
                .is_some_and(|id| !doomed().contains(id))
        });
        // After its last request, a client may still wait for responses.
        tokio::select! {
            Err(error) = requests => Err(error),
            ended = responses => ended,
        }
    }

    /// Carries frames in one direction, until they end or one does not pass.
    async fn carry(
        &self,
        broker: NodeId,
        mut from: ReadHalf<'_>,
        mut to: WriteHalf<'_>,
        passes: impl Fn(&[u8]) -> bool,
    ) -> io::Result<()> {
        let (sender, mut held) = mpsc::channel(MAX_HELD_FRAMES);
        let read = async move {
            while let Some(frame) = read_frame(&mut from).await.filter(|it| passes(&it[4..])) {
                let _closed = sender.send((Instant::now(), frame)).await;
            }
            Ok(())
        };
        let write = async {
            while let Some((arrived, frame)) = held.recv().await {
                if let Some(Hindrance::Delay(delay)) = self.hindrance(broker) {
                    sleep_until(arrived + delay).await;
                }
                while self.hindrance(broker) == Some(Hindrance::Blackout) {
                    sleep(POLL).await;
                }
                to.write_all(&frame).await?;
            }
            to.shutdown().await
        };
        tokio::try_join!(read, write).map(drop)
    }
}

/// Returns a frame with its length in front.
async fn read_frame(from: &mut ReadHalf<'_>) -> Option<Vec<u8>> {
    let length = from
        .read_u32()
        .await
        .ok()
        .filter(|it| *it <= MAX_FRAME_BYTES)?;
    let mut frame = length.to_be_bytes().to_vec();
    let read = from
        .take(length.into())
        .read_to_end(&mut frame)
        .await
        .ok()?;
    (read == length as usize).then_some(frame)
}

/// Returns the API key, the correlation id and the client id.
fn request_header(frame: &[u8]) -> Option<(i16, [u8; 4], &[u8])> {
    let number = |at: usize| Some(i16::from_be_bytes(*frame.get(at..)?.first_chunk()?));
    let name = frame.get(10..10 + usize::try_from(number(8)?).unwrap_or(0))?;
    Some((number(0)?, *frame[4..].first_chunk()?, name))
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use super::*;

    const BROKER: NodeId = NodeId(101);
    const PRODUCE: &[u8] = b"\0\0\0\x0b\0\0\0\x09\0\0\0\x07\0\x01a";
    const RESPONSE: &[u8] = b"\0\0\0\x04\0\0\0\x07";

    /// Sends a request, which must arrive. Returns what the client gets, and after how long.
    fn exchange(hindrance: Hindrance, lasts_ms: u64) -> (Vec<u8>, Duration) {
        let [listener, broker] =
            [(); 2].map(|()| net::TcpListener::bind("127.0.0.1:0").expect("a port"));
        let mut client =
            net::TcpStream::connect(listener.local_addr().expect("an address")).expect("connects");
        let relay = Relay::start(vec![Route {
            listener,
            broker: BROKER,
            address: broker.local_addr().expect("an address"),
        }])
        .expect("starts");
        let (begun, ending) = (Instant::now(), relay.clone());
        relay.begin(BROKER, hindrance);
        thread::spawn(move || {
            thread::sleep(Duration::from_millis(lasts_ms));
            ending.end(BROKER);
        });
        assert!(!relay.has_guest());
        client.write_all(PRODUCE).expect("sends");
        let (mut request, mut response) = ([0; PRODUCE.len()], Vec::new());
        let (mut server, _) = broker.accept().expect("a connection");
        server
            .read_exact(&mut request)
            .and(server.write_all(RESPONSE))
            .expect("serves");
        drop(server);
        client.read_to_end(&mut response).expect("reads");
        assert!(request == PRODUCE && relay.has_guest());
        (response, begun.elapsed())
    }

    #[test]
    fn a_request_arrives_although_its_response_is_lost_or_late() {
        assert!(exchange(Hindrance::LostResponses, 60_000).0.is_empty());
        for (hindrance, lasts_ms) in [
            (Hindrance::Delay(Duration::from_millis(100)), 60_000),
            (Hindrance::Blackout, 200),
        ] {
            let (response, took) = exchange(hindrance, lasts_ms);
            assert!(
                response == RESPONSE && took.as_millis() >= 200,
                "{hindrance:?}: {took:?}"
            );
        }
    }
}
