//! Writes files so that a crash leaves them either complete or absent, with the permissions
//! that their content needs.

use std::{
    fs::{self, DirBuilder, File, Permissions},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt},
    path::Path,
};

use rustix::{
    fs::{Advice, fadvise},
    process::geteuid,
};

use super::LogError;

/// Mode of files with records, which can contain SCRAM credentials.
pub(super) const OWNER_ONLY: u32 = 0o600;
/// Mode of files without secrets; the process's umask narrows it.
pub(super) const EVERYONE: u32 = 0o666;
const DIRECTORY_OWNER_ONLY: u32 = 0o700;
const GROUP_AND_OTHERS: u32 = 0o077;

/// Writes a file under the name `temporary` in the same directory, then renames it to `path`.
/// Durable on return. Returns the length of the file.
pub(super) fn write(
    temporary: &Path,
    path: &Path,
    mode: u32,
    fill: impl FnOnce(&mut File) -> io::Result<()>,
) -> Result<u64, LogError> {
    // A file left behind by a crash would keep its old mode.
    let _usually_none = fs::remove_file(temporary);
    let mut options = File::options();
    let created = options.write(true).create_new(true).mode(mode);
    let filled = created.open(temporary).and_then(|mut file| fill(&mut file));
    filled.map_err(LogError::io("cannot write", temporary))?;
    complete(temporary, path)
}

/// Creates a directory that only its owner may enter. Durable on return.
pub(super) fn create_directory(path: &Path) -> Result<(), LogError> {
    let created = DirBuilder::new().mode(DIRECTORY_OWNER_ONLY).create(path);
    created.map_err(LogError::io("cannot create", path))?;
    sync_directory(path.parent().unwrap_or(Path::new(".")))
}

/// Removes the permissions of all users except the owner, and returns whether only the owner
/// has access now. Files that belong to another user are not changed, because this process
/// itself may need the permissions of their group.
pub(super) fn restrict_to_owner(path: &Path) -> Result<bool, LogError> {
    let metadata = fs::metadata(path).map_err(LogError::io("cannot stat", path))?;
    let mode = metadata.mode();
    if mode & GROUP_AND_OTHERS == 0 {
        return Ok(true);
    }
    if metadata.uid() != geteuid().as_raw() {
        return Ok(false);
    }
    let restricted = fs::set_permissions(path, Permissions::from_mode(mode & !GROUP_AND_OTHERS));
    restricted.map_err(LogError::io("cannot protect", path))?;
    Ok(true)
}

/// Renames a completely written file from `temporary` to `path` and returns its length. Durable on return.
pub(super) fn complete(temporary: &Path, path: &Path) -> Result<u64, LogError> {
    let completed = File::open(temporary).and_then(|file| {
        file.sync_all()?;
        fs::rename(temporary, path)?;
        Ok(file.metadata()?.len())
    });
    let length = completed.map_err(LogError::io("cannot complete", path))?;
    sync_directory(path.parent().unwrap_or(Path::new(".")))?;
    Ok(length)
}

/// Returns whether `path` still refers to this open file. The file may have been deleted,
/// moved or replaced since it was opened.
pub(super) fn is_in_place(file: &File, path: &Path) -> io::Result<bool> {
    let identity = |metadata: fs::Metadata| (metadata.dev(), metadata.ino());
    match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        named => Ok(identity(named?) == identity(file.metadata()?)),
    }
}

/// Makes all files in a directory durable, including their names and regardless of which process wrote them.
pub(super) fn sync_files(dir: &Path) -> Result<(), LogError> {
    for_each_file(dir, File::sync_all)?;
    sync_directory(dir)
}

fn for_each_file(dir: &Path, sync: fn(&File) -> io::Result<()>) -> Result<(), LogError> {
    for entry in fs::read_dir(dir).map_err(LogError::io("cannot list", dir))? {
        let path = entry.map_err(LogError::io("cannot list", dir))?.path();
        if path.is_file() {
            let synced = File::open(&path).and_then(|file| sync(&file));
            synced.map_err(LogError::io("cannot sync", &path))?;
        }
    }
    Ok(())
}

/// Makes a file durable and removes it from the page cache, so that the next read comes from
/// the disk. After a failed sync, the kernel still returns the written data to readers and
/// considers it written, although it may not be on the disk.
pub(super) fn settle(file: &File) -> io::Result<()> {
    file.sync_all()?;
    Ok(fadvise(file, 0, None, Advice::DontNeed)?)
}

/// Calls [`settle`] for all files in a directory.
pub(super) fn settle_files(dir: &Path) -> Result<(), LogError> {
    for_each_file(dir, settle)
}

/// Makes the names in a directory durable, so that created, renamed and deleted files stay so after a crash.
pub(super) fn sync_directory(dir: &Path) -> Result<(), LogError> {
    File::open(dir)
        .and_then(|dir| dir.sync_all())
        .map_err(LogError::io("cannot sync", dir))
}

/// Deletes a file, a link or a directory, if it exists. The caller syncs its parent.
pub(super) fn delete(path: &Path) -> Result<(), LogError> {
    let deleted = path
        .symlink_metadata()
        .and_then(|found| match found.is_dir() {
            true => fs::remove_dir_all(path),
            false => fs::remove_file(path),
        });
    match deleted {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        deleted => deleted.map_err(LogError::io("cannot delete", path)),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    fn a_failed_write_keeps_the_previous_file() {
        let dir = tempfile::tempdir().expect("a directory");
        let (temporary, path) = (dir.path().join("file.tmp"), dir.path().join("file"));
        let length = write(&temporary, &path, OWNER_ONLY, |file| {
            file.write_all(b"first")
        });
        assert_eq!(length.expect("written"), 5);
        let failed = write(&temporary, &path, OWNER_ONLY, |file| {
            file.write_all(b"sec")?;
            Err(io::Error::from(io::ErrorKind::StorageFull))
        });
        let error = failed.expect_err("a full disk").to_string();
        assert!(error.starts_with("cannot write"), "{error}");
        assert_eq!(fs::read(&path).expect("there"), b"first");
        assert_eq!(complete(&temporary, &path).expect("renamed"), 3);
        assert_eq!(fs::read(&path).expect("there"), b"sec");
        assert!(!temporary.exists());
    }
}
