//! Days with an upgrade, and with tiered storage.

use std::fs;

use tempfile::TempDir;
use testing::{metadata_world::level, repository};

use super::{Day, TIMEOUT};
use crate::{
    kafka::{self, NEWEST_VERSION, RELEASE},
    process::{new_command, run_to_end, wait_for},
};

/// The metadata.version is raised from one that knows no directories, and eligible replicas are turned on. Then all
/// brokers stop, and their volumes are formatted again.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn an_upgraded_cluster_keeps_its_messages() {
    let mut day = Day::with(&Day::settings(2, (RELEASE, "3.6-IV2")), &["data"]);
    day.fill("orders 101:102,102:101", 100);
    let newest = level(NEWEST_VERSION).expect("a metadata.version");
    day.run(&format!("upgrade metadata.version {newest}"));
    day.run("upgrade eligible.leader.replicas.version 1");
    day.wait_until_whole();
    day.stop(&[102]);
    day.run("produce orders 100");
    day.stop(&[101]);
    day.format_again(&[101, 102]);
    day.start(&[101, 102]);
    day.wait_until_whole();
    day.expect_messages("orders", 200);
}

/// Starts two brokers whose remote storage is in a folder.
fn with_tiered_storage() -> (Day, TempDir) {
    let remote = tempfile::tempdir().expect("a temporary folder");
    let mut compile = new_command("javac");
    compile.args(["-proc:none", "-cp", &kafka::classpath(RELEASE), "-d"]);
    compile
        .arg(remote.path())
        .arg(repository("tests/java/broker_scenarios/FolderStorage.java"));
    run_to_end("javac", compile);
    let enable = "remote.log.storage.system.enable=true";
    let mut settings = Day::settings(2, (RELEASE, NEWEST_VERSION)).with(enable);
    let folder = remote.path().display();
    settings.broker_properties.push(format!(
        "{enable}\n\
         remote.log.storage.manager.class.name=FolderStorage\n\
         remote.log.storage.manager.class.path={folder}\n\
         rsm.config.folder={folder}\n\
         remote.log.metadata.manager.listener.name=PLAINTEXT\n\
         rlmm.config.remote.log.metadata.topic.replication.factor=2\n\
         rlmm.config.remote.log.metadata.topic.num.partitions=1\n\
         remote.log.manager.task.interval.ms=500\n\
         log.initial.task.delay.ms=500\n\
         log.retention.check.interval.ms=500"
    ));
    (Day::with(&settings, &["data"]), remote)
}

/// Creates a topic with 4,000 messages, whose first ones are only in remote storage.
fn fill_remote_storage(day: &mut Day, topic: &str) {
    let settings = "remote.storage.enable=true segment.bytes=1048576 local.retention.bytes=1";
    day.fill(&format!("{topic} 101:102 {settings}"), 4_000);
    wait_for("the first segment to be only remote", TIMEOUT, || {
        let first = day.disk(101, &format!("data/{topic}-0/00000000000000000000.log"));
        fs::metadata(first).map_or(Ok(()), |file| Err(format!("{file:?}")))
    });
}

/// All metadata is lost, and the backup is older than one of two tiered topics.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_restore_keeps_the_messages_in_remote_storage() {
    let (mut day, _remote) = with_tiered_storage();
    let (dir, file) = (
        day.cluster.folder().to_owned(),
        day.cluster.controllers[0].properties(),
    );
    let run = |line: String| {
        let mut shell = new_command("sh");
        let kraftd = testing::kraftd().display().to_string();
        shell
            .args(["-c", &format!("kraftd() {{ {kraftd} \"$@\"; }}; {line}")])
            .current_dir(&dir);
        run_to_end(&line, shell)
    };
    fill_remote_storage(&mut day, "before");
    run(format!("kraftd backup backup -c {}", file.display()));
    fill_remote_storage(&mut day, "later");
    day.fill("local 101:102", 10);
    day.stop(&[102, 101]);
    let controller = &mut day.cluster.controllers[0];
    controller.kill();
    controller.replace_disk(&day.cluster.cluster_id);
    for broker in &day.cluster.brokers {
        fs::remove_dir_all(broker.metadata_folder()).expect("the log");
        run(format!(
            "kraftd storage list-partitions -c {} > {}.json",
            broker.properties().display(),
            broker.id
        ));
    }
    let report = run(format!(
        "kraftd recover {} backup --partitions 101.json 102.json",
        file.display()
    ));
    assert!(
        report.contains("that this log does not know of: later."),
        "{report}"
    );
    run(report.lines().last().expect("a command").to_owned());
    day.cluster.controllers[0].start();
    day.start(&[101, 102]);
    day.wait_until_whole();
    for topic in ["before", "later"] {
        day.wait_for_answer(&format!("consume {topic} 4000"), "4000");
    }
    day.expect_messages("local", 10);
}

/// Most messages are only in remote storage. One broker loses its volume, and later both do.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn brokers_with_tiered_storage_are_replaced() {
    let (mut day, _remote) = with_tiered_storage();
    fill_remote_storage(&mut day, "orders");
    day.stop(&[102]);
    day.wipe(&[102]);
    day.start(&[102]);
    day.wait_until_whole();
    assert_eq!(day.run("consume orders 4000"), "4000");
    day.stop(&[101, 102]);
    day.wipe(&[101, 102]);
    day.start(&[101, 102]);
    day.wait_until_whole();
    day.run("produce orders 10");
}
