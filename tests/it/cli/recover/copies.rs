//! Directories that were restored from a backup, copied for a test, or started at new addresses.

use std::fs;

use super::quorum::{Quorum, VALUE, copy};
use crate::{
    cli::home::{free_ports, text, wait_until},
    mistakes::site::OTHER_CLUSTER,
};

/// The least number of producer ids that a recovery skips.
const SKIPPED_IDS: i64 = 1_000_000_000;

impl Quorum {
    /// Gives a node another port in these files.
    fn move_node(&mut self, at: usize, files: &[usize]) {
        let [port] = free_ports();
        for file in files.iter().map(|at| self.file(*at)) {
            let old = fs::read_to_string(&file).expect("reads");
            let new = old.replace(&format!(":{}", self.ports[at]), &format!(":{port}"));
            fs::write(file, new).expect("writes");
        }
        self.ports[at] = port;
    }
}

#[test]
fn all_voters_start_at_new_addresses() {
    let mut quorum = Quorum::start(true);
    quorum.kill_all();
    (0..3).for_each(|at| quorum.move_node(at, &[0, 1, 2]));
    (0..3).for_each(|at| quorum.start_node(at));
    wait_until("three voters at their new addresses", || {
        text(&quorum.kraftd(&["status"], 0, &[]).stdout).contains("3 of 3 voters available")
    });
    wait_until("a write", || quorum.write());
}

#[test]
fn a_copy_of_a_running_voter_stops_until_it_is_a_cluster_of_its_own() {
    let mut original = Quorum::start(true);
    let mut clone = Quorum::start(true);
    clone.kill_all();
    original.kill(1);
    fs::remove_dir_all(clone.data(1)).expect("deletes");
    copy(&original.data(1), &clone.data(1));
    original.start_node(1);
    wait_until("the original", || original.is_leading(1));

    clone.start_node(1);
    wait_until("the end of the copy", || clone.has_exited(1));
    let log = clone.log(1);
    assert!(
        log.contains("this directory is a copy: voter 2 runs at"),
        "{log}"
    );
    assert!(
        original
            .log(1)
            .contains("a copy of this node's directory was started")
    );

    clone.recover(1, &["--cluster-id", OTHER_CLUSTER]);
    clone.start_node(1);
    wait_until("a write to the copy", || clone.write_value("4242424242"));
    let status = text(&clone.kraftd(&["status"], 1, &[]).stdout);
    assert!(
        status.contains(OTHER_CLUSTER) && status.contains("1 of 1 voter"),
        "{status}"
    );
    assert!(clone.has_value(1) && !original.records(0).contains("4242424242"));
}

#[test]
fn a_new_name_for_the_same_node_is_no_copy() {
    let mut quorum = Quorum::start(true);
    quorum.kill(1);
    let old = fs::read_to_string(quorum.file(1)).expect("reads");
    let address = format!("127.0.0.1:{}", quorum.ports[1]);
    let new = format!("{old}advertised.listeners=CONTROLLER://{address}\n");
    fs::write(quorum.file(1), new).expect("writes");
    quorum.start_node(1);
    wait_until("the new name in the log", || {
        text(&quorum.kraftd(&["status"], 0, &[]).stdout).contains(&address)
    });
    assert!(!quorum.has_exited(1), "{}", quorum.log(1));
}

#[test]
fn whole_logs_from_a_backup_are_recovered() {
    let mut quorum = Quorum::start(false);
    quorum.kill_all();
    let [one, two, three] = [0, 1, 2].map(|at| quorum.data(at).display().to_string());
    let next = quorum.recover(0, &[&two, &three]);
    assert!(
        next.contains("copy this log to 1 more of these voters: 2 and 3"),
        "{next}"
    );
    quorum.recover(1, &[&one]);
    (0..3).for_each(|at| quorum.start_node(at));
    wait_until("the skipped producer ids", || {
        quorum.next_producer_id(2) >= SKIPPED_IDS
    });
    assert!(quorum.records(2).contains(VALUE));
}

#[test]
fn a_static_quorum_without_its_list_of_voters_says_so() {
    let mut quorum = Quorum::start(false);
    quorum.kill_all();
    let old = fs::read_to_string(quorum.file(0)).expect("reads");
    let lines = old.lines().filter(|line| !line.contains("quorum.voters"));
    let servers = format!(
        "controller.quorum.bootstrap.servers=localhost:{}",
        quorum.ports[0]
    );
    fs::write(
        quorum.file(0),
        lines.chain([&servers[..]]).collect::<Vec<_>>().join("\n"),
    )
    .expect("writes");
    quorum.start_node(0);
    let mut status = String::new();
    wait_until("the cause", || {
        status = text(&quorum.kraftd(&["status"], 0, &[]).stdout);
        status.contains("its log has kraft.version 0")
    });
    assert!(
        !status.contains("kraft.version 1") && !status.contains("format"),
        "{status}"
    );
    assert!(quorum.log(0).contains("set controller.quorum.voters again"));
}

#[test]
fn status_names_lists_of_voters_that_differ() {
    let quorum = Quorum::start(false);
    let old = fs::read_to_string(quorum.file(0)).expect("reads");
    let new = old.replace("voters=", "voters=4@localhost:1,");
    fs::write(quorum.file(0), new).expect("writes");
    wait_until("the finding", || {
        text(&quorum.kraftd(&["status"], 0, &[]).stdout).contains("The voters differ: leader ")
    });
}

#[test]
fn an_old_cluster_is_backed_up_and_its_recovery_warns_of_old_brokers() {
    let mut quorum = Quorum::start(false);
    quorum.kill_all();
    let report =
        |quorum: &Quorum, copies: &[&str]| text(&quorum.kraftd(&["recover"], 0, copies).stdout);
    assert!(!report(&quorum, &[]).contains("DELETE"));
    for at in 0..3 {
        fs::remove_dir_all(quorum.data(at)).expect("deletes");
        quorum.format(at, &["--release-version", "3.3"]);
    }
    (0..3).for_each(|at| quorum.start_node(at));
    wait_until("a write", || quorum.write());
    let backup = quorum.cluster.folder().join("backup").display().to_string();
    let saved = quorum.kraftd(&["backup", &backup, "-c"], 0, &[]);
    assert!(saved.status.success(), "{saved:?}");
    quorum.kill_all();
    quorum.lose_disk(0);
    assert!(report(&quorum, &[&backup]).contains("brokers up to Kafka 3.7.0 DELETE"));
    quorum.recover(0, &[&backup]);
    assert!(quorum.has_value(0));
}
