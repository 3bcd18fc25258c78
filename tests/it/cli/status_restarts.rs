//! `kraftd status` raises no alarm for a controller that stops while the command runs.

use std::{
    fs,
    net::{TcpListener, TcpStream},
    process::{Child, Output, Stdio},
    time::Duration,
};

use serde_json::Value;
use testing::{
    limit::in_time,
    process::free_port,
    proxy::{Cuts, Proxy},
};

use super::{
    home::{kraftd, text, wait_until},
    inspect::start,
    moves::says,
};

/// The command first asks each address for its state, and then copies the metadata. A silent address holds it between
/// these steps.
#[test]
fn the_metadata_comes_from_the_next_leader() {
    let (mut cluster, _) = start(3, &[]);
    cluster.wait_until_all_have_read();
    let index = cluster.wait_for_leader(Duration::from_secs(60)).index;
    let leader = &mut cluster.controllers[index];
    let (silent, address) = listen();
    let status = start_status(
        &["--json", "--timeout=60s"],
        &format!("{address},{}", leader.address()),
    );

    // One connection asks for the voters, and one for the state. Each has a thread beside the main one.
    let held = [accept(&silent), accept(&silent)];
    wait_until("the responses of all voters", || {
        let threads = fs::read_dir(format!("/proc/{}/task", status.id())).expect("a process");
        threads.count() == 1 + held.len()
    });
    leader.kill();
    drop((silent, held));

    let said = text(&output_of(status).stdout);
    assert!(!said.contains("not-checked"), "{said}");
    let report: Value = serde_json::from_str(&said).expect("a report");
    assert_eq!(report["leader"]["id"], leader.id, "{said}");
    assert_eq!(report["metadata"]["brokers"][2]["id"], 103, "{said}");
}

/// A node that stops closes its connections, just like one with other security settings.
#[test]
fn a_monitor_asks_again_after_a_closed_connection() {
    let (cluster, _) = start(1, &[]);
    let ((stopping, address), port) = (listen(), free_port());
    let monitor = start_status(&["--monitor"], &format!("{address},127.0.0.1:{port}"));

    // The command tries three requests for the voters.
    for _ in 0..3 {
        drop(accept(&stopping));
    }
    drop(stopping);
    let _started = Proxy::start(port, cluster.controllers[0].address(), &Cuts::default());

    says(&output_of(monitor), 0, "OK: ");
}

fn listen() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    (listener, address)
}

fn accept(listener: &TcpListener) -> TcpStream {
    in_time(|| listener.accept()).expect("a connection").0
}

fn start_status(options: &[&str], addresses: &str) -> Child {
    let mut command = kraftd(&["status", "--bootstrap-controller", addresses]);
    let child = command.args(options).stdout(Stdio::piped()).spawn();
    child.expect("starts")
}

fn output_of(child: Child) -> Output {
    in_time(|| child.wait_with_output()).expect("ends")
}
