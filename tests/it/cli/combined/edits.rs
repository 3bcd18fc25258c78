//! What operators do to the file and the directories of a node that has run on kraftd from its beginning.

use std::{fs, os::unix::fs::symlink};

use kraftd::log::{lost_majority::Survivor, meta_properties};
use testing::{isolate, limit::WaitInTime};

use super::{FILE, Site};
use crate::cli::home::{CLUSTER_ID, START, text};

const OTHER_CLUSTER: &str = "q1Sh-9_ISia_zwGINzRvyQ";
const BROKER_ONLY: &str = "process.roles=broker\nlisteners=PLAINTEXT://localhost:0\ncontroller.quorum.voters=1@localhost:1\n";

impl Site {
    /// Returns a node that has run once, and has a partition.
    fn used(id: usize) -> Site {
        let site = Site::formatted(id);
        site.start_and_stop(site.command(&[START, FILE], Some(&site.kafka("4.3.1"))));
        let partition = site.home().join("data/broker/orders-0");
        fs::create_dir(&partition).expect("creates");
        fs::write(partition.join("00000000000000000000.log"), "").expect("writes");
        site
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
    isolate!();
    let site = Site::used(7_410);
    site.write(&format!(
        "process.roles=controller\nlisteners=CONTROLLER://localhost:{}\n",
        site.port
    ));
    site.runs_until("Becoming the active controller");
    assert_eq!(site.epoch(), 2);

    site.write(BROKER_ONLY);
    let log = site.runs_until(&site.hello());
    let lines = format!(
        "set node.id={} and log.dirs={}/data/broker in",
        site.id + 100,
        site.home().display()
    );
    assert!(log.contains(&lines) && site.epoch() == 2, "{log}");

    site.write("");
    site.runs_until(&site.hello());
    assert_eq!(site.epoch(), 3);
}

#[test]
fn a_copy_of_the_file_starts_a_plain_broker() {
    isolate!();
    let site = Site::new(7_411);
    site.write(BROKER_ONLY);
    let site = site.format();
    site.runs_until(&format!("broker {} of", site.id));
    assert!(!site.home().join("data/broker").exists());
}

#[test]
fn a_node_with_partitions_founds_no_empty_cluster() {
    isolate!();
    let site = Site::used(7_412);
    let log = site.home().join("data/__cluster_metadata-0");
    fs::remove_dir_all(&log).expect("deletes");
    let only_controller = format!(
        "process.roles=controller\nlisteners=CONTROLLER://localhost:{}\n",
        site.port
    );
    for lines in ["", &only_controller] {
        site.write(lines);
        for words in [&[START, FILE][..], &[START, "-daemon", FILE]] {
            let output = site.typed(words, Some(&site.kafka("4.3.1")));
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
    isolate!();
    let site = Site::used(7_413);
    let (data, hello) = (
        site.home().join("data"),
        format!("broker {} of", site.id + 100),
    );
    let read = || {
        meta_properties::read(&data)
            .expect("reads")
            .expect("a file")
    };
    let before = read();
    fs::remove_file(meta_properties::path(&data)).expect("deletes");
    let (is_done, said) = site.format_with(&["-t", OTHER_CLUSTER]);
    assert!(is_done && said.contains("which stays as it is"), "{said}");
    assert_eq!(read().directory_id, before.directory_id);
    site.runs_until(&format!("{hello} {OTHER_CLUSTER}"));

    meta_properties::write(&data, &before).expect("writes");
    site.runs_until(&format!("{hello} {CLUSTER_ID}"));
    assert_eq!(site.epoch(), 3);
}

#[test]
fn a_copy_of_the_directory_does_not_run_as_its_original() {
    isolate!();
    let site = Site::used(7_416);
    site.write(&format!("{BROKER_ONLY}node.id=7\n"));
    fs::remove_file(site.home().join("data/meta.properties")).expect("deletes");
    let (is_done, said) = site.format_with(&["-t", CLUSTER_ID]);
    assert!(
        !is_done && said.contains(&format!("is that of node {}", site.id)),
        "{said}"
    );
}

#[test]
fn a_broker_may_list_a_directory_with_the_name_broker() {
    isolate!();
    let site = Site::new(7_417);
    let data = site.home().join("data");
    site.write(&format!(
        "{BROKER_ONLY}log.dirs={0}/broker\nmetadata.log.dir={0}\n",
        data.display()
    ));
    let site = site.format();
    site.runs_until(&format!("broker {} of", site.id));
}

#[test]
fn a_node_with_partitions_joins_no_empty_cluster() {
    isolate!();
    let (site, founder) = (Site::used(7_418), Site::formatted(7_419));
    let mut running = founder.foreground();
    fs::remove_dir_all(site.home().join("data/__cluster_metadata-0")).expect("deletes");
    site.write(&format!(
        "controller.quorum.voters=\ncontroller.quorum.bootstrap.servers=localhost:{}\n",
        founder.port
    ));
    let said = text(
        &site
            .typed(&[START, FILE], Some(&site.kafka("4.3.1")))
            .stderr,
    );
    assert!(
        said.contains(&format!("does not know broker {}", site.id + 100)),
        "{said}"
    );
    assert!(founder.stop().status.success() && running.wait_in_time().expect("ends").success());
}

/// Strimzi formats before each start, and names the release of its Kafka.
#[test]
fn a_later_release_stops_only_the_first_format() {
    isolate!();
    let site = Site::new(7_414);
    site.write("a.key.of.kafka.9=true\n");
    for is_formatted in [false, true] {
        for later in [
            "-r=9.1-IV0",
            "--feature=teleport.version=1",
            "--feature=metadata.version=99",
        ] {
            let (is_done, said) = site.format_with(&["-g", "-t", CLUSTER_ID, later]);
            assert_eq!(is_done, is_formatted, "{later}: {said}");
        }
        assert!(site.format_with(&["-g", "-t", CLUSTER_ID]).0);
    }
    site.start_and_stop(site.command(&[START, FILE], Some(&site.kafka("9.1.0"))));
}

#[test]
fn a_link_to_a_missing_disk_is_named() {
    isolate!();
    let site = Site::new(7_415);
    symlink("/missing/disk", site.home().join("data")).expect("links");
    let cause = "/data is a link to /missing/disk, which does not exist. Mount that disk";
    let (is_done, said) = site.format_with(&["-t", CLUSTER_ID]);
    assert!(!is_done && said.contains(cause), "{said}");
    let said = text(
        &site
            .typed(&[START, FILE], Some(&site.kafka("4.3.1")))
            .stderr,
    );
    assert!(
        said.contains(cause) && !said.contains("not formatted"),
        "{said}"
    );
}
