//! What operators do to the file and the directories of an adopted node.

use std::fs;

use kraftd::{
    client::quorum::{FETCH_VERSION, fetch_request},
    log::lost_majority::Survivor,
    protocol::{NodeId, Offset, OffsetAndEpoch},
};
use testing::{client::Client, limit::RunInTime, process::new_command};

use super::{FILE, JavaNode, KRAFTD, SEGMENT, broker};
use crate::cli::home::{self, CLUSTER_ID, Node, START};

const NOTE: &str = "kraftd-adopted.properties";
const STATUS: [&str; 4] = [KRAFTD, "status", "--timeout", "5s"];

impl JavaNode {
    fn adopted(id: usize) -> JavaNode {
        let java_node = JavaNode::new(id, &[]);
        java_node.says(&[KRAFTD, "adopt"], 0, "Adopted node");
        java_node
    }

    fn start_until(&self, line: &str) {
        let _first_start = fs::remove_dir_all(self.node.home().join("logs"));
        self.says(&[START, "-daemon"], 0, "");
        self.node
            .wait_until(line, || self.node.log().contains(line));
    }

    fn stop(&self) {
        self.says(&[KRAFTD, "stop", "--wait", "60"], 0, "");
    }

    fn format(&self) {
        self.says(
            &[KRAFTD, "storage", "format", "-t", CLUSTER_ID, "-c"],
            0,
            "",
        );
    }

    fn as_broker(&self, voter: &str) {
        self.node.write(&format!(
            "process.roles=broker\n\
             listeners=PLAINTEXT://localhost:0\n\
             controller.quorum.voters={voter}\n"
        ));
    }

    fn voter(&self, id_offset: usize) -> String {
        format!("{}@localhost:{}", self.node.id + id_offset, self.node.port)
    }
}

#[test]
fn a_node_without_the_broker_role_keeps_its_controller() {
    let java_node = JavaNode::adopted(7_420);
    java_node.node.write(&format!(
        "process.roles=controller\nlisteners=CONTROLLER://localhost:{}\n",
        java_node.node.port
    ));
    fs::remove_file(java_node.path("__cluster_metadata-0")).expect("deletes the link");
    java_node.start_until("Kafka Server started");
    java_node.node.wait_until("a leader", || {
        java_node.node.log().contains("Becoming the active")
    });
    java_node.says(
        &STATUS,
        0,
        &format!("the leader is {}", java_node.node.id + 100),
    );
    java_node.says(&STATUS, 0, concat!("  kraftd ", env!("CARGO_PKG_VERSION")));
    java_node.says(&STATUS, 0, "1 broker,");
    java_node.stop();

    let note = fs::read_to_string(java_node.path(NOTE)).expect("reads");
    fs::remove_file(java_node.path(NOTE)).expect("deletes");
    java_node.says(&[START], 1, note.split_once('\n').expect("a comment").1);
    java_node.write(NOTE, note.as_bytes());
    java_node.says(&[KRAFTD, "adopt", "--undo"], 0, "Gave node");
}

#[test]
fn a_node_without_the_controller_role_becomes_a_plain_broker() {
    let (java_node, voter) = (JavaNode::adopted(7_421), JavaNode::adopted(7_422));
    let of_broker = format!("__cluster_metadata-{}/broker", java_node.node.id + 100);
    java_node.as_broker(&voter.voter(0));
    java_node.start_until("the broker runs");
    assert!(!java_node.node.serves());
    let generated =
        fs::read_to_string(java_node.path(&format!("{of_broker}.properties"))).expect("reads");
    assert!(
        generated.contains(&format!("voters={}\n", voter.voter(100))),
        "{generated}"
    );
    java_node.stop();

    java_node.write(
        &format!("{of_broker}/__cluster_metadata-0/{SEGMENT}"),
        b"the broker's",
    );
    java_node.says(
        &[KRAFTD, "adopt", "--undo"],
        1,
        "Cannot tell whether controller",
    );
    voter.runs(|| {
        java_node.says(
            &[KRAFTD, "adopt", "--undo"],
            0,
            &format!("voters={}", voter.voter(100)),
        )
    });
    let log = fs::read(java_node.path(&format!("__cluster_metadata-0/{SEGMENT}")));
    assert_eq!(log.expect("reads"), b"the broker's");
    assert!(!java_node.path(NOTE).exists() && !java_node.path(&of_broker).exists());
}

#[test]
fn the_log_of_a_voter_is_not_deleted_for_a_plain_broker() {
    let java_node = JavaNode::adopted(7_423);
    java_node.runs(|| {
        java_node.as_broker(&format!("1@localhost:{}", java_node.node.port));
        java_node.says(&[KRAFTD, "adopt", "--undo"], 1, "is still a voter");
        java_node.node.write("");
    });
}

#[test]
fn a_new_broker_with_the_old_ids_is_given_the_right_line() {
    let java_node = JavaNode::adopted(7_424);
    let new = JavaNode {
        node: Node::new(7_425, FILE, "broker", ""),
        kafka: java_node.kafka.clone(),
    };
    new.as_broker(&java_node.voter(0));
    new.format();
    let line = format!("controller.quorum.voters={}\n", java_node.voter(100));
    java_node.runs(|| {
        new.says(&[KRAFTD, "server", "--check"], 0, &line);
        new.says(&STATUS, 1, &line);
        let epoch = Survivor::read(&java_node.path("")).expect("a log").epoch;
        let mut fetch = fetch_request(epoch, OffsetAndEpoch::default(), None);
        fetch.replica_state.replica_id = NodeId(new.node.id as i32);
        let mut client = Client::connect(java_node.node.port).expect("connects");
        client
            .exchange(FETCH_VERSION, &fetch.into())
            .expect("a response");
        java_node.says(&STATUS, 0, &line);
    });
}

#[test]
fn a_node_with_an_empty_disk_follows_the_adopted_voters() {
    let ids = [7_426, 7_427, 7_428];
    let brokers = ids.map(broker);
    let sites = ids.map(|id| JavaNode::new(id, &brokers));
    let voters = sites.each_ref().map(|it| it.voter(0)).join(",");
    for java_node in &sites {
        java_node
            .node
            .write(&format!("controller.quorum.voters={voters}\n"));
    }
    let [others @ .., wiped] = &sites;
    // Their logs must be the same.
    let log = format!("__cluster_metadata-0/{SEGMENT}");
    others[1].write(&log, &fs::read(others[0].path(&log)).expect("reads"));
    others
        .iter()
        .for_each(|it| it.says(&[KRAFTD, "adopt", "--id-offset=500"], 0, "Adopted"));
    fs::remove_dir_all(wiped.path("")).expect("deletes");
    wiped.format();

    wiped.start_until("Controller started");
    others
        .iter()
        .for_each(|it| it.start_until("Controller started"));
    wiped.node.wait_until("the broker", || {
        wiped.node.log().contains("the broker runs")
    });
    wiped.says(&STATUS, 0, "3 of 3 voters available");
    assert!(wiped.node.log().contains(&format!(
        "its controller has the id {}",
        wiped.node.id + 500
    )));
}

/// The link to nowhere must stay that: a broker refuses a data directory in which this name exists.
#[test]
fn a_copy_that_follows_links_lacks_only_the_link() {
    let java_node = JavaNode::adopted(7_429);
    let (data, copy) = (
        java_node.node.home().join("data"),
        java_node.node.home().join("copy"),
    );
    let copied = new_command("cp")
        .arg("-rL")
        .args([&data, &copy])
        .output_in_time()
        .expect("runs");
    assert!(
        home::text(&copied.stderr).trim_end().lines().count() == 1,
        "{copied:?}"
    );
    fs::remove_dir_all(&data).expect("deletes");
    fs::rename(&copy, &data).expect("renames");
    java_node.runs(|| ());
    assert!(java_node.path("__cluster_metadata-0").is_symlink());
    assert!(Survivor::read(&data).expect("a log").end.offset > Offset(2));
}
