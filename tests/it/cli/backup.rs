//! `kraftd backup`, and a restore from its file.

use std::{fs, os::unix::fs::PermissionsExt};

use kraftd::{controller::LoadedSnapshot, inspect::backup};
use serde_json::{Value, json};
use testing::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Settings},
    limit::RunInTime,
};

use crate::cli::{
    home::{kraftd, text},
    inspect::{create, fields, remote, start},
};

#[test]
fn a_backup_replaces_only_one_with_the_same_cluster_id() {
    // At this version, DescribeCluster is refused.
    let settings = || Settings::new(Kind::Kraftd, 1, 0).at_version("3.6");
    let [cluster, other] = [(); 2].map(|()| Cluster::start(&settings()));
    let file = cluster.folder().join("nightly");
    let backup = format!("backup {}", file.display());
    for _ in ["new", "replaced"] {
        let written = remote(&cluster, &backup);
        assert!(written.status.success(), "{written:?}");
    }
    let assert_kept = |cluster: &Cluster, words: &str, cause: &str| {
        let (before, refused) = (fs::read(&file).expect("reads"), remote(cluster, words));
        assert!(
            !refused.status.success() && text(&refused.stderr).contains(cause),
            "{refused:?}"
        );
        assert_eq!(fs::read(&file).expect("reads"), before);
    };
    other.write("padding", "x");
    assert_kept(&other, &backup, "is a backup of another cluster");
    let with_id = format!("{backup} --cluster-id {}", cluster.cluster_id);
    assert_kept(&other, &with_id, "are not of cluster");
    assert!(remote(&cluster, &with_id).status.success());

    fs::remove_file(&file).expect("it is there");
    let content = LoadedSnapshot {
        state: cluster.metadata(),
        ..Default::default()
    };
    let write_without_id = || backup::write(&file, &content, None, &|_| {});
    write_without_id().expect("writes");
    assert_kept(&cluster, &backup, "without a cluster id");
    write_without_id().expect_err("neither id is known");
}

#[test]
fn a_backup_alone_restores_a_quorum() {
    let (mut cluster, _) = start(1, &[]);
    create(&cluster, "orders", &[&[101, 102]], "2");
    let file = cluster.folder().join("nightly");
    fs::write(&file, "node.id=1").expect("writes");
    let refused = remote(&cluster, "backup nightly");
    assert!(
        text(&refused.stderr).contains("is not a backup"),
        "{refused:?}"
    );
    fs::remove_file(&file).expect("it is there");
    for _ in ["new", "replaced"] {
        let written = remote(&cluster, "backup nightly");
        assert!(written.status.success(), "{written:?}");
    }
    assert_eq!(
        fs::metadata(&file).expect("a file").permissions().mode() & 0o777,
        0o600
    );
    let (other, _) = start(1, &[]);
    let refused = remote(&other, &format!("backup {}", file.display()));
    assert!(
        text(&refused.stderr).contains("is a backup of another cluster"),
        "{refused:?}"
    );
    let dumped = kraftd(&["dump"]).arg(&file).output_in_time().expect("runs");
    assert!(text(&dumped.stdout).contains("\"orders\""), "{dumped:?}");
    let before = fields(
        &remote(&cluster, "partition list --json"),
        "partitions",
        &["topic", "isr", "minIsr"],
    );

    cluster.controllers[0].kill();
    cluster.controllers[0].replace_disk(&cluster.cluster_id);
    let properties = cluster.controllers[0].properties();
    let recover = |backup: &std::path::Path, options: &[&str]| {
        let mut command = kraftd(&["recover"]);
        text(
            &command
                .arg(&properties)
                .arg(backup)
                .args(options)
                .output_in_time()
                .expect("runs")
                .stdout,
        )
    };
    let (bytes, cut) = (fs::read(&file).expect("reads"), file.with_extension("cut"));
    fs::write(&cut, &bytes[..bytes.len() - 9]).expect("writes");
    assert!(recover(&cut, &[]).contains("is damaged or incomplete"));
    let first_batch = 12 + u32::from_be_bytes(bytes[8..12].try_into().expect("a length")) as usize;
    for (length, cause) in [
        (0, "is empty"),
        (first_batch, "before the footer"),
        (bytes.len() - 9, "incomplete batch"),
    ] {
        fs::write(&cut, &bytes[..length]).expect("writes");
        let dumped = kraftd(&["dump"]).arg(&cut).output_in_time().expect("runs");
        assert!(
            !dumped.status.success() && text(&dumped.stderr).contains(cause),
            "{dumped:?}"
        );
    }
    let report = recover(&file, &[]);
    assert!(
        report.contains(&format!("backup of cluster {}", cluster.cluster_id)),
        "{report}"
    );
    let (_, offset) = report
        .rsplit_once("--accept-loss-from ")
        .expect("a command");
    recover(&file, &["--accept-loss-from", offset.trim()]);
    cluster.controllers[0].start();
    cluster.wait_for_leader(ELECTION_TIMEOUT);
    let address = format!("127.0.0.1:{}", cluster.controllers[0].port);
    let dumped = text(
        &kraftd(&["dump", "--json", &address])
            .output_in_time()
            .expect("runs")
            .stdout,
    );
    let partition = dumped
        .lines()
        .rfind(|it| it.contains("\"PARTITION_RECORD\""));
    let partition: Value = serde_json::from_str(partition.expect("a partition")).expect("JSON");
    for epoch in ["leaderEpoch", "partitionEpoch"] {
        assert!(
            partition["data"][epoch].as_i64() >= Some(1_000_000),
            "{partition}"
        );
    }
    let after = fields(
        &remote(&cluster, "partition list --json"),
        "partitions",
        &["topic", "isr", "minIsr"],
    );
    assert_eq!(before, json!([["orders", [101, 102], 2]]));
    // The order in which brokers start must not choose the leader.
    assert_eq!(after, json!([["orders", [101], 2]]));
}
