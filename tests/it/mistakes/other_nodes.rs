//! Tests names that resolve to the address of another node. A voter finds the right node as soon as the name
//! includes its address. A node does not start if only some of its own addresses are free.

use std::{
    fs, io::Read, net::TcpListener, os::unix::net::UnixStream, path::Path, thread, time::Duration,
};

use kraftd::protocol::messages::api_versions::ApiVersionsRequest;

use super::{
    disks::with_hosts,
    site::{CLUSTER_ID, Site, TIMEOUT},
};
use testing::{
    client::Client,
    needs,
    process::{free_port, wait_for},
};

/// The addresses of voters 2 and 3.
const TWO: &str = "127.0.0.2";
const THREE: &str = "127.0.0.3";

/// Returns a hosts file with addresses for both voters.
fn hosts(two: &[&str], three: &[&str]) -> String {
    let of_two = two.iter().map(|address| format!("{address} voter-2\n"));
    let of_three = three.iter().map(|address| format!("{address} voter-3\n"));
    of_two.chain(of_three).collect()
}

/// Returns the end offset of a node's log, according to its status.
fn end_offset(site: &Site) -> i64 {
    let mut told = String::new();
    let asked = UnixStream::connect(site.data().join("status.sock")).and_then(|mut socket| {
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.read_to_string(&mut told)
    });
    let status = asked
        .ok()
        .and_then(|_| serde_json::from_str::<serde_json::Value>(&told).ok());
    let end = status.and_then(|status| status["logEndOffset"].as_i64());
    end.unwrap_or_default()
}

/// Starts voter 1 with a hosts file that swaps voters 2 and 3. It must find the leader when the hosts file
/// becomes `then`.
#[track_caller]
fn assert_finds_the_leader(then: &str) {
    let port = free_port();
    let named = [("127.0.0.1", port), ("voter-2", port), ("voter-3", port)];
    let one = Site::of(1, &named);
    one.format(CLUSTER_ID);
    let others = [(2, TWO), (3, THREE)].map(|(id, address)| {
        let site = Site::of(id, &[("127.0.0.1", port), (TWO, port), (THREE, port)]);
        site.set("listeners", &format!("CONTROLLER://{address}:{port}"));
        site.format(CLUSTER_ID);
        site
    });
    let _running = others.each_ref().map(Site::start);
    wait_for("a leader", TIMEOUT, || {
        let found = others.iter().any(|site| end_offset(site) > 0);
        found.then_some(()).ok_or_else(|| others[0].log_text())
    });
    let mut command = with_hosts(
        one.folder(),
        &hosts(&[THREE], &[TWO]),
        "exec \"$KRAFTD\" server \"$1\"",
    );
    command.arg(one.file());
    let _one = one.run(command);
    // Enough time for both connections to each voter.
    thread::sleep(Duration::from_secs(3));
    assert_eq!(end_offset(&one), 0, "nothing comes from a wrong one");
    fs::write(one.folder().join("hosts"), then).expect("writes");
    wait_for("the leader's log", TIMEOUT, || {
        let found = end_offset(&one) > 0;
        found.then_some(()).ok_or_else(|| one.log_text())
    });
}

#[test]
fn a_name_that_resolved_to_the_wrong_node_is_looked_up_again() {
    needs!(Namespaces);
    assert_finds_the_leader(&hosts(&[TWO], &[THREE]));
}

#[test]
fn every_address_of_a_name_is_tried_until_the_voter_responds() {
    needs!(Namespaces);
    assert_finds_the_leader(&hosts(&[THREE, TWO], &[TWO, THREE]));
}

/// The node must listen on all of them, because its peers may try any address of a name.
#[test]
fn a_node_listens_on_all_addresses_of_its_name() {
    needs!(Namespaces);
    let site = Site::formatted();
    let port = site.port;
    site.set("listeners", &format!("CONTROLLER://both:{port}"));
    let start = |folder: &Path| {
        let script = "exec \"$KRAFTD\" server \"$1\"";
        let mut command = with_hosts(folder, "127.0.0.1 both\n127.0.0.5 both\n", script);
        command.arg(site.file());
        command
    };
    for address in ["127.0.0.1", "127.0.0.5"] {
        let _taken = TcpListener::bind((address, port)).expect("binds");
        site.assert_command_refused(
            "one of two addresses is taken",
            start(site.folder()),
            &format!(
                "Socket server failed to bind to both:{{own port}}: Address already in use (os error 98) at \
                 {address}, one of its 2 addresses. Stop the program that uses the port, or change it in listeners here and in \
                 controller.quorum.voters on every node."
            ),
        );
    }
    let _running = site.run(start(site.folder()));
    for address in [[127, 0, 0, 1], [127, 0, 0, 5]] {
        let client = Client::connect_to((address, port).into(), TIMEOUT);
        let mut client = client.expect("a connection");
        let answer = client.call(3, ApiVersionsRequest::default());
        answer.expect("an answer");
    }
}
