//! Puts a new directory in the place of `__cluster_metadata-0`, and keeps the old one. [`super::kafka`] explains why a
//! crash at any moment does no harm.

use std::{
    fs::{self, File},
    io,
    path::{Path, PathBuf},
};

use kraftd_protocol::OffsetAndEpoch;
use rustix::{
    fs::{CWD, RenameFlags, renameat_with},
    io::Errno,
};
use tracing::info;

use super::{LogError, directory::ENGINE_NAME, durable, kafka::is_java_log, snapshot_file};

/// Written into a directory before a recovered one takes its place. Both may have a log of kraftd, and only this file
/// says which of them is the old one.
const LOST_MAJORITY: &str = "lost-majority";

/// Whose log is replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Replaced {
    /// That of a Java controller, when kraftd takes it over.
    Java,
    /// That of kraftd, when it is exported.
    Kraftd,
    /// That of a voter whose quorum has lost its majority, when the quorum restarts.
    WithoutMajority,
}

impl Replaced {
    /// Ending of the new directory until it is in place.
    fn unfinished(self) -> &'static str {
        match self {
            Replaced::Java => ".import",
            Replaced::Kraftd => ".export",
            Replaced::WithoutMajority => ".recover",
        }
    }

    /// Ending of the old directory, before its number.
    fn kept(self) -> &'static str {
        match self {
            Replaced::Java => ".from-java.",
            Replaced::Kraftd => ".from-kraftd.",
            Replaced::WithoutMajority => ".before-recover.",
        }
    }

    /// Returns whether `dir` is the old directory, and not an unfinished new one.
    fn is_old(self, dir: &Path) -> Result<bool, LogError> {
        match self {
            Replaced::Java => is_java_log(dir),
            Replaced::Kraftd => Ok(dir.join(ENGINE_NAME).is_dir()),
            Replaced::WithoutMajority => Ok(dir.join(LOST_MAJORITY).exists()),
        }
    }

    /// Prepares the old directory so that [`Replaced::is_old`] recognizes it.
    fn mark(self, old: &Path) -> Result<(), LogError> {
        if self == Replaced::WithoutMajority {
            let mark = old.join(LOST_MAJORITY);
            File::create(&mark).map_err(LogError::io("cannot create", &mark))?;
            durable::sync_directory(old)?;
        }
        Ok(())
    }
}

/// The replacement of one directory.
pub(super) struct Switch {
    log: PathBuf,
    replaced: Replaced,
}

impl Switch {
    /// `log` is `__cluster_metadata-0`. If it is a link to another disk, the new directory is written there, too.
    pub(super) fn new(log: &Path, replaced: Replaced) -> Result<Switch, LogError> {
        let log = fs::canonicalize(log).map_err(LogError::io("cannot open", log))?;
        Ok(Switch { log, replaced })
    }

    fn beside(&self, ending: &str) -> PathBuf {
        let name = self.log.file_name().unwrap_or_default();
        let name = format!("{}{ending}", name.to_string_lossy());
        self.log.with_file_name(name)
    }

    fn parent(&self) -> &Path {
        self.log.parent().unwrap_or(Path::new("/"))
    }

    fn finish(&self) -> Result<(), LogError> {
        let unfinished = self.beside(self.replaced.unfinished());
        if !unfinished.exists() {
            return Ok(());
        }
        if self.replaced.is_old(&unfinished)? {
            let kept = self.keep()?;
            info!("the previous files are in {}", kept.display());
            return Ok(());
        }
        fs::remove_dir_all(&unfinished).map_err(LogError::io("cannot delete", &unfinished))
    }

    /// Lets `fill` write the new directory, and puts it in place. Returns the path under which the old one is kept.
    pub(super) fn replace(
        &self,
        fill: impl FnOnce(&Path) -> Result<(), LogError>,
    ) -> Result<PathBuf, LogError> {
        let new = self.beside(self.replaced.unfinished());
        durable::create_directory(&new)?;
        if let Err(error) = fill(&new).and_then(|()| self.exchange(&new)) {
            // The disk may be full, and the old log is still in use.
            let _deleted_by_the_next_start = fs::remove_dir_all(&new);
            return Err(error);
        }
        durable::sync_directory(self.parent())?;
        self.keep()
    }

    fn exchange(&self, new: &Path) -> Result<(), LogError> {
        self.replaced.mark(&self.log)?;
        durable::sync_files(new)?;
        durable::sync_directory(self.parent())?;
        exchange(new, &self.log)
    }

    /// Gives the old directory its last name. Only its owner may enter it, because records can hold credentials.
    fn keep(&self) -> Result<PathBuf, LogError> {
        let old = self.beside(self.replaced.unfinished());
        let _is_private = durable::restrict_to_owner(&old)?;
        let mut names =
            (1..=u32::MAX).map(|number| self.beside(&format!("{}{number}", self.replaced.kept())));
        let kept = names.find(|path| !path.exists());
        let kept = kept.ok_or_else(|| {
            LogError::io("cannot rename", &old)(io::ErrorKind::AlreadyExists.into())
        })?;
        fs::rename(&old, &kept).map_err(LogError::io("cannot rename", &old))?;
        durable::sync_directory(self.parent())?;
        Ok(kept)
    }
}

/// Exchanges the names of `new` and `log` in one step. Does not sync them.
pub(super) fn exchange(new: &Path, log: &Path) -> Result<(), LogError> {
    let exchanged = renameat_with(CWD, new, CWD, log, RenameFlags::EXCHANGE);
    exchanged.map_err(|error| match error {
        Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP => LogError::Refused(format!(
            "the file system of {} cannot exchange two directories in one step (renameat2), so a \
             crash could leave an incomplete log. Nothing was changed. Move the directory to \
             another file system, such as ext4 or XFS",
            log.parent().unwrap_or(log).display()
        )),
        error => LogError::io("cannot replace", log)(error.into()),
    })
}

/// Gives the new directory the first voters of the old one, if it has any.
pub(crate) fn share_first_voters(old: &Path, new: &Path) -> Result<(), LogError> {
    let first = OffsetAndEpoch::default();
    match snapshot_file::path(old, first).exists() {
        true => share_snapshots(old, new, [&first]),
        false => Ok(()),
    }
}

/// Finishes earlier replacements of `log` that a crash has interrupted, or deletes what they have left.
pub(crate) fn finish_interrupted(log: &Path) -> Result<(), LogError> {
    let mut switch = Switch::new(log, Replaced::Java)?;
    for replaced in [Replaced::Java, Replaced::Kraftd, Replaced::WithoutMajority] {
        switch.replaced = replaced;
        switch.finish()?;
    }
    // A process that was killed may have renamed the directories without syncing that.
    durable::sync_directory(switch.parent())
}

/// Gives the new directory these snapshots of the old one. Snapshots never change, so both can share the files.
pub(crate) fn share_snapshots<'a>(
    old: &Path,
    new: &Path,
    ids: impl IntoIterator<Item = &'a OffsetAndEpoch>,
) -> Result<(), LogError> {
    for id in ids {
        let (from, to) = (snapshot_file::path(old, *id), snapshot_file::path(new, *id));
        if fs::hard_link(&from, &to).is_err() {
            let copied = fs::copy(&from, &to).map(drop);
            copied.map_err(LogError::io("cannot copy", &from))?;
        }
    }
    Ok(())
}
