//! A TCP proxy on loopback, with faults. It tells the connections of brokers apart by the client id in their first
//! request.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, Mutex},
    thread::{self, JoinHandle},
    time::Duration,
};

use kraftd::protocol::{header::RequestHeader, wire::Reader};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    runtime,
    sync::oneshot,
    time::sleep,
};

/// How often connections look whether they have a fault.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// What happens to the connections of one broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// They are closed, and so are new ones.
    Close,
    /// No byte gets through.
    Stall,
}

/// The cuts by the id of the broker. Several proxies can share them.
pub type Cuts = Arc<Mutex<BTreeMap<i32, Cut>>>;

/// If this is dropped, the port refuses connections, and all open ones are closed.
pub struct Proxy(Option<(oneshot::Sender<()>, JoinHandle<()>)>);

impl Proxy {
    pub fn start(port: u16, target: SocketAddr, cuts: &Cuts) -> Proxy {
        let listener = std::net::TcpListener::bind(("127.0.0.1", port)).expect("the proxy's port");
        listener.set_nonblocking(true).expect("a socket");
        let (cuts, (stop, stopped)) = (cuts.clone(), oneshot::channel());
        let accept = async move {
            let listener = TcpListener::from_std(listener).expect("a socket");
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(relay(client, target, cuts.clone()));
            }
        };
        let thread = thread::spawn(move || {
            let runtime = runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime.expect("a runtime");
            runtime.spawn(accept);
            let _dropped = runtime.block_on(stopped);
        });
        Proxy(Some((stop, thread)))
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.0.take() {
            drop(stop);
            let _panicked = thread.join();
        }
    }
}

async fn relay(mut client: TcpStream, target: SocketAddr, cuts: Cuts) -> Option<()> {
    let mut server = TcpStream::connect(target).await.ok()?;
    client
        .set_nodelay(true)
        .and(server.set_nodelay(true))
        .ok()?;
    let mut first = [0; 256];
    let length = client.peek(&mut first).await.ok()?;
    let broker = broker_of(&first[..length]);
    let cut = || cuts.lock().expect("the test runs").get(&broker?).copied();
    let closed = async {
        while cut() != Some(Cut::Close) {
            sleep(LOOK_EVERY).await;
        }
    };
    let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
    tokio::select! {
        biased;
        () = closed => None,
        end = copy(from_client, to_server, &cut) => end,
        end = copy(from_server, to_client, &cut) => end,
    }
}

async fn copy(
    mut from: ReadHalf<'_>,
    mut to: WriteHalf<'_>,
    cut: &impl Fn() -> Option<Cut>,
) -> Option<()> {
    let mut buffer = vec![0; 16 << 10];
    loop {
        let length = from.read(&mut buffer).await;
        while cut() == Some(Cut::Stall) {
            sleep(LOOK_EVERY).await;
        }
        let length = length.ok().filter(|it| *it > 0)?;
        to.write_all(&buffer[..length]).await.ok()?;
    }
}

/// Returns the node whose client id is in this frame: `1` or `raft-client-1`.
fn broker_of(frame: &[u8]) -> Option<i32> {
    let request = bytes::Bytes::copy_from_slice(frame.get(4..)?);
    let client_id = RequestHeader::read(&mut Reader::new(&request))
        .ok()?
        .client_id?;
    client_id.trim_start_matches("raft-client-").parse().ok()
}
