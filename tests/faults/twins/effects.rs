//! Plays a day whose outcome is known: its faults must hit the right nodes, and its counts must be exact.

use std::fs;

use kraftd::{
    chaos::day::{Day, Step, Topic},
    protocol::NodeId,
};
use testing::{cluster::turn, kafka, needs};

use super::{
    draw::{Scenario, Timed},
    play,
};

const BROKERS: [NodeId; 2] = [NodeId(101), NodeId(102)];
/// Much longer than a restart.
const LATE_MS: u64 = 40_000;
/// Each fault, its victim, and the elections and the fencings of live brokers that it causes.
const PARTS: [(Timed, NodeId, (u64, u64)); 8] = [
    (Timed("reject-broker", 15_000), BROKERS[0], (0, 1)),
    (Timed("late-clients-broker", LATE_MS), BROKERS[1], (0, 0)),
    (Timed("vanish-broker", 15_000), BROKERS[0], (0, 1)),
    (Timed("vanish-standby", 5_000), NodeId::NONE, (0, 0)),
    (Timed("kill-broker", 12_000), BROKERS[1], (0, 0)),
    (
        Timed("vanish-active-controller", 6_000),
        NodeId::NONE,
        (1, 0),
    ),
    (
        Timed("throttle-active-controller", 6_000),
        NodeId::NONE,
        (1, 0),
    ),
    (
        Timed("wrong-mtu-active-controller", 6_000),
        NodeId::NONE,
        (1, 0),
    ),
];

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn documented_outages_are_felt_and_counted() {
    needs!(Namespaces);
    let topic = |id| Topic {
        name: format!("on-{id}"),
        replicas: vec![vec![id]],
        min_isr: 1,
        is_unclean: false,
        acks: "all".to_owned(),
        used: vec![0],
    };
    let parts = PARTS.map(|(fault, victim, _)| fault.steps(victim));
    let scenario = Scenario {
        release: (kafka::RELEASE, kafka::NEWEST_VERSION),
        voters: 3,
        brokers: BROKERS.into(),
        racks: 0,
        fences_early: false,
        episodes: Vec::new(),
        day: Day {
            topics: BROKERS.map(topic).into(),
            long_dead: None,
            steps: parts.join(&Step::NextPart),
        },
    };
    let (_turn, folder) = (turn(), kafka::target_dir().join("twins/effects"));
    let _nothing_there = fs::remove_dir_all(&folder);
    let felt = play(&scenario, &folder, false).expect("a whole day");
    let counts = felt
        .parts
        .iter()
        .map(|it| (it.elections, it.fenced_live_brokers));
    assert_eq!(Vec::from_iter(counts), PARTS.map(|(.., counts)| counts));
    let [vanished, late] = ["on-101", "on-102"].map(|it| felt.topics[it].write_gap.length_ms);
    assert!(vanished >= 15_000 && late >= LATE_MS, "{felt:?}");
    let log = fs::read_to_string(folder.join("broker-102.log")).expect("a log");
    assert_eq!(log.matches("Kafka Server started").count(), 3);
}
