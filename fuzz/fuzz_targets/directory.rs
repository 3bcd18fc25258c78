//! Damages the files of a node, and then starts on them and dumps them. The first byte chooses the file
//! (`meta.properties`, `bootstrap.checkpoint`, `voter-state`, a snapshot, or the log of raft-engine). If the second
//! byte is odd, the rest replaces the whole content. Otherwise the rest consists of changes of four bytes each: three
//! for the position, and the new byte.
//!
//! A start or a dump must fail with a reason, or find a log that begins as the undamaged one does. A start that does
//! not find everything that was noted as acknowledged must know that something is lost.
#![no_main]

use std::{
    fs, panic,
    path::{Path, PathBuf},
    sync::OnceLock,
    thread,
};

use kraftd::{
    controller::SnapshotLoader,
    log::{
        Log, LogError, bootstrap,
        directory::MetadataDirectory,
        engine::EngineLog,
        ensemble::Ensemble,
        meta_properties::{self, MetaProperties},
        reader, snapshot_file,
    },
    metadata::activation::default_bootstrap,
    protocol::{
        Epoch, NodeId, Offset, OffsetAndEpoch, Uuid, features::MetadataVersion,
        record_batch::RecordBatch,
    },
    stored::{QuorumState, Standing},
};
use libfuzzer_sys::fuzz_target;

const NODE: NodeId = NodeId(1);
const DIRECTORY: Uuid = Uuid([0xd1; 16]);
const SNAPSHOT: OffsetAndEpoch = OffsetAndEpoch {
    offset: Offset(9),
    epoch: Epoch(1),
};
const FILE_BYTES: u64 = 8 << 10;
/// Number of batches that are noted as acknowledged beside the log. The last batch is not noted, which is normal for
/// up to a second after a write. So its loss may go unnoticed.
const NOTED: usize = 3;

fuzz_target!(|bytes: &[u8]| {
    let [chosen, how, damage @ ..] = bytes else {
        return;
    };
    let dir = tempfile::tempdir_in("/dev/shm").expect("a folder in memory");
    let files = sound();
    for (index, (path, content)) in files.iter().enumerate() {
        let path = dir.path().join(path);
        fs::create_dir_all(path.parent().expect("a folder")).expect("creates");
        let content = match index == usize::from(*chosen) % files.len() {
            false => content.clone(),
            true if how % 2 == 1 => damage.to_vec(),
            true => damaged(content, damage),
        };
        fs::write(path, content).expect("writes");
    }
    // A loss that one start has noticed must be known to the next one.
    let starts = [(), ()].map(|()| on_a_thread(|| start(dir.path())));
    if let [Ok(first), Ok(second)] = starts {
        let is_lost = |standing| matches!(standing, Standing::Amnesiac(_));
        assert!(is_lost(second) || !is_lost(first), "a loss is forgotten");
    }
    let _refused = on_a_thread(|| dump(dir.path()));
});

/// Runs `work` on a thread of its own. raft-engine caches per thread, so a thread may have only one engine.
fn on_a_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let ended = thread::scope(|scope| scope.spawn(work).join());
    ended.unwrap_or_else(|panicked| panic::resume_unwind(panicked))
}

fn damaged(content: &[u8], damage: &[u8]) -> Vec<u8> {
    let mut content = content.to_vec();
    let length = content.len().max(1);
    for &[a, b, c, byte] in damage.as_chunks().0 {
        let place = u32::from_be_bytes([0, a, b, c]) as usize % length;
        if let Some(old) = content.get_mut(place) {
            *old = byte;
        }
    }
    content
}

fn start(dir: &Path) -> Result<Standing, LogError> {
    let properties = Ensemble::load(dir, &[]).verify(NODE, false)?;
    bootstrap::read(dir)?;
    let directory_id = properties.directory_id.unwrap_or(DIRECTORY);
    let (mut log, found) = EngineLog::open_sized(
        MetadataDirectory::open(dir)?,
        NODE,
        directory_id,
        FILE_BYTES,
    )?;
    let batches = log.read(found.start.offset, usize::MAX)?;
    let begins = found.start == SNAPSHOT && sound_batches().starts_with(&batches);
    assert!(begins, "other records than were written: {found:?}");
    let standing = found.quorum_state.standing;
    let is_lost = matches!(standing, Standing::Amnesiac(_));
    assert!(is_lost || batches.len() >= NOTED, "a loss is not noticed");
    for id in found.snapshots.keys() {
        let batches = snapshot_file::batches(&reader::metadata_directory(dir), *id)?;
        let _refused = SnapshotLoader::load(*id, batches.map_while(Result::ok));
    }
    Ok(standing)
}

fn dump(dir: &Path) -> Result<(), LogError> {
    if let Some(log) = reader::open(&reader::metadata_directory(dir))? {
        let sound = sound_batches();
        for (at, found) in log.enumerate() {
            assert_eq!(
                Some(&found?),
                sound.get(at),
                "another record than was written"
            );
        }
    }
    Ok(())
}

/// Returns what is in the log after the snapshot.
fn sound_batches() -> Vec<RecordBatch> {
    let records = default_bootstrap(MetadataVersion::LATEST_PRODUCTION);
    let mut end = SNAPSHOT.offset;
    let batches = [1, 1, 2, 2].map(|epoch| {
        let records = records.iter().map(|record| (record, 0));
        let batch = RecordBatch::of_records(end, Epoch(epoch), 7, records).expect("encodes");
        end = batch.end_offset();
        batch
    });
    batches.into()
}

/// Returns the files of a directory that a node has worked on.
fn sound() -> &'static [(PathBuf, Vec<u8>)] {
    static FILES: OnceLock<Vec<(PathBuf, Vec<u8>)>> = OnceLock::new();
    FILES.get_or_init(|| {
        let dir = tempfile::tempdir_in("/dev/shm").expect("a folder in memory");
        thread::scope(|scope| {
            scope.spawn(|| work(dir.path()).expect("a sound disk"));
        });
        let mut files = Vec::new();
        collect(dir.path(), dir.path(), &mut files);
        files.sort();
        files
    })
}

fn work(dir: &Path) -> Result<(), LogError> {
    let properties = MetaProperties {
        cluster_id: "AAAAAAAAAAAAAAAAAAAAXQ".to_owned(),
        node_id: NODE,
        directory_id: Some(DIRECTORY),
    };
    let records = default_bootstrap(MetadataVersion::LATEST_PRODUCTION);
    bootstrap::write(dir, &records, 0)?;
    meta_properties::write(dir, &properties)?;
    let directory = MetadataDirectory::open(dir)?;
    let (mut log, _) = EngineLog::open_sized(directory, NODE, DIRECTORY, FILE_BYTES)?;
    let checkpoint = fs::read(dir.join("bootstrap.checkpoint")).expect("was written");
    log.write_snapshot_chunk(SNAPSHOT, 0, &checkpoint)?;
    log.install_snapshot(SNAPSHOT)?;
    let batches = sound_batches();
    let (noted, later) = batches.split_at(NOTED);
    noted.iter().try_for_each(|batch| log.append(batch))?;
    log.sync()?;
    log.save_quorum_state(&QuorumState {
        epoch: Epoch(2),
        leader: Some(NODE),
        ..Default::default()
    })?;
    later.iter().try_for_each(|batch| log.append(batch))?;
    log.sync().map(drop)
}

fn collect(root: &Path, folder: &Path, files: &mut Vec<(PathBuf, Vec<u8>)>) {
    for entry in fs::read_dir(folder).expect("lists") {
        let path = entry.expect("an entry").path();
        match path.is_dir() {
            true => collect(root, &path, files),
            false => {
                let content = fs::read(&path).expect("reads");
                let name = path.strip_prefix(root).expect("below the root");
                files.push((name.to_owned(), content));
            }
        }
    }
}
