//! What `status` says about logs that do not belong to the quorum.

use std::fs;

use kraftd::protocol::{Epoch, Offset};
use serde_json::Value;
use testing::{client::Client, requests::fetch_request};

use super::quorum::Quorum;
use crate::cli::home::{CLUSTER_ID, text, wait_until};

impl Quorum {
    /// Waits until `status` on the first node says this, and returns its exit code.
    fn status_says(&self, words: &str) -> Option<i32> {
        let mut code = None;
        wait_until(words, || {
            let status = self.kraftd(&["status"], 0, &[]);
            code = status.status.code();
            text(&status.stdout).contains(words)
        });
        code
    }

    /// Starts a static voter with a file that lists only these voters. Its next start has the full list again.
    fn start_listing(&mut self, at: usize, voters: &[usize]) {
        let full = fs::read_to_string(self.file(at)).expect("reads");
        let voter = |at: &usize| format!("{}@localhost:{}", at + 1, self.ports[*at]);
        let list = Vec::from_iter(voters.iter().map(voter)).join(",");
        fs::write(
            self.file(at),
            format!("{full}controller.quorum.voters={list}\n"),
        )
        .expect("writes");
        self.start_node(at);
        wait_until("its start", || {
            self.log(at).contains("Kafka Server started")
        });
        fs::write(self.file(at), full).expect("writes");
    }

    fn start_alone(&mut self, at: usize) {
        self.start_listing(at, &[at]);
        wait_until("the only voter", || {
            self.log(at).contains("Becoming the active")
        });
    }
}

#[test]
fn a_voter_that_ran_alone_stops_and_the_others_go_on() {
    let mut quorum = Quorum::start(false);
    quorum.kill(2);
    quorum.lose_disk(2);
    for _ in 0..4 {
        quorum.start_alone(2);
        quorum.kill(2);
    }
    quorum.start_node(2);
    wait_until("its end", || quorum.has_exited(2));
    assert!(quorum.log(2).contains("has run as the only voter"));
    quorum.status_says("refuses node 3, whose log has another history");
    wait_until("a write", || quorum.write());

    quorum.lose_disk(2);
    quorum.start_node(2);
    assert_eq!(quorum.status_says("3 of 3 voters available"), Some(0));
    wait_until("its copy of the log", || quorum.has_value(2));
}

#[test]
fn status_fails_while_a_broker_has_a_newer_log() {
    let quorum = Quorum::start(false);
    let fetch_from = |offset| {
        let status = quorum.kraftd(&["status", "--json"], 0, &[]);
        let status: Value = serde_json::from_slice(&status.stdout).expect("JSON");
        let epoch = Epoch(status["node"]["epoch"].as_i64().expect("an epoch") as i32);
        for port in quorum.ports {
            let mut client = Client::connect(port).expect("connects");
            let fetch = fetch_request(CLUSTER_ID, epoch, Offset(offset), epoch);
            client.call(17, fetch).expect("a response");
        }
    };
    wait_until("the refusal", || {
        fetch_from(5000);
        let status = quorum.kraftd(&["status"], 0, &[]);
        let says = |words| text(&status.stdout).contains(words);
        status.status.code() == Some(1)
            && says("refuses node 9999")
            && says("Recover a lost majority")
    });
    wait_until("the end of the refusal", || {
        fetch_from(0);
        quorum.is_leading(0)
    });
}

#[test]
fn status_names_each_leader_of_a_cluster_id() {
    let mut quorum = Quorum::start(true);
    quorum.kill_all();
    for at in 0..3 {
        fs::remove_dir_all(quorum.data(at)).expect("deletes");
        quorum.format(at, &["--standalone"]);
        quorum.start_node(at);
        wait_until("a founder", || quorum.is_leading(at));
        quorum.kill(at);
    }
    (0..3).for_each(|at| quorum.start_node(at));
    let [one, two, three] = quorum.ports;
    let leaders = format!(
        "Their leaders are nodes 1 (localhost:{one}), 2 (localhost:{two}) and 3 (localhost:{three})"
    );
    assert_eq!(quorum.status_says(&leaders), Some(1));
}

#[test]
fn status_names_the_order_in_which_the_only_voter_gets_others() {
    let mut quorum = Quorum::start(false);
    quorum.kill_all();
    quorum.start_alone(0);
    quorum.kill(0);
    (1..3).for_each(|at| quorum.lose_disk(at));
    quorum.start_node(0);
    quorum.status_says("Node 1, kraftd");
    (1..3).for_each(|at| quorum.start_node(at));
    assert_eq!(quorum.status_says("#voters-added-too-early"), Some(1));

    quorum.kill_all();
    quorum.start_alone(0);
    for new in 1..3 {
        let voters = Vec::from_iter(0..=new);
        quorum.start_listing(new, &voters);
        wait_until("its copy of the log", || {
            quorum.log(new).contains("this voter votes again")
        });
        for old in 0..new {
            quorum.kill(old);
            quorum.start_listing(old, &voters);
            wait_until("a write", || quorum.write_value("1"));
        }
    }
    assert!((0..3).all(|at| quorum.has_value(at)));
}

#[test]
fn voters_that_recover_from_a_log_without_an_id_refuse_the_discarded_history() {
    let mut quorum = Quorum::start(false);
    let backup = quorum.cluster.folder().join("backup").display().to_string();
    let saved = quorum.kraftd(&["backup", &backup, "-c"], 0, &[]);
    assert!(saved.status.success(), "{saved:?}");
    quorum.kill_all();
    (0..3).for_each(|at| quorum.lose_disk(at));
    (0..3).for_each(|at| quorum.start_node(at));
    wait_until("a new quorum", || {
        quorum.write_value("4242") && quorum.records(2).contains("4242")
    });
    quorum.kill_all();
    for at in 0..2 {
        quorum.lose_disk(at);
        quorum.recover(at, &[&backup]);
    }
    (0..3).for_each(|at| quorum.start_node(at));
    wait_until("the end of the third voter", || quorum.has_exited(2));
    assert!(quorum.log(2).contains("has another history"));
    wait_until("a write", || quorum.write());
}
