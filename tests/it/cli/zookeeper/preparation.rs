//! `--prepare` and `--undo`, on directories as a broker with ZooKeeper leaves them.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Output,
};

use kraftd::{
    inspect::backup::write_import,
    log::{lost_majority::Survivor, zookeeper::Format},
    protocol::{Epoch, ErrorCode, NodeId, Offset, Uuid},
    zookeeper::{Options, convert},
};
use tempfile::TempDir;
use testing::{
    client::Client,
    kafka::RELEASE,
    limit::RunInTime,
    needs,
    process::{Process, free_port, new_command},
    repository, requests,
    zookeeper::{CLUSTER_ID, ORDERS_ID, small_cluster, state},
};

use super::tree;
use crate::cli::home::{fake_kafka, kraftd, text, wait_until};

const PREPARE: &str = "import-zookeeper node --prepare backup";
const UNDO: &str = "import-zookeeper node --undo";
const METADATA_DIR: &str = "a/__cluster_metadata-1";
const LOG_STARTS: &str = "a/log-start-offset-checkpoint";
const OTHER_ID: &str = "version: 0\ntopic_id: b3RoZXJvdGhlcm90aGVybw";

/// Broker 1 of the small cluster, with the disks `a` and `b`, and its new file `node`.
struct Host(TempDir);

impl Host {
    fn new(has_both_roles: bool) -> Host {
        let host = Host(tempfile::tempdir().expect("a folder"));
        let (port, own) = (
            free_port(),
            format!("PLAINTEXT://127.0.0.1:{}", free_port()),
        );
        let lines = match has_both_roles {
            true => format!(
                "broker,controller\ncontroller.quorum.voters=1@127.0.0.1:{port}\nlisteners={own},CONTROLLER://127.0.0.1:{port}"
            ),
            false => {
                format!("broker\ncontroller.quorum.voters=11@127.0.0.1:{port}\nlisteners={own}")
            }
        };
        host.write(
            "node",
            &format!(
                "node.id=1\n\
                 log.dirs=a,b\n\
                 controller.listener.names=CONTROLLER\n\
                 process.roles={lines}\n"
            ),
        );
        host.write(
            "a/meta.properties",
            &format!("#\n#Mon\ncluster.id={CLUSTER_ID}\nversion=0\nbroker.id=1\n"),
        );
        host.write("b/meta.properties", "version=0\r\nbroker.id=1\r\n");
        host.write(
            "a/orders-0/partition.metadata",
            &format!("version: 0\ntopic_id: {ORDERS_ID}"),
        );
        for folder in ["a/orders-0", "b/old-0", "b/gone-0.0123-delete"] {
            host.write(&format!("{folder}/00000000000000000000.log"), "messages");
            host.write(&format!("{folder}/leader-epoch-checkpoint"), "0\n1\n4 0\n");
        }
        host.import(900);
        host
    }

    fn import(&self, zxid: i64) {
        let import = convert(tree(small_cluster(), zxid), &Options::default());
        write_import(&self.path("backup"), &import.content, CLUSTER_ID, &|_| {}).expect("writes");
    }

    /// Writes the files `11` to `13` for the controllers with these ids.
    fn add_controllers(&self) {
        let ports = [11, 12, 13].map(|id| (id, free_port()));
        let voters = ports
            .map(|(id, port)| format!("{id}@127.0.0.1:{port}"))
            .join(",");
        for (id, port) in ports {
            let lines = format!(
                "process.roles=controller\nnode.id={id}\nlog.dirs=c{id}\ncontroller.quorum.voters={voters}\n\
                 controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://127.0.0.1:{port}\n"
            );
            self.write(&id.to_string(), &lines);
        }
    }

    fn start(&self, file: &str) -> Process {
        let mut command = kraftd(&["server", file]);
        command.current_dir(&self.0);
        Process::start(file, command, &self.path(&format!("{file}.log")))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn write(&self, name: &str, content: &str) {
        let path = self.path(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("creates");
        fs::write(path, content).expect("writes");
    }

    fn run(&self, before: &[&str], words: &str) -> Output {
        let mut command = new_command("env");
        command
            .args(before)
            .arg(testing::kraftd())
            .args(words.split(' '));
        command.current_dir(&self.0).output_in_time().expect("runs")
    }

    #[track_caller]
    fn succeeds(&self, words: &str) -> String {
        let output = self.run(&[], words);
        assert!(output.status.success(), "{words}: {output:?}");
        text(&output.stdout)
    }

    /// Also checks that the disks stay as they are.
    #[track_caller]
    fn refuses(&self, words: &str, cause: &str) {
        let (before, kafka) = (
            self.disks(),
            fake_kafka(self.0.path(), RELEASE, "#!/bin/sh\nexit 1\n"),
        );
        let output = self.run(&[&format!("KAFKA_HOME={}", kafka.display())], words);
        let said = text(&output.stdout) + &text(&output.stderr);
        assert!(
            output.status.code() == Some(1) && said.contains(cause),
            "{cause}: {said}"
        );
        assert_eq!(self.disks(), before, "{said}");
    }

    /// Returns the files on the broker's disks, without locks and the temporary files that Kafka ignores.
    fn disks(&self) -> BTreeMap<PathBuf, String> {
        fn add(dir: &Path, files: &mut BTreeMap<PathBuf, String>) {
            for path in kraftd::files::list(dir) {
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                if path.is_dir() || !(name == ".lock" || name.contains(".tmp")) {
                    add(&path, files);
                    files.insert(path.clone(), text(&fs::read(&path).unwrap_or_default()));
                }
            }
        }
        let mut files = BTreeMap::new();
        ["a", "b"]
            .iter()
            .for_each(|it| add(&self.path(it), &mut files));
        files
    }

    fn formats(&self) -> [Format; 2] {
        ["a", "b"].map(|it| Format::of(&self.path(it)).expect("readable"))
    }

    fn directory_ids(&self) -> Vec<Uuid> {
        let id = |format| match format {
            Format::Kraft(it) => it.directory_id,
            Format::None | Format::ZooKeeper { .. } | Format::Unfinished => None,
        };
        self.formats().into_iter().filter_map(id).collect()
    }

    fn has_topic_id(&self) -> bool {
        fs::read(self.path("b/old-0/partition.metadata")).is_ok_and(|it| it.len() == 43)
    }

    #[track_caller]
    fn assert_prepared(&self, offset: i64) {
        assert!(
            self.formats()
                .iter()
                .all(|it| matches!(it, Format::Kraft(it) if it.cluster_id == CLUSTER_ID))
        );
        assert!(self.has_topic_id());
        let snapshot = format!("__cluster_metadata-0/{offset:020}-0000000001.checkpoint");
        let dirs = ["a", METADATA_DIR].map(|it| self.path(it));
        let places = dirs
            .map(|it| {
                [
                    it.join(&snapshot),
                    it.join("__cluster_metadata-101").join(&snapshot),
                ]
            })
            .concat();
        assert_eq!(
            places.iter().filter(|it| it.is_file()).count(),
            1,
            "{:#?}",
            self.disks().keys()
        );
    }
}

#[test]
fn either_command_follows_one_that_was_killed_at_any_step() {
    needs!(Strace);
    for has_both_roles in [false, true] {
        let host = Host::new(has_both_roles);
        let lines = fs::read_to_string(host.path("node")).expect("the file");
        host.write("node", &format!("{lines}metadata.log.dir={METADATA_DIR}\n"));
        let old = host.disks();
        for (first, calls) in [
            (PREPARE, "fsync,syncfs"),
            (PREPARE, "write"),
            (UNDO, "fsync,syncfs"),
            (UNDO, "unlink,unlinkat"),
        ] {
            for step in 1.. {
                host.succeeds(if first == UNDO { PREPARE } else { UNDO });
                let kill = format!("--inject={calls}:signal=KILL:when={step}");
                let killed = host.run(
                    &["strace", &format!("--trace={calls}"), "-o/dev/null", &kill],
                    first,
                );
                if killed.status.success() {
                    assert!(step > 3, "{first} has only {step} of {calls}");
                    break;
                }
                assert_eq!(killed.status.code(), None, "{killed:?}");
                let formats = host.formats();
                // In KRaft mode, a broker starts only if the directory of its metadata log is formatted.
                if let Ok(Format::Kraft(_)) = Format::of(&host.path(METADATA_DIR)) {
                    assert!(
                        formats.iter().all(|it| matches!(it, Format::Kraft(_)))
                            && host.has_topic_id()
                    );
                }
                assert!(!(matches!(formats[1], Format::ZooKeeper { .. }) && host.has_topic_id()));
                if step % 2 == 0 {
                    host.succeeds(PREPARE);
                    host.assert_prepared(900);
                }
                host.succeeds(UNDO);
                assert_eq!(host.disks(), old, "{first} at {calls} {step}");
            }
        }
    }
}

#[test]
fn a_later_import_replaces_an_earlier_one() {
    for has_both_roles in [false, true] {
        let host = Host::new(has_both_roles);
        assert!(
            host.succeeds(PREPARE)
                .contains("keeps 2 partition folders.\nAdded the topic id to 1 folder.")
        );
        host.import(950);
        host.succeeds(PREPARE);
        host.assert_prepared(950);
    }
}

#[test]
fn a_broker_that_would_lose_a_folder_is_not_prepared() {
    let cases = [
        ("b/orders-0/x", "", "two folders"),
        ("b/orders-0.0123-future/x", "", "between its disks"),
        (
            "a/orders-0/partition.metadata",
            OTHER_ID,
            "another topic id",
        ),
        (
            "a/orders-0/leader-epoch-checkpoint",
            "0\n2\n4 0\n5 8\n",
            "a later leader",
        ),
        ("a/orders-0.0123-stray/x", "", "may be the only copies"),
        ("a/orders-1/x", "", "--accept-strays"),
        ("a/deleted-0/x", "", "--accept-strays"),
        (
            "b/meta.properties",
            "version=0\nbroker.id=2\n",
            "belongs to node 2",
        ),
        (
            "b/meta.properties",
            "version=0\nbroker.id=1\ncluster.id=other\n",
            "belongs to cluster other",
        ),
        (
            "b/meta.properties",
            &format!("version=1\nnode.id=1\ncluster.id={CLUSTER_ID}\n"),
            "used in KRaft mode",
        ),
        ("backup", "text", "not a file of"),
        ("node", "zookeeper.connect=zk\n", "is the old file"),
    ];
    for (file, content, cause) in cases {
        let host = Host::new(false);
        host.write(file, content);
        host.refuses(PREPARE, cause);
        let accepted = host.run(&[], &format!("{PREPARE} --accept-strays"));
        assert_eq!(
            accepted.status.success(),
            cause == "--accept-strays",
            "{accepted:?}"
        );
        if cause == "another topic id" {
            fs::remove_file(host.path(file)).expect("deletes");
            host.succeeds(PREPARE);
        }
    }
    let host = Host::new(false);
    let lines = fs::read_to_string(host.path("node")).expect("the file");
    host.write("node", &lines.replace("=a,b", "=a,c"));
    host.refuses(PREPARE, "has no folder of them:\n    old-0");
    for (dir, shown) in [
        ("my disk", " 'my disk/gone-0'\n"),
        ("a\u{1b}b", " \"a\\u{1b}b/gone-0\"\n"),
    ] {
        host.write(&format!("{dir}/gone-0/x"), "");
        host.write("node", &lines.replace("=a,b", &format!("=a,b,{dir}")));
        host.refuses(PREPARE, shown);
    }
    host.write("node", &lines.replace("=11@", "=2@"));
    host.refuses(PREPARE, "controller.quorum.voters=102@");
}

#[test]
fn either_command_repairs_the_checkpoint_that_a_failed_start_has_emptied() {
    for command in [UNDO, PREPARE] {
        let host = Host::new(false);
        host.write(LOG_STARTS, "0\n1\norders 0 90\n");
        host.succeeds(PREPARE);
        host.write(LOG_STARTS, "0\n0\n");
        host.succeeds(command);
        assert!(host.disks()[&host.path(LOG_STARTS)].contains("orders 0 90"));
    }
}

#[test]
fn the_deletions_that_a_failed_start_would_forget_can_be_repeated() {
    let (host, mut znodes) = (Host::new(false), small_cluster());
    host.write("deleted-records-1.json", "of an earlier attempt");
    assert!(!host.succeeds(PREPARE).contains("kafka-delete-records.sh"));
    assert!(!host.path("deleted-records-1.json").exists());
    host.succeeds(UNDO);
    znodes.insert(
        "/brokers/topics/old/partitions/0/state".to_owned(),
        state(7, "3"),
    );
    let import = convert(tree(znodes, 900), &Options::default());
    write_import(&host.path("backup"), &import.content, CLUSTER_ID, &|_| {}).expect("writes");
    host.write(LOG_STARTS, "0\n2\norders 0 90\norders 1 5\n");
    // The broker is not in sync for old-0, and has orders-0 on the other disk.
    host.write(
        "b/log-start-offset-checkpoint",
        "0\n2\nold 0 7\norders 0 95\n",
    );
    for _ in ["first", "after a failed start"] {
        let said = host.succeeds(PREPARE);
        assert!(
            said.ends_with("--offset-json-file deleted-records-1.json\n"),
            "{said}"
        );
        let file = fs::read(host.path("deleted-records-1.json")).expect("the file");
        assert_eq!(
            serde_json::from_slice::<serde_json::Value>(&file).expect("JSON"),
            serde_json::json!({
                "version": 1,
                "partitions": [{"topic": "orders", "partition": 0, "offset": 90}],
            })
        );
        host.write(LOG_STARTS, "0\n0\n");
    }
}

#[test]
fn a_replica_outside_of_the_isr_may_be_missing_only_with_consent() {
    let (host, mut znodes) = (Host::new(false), small_cluster());
    znodes.insert(
        "/brokers/topics/old/partitions/0/state".to_owned(),
        state(7, "3"),
    );
    let import = convert(tree(znodes, 900), &Options::default());
    write_import(&host.path("backup"), &import.content, CLUSTER_ID, &|_| {}).expect("writes");
    let without_disk = format!("{PREPARE} --override log.dirs=a,c");
    host.refuses(&without_disk, "--accept-missing");
    host.succeeds(&format!("{without_disk} --accept-missing"));
}

#[test]
fn nothing_is_undone_while_a_disk_is_missing() {
    let host = Host::new(false);
    host.succeeds(PREPARE);
    fs::rename(host.path("b"), host.path("unmounted")).expect("moves");
    host.refuses(UNDO, "Mount all disks");
    fs::rename(host.path("unmounted"), host.path("b")).expect("moves");
    host.succeeds(UNDO);
}

#[test]
fn nothing_is_undone_after_a_broker_has_run() {
    for (has_both_roles, log) in [
        (false, "a/__cluster_metadata-0"),
        (true, "a/__cluster_metadata-101/broker/__cluster_metadata-0"),
    ] {
        let host = Host::new(has_both_roles);
        host.succeeds(PREPARE);
        let segment = format!("{log}/00000000000000000900.log");
        host.write(&segment, "");
        host.succeeds(PREPARE);
        host.write(&segment, "records");
        [PREPARE, UNDO]
            .iter()
            .for_each(|it| host.refuses(it, "past the point of no return"));
        // A directory of the metadata log that is gone proves nothing either.
        let lines = fs::read_to_string(host.path("node")).expect("the file");
        host.write("other", &format!("{lines}metadata.log.dir=gone\n"));
        host.refuses(
            "import-zookeeper other --undo",
            "past the point of no return",
        );
        let lost = log.split("/broker").next().expect("a folder");
        fs::remove_dir_all(host.path(lost)).expect("deletes");
        [PREPARE, UNDO]
            .iter()
            .for_each(|it| host.refuses(it, "past the point of no return"));
    }
}

#[test]
fn controllers_serve_an_exact_copy_and_a_late_one_copies_it() {
    let host = Host::new(false);
    host.add_controllers();
    // This controller has kept an earlier attempt.
    let earlier = convert(tree(small_cluster(), 800), &Options::default()).content;
    write_import(&host.path("earlier"), &earlier, CLUSTER_ID, &|_| {}).expect("writes");
    host.succeeds("import-zookeeper 11 --prepare earlier");
    assert!(
        host.succeeds("import-zookeeper 11 --prepare backup")
            .contains("import 900")
    );
    let first = host.start("11");
    host.succeeds(&format!("storage format -t {CLUSTER_ID} -c 12"));
    assert!(
        host.succeeds("recover 12 backup")
            .contains("exact copy from ZooKeeper")
    );
    drop(first);
    assert!(
        host.succeeds("recover 12 backup --accept-loss-from 900")
            .contains("--prepare backup")
    );
    let log = Survivor::read(&host.path("c12")).expect("a log");
    assert_eq!(
        (log.end.offset.0, log.epoch.0, log.next_producer_id),
        (900, 1, 5000)
    );

    let _running = ["11", "12"].map(|it| host.start(it));
    wait_until("a leader", || {
        host.run(&[], "partition list -c 11").status.success()
    });
    assert!(
        host.succeeds("partition list -c 11 --json")
            .contains(r#""isr":[1,3]"#)
    );
    host.refuses("import-zookeeper 11 --prepare backup", "is running");
    let format = format!("storage format -t {CLUSTER_ID} -c 13");
    host.refuses("import-zookeeper 13 --prepare backup", &format);
    host.succeeds(&format);
    let _late = host.start("13");
    wait_until("its copy", || {
        Survivor::read(&host.path("c13")).is_ok_and(|it| it.topics == 2)
    });
}

#[test]
fn only_a_broker_that_was_prepared_with_the_import_registers_and_reads_the_metadata() {
    for has_both_roles in [false, true] {
        let (host, port) = (Host::new(has_both_roles), free_port());
        host.succeeds(PREPARE);
        let of_other_import = host.directory_ids();
        host.import(950);
        host.write(
            "11",
            &format!(
                "process.roles=controller\nnode.id=11\nlog.dirs=c11\n\
                 controller.quorum.voters=11@127.0.0.1:{port}\n\
                 controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://127.0.0.1:{port}\n"
            ),
        );
        host.succeeds("import-zookeeper 11 --prepare backup");
        let _running = host.start("11");
        wait_until("a leader", || {
            host.run(&[], "partition list -c 11").status.success()
        });
        let register = |directories: Vec<Uuid>| {
            let mut request = requests::registration(CLUSTER_ID, 1, 1);
            request.log_dirs = directories;
            let answer = Client::connect(port).and_then(|mut it| it.call(4, request));
            answer.expect("a response").error_code
        };
        let fetch = |epoch| {
            let mut request = requests::fetch_request(CLUSTER_ID, epoch, Offset(0), Epoch(0));
            request.replica_state.replica_id = NodeId(1);
            let answer = Client::connect(port).and_then(|mut it| it.call(17, request));
            answer.expect("a response").responses[0].partitions[0].clone()
        };

        for directories in [vec![Uuid([7; 16])], of_other_import] {
            assert_eq!(register(directories), ErrorCode::INVALID_REGISTRATION);
        }
        let epoch = fetch(Epoch(0)).current_leader.leader_epoch;
        let withheld = fetch(epoch);
        assert_eq!(
            (withheld.snapshot_id.end_offset, withheld.high_watermark),
            (Offset::NONE, Offset::NONE)
        );
        assert_eq!(withheld.current_leader.leader_id, NodeId(11));
        let status = text(&host.run(&[], "status 11").stdout);
        assert!(status.contains("--prepare"), "{status}");

        host.succeeds(PREPARE);
        assert_eq!(register(host.directory_ids()), ErrorCode::NONE);
        wait_until("a snapshot", || {
            fetch(epoch).snapshot_id.end_offset != Offset::NONE
        });
    }
}

#[test]
fn other_commands_point_to_the_import() {
    let (host, format) = (
        Host::new(true),
        format!("storage format -g -t {CLUSTER_ID} -c"),
    );
    host.add_controllers();
    host.write("c11/version-2/log.1", "");
    host.write("old", "broker.id=1\nzookeeper.connect=zk\n");
    host.write("zoo.cfg", "dataDir=c11\nclientPort=2181\n");
    for command in ["check", "server", &format] {
        for file in ["node", "11", "old", "zoo.cfg"] {
            host.refuses(&format!("{command} {file}"), "kraftd import-zookeeper");
        }
    }
}

/// The archive has a prepared broker, and its import. See docs/STORAGE.md.
#[test]
fn format_7_opens() {
    undo_stored(&Host::new(false), "format-7-import.tar.gz");
}

/// In this archive, a failed start has emptied the checkpoint.
#[test]
fn format_8_opens() {
    let host = Host::new(false);
    host.write(LOG_STARTS, "0\n1\norders 0 90\n");
    undo_stored(&host, "format-8-import.tar.gz");
}

fn undo_stored(host: &Host, archive: &str) {
    let old = host.disks();
    let mut tar = new_command("tar");
    tar.args(["--no-same-owner", "-xzf"])
        .arg(repository("tests/it/log/stored").join(archive));
    assert!(
        tar.current_dir(&host.0)
            .output_in_time()
            .expect("runs")
            .status
            .success()
    );
    host.assert_prepared(900);
    host.succeeds(UNDO);
    assert_eq!(host.disks(), old);
    host.succeeds(PREPARE);
}

#[test]
fn a_run_with_another_metadata_log_dir_is_noticed() {
    let (host, own_dir) = (
        Host::new(false),
        format!("--override metadata.log.dir={METADATA_DIR}"),
    );
    host.succeeds(&format!("{PREPARE} {own_dir}"));
    host.write("a/__cluster_metadata-0/00000000000000000900.log", "records");
    host.refuses(&format!("{UNDO} {own_dir}"), "past the point of no return");
}
