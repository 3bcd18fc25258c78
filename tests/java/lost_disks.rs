//! A voter that has lost what it acknowledged and a voter that never had it must not elect a leader together. The
//! third voter would then lose the acknowledged write, too. Java's controllers let that happen.
//!
//! This runs no Java, but it needs real processes and disks, and the code for that is here.

use std::{fs, thread, time::Duration};

use super::{
    cluster::{Cluster, Kind, Node, START_TIMEOUT, Settings, shared_turn},
    metadata_log,
    process::wait_for,
    status,
};

const STOP_TIMEOUT: Duration = Duration::from_secs(30);
/// Long enough for several election timeouts.
const TIMEOUT: Duration = Duration::from_secs(8);
const VALUE: &str = "86400123";

/// Writes something while voter 3 is down, damages voter 1 while all are down, starts voters 1 and 3, and then voter
/// 2.
fn assert_no_write_is_lost(damage: impl Fn(&Cluster, &Node)) {
    let _turn = shared_turn();
    let mut cluster = Cluster::start(&Settings::new(Kind::Kraftd, 3, 0));
    for index in 0..3 {
        cluster.wait_until_caught_up(index);
    }
    cluster.controllers[2].stop(STOP_TIMEOUT);
    cluster.wait_for_leader(START_TIMEOUT);
    cluster.write("log.retention.ms", VALUE);
    cluster.wait_until_caught_up(0);
    cluster.wait_until_caught_up(1);
    for index in [0, 1] {
        cluster.controllers[index].stop(STOP_TIMEOUT);
    }
    damage(&cluster, &cluster.controllers[0]);
    for index in [0, 2] {
        cluster.controllers[index].start();
    }
    thread::sleep(TIMEOUT);
    let leader = cluster.leader();
    assert!(
        leader.is_none(),
        "elected without the only voter that has the write: {leader:?}"
    );
    assert_status_explains_missing_leader(&cluster);
    cluster.controllers[1].start();
    let leader = cluster.wait_for_leader(START_TIMEOUT);
    let port = cluster.controllers[leader.index].port;
    let log = metadata_log::fetch(port, &cluster.cluster_id);
    let kept = log.iter().any(|batch| {
        let found = batch.bytes().windows(VALUE.len());
        found.into_iter().any(|bytes| bytes == VALUE.as_bytes())
    });
    assert!(kept, "the acknowledged write is gone");
    // The damaged voter recovers. After that, either of the others may be down.
    cluster.wait_until_caught_up(0);
    cluster.controllers[2].stop(STOP_TIMEOUT);
    cluster.wait_for_leader(START_TIMEOUT);
    cluster.write("log.retention.ms", "1");
}

/// Checks that `kraftd status` explains, on both voters, why no leader is elected and which voter is needed.
fn assert_status_explains_missing_leader(cluster: &Cluster) {
    let [damaged, away, behind] = &cluster.controllers[..] else {
        panic!("three controllers");
    };
    let said = status::text(&status::status(damaged, status::PATIENT));
    for told in [
        "no leader; 1 of 3 voters available, 2 needed",
        "Node 1 does not vote, because it may have lost records that it acknowledged: ",
        "To vote again, it must hear from voter 2, and then catch up with a leader of epoch ",
        "Start controller 2. ",
        "Format nothing: a stopped controller may have the only copy of acknowledged records.",
        &format!(
            "Controller 2 (127.0.0.1:{}) is unavailable: connection refused",
            away.port
        ),
    ] {
        assert!(said.contains(told), "no `{told}` in:\n{said}");
    }
    let cause = "Controller 1 does not vote yet, because its disk is new or has lost records.";
    let told = [
        &format!("127.0.0.1:{} ", damaged.port),
        "pre-vote: rejected",
    ];
    let is_told = |line: &str| told.iter().all(|part| line.contains(part));
    // Between two pre-votes, the voter follows its last leader for a moment. Its last response is then to a Fetch.
    wait_for(&format!("a line with {told:?}"), TIMEOUT, || {
        let said = status::text(&status::status(behind, status::PATIENT));
        assert!(said.contains(cause), "no `{cause}` in:\n{said}");
        said.lines().any(is_told).then_some(()).ok_or(said)
    });
}

#[test]
fn a_flipped_bit_loses_no_acknowledged_write() {
    assert_no_write_is_lost(|_, node| {
        let engine = node.metadata_folder().join("00000000000000000000.log");
        let file = engine.join("0000000000000001.raftlog");
        let mut bytes = fs::read(&file).expect("the log");
        let found = bytes
            .windows(VALUE.len())
            .rposition(|bytes| bytes == VALUE.as_bytes());
        bytes[found.expect("the write")] ^= 1;
        fs::write(&file, bytes).expect("rots");
    });
}

#[test]
fn a_replaced_disk_loses_no_acknowledged_write() {
    assert_no_write_is_lost(|cluster, node| node.replace_disk(&cluster.cluster_id));
}
