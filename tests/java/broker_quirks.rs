//! Checks what `src/metadata/broker_quirks.rs` assumes of Java's brokers, with the oldest release that has each quirk
//! and with the newest.

use std::{fs, slice};

use kraftd::protocol::Offset;
use testing::{metadata_world::World, script::Command};

use crate::{
    broker_scenarios::{Day, disks::move_replica},
    conformance::to_hex,
    kafka::{NEWEST_VERSION, RELEASE},
    oracle::Oracle,
};

const WITH_TRANSACTIONS: [&str; 2] = ["3.6.2", RELEASE];
const WITH_DIRECTORIES: [(&str, &str); 2] = [("3.7.2", "3.7-IV4"), (RELEASE, NEWEST_VERSION)];
const WITH_ELIGIBLE_REPLICAS: [&str; 3] = ["4.1.2", "4.3.1", RELEASE];

/// Plays commands, and returns the records that they have written.
fn play(world: &mut World, commands: &[&str]) -> String {
    let end = world.state_end();
    for command in commands {
        let played = world.play(&mut Command::parse(command));
        played.expect("a command");
    }
    records_from(world, end)
}

fn records_from(world: &World, end: Offset) -> String {
    let records = world.records_from(end).into_iter();
    let encoded = records.map(|(_, record, version)| record.encode(version).expect("was written"));
    let encoded: Vec<String> = encoded.map(|record| to_hex(&record)).collect();
    encoded.join(" ")
}

/// A broker applies the partitions of a state before its settings. So it must have applied a new minimum before it
/// reads an ISR that the controller judges by it.
#[test]
fn brokers_apply_a_new_minimum_before_a_later_isr() {
    let mut world = World::default();
    let create = "create-topic t replicas=1,2 min.insync.replicas=1";
    play(&mut world, &["cluster metadata.version=4.1", "start 1 2"]);
    play(&mut world, &[create]);
    let before = records_from(&world, Offset(0));
    let raise = "alter-config topic/t min.insync.replicas=2";
    let at_once = play(&mut world, &[raise, "heartbeat 2 want-fence"]);
    for release in WITH_ELIGIBLE_REPLICAS {
        let mut broker = Oracle::of_publishing(release);
        let applied = broker.ask(&[before.clone(), at_once.clone()]);
        let raised = "{min.insync.replicas=2}";
        assert_eq!(
            applied[1],
            format!("{raised}/2/[] {raised}/1/[]"),
            "{release}"
        );
    }
}

/// A new topic must not get the settings of a deleted one: an old `retention.ms` would delete its messages. And the
/// removal of a user must not remove the others. A 4.1 broker must also survive the new minimum (KAFKA-19497).
#[test]
fn brokers_that_read_deletions_with_other_records_are_right() {
    let commands = [
        "start 1",
        "create-topic t replicas=1 retention.ms=1000",
        "delete-topic t",
        "create-topic t replicas=1",
        "delete-topic t",
        "create-topic t replicas=1 segment.ms=1000",
        "alter-config broker/ min.insync.replicas=2",
        "alter-scram test",
        "alter-scram admin -test",
        "alter-scram broker temporary",
        "alter-scram -temporary",
    ];
    for (version, releases) in [
        ("3.6", &WITH_TRANSACTIONS[..]),
        ("4.1", &WITH_ELIGIBLE_REPLICAS),
    ] {
        let mut world = World::default();
        play(
            &mut world,
            &[&format!("cluster metadata.version={version}")],
        );
        play(&mut world, &commands);
        let log = records_from(&world, Offset(0));
        for release in releases {
            let applied = Oracle::of_publishing(release).ask(slice::from_ref(&log));
            let newest = applied[0].split(' ').next_back();
            assert_eq!(
                newest,
                Some("{segment.ms=1000}/1/[admin,broker]"),
                "{release}"
            );
        }
    }
}

/// Broker 1 has two disks. It does not report a replica that is added, but does when the controller asks.
#[test]
fn brokers_report_their_replicas_when_they_are_asked() {
    let mut world = World::default();
    let begin = [
        "cluster metadata.version=3.6",
        "start 2",
        "register 1 dirs=1a,1b",
        "heartbeat 1",
        "create-topic old replicas=1",
    ];
    play(&mut world, &begin);
    let (mut steps, mut expected) = (vec![records_from(&world, Offset(0))], vec![true]);
    let commands: [(&[&str], bool); 9] = [
        (&["update-feature metadata.version=3.7"], false),
        // All its directories were MIGRATING.
        (&["register 1 same dirs=1a,1b"], true),
        (
            &["assign-dirs 1 old-0=1a", "create-topic t replicas=2"],
            true,
        ),
        (&["reassign t-0=2,1"], false),
        // The list of directories stays the same.
        (&["alter-partition t-0 isr=2,1"], true),
        (&["assign-dirs 1 t-0=1a"], true),
        (&["heartbeat 1 offline=1a"], false),
        (&["advance 10s"], false),
        // A new controller asks for replacements.
        (&["restart-controller"], true),
    ];
    for (commands, reports) in commands {
        steps.push(play(&mut world, commands));
        expected.push(reports);
    }
    for (release, _) in WITH_DIRECTORIES {
        let applied = Oracle::of_publishing(release).ask(&steps);
        let reports: Vec<bool> = applied.iter().map(|it| it.contains('?')).collect();
        assert_eq!(reports, expected, "{release}");
    }
}

/// Broker 101 has all messages, and 102 is behind. If a blank disk had the proof, 101 would lead, and 102 would lose
/// its messages.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn brokers_prove_an_orderly_stop_only_with_their_files() {
    for release in WITH_DIRECTORIES {
        let mut day = Day::with(&Day::settings(2, release), &["data"]);
        day.fill("orders 101:102", 100);
        day.stop(&[102, 101]);
        day.format_again(&[101]);
        day.start(&[101]);
        day.wait_until_offline(&[]);
        day.expect_messages("orders", 100);
        day.stop(&[101]);
        day.wipe(&[101]);
        day.start(&[101, 102]);
        day.wait_until_offline(&["orders-0"]);
        day.run("elect unclean");
        day.wait_until_whole();
        day.expect_messages("orders", 100);
    }
}

/// Broker 101 is killed, and returns with a blank disk while its old session lasts. If its report counted, it would
/// lead, and 102 would lose its messages. If it did not repeat the report, `alone` would stay offline.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn brokers_repeat_a_report_that_precedes_their_registration() {
    for release in [("3.9.2", "3.9"), (RELEASE, NEWEST_VERSION)] {
        let mut settings = Day::settings(2, release);
        let long_session = "broker.session.timeout.ms=25000";
        settings.controller_properties.push(long_session.to_owned());
        let mut day = Day::with(&settings, &["data"]);
        day.fill("orders 101:102", 100);
        day.fill("alone 101", 1);
        day.stop(&[102]);
        day.kill(101);
        day.wipe(&[101]);
        day.start(&[101]);
        day.start(&[102]);
        day.wait_until_offline(&["orders-0"]);
        let log = fs::read_to_string(day.disk(101, "server.log")).expect("a log");
        assert!(log.contains("STALE_BROKER_EPOCH"), "{release:?}");
        day.run("elect unclean");
        day.wait_until_whole();
        day.expect_messages("orders", 100);
    }
}

/// The folders are copied to a new volume without the marker of the orderly stop. The advice of `kraftd status` keeps
/// all messages.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn brokers_accept_their_old_directory_id() {
    for release in WITH_DIRECTORIES {
        let mut day = Day::with(&Day::settings(2, release), &["data"]);
        day.fill("orders 101:102", 100);
        day.stop(&[102]);
        day.run("produce orders 100");
        day.stop(&[101]);
        let meta = day.disk(101, "data/meta.properties");
        let old = fs::read(&meta).expect("meta.properties");
        fs::remove_file(day.disk(101, "data/.kafka_cleanshutdown")).expect("the marker");
        day.format_again(&[101]);
        day.start(&[101, 102]);
        day.wait_until_offline(&["orders-0"]);
        day.expect_status("Write this line into the meta.properties of that directory");
        day.stop(&[101]);
        fs::write(&meta, old).expect("meta.properties");
        day.start(&[101]);
        day.wait_until_whole();
        day.expect_messages("orders", 200);
    }
}

/// If the broker created a replacement, it would lead without messages, and not start with the repaired disk.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn brokers_with_a_failed_disk_create_no_replacement() {
    for release in WITH_DIRECTORIES {
        let mut day = Day::with(&Day::settings(1, release), &["data", "second"]);
        day.fill("orders 101", 100);
        move_replica(&mut day, "orders", "second");
        day.stop(&[101]);
        let (disk, away) = (day.disk(101, "second"), day.disk(101, "away"));
        fs::rename(&disk, &away).expect("the disk");
        fs::write(&disk, "").expect("a file in its place");
        day.start(&[101]);
        day.wait_until_offline(&["orders-0"]);
        assert_eq!(day.run("elect unclean"), "1");
        day.expect_status(
            "The messages were in a log directory that broker 101 no longer has (directory.id=",
        );
        day.stop(&[101]);
        fs::remove_file(&disk).expect("the file");
        fs::rename(&away, &disk).expect("the disk");
        day.start(&[101]);
        day.wait_until_whole();
        day.expect_messages("orders", 100);
    }
}
