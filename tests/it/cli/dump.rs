//! `kraftd dump` of the log of a running node, of a snapshot, and of damaged files.

use std::{
    fs,
    io::Read,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
};

use kraftd::{
    log::{Log, bootstrap, engine::EngineLog, snapshot_file},
    protocol::{
        Epoch, NodeId, Offset, Uuid,
        control_records::{ControlRecord, LeaderChangeMessage, LeaderChangeVoter},
        record_batch::RecordBatch,
        records::{
            ConfigRecord, MetadataRecord, PartitionChangeRecord, TopicRecord,
            UserScramCredentialRecord,
        },
    },
};
use rustix::{
    fs::{CWD, Mode, mkfifoat},
    process::{Pid, Signal, kill_process},
};
use serde_json::{Value, json};
use testing::{
    limit::{RunInTime, WaitInTime, in_time},
    needs,
    process::new_command,
    users::{as_plain_user, copy_kraftd},
};

use crate::{
    cli::home::wait_until,
    log::support::{batch, open_log, snapshot_id},
};

fn dump(arguments: &[&str], path: &Path) -> Output {
    let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
    let dumped = command
        .arg("dump")
        .args(arguments)
        .arg(path)
        .output_in_time();
    dumped.expect("kraftd runs")
}

fn lines(output: &Output) -> Vec<String> {
    let text = String::from_utf8(output.stdout.clone()).expect("UTF-8");
    text.lines().map(str::to_owned).collect()
}

fn objects(output: &Output) -> Vec<Value> {
    let parse = |line: String| serde_json::from_str(&line).expect("a line is JSON");
    lines(output).into_iter().map(parse).collect()
}

fn open(dir: &Path) -> EngineLog {
    let opened = open_log(dir, NodeId(1), Uuid([5; 16]));
    opened.expect("the log opens").0
}

fn leader_change() -> RecordBatch {
    let voter = LeaderChangeVoter {
        voter_id: NodeId(1),
        ..Default::default()
    };
    let change = ControlRecord::LeaderChange(LeaderChangeMessage {
        leader_id: NodeId(1),
        voters: vec![voter.clone()],
        granting_voters: vec![voter],
        ..Default::default()
    });
    RecordBatch::of_control_records(Offset(0), Epoch(4), 7, [&change]).expect("encodes")
}

fn records_of_a_topic() -> RecordBatch {
    let records = [
        MetadataRecord::from(TopicRecord {
            name: "orders".to_owned(),
            topic_id: Uuid([1; 16]),
            ..Default::default()
        }),
        MetadataRecord::from(PartitionChangeRecord {
            partition_id: 2,
            topic_id: Uuid([1; 16]),
            isr: Some(vec![NodeId(3), NodeId(4)]),
            ..Default::default()
        }),
    ];
    let records = records.iter().map(|record| (record, 0));
    RecordBatch::of_records(Offset(1), Epoch(4), 8, records).expect("encodes")
}

#[test]
fn dump_shows_the_log_of_a_running_node_in_kafkas_json() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut log = open(dir.path());
    log.append(&leader_change()).expect("appends");
    log.append(&records_of_a_topic()).expect("appends");
    log.sync().expect("syncs");

    // The log is open and its directory locked during all of this.
    let shown = dump(&[], dir.path());
    assert!(shown.status.success(), "{shown:?}");
    let id = Uuid([1; 16]);
    let expected = [
        format!(
            "baseOffset: 0 lastOffset: 0 count: 1 partitionLeaderEpoch: 4 isControl: true \
             CreateTime: 7 size: {}",
            leader_change().bytes().len()
        ),
        "| offset: 0 epoch: 4 payload: {\"type\":\"LEADER_CHANGE\",\"version\":0,\"data\":\
         {\"version\":0,\"leaderId\":1,\"voters\":[{\"voterId\":1}],\"grantingVoters\":\
         [{\"voterId\":1}]}}"
            .to_owned(),
        format!(
            "baseOffset: 1 lastOffset: 2 count: 2 partitionLeaderEpoch: 4 isControl: false \
             CreateTime: 8 size: {}",
            records_of_a_topic().bytes().len()
        ),
        format!(
            "| offset: 1 epoch: 4 payload: {{\"type\":\"TOPIC_RECORD\",\"version\":0,\"data\":\
             {{\"name\":\"orders\",\"topicId\":\"{id}\"}}}}"
        ),
        format!(
            "| offset: 2 epoch: 4 payload: {{\"type\":\"PARTITION_CHANGE_RECORD\",\"version\":0,\
             \"data\":{{\"partitionId\":2,\"topicId\":\"{id}\",\"isr\":[3,4]}}}}"
        ),
    ];
    assert_eq!(lines(&shown)[1..], expected);

    let only_records = dump(&["--records"], dir.path());
    assert!(
        lines(&only_records)[1..]
            .iter()
            .all(|line| line.starts_with("| offset"))
    );

    let objects = objects(&dump(&["--json"], dir.path()));
    let offsets: Vec<i64> = objects
        .iter()
        .filter_map(|it| it["offset"].as_i64())
        .collect();
    assert_eq!(offsets, [0, 1, 2]);
    assert_eq!(objects[2]["data"]["isr"], json!([3, 4]));
}

#[test]
fn dump_shows_a_snapshot_before_the_log_that_follows_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut log = open(dir.path());
    for offset in 0..6 {
        log.append(&batch(Offset(offset), 1, 10)).expect("appends");
    }
    log.sync().expect("syncs");
    let metadata = dir.path().join("__cluster_metadata-0");
    let snapshot = batch(Offset(0), 1, 10);
    let id = snapshot_id(4, 1);
    snapshot_file::write(&metadata, id, [snapshot.bytes().clone()]).expect("writes");
    assert_eq!(dump(&[], dir.path()).stderr, b"", "the log begins at 0");
    log.drop_prefix(id).expect("drops");

    let shown = dump(&["--json"], dir.path());
    let note = String::from_utf8_lossy(&shown.stderr);
    assert!(
        note.contains("begins with a snapshot of the state before offset 4"),
        "{note}"
    );
    let objects = objects(&shown);
    let offsets: Vec<i64> = objects
        .iter()
        .filter_map(|it| it["offset"].as_i64())
        .collect();
    assert_eq!(offsets, [0, 4, 5]);
    let file = objects[0]["file"].as_str().expect("a path");
    assert!(
        file.ends_with("00000000000000000004-0000000001.checkpoint"),
        "{file}"
    );
}

#[test]
fn dump_hides_secrets() {
    let dir = tempfile::tempdir().expect("a folder");
    let secret = "not-for-your-eyes";
    let of_broker = |name: &str, value: &str| {
        MetadataRecord::from(ConfigRecord {
            resource_type: 4,
            name: name.to_owned(),
            value: Some(value.to_owned()),
            ..Default::default()
        })
    };
    let credential = MetadataRecord::from(UserScramCredentialRecord {
        name: "alice".to_owned(),
        stored_key: secret.as_bytes().to_vec().into(),
        server_key: secret.as_bytes().to_vec().into(),
        salt: secret.as_bytes().to_vec().into(),
        ..Default::default()
    });
    let records = [
        credential,
        of_broker("ssl.keystore.password", secret),
        of_broker("some.plugin.token", secret),
        of_broker("background.threads", "12"),
    ];
    bootstrap::write(dir.path(), &records, 7).expect("writes");

    let shown = dump(&["--json"], &dir.path().join("bootstrap.checkpoint"));
    let objects = objects(&shown);
    assert_eq!(objects.len(), 6, "four records between header and footer");
    assert_eq!(objects[1]["data"]["storedKey"], "[hidden]");
    assert_eq!(objects[4]["data"]["value"], "12");
    let text = lines(&shown).concat();
    assert!(
        !text.contains(secret) && !text.contains("bm90LWZvci15b3VyLWV5ZXM="),
        "{text}"
    );
}

#[test]
fn dump_shows_the_records_before_a_corrupt_batch() {
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("00000000000000000000.log");
    let mut bytes = leader_change().bytes().to_vec();
    bytes.extend_from_slice(records_of_a_topic().bytes());
    let last = bytes.len() - 1;
    bytes[last] ^= 1;
    fs::write(&file, bytes).expect("writes");

    let shown = dump(&["--records"], &file);
    assert_eq!(shown.status.code(), Some(1));
    assert_eq!(
        lines(&shown).len(),
        2,
        "the first batch, behind the name of the file"
    );
    let error = String::from_utf8_lossy(&shown.stderr);
    assert!(error.contains("checksum"), "{error}");
}

#[test]
fn dump_reports_a_directory_without_a_log() {
    let dir = tempfile::tempdir().expect("a folder");
    let assert_reported = || {
        let shown = dump(&[], dir.path());
        assert_eq!(shown.status.code(), Some(1));
        let error = String::from_utf8_lossy(&shown.stderr);
        assert!(error.contains("has no metadata log"), "{error}");
    };
    assert_reported();
    fs::write(dir.path().join("controller-1.log"), "INFO started\n").expect("writes");
    assert_reported();
}

#[test]
fn dump_says_where_a_later_segment_begins() {
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("00000000000000000001.log");
    fs::write(&file, records_of_a_topic().bytes()).expect("writes");
    for path in [&file, dir.path()] {
        let shown = dump(&["--json"], path);
        assert_eq!(objects(&shown).len(), 2);
        let note = String::from_utf8_lossy(&shown.stderr);
        assert!(note.contains("the output begins at offset 1."), "{note}");
    }
}

#[test]
fn dump_reports_a_file_that_is_not_a_log() {
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("server.properties");
    fs::write(&file, "process.roles=controller\n".repeat(9)).expect("writes");
    let shown = dump(&[], &file);
    assert_eq!(shown.status.code(), Some(1));
    let error = String::from_utf8_lossy(&shown.stderr);
    assert!(error.contains("is neither a log nor a snapshot"), "{error}");
    assert!(
        !error.to_lowercase().contains("move the file away"),
        "{error}"
    );
}

#[test]
fn dump_reports_a_directory_without_read_permission() {
    needs!(PlainUser);
    let dir = tempfile::tempdir().expect("a folder");
    let allow = |path: &Path, mode| {
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("sets");
    };
    allow(dir.path(), 0o755);
    let program = copy_kraftd(dir.path());
    let data = dir.path().join("data");
    fs::create_dir(&data).expect("creates");
    allow(&data, 0o000);
    let mut command = new_command(&program);
    command.arg("dump").arg(&data);
    as_plain_user(&mut command);
    let shown = command.output_in_time().expect("kraftd runs");
    allow(&data, 0o755);
    let error = String::from_utf8_lossy(&shown.stderr);
    assert!(error.contains("Permission denied"), "{error}");
    assert!(error.contains("as the user that runs the node"), "{error}");
    assert_eq!(shown.status.code(), Some(1));
}

/// Returns a `kraftd dump` command with its own folder for temporary files.
fn dumping(data: &Path, temporary: &Path) -> Command {
    let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
    command.arg("dump").arg(data).env("TMPDIR", temporary);
    command.stdout(Stdio::piped()).stderr(Stdio::null());
    command
}

fn entries(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).expect("a folder");
    entries.map(|it| it.expect("an entry").path()).collect()
}

fn send(child: &Child, signal: Signal) {
    let pid = Pid::from_raw(child.id() as i32).expect("a process");
    kill_process(pid, signal).expect("our child");
}

#[test]
fn an_interrupted_dump_leaves_no_temporary_folder() {
    let dir = tempfile::tempdir().expect("a folder");
    let (data, temporary) = (dir.path().join("data"), dir.path().join("tmp"));
    let log = data.join("__cluster_metadata-0/00000000000000000000.log");
    fs::create_dir_all(&log).expect("creates");
    fs::create_dir(&temporary).expect("creates");
    // Opening a pipe blocks until it is also opened for writing.
    let stuck = log.join("0000000000000001.raftlog");
    mkfifoat(CWD, &stuck, Mode::RUSR | Mode::WUSR).expect("makes");
    for signal in [Signal::INT, Signal::TERM, Signal::HUP] {
        let mut child = dumping(&data, &temporary).spawn().expect("starts");
        wait_until("a temporary folder", || !entries(&temporary).is_empty());
        let files = entries(&entries(&temporary)[0]);
        assert!(files.iter().all(|file| file.is_symlink()), "{files:?}");
        send(&child, signal);
        in_time(|| fs::OpenOptions::new().write(true).open(&stuck)).expect("the dump reads");
        // It ends by the signal, or because it has just finished.
        child.wait_in_time().expect("ends");
        assert_eq!(entries(&temporary), [] as [PathBuf; 0], "{signal:?}");
    }
}

#[test]
fn a_dump_with_a_blocked_output_can_be_interrupted() {
    let dir = tempfile::tempdir().expect("a folder");
    let (data, temporary) = (dir.path().join("data"), dir.path().join("tmp"));
    fs::create_dir(&temporary).expect("creates");
    fs::create_dir(&data).expect("creates");
    let mut log = open(&data);
    for offset in 0..2_000 {
        log.append(&batch(Offset(offset), 1, 10)).expect("appends");
    }
    log.sync().expect("syncs");
    for (signal, code) in [(Signal::INT, 130), (Signal::TERM, 143)] {
        let mut child = dumping(&data, &temporary).spawn().expect("starts");
        let mut out = child.stdout.take().expect("a pipe");
        in_time(|| out.read_exact(&mut [0])).expect("the first of it");
        assert_eq!(entries(&temporary), [] as [PathBuf; 0]);
        // The rest of its output does not fit into the pipe.
        assert!(child.try_wait().expect("a child").is_none());
        send(&child, signal);
        assert_eq!(child.wait_in_time().expect("ends").code(), Some(code));
    }
}
