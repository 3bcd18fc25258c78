//! Power cuts while a voter becomes another replica, because it has lost records and the voters are in the log; and
//! while the only whole log of a quorum gets a quorum of its own.

use std::{env, fs, panic, path::Path, thread};

use kraftd::{
    log::{
        Log, LogError, Recovered,
        directory::MetadataDirectory,
        engine::EngineLog,
        lost_majority::{self, NewQuorum, Survivor},
        meta_properties::{self, MetaProperties},
    },
    protocol::{
        Epoch, NodeId, Offset, ReplicaKey, Uuid,
        control_records::{ControlRecord, KRaftVersionRecord, Voter, VotersRecord},
        record_batch::RecordBatch,
        records::{ConfigRecord, MetadataRecord, ProducerIdsRecord},
    },
    stored::{QuorumState, Standing},
};

use testing::needs;

use super::{lock_exclusive, outcomes, traced};

const DEFAULT_IMAGES: u64 = 300;
const OLD: ReplicaKey = replica(1);
const EPOCH: Epoch = Epoch(3);
const NEW_EPOCH: Epoch = Epoch(1_000_003);
/// Number of batches after the one with the voters.
const BATCHES: i64 = 10;
const VALUE: &str = "a value to be found";
const MARKS: [&str; 2] = ["begun", "done"];

const fn replica(id: i32) -> ReplicaKey {
    ReplicaKey {
        id: NodeId(id),
        directory_id: Uuid([id as u8; 16]),
    }
}

/// Which process [`traced_voter`] is.
const WHAT: &str = "KRAFTD_CRASH_LOST_RECORDS";

#[test]
#[ignore = "run by the other tests, under strace"]
fn traced_voter() {
    let (Ok(what), Ok(dir)) = (env::var(WHAT), env::var("KRAFTD_CRASH_DIR")) else {
        return;
    };
    let dir = Path::new(&dir);
    let (root, marks) = (dir.join("log"), dir.join("marks"));
    let mark = |index: usize| fs::write(&marks, MARKS[index]).expect("marks");
    in_a_thread(|| write_log(&root));
    if what == "rot" {
        rot(&root);
        mark(0);
        in_a_thread(|| drop(open(&root).expect("opens")));
    } else {
        mark(0);
        recover(&root);
    }
    mark(1);
}

/// raft-engine caches what a thread has read.
fn in_a_thread<T: Send>(run: impl FnOnce() -> T + Send) -> T {
    let ended = thread::scope(|scope| scope.spawn(run).join());
    ended.unwrap_or_else(|panicked| panic::resume_unwind(panicked))
}

/// Writes the log of one of three voters, which are in it.
fn write_log(root: &Path) {
    let properties = MetaProperties {
        cluster_id: "4L6g3nShT-eMCtK--X86sw".to_owned(),
        node_id: OLD.id,
        directory_id: Some(OLD.directory_id),
    };
    meta_properties::write(root, &properties).expect("writes");
    let voters = [1, 2, 3].map(replica);
    let (mut log, _) = open(root).expect("opens");
    log.append(&voters_batch(Offset(0), EPOCH, &voters))
        .expect("appends");
    // The engine may give up all that was written together with the damaged batch.
    log.sync().expect("syncs");
    for offset in (2..).take(BATCHES as usize) {
        log.append(&batch(offset)).expect("appends");
    }
    log.sync().expect("syncs");
    let state = QuorumState {
        epoch: EPOCH,
        voters: voters.to_vec(),
        ..Default::default()
    };
    log.save_quorum_state(&state).expect("saves");
}

fn voters_batch(base: Offset, epoch: Epoch, voters: &[ReplicaKey]) -> RecordBatch {
    RecordBatch::of_control_records(base, epoch, 7, &voter_records(voters)).expect("encodes")
}

fn voter_records(voters: &[ReplicaKey]) -> [ControlRecord; 2] {
    let voter = |key: &ReplicaKey| Voter {
        voter_id: key.id,
        voter_directory_id: key.directory_id,
        ..Default::default()
    };
    let level = KRaftVersionRecord {
        kraft_version: 1,
        ..Default::default()
    };
    let voters = VotersRecord {
        voters: voters.iter().map(voter).collect(),
        ..Default::default()
    };
    [
        ControlRecord::KRaftVersion(level),
        ControlRecord::KRaftVoters(voters),
    ]
}

fn batch(offset: i64) -> RecordBatch {
    let record = MetadataRecord::from(ConfigRecord {
        name: offset.to_string(),
        value: Some(VALUE.to_owned()),
        ..Default::default()
    });
    RecordBatch::of_records(Offset(offset), EPOCH, 7, [(&record, 0)]).expect("encodes")
}

/// Flips a bit of a record in the middle of the log.
fn rot(root: &Path) {
    let log = root.join("__cluster_metadata-0/00000000000000000000.log");
    let file = log.join("0000000000000001.raftlog");
    let mut bytes = fs::read(&file).expect("reads");
    let values = bytes.windows(VALUE.len()).enumerate();
    let values = values.filter(|(_, found)| *found == VALUE.as_bytes());
    let places: Vec<usize> = values.map(|(at, _)| at).collect();
    bytes[places[places.len() / 2]] ^= 1;
    fs::write(&file, bytes).expect("rots");
    let synced = fs::File::open(&file).and_then(|file| file.sync_all());
    synced.expect("syncs");
}

fn directory_id(root: &Path) -> Uuid {
    let properties = meta_properties::read(root).expect("reads");
    let id = properties.expect("is formatted").directory_id;
    id.expect("has an id")
}

/// Opens the log with the id in `meta.properties`, as a start does.
fn open(root: &Path) -> Result<(EngineLog, Recovered), LogError> {
    EngineLog::open(MetadataDirectory::open(root)?, OLD.id, directory_id(root))
}

fn start(root: &Path) -> (Recovered, Vec<RecordBatch>) {
    in_a_thread(|| {
        let (mut log, recovered) = open(root).expect("a power cut is no damage");
        let batches = log.read(Offset(0), usize::MAX).expect("reads");
        (recovered, batches)
    })
}

/// The others still count on what the old replica has acknowledged. So no start may go on as the old one, and all
/// starts must be the same new one.
#[test]
fn a_power_cut_during_a_new_directory_id_leaves_only_the_new_id() {
    needs!(Strace);
    let _alone = lock_exclusive();
    let events = traced("lost_records::traced_voter", (WHAT, "rot"));
    let found = outcomes(&events, &MARKS, DEFAULT_IMAGES, |dir, reached| {
        let is_taken = directory_id(dir) != OLD.directory_id;
        assert!(is_taken || reached == 0, "the new id is gone");
        let (first, batches) = start(dir);
        let new = directory_id(dir);
        assert_ne!(new, OLD.directory_id, "a start as the old replica");
        assert!(first.directory_id.is_none_or(|id| id == new));
        let state = &first.quorum_state;
        assert_eq!(state.standing, Standing::Sound, "it has promised nothing");
        assert_eq!((state.voted, state.leader), (None, None));
        assert!(batches.len() as i64 <= BATCHES, "a damaged batch is there");
        let (second, same) = start(dir);
        assert_eq!((second.directory_id, directory_id(dir)), (None, new));
        assert_eq!(same, batches);
        is_taken
    });
    println!(
        "{} disks with the old id, {} with the new one",
        found[0], found[1]
    );
    assert!(found.iter().all(|count| *count > 0), "{found:?}");
}

fn recover(root: &Path) {
    let survivor = Survivor::read(root).expect("reads");
    let quorum = NewQuorum {
        own: OLD,
        epoch: NEW_EPOCH,
        first_records: voter_records(&[OLD]).to_vec(),
        changes: Vec::new(),
        now_ms: 7,
    };
    lost_majority::restart_quorum(root, &survivor, &quorum).expect("recovers");
}

#[test]
fn a_power_cut_during_a_recovery_leaves_the_old_quorum_or_the_new_one() {
    needs!(Strace);
    let _alone = lock_exclusive();
    let events = traced("lost_records::traced_voter", (WHAT, "recover"));
    let found = outcomes(&events, &MARKS, DEFAULT_IMAGES, |dir, reached| {
        let (first, batches) = start(dir);
        let state = &first.quorum_state;
        assert_eq!(state.standing, Standing::Sound);
        let is_new = state.epoch == NEW_EPOCH;
        assert!(
            is_new || (state.epoch == EPOCH && reached == 0),
            "{state:?}"
        );
        let voters = match is_new {
            true => vec![OLD],
            false => [1, 2, 3].map(replica).to_vec(),
        };
        assert_eq!(state.voters, voters);
        let mut expected = vec![voters_batch(Offset(0), EPOCH, &[1, 2, 3].map(replica))];
        expected.extend((2..).take(BATCHES as usize).map(batch));
        if is_new {
            expected.push(voters_batch(Offset(2 + BATCHES), NEW_EPOCH, &[OLD]));
            let ids = MetadataRecord::from(ProducerIdsRecord {
                next_producer_id: 1_000_000_000,
                ..Default::default()
            });
            let ids = RecordBatch::of_records(Offset(4 + BATCHES), NEW_EPOCH, 7, [(&ids, 0)]);
            expected.push(ids.expect("encodes"));
        }
        assert_eq!(batches, expected);
        let kept = dir.join("__cluster_metadata-0.before-recover.1");
        assert_eq!(kept.exists(), is_new, "the old directory is kept");
        assert!(!dir.join("__cluster_metadata-0.recover").exists());
        is_new
    });
    println!("{} old quorums, {} new ones", found[0], found[1]);
    assert!(found.iter().all(|count| *count > 0), "{found:?}");
}
