//! Tests nodes of other clusters, and another node with the id of this one. Each is logged once, with both ids,
//! and otherwise ignored.

use std::{
    fs,
    io::{Read, Write},
    net::{TcpListener, TcpStream},
    sync::mpsc,
    thread,
    time::Duration,
};

use bytes::BytesMut;
use kraftd::protocol::{
    ErrorCode,
    api::{ApiKey, Response},
    frame,
    header::RequestHeader,
    ids::{Epoch, NodeId, Offset},
    messages::{
        api_versions::{ApiVersion, ApiVersionsResponse},
        vote::VoteResponse,
    },
    wire::Reader,
};
use serde_json::Value;

use super::site::{CLUSTER_ID, OTHER_CLUSTER, Site, TIMEOUT, kraftd};
use testing::{
    client::Client,
    limit::RunInTime,
    process::{free_port, wait_for},
    requests::fetch_request,
};

const SEVERAL_ELECTIONS: Duration = Duration::from_secs(5);

const WHY: &str = "Either the other node's configuration names this node by mistake, or one of them was \
    formatted with a wrong --cluster-id";

#[test]
fn each_voter_of_another_cluster_is_logged_once() {
    let ports = [free_port(), free_port(), free_port()];
    let voters = ports.map(|port| ("127.0.0.1", port));
    let sites = [1, 2, 3].map(|id| Site::of(id, &voters));
    let clusters = [CLUSTER_ID, OTHER_CLUSTER, OTHER_CLUSTER];
    for (site, cluster) in sites.iter().zip(clusters) {
        site.format(cluster);
    }
    let _running = [0, 1, 2].map(|at| sites[at].start());
    let told = |at: usize, other: usize| {
        let line = format!(
            "refused a request from node {} for cluster ",
            sites[other].id
        );
        let found = sites[at].wait_for_lines(&line);
        let (own, foreign) = (clusters[at], clusters[other]);
        let expected = format!("{line}{foreign}: this is cluster {own}. {WHY}");
        assert_eq!(found, [expected], "node {}", sites[at].id);
    };
    // Two of the three voters elect a leader, which continues to send requests to the third.
    for other in [1, 2] {
        sites[0].wait_for_lines(&format!(
            "controller {} does not belong to cluster",
            other + 1
        ));
    }
    thread::sleep(SEVERAL_ELECTIONS);
    told(1, 0);
    told(2, 0);
    wait_for("two of them to be a quorum", TIMEOUT, || {
        match sites[1].leads() || sites[2].leads() {
            true => Ok(()),
            false => Err(sites[1].log_text()),
        }
    });
    for (at, other) in [(0, 1), (0, 2)] {
        let line = format!(
            "controller {} does not belong to cluster {}",
            other + 1,
            clusters[at]
        );
        assert_eq!(sites[at].lines(&line).len(), 1, "{}", sites[at].log_text());
    }
    let refused = sites[0].wait_for_lines("refused a request from node ");
    assert!(
        !refused.is_empty() && refused.len() <= 2,
        "once each: {refused:?}"
    );
}

/// The leader still has the progress of the voter that had this id before. It must not appear in the status.
#[test]
fn status_omits_a_voter_that_a_foreign_node_replaced() {
    let voters = [free_port(), free_port(), free_port()].map(|port| ("127.0.0.1", port));
    let sites = [1, 2, 3].map(|id| Site::of(id, &voters));
    sites.iter().for_each(|site| site.format(CLUSTER_ID));
    let mut running: Vec<_> = sites.iter().map(|site| Some(site.start())).collect();
    wait_for("a leader", TIMEOUT, || {
        let found = sites.iter().any(Site::leads);
        found.then_some(()).ok_or_else(|| sites[0].log_text())
    });
    let leader = sites.iter().position(Site::leads).expect("a leader");
    let replaced = (leader + 1) % 3;
    let status = |words: &[&str]| {
        let mut status = kraftd(&["status", "--timeout", "5s"]);
        status.args(words).arg(sites[leader].file());
        status.output_in_time().expect("kraftd runs")
    };
    let voter = || {
        let told: Value = serde_json::from_slice(&status(&["--json"]).stdout).expect("JSON");
        told["voters"][replaced].clone()
    };
    wait_for("a follower", TIMEOUT, || {
        let voter = voter();
        match voter["logEndOffset"].is_i64() && voter["isForeign"] == false {
            true => Ok(()),
            false => Err(voter.to_string()),
        }
    });
    drop(running[replaced].take());
    fs::remove_dir_all(sites[replaced].data()).expect("removes");
    sites[replaced].format(OTHER_CLUSTER);
    let _foreign = sites[replaced].start();
    let voter = voter();
    assert_eq!(voter["isForeign"], true, "{voter}");
    assert_eq!(voter["state"], "of another cluster");
    for of_before in ["logEndOffset", "lag", "lastFetchMs", "lastCaughtUpMs"] {
        assert!(voter[of_before].is_null(), "{of_before}: {voter}");
    }
    let line = format!(
        "Controller {} (127.0.0.1:{}) belongs to another cluster: its cluster id is {OTHER_CLUSTER}, but this \
         node's is {CLUSTER_ID}.",
        sites[replaced].id, sites[replaced].port
    );
    // The foreign node does not know the id of its cluster at once.
    let (output, said) = wait_for("the id of the other cluster", TIMEOUT, || {
        let output = status(&[]);
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        match said.contains(&line) {
            true => Ok((output, said)),
            false => Err(said),
        }
    });
    assert!(said.contains("; 2 of 3 voters available"), "{said}");
    assert_eq!(output.status.code(), Some(0), "two of three are enough");
}

#[test]
fn requests_to_a_voter_of_another_cluster_back_off() {
    let other = TcpListener::bind(("127.0.0.1", free_port())).expect("binds");
    let port = other.local_addr().expect("an address").port();
    let site = Site::of(1, &[("127.0.0.1", free_port()), ("127.0.0.1", port)]);
    site.set("controller.quorum.election.timeout.ms", "60000");
    site.format(CLUSTER_ID);
    let (asked, requests) = mpsc::channel();
    // Both threads end with the test at the latest.
    thread::spawn(move || {
        for stream in other.incoming() {
            let asked = asked.clone();
            thread::spawn(move || answer_as_other_cluster(stream.expect("a connection"), &asked));
        }
    });
    let _running = site.start();
    let first = requests.recv_timeout(TIMEOUT);
    first.expect("a request for a vote");
    thread::sleep(SEVERAL_ELECTIONS);
    let count = 1 + requests.try_iter().count();
    // The retry backoff doubles from 20 ms up to a second (`controller.quorum.retry.backoff.ms`).
    assert!((2..=16).contains(&count), "{count} requests");
}

/// Answers like a voter of another cluster until the node disconnects, and reports each Vote request.
fn answer_as_other_cluster(mut stream: TcpStream, asked: &mpsc::Sender<()>) {
    let (mut received, mut chunk) = (BytesMut::new(), [0; 4096]);
    while let Ok(read @ 1..) = stream.read(&mut chunk) {
        received.extend_from_slice(&chunk[..read]);
        while let Some(message) = frame::split(&mut received, 1 << 20).expect("a frame") {
            let mut reader = Reader::new(&message);
            let header = RequestHeader::read(&mut reader).expect("a header");
            let response: Response = match header.api_key() {
                ApiKey::API_VERSIONS => versions().into(),
                ApiKey::VOTE => {
                    let _test_has_ended = asked.send(());
                    let response = VoteResponse {
                        error_code: ErrorCode::INCONSISTENT_CLUSTER_ID,
                        ..Default::default()
                    };
                    response.into()
                }
                other => panic!("asked for {}", other.name()),
            };
            let version = header.request_api_version;
            let answer = response.encode_with_header(version, header.correlation_id);
            let answer = frame::frame(&answer.expect("encodes"));
            let _hung_up = stream.write_all(&answer);
        }
    }
}

fn versions() -> ApiVersionsResponse {
    let served = |key: ApiKey| ApiVersion {
        api_key: key.0,
        min_version: 0,
        max_version: 2,
        ..Default::default()
    };
    ApiVersionsResponse {
        api_keys: vec![served(ApiKey::VOTE)],
        ..Default::default()
    }
}

/// A second node with the id of the first sends Fetch requests to it.
#[test]
fn a_node_with_a_duplicate_id_is_logged_once() {
    let site = Site::formatted();
    let _running = site.start();
    site.wait_until_it_leads();
    let mut client = Client::connect(site.port).expect("a connection");
    for (cluster, refused) in [
        (CLUSTER_ID, ErrorCode::INVALID_REQUEST),
        (CLUSTER_ID, ErrorCode::INVALID_REQUEST),
        (OTHER_CLUSTER, ErrorCode::INCONSISTENT_CLUSTER_ID),
    ] {
        let mut fetch = fetch_request(cluster, Epoch(1), Offset(0), Epoch(0));
        fetch.replica_state.replica_id = NodeId(1);
        let answer = client.call(17, fetch).expect("an answer");
        assert_eq!(answer.error_code, refused);
    }
    // The log is written in order: after the last refusal it has all lines about the first two.
    site.wait_for_lines("refused a request from node 1 for cluster ");
    assert_eq!(
        site.lines("refused a request from another node with id"),
        [
            "refused a request from another node with id 1: two nodes have the same node.id. Give the \
             other node a unique id, and format it again"
        ]
    );
}
