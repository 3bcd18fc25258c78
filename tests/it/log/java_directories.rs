//! Directories of Java controllers: what kraftd takes over, refuses and gives back. `tests/java/directories.rs` does
//! the same with real Java controllers.

mod export;

use std::{
    collections::BTreeMap,
    fs, panic,
    path::{Path, PathBuf},
    thread,
};

use kraftd::{
    log::{
        Log, LogError, Recovered,
        directory::MetadataDirectory,
        engine::EngineLog,
        kafka::{self, Exported},
        snapshot_file,
    },
    protocol::{
        Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid,
        control_records::{
            ControlRecord, KRaftVersionRecord, SnapshotFooterRecord, SnapshotHeaderRecord, Voter,
            VotersRecord,
        },
        record_batch::RecordBatch,
    },
    stored::{QuorumState, Standing},
};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tempfile::TempDir;
use testing::{limit::RunInTime, process::new_command};

use super::support::{batch, snapshot_id, while_locked};

const NODE: NodeId = NodeId(1);
const DIRECTORY: Uuid = Uuid([9; 16]);
const LOG: &str = "__cluster_metadata-0";
const FIRST: &str = "00000000000000000000.log";
const VOTE: &str = r#"{"clusterId":"","leaderId":-1,"leaderEpoch":3,"votedId":2,"appliedOffset":0,"currentVoters":[{"voterId":1},{"voterId":2}],"data_version":0}"#;

type Open = fn(MetadataDirectory, NodeId, Uuid) -> Result<(EngineLog, Recovered), LogError>;

/// What a start finds: the state, and all batches.
type Found = (Recovered, Vec<RecordBatch>);

/// Runs `work` on a thread of its own. raft-engine caches per thread, so a thread may have only one engine.
fn on_a_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let ended = thread::scope(|scope| scope.spawn(work).join());
    ended.unwrap_or_else(|panicked| panic::resume_unwind(panicked))
}

fn start(dir: &Path) -> Result<Found, LogError> {
    start_as(dir, EngineLog::open)
}

fn start_as(dir: &Path, open: Open) -> Result<Found, LogError> {
    on_a_thread(|| {
        let opened = while_locked(|| open(MetadataDirectory::open(dir)?, NODE, DIRECTORY));
        let (mut log, recovered) = opened?;
        let batches = log.read(recovered.start.offset, usize::MAX)?;
        Ok((recovered, batches))
    })
}

fn export(dir: &Path) -> Result<Exported, LogError> {
    while_locked(|| kafka::export(dir, NODE, DIRECTORY, false))
}

/// Ten batches of one record each, in the epochs 1 and 2.
fn log() -> Vec<RecordBatch> {
    let epoch = |offset| if offset < 6 { 1 } else { 2 };
    (0..10)
        .map(|offset| batch(Offset(offset), epoch(offset), 100))
        .collect()
}

fn bytes(batches: &[RecordBatch]) -> Vec<u8> {
    batches
        .iter()
        .flat_map(|batch| batch.bytes().to_vec())
        .collect()
}

fn control(offset: i64, epoch: i32, record: ControlRecord) -> RecordBatch {
    RecordBatch::of_control_records(Offset(offset), Epoch(epoch), 7, [&record]).expect("encodes")
}

fn voters_in_log() -> ControlRecord {
    ControlRecord::KRaftVersion(KRaftVersionRecord {
        kraft_version: 1,
        ..Default::default()
    })
}

fn snapshot(first: ControlRecord) -> Vec<u8> {
    let footer = ControlRecord::SnapshotFooter(SnapshotFooterRecord::default());
    bytes(&[control(0, 2, first), control(1, 2, footer)])
}

fn header() -> ControlRecord {
    ControlRecord::SnapshotHeader(SnapshotHeaderRecord::default())
}

/// The directory of a Java controller.
struct Java {
    dir: TempDir,
}

impl Java {
    /// With these files, in addition to `quorum-state`.
    fn new(files: &[(&str, Vec<u8>)]) -> Java {
        // In memory if possible, because every start syncs many files.
        let memory = Path::new("/dev/shm");
        let dir = match memory.is_dir() {
            true => tempfile::tempdir_in(memory),
            false => tempfile::tempdir(),
        };
        let java = Java {
            dir: dir.expect("a folder"),
        };
        fs::create_dir(java.log()).expect("creates");
        java.write("quorum-state", VOTE);
        java.write(
            "partition.metadata",
            "version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAQ",
        );
        for (name, content) in files {
            java.write(name, content);
        }
        java
    }

    fn whole() -> Java {
        Java::new(&[(FIRST, bytes(&log()))])
    }

    fn path(&self) -> &Path {
        self.dir.path()
    }

    fn log(&self) -> PathBuf {
        self.path().join(LOG)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.log().join(name), content).expect("writes");
    }

    fn beside(&self, ending: &str) -> PathBuf {
        self.path().join(format!("{LOG}{ending}"))
    }

    #[track_caller]
    fn assert_lost(&self, reason: &str) -> Found {
        let before = files(&self.log());
        let error = start_as(self.path(), EngineLog::open_only).expect_err("the only voter");
        assert!(error.to_string().contains(reason), "{error}");
        assert_eq!(files(&self.log()), before, "nothing was changed");
        let found = start(self.path()).expect("starts");
        match &found.0.quorum_state.standing {
            Standing::Amnesiac(why) => assert!(why.contains(reason), "{why}"),
            standing => panic!("{standing:?} instead of {reason}"),
        }
        found
    }

    #[track_caller]
    fn assert_refused(&self, reason: &str) {
        let before = files(self.path());
        let own = ReplicaKey {
            id: NODE,
            directory_id: DIRECTORY,
        };
        let examined = kafka::examine(&self.log(), own, false).expect_err("is refused");
        let error = start(self.path()).expect_err("is refused").to_string();
        assert_eq!(error, examined.to_string());
        assert!(error.contains(reason), "{error}");
        let mut after = files(self.path());
        after.remove(Path::new(".lock"));
        assert_eq!(after, before, "nothing was changed");
    }
}

/// Returns the content of all files below a directory.
fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).expect("lists") {
        let path = entry.expect("an entry").path();
        let name = PathBuf::from(path.file_name().expect("a name"));
        match path.is_dir() {
            true => found.extend(
                files(&path)
                    .into_iter()
                    .map(|(below, it)| (name.join(below), it)),
            ),
            false => drop(found.insert(name, fs::read(&path).expect("reads"))),
        }
    }
    found
}

fn vote_of_java() -> QuorumState {
    QuorumState {
        epoch: Epoch(3),
        voted: Some(ReplicaKey {
            id: NodeId(2),
            directory_id: Uuid::ZERO,
        }),
        leader: None,
        standing: Standing::Sound,
        voters: Vec::new(),
        ..Default::default()
    }
}

#[test]
fn a_java_log_is_imported_with_its_vote() {
    let log = log();
    let java = Java::new(&[
        (FIRST, bytes(&log[..4])),
        ("00000000000000000004.log", bytes(&log[4..7])),
        ("00000000000000000007.log", bytes(&log[7..])),
        ("00000000000000000007.index", vec![0; 64]),
        ("leader-epoch-checkpoint", b"0\n2\n1 0\n2 6\n".to_vec()),
    ]);
    let before = files(&java.log());
    for _start in 0..2 {
        let (recovered, batches) = start(java.path()).expect("starts");
        assert_eq!(recovered.quorum_state, vote_of_java());
        assert_eq!(
            recovered.epochs,
            [(Epoch(1), Offset(0)), (Epoch(2), Offset(6))]
        );
        assert_eq!(batches, log);
        assert_eq!(
            files(&java.beside(".from-java.1")),
            before,
            "Java's files are kept"
        );
    }
    assert!(!java.beside(".import").exists() && !java.beside(".from-java.2").exists());
}

#[test]
fn an_imported_log_begins_with_its_oldest_snapshot() {
    let log = log();
    let (old, new) = (snapshot_id(5, 1), snapshot_id(8, 2));
    let java = Java::new(&[
        ("00000000000000000003.log", bytes(&log[3..6])),
        ("00000000000000000006.log", bytes(&log[6..])),
        (&format!("{old}.checkpoint"), snapshot(header())),
        (&format!("{new}.checkpoint"), snapshot(header())),
        // Within no log that this voter has: of another epoch, and not complete.
        (
            &format!("{}.checkpoint", snapshot_id(7, 1)),
            snapshot(header()),
        ),
        (&format!("{}.checkpoint", snapshot_id(4, 1)), vec![0; 99]),
        (
            &format!("{}.checkpoint", OffsetAndEpoch::default()),
            snapshot(header()),
        ),
    ]);
    let (recovered, batches) = start(java.path()).expect("starts");
    assert_eq!((recovered.start, recovered.end), (old, Offset(10)));
    assert_eq!(
        recovered.snapshots.into_keys().collect::<Vec<_>>(),
        [old, new]
    );
    assert_eq!(batches, log[5..]);
    let shared = snapshot_file::path(&java.log(), new);
    assert_eq!(fs::read(shared).expect("reads"), snapshot(header()));
}

#[test]
fn a_snapshot_from_an_interrupted_install_replaces_the_log() {
    let id = snapshot_id(500, 3);
    let java = Java::new(&[
        (FIRST, bytes(&log())),
        (&format!("{id}.checkpoint"), snapshot(header())),
    ]);
    let (recovered, batches) = start(java.path()).expect("starts");
    assert_eq!((recovered.start, recovered.end), (id, id.offset));
    assert_eq!(recovered.quorum_state, vote_of_java());
    assert!(batches.is_empty());
}

#[test]
fn an_incomplete_last_batch_is_dropped() {
    let (log, whole) = (log(), bytes(&log()));
    let last = log[9].bytes().len();
    let mut zeros = whole.clone();
    zeros[whole.len() - last + 30..].fill(0);
    let mut preallocated = whole.clone();
    preallocated.extend([0; 5000]);
    for (torn, kept) in [
        (whole[..whole.len() - 1].to_vec(), 9),
        (whole[..whole.len() - last + 3].to_vec(), 9),
        (zeros, 9),
        (preallocated, 10),
    ] {
        let java = Java::new(&[(FIRST, torn)]);
        let (recovered, batches) = start(java.path()).expect("starts");
        assert_eq!(recovered.quorum_state.standing, Standing::Sound);
        assert_eq!(batches, log[..kept]);
    }
}

#[test]
fn a_voter_with_a_corrupt_java_log_may_not_vote() {
    let (log, whole) = (log(), bytes(&log()));
    let third = bytes(&log[..2]).len();
    let mut flipped = whole.clone();
    flipped[third + 80] ^= 1;
    let java = Java::new(&[(FIRST, flipped)]);
    let (recovered, batches) = java.assert_lost("is corrupt at offset 2: RecordBatch: checksum");
    assert_eq!(
        (recovered.quorum_state.epoch, batches),
        (Epoch(3), log[..2].to_vec())
    );
    // The batch seems to go on beyond the end of the file.
    let mut long = whole.clone();
    long[third + 9] = 0x7f;
    Java::new(&[(FIRST, long)]).assert_lost("is corrupt at offset 2");
    let early = ("00000000000000000004.log", bytes(&log[4..]));
    let cut = bytes(&log[..4]).len() - 1;
    Java::new(&[(FIRST, whole[..cut].to_vec()), early.clone()])
        .assert_lost("is corrupt at offset 3");
    Java::new(&[(FIRST, bytes(&log[..3])), early]).assert_lost("follows offset 3");
    let back = [bytes(&log), bytes(&[batch(Offset(10), 1, 9)])].concat();
    Java::new(&[(FIRST, back)])
        .assert_lost("a batch at offset 10 of epoch 1 after offset 10 of epoch 2");
    let gap = [bytes(&log), bytes(&[batch(Offset(11), 2, 9)])].concat();
    Java::new(&[(FIRST, gap)]).assert_lost("a batch at offset 11");
}

#[test]
fn a_voter_with_a_shortened_java_log_may_not_vote() {
    let whole = bytes(&log());
    let java = Java::new(&[(FIRST, whole.clone())]);
    java.write("leader-epoch-checkpoint", "0\n3\n1 0\n2 6\n3 12\n");
    java.assert_lost("the log ends at offset 10, but epoch 3 began at 12");
    let id = snapshot_id(500, 2);
    let name = format!("{id}.checkpoint");
    let torn = whole[..whole.len() - 1].to_vec();
    let java = Java::new(&[(FIRST, torn), (&name, snapshot(header()))]);
    let (recovered, _) = java.assert_lost("although there is a snapshot");
    assert_eq!(recovered.start, id);
    Java::new(&[(FIRST, whole), (&name, vec![0; 99])]).assert_lost("is corrupt");
}

#[test]
fn a_voter_without_a_valid_java_vote_may_not_vote() {
    let java = Java::whole();
    fs::remove_file(java.log().join("quorum-state")).expect("removes");
    let (recovered, batches) = java.assert_lost("quorum-state is missing");
    assert_eq!((recovered.quorum_state.epoch, batches), (Epoch(2), log()));
    let java = Java::whole();
    java.write("quorum-state", &VOTE[..40]);
    java.assert_lost("quorum-state cannot be read");
    let java = Java::whole();
    java.write(
        "quorum-state",
        VOTE.replace("\"leaderEpoch\":3", "\"leaderEpoch\":1"),
    );
    java.assert_lost("quorum-state has epoch 1, but the log has epoch 2");
    Java::new(&[]).assert_lost("all log segments are missing");
}

#[test]
fn a_java_vote_in_version_1_has_a_directory_id() {
    let java = Java::whole();
    let vote = format!(
        r#"{{"leaderId":-1,"leaderEpoch":4,"votedId":3,"votedDirectoryId":"{DIRECTORY}","data_version":1}}"#
    );
    java.write("quorum-state", vote);
    let voted = start(java.path()).expect("starts").0.quorum_state.voted;
    let key = ReplicaKey {
        id: NodeId(3),
        directory_id: DIRECTORY,
    };
    assert_eq!(voted, Some(key));
    let java = Java::whole();
    java.write(
        "quorum-state",
        VOTE.replace("data_version\":0", "data_version\":2"),
    );
    java.assert_refused("has data_version 2");
}

#[test]
fn voters_in_a_java_log_are_imported() {
    let mut log = log();
    log.push(control(10, 2, voters_in_log()));
    let java = Java::new(&[(FIRST, bytes(&log))]);
    let (recovered, _) = start(java.path()).expect("starts");
    assert_eq!(recovered.voters, [(Offset(10), voters_in_log())]);
    let java = Java::whole();
    let first = OffsetAndEpoch::default();
    java.write(&format!("{first}.checkpoint"), snapshot(voters_in_log()));
    let (recovered, _) = start(java.path()).expect("starts");
    assert_eq!(recovered.voters, [(Offset::NONE, voters_in_log())]);
}

/// The others could not remove it from the voters, so it could never become another replica.
#[test]
fn one_of_two_voters_in_a_java_log_is_not_imported_after_a_loss() {
    for others in 0..3 {
        let voters = (0..=others).map(|at| Voter {
            voter_id: NodeId(NODE.0 + at),
            voter_directory_id: Uuid([DIRECTORY.0[0] + at as u8; 16]),
            ..Default::default()
        });
        let voters = ControlRecord::KRaftVoters(VotersRecord {
            voters: voters.collect(),
            ..Default::default()
        });
        let java = Java::new(&[(
            FIRST,
            bytes(&[log(), vec![control(10, 2, voters)]].concat()),
        )]);
        fs::remove_file(java.log().join("quorum-state")).expect("removes");
        match others {
            2 => drop(start(java.path()).expect("starts as another replica")),
            _ => java.assert_refused(
                "this is the only voter, or one of two, and its log has lost records",
            ),
        }
    }
}

/// A copy of it may have been a voter. Kafka 4.4 writes the level of kraft.version, but no voters.
#[test]
fn a_joining_node_with_a_blank_directory_has_a_new_directory_id() {
    let dir = tempfile::tempdir().expect("a folder");
    fs::create_dir(dir.path().join(LOG)).expect("creates");
    let first = snapshot_file::path(&dir.path().join(LOG), OffsetAndEpoch::default());
    fs::write(first, snapshot(voters_in_log())).expect("writes");
    let (recovered, _) = start_as(dir.path(), EngineLog::open_joining).expect("starts");
    assert!(recovered.directory_id.is_some_and(|new| new != DIRECTORY));
}

#[test]
fn unsupported_java_directories_are_rejected() {
    let java = Java::new(&[("00000000000000000003.log", bytes(&log()[3..]))]);
    java.assert_refused("the log begins at offset 3, and no complete snapshot precedes it");
    let java = Java::whole();
    let partition = java.path().join("orders-0");
    fs::create_dir(&partition).expect("creates");
    fs::write(partition.join(FIRST), "").expect("writes");
    java.assert_refused("orders-0 belongs to a Java broker");
    let java = Java::whole();
    java.write("voter-state", "");
    java.assert_refused("also has a log of kraftd");
}

/// Any damage to any file leads to a refusal, or to a part of the log that is known to be one.
#[test]
fn random_corruption_of_a_java_log_is_detected() {
    let (log, id) = (log(), snapshot_id(5, 1));
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    for round in 0..150 {
        let java = Java::new(&[
            (FIRST, bytes(&log[..7])),
            ("00000000000000000007.log", bytes(&log[7..])),
            (&format!("{id}.checkpoint"), snapshot(header())),
            ("leader-epoch-checkpoint", b"0\n2\n1 0\n2 6\n".to_vec()),
        ]);
        let all: Vec<_> = files(&java.log()).into_iter().collect();
        let (name, mut content) = all[rng.random_range(0..all.len())].clone();
        let place = rng.random_range(0..content.len());
        match rng.random_range(0..3) {
            0 => content.truncate(place),
            1 => content[place] ^= 1 << rng.random_range(0..8),
            _ => content[place..]
                .iter_mut()
                .take(40)
                .for_each(|byte| *byte = rng.random()),
        }
        java.write(&name.to_string_lossy(), content);
        let Ok((recovered, batches)) = start(java.path()) else {
            continue;
        };
        let begin = recovered.start.offset.0 as usize;
        assert!(
            log[begin.min(10)..].starts_with(&batches),
            "round {round}: {name:?}"
        );
        let is_lost = recovered.quorum_state.standing != Standing::Sound;
        // An unknown part of the last write may be torn.
        assert!(
            is_lost || recovered.end >= Offset(7),
            "round {round}: {name:?}"
        );
    }
}

#[test]
fn an_interrupted_import_is_repeated() {
    let mut rng = ChaCha8Rng::seed_from_u64(2);
    for _round in 0..10 {
        let java = Java::whole();
        // What a crash leaves before the directories are exchanged is a part of the new one.
        let other = Java::whole();
        start(other.path()).expect("starts");
        fs::remove_file(other.log().join("quorum-state")).ok();
        for path in files(&other.log()).into_keys().filter(|_| rng.random()) {
            fs::remove_file(other.log().join(path)).expect("removes");
        }
        fs::rename(other.log(), java.beside(".import")).expect("moves");
        let (recovered, batches) = start(java.path()).expect("starts");
        assert_eq!((recovered.quorum_state, batches), (vote_of_java(), log()));
        assert!(!java.beside(".import").exists());
        assert!(java.beside(".from-java.1").join(FIRST).is_file());
    }
}

#[test]
fn an_import_interrupted_after_the_exchange_is_completed() {
    let java = Java::whole();
    start(java.path()).expect("starts");
    fs::rename(java.beside(".from-java.1"), java.beside(".import")).expect("moves");
    let (recovered, batches) = start(java.path()).expect("starts");
    assert_eq!((recovered.quorum_state, batches), (vote_of_java(), log()));
    assert!(!java.beside(".import").exists());
    assert!(java.beside(".from-java.1").join(FIRST).is_file());
}
