//! Checks what the faults of the network do to connections. A controller runs on one host, and a shell on the other.

use std::{
    io::{BufRead, BufReader},
    process::{Command, Stdio},
    time::{Duration, Instant},
};

use kraftd::{
    chaos::network::{Network, Trouble},
    protocol::NodeId,
};
use testing::{
    cluster::{Cluster, Kind, Settings},
    limit::{RunInTime, in_time},
};

use super::sandbox;

const SERVER: NodeId = NodeId(1);
const PEER: NodeId = NodeId(2);
const DELAY: Duration = Duration::from_millis(200);
/// Sends ApiVersions with a client id of 8,193 bytes, which needs several packets. Prints the correlation id.
const PING: &str = r"printf '\0\0\40\13\0\22\0\0ping\40\1%8193s' >&3; head -c 8 <&3 | tail -c 4";

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn documented_network_faults_have_their_effects() {
    sandbox::run(&[SERVER.0, PEER.0], disturb_connections);
}

fn disturb_connections(network: Network) {
    let mut settings = Settings::new(Kind::Kraftd, 1, 0);
    settings.place = sandbox::place;
    let cluster = Cluster::start(&settings);
    let ping = || {
        let start = Instant::now();
        let output = shell(&network, &cluster, PING)
            .output_in_time()
            .expect("bash");
        let said = String::from_utf8([output.stdout, output.stderr].concat());
        (said.expect("text"), start.elapsed())
    };
    let ping_during = |id, trouble| {
        network.begin(id, &trouble).expect("a fault");
        let result = ping();
        network.end(id, &trouble).expect("its end");
        assert_eq!(ping().0, "ping", "after {trouble:?}");
        result
    };
    assert_eq!(ping_during(SERVER, Trouble::CutOff(vec![PEER])).0, "");
    assert_eq!(ping_during(SERVER, Trouble::Lossy(99)).0, "");
    let (said, _) = ping_during(SERVER, Trouble::Rejecting(vec![PEER]));
    assert!(said.contains("Connection refused"), "{said}");

    // The handshake takes a round trip, and the request at least one more.
    let (said, took) = ping_during(PEER, Trouble::Delayed(DELAY));
    assert!(said == "ping" && took >= 2 * DELAY, "{said}: {took:?}");
    assert!((0..5).any(|_| ping().1 < DELAY), "the delay has not ended");

    let mut command = shell(&network, &cluster, "echo connected; cat <&3 2>&1");
    let mut child = command.stdout(Stdio::piped()).spawn().expect("bash");
    let mut lines = BufReader::new(child.stdout.as_mut().expect("a pipe")).lines();
    lines.next().expect("a connection").expect("text");
    assert_eq!(ping_during(SERVER, Trouble::Reset).0, "ping");
    let output = in_time(|| child.wait_with_output()).expect("its end");
    assert!(output.stdout.ends_with(b"reset by peer\n"), "{output:?}");
}

/// Returns a shell on the peer's host that connects descriptor 3 to the controller. It gives up after two seconds.
fn shell(network: &Network, cluster: &Cluster, script: &str) -> Command {
    let address = cluster.controllers[0].endpoint().replace(':', "/");
    let mut command = network.enter(PEER);
    command
        .args(["timeout", "2", "bash", "-ec"])
        .env("LC_ALL", "C");
    command.arg(format!("exec 3<>/dev/tcp/{address}; {script}"));
    command
}
