//! Reads any bytes as a file of `kraftd backup`, and plans a restore from it.
#![no_main]

mod batches;

use kraftd::{
    controller::replay,
    log::lost_majority::{self, Survivor},
    metadata::{
        State,
        restore::{self, Evidence},
    },
};
use libfuzzer_sys::fuzz_target;

const NOW_MS: i64 = 1_800_000_000_000;

fuzz_target!(|bytes: &[u8]| {
    let file = tempfile::NamedTempFile::new_in("/dev/shm").expect("a file in memory");
    for bytes in [bytes, &batches::repaired(bytes)] {
        std::fs::write(&file, bytes).expect("writes");
        let Ok(log) = Survivor::read(file.path()) else {
            continue;
        };
        let (mut state, mut is_valid) = (State::default(), true);
        let _refused =
            log.replay(|batch| is_valid = is_valid && replay(&mut state, &batch).is_ok());
        let _epoch = lost_majority::next_epoch(&[&log], NOW_MS);
        if is_valid && let Some(skipped) = lost_majority::skipped_epochs(log.last_record_ms, NOW_MS)
        {
            let _refused = restore::plan(state.stable(), Evidence::Listings(&[]), skipped, false);
        }
    }
});
