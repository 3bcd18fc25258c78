//! Tests more clients than a quorum has connections for. Voters and registered brokers must still be served,
//! and failover must not take longer.

use std::{
    collections::BTreeSet,
    env, fs,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use kraftd::protocol::{Uuid, api::Request, frame, messages::api_versions::ApiVersionsRequest};
use rustix::process::{Pid, getpriority_process};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    runtime,
    sync::oneshot,
    time::{sleep, timeout},
};

use super::site::{CLUSTER_ID, Site, TIMEOUT, kraftd};
use testing::{
    client::Client,
    process::{Process, free_port, new_command, raise_limit_of_open_files, run_to_end, wait_for},
    requests::registration,
};

/// How soon a client reconnects after it has lost its connection.
const RECONNECT_AFTER: Duration = Duration::from_millis(50);

/// The time between a connection and its first request if the client is on another host.
const WAY_FROM_ANOTHER_HOST: Duration = Duration::from_millis(30);

/// The limit of open files for nodes in tests with more clients than that.
const FEW_FILES: usize = 200;

/// Returns three formatted voters.
pub fn quorum() -> [Site; 3] {
    let voters = [(); 3].map(|()| ("127.0.0.1", free_port()));
    [1, 2, 3].map(|id| {
        let site = Site::of(id, &voters);
        site.format(CLUSTER_ID);
        site
    })
}

/// Returns three formatted controllers whose log names them as the voters.
fn quorum_in_log() -> [Site; 3] {
    let voters = [(); 3].map(|()| ("127.0.0.1", free_port()));
    let servers = voters.map(|(host, port)| format!("{host}:{port}"));
    let initial = [1, 2, 3].map(|id| {
        let directory_id = Uuid([id as u8; 16]);
        format!("{id}@{}:{directory_id}", servers[id - 1])
    });
    [1, 2, 3].map(|id| {
        let site = Site::of(id, &voters);
        let text = fs::read_to_string(site.file()).expect("a file");
        let lines = text.lines().filter(|line| !line.contains("quorum.voters"));
        let text: String = lines.map(|line| format!("{line}\n")).collect();
        fs::write(site.file(), text).expect("writes");
        site.set("controller.quorum.bootstrap.servers", &servers.join(","));
        let mut format = kraftd(&["storage", "format", "-t", CLUSTER_ID, "-c"]);
        format.arg(site.file());
        format.args(["--initial-controllers", &initial.join(",")]);
        run_to_end("kraftd storage format", format);
        site
    })
}

/// Starts a node with a low limit of open files.
fn start_limited(site: &Site) -> Process {
    let server = site.server();
    let mut limited = new_command("sh");
    let script = format!("ulimit -n {FEW_FILES}; exec \"$0\" \"$@\"");
    limited.args(["-c", &script]);
    limited.arg(server.get_program()).args(server.get_args());
    site.run(limited)
}

const BECAME_LEADER: &str = "Completed transition to Leader from ";

/// Waits until one of the nodes has become the leader more often than `before` says. Returns its index.
pub fn wait_for_leader(sites: &[Site], running: &[usize], before: &[usize]) -> usize {
    let start = Instant::now();
    loop {
        for at in running {
            if sites[*at].lines(BECAME_LEADER).len() > before[*at] {
                return *at;
            }
        }
        let logs = running.iter().map(|at| sites[*at].log_text());
        assert!(
            start.elapsed() < TIMEOUT,
            "no leader: {}",
            logs.collect::<String>()
        );
        thread::sleep(Duration::from_millis(1));
    }
}

/// Waits until the quorum can lose a voter, and returns the index of its first leader. A voter that starts after the
/// first election does not vote until it has caught up.
pub fn wait_for_quorum(sites: &[Site; 3]) -> usize {
    let leader = wait_for_leader(sites, &[0, 1, 2], &[0, 0, 0]);
    let mut status = kraftd(&["status", "--wait", "--bootstrap-controller"]);
    status.arg(format!("127.0.0.1:{}", sites[leader].port));
    let said = run_to_end("kraftd status", status);
    assert!(said.contains("; 3 of 3 voters available"), "{said}");
    leader
}

pub fn times_leader(sites: &[Site]) -> Vec<usize> {
    let times = sites.iter().map(|site| site.lines(BECAME_LEADER).len());
    times.collect()
}

/// A restarted voter needs connections to the others, and they to it, while clients take every connection that
/// they can get.
#[test]
fn voters_can_connect_despite_too_many_clients() {
    assert_voters_elect_despite_clients(quorum());
    assert_voters_elect_despite_clients(quorum_in_log());
}

fn assert_voters_elect_despite_clients(sites: [Site; 3]) {
    let mut nodes = sites.each_ref().map(start_limited);
    let leader = wait_for_quorum(&sites);
    let ports = sites.each_ref().map(|site| site.port);
    let crowd = Crowd::new(3 * FEW_FILES, &ports);
    for site in &sites {
        site.wait_for_lines("reserves its other file descriptors for voters");
    }
    let (restarted, other) = ((leader + 1) % 3, (leader + 2) % 3);
    nodes[restarted].kill();
    nodes[restarted] = start_limited(&sites[restarted]);
    wait_for_quorum(&sites);
    let before = times_leader(&sites);
    nodes[leader].kill();
    wait_for_leader(&sites, &[restarted, other], &before);
    drop(crowd);
}

/// A registered broker connects to a node that has no connections left for clients.
#[test]
fn registered_brokers_can_connect_despite_too_many_clients() {
    let site = Site::formatted();
    let _node = start_limited(&site);
    site.wait_until_it_leads();
    let mut client = Client::connect(site.port).expect("a connection");
    let answer = client.call(4, registration(CLUSTER_ID, 107, 1));
    assert!(answer.expect("an answer").error_code.is_ok());
    let _crowd = Crowd::new(2 * FEW_FILES, &[site.port]);
    site.wait_for_lines("reserves its other file descriptors for voters");
    let served = |client_id: &str| {
        let runtime = runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("a runtime").block_on(async {
            let stream = TcpStream::connect(("127.0.0.1", site.port)).await;
            sleep(WAY_FROM_ANOTHER_HOST).await;
            let mut stream = stream.expect("a connection");
            let served = timeout(TIMEOUT, is_served(&mut stream, client_id)).await;
            served.expect("an answer, or an end")
        })
    };
    for client_id in ["107", "raft-client-107"] {
        wait_for("a connection of the broker", TIMEOUT, || {
            served(client_id)
                .then_some(())
                .ok_or("others took its place".to_owned())
        });
    }
    assert!(!served("108"), "no broker of that name is registered");
}

#[test]
fn the_status_is_served_despite_too_many_clients() {
    let site = Site::formatted();
    let _node = start_limited(&site);
    site.wait_until_it_leads();
    let _crowd = Crowd::new(2 * FEW_FILES, &[site.port]);
    site.wait_for_lines("reserves its other file descriptors for voters");
    // The command queues behind the crowd, which takes seconds on a busy machine. A mere client is never served.
    let status = kraftd(&[
        "status",
        &format!("--timeout={}s", TIMEOUT.as_secs() / 2),
        "--bootstrap-controller",
        &format!("127.0.0.1:{}", site.port),
    ]);
    assert!(run_to_end("kraftd status", status).contains("leader"));
}

/// Measures how long a quorum has no leader after the leader was killed, while this many clients are connected.
/// Returns the median of several runs.
fn time_without_leader(clients: usize) -> Duration {
    const TIMES: usize = 5;
    let sites = quorum();
    let mut nodes = sites.each_ref().map(Site::start);
    let mut leader = wait_for_quorum(&sites);
    let ports = sites.each_ref().map(|site| site.port);
    let crowd = Crowd::new(clients, &ports);
    let times = (0..TIMES).map(|_| {
        crowd.wait_until_served(clients);
        // By then all voters know the leader and are connected.
        thread::sleep(Duration::from_secs(2));
        let before = times_leader(&sites);
        let others = [(leader + 1) % 3, (leader + 2) % 3];
        let start = Instant::now();
        nodes[leader].kill();
        let next = wait_for_leader(&sites, &others, &before);
        let time = start.elapsed();
        nodes[leader] = sites[leader].start();
        leader = next;
        time
    });
    let mut times: Vec<Duration> = times.collect();
    times.sort();
    println!("{clients} clients: another leader after {times:?}");
    times[TIMES / 2]
}

/// Set KRAFTD_CLIENTS=10000 for a full test.
#[test]
fn clients_do_not_delay_the_next_leader() {
    let clients = env::var("KRAFTD_CLIENTS").map(|text| text.parse().expect("a number"));
    let alone = time_without_leader(0);
    let crowded = time_without_leader(clients.unwrap_or(600));
    let limit = 2 * alone + Duration::from_millis(300);
    assert!(crowded <= limit, "{crowded:?} instead of {alone:?}");
}

/// The connections of a killed leader close only when its last thread has exited. On a busy host, a thread of low
/// priority would wait hundreds of milliseconds for a processor, and so would the election.
#[test]
fn all_threads_of_a_node_have_the_same_priority() {
    let site = Site::formatted();
    let mut node = site.start();
    wait_for("the start of the history thread", TIMEOUT, || {
        fs::read_dir(site.metadata().join("history")).map_err(|error| error.to_string())
    });
    let threads = fs::read_dir(format!("/proc/{}/task", node.child().id())).expect("its threads");
    let ids = threads.filter_map(|it| Pid::from_raw(it.ok()?.file_name().to_str()?.parse().ok()?));
    let priorities = BTreeSet::from_iter(ids.flat_map(|id| getpriority_process(Some(id))));
    assert_eq!(priorities.len(), 1, "{priorities:?}");
}

/// Clients that connect to the nodes in turn, and stay connected until a node closes the connection. Dropping
/// this stops them and their thread.
struct Crowd {
    served: Arc<AtomicUsize>,
    end: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Crowd {
    fn new(clients: usize, ports: &[u16]) -> Crowd {
        raise_limit_of_open_files();
        let served = Arc::new(AtomicUsize::new(0));
        let (end, ended) = oneshot::channel::<()>();
        let (ports, counter) = (ports.to_vec(), served.clone());
        let run = move || {
            let runtime = runtime::Builder::new_current_thread().enable_all().build();
            runtime.expect("a runtime").block_on(async {
                for first in 0..clients {
                    tokio::spawn(come_again(ports.clone(), first, counter.clone()));
                }
                let _dropped = ended.await;
            });
        };
        Crowd {
            served,
            end: Some(end),
            thread: Some(thread::spawn(run)),
        }
    }

    fn wait_until_served(&self, clients: usize) {
        wait_for("a crowd that is served", 4 * TIMEOUT, || {
            match self.served.load(Ordering::Relaxed) {
                served if served >= clients => Ok(()),
                served => Err(format!("{served} of {clients} are")),
            }
        });
    }
}

impl Drop for Crowd {
    fn drop(&mut self) {
        drop(self.end.take());
        if let Some(thread) = self.thread.take() {
            let _ended = thread.join();
        }
    }
}

async fn come_again(ports: Vec<u16>, first: usize, served: Arc<AtomicUsize>) {
    for port in ports.iter().cycle().skip(first % ports.len()) {
        if let Ok(mut stream) = TcpStream::connect(("127.0.0.1", *port)).await
            && is_served(&mut stream, "crowd").await
        {
            served.fetch_add(1, Ordering::Relaxed);
            let _closed = stream.read(&mut [0]).await;
            served.fetch_sub(1, Ordering::Relaxed);
        }
        sleep(RECONNECT_AFTER).await;
    }
}

/// Whether the node answers an ApiVersions request.
async fn is_served(stream: &mut TcpStream, client_id: &str) -> bool {
    let request = Request::from(ApiVersionsRequest::default());
    let request = request.encode_with_header(3, 0, client_id);
    let request = frame::frame(&request.expect("a request"));
    let mut length = [0; 4];
    if stream.write_all(&request).await.is_err() || stream.read_exact(&mut length).await.is_err() {
        return false;
    }
    let mut answer = vec![0; u32::from_be_bytes(length) as usize];
    stream.read_exact(&mut answer).await.is_ok()
}
