//! Power cuts while a Java node with both roles is adopted, and while it is given back. After each of them, at most one
//! of the two programs can start, and either command then ends with all records and the vote.

use std::{env, fs, panic, path::Path, thread};

use kraftd::{
    log::{
        Log,
        adopted::{Adoption, Handover, Stage},
        directory::MetadataDirectory,
        engine::EngineLog,
        kafka,
        lost_majority::Survivor,
        meta_properties::{self, MetaProperties},
    },
    protocol::{NodeId, Offset, Uuid},
    stored::{QuorumState, Standing},
};

use testing::needs;

use super::{
    conversions::{EPOCH_OF_JAVA, EPOCH_OF_KRAFTD, LOG, RECORDS_OF_JAVA, batch, write_as_java},
    lock_exclusive, outcomes, traced,
};

/// More than there are moments, so that none is left out.
const DEFAULT_IMAGES: u64 = 10_000;
const CONTROLLER: NodeId = NodeId(101);

/// What the process reports, in this order.
const MARKS: [&str; 4] = ["begun", "adopted", "written", "returned"];

fn node() -> MetaProperties {
    MetaProperties {
        cluster_id: "MkU3OEVBNTcwNTJENDM2Qg".to_owned(),
        node_id: NodeId(1),
        directory_id: Some(Uuid([5; 16])),
    }
}

fn noted(dir: &Path) -> Option<Adoption> {
    Adoption::read(dir).expect("whole or absent")
}

fn handover(dir: &Path) -> Handover {
    let planned = Adoption {
        controller_id: CONTROLLER,
        has_voters_in_log: false,
        stage: Stage::Adopting,
    };
    let voters = [1, 2, 3].map(NodeId).to_vec();
    Handover::lock(dir, node(), noted(dir).unwrap_or(planned), voters).expect("locks")
}

/// Takes the steps of `kraftd adopt` on the disk.
fn adopt(dir: &Path) {
    if noted(dir).is_none_or(|it| it.stage != Stage::Adopted) {
        let mut handover = handover(dir);
        handover.take().expect("moves the log");
        handover.finish_adoption().expect("notes that");
    }
}

/// Takes the steps of `kraftd adopt --undo` on the disk.
fn undo(dir: &Path) {
    let Some(adoption) = noted(dir) else { return };
    let mut handover = handover(dir);
    if adoption.stage == Stage::Adopting
        && handover.is_moved()
        && handover.owner().expect("reads").is_none()
    {
        handover.take().expect("moves the log");
    }
    if handover.is_moved() {
        handover.export().expect("exports");
        handover.restore_id().expect("renames");
    }
    handover.finish_return().expect("moves the log back");
}

/// Starts the adopted controller, and passes its log and its vote to a function.
fn with_controller(dir: &Path, work: impl FnOnce(EngineLog, QuorumState) + Send) {
    let dir = noted(dir).expect("a note").controller_dir(dir);
    let own = meta_properties::read(&dir)
        .expect("reads")
        .expect("an identity");
    assert_eq!(own.node_id, CONTROLLER);
    let start = || {
        let directory = MetadataDirectory::open(&dir).expect("opens");
        let opened = EngineLog::open(directory, CONTROLLER, own.directory_id.expect("an id"));
        let (log, recovered) = opened.expect("a power cut is no damage");
        work(log, recovered.quorum_state);
    };
    let ended = thread::scope(|scope| scope.spawn(start).join());
    ended.unwrap_or_else(|panicked| panic::resume_unwind(panicked));
}

#[test]
#[ignore = "run by the other test, under strace"]
fn traced_adoption() {
    let (Ok(_), Ok(dir)) = (
        env::var("KRAFTD_CRASH_ADOPTION"),
        env::var("KRAFTD_CRASH_DIR"),
    ) else {
        return;
    };
    let dir = Path::new(&dir);
    let (root, marks) = (dir.join("log"), dir.join("marks"));
    let mark = |index: usize| fs::write(&marks, MARKS[index]).expect("marks");
    meta_properties::write(&root, &node()).expect("formats");
    write_as_java(&root);
    mark(0);
    adopt(&root);
    mark(1);
    with_controller(&root, |mut log, state| {
        log.save_quorum_state(&QuorumState {
            epoch: EPOCH_OF_KRAFTD,
            ..state
        })
        .expect("saves");
        log.append(&batch(RECORDS_OF_JAVA, EPOCH_OF_KRAFTD))
            .expect("appends");
        log.sync().expect("syncs");
    });
    mark(2);
    undo(&root);
    mark(3);
}

#[test]
fn after_a_power_cut_either_command_can_follow() {
    needs!(Strace);
    let _alone = lock_exclusive();
    let events = traced("adoption::traced_adoption", ("KRAFTD_CRASH_ADOPTION", "1"));
    outcomes(&events, &MARKS, DEFAULT_IMAGES, |dir, reached| {
        check(dir, reached, true)
    });
    let kinds = outcomes(&events, &MARKS, DEFAULT_IMAGES, |dir, reached| {
        check(dir, reached, false)
    });
    println!(
        "{} disks that Java cannot start on, and {} that it can",
        kinds[0], kinds[1]
    );
    assert!(kinds.iter().all(|count| *count > 0), "{kinds:?}");
}

/// Checks what a power cut has left after this mark. Returns whether Java could start on it.
fn check(dir: &Path, reached: usize, adopts_first: bool) -> bool {
    let java_can_start = dir.join(LOG).is_dir();
    let kraftd_can_start = noted(dir).is_some_and(|it| it.stage == Stage::Adopted);
    assert!(!(java_can_start && kraftd_can_start), "two voters");
    assert!(
        java_can_start || dir.join(LOG).is_symlink(),
        "Java would start without its log"
    );
    assert!(kraftd_can_start || reached != 1, "the adoption is lost");
    if adopts_first {
        adopt(dir);
        with_controller(dir, |mut log, state| {
            assert_eq!(
                (state.standing, state.leader),
                (Standing::Sound, Some(NodeId(102)))
            );
            let batches = log.read(Offset(0), usize::MAX).expect("reads");
            assert!(batches.len() as i64 >= RECORDS_OF_JAVA);
        });
    }
    undo(dir);
    assert!(kafka::is_java_log(&dir.join(LOG)).expect("one of both kinds"));
    let log = Survivor::read(dir).expect("reads");
    let (epoch, records) = match reached {
        0 | 1 => (EPOCH_OF_JAVA, RECORDS_OF_JAVA),
        _ => (EPOCH_OF_KRAFTD, RECORDS_OF_JAVA + 1),
    };
    assert!(
        log.loss.is_none() && log.epoch >= epoch && log.end.offset >= Offset(records),
        "{log:?}"
    );
    let vote = fs::read_to_string(dir.join(LOG).join("quorum-state")).expect("reads");
    assert!(vote.contains(r#""leaderId":2,"#), "{vote}");
    let entries = fs::read_dir(dir).expect("lists").flatten();
    let folders: Vec<_> = entries
        .filter(|it| it.path().is_dir())
        .map(|it| it.file_name())
        .collect();
    assert_eq!(folders, [LOG], "a broker fails on other folders");
    java_can_start
}
