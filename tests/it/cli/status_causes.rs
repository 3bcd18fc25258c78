//! `kraftd status` names the cause of a problem once, however the cluster is named. The test plays the brokers.

use std::{fs, path::Path};

use kraftd::protocol::{Uuid, api::Response, features::METADATA_VERSION};
use serde_json::Value;
use testing::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Settings},
    limit::RunInTime,
    requests,
};

use super::{
    home::{kraftd, wait_until},
    inspect::{create, fence, remote, send, start},
};

fn report(file: &Path) -> Value {
    let output = kraftd(&["status", "--json"]).arg(file).output_in_time();
    serde_json::from_slice(&output.expect("runs").stdout).expect("JSON")
}

/// Returns each finding with its remedy.
fn findings(report: &Value) -> Vec<String> {
    let all = report["findings"].as_array().expect("findings").iter();
    all.map(|it| format!("{} {}", it["what"], it["remedy"]))
        .collect()
}

#[track_caller]
fn wait_for_finding(file: &Path, words: &str) -> Value {
    let mut last = Value::Null;
    wait_until(words, || {
        last = report(file);
        findings(&last).iter().any(|it| it.contains(words))
    });
    last
}

fn start_dynamic() -> Cluster {
    let mut settings = Settings::new(Kind::Kraftd, 3, 0);
    settings.voters_in_log = true;
    let cluster = Cluster::start(&settings);
    cluster.wait_until_registered();
    (0..3).for_each(|index| cluster.wait_until_caught_up(index));
    cluster
}

#[test]
fn stopped_brokers_are_one_finding_that_says_to_start_them() {
    let (mut cluster, epochs) = start(3, &[]);
    create(
        &cluster,
        "orders",
        &[&[101, 102, 103], &[103, 101, 102]],
        "2",
    );
    (101..)
        .zip(epochs)
        .for_each(|broker| fence(&cluster, broker));
    let by_address: Value =
        serde_json::from_slice(&remote(&cluster, "status --json").stdout).expect("JSON");
    let [finding] = &findings(&by_address)[..] else {
        panic!("{by_address}");
    };
    assert!(
        finding.contains("2 partitions have no leader")
            && finding.contains("Start brokers 101, 102 and 103"),
        "{finding}"
    );
    assert!(
        !finding.contains("unclean") && !finding.contains("drain"),
        "{finding}"
    );
    // The file of a running controller gives the same finding, and so does that of a stopped one.
    let file = cluster.controllers[1].properties();
    wait_for_finding(&file, finding);
    cluster.controllers[1].kill();
    wait_for_finding(&file, finding);
}

#[test]
fn a_failed_disk_is_the_cause_of_its_partitions() {
    let (cluster, _) = start(1, &[]);
    let (mut registration, second) = (
        requests::registration(&cluster.cluster_id, 104, 1),
        Uuid([7; 16]),
    );
    registration.log_dirs.push(second);
    let Response::BrokerRegistration(answer) = send(&cluster, 4, &registration.into()) else {
        panic!("another response");
    };
    let broker = (104, answer.broker_epoch);
    let mut heartbeat = requests::heartbeat(broker, i64::MAX, false, false);
    send(&cluster, 1, &heartbeat.clone().into());
    create(&cluster, "orders", &[&[101, 104]], "1");
    let topic = cluster.metadata().topics.id("orders").expect("a topic");
    send(
        &cluster,
        0,
        &requests::assign_dirs(broker, second, topic, 0),
    );
    heartbeat.offline_log_dirs = vec![second];
    send(&cluster, 1, &heartbeat.into());
    let file = cluster.controllers[0].properties();
    let found = findings(&wait_for_finding(&file, "Broker 104 lacks a log directory"));
    assert!(
        found.len() == 1 && found[0].contains("1 partition is under-replicated"),
        "{found:?}"
    );
}

#[test]
fn a_broker_that_is_too_old_is_a_finding_until_it_registers() {
    let (cluster, _) = start(1, &[]);
    create(&cluster, "orders", &[&[101]], "1");
    let mut registration = requests::registration(&cluster.cluster_id, 104, 1);
    for feature in registration
        .features
        .iter_mut()
        .filter(|it| it.name == METADATA_VERSION)
    {
        feature.max_supported_version = 21;
    }
    send(&cluster, 4, &registration.into());
    let file = cluster.controllers[0].properties();
    let found = findings(&wait_for_finding(&file, "has refused broker 104"));
    assert!(
        found[0].contains("upgrade it") && !found[0].contains("format"),
        "{found:?}"
    );
    cluster.fake_broker(104);
    assert_eq!(findings(&report(&file)), [""; 0]);
}

#[test]
fn a_stopped_dynamic_quorum_is_to_be_started() {
    let mut cluster = start_dynamic();
    cluster.controllers.iter_mut().for_each(|it| it.kill());
    let report = report(&cluster.controllers[0].properties());
    let found = findings(&report).concat();
    assert!(found.contains("Start controllers 1, 2 and 3"), "{found}");
    assert!(
        !found.contains("--standalone") && !found.contains("controller.quorum.voters"),
        "{found}"
    );
}

#[test]
fn removed_voters_do_not_count() {
    let mut cluster = start_dynamic();
    let voters = cluster
        .controllers
        .iter()
        .map(|it| format!("{}@{}", it.id, it.endpoint()));
    let file = cluster.folder().join("broker.properties");
    let text = format!(
        "process.roles=broker\nnode.id=101\nlisteners=PLAINTEXT://127.0.0.1:1\ncontroller.listener.names=CONTROLLER\n\
         controller.quorum.voters={}\nlog.dirs={}/broker\n",
        Vec::from_iter(voters).join(","),
        cluster.folder().display()
    );
    fs::write(&file, text).expect("writes");
    let leader = cluster.wait_for_leader(ELECTION_TIMEOUT).index;
    let [removed, other] = [1, 2].map(|it| (leader + it) % 3);
    let node = &cluster.controllers[removed];
    let request = requests::remove_voter(&cluster.cluster_id, node.id, node.directory_id());
    cluster.ask_leader(0, &request, |answer| {
        format!("{answer:?}").contains("error_code: NONE")
    });
    let running = wait_for_finding(
        &file,
        &format!("Controller {} runs, but is not a voter", node.id),
    );
    assert!(
        findings(&running)
            .concat()
            .contains("is outdated: it lists voters 1, 2 and 3"),
        "{running}"
    );
    assert_eq!(
        (&running["usable"], &running["majority"]),
        (&2.into(), &2.into())
    );

    // Without a leader, the remaining voter names the voters.
    cluster.controllers[removed].kill();
    cluster.controllers[leader].kill();
    let address = cluster.controllers[other].address().to_string();
    let output = kraftd(&["status", "--json", "--cluster", &address]).output_in_time();
    let by_address: Value = serde_json::from_slice(&output.expect("runs").stdout).expect("JSON");
    for report in [by_address, report(&file)] {
        assert_eq!(
            report["voters"].as_array().map(Vec::len),
            Some(2),
            "{report}"
        );
    }
}

/// A new disk counts only when the other voters have answered, and one of them is down.
#[test]
fn a_voter_that_cannot_vote_yet_is_not_available() {
    let mut cluster = Cluster::start(
        &Settings::new(Kind::Kraftd, 5, 0).with("controller.quorum.election.timeout.ms=3000"),
    );
    (0..5).for_each(|index| cluster.wait_until_caught_up(index));
    let leader = cluster.wait_for_leader(ELECTION_TIMEOUT).index;
    let [blank, down] = [1, 2].map(|it| (leader + it) % 5);
    cluster.controllers[down].kill();
    let node = &mut cluster.controllers[blank];
    node.kill();
    node.replace_disk(&cluster.cluster_id);
    node.start();
    let words = format!("Controller {} does not vote yet", node.id);
    let report = wait_for_finding(&cluster.controllers[leader].properties(), &words);
    assert_eq!(report["usable"], 3, "{report}");
}
