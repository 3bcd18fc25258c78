//! Moves a node between Java controllers and kraftd, without copying its log from the quorum.
//!
//! [`import()`] takes over the directory of a Java controller at a start. [`export()`] turns the directory of a stopped
//! node into one for Java. Both work on `__cluster_metadata-0` as a whole. They write a new directory beside it, and
//! then put it in the place of the old one. The old one is kept under a name that says whose files it holds.
//!
//! # Order of steps
//!
//! 1. Read the whole old log and check it. What cannot be converted is refused here, before anything is written.
//! 2. Write the new directory as `__cluster_metadata-0.import` or `.export`, and sync all of it.
//! 3. Exchange the two directories (`RENAME_EXCHANGE`), and sync the names. This is one step for the file system. If it
//!    cannot do that, the new directory is deleted, and the old one stays.
//! 4. Rename the old directory, which now has the name from step 2, to `.from-java.N` or `.from-kraftd.N`.
//!
//! The lock `.lock` is held all the time. Java takes the same lock.
//!
//! # Why a crash does no harm
//!
//! - Before step 3 has reached the disk, `__cluster_metadata-0` is the old directory, unchanged. No vote has been given
//!   and nothing was acknowledged with the new one, because step 3 ends with a sync. Either program can continue with
//!   the old directory. The next start deletes the unfinished copy and begins again.
//! - After step 3, `__cluster_metadata-0` is the new directory, and it was complete before. The next start only repeats
//!   step 4. Until then, the old directory has the name of an unfinished copy. They cannot be confused:
//!   `.import` holds segments of Java only after the exchange, and `.export` a log of kraftd only after the exchange.
//!
//! # Why no directory is used by both
//!
//! `__cluster_metadata-0` is either Java's or kraftd's. In kraftd's, the log is a directory with the name of Java's
//! first segment, which Java fails to open. kraftd reads Java's only by importing all of it, so it always has what Java
//! wrote last. Directories that were kept are never read again.

mod export;
mod import;
pub(super) mod java_log;
pub mod partition_folder;
pub mod segments;
pub(super) mod state_files;

use std::{
    fs,
    path::{Path, PathBuf},
};

pub use export::{Exported, export};
pub use import::{examine, import, refuse_migration, refuse_unknown_version};

use super::{
    LogError,
    directory::{self, ENGINE_NAME},
    voter_state,
};

/// Returns whether the log in `__cluster_metadata-0` was written by a Java controller. Fails if there is also one of
/// kraftd.
pub fn is_java_log(dir: &Path) -> Result<bool, LogError> {
    let mut segment = None;
    for entry in fs::read_dir(dir).map_err(LogError::io("cannot list", dir))? {
        let path = entry.map_err(LogError::io("cannot list", dir))?.path();
        if directory::is_java_segment(&path) {
            segment = Some(path);
        }
    }
    let is_ours = is_kraftd_log(dir);
    match segment {
        Some(path) if is_ours => Err(LogError::Refused(format!(
            "{} is a log segment of a Java controller, but the directory also has a log of kraftd. Find out which of \
             them is newer, and move the files of the other away",
            path.display()
        ))),
        Some(_) => Ok(true),
        // Without its segments, a voter of Java still has its vote in this file.
        None => Ok(!is_ours && dir.join(state_files::QUORUM_STATE).exists()),
    }
}

/// Returns whether kraftd has run on `__cluster_metadata-0`, and has not exported it since.
pub fn is_kraftd_log(dir: &Path) -> bool {
    dir.join(ENGINE_NAME).is_dir() || voter_state::exists(dir)
}

/// Returns a partition (`TOPIC-N`) that a Java broker has in this directory of `log.dirs`, if there is one.
pub fn partition_of_java(dir: &Path) -> Option<PathBuf> {
    let is_partition = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        partition_folder::parse_name(&name).is_some()
            && paths(path).any(|path| directory::is_java_segment(&path))
    };
    paths(dir).find(is_partition)
}

fn paths(dir: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.map(|entry| entry.path())
}
