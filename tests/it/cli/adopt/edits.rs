//! What operators do to the file and the directories of an adopted node.

use std::fs;

use kraftd::{
    client::quorum::{FETCH_VERSION, fetch_request},
    log::lost_majority::Survivor,
    protocol::{NodeId, Offset, OffsetAndEpoch},
};
use testing::{client::Client, isolate, limit::RunInTime, process::new_command};

use super::{FILE, KRAFTD, SEGMENT, Site, broker};
use crate::cli::home::{self, CLUSTER_ID, Node, START};

const NOTE: &str = "kraftd-adopted.properties";
const STATUS: [&str; 4] = [KRAFTD, "status", "--timeout", "5000"];

impl Site {
    fn adopted(id: usize) -> Site {
        let site = Site::new(id, &[]);
        site.says(&[KRAFTD, "adopt"], 0, "Adopted node");
        site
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
            "process.roles=broker\nlisteners=PLAINTEXT://localhost:0\ncontroller.quorum.voters={voter}\n"
        ));
    }

    fn voter(&self, id_offset: usize) -> String {
        format!("{}@localhost:{}", self.node.id + id_offset, self.node.port)
    }
}

#[test]
fn a_node_without_the_broker_role_keeps_its_controller() {
    isolate!();
    let site = Site::adopted(7_420);
    site.node.write(&format!(
        "process.roles=controller\nlisteners=CONTROLLER://localhost:{}\n",
        site.node.port
    ));
    fs::remove_file(site.path("__cluster_metadata-0")).expect("deletes the link");
    site.start_until("Kafka Server started");
    site.node.wait_until("a leader", || {
        site.node.log().contains("Becoming the active")
    });
    site.says(&STATUS, 0, &format!("the leader is {}", site.node.id + 100));
    site.says(&STATUS, 0, concat!("  kraftd ", env!("CARGO_PKG_VERSION")));
    site.says(&STATUS, 0, "1 broker,");
    site.stop();

    let note = fs::read_to_string(site.path(NOTE)).expect("reads");
    fs::remove_file(site.path(NOTE)).expect("deletes");
    site.says(&[START], 1, note.split_once('\n').expect("a comment").1);
    site.write(NOTE, note.as_bytes());
    site.says(&[KRAFTD, "adopt", "--undo"], 0, "Gave node");
}

#[test]
fn a_node_without_the_controller_role_becomes_a_plain_broker() {
    isolate!();
    let (site, voter) = (Site::adopted(7_421), Site::adopted(7_422));
    let of_broker = format!("__cluster_metadata-{}/broker", site.node.id + 100);
    site.as_broker(&voter.voter(0));
    site.start_until("the broker runs");
    assert!(!site.node.serves());
    let generated =
        fs::read_to_string(site.path(&format!("{of_broker}.properties"))).expect("reads");
    assert!(
        generated.contains(&format!("voters={}\n", voter.voter(100))),
        "{generated}"
    );
    site.stop();

    site.write(
        &format!("{of_broker}/__cluster_metadata-0/{SEGMENT}"),
        b"the broker's",
    );
    site.says(
        &[KRAFTD, "adopt", "--undo"],
        1,
        "Cannot tell whether controller",
    );
    voter.runs(|| {
        site.says(
            &[KRAFTD, "adopt", "--undo"],
            0,
            &format!("voters={}", voter.voter(100)),
        )
    });
    let log = fs::read(site.path(&format!("__cluster_metadata-0/{SEGMENT}")));
    assert_eq!(log.expect("reads"), b"the broker's");
    assert!(!site.path(NOTE).exists() && !site.path(&of_broker).exists());
}

#[test]
fn the_log_of_a_voter_is_not_deleted_for_a_plain_broker() {
    isolate!();
    let site = Site::adopted(7_423);
    site.runs(|| {
        site.as_broker(&format!("1@localhost:{}", site.node.port));
        site.says(&[KRAFTD, "adopt", "--undo"], 1, "is still a voter");
        site.node.write("");
    });
}

#[test]
fn a_new_broker_with_the_old_ids_is_given_the_right_line() {
    isolate!();
    let site = Site::adopted(7_424);
    let new = Site {
        node: Node::new(7_425, FILE, "broker", ""),
        kafka: site.kafka.clone(),
    };
    new.as_broker(&site.voter(0));
    new.format();
    let line = format!("controller.quorum.voters={}\n", site.voter(100));
    site.runs(|| {
        new.says(&[KRAFTD, "server", "--check"], 0, &line);
        new.says(&STATUS, 1, &line);
        let epoch = Survivor::read(&site.path("")).expect("a log").epoch;
        let mut fetch = fetch_request(epoch, OffsetAndEpoch::default(), None);
        fetch.replica_state.replica_id = NodeId(new.node.id as i32);
        let mut client = Client::connect(site.node.port).expect("connects");
        client
            .exchange(FETCH_VERSION, &fetch.into())
            .expect("a response");
        site.says(&STATUS, 0, &line);
    });
}

#[test]
fn a_node_with_an_empty_disk_follows_the_adopted_voters() {
    isolate!();
    let ids = [7_426, 7_427, 7_428];
    let brokers = ids.map(broker);
    let sites = ids.map(|id| Site::new(id, &brokers));
    let voters = sites.each_ref().map(|it| it.voter(0)).join(",");
    for site in &sites {
        site.node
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
    isolate!();
    let site = Site::adopted(7_429);
    let (data, copy) = (site.node.home().join("data"), site.node.home().join("copy"));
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
    site.runs(|| ());
    assert!(site.path("__cluster_metadata-0").is_symlink());
    assert!(Survivor::read(&data).expect("a log").end.offset > Offset(2));
}
