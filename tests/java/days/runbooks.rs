//! Days with an upgrade, and with tiered storage.

use std::fs;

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

/// Most messages are only in remote storage. One broker loses its volume, and later both do.
#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn brokers_with_tiered_storage_are_replaced() {
    let remote = tempfile::tempdir().expect("a temporary folder");
    let mut compile = new_command("javac");
    compile.args(["-proc:none", "-cp", &kafka::classpath(RELEASE), "-d"]);
    compile
        .arg(remote.path())
        .arg(repository("tests/java/days/FolderStorage.java"));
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
    let mut day = Day::with(&settings, &["data"]);
    day.fill(
        "orders 101:102 remote.storage.enable=true segment.bytes=1048576 local.retention.bytes=1",
        4_000,
    );
    wait_for("the first segment to be only remote", TIMEOUT, || {
        let first = day.disk(101, "data/orders-0/00000000000000000000.log");
        fs::metadata(first).map_or(Ok(()), |file| Err(format!("{file:?}")))
    });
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
