//! Days on which the disks of brokers are copied, formatted, replaced or retired.

use std::fs;

use super::{Day, TIMEOUT};
use crate::{process::wait_for, releases};

const LOSSY: &str = "unclean.leader.election.enable=true";

/// The last broker in sync is copied to a new, formatted volume. The other replica is behind.
#[test]
fn a_copied_volume_keeps_its_messages() {
    let mut day = Day::begin(2);
    day.fill("orders 101:102", 100);
    day.fill(&format!("lossy 101:102 {LOSSY}"), 100);
    day.stop(&[102]);
    day.run("produce orders 100");
    day.run("produce lossy 100");
    day.stop(&[101]);
    day.format_again(&[101]);
    day.start(&[101]);
    day.start(&[102]);
    day.wait_until_whole();
    day.expect_messages("orders", 200);
    day.expect_messages("lossy", 200);
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn brokers_that_are_all_formatted_again_serve_their_messages() {
    let mut day = Day::begin(2);
    day.fill("orders 101:102,102:101 min.insync.replicas=2", 100);
    day.stop(&[101, 102]);
    day.format_again(&[101, 102]);
    day.start(&[101, 102]);
    day.wait_until_whole();
    day.expect_messages("orders", 100);
}

/// A container is recreated. The topic of the groups' offsets was on its volume, too.
#[test]
fn the_only_broker_works_with_an_empty_volume() {
    let mut day = Day::begin(1);
    day.fill("orders 101,101", 10);
    assert_eq!(day.run("consume orders 10"), "10");
    day.stop(&[101]);
    day.wipe(&[101]);
    day.start(&[101]);
    day.wait_until_whole();
    day.fill("fresh 101", 1);
    assert_eq!(day.run("consume fresh 1"), "1");
    day.expect_status("Broker 101 became the leader of 6 partitions without the log directory");
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn brokers_that_all_have_empty_volumes_work() {
    let mut day = Day::begin(3);
    let all = [101, 102, 103];
    day.fill(
        "orders 101:102:103,102:103:101,103:101:102 min.insync.replicas=2",
        10,
    );
    day.stop(&all);
    day.wipe(&all);
    day.start(&all);
    day.wait_until_whole();
    day.run("produce orders 10");
}

/// The last broker in sync is lost, and the other one is replaced.
#[test]
fn the_setting_and_the_command_for_unclean_elections_are_obeyed() {
    let mut day = Day::begin(2);
    day.fill("orders 101:102", 10);
    day.fill(&format!("lossy 101:102 {LOSSY}"), 10);
    day.stop(&[102, 101]);
    day.wipe(&[102]);
    day.start(&[102]);
    // Java's controller applies the setting at its next periodic check, or with the command.
    if day.cluster.controllers[0].kind == crate::cluster::Kind::Kraftd {
        day.wait_until_offline(&["orders-0"]);
    }
    day.wait_for_answer("elect unclean", "0");
    day.wait_until_offline(&[]);
    day.run("produce orders 10");
}

/// One disk is emptied with AlterReplicaLogDirs, and the other by hand while the broker is stopped.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn retired_disks_lose_no_message() {
    let settings = Day::settings(1, releases::named());
    let mut day = Day::with(&settings, &["data", "second", "third"]);
    day.fill("by-tool 101", 100);
    day.fill("by-hand 101", 100);
    for (topic, disk) in [
        ("by-hand", "third"),
        ("by-tool", "second"),
        ("by-tool", "data"),
    ] {
        move_replica(&mut day, topic, disk);
    }
    day.stop(&[101]);
    fs::rename(
        day.disk(101, "third/by-hand-0"),
        day.disk(101, "data/by-hand-0"),
    )
    .expect("moves");
    day.set_disks(101, &["data"]);
    day.start(&[101]);
    day.wait_until_whole();
    day.expect_messages("by-tool", 100);
    day.expect_messages("by-hand", 100);
}

/// Moves partition 0 of a topic to another disk of broker 101.
pub fn move_replica(day: &mut Day, topic: &str, disk: &str) {
    let disk = day.disk(101, disk);
    day.run(&format!("move {topic} 101 {}", disk.display()));
    wait_for("the replica to move", TIMEOUT, || {
        let is_there = disk.join(format!("{topic}-0")).is_dir();
        is_there.then_some(()).ok_or_else(String::new)
    });
}

/// As Strimzi does it, the next broker goes when all replicas are in sync.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn brokers_on_ephemeral_disks_are_rolled() {
    let mut day = Day::begin(2);
    day.fill("orders 101:102,102:101,101:102,102:101", 100);
    for id in [101, 102] {
        day.stop(&[id]);
        day.wipe(&[id]);
        day.start(&[id]);
        day.wait_until_whole();
    }
    day.expect_messages("orders", 100);
}
