//! Loads any bytes as a snapshot (a `.checkpoint` file), both as they are and with valid lengths and checksums, so
//! that the records in them are decoded. They must make a state, or the load must fail with a reason.
#![no_main]

mod batches;

use std::path::Path;

use bytes::Bytes;
use kraftd::{
    controller::SnapshotLoader,
    log::{LogError, snapshot_file},
    protocol::{Epoch, Offset, OffsetAndEpoch},
};
use libfuzzer_sys::fuzz_target;

const ID: OffsetAndEpoch = OffsetAndEpoch {
    offset: Offset(1_000),
    epoch: Epoch(3),
};

fuzz_target!(|bytes: &[u8]| {
    let dir = tempfile::tempdir_in("/dev/shm").expect("a folder in memory");
    for bytes in [bytes, &batches::repaired(bytes)] {
        let whole = Bytes::copy_from_slice(bytes);
        snapshot_file::write_as(dir.path(), "a.checkpoint", [whole]).expect("writes");
        let _refused = load(&dir.path().join("a.checkpoint"));
    }
});

fn load(path: &Path) -> Result<(), LogError> {
    let batches = snapshot_file::batches_of(path)?;
    let _refused = SnapshotLoader::load(ID, batches.map_while(Result::ok));
    Ok(())
}
