//! Tests of kraftd with real Kafka. Most of them start Java's own code as a peer, a client or an oracle.
//!
//! `cargo test-optimised --test java` needs a JDK (17 or newer) and Maven, and downloads everything else.

mod admin_load;
mod adoption;
mod advice;
mod all_java;
mod broker_quirks;
mod broker_scenarios;
mod clients;
mod committed_log;
mod config;
mod conformance;
mod crash;
mod dead_brokers;
mod differential;
mod directories;
mod drain_and_rebalance;
mod dynamic_quorum;
mod failover_under_load;
mod hosts;
mod inspection_commands;
mod java_hosts;
mod kerberos;
mod late_pre_vote;
mod launcher;
mod live_quorum;
mod logs;
mod lost_disks;
mod lost_majority;
mod lost_messages;
mod manual;
mod mixed_quorum;
mod monitors;
mod oracle;
mod random_migrations;
mod recorded_answers;
mod releases;
mod sasl;
mod security;
mod status;
mod storage_tool;
mod stuck_coordinator;
mod tls;
mod tool_runner;
mod tools;
mod tutorial;
mod verifying_client;
mod zookeeper;

use testing::{client, cluster, helpers, kafka, load, metadata_log, process, requests};

#[test]
fn the_jars_of_the_release_are_complete() {
    let classpath = kafka::classpath(kafka::RELEASE);
    let output = kafka::run("java", &["-cp", &classpath, "kafka.Kafka", "--version"]);
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(
        printed.contains(kafka::RELEASE),
        "kafka.Kafka --version printed: {printed}"
    );
}
