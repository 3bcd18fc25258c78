//! Checks that `/readyz` of a voter tells in time that the network has cut it off, and that it is back.

use std::{
    io::{self, Read, Write},
    net::TcpStream,
    time::{Duration, Instant},
};

use kraftd::{
    chaos::network::{Network, Trouble},
    protocol::NodeId,
};
use testing::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Node, Settings},
    process::wait_for,
    stopwatch,
};

use super::sandbox;

pub const IDS: [i32; 3] = [1, 2, 3];
const HTTP_PORT: u16 = 9404;
const AT_MOST: Duration = Duration::from_secs(3);

#[test]
fn a_voter_is_not_ready_while_it_is_cut_off() {
    sandbox::run(&IDS, cut_voters_off);
}

/// Starts three voters that serve health checks, each on its host.
pub fn start_voters() -> Cluster {
    Cluster::start(&voter_settings())
}

pub fn voter_settings() -> Settings {
    let listener = format!("kraftd.http.listener=:{HTTP_PORT}");
    let mut settings = Settings::new(Kind::Kraftd, 3, 0).with(&listener);
    settings.place = sandbox::place;
    // In memory, a slow disk cannot make a voter unready.
    settings.parent = "/dev/shm".into();
    settings
}

fn cut_voters_off(network: Network) {
    let cluster = start_voters();
    for (role, step) in [("follower", 1), ("leader", 0)] {
        for node in &cluster.controllers {
            wait_for_status(node, "/readyz", 200);
        }
        let leader = cluster.wait_for_leader(ELECTION_TIMEOUT).index;
        cut_off(
            &network,
            &cluster,
            &cluster.controllers[(leader + step) % 3],
            role,
        );
    }
}

fn cut_off(network: &Network, cluster: &Cluster, node: &Node, role: &str) {
    let others = IDS.into_iter().filter(|id| *id != node.id);
    let trouble = Trouble::CutOff(others.map(NodeId).collect());
    network.begin(NodeId(node.id), &trouble).expect("a rule");
    let began = Instant::now();
    let reason = wait_for_status(node, "/readyz", 503);
    stopwatch::report(
        &format!("{role} cut off, until {reason:?}"),
        began.elapsed(),
        AT_MOST,
    );
    // A restart would not help, so the node stays healthy.
    wait_for_status(node, "/healthz", 200);

    // The others commit a record that this voter lacks.
    wait_for("another leader", ELECTION_TIMEOUT, || {
        let leader = cluster.leader().map(|it| cluster.controllers[it.index].id);
        leader.filter(|id| *id != node.id).ok_or_else(String::new)
    });
    cluster.write("log.retention.ms", &format!("100000{}", node.id));
    let committed = cluster.wait_for_leader(ELECTION_TIMEOUT).high_watermark;
    assert_eq!(get(node, "/readyz").expect("an answer").0, 503);

    network.end(NodeId(node.id), &trouble).expect("a rule");
    let began = Instant::now();
    wait_for_status(node, "/readyz", 200);
    println!("{role} connected again: 200 after {:.2?}", began.elapsed());
    let (_, metrics) = get(node, "/metrics").expect("an answer");
    let mut lines = metrics.lines();
    let end = lines.find_map(|line| {
        line.strip_prefix("kafka_log_log_logendoffset{")?
            .rsplit_once(' ')
    });
    let end: i64 = end.expect("a metric").1.parse().expect("a number");
    assert!(end >= committed.0, "ready at {end} of {committed}");
}

/// Waits until a path has this status, and returns the body.
pub fn wait_for_status(node: &Node, path: &str, wanted: u16) -> String {
    let what = format!("{wanted} from {path} of node {}", node.id);
    wait_for(&what, ELECTION_TIMEOUT, || match get(node, path) {
        Ok((status, body)) if status == wanted => Ok(body),
        other => Err(format!("{other:?}")),
    })
}

/// Returns the status and the body of the response.
fn get(node: &Node, path: &str) -> io::Result<(u16, String)> {
    let mut stream = TcpStream::connect((node.address().ip(), HTTP_PORT))?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    let status = response.split(' ').nth(1).and_then(|it| it.parse().ok());
    let body = response
        .split_once("\r\n\r\n")
        .map(|(_, body)| body.trim().to_owned());
    status.zip(body).ok_or(io::ErrorKind::InvalidData.into())
}
