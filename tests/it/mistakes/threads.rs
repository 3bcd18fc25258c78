//! Tests nodes whose user has reached the limit of processes, so that they cannot start threads.

use std::{
    io::{Read, Write},
    net::TcpStream,
};

use super::site::{CLUSTER_ID, Site, TIMEOUT};
use testing::{
    needs,
    process::{Process, free_port, new_command, run_to_end, wait_for},
    users::{as_plain_user, copy_kraftd, give_to_plain_user},
};

/// Starts the node, and sets the limit when it runs. The limit does not apply to root, so root starts the node as
/// another user.
#[track_caller]
fn start_at_the_limit(site: &Site) -> Process {
    let mut command = new_command(copy_kraftd(site.folder()));
    as_plain_user(&mut command).arg("server").arg(site.file());
    give_to_plain_user(site.folder());
    let mut running = site.run(command);
    let mut limit = new_command("prlimit");
    limit.args(["--pid", &running.child().id().to_string(), "--nproc=1:1"]);
    as_plain_user(&mut limit);
    run_to_end("prlimit", limit);
    running
}

#[test]
fn a_node_that_cannot_start_threads_writes_snapshots() {
    needs!(PlainUser);
    let site = Site::formatted();
    site.set("metadata.max.idle.interval.ms", "10");
    site.set("metadata.log.max.snapshot.interval.ms", "100");
    let _running = start_at_the_limit(&site);
    let written = || site.lines("wrote snapshot ").len();
    // The first one may have been begun before.
    let enough = written() + 2;
    wait_for("snapshots", TIMEOUT, || match written() >= enough {
        true => Ok(()),
        false => Err(site.log_text()),
    });
}

/// Voter 1 looks up the name of voter 2 for the first time when it can no longer start threads.
#[test]
fn a_voter_that_cannot_start_threads_looks_up_names() {
    needs!(PlainUser);
    let (first, second) = (free_port(), free_port());
    let one = Site::of(1, &[("127.0.0.1", first), ("localhost", second)]);
    let two = Site::of(2, &[("127.0.0.1", first), ("127.0.0.1", second)]);
    one.format(CLUSTER_ID);
    two.format(CLUSTER_ID);
    let _one = start_at_the_limit(&one);
    let _two = two.start();
    wait_for("a leader", TIMEOUT, || match one.leads() || two.leads() {
        true => Ok(()),
        false => Err(one.log_text() + &two.log_text()),
    });
}

/// The page shows a report for which threads are started.
#[test]
fn a_node_that_cannot_start_threads_serves_its_page() {
    needs!(PlainUser);
    let (site, port) = (Site::formatted(), free_port());
    site.set("kraftd.http.listener", &format!("127.0.0.1:{port}"));
    let _running = start_at_the_limit(&site);
    let get = |path: &str| {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("connects");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
        let request = format!("GET {path} HTTP/1.1\r\nHost: kraftd\r\n\r\n");
        stream.write_all(request.as_bytes()).expect("asks");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("an answer");
        answer
    };
    for path in ["/status.json", "/metrics"] {
        let answer = get(path);
        assert!(answer.starts_with("HTTP/1.1 200 "), "{path}: {answer}");
    }
}
