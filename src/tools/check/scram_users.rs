//! Reads the SCRAM users on the disk of a controller, which may be running.

use std::{path::Path, thread};

use kraftd_node::{
    driver::RestoredAccounts,
    log::{LogError, bootstrap, reader, snapshot_file},
};

/// Returns no users if the directory cannot be read.
pub(super) fn read(metadata_log_dir: &Path) -> RestoredAccounts {
    // A thread can read only one log.
    let read = thread::scope(|scope| scope.spawn(|| replay(metadata_log_dir)).join());
    read.ok().and_then(Result::ok).unwrap_or_default()
}

fn replay(metadata_log_dir: &Path) -> Result<RestoredAccounts, LogError> {
    let dir = reader::metadata_directory(metadata_log_dir);
    let (log, mut users) = (reader::open(&dir)?, RestoredAccounts::default());
    match log.as_ref().and_then(|it| it.start()) {
        Some(id) => {
            for batch in snapshot_file::batches(&dir, id)? {
                users.replay_batch(&batch?);
            }
        }
        None => {
            let first = bootstrap::read(metadata_log_dir)?.unwrap_or_default();
            users = RestoredAccounts::of_new_cluster(&first);
        }
    }
    for batch in log.into_iter().flatten() {
        users.replay_batch(&batch?);
    }
    Ok(users)
}
