//! `kraftd history`, and the lines in which a controller logs changes.

use std::{fs, process::Output, thread, time::Duration};

use serde_json::json;
use testing::{
    cluster::{Cluster, ELECTION_TIMEOUT},
    requests,
};

use crate::cli::{
    home::{text, wait_until},
    inspect::{create, fields, local, remote, send, set_retention, start},
};

const STOP_TIMEOUT: Duration = Duration::from_secs(30);

#[test]
fn the_history_of_a_controller_outlasts_its_log_and_its_process() {
    let (mut cluster, _) = start(
        1,
        &[
            "metadata.log.max.record.bytes.between.snapshots=200",
            "metadata.max.retention.bytes=1",
        ],
    );
    create(&cluster, "orders", &[&[101]], "1");
    set_retention(&cluster, "orders", "1000");
    let line = "User:ANONYMOUS from 127.0.0.1: retention.ms of topic orders was set to 1000";
    wait_until(line, || cluster.controllers[0].log_text().contains(line));
    // The stop must not lose the last change, and the replay after the start must not repeat one.
    set_retention(&cluster, "orders", "2000");
    cluster.controllers[0].stop(STOP_TIMEOUT);
    cluster.controllers[0].start();
    send(&cluster, 5, &requests::delete_by_name(&["orders"]));
    let history = |run: fn(&Cluster, &str) -> Output| {
        let output = run(&cluster, "history --json --topic orders --since 1h");
        fields(&output, "changes", &["kind", "setting", "author"])
    };
    let author = json!({"user": "User:ANONYMOUS", "address": "127.0.0.1"});
    let setting = |old: Option<&str>, new| json!({"key": "retention.ms", "old": old, "new": new});
    let expected = json!([
        ["topicCreated", null, author],
        ["setting", setting(None, "1000"), author],
        ["setting", setting(Some("1000"), "2000"), author],
        ["topicDeleted", null, author],
    ]);
    wait_until("the deletion", || {
        history(local).to_string().contains("topicDeleted")
    });
    assert_eq!(history(local), expected);
    wait_until("the creation has left the log", || {
        !history(remote).to_string().contains("topicCreated")
    });
}

#[test]
fn the_history_by_address_begins_before_the_newest_snapshot() {
    // With this limit, the log begins at 0 at first, and at a snapshot after the large requests.
    let (mut cluster, _) = start(
        1,
        &[
            "metadata.log.max.record.bytes.between.snapshots=200",
            "metadata.max.retention.bytes=200000",
        ],
    );
    for name in ["first", "second"] {
        create(&cluster, name, &[&[101]], "1");
        for round in 0..3 {
            cluster.controllers[0].stop(STOP_TIMEOUT);
            cluster.controllers[0].start();
            set_retention(&cluster, name, &round.to_string());
            cluster.write("padding", &"x".repeat(300));
        }
        let kinds = fields(
            &remote(&cluster, &format!("history --json --topic {name}")),
            "changes",
            &["kind"],
        );
        assert_eq!(
            kinds,
            json!([["topicCreated"], ["setting"], ["setting"], ["setting"]])
        );
        for letter in "abcdefghij".chars() {
            cluster.write("padding", &letter.to_string().repeat(30_000));
        }
        cluster.write("padding", "");
        // Otherwise the next topic could share a part of the log with these requests, and would be deleted with them.
        wait_for_snapshot(&cluster);
    }
    wait_until("the first topic has left the log", || {
        let said = remote(&cluster, "history --topic first");
        said.stdout.is_empty() && said.status.success()
    });
}

/// With these limits, the leader deletes its oldest snapshot many times a second.
#[test]
fn the_history_by_address_stays_long_while_the_leader_deletes_snapshots() {
    let limits = [
        "metadata.log.max.record.bytes.between.snapshots=200",
        "metadata.max.retention.bytes=100000",
    ];
    let (cluster, _) = start(1, &limits);
    let write = |number: usize| {
        cluster.write("padding", &format!("{number:0200}"));
        // If snapshots were far apart, one deletion could rightly take most of the log.
        if number.is_multiple_of(50) {
            wait_for_snapshot(&cluster);
        }
    };
    (0..400).for_each(write);

    thread::scope(|scope| {
        let writer = scope.spawn(|| (400..1_400).for_each(write));
        while !writer.is_finished() {
            let said = remote(&cluster, "history");
            // A snapshot that is deleted during its download is an error, which says to try again.
            let changes = text(&said.stdout).lines().count();
            assert!(changes > 20 || !said.status.success(), "{said:?}");
        }
    });
}

/// Waits until a snapshot has all that is committed now. The controller writes snapshots in the background.
fn wait_for_snapshot(cluster: &Cluster) {
    let committed = cluster.wait_for_leader(ELECTION_TIMEOUT).high_watermark;
    // The name of a snapshot begins with its end offset.
    let wanted = format!("{:020}", committed.0);
    wait_until("a snapshot", || {
        let files = fs::read_dir(cluster.controllers[0].metadata_folder()).expect("the folder");
        let mut names = files
            .flatten()
            .map(|it| it.file_name().display().to_string());
        names.any(|name| name.ends_with(".checkpoint") && name >= wanted)
    });
}

#[test]
fn a_large_request_is_summed_up_and_text_is_escaped() {
    let (cluster, _) = start(1, &[]);
    let topics = (0..50).map(|number| requests::topic(&format!("t{number}"), 1, 1));
    send(&cluster, 7, &requests::create(topics.collect(), false));
    send(
        &cluster,
        1,
        &requests::quota(
            &[("user", Some("a\nERROR b"))],
            &[("producer_byte_rate", Some(9.0))],
            false,
        ),
    );
    let line = r#"quota producer_byte_rate of user "a\nERROR b" was set to 9"#;
    wait_until(line, || cluster.controllers[0].log_text().contains(line));
    let log = cluster.controllers[0].log_text();
    assert_eq!(
        log.matches("was created with 1 partition").count(),
        20,
        "{log}"
    );
    assert!(
        log.contains("the same request made 30 more changes"),
        "{log}"
    );
}
