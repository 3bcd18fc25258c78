//! Clusters of Java nodes with both roles, as a tutorial sets them up, move to kraftd and back with all that they hold.

use std::{collections::BTreeSet, fs, process::Command, time::Instant};

use testing::needs;

use super::{
    cluster::shared_turn,
    hosts::TIMEOUT,
    java_hosts::{DATA, FILE, FIRST_VOTERS, JavaHosts, KRAFTD},
    kafka,
    process::{Process, run_to_end, tail, wait_for},
    tutorial::HOSTS,
};

#[test]
fn static_voters_of_kafka_3_9_are_adopted_and_given_back() {
    needs!(Namespaces);
    let _turn = shared_turn();
    let site = JavaHosts::start("3.9.2", &HOSTS, "");
    site.visit(&["java"]);
    let segments = site.segments();
    let refused = site.fails(HOSTS[0], &format!("{KRAFTD} check {FILE}"));
    assert!(
        refused.contains("Stop all nodes with both roles, and run `kraftd adopt"),
        "{refused}"
    );
    let refused = site.fails(HOSTS[0], &format!("{KRAFTD} adopt {FILE}"));
    assert!(refused.contains("Node 2 is running"), "{refused}");

    let began = Instant::now();
    let said = site.cluster("adopt");
    println!("{said}without service for at most {:?}", began.elapsed());
    assert!(
        said.contains("controller.quorum.voters=102@hadoop102:9093,103@"),
        "{said}"
    );
    site.visit(&["java", "kraftd"]);
    assert!(
        site.segments().is_superset(&segments),
        "a partition was copied"
    );
    site.hosts.ssh(
        HOSTS[0],
        &format!("{KRAFTD} check {FILE} && {KRAFTD} status --timeout 5s {FILE}"),
    );
    site.cluster("adopt");

    site.cluster("stop");
    let refused = site.fails(
        HOSTS[0],
        &format!("/opt/module/kafka/bin/kafka-server-start.sh {FILE}"),
    );
    assert!(refused.contains("__cluster_metadata-0"), "{refused}");
    site.cluster("start");
    site.cluster("stop");
    for host in HOSTS {
        site.undo(host);
    }
    site.start_java(&HOSTS);
    site.visit(&["java", "kraftd", "returned"]);
    assert!(
        site.segments().is_superset(&segments),
        "a partition was copied"
    );
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn voters_in_the_log_are_adopted_and_given_back_while_messages_flow() {
    needs!(Namespaces);
    let _turn = shared_turn();
    let site = JavaHosts::start(
        kafka::RELEASE,
        &HOSTS,
        &format!("--initial-controllers {FIRST_VOTERS}"),
    );
    site.visit(&["java"]);
    let segments = site.segments();
    let folder = site.hosts.opt(HOSTS[0]);
    let (end, log) = (folder.join("end"), folder.join("flow.log"));
    let mut flow = Process::start(
        "the producer",
        site.witness(&["flow", &end.to_string_lossy()]),
        &log,
    );
    wait_for("the first message", TIMEOUT, || {
        match tail(&log).contains("flowing") {
            true => Ok(()),
            false => Err(tail(&log)),
        }
    });

    let began = Instant::now();
    let said = site.cluster("adopt");
    println!("{said}took {:?}", began.elapsed());
    for (old, new) in [(2, 102), (3, 103), (4, 104)] {
        assert!(
            said.contains(&format!("Removed voter {old}."))
                && said.contains(&format!("Added voter {new}.")),
            "{said}"
        );
    }
    site.visit(&["java", "kraftd"]);
    for host in HOSTS {
        wait_for("a cluster that can spare a node", TIMEOUT, || {
            let checked = site
                .hosts
                .typed(host, &format!("{KRAFTD} adopt --undo --check {FILE}"));
            checked
                .status
                .success()
                .then_some(())
                .ok_or(format!("{checked:?}"))
        });
        site.hosts.ssh(host, &format!("{KRAFTD} stop --wait 300"));
        site.undo(host);
        site.start_java(&[host]);
    }
    site.visit(&["java", "kraftd", "returned"]);
    fs::write(end, "").expect("writes");
    assert!(flow.wait_for_end(TIMEOUT).success(), "{}", tail(&log));
    let output = fs::read_to_string(log).expect("reads");
    println!(
        "{}",
        output
            .lines()
            .find(|line| line.contains("were read"))
            .expect("a verdict")
    );
    assert!(
        site.segments().is_superset(&segments),
        "a partition was copied"
    );
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_new_disk_joins_adopted_voters_in_the_log() {
    needs!(Namespaces);
    let _turn = shared_turn();
    let site = JavaHosts::start(
        kafka::RELEASE,
        &HOSTS,
        &format!("--initial-controllers {FIRST_VOTERS}"),
    );
    site.visit(&["java"]);
    site.cluster("adopt");
    site.cluster("stop");
    site.hosts.ssh(HOSTS[0], &format!("rm -r {DATA}"));
    let said = site.cluster("start --new-disk hadoop102");
    assert!(
        said.contains("Removed voter 102.") && said.contains("Added voter 102."),
        "{said}"
    );
    site.visit(&["java", "kraftd"]);
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn the_only_voter_in_a_log_is_adopted_and_given_back() {
    needs!(Namespaces);
    let _turn = shared_turn();
    let site = JavaHosts::start(kafka::RELEASE, &HOSTS[..1], "--standalone");
    site.visit(&["java"]);
    println!("{}", site.cluster("adopt"));
    site.visit(&["java", "kraftd"]);
    site.cluster("stop");
    site.undo(HOSTS[0]);
    site.start_java(site.names);
    site.visit(&["java", "kraftd", "returned"]);
}

impl JavaHosts {
    pub fn witness(&self, words: &[&str]) -> Command {
        let mut command = self.application("Witness");
        command.arg(self.names.len().to_string()).args(words);
        command
    }

    /// Adds the last of these topics, and checks that all of them have their messages, their committed offsets and
    /// their ACL.
    #[track_caller]
    pub fn visit(&self, topics: &[&str]) {
        let found = run_to_end(
            "Witness",
            self.witness(&["visit", topics[topics.len() - 1]]),
        );
        let expected = topics
            .iter()
            .map(|topic| format!("{topic}: 300 messages, 300 committed, 1 ACL\n"));
        assert_eq!(found, expected.collect::<String>());
        print!("{found}");
    }

    /// Returns the inode and the name of each segment of the first topic.
    fn segments(&self) -> BTreeSet<String> {
        let list = |host: &&str| self.hosts.ssh(host, &format!("ls -i {DATA}/java-?/*.log"));
        self.names.iter().map(list).collect()
    }

    #[track_caller]
    fn fails(&self, host: &str, line: &str) -> String {
        let output = self.hosts.typed(host, &format!("{line} 2>&1"));
        let said = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(!output.status.success(), "{line}: {said}");
        said
    }

    #[track_caller]
    fn undo(&self, host: &str) {
        let said = self
            .hosts
            .ssh(host, &format!("{KRAFTD} adopt --undo {FILE}"));
        assert!(said.contains("Gave node"), "{said}");
        print!("{said}");
    }
}
