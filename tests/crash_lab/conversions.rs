//! Power cuts while kraftd takes over the directory of a Java controller, and while it gives it back. After each of
//! them, the directory must be one of the two kinds, with all records and the newest vote.

use std::{env, fs, panic, path::Path, thread};

use kraftd::{
    log::{Log, LogError, Recovered, directory::MetadataDirectory, engine::EngineLog, kafka},
    protocol::{
        Epoch, NodeId, Offset, Uuid,
        record_batch::RecordBatch,
        records::{MetadataRecord, NoOpRecord},
    },
    stored::{QuorumState, Standing},
};

use testing::needs;

use super::{lock_exclusive, outcomes, traced};

const DEFAULT_IMAGES: u64 = 400;
const NODE: NodeId = NodeId(1);
const DIRECTORY: Uuid = Uuid([5; 16]);
pub const LOG: &str = "__cluster_metadata-0";
pub const EPOCH_OF_JAVA: Epoch = Epoch(4);
pub const EPOCH_OF_KRAFTD: Epoch = Epoch(5);
pub const RECORDS_OF_JAVA: i64 = 20;

/// What the process reports, in this order.
const MARKS: [&str; 4] = ["begun", "imported", "written", "exported"];

#[test]
#[ignore = "run by the other test, under strace"]
fn traced_conversions() {
    let (Ok(_), Ok(dir)) = (
        env::var("KRAFTD_CRASH_CONVERSIONS"),
        env::var("KRAFTD_CRASH_DIR"),
    ) else {
        return;
    };
    let dir = Path::new(&dir);
    let (root, marks) = (dir.join("log"), dir.join("marks"));
    let mark = |index: usize| fs::write(&marks, MARKS[index]).expect("marks");
    write_as_java(&root);
    mark(0);
    let use_it = || {
        let (mut log, recovered) = open(&root).expect("imports");
        mark(1);
        let state = QuorumState {
            epoch: EPOCH_OF_KRAFTD,
            ..recovered.quorum_state
        };
        log.save_quorum_state(&state).expect("saves");
        log.append(&batch(RECORDS_OF_JAVA, EPOCH_OF_KRAFTD))
            .expect("appends");
        log.sync().expect("syncs");
        mark(2);
    };
    thread::scope(|scope| scope.spawn(use_it).join()).expect("no panic");
    kafka::export(&root, NODE, DIRECTORY, false).expect("exports");
    mark(3);
}

pub fn write_as_java(root: &Path) {
    let log = root.join(LOG);
    fs::create_dir(&log).expect("creates");
    let write = |name: &str, bytes: Vec<u8>| {
        let path = log.join(name);
        fs::write(&path, bytes).expect("writes");
        sync(&path);
    };
    let half = RECORDS_OF_JAVA / 2;
    let segment = |offsets: std::ops::Range<i64>| {
        let batches = offsets.map(|offset| batch(offset, EPOCH_OF_JAVA).bytes().to_vec());
        batches.flatten().collect()
    };
    write("00000000000000000000.log", segment(0..half));
    write(&format!("{half:020}.log"), segment(half..RECORDS_OF_JAVA));
    let vote =
        format!(r#"{{"leaderId":2,"leaderEpoch":{EPOCH_OF_JAVA},"votedId":-1,"data_version":0}}"#);
    write("quorum-state", vote.into());
    sync(&log);
    sync(root);
}

fn sync(path: &Path) {
    let synced = fs::File::open(path).and_then(|file| file.sync_all());
    synced.expect("syncs");
}

pub fn batch(offset: i64, epoch: Epoch) -> RecordBatch {
    let record = MetadataRecord::from(NoOpRecord::default());
    RecordBatch::of_records(Offset(offset), epoch, 7, [(&record, 0)]).expect("encodes")
}

fn open(dir: &Path) -> Result<(EngineLog, Recovered), LogError> {
    EngineLog::open(MetadataDirectory::open(dir)?, NODE, DIRECTORY)
}

#[test]
fn a_power_cut_during_a_conversion_leaves_a_complete_log() {
    needs!(Strace);
    let _alone = lock_exclusive();
    let events = traced(
        "conversions::traced_conversions",
        ("KRAFTD_CRASH_CONVERSIONS", "1"),
    );
    let kinds = outcomes(&events, &MARKS, DEFAULT_IMAGES, check);
    println!(
        "{} directories of kraftd and {} of Java",
        kinds[0], kinds[1]
    );
    assert!(kinds.iter().all(|count| *count > 0), "{kinds:?}");
}

/// Checks what a power cut has left after this mark. Returns whether it is a directory for Java.
fn check(dir: &Path, reached: usize) -> bool {
    let is_java = kafka::is_java_log(&dir.join(LOG)).expect("one of both kinds");
    match reached {
        1 => assert!(!is_java, "kraftd has used it"),
        3 => assert!(is_java, "it was exported"),
        _ => {}
    }
    let start = || {
        let (mut log, recovered) = open(dir).expect("a power cut is no damage");
        let batches = log.read(Offset(0), usize::MAX).expect("reads");
        (recovered, batches)
    };
    for _start in 0..2 {
        let found = thread::scope(|scope| scope.spawn(start).join());
        let (recovered, batches) = found.unwrap_or_else(|panicked| panic::resume_unwind(panicked));
        let state = &recovered.quorum_state;
        assert_eq!(state.standing, Standing::Sound);
        assert_eq!(state.leader, Some(NodeId(2)));
        let expected = (0..).zip(&batches).all(|(offset, found)| {
            let epoch = match offset < RECORDS_OF_JAVA {
                true => EPOCH_OF_JAVA,
                false => EPOCH_OF_KRAFTD,
            };
            *found == batch(offset, epoch)
        });
        assert!(expected, "other records than were written");
        let (epoch, records) = match reached {
            0 | 1 => (EPOCH_OF_JAVA, RECORDS_OF_JAVA),
            _ => (EPOCH_OF_KRAFTD, RECORDS_OF_JAVA + 1),
        };
        assert!(state.epoch >= epoch, "the vote is older: {state:?}");
        assert!(batches.len() as i64 >= records, "{} batches", batches.len());
    }
    is_java
}
