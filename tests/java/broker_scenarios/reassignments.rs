//! Days on which partitions move between brokers.

use std::{
    thread,
    time::{Duration, Instant},
};

use super::{Day, Partition, TIMEOUT};
use crate::{inspection_commands, process::wait_for, releases, requests};

const THROTTLED: &str = "leader.replication.throttled.replicas=*";

/// Starts brokers whose followers fetch so little at once that a throttle holds them back.
fn begin_with_small_fetches(brokers: usize, disks: &[&str]) -> Day {
    let mut settings = Day::settings(brokers, releases::named());
    settings
        .broker_properties
        .push("replica.fetch.max.bytes=20000".to_owned());
    Day::with(&settings, disks)
}

fn throttle(day: &mut Day, bytes_per_second: u32) {
    day.run(&format!(
        "set broker 101 leader.replication.throttled.rate={bytes_per_second}"
    ));
    day.cluster.wait_until_all_have_read();
}

fn is_on(replicas: &[i32], partition: &Partition) -> bool {
    partition.replicas == replicas && partition.isr.len() == replicas.len()
}

/// Terraform sets the minimum of one topic, five times a second. The brokers send a heartbeat only every two seconds,
/// so they hardly ever report that they know the newest.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn changes_of_another_topic_do_not_delay_a_move() {
    let mut settings = Day::settings(2, releases::named());
    settings
        .broker_properties
        .push("broker.heartbeat.interval.ms=2000".to_owned());
    let mut day = Day::with(&settings, &["data"]);
    day.fill(&format!("orders {}", ["101"; 10].join(",")), 100);
    day.fill("other 101:102", 1);
    thread::sleep(Duration::from_secs(2));
    day.run("set topic other min.insync.replicas=2");
    day.run("reassign orders 102");
    let began = Instant::now();
    for minimum in [1, 2].into_iter().cycle() {
        day.run(&format!("set topic other min.insync.replicas={minimum}"));
        if day.run("reassigning") == "0" {
            break;
        }
        assert!(began.elapsed().as_secs() < 10, "the move has not ended");
        thread::sleep(Duration::from_millis(200));
    }
    let log = day.cluster.brokers[0].log_text();
    assert_eq!(log.matches("OPERATION_NOT_ATTEMPTED").count(), 0);
}

/// A throttled rebalance between brokers with two disks is begun, cancelled, begun again, and given another target.
/// Monitors take an offline replica for a failed disk. (Java's controller ends at the wrong replicas.)
#[test]
fn a_changed_rebalance_ends_at_its_target_and_shows_no_offline_replica() {
    let mut day = begin_with_small_fetches(2, &["data", "second"]);
    day.fill(&format!("orders 101,101,101,101 {THROTTLED}"), 4_000);
    day.fill("plain 101,101,101,101", 4);
    throttle(&mut day, 1_000);
    for target in ["102", "cancel", "102", "101:102"] {
        day.run(&format!("reassign orders {target}"));
        thread::sleep(Duration::from_millis(500));
    }
    throttle(&mut day, 1_000_000_000);
    day.run("reassign plain 101:102");
    let (began, mut ended) = (Instant::now(), None);
    while ended.is_none_or(|at: Instant| at.elapsed().as_secs() < 2) {
        let all = day.partitions().expect("a broker answers");
        assert!(all.iter().all(|it| it.offline.is_empty()), "{all:?}");
        assert!(began.elapsed() < super::TIMEOUT, "{all:?}");
        if all.iter().all(|it| is_on(&[101, 102], it)) {
            ended.get_or_insert_with(Instant::now);
        }
        thread::sleep(Duration::from_millis(10));
    }
}

/// Cruise Control throttles a move, sends it again if it seems stuck, and cancels it if the new broker goes down. Its
/// next plan moves the replicas, and then the leaders.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_move_is_repeated_cancelled_and_planned_again() {
    let mut day = begin_with_small_fetches(3, &["data"]);
    day.fill(
        &format!("orders 101:102,101:102 min.insync.replicas=2 {THROTTLED}"),
        4_000,
    );
    throttle(&mut day, 1_000);
    day.run("reassign orders 103:101");
    day.run("reassign orders 103:101");
    day.stop(&[103]);
    assert_eq!(day.run("reassigning"), "2");
    day.run("reassign orders cancel");
    day.wait_until("the old replicas", |all| {
        all.iter()
            .all(|it| it.replicas.len() == 2 && it.replicas.contains(&102))
    });
    day.run("produce orders 100");
    day.start(&[103]);
    throttle(&mut day, 1_000_000_000);
    day.run("reassign orders 103:101");
    day.wait_until("the new replicas", |all| {
        all.iter().all(|it| is_on(&[103, 101], it))
    });
    assert_eq!(day.run("elect preferred"), "0");
    day.wait_until("the new leaders", |all| {
        all.iter().all(|it| it.leader == 103)
    });
    day.expect_messages("orders", 4_100);
}

/// The only broker of a topic is lost. A reassignment away from it is stuck until a new broker takes its id.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_move_away_from_a_lost_broker_ends_when_it_is_replaced() {
    let mut day = Day::begin(2);
    day.fill("orders 101", 10);
    day.stop(&[101]);
    day.run("reassign orders 102");
    day.wipe(&[101]);
    day.start(&[101]);
    day.wait_until("the new replica", |all| is_on(&[102], &all[0]));
    day.run("produce orders 10");
}

/// The largest plan is in the settings of a controller, and every broker replays those. The moves are between two
/// brokers that do not exist, so they never end.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn brokers_serve_and_restart_beside_a_plan_of_100_000_moves() {
    let mut settings = Day::settings(2, releases::named());
    // The cleaner takes an eighth of Kafka's default heap. It would take half of the heap that tests give.
    settings
        .broker_properties
        .push("log.cleaner.dedupe.buffer.size=33554432".to_owned());
    let mut day = Day::with(
        &settings.with("broker.session.timeout.ms=3600000"),
        &["data"],
    );
    day.fill("orders 101:102,102:101", 100);
    (201..=202).for_each(|id| _ = day.cluster.fake_broker(id));
    for number in 0..20 {
        let topic = requests::assigned(&format!("large{number}"), &[&[201][..]; 5_000]);
        day.cluster
            .ask_leader(7, &requests::create(vec![topic], false), |_| true);
    }
    let (code, said) = inspection_commands::run_quietly(
        &day.cluster,
        "broker drain 201 --to 202 --execute --no-wait",
    );
    assert_eq!(code, Some(0), "{said}");
    wait_for("the first moves", TIMEOUT, || {
        let progress = day.cluster.metadata().progress().ok_or("no plan")?;
        let has_begun = (progress.moving, progress.total()) == (5, 100_000);
        has_begun.then_some(()).ok_or(progress.to_string())
    });
    for id in [101, 102] {
        day.run("produce orders 100");
        day.stop(&[id]);
        day.start(&[id]);
        wait_for("its replicas", TIMEOUT, || {
            let short = day.cluster.metadata().topics.counts().under_replicated;
            (short == 0).then_some(()).ok_or(short.to_string())
        });
    }
    day.expect_messages("orders", 300);
    day.expect_status("0 of 100000 moves done, 5 under way");
}
