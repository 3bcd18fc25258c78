//! The files of the history: numbered segments with one JSON object per line, and the file `end`.
//!
//! They are not synced. After a power cut, the node replays its log from the newest snapshot, and adds what is missing.
//!
//! A new segment begins at 1 MiB, after six hours, and at each start. A segment is deleted when its newest change is
//! older than `metadata.max.retention.ms`, or when all of them exceed 32 MiB. `end` holds the offset up to which the
//! node has examined its log, so that it notices a gap.

use std::{
    fs::{self, DirBuilder, File},
    io::{self, Read, Write},
    os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use kraftd_metadata::changes::Change;
use kraftd_protocol::{Offset, OffsetAndEpoch};

/// The name of the directory, in `__cluster_metadata-0`.
pub const DIRECTORY: &str = "history";
/// The oldest segments are deleted if all of them are larger than this.
pub const MAX_BYTES: u64 = 32 << 20;

/// Holds the offset up to which the log was examined. If the replay after a start begins later, there is a gap.
const END: &str = "end";
const SUFFIX: &str = ".jsonl";
/// A new segment begins at this size, at this age, and at each start.
const SEGMENT_BYTES: u64 = 1 << 20;
const SEGMENT_AGE: Duration = Duration::from_secs(6 * 3600);
/// What a small file takes on the disk.
const BLOCK_BYTES: u64 = 4096;

pub(super) struct Store {
    dir: PathBuf,
    /// `None` for no limit.
    retention: Option<Duration>,
    segment: Option<Segment>,
    /// The position of the newest change that is stored.
    pub last: Option<OffsetAndEpoch>,
}

struct Segment {
    file: File,
    bytes: u64,
    created: Instant,
}

impl Store {
    pub(super) fn open(dir: PathBuf, retention: Option<Duration>) -> Store {
        let segments = segments(&dir).unwrap_or_default().into_iter().rev();
        let mut newest = segments.filter_map(|(_, path)| read_segment(&path).ok()?.pop());
        Store {
            last: newest.next().map(|change| change.origin.position()),
            dir,
            retention,
            segment: None,
        }
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) fn append(&mut self, changes: &[Change]) -> io::Result<()> {
        for some in changes.chunks(256) {
            let mut lines = Vec::new();
            for change in some {
                serde_json::to_writer(&mut lines, change)?;
                lines.push(b'\n');
            }
            // After an error, the segment may end within a line, so it is not used again.
            let usable = self.segment.take().filter(|it| self.has_room(it));
            let mut segment = usable.map_or_else(|| self.begin_segment(), Ok)?;
            segment.file.write_all(&lines)?;
            segment.bytes += lines.len() as u64;
            self.segment = Some(segment);
            self.last = some.last().map(|change| change.origin.position());
        }
        Ok(())
    }

    fn has_room(&self, segment: &Segment) -> bool {
        let max_age = self.retention.map_or(SEGMENT_AGE, |it| it.min(SEGMENT_AGE));
        segment.bytes < SEGMENT_BYTES && segment.created.elapsed() < max_age
    }

    fn begin_segment(&self) -> io::Result<Segment> {
        self.create_directory()?;
        let number = segments(&self.dir)?.last().map_or(0, |(last, _)| last + 1);
        self.trim()?;
        let path = self.dir.join(format!("{number:020}{SUFFIX}"));
        Ok(Segment {
            file: private_file().create_new(true).open(path)?,
            bytes: 0,
            created: Instant::now(),
        })
    }

    fn create_directory(&self) -> io::Result<()> {
        match DirBuilder::new().mode(0o700).create(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            created => created,
        }
    }

    /// Deletes the segments that are too old, and makes room for one more.
    pub(super) fn trim(&self) -> io::Result<()> {
        let mut total = SEGMENT_BYTES;
        for (_, path) in segments(&self.dir)?.into_iter().rev() {
            let metadata = fs::metadata(&path)?;
            total += metadata.len().max(BLOCK_BYTES);
            let age = metadata.modified()?.elapsed().unwrap_or_default();
            if total > MAX_BYTES || self.retention.is_some_and(|limit| age > limit) {
                fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    pub(crate) fn saved_end(&self) -> Option<Offset> {
        let text = fs::read_to_string(self.dir.join(END)).ok()?;
        text.trim().parse().ok().map(Offset)
    }

    pub(crate) fn save_end(&self, end: Offset) -> io::Result<()> {
        self.create_directory()?;
        let file = private_file().create(true).open(self.dir.join(END))?;
        file.write_all_at(format!("{:020}\n", end.0).as_bytes(), 0)
    }
}

fn private_file() -> fs::OpenOptions {
    let mut options = File::options();
    options.write(true).mode(0o600);
    options
}

/// Returns the numbers and paths of the segments, oldest first.
fn segments(dir: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut segments = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        let number = name.to_str().and_then(|name| name.strip_suffix(SUFFIX));
        let number = number.and_then(|number| number.parse().ok());
        segments.extend(number.map(|number| (number, entry.path())));
    }
    segments.sort();
    Ok(segments)
}

/// Skips lines that a crash has damaged. A file that is larger than the whole history is damaged, too, so its rest is
/// skipped.
fn read_segment(path: &Path) -> io::Result<Vec<Change>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(MAX_BYTES).read_to_end(&mut bytes)?;
    let lines = bytes.split(|byte| *byte == b'\n');
    Ok(lines.flat_map(serde_json::from_slice).collect())
}

/// Calls `take` with the stored changes, oldest first. The node may be running.
pub fn read_each(dir: &Path, mut take: impl FnMut(Change)) -> io::Result<()> {
    for (_, path) in segments(dir)? {
        match read_segment(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            read => read?.into_iter().for_each(&mut take),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use kraftd_metadata::changes::{Kind, Origin, What};

    use super::*;

    const DAY: Duration = Duration::from_secs(86_400);

    fn change(offset: i64, bytes: usize) -> Change {
        Change {
            origin: Origin {
                offset: Offset(offset),
                ..Default::default()
            },
            what: What::new(Kind::Setting, "x".repeat(bytes)),
        }
    }

    fn offsets(dir: &Path) -> Vec<i64> {
        let mut offsets = Vec::new();
        read_each(dir, |change| offsets.push(change.origin.offset.0)).expect("a history");
        offsets
    }

    #[test]
    fn a_torn_line_costs_only_its_change() {
        let dir = tempfile::tempdir().expect("a folder");
        let open = || Store::open(dir.path().to_owned(), None);
        open().append(&[change(1, 9), change(2, 9)]).expect("room");
        let (_, path) = segments(dir.path()).expect("a folder").remove(0);
        let bytes = fs::read(&path).expect("a segment");
        fs::write(&path, &bytes[..bytes.len() - 5]).expect("writes");
        let mut store = open();
        assert_eq!(store.last.map(|it| it.offset), Some(Offset(1)));
        store.append(&[change(2, 9)]).expect("room");
        assert_eq!(offsets(dir.path()), [1, 2]);
    }

    #[test]
    fn a_huge_file_is_read_only_in_part() {
        let dir = tempfile::tempdir().expect("a folder");
        let mut store = Store::open(dir.path().to_owned(), None);
        store.append(&[change(1, 9)]).expect("room");
        store
            .segment
            .expect("a segment")
            .file
            .set_len(1 << 40)
            .expect("a sparse file");
        assert_eq!(offsets(dir.path()), [1]);
    }

    #[test]
    fn changes_are_kept_for_the_retention_time() {
        let dir = tempfile::tempdir().expect("a folder");
        let open = || Store::open(dir.path().to_owned(), Some(7 * DAY));
        for (offset, days) in [(1, 8), (2, 6)] {
            let mut store = open();
            store.append(&[change(offset, 9)]).expect("room");
            let file = store.segment.expect("a segment").file;
            let written = SystemTime::now() - days * DAY;
            file.set_modified(written).expect("its own file");
        }
        open().trim().expect("a folder");
        assert_eq!(offsets(dir.path()), [2]);
    }

    #[test]
    fn the_oldest_changes_give_way_at_the_size_limit() {
        let dir = tempfile::tempdir().expect("a folder");
        let mut store = Store::open(dir.path().to_owned(), None);
        for offset in 0..40 {
            // A sparse file of the full size is quicker than a megabyte of changes.
            store.append(&[change(offset, 9)]).expect("room");
            let segment = store.segment.take().expect("a segment");
            segment.file.set_len(SEGMENT_BYTES).expect("its own file");
        }
        assert_eq!(offsets(dir.path()), Vec::from_iter(8..40));
    }
}
