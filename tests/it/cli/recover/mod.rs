//! `kraftd recover` with three controllers, of which two lose their disks. [`copies`] has restored and cloned
//! directories, and [`advice`] follows what kraftd advises in random bad states.

mod advice;
mod copies;
mod histories;
mod listings;
pub mod quorum;

use std::fs;

use self::quorum::{Quorum, copy};
use crate::cli::home::{text, wait_until};

#[test]
fn static_voters_recover_from_one_log() {
    let mut quorum = Quorum::start(false);
    quorum.assert_refused(0, &["--accept-loss-from=1"], "Node 1 is running on");
    quorum.kill_all();
    let other = quorum.data(1).display().to_string();
    let whole = "No recovery is needed: enough voters have intact logs to elect a leader (1 and 2)";
    let report = text(&quorum.kraftd(&["recover"], 0, &[&other]).stdout);
    assert!(report.contains(whole), "{report}");
    quorum.lose_disk(1);
    quorum.lose_disk(2);
    quorum.start_node(2);
    wait_until("the other controller", || {
        let report = quorum.kraftd(&["recover"], 0, &[]);
        text(&report.stdout).contains("Other controllers are running: 3")
    });
    quorum.kill_all();
    quorum.assert_refused(0, &["--accept-loss-from=1"], "The best log ends at offset ");

    let partition = quorum.data(0).join("orders-0");
    fs::create_dir(&partition).expect("creates");
    fs::write(partition.join("00000000000000000000.log"), "").expect("writes");
    let reason = "orders-0 belongs to a Java broker";
    quorum.assert_refused(0, &["--accept-loss-from=1"], reason);
    fs::remove_dir_all(partition).expect("deletes");

    let next = quorum.recover(0, &[]);
    assert!(
        next.contains("copy this log to 1 more of these voters: 2 and 3"),
        "{next}"
    );
    let copied = quorum.cluster.folder().join("copied");
    copy(&quorum.data(0).join("__cluster_metadata-0"), &copied);
    let next = quorum.recover(1, &[&copied.display().to_string()[..]]);
    assert!(
        next.contains("\n1. Start the controllers that have the log"),
        "{next}"
    );
    quorum.start_node(0);
    quorum.start_node(1);
    wait_until("a leader", || quorum.is_leading(0));
    quorum.start_node(2);
    wait_until("the copy of the third voter", || quorum.has_value(2));
    wait_until("a write", || quorum.write());
}

#[test]
fn a_voter_in_the_log_recovers_as_the_only_voter() {
    let mut quorum = Quorum::start(true);
    quorum.kill_all();
    quorum.lose_disk(1);
    quorum.lose_disk(2);
    let next = quorum.recover(0, &[]);
    assert!(next.contains("It is now the only voter"), "{next}");
    quorum.start_node(0);
    wait_until("a leader", || quorum.is_leading(0));
    assert!(quorum.has_value(0));
    // It joins by itself, because of its configuration.
    quorum.start_node(1);
    wait_until("two voters", || {
        let status = quorum.kraftd(&["status"], 0, &["--timeout", "1s"]);
        text(&status.stdout).contains("2 of 2 voters available")
    });
    assert!(quorum.has_value(1));
}
