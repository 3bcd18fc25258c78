//! No leader lacks an acknowledged message, whatever happens to brokers, disks, replicas and settings, unless an
//! administrator accepts that or no directory is left. And a partition has a leader whenever it would have one with
//! Kafka, unless waiting can save a message. A failure prints the history as a golden script.

use std::env;

use kraftd::{
    metadata::{
        moves::progress::Hindrance,
        partitions::{Partition, election::Wait},
        topics::TopicIdPartition,
    },
    protocol::NodeId,
};
use proptest::{bool::weighted, prelude::*, sample};
use testing::metadata_world::throttles;

use crate::messages::brokers::{Cluster, Connection, Setup};

pub const BROKERS: i32 = 4;
/// Each history is played to this many partitions at most.
const PARTITIONS: usize = 3;

#[derive(Clone, Debug)]
pub enum Event {
    Kill(i32),
    /// The broker loses so many messages that were not on its disk yet.
    CutPower {
        broker: i32,
        lost: usize,
    },
    Stop(i32),
    Start(i32),
    Wait(u32),
    /// This many milliseconds pass without heartbeats.
    Advance(u64),
    RestartProxy(i32, Connection),
    LateHeartbeat(i32),
    PauseController,
    CutOff(i32),
    /// The broker reads the metadata late, and with it new settings.
    FallBehind(i32),
    Reconnect,
    FailDisk(i32),
    TakeDisk {
        broker: i32,
        is_replaced: bool,
    },
    RetireDisk(i32),
    RestoreOldCopy(i32),
    /// Another process has the id of this broker, and a blank disk.
    SecondProcess(i32),
    FormatDisk {
        broker: i32,
        keeps_marker: bool,
    },
    /// All brokers stop, or are killed, and get a new last disk each: with the old files, or blank.
    RecreateAll {
        is_orderly: bool,
        keeps_files: bool,
    },
    ElectUncleanly,
    /// The leader of a partition keeps these of its followers in sync, one bit each.
    ProposeIsr {
        partition: usize,
        kept: u8,
    },
    Reassign {
        partition: usize,
        to: Vec<i32>,
    },
    Command(&'static str),
}

fn event() -> impl Strategy<Value = Event> {
    let broker = || 1..=BROKERS;
    let partition = || 0..PARTITIONS;
    let some_brokers = || sample::subsequence(vec![1, 2, 3, 4], 1..=3).prop_shuffle();
    prop_oneof![
        4 => broker().prop_map(Event::Kill),
        2 => (broker(), 1..4usize).prop_map(|(broker, lost)| Event::CutPower { broker, lost }),
        4 => broker().prop_map(Event::Stop),
        10 => broker().prop_map(Event::Start),
        6 => sample::select(vec![4, 12]).prop_map(Event::Wait),
        3 => broker().prop_map(Event::CutOff),
        3 => broker().prop_map(Event::FallBehind),
        4 => Just(Event::Reconnect),
        3 => (1..3i32).prop_map(Event::FailDisk),
        3 => (broker(), any::<bool>())
            .prop_map(|(broker, is_replaced)| Event::TakeDisk { broker, is_replaced }),
        2 => (1..3i32).prop_map(Event::RetireDisk),
        1 => broker().prop_map(Event::RestoreOldCopy),
        1 => broker().prop_map(Event::SecondProcess),
        3 => (broker(), any::<bool>())
            .prop_map(|(broker, keeps_marker)| Event::FormatDisk { broker, keeps_marker }),
        1 => any::<(bool, bool)>()
            .prop_map(|(is_orderly, keeps_files)| Event::RecreateAll { is_orderly, keeps_files }),
        1 => Just(Event::ElectUncleanly),
        6 => (partition(), any::<u8>())
            .prop_map(|(partition, kept)| Event::ProposeIsr { partition, kept }),
        8 => partition().prop_map(|partition| Event::ProposeIsr { partition, kept: u8::MAX }),
        6 => (partition(), some_brokers())
            .prop_map(|(partition, to)| Event::Reassign { partition, to }),
        12 => sample::select(vec![
            "restart-controller",
            "alter-config topic/a min.insync.replicas=1",
            "alter-config topic/a min.insync.replicas=2",
            "alter-config topic/a min.insync.replicas=3",
            "alter-config broker/ min.insync.replicas=2",
            "alter-config topic/a unclean.leader.election.enable=true",
            "alter-config topic/a unclean.leader.election.enable=false",
            "update-feature metadata.version=4.3",
            "update-feature eligible.leader.replicas.version=1",
            "update-feature eligible.leader.replicas.version=0 downgrade",
            "create-partitions a count=3",
            "elect-leaders preferred",
            "reassign a-0=cancel",
            "reassign a-1=cancel",
            "unregister 1",
            "unregister 4",
        ]).prop_map(Event::Command),
    ]
}

/// How eligible replicas are kept at first: always, not now, and not known yet. And whether replacements wait for the
/// operator.
fn first_command() -> impl Strategy<Value = &'static str> {
    sample::select(vec![
        "",
        "update-feature eligible.leader.replicas.version=0 downgrade",
        "cluster metadata.version=3.9",
        "cluster metadata.version=3.6",
        "cluster kraftd.elect.replaced.replicas=false",
    ])
}

fn setup() -> impl Strategy<Value = Setup> {
    let drawn = (
        first_command(),
        weighted(0.8),
        weighted(0.7),
        weighted(0.3),
        weighted(0.5),
    );
    drawn.prop_map(
        |(command, has_probes, fences_early, has_racks, is_dynamic)| Setup {
            command,
            has_probes,
            fences_early,
            has_racks,
            is_dynamic,
        },
    )
}

/// The setup, and all that happens then.
pub type History = (Setup, Vec<Event>);

/// Any setup and any events. One history in five has moves.
pub fn history() -> impl Strategy<Value = History> {
    let events = prop_oneof![80 => event().prop_map(|event| vec![event]), 1 => unseen_minimum(), 8 => death()];
    let events = prop::collection::vec(events, 1..70).prop_map(|events| events.concat());
    prop_oneof![4 => (setup(), events), 1 => history_with_moves()]
}

/// A history without probes or moves, which favours the planted bugs in elections.
pub fn plain_history() -> impl Strategy<Value = History> {
    let events = prop_oneof![80 => event().prop_map(|event| vec![event]), 1 => unseen_minimum()];
    let events = prop::collection::vec(events, 1..70);
    (
        first_command().prop_map(Setup::plain),
        events.prop_map(|events| events.concat()),
    )
}

/// A cluster that is still fairly healthy has two faults in a row, the second of which loses messages on one disk.
pub fn history_with_two_faults() -> impl Strategy<Value = History> {
    let events = |count| prop::collection::vec(event(), 0..count);
    let faults = prop_oneof![2 => power_cut_after_a_fault(), 1 => old_copy_after_a_stop()];
    let all = (events(4), faults, events(20));
    (
        setup(),
        all.prop_map(|(before, faults, after)| [before, faults, after].concat()),
    )
}

/// Like [`history`], with an operator who maintains, drains and rebalances brokers.
fn history_with_moves() -> impl Strategy<Value = History> {
    let request = sample::select(vec![
        "alter-config broker/1 kraftd.maintenance=true",
        "alter-config broker/2 kraftd.maintenance=true",
        "alter-config broker/1 kraftd.drain=running",
        "alter-config broker/3 kraftd.drain=running",
        "alter-config broker/4 kraftd.drain=running",
        "alter-config broker/ kraftd.rebalance=true",
        "alter-config broker/ kraftd.rebalance=true kraftd.moves.throttle=none",
        END_REQUESTS[0],
        END_REQUESTS[1],
        END_REQUESTS[2],
        END_REQUESTS[3],
        END_REQUESTS[4],
    ]);
    let step = Event::Advance(400);
    let catch_up = (0..PARTITIONS).map(|partition| Event::ProposeIsr {
        partition,
        kept: u8::MAX,
    });
    let events = prop_oneof![
        12 => event().prop_map(|event| vec![event]),
        4 => request.prop_map(|line| vec![Event::Command(line), Event::Advance(400)]),
        1 => death(),
        2 => Just(vec![step]),
        2 => Just(catch_up.collect()),
    ];
    let events = prop::collection::vec(events, 1..50);
    (setup(), events.prop_map(|events| events.concat()))
}

const END_REQUESTS: [&str; 5] = [
    "alter-config broker/1 -kraftd.maintenance -kraftd.drain",
    "alter-config broker/2 -kraftd.maintenance",
    "alter-config broker/3 -kraftd.drain",
    "alter-config broker/4 -kraftd.drain",
    "alter-config broker/ -kraftd.rebalance",
];

/// All brokers are well. Every request is fulfilled unless it has an obstacle or waits for a maintenance, and a
/// cancellation leaves nothing behind.
fn fulfil_requests(cluster: &mut Cluster) {
    let is_settled = |cluster: &Cluster| {
        let state = cluster.world.state();
        state.progress().is_none_or(|it| match it.hindrance {
            Some(Hindrance::Obstacles { .. }) => it.moving + it.waiting == 0,
            Some(Hindrance::UnreadyBrokers { brokers }) => {
                it.moving == 0
                    && brokers
                        .iter()
                        .all(|id| state.operator_requests().maintains(*id))
            }
            _ => false,
        })
    };
    let settle = |cluster: &mut Cluster| {
        for _ in 0..12 {
            cluster.wait(2);
            (0..PARTITIONS).for_each(|partition| cluster.propose_isr(partition, |_| true));
            cluster.advance(400);
            if is_settled(cluster) {
                return;
            }
        }
        panic!("{:?}\n{}", cluster.world.state().progress(), cluster.script);
    };
    settle(cluster);
    let requests = cluster.world.state().operator_requests();
    for (key, partition) in partitions(cluster) {
        let is_needless = partition.leader.is_some_and(|id| requests.maintains(id))
            && !partition.isr.iter().all(|id| requests.maintains(*id));
        assert!(!is_needless, "{key:?} {partition:?}\n{}", cluster.script);
    }
    END_REQUESTS.iter().for_each(|line| _ = cluster.play(line));
    settle(cluster);
    let state = cluster.world.state();
    assert!(
        !state.has_open_operator_requests() && throttles(state).is_empty(),
        "{}",
        cluster.script
    );
}

/// A broker reads a higher minimum and a smaller ISR at once. Single events seldom come together like that.
fn unseen_minimum() -> impl Strategy<Value = Vec<Event>> {
    (1..=BROKERS, 1..=BROKERS).prop_map(|(late, lost)| {
        let raise = Event::Command("alter-config topic/a min.insync.replicas=3");
        vec![
            Event::FallBehind(late),
            raise,
            Event::CutOff(lost),
            Event::Wait(12),
            Event::Reconnect,
        ]
    })
}

/// A broker ends or seems to, often soon after another fault, and may return before its session has ended.
fn death() -> impl Strategy<Value = Vec<Event>> {
    use Event::*;
    (1..=BROKERS, 1..=BROKERS).prop_flat_map(|(id, other)| {
        let allow_unclean = Command("alter-config topic/a unclean.leader.election.enable=true");
        let shrink = ProposeIsr {
            partition: 0,
            kept: 0,
        };
        let replace_disk = TakeDisk {
            broker: id,
            is_replaced: true,
        };
        let before = sample::select(vec![
            vec![],
            vec![Kill(other)],
            vec![CutOff(other), Wait(2)],
            vec![PauseController],
            vec![shrink.clone()],
            vec![allow_unclean, shrink],
            vec![RestartProxy(id, Connection::Closed), Wait(12)],
        ]);
        let connection = sample::select(vec![
            Connection::Open,
            Connection::Closed,
            Connection::ClosedByController,
        ]);
        let end = prop_oneof![
            4 => Just(Kill(id)),
            1 => Just(Stop(id)),
            2 => connection.prop_map(move |it| RestartProxy(id, it)),
        ];
        let after = sample::select(vec![
            vec![],
            vec![LateHeartbeat(id)],
            vec![Command("restart-controller"), LateHeartbeat(id)],
            vec![Start(id)],
            vec![replace_disk, Start(id)],
        ]);
        (before, end, after).prop_map(|(before, end, after)| [before, vec![end], after].concat())
    })
}

/// Returns the brokers that have replicas at first, in any order.
fn first_replicas() -> impl Strategy<Value = [i32; 3]> {
    Just([1, 2, 3]).prop_shuffle()
}

/// A host loses its power and its unflushed messages seconds after another broker has had a fault.
fn power_cut_after_a_fault() -> impl Strategy<Value = Vec<Event>> {
    use Event::*;
    first_replicas().prop_flat_map(|[first, second, third]| {
        let minimum = sample::select(vec![
            Command("alter-config topic/a min.insync.replicas=1"),
            Command("alter-config topic/a min.insync.replicas=2"),
        ]);
        let shrink = sample::select(vec![
            vec![],
            vec![Stop(third)],
            vec![Stop(third), Start(third)],
        ]);
        let fault = sample::select(vec![
            vec![Kill(first)],
            vec![Kill(first), Start(first)],
            vec![RestartProxy(first, Connection::Closed)],
            vec![CutOff(first)],
            vec![Stop(first)],
        ]);
        let drawn = (minimum, shrink, fault, 0..3u32, 1..8usize);
        drawn.prop_map(move |(minimum, shrink, fault, waits, lost)| {
            let cut = vec![
                Wait(2 * waits),
                CutPower {
                    broker: second,
                    lost,
                },
            ];
            [vec![minimum], shrink, fault, cut].concat()
        })
    })
}

/// The brokers of a partition stop. One returns from an old copy of its disks, and may have been unregistered.
fn old_copy_after_a_stop() -> impl Strategy<Value = Vec<Event>> {
    use Event::*;
    (first_replicas(), any::<bool>()).prop_map(|(order, is_unregistered)| {
        let mut events = Vec::from(order.map(Stop));
        events.extend(is_unregistered.then_some(Command("unregister 1")));
        events.extend([RestoreOldCopy(1), Start(1)]);
        events
    })
}

fn apply_event(cluster: &mut Cluster, event: Event) {
    match event {
        Event::Kill(id) => cluster.kill(id),
        Event::CutPower { broker, lost } => cluster.cut_power(broker, lost),
        Event::Stop(id) => cluster.stop(id),
        Event::Start(id) => cluster.start(id),
        Event::Wait(seconds) => cluster.wait(seconds),
        Event::Advance(ms) => cluster.advance(ms),
        Event::RestartProxy(id, connection) => cluster.restart_proxy(id, connection),
        Event::LateHeartbeat(id) => cluster.deliver_late_heartbeat(id),
        Event::PauseController => cluster.pause_controller(),
        Event::CutOff(id) => cluster.cut_off(id),
        Event::FallBehind(id) => cluster.fall_behind(id),
        Event::Reconnect => cluster.reconnect(),
        Event::FailDisk(id) => cluster.fail_disk(id),
        Event::TakeDisk {
            broker,
            is_replaced,
        } => cluster.take_disk(broker, is_replaced),
        Event::RetireDisk(id) => cluster.retire_disk(id),
        Event::RestoreOldCopy(id) => cluster.restore_old_copy(id),
        Event::SecondProcess(id) => cluster.report_from_second_process(id),
        Event::FormatDisk {
            broker,
            keeps_marker,
        } => cluster.format_disk(broker, keeps_marker),
        Event::RecreateAll {
            is_orderly,
            keeps_files,
        } => {
            for id in 1..=BROKERS {
                match is_orderly {
                    true => cluster.stop(id),
                    false => cluster.kill(id),
                }
                match keeps_files {
                    true => cluster.format_disk(id, true),
                    false => cluster.take_disk(id, true),
                }
            }
        }
        Event::ElectUncleanly => cluster.elect_uncleanly(),
        Event::ProposeIsr { partition, kept } => {
            cluster.propose_isr(partition, |follower| kept >> follower & 1 == 1);
        }
        Event::Reassign { partition, to } => {
            let least = least_in_sync(cluster, partition, &to);
            let to: Vec<String> = to.iter().map(i32::to_string).collect();
            cluster.play(&format!("reassign a-{partition}={}", to.join(",")));
            let now = partitions(cluster).into_iter().nth(partition);
            let in_sync = now.map_or(0, |(_, now)| now.isr.len());
            assert!(in_sync >= least, "too few in sync\n{}", cluster.script);
        }
        Event::Command("restart-controller") => cluster.restart_controller(),
        Event::Command(line) => {
            let unregistered = line.strip_prefix("unregister ");
            let unregistered = unregistered.and_then(|id| id.parse().ok());
            if unregistered.is_none_or(|id: i32| !cluster.brokers[&id].is_running) {
                cluster.play(line);
            }
        }
    }
}

/// A reassignment that goes back to earlier replicas keeps two in sync, even if these are new ones.
fn least_in_sync(cluster: &Cluster, partition: usize, to: &[i32]) -> usize {
    let before = partitions(cluster).into_iter().nth(partition);
    before.map_or(0, |(_, before)| {
        let is_old = |id: &i32| {
            let id = NodeId(*id);
            before.replicas.contains(&id) && !before.adding_replicas.contains(&id)
        };
        match to.iter().all(is_old) {
            true => before.isr.len().min(to.len()).min(2),
            false => 0,
        }
    })
}

fn partitions(cluster: &Cluster) -> Vec<(TopicIdPartition, Partition<'_>)> {
    Cluster::partitions(cluster.world.state())
}

/// All registered brokers run, and the topic allows losses: a partition has a leader unless all of its brokers are
/// gone.
fn check_without_unregistered(cluster: &mut Cluster) {
    cluster.restart_controller();
    cluster.wait(10);
    let brokers = cluster.world.state().brokers.clone();
    for (key, partition) in partitions(cluster) {
        let has_broker = partition.replicas.iter().any(|id| brokers.is_active(*id));
        assert!(
            partition.leader.is_some() || !has_broker,
            "no leader, although one could lead: {key:?} {partition:?}\n{}",
            cluster.script
        );
    }
}

/// All brokers run, with disks that work. What has no leader now has lost the disk of a replica.
fn recover(cluster: &mut Cluster) {
    cluster.reconnect();
    for id in 1..=BROKERS {
        if cluster.brokers[&id].failed_disk.is_some() {
            cluster.kill(id);
        }
    }
    let state = cluster.world.state().clone();
    for id in (1..=BROKERS).filter(|id| state.brokers.contains(NodeId(*id))) {
        cluster.start(id);
    }
    cluster.wait(12);
    if cluster.allows_unclean_elections() {
        check_without_unregistered(cluster);
    }
    for id in 1..=BROKERS {
        cluster.start(id);
    }
    cluster.wait(12);
    if cluster.allows_unclean_elections() {
        // A new controller looks for missing leaders after one session.
        cluster.restart_controller();
        cluster.wait(10);
    }
    cluster.compare_with_kafka();
    for (key, partition) in partitions(cluster) {
        let waits_for = cluster.world.state().holders(key).map(|it| it.waits_for);
        let may_wait = match waits_for {
            None => true,
            Some(Wait::Choice) => !cluster.allows_unclean_elections(),
            Some(Wait::Directory) => {
                !cluster.allows_unclean_elections() && !cluster.elects_replacements
            }
            Some(Wait::Broker | Wait::UncleanElection) => false,
        };
        assert!(
            may_wait,
            "no leader, although one could lead: {waits_for:?}\n{partition:?}\n{}",
            cluster.script
        );
    }
    cluster.elect_uncleanly();
    for id in 1..=BROKERS {
        let is_active = cluster.world.state().brokers.is_active(NodeId(id));
        assert!(is_active, "broker {id} stays fenced\n{}", cluster.script);
    }
    // Every replica catches up, and what moves arrives.
    for partition in [0, 1, 2, 0, 1, 2] {
        cluster.propose_isr(partition, |_| true);
    }
    for (key, partition) in partitions(cluster) {
        let is_whole = partition.leader.is_some()
            && !partition.is_reassigning()
            && partition.isr.len() == partition.replicas.len();
        assert!(is_whole, "{key:?} {partition:?}\n{}", cluster.script);
    }
}

/// Plays a history to a new cluster. Panics where a leader lacks a message, or where one is missing in the end.
pub fn play((setup, events): History) {
    let mut cluster = Cluster::new(BROKERS, setup);
    cluster.play("create-topic a replicas=1,2,3;2,3,1 min.insync.replicas=2");
    for event in events {
        apply_event(&mut cluster, event);
        cluster.compare_with_kafka();
    }
    recover(&mut cluster);
    if cluster.world.state().has_open_operator_requests() {
        fulfil_requests(&mut cluster);
    }
    cluster.check_no_replica_acknowledged_alone();
}

/// The number of histories that each test plays, unless `HISTORIES` is set.
pub const USUAL_HISTORIES: u64 = 300;

fn wanted() -> u32 {
    let wanted = env::var("HISTORIES").ok();
    wanted
        .and_then(|count| count.parse().ok())
        .unwrap_or(crate::case_count(USUAL_HISTORIES) as u32)
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: wanted(),
        failure_persistence: None,
        ..Default::default()
    })]

    /// `HISTORIES=100000 cargo test-optimised --test core no_leader_lacks` plays more of them.
    #[test]
    fn no_leader_lacks_an_acknowledged_message(history in history()) {
        play(history);
    }

    #[test]
    fn no_second_fault_loses_what_kafka_keeps(history in history_with_two_faults()) {
        play(history);
    }

    #[test]
    fn no_move_loses_an_acknowledged_message(history in history_with_moves()) {
        play(history);
    }
}
