//! Recovers the only voter at its start if its directory was restored from a backup. Otherwise it would lead the same epochs
//! again, and give out producer ids that are in use.
//!
//! `tar`, `rsync -a` and `cp -a` keep the time of a file's last change, so a copy was created after it was changed. A restored
//! snapshot of a volume has no such sign, and needs `kraftd recover`.

use std::path::Path;

use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use tracing::warn;

use super::{NewQuorum, Restarted, Survivor, next_epoch, restart_quorum};
use crate::log::{directory, voter_state};

/// Does what `kraftd recover` does if this is a copy of the only voter's directory. It loses no record. `is_only_static_voter`
/// is what the configuration says.
pub fn recover_if_restored(metadata_log_dir: &Path, is_only_static_voter: bool, now_ms: i64) {
    if !is_copy(
        &metadata_log_dir
            .join(directory::NAME)
            .join(voter_state::NAME),
    ) {
        return;
    }
    // The start reports what is wrong with a log that cannot be read.
    let Ok(log) = Survivor::read(metadata_log_dir) else {
        return;
    };
    let is_only_voter = match (&log.voters, log.owner) {
        (Some(record), Some(own)) => {
            let voters = record.voters.iter();
            let keys = voters.map(|it| (it.voter_id, it.voter_directory_id));
            keys.eq([(own.id, own.directory_id)])
        }
        _ => is_only_static_voter,
    };
    let is_whole = log.loss.is_none() && log.metadata_version.is_some();
    let epoch = next_epoch(&[&log], now_ms).filter(|_| is_only_voter && is_whole);
    let (Some(own), Some(epoch)) = (log.owner, epoch) else {
        return;
    };
    let quorum = NewQuorum {
        own,
        epoch,
        first_records: Vec::new(),
        now_ms,
    };
    match restart_quorum(metadata_log_dir, &log, &quorum) {
        Ok(Restarted { kept, .. }) => warn!(
            "this directory is a copy, perhaps an old one, so the only voter skips epochs and producer ids. The copy is kept \
             in {}. If it is a backup, brokers may have newer records: see \"Backups\" in docs/RUNNING.md",
            kept.display()
        ),
        // A directory that was only moved must start on any file system.
        Err(error) => warn!(
            "this directory is a copy. If it is an old one, the only voter may give out producer ids again, because it cannot \
             skip them: {error}"
        ),
    }
}

/// The standard library does not know the time of creation with musl, which the packages use.
fn is_copy(file: &Path) -> bool {
    let wanted = StatxFlags::BTIME | StatxFlags::MTIME;
    statx(CWD, file, AtFlags::empty(), wanted).is_ok_and(|found| {
        let [created, changed] =
            [found.stx_btime, found.stx_mtime].map(|it| (it.tv_sec, it.tv_nsec));
        StatxFlags::from_bits_retain(found.stx_mask).contains(wanted) && created > changed
    })
}
