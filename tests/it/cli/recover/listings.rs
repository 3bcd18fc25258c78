//! `kraftd storage list-partitions`, and a backup that is restored with its output. tests/java/random_migrations has
//! real brokers.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Output,
    thread,
    time::Duration,
};

use kraftd::{
    log::directory,
    protocol::{
        Epoch, Offset,
        record_batch::RecordBatch,
        records::{MetadataRecord, NoOpRecord},
    },
};
use serde_json::{Value, json};
use testing::{limit::RunInTime, process::new_command};

use super::quorum::Quorum;
use crate::cli::home::{CLUSTER_ID, text};

const SEGMENT: &str = "00000000000000000000.log";

/// A stopped broker with the disks `a` and `b`.
struct Broker(PathBuf);

impl Broker {
    fn new(dir: &Path) -> Broker {
        let (broker, dir) = (Broker(dir.to_owned()), dir.display());
        let quorum = "controller.listener.names=CONTROLLER\ncontroller.quorum.voters=1@localhost:1";
        broker.write(
            "broker.properties",
            format!(
                "process.roles=broker\n\
                 node.id=11\n\
                 listeners=PLAINTEXT://localhost:0\n\
                 {quorum}\n\
                 log.dirs={dir}/a,{dir}/b\n"
            ),
        );
        assert!(
            broker
                .storage(&["format", "-t", CLUSTER_ID])
                .status
                .success()
        );
        broker
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        let path = self.0.join(name);
        fs::create_dir_all(path.parent().expect("a folder")).expect("creates");
        fs::write(path, bytes).expect("writes");
    }

    fn add(&self, folder: &str, segment: &str, bytes: &[u8]) {
        self.write(
            &format!("{folder}/partition.metadata"),
            "version: 0\ntopic_id: TTTTTTTTTTTTTTTTTTTTTQ",
        );
        self.write(&format!("{folder}/{segment}"), bytes);
    }

    fn storage(&self, words: &[&str]) -> Output {
        let mut command = new_command(testing::kraftd());
        command
            .arg("storage")
            .args(words)
            .arg("-c")
            .arg(self.0.join("broker.properties"));
        command.output_in_time().expect("runs")
    }

    #[track_caller]
    fn refuses(&self, reason: &str) {
        let listed = self.storage(&["list-partitions"]);
        assert!(
            !listed.status.success()
                && listed.stdout.is_empty()
                && text(&listed.stderr).contains(reason),
            "{listed:?}"
        );
    }
}

/// Returns three batches of equal size, with two messages each, of the epochs 0, 1 and 2.
fn messages() -> Vec<u8> {
    let record = MetadataRecord::from(NoOpRecord::default());
    let batch = |nth: i32| {
        RecordBatch::of_records(Offset(2 * i64::from(nth)), Epoch(nth), 0, [(&record, 0); 2])
            .expect("encodes")
    };
    (0..3).flat_map(|nth| batch(nth).bytes().to_vec()).collect()
}

#[test]
fn a_listing_has_the_end_of_each_log() {
    let dir = tempfile::tempdir().expect("a folder");
    let (broker, whole) = (Broker::new(dir.path()), messages());
    let index = |position: usize| [(position as u64).to_be_bytes(), [0; 8], [0; 8]].concat();
    // Only the index leads past the damaged start.
    broker.add("a/t-0", SEGMENT, &[&[0; 30], &whole[30..]].concat());
    broker.write("a/t-0/00000000000000000000.index", index(whole.len() / 3));
    // A torn tail, and an index that points into it.
    broker.add("b/t-1", SEGMENT, &whole[..whole.len() - 1]);
    broker.write(
        "b/t-1/00000000000000000000.index",
        index(whole.len() / 3 * 2),
    );
    // A new, preallocated segment.
    broker.add("a/t-2", SEGMENT, &whole);
    broker.add("a/t-2", "00000000000000000006.log", &[0; 4096]);
    // Retention has deleted all messages, and a leader has never had any.
    for (folder, segment) in [("a/t-3", "00000000000000000500.log"), ("a/t-4", SEGMENT)] {
        broker.add(folder, segment, &[]);
        broker.write(&format!("{folder}/leader-epoch-checkpoint"), "0\n1\n9 0\n");
    }
    for folder in [
        "a/t-5.1f-delete",
        "b/t-0.1f-future",
        "a/t-6.1f-stray",
        "a/__cluster_metadata-111",
        "a/lost+found",
    ] {
        broker.add(folder, SEGMENT, &whole);
    }
    let listed = broker.storage(&["list-partitions"]);
    assert!(text(&listed.stderr).contains("t-6.1f-stray"), "{listed:?}");
    let listing: Value = serde_json::from_slice(&listed.stdout).expect("JSON");
    let ends = listing["partitions"]
        .as_array()
        .expect("a list")
        .iter()
        .map(|it| json!([it["lastEpoch"], it["endOffset"]]));
    assert_eq!(
        Value::from_iter(ends),
        json!([[2, 6], [1, 4], [2, 6], [9, 500], [-1, 0]])
    );
}

/// Returns a field of each partition in the broker's listing.
fn listed(broker: &Broker, field: &str) -> Value {
    let listing = broker.storage(&["list-partitions"]);
    let listing: Value = serde_json::from_slice(&listing.stdout).expect("JSON");
    let partitions = listing["partitions"].as_array().expect("a list").iter();
    partitions.map(|it| it[field].clone()).collect()
}

#[test]
fn messages_of_the_formats_before_kafka_0_11_count() {
    // One message each, at the offsets 0 and 1.
    const MAGIC_0: &[u8] =
        b"\0\0\0\0\0\0\0\0\0\0\0\x0f\x35\xb4\x92\xf2\0\0\xff\xff\xff\xff\0\0\0\x01\x78";
    const MAGIC_1: &[u8] = b"\0\0\0\0\0\0\0\x01\0\0\0\x17\x6b\x8f\x7a\x5c\x01\0\0\0\x01\x58\x96\xdf\xd0\0\xff\xff\xff\xff\0\0\0\x01\x78";
    let dir = tempfile::tempdir().expect("a folder");
    let (broker, old) = (Broker::new(dir.path()), [MAGIC_0, MAGIC_1].concat());
    let new = messages();
    broker.add("a/t-0", SEGMENT, &old);
    broker.add("a/t-1", SEGMENT, &old[..old.len() - 1]);
    broker.add("a/t-2", SEGMENT, &[&old, &new[new.len() / 3..]].concat());
    broker.add("a/t-3", SEGMENT, &[&old[..], &[0; 100]].concat());
    assert_eq!(listed(&broker, "endOffset"), json!([2, 1, 6, 2]));
    assert_eq!(listed(&broker, "lastEpoch"), json!([-1, -1, 2, -1]));
}

#[test]
fn a_log_that_begins_before_its_first_segment_is_tiered() {
    let dir = tempfile::tempdir().expect("a folder");
    let broker = Broker::new(dir.path());
    for (folder, start) in [("a/t-0", 0), ("a/t-1", 500)] {
        broker.add(folder, "00000000000000000500.log", &[]);
        broker.write(
            &format!("{folder}/leader-epoch-checkpoint"),
            format!("0\n1\n3 {start}\n"),
        );
    }
    assert_eq!(listed(&broker, "isTiered"), json!([false, false]));
    let file = fs::read_to_string(dir.path().join("broker.properties")).expect("reads");
    broker.write(
        "broker.properties",
        file + "remote.log.storage.system.enable=true\n",
    );
    assert_eq!(listed(&broker, "isTiered"), json!([true, false]));
}

#[test]
fn a_listing_that_could_mislead_is_refused() {
    let dir = tempfile::tempdir().expect("a folder");
    let broker = Broker::new(dir.path());
    broker.add("a/__cluster_metadata-0", SEGMENT, &messages());
    broker.refuses("must not start with its old metadata log");
    broker.write(&format!("b/t-0/{SEGMENT}"), messages());
    broker.refuses("has messages, but no topic id");
    broker.add("a/t-0", SEGMENT, &[]);
    broker.add("b/t-0", SEGMENT, &[]);
    broker.refuses("are the same partition");
    fs::remove_dir_all(dir.path().join("b")).expect("deletes");
    broker.refuses("mount or repair it");
    let _running = directory::MetadataDirectory::open(&dir.path().join("a")).expect("locks");
    broker.refuses("Broker 11 is running");
}

#[test]
fn a_backup_is_restored_with_a_listing_or_with_a_warning() {
    let mut quorum = Quorum::start(false);
    let broker = Broker::new(quorum.cluster.folder());
    let [backup, listing] =
        ["backup", "listing"].map(|name| broker.0.join(name).display().to_string());
    assert!(
        quorum
            .kraftd(&["backup", &backup, "-c"], 0, &[])
            .status
            .success()
    );
    quorum.kill_all();
    (0..3).for_each(|at| quorum.lose_disk(at));
    let report = text(&quorum.kraftd(&["recover"], 0, &[&backup]).stdout);
    for said in [report, quorum.recover(0, &[&backup])] {
        assert!(
            said.contains("loses ALL messages") && said.contains("list-partitions"),
            "{said}"
        );
    }

    broker.add("a/later-0", SEGMENT, &messages());
    let listed = text(&broker.storage(&["list-partitions"]).stdout);
    for (bytes, reason) in [
        (&b""[..], "it is empty"),
        (b"{\0}\0", "NUL bytes"),
        (&listed.as_bytes()[..90], "EOF"),
        (
            listed.replace(CLUSTER_ID, "other").as_bytes(),
            "a broker of cluster other",
        ),
        (listed.as_bytes(), "both list broker 11"),
    ] {
        broker.write("listing", bytes);
        let refused = quorum.kraftd(
            &["recover"],
            1,
            &[&backup, "--partitions", &listing, &listing],
        );
        assert!(
            !refused.status.success() && text(&refused.stderr).contains(reason),
            "{refused:?}"
        );
    }
    broker.write("listing", format!("\u{feff}{listed}\r\n"));
    thread::sleep(Duration::from_secs(1));
    let said = quorum.recover(1, &[&backup, "--partitions", &listing]);
    assert!(
        said.contains("end of this log: later.") && !said.contains("WARNING"),
        "{said}"
    );
    assert!(quorum.records(1).contains("later"));
    assert!(
        quorum.next_producer_id(1) >= quorum.next_producer_id(0) + 1_000_000,
        "a second restore repeats producer ids"
    );
}
