//! What operators do to the file and the directories of a node that has run on kraftd from its beginning.

use std::{fs, os::unix::fs::symlink};

use kraftd::log::{lost_majority::Survivor, meta_properties};
use testing::limit::WaitInTime;

use super::{CombinedNode, FILE};
use crate::cli::home::{CLUSTER_ID, START, text};

const OTHER_CLUSTER: &str = "q1Sh-9_ISia_zwGINzRvyQ";
const BROKER_ONLY: &str = "process.roles=broker\nlisteners=PLAINTEXT://localhost:0\ncontroller.quorum.voters=1@localhost:1\n";

impl CombinedNode {
    /// Returns a node that has run once, and has a partition.
    fn used(id: usize) -> CombinedNode {
        let combined = CombinedNode::formatted(id);
        combined.start_and_stop(combined.command(&[START, FILE], Some(&combined.kafka("4.3.1"))));
        let partition = combined.home().join("data/broker/orders-0");
        fs::create_dir(&partition).expect("creates");
        fs::write(partition.join("00000000000000000000.log"), "").expect("writes");
        combined
    }

    fn runs_until(&self, line: &str) -> String {
        let mut running = self.start();
        self.wait_for(line);
        assert!(
            self.typed(&["bin/kraftd", "stop", FILE], None)
                .status
                .success()
        );
        assert!(running.wait_in_time().expect("ends").success());
        self.log()
    }

    /// Returns whether a format has succeeded, and its output.
    fn format_with(&self, options: &[&str]) -> (bool, String) {
        let output = self.typed(
            &[&["bin/kafka-storage.sh", "format", "-c", FILE], options].concat(),
            None,
        );
        (
            output.status.success(),
            text(&output.stdout) + &text(&output.stderr),
        )
    }

    fn epoch(&self) -> i32 {
        Survivor::read(&self.home().join("data"))
            .expect("a log")
            .epoch
            .0
    }
}

#[test]
fn either_role_runs_alone_as_it_did_before() {
    let combined = CombinedNode::used(7_410);
    combined.write(&format!(
        "process.roles=controller\nlisteners=CONTROLLER://localhost:{}\n",
        combined.port
    ));
    combined.runs_until("Becoming the active controller");
    assert_eq!(combined.epoch(), 2);

    combined.write(BROKER_ONLY);
    let log = combined.runs_until(&combined.hello());
    let lines = format!(
        "set node.id={} and log.dirs={}/data/broker in",
        combined.id + 100,
        combined.home().display()
    );
    assert!(log.contains(&lines) && combined.epoch() == 2, "{log}");

    combined.write("");
    combined.runs_until(&combined.hello());
    assert_eq!(combined.epoch(), 3);
}

#[test]
fn a_copy_of_the_file_starts_a_plain_broker() {
    let combined = CombinedNode::new(7_411);
    combined.write(BROKER_ONLY);
    let combined = combined.format();
    combined.runs_until(&format!("broker {} of", combined.id));
    assert!(!combined.home().join("data/broker").exists());
}

#[test]
fn a_node_with_partitions_founds_no_empty_cluster() {
    let combined = CombinedNode::used(7_412);
    let log = combined.home().join("data/__cluster_metadata-0");
    fs::remove_dir_all(&log).expect("deletes");
    let only_controller = format!(
        "process.roles=controller\nlisteners=CONTROLLER://localhost:{}\n",
        combined.port
    );
    for lines in ["", &only_controller] {
        combined.write(lines);
        for words in [&[START, FILE][..], &[START, "-daemon", FILE]] {
            let output = combined.typed(words, Some(&combined.kafka("4.3.1")));
            let said = text(&output.stderr);
            assert!(
                said.contains("would found an empty cluster") && !output.status.success(),
                "{said}"
            );
        }
    }
    assert!(!log.exists());
}

/// These are the usual answers to "Invalid cluster.id".
#[test]
fn the_node_keeps_its_log_if_meta_properties_is_replaced_or_edited() {
    let combined = CombinedNode::used(7_413);
    let (data, hello) = (
        combined.home().join("data"),
        format!("broker {} of", combined.id + 100),
    );
    let read = || {
        meta_properties::read(&data)
            .expect("reads")
            .expect("a file")
    };
    let before = read();
    fs::remove_file(meta_properties::path(&data)).expect("deletes");
    let (is_done, said) = combined.format_with(&["-t", OTHER_CLUSTER]);
    assert!(is_done && said.contains("which stays as it is"), "{said}");
    assert_eq!(read().directory_id, before.directory_id);
    combined.runs_until(&format!("{hello} {OTHER_CLUSTER}"));

    meta_properties::write(&data, &before).expect("writes");
    combined.runs_until(&format!("{hello} {CLUSTER_ID}"));
    assert_eq!(combined.epoch(), 3);
}

#[test]
fn a_copy_of_the_directory_does_not_run_as_its_original() {
    let combined = CombinedNode::used(7_416);
    combined.write(&format!("{BROKER_ONLY}node.id=7\n"));
    fs::remove_file(combined.home().join("data/meta.properties")).expect("deletes");
    let (is_done, said) = combined.format_with(&["-t", CLUSTER_ID]);
    assert!(
        !is_done && said.contains(&format!("is that of node {}", combined.id)),
        "{said}"
    );
}

#[test]
fn a_broker_may_list_a_directory_with_the_name_broker() {
    let combined = CombinedNode::new(7_417);
    let data = combined.home().join("data");
    combined.write(&format!(
        "{BROKER_ONLY}log.dirs={0}/broker\nmetadata.log.dir={0}\n",
        data.display()
    ));
    let combined = combined.format();
    combined.runs_until(&format!("broker {} of", combined.id));
}

#[test]
fn a_node_with_partitions_joins_no_empty_cluster() {
    let (combined, founder) = (CombinedNode::used(7_418), CombinedNode::formatted(7_419));
    let mut running = founder.foreground();
    fs::remove_dir_all(combined.home().join("data/__cluster_metadata-0")).expect("deletes");
    combined.write(&format!(
        "controller.quorum.voters=\ncontroller.quorum.bootstrap.servers=localhost:{}\n",
        founder.port
    ));
    let said = text(
        &combined
            .typed(&[START, FILE], Some(&combined.kafka("4.3.1")))
            .stderr,
    );
    assert!(
        said.contains(&format!("does not know broker {}", combined.id + 100)),
        "{said}"
    );
    assert!(founder.stop().status.success() && running.wait_in_time().expect("ends").success());
}

/// A broker of Kafka 4.1 or earlier may never reach a leader that is not among its bootstrap servers.
#[test]
fn the_broker_gets_the_voters_that_the_file_lacks() {
    let (combined, other) = (CombinedNode::new(7_471), CombinedNode::new(7_472));
    let [own, missing] = [&combined, &other].map(|it| format!("localhost:{}", it.port));
    let voters = format!(
        "--initial-controllers={}@{own}:AAAAAAAAAAAAAAAAAAACAA,{}@{missing}:AAAAAAAAAAAAAAAAAAADAA",
        combined.id, other.id
    );
    let servers = format!("controller.quorum.bootstrap.servers={own}");
    let running = [&combined, &other].map(|node| {
        node.write(&format!("controller.quorum.voters=\n{servers}\n"));
        let (is_done, said) = node.format_with(&["-t", CLUSTER_ID, &voters]);
        assert!(is_done, "{said}");
        (node, node.start())
    });
    let files = [&combined, &other].map(|node| {
        node.wait_for(&node.hello());
        fs::read_to_string(node.home().join("data/broker.properties")).expect("reads")
    });
    for (node, mut process) in running {
        assert!(node.stop().status.success());
        process.wait_in_time().expect("ends");
    }
    let changed =
        format!("\n# Was {own}: these controllers know the voters.\n{servers},{missing}\n");
    for file in files {
        assert!(file.contains(&changed), "{file}");
    }
}

/// Strimzi formats before each start, and names the release of its Kafka.
#[test]
fn a_later_release_stops_only_the_first_format() {
    let combined = CombinedNode::new(7_414);
    combined.write("a.key.of.kafka.9=true\n");
    for is_formatted in [false, true] {
        for later in [
            "-r=9.1-IV0",
            "--feature=teleport.version=1",
            "--feature=metadata.version=99",
        ] {
            let (is_done, said) = combined.format_with(&["-g", "-t", CLUSTER_ID, later]);
            assert_eq!(is_done, is_formatted, "{later}: {said}");
        }
        assert!(combined.format_with(&["-g", "-t", CLUSTER_ID]).0);
    }
    combined.start_and_stop(combined.command(&[START, FILE], Some(&combined.kafka("9.1.0"))));
}

#[test]
fn a_link_to_a_missing_disk_is_named() {
    let combined = CombinedNode::new(7_415);
    symlink("/missing/disk", combined.home().join("data")).expect("links");
    let cause = "/data is a link to /missing/disk, which does not exist. Mount that disk";
    let (is_done, said) = combined.format_with(&["-t", CLUSTER_ID]);
    assert!(!is_done && said.contains(cause), "{said}");
    let said = text(
        &combined
            .typed(&[START, FILE], Some(&combined.kafka("4.3.1")))
            .stderr,
    );
    assert!(
        said.contains(cause) && !said.contains("not formatted"),
        "{said}"
    );
}
