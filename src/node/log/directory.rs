//! The directory `__cluster_metadata-0` of a node: its lock, its permissions, and checks that refuse the
//! directory of another node.

use std::{
    collections::BTreeSet,
    fs::{self, DirEntry, File, OpenOptions},
    io, mem,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use kraftd_base::words::shell_word;
use kraftd_protocol::{METADATA_TOPIC, NodeId, ReplicaKey, Uuid};
use rustix::{
    fs::{Access, FlockOperation, access, fcntl_lock},
    io::Errno,
    process::{Flock, FlockType, fcntl_getlk, getpid},
};
use tracing::warn;

pub use super::voter_state::{Summary, summary};
use super::{
    LogError, REPLACE_DIRECTORY, bootstrap, durable, kafka, snapshot_file, voter_state,
    zookeeper::Format,
};
use crate::files;

/// Name of the directory below `metadata.log.dir`, the same as in Kafka.
pub const NAME: &str = "__cluster_metadata-0";

/// Name of the directory that holds our log. Kafka's first log segment has the same name, so a Java controller that
/// is started on this directory fails to open its log instead of voting with an empty one.
pub(super) const ENGINE_NAME: &str = "00000000000000000000.log";

/// The directory of the metadata log. It stays locked until this value is dropped.
#[derive(Debug)]
pub struct MetadataDirectory {
    path: PathBuf,
    lock: Arc<Lock>,
}

impl MetadataDirectory {
    /// Locks `metadata_log_dir`, which must already be formatted, and creates the directory
    /// of the log in it if it is missing.
    pub fn open(metadata_log_dir: &Path) -> Result<MetadataDirectory, LogError> {
        let lock = Arc::new(lock(metadata_log_dir)?);
        let path = metadata_log_dir.join(NAME);
        if !path.exists() {
            durable::create_directory(&path)?;
        }
        Ok(MetadataDirectory { path, lock })
    }

    /// Keeps the lock until this process ends, even after this value is dropped.
    pub(crate) fn keep_lock_until_exit(&self) {
        mem::forget(self.lock.clone());
    }

    /// The path of `__cluster_metadata-0`, which also holds the snapshots.
    pub fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn engine_path(&self) -> PathBuf {
        self.path.join(ENGINE_NAME)
    }

    /// Makes all files with records accessible to their owner only, because records can contain credentials.
    pub(super) fn restrict_to_owner(&self) -> Result<(), LogError> {
        self.path.parent().into_iter().for_each(restrict_copies);
        for dir in [&self.path, &self.engine_path()] {
            for entry in fs::read_dir(dir).map_err(LogError::io("cannot list", dir))? {
                let path = entry.map_err(LogError::io("cannot list", dir))?.path();
                let _is_private = path.exists() && durable::restrict_to_owner(&path)?;
            }
        }
        Ok(())
    }
}

/// Lets only the owner read the copies of the metadata in a log directory: the log, the kept logs and the first
/// records. A failure gets a warning, because a broker can run with a broken disk.
pub fn restrict_copies(dir: &Path) {
    let is_copy = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        (name.starts_with(METADATA_TOPIC) || *path == bootstrap::path(dir)) && path.exists()
    };
    for path in files::list(dir).into_iter().filter(is_copy) {
        if !durable::restrict_to_owner(&path).unwrap_or(false) {
            warn!(
                "other users can read {}, which may hold credentials. Its owner can change that: chmod -R go= {}",
                path.display(),
                shell_word(path.display())
            );
        }
    }
}

/// Does the same in all directories of a Java broker that is about to start. It also creates the folder of the
/// broker's copy, which Java would leave open to all users.
pub fn restrict_broker(metadata_log_dir: &Path, log_dirs: &[impl AsRef<Path>]) {
    let dirs = BTreeSet::from_iter(log_dirs.iter().map(AsRef::as_ref).chain([metadata_log_dir]));
    // Java does not start with a second such folder, or with one in a broker of ZooKeeper.
    if !dirs.iter().any(|it| it.join(NAME).exists())
        && let Ok(Format::Kraft(_)) = Format::of(metadata_log_dir)
    {
        // If it cannot be created, the broker says why.
        let _created = durable::create_directory(&metadata_log_dir.join(NAME));
    }
    dirs.into_iter().for_each(restrict_copies);
}

const READ_AND_WRITE: Access = Access::READ_OK.union(Access::WRITE_OK);

/// Fails if the directory is in use, belongs to another node, has a log of a Java controller that cannot be taken over,
/// or has a file that this user may not open. Writes nothing, because a later check may still stop the start. Returns
/// what the start will do with the log of a Java controller, if there is one.
pub fn check_usable(
    metadata_log_dir: &Path,
    node_id: NodeId,
    directory_id: Option<Uuid>,
    is_only_voter: bool,
) -> Result<Option<String>, LogError> {
    check_access("cannot write to", metadata_log_dir, Access::WRITE_OK)?;
    if is_in_use(metadata_log_dir)? {
        return Err(in_use(metadata_log_dir));
    }
    let lock = metadata_log_dir.join(LOCK_NAME);
    if lock.exists() {
        check_access("cannot open", &lock, READ_AND_WRITE)?;
    }
    let log = metadata_log_dir.join(NAME);
    if !log.exists() {
        return Ok(None);
    }
    check_access_to_files(&log)?;
    voter_state::check_usable(&log, node_id, directory_id)?;
    let own = ReplicaKey {
        id: node_id,
        directory_id: directory_id.unwrap_or(Uuid::ZERO),
    };
    kafka::examine(&log, own, is_only_voter)
}

/// Fails if this user may not open a file that a start opens in the directory of the log.
fn check_access_to_files(log: &Path) -> Result<(), LogError> {
    let engine = log.join(ENGINE_NAME);
    for dir in [log, &engine].into_iter().filter(|dir| dir.is_dir()) {
        check_access("cannot write to", dir, READ_AND_WRITE | Access::EXEC_OK)?;
        for entry in fs::read_dir(dir).map_err(LogError::io("cannot list", dir))? {
            let path = entry.map_err(LogError::io("cannot list", dir))?.path();
            let is_written = dir == engine || path.ends_with(voter_state::NAME);
            let how = match is_written {
                true => READ_AND_WRITE,
                false => Access::READ_OK,
            };
            if path.is_file() {
                check_access("cannot open", &path, how)?;
            }
        }
    }
    Ok(())
}

fn check_access(what: &'static str, path: &Path, how: Access) -> Result<(), LogError> {
    let allowed = access(path, how).map_err(io::Error::from);
    allowed.map_err(LogError::io(what, path))
}

/// Fails if `__cluster_metadata-0` has files of a node. To be called if `meta.properties` is missing: they are then
/// left over from an earlier node. The files that `format` writes there do not count: it may have been interrupted.
pub fn refuse_leftovers(metadata_log_dir: &Path) -> Result<(), LogError> {
    let log = metadata_log_dir.join(NAME);
    let is_of_format = |entry: io::Result<DirEntry>| {
        entry.is_ok_and(|entry| snapshot_file::is_of_format(&entry.file_name()))
    };
    if !fs::read_dir(&log).is_ok_and(|mut entries| !entries.all(is_of_format)) {
        return Ok(());
    }
    let to_keep = match summary(&log).and_then(|it| it.owner.filter(|_| it.has_records)) {
        Some(ReplicaKey { id, .. }) => format!(
            "To keep it, format the directory again as node {id}, with the same cluster id."
        ),
        None if kafka::is_java_log(&log).unwrap_or_default() => {
            "If it belongs to this node, format the directory again, with the same cluster id."
                .to_owned()
        }
        None => "If it belongs to this node, restore the original meta.properties.".to_owned(),
    };
    Err(LogError::Refused(format!(
        "{} is left over from this or another node, and its meta.properties is missing. {to_keep} To restart the node \
         with an empty log, move {NAME} away, {REPLACE_DIRECTORY}.",
        log.display()
    )))
}

/// Returns whether a log directory has only the files of a format. So no node has run in it.
pub(crate) fn is_blank(dir: &Path) -> bool {
    const HARMLESS: [&str; 4] = [
        "meta.properties",
        "bootstrap.checkpoint",
        "lost+found",
        LOCK_NAME,
    ];
    let is_harmless = |entry: fs::DirEntry| HARMLESS.iter().any(|name| entry.file_name() == *name);
    fs::read_dir(dir).is_ok_and(|mut entries| entries.all(|entry| entry.is_ok_and(is_harmless)))
}

/// Returns whether a node, kraftd or Java, is running on a directory.
pub fn is_in_use(dir: &Path) -> Result<bool, LogError> {
    lock_holder(dir).map(|held| held.is_some())
}

/// Returns the id of the process that has locked a directory.
pub fn holder(dir: &Path) -> Option<i32> {
    let held = lock_holder(dir).ok().flatten()?;
    Some(held.pid?.as_raw_nonzero().get())
}

/// Returns the lock on a directory, if there is one. This only queries the lock. Taking it, even briefly, could
/// make a node fail that is starting at the same moment.
fn lock_holder(dir: &Path) -> Result<Option<Flock>, LogError> {
    let path = dir.join(LOCK_NAME);
    let mut query = Flock::from(FlockType::WriteLock);
    if locked_here().contains(&path) {
        // Opening the file and closing it would release the lock.
        query.pid = Some(getpid());
        return Ok(Some(query));
    }
    let file = match File::open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(LogError::io("cannot open", &path))?,
    };
    let held = fcntl_getlk(file, &query);
    held.map_err(|error| LogError::io("cannot check the lock on", &path)(error.into()))
}

/// Name of the lock file. Kafka uses the same file and the same kind of lock (a POSIX record lock), so neither a
/// second kraftd nor a Java node can run on the same directory.
pub const LOCK_NAME: &str = ".lock";

/// The lock files on which this process has a lock.
static LOCKED_HERE: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

fn locked_here() -> MutexGuard<'static, BTreeSet<PathBuf>> {
    LOCKED_HERE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A lock on a directory, until it is dropped.
#[derive(Debug)]
pub(super) struct Lock {
    path: PathBuf,
    _file: File,
}

impl Drop for Lock {
    fn drop(&mut self) {
        locked_here().remove(&self.path);
    }
}

pub(super) fn lock(dir: &Path) -> Result<Lock, LogError> {
    let path = dir.join(LOCK_NAME);
    let file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(false)
        .open(&path);
    let file = file.map_err(LogError::io("cannot open", &path))?;
    match fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive) {
        Ok(()) => {
            locked_here().insert(path.clone());
            Ok(Lock { path, _file: file })
        }
        Err(Errno::AGAIN | Errno::ACCESS) => Err(in_use(dir)),
        Err(error) => Err(LogError::io("cannot lock", &path)(error.into())),
    }
}

/// Returns the error for a directory on which a node is running.
pub fn in_use(dir: &Path) -> LogError {
    LogError::Refused(format!(
        "Failed to acquire lock on file .lock in {}. A Kafka instance in another process or thread is \
         using this directory. Stop it, or give this node a directory of its own.",
        dir.display()
    ))
}

/// Returns whether `path` is a log segment of a Java controller. Its segments are files; ours
/// is a directory with such a name.
pub(crate) fn is_java_segment(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == "log") && path.is_file()
}

#[cfg(test)]
mod tests {
    use std::{os::unix::fs::MetadataExt, process};

    use super::*;

    #[test]
    fn reading_the_lock_holder_does_not_release_the_lock() {
        let dir = tempfile::tempdir().expect("a folder");
        let _lock = lock(dir.path()).expect("locks");
        assert_eq!(holder(dir.path()), Some(process::id() as i32));
        let file = fs::metadata(dir.path().join(LOCK_NAME)).expect("a file");
        let locks = fs::read_to_string("/proc/locks").expect("the locks of this host");
        assert!(locks.contains(&format!(":{} ", file.ino())), "{locks}");
    }
}
