//! The log segments of a Java controller: files of record batches that are named by their first offset
//! (`%020d.log`). Java rebuilds its index files if they are missing, so kraftd neither reads nor writes them.

use std::{
    fs::{self, File},
    io::{self, BufWriter, Write},
    iter,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use kraftd_protocol::{Offset, record_batch::RecordBatch};

use crate::log::{LogError, durable::OWNER_ONLY, snapshot_file};

const SUFFIX: &str = ".log";
const DIGITS: usize = 20;
/// Maximum size of a segment that kraftd writes. Java's own limit is 1 GiB by default.
pub(super) const MAX_BYTES: u64 = 512 << 20;
const BUFFER_BYTES: usize = 1 << 20;

#[derive(Clone, Debug)]
pub struct Segment {
    pub base: Offset,
    pub path: PathBuf,
    pub bytes: u64,
}

/// Returns the segments in a directory, in the order of their offsets.
pub fn list(dir: &Path) -> Result<Vec<Segment>, LogError> {
    let mut segments = Vec::new();
    for entry in fs::read_dir(dir).map_err(LogError::io("cannot list", dir))? {
        let path = entry.map_err(LogError::io("cannot list", dir))?.path();
        let Some(base) = path.file_name().and_then(|name| parse(name.to_str()?)) else {
            continue;
        };
        let metadata = fs::metadata(&path).map_err(LogError::io("cannot stat", &path))?;
        if metadata.is_file() {
            let bytes = metadata.len();
            segments.push(Segment { base, path, bytes });
        }
    }
    segments.sort_by_key(|segment| segment.base);
    Ok(segments)
}

fn parse(name: &str) -> Option<Offset> {
    let digits = name.strip_suffix(SUFFIX)?;
    let is_number = digits.len() == DIGITS && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| digits.parse().ok().map(Offset)).flatten()
}

/// Iterates over the batches of these segments. Each is checked by itself, but not whether it continues the one
/// before it.
pub fn batches(
    segments: impl IntoIterator<Item = Segment>,
) -> impl Iterator<Item = Result<RecordBatch, LogError>> {
    let batches = |segment: Segment| -> Box<dyn Iterator<Item = _>> {
        match snapshot_file::batches_of(&segment.path) {
            Ok(batches) => Box::new(batches),
            Err(error) => Box::new(iter::once(Err(error))),
        }
    };
    segments.into_iter().flat_map(batches)
}

/// Writes segments for Java. A new one begins when the current one has reached `max_bytes`, or when Java could not
/// store the distance of an offset from the first one of the segment.
pub(super) struct Writer<'a> {
    dir: &'a Path,
    max_bytes: u64,
    segment: Option<(Segment, BufWriter<File>)>,
}

impl<'a> Writer<'a> {
    /// Begins the first segment at `start`. It stays empty if no batch follows.
    pub(super) fn new(
        dir: &'a Path,
        start: Offset,
        max_bytes: u64,
    ) -> Result<Writer<'a>, LogError> {
        let mut writer = Writer {
            dir,
            max_bytes,
            segment: None,
        };
        writer.begin(start)?;
        Ok(writer)
    }

    fn begin(&mut self, base: Offset) -> Result<(), LogError> {
        self.finish()?;
        let path = self.dir.join(format!("{:020}{SUFFIX}", base.0));
        let mut options = File::options();
        let created = options.write(true).create_new(true).mode(OWNER_ONLY);
        let file = created
            .open(&path)
            .map_err(LogError::io("cannot create", &path))?;
        let file = BufWriter::with_capacity(BUFFER_BYTES, file);
        let bytes = 0;
        self.segment = Some((Segment { base, path, bytes }, file));
        Ok(())
    }

    pub(super) fn append(&mut self, batch: &RecordBatch) -> Result<(), LogError> {
        let length = batch.bytes().len() as u64;
        let is_full = self.segment.as_ref().is_none_or(|(segment, _)| {
            let distance = batch.end_offset().0.saturating_sub(segment.base.0);
            segment.bytes > 0
                && (segment.bytes + length > self.max_bytes || distance > i64::from(i32::MAX))
        });
        if is_full {
            self.begin(batch.base_offset())?;
        }
        if let Some((segment, file)) = &mut self.segment {
            let written = file.write_all(batch.bytes());
            written.map_err(LogError::io("cannot write", &segment.path))?;
            segment.bytes += length;
        }
        Ok(())
    }

    /// Makes the last segment durable.
    pub(super) fn finish(&mut self) -> Result<(), LogError> {
        let Some((segment, file)) = self.segment.take() else {
            return Ok(());
        };
        let flushed = file.into_inner().map_err(io::Error::from);
        let synced = flushed.and_then(|file| file.sync_all());
        synced.map_err(LogError::io("cannot write", &segment.path))
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{
        Epoch,
        records::{MetadataRecord, NoOpRecord},
    };

    use super::*;

    #[test]
    fn a_new_segment_begins_when_one_is_full() {
        let dir = tempfile::tempdir().expect("a folder");
        let batch = |offset| {
            let record = MetadataRecord::from(NoOpRecord::default());
            RecordBatch::of_records(Offset(offset), Epoch(1), 7, [(&record, 0)]).expect("encodes")
        };
        let far = i64::from(i32::MAX) + 10;
        let written = [5, 6, 7, far, far + 1].map(batch);
        let length = written[0].bytes().len() as u64;
        let mut writer = Writer::new(dir.path(), Offset(5), 2 * length).expect("creates");
        written
            .iter()
            .for_each(|batch| writer.append(batch).expect("writes"));
        writer.finish().expect("syncs");
        let segments = list(dir.path()).expect("lists");
        let found: Vec<_> = segments
            .iter()
            .map(|it| (it.base.0, it.bytes / length))
            .collect();
        assert_eq!(found, [(5, 2), (7, 1), (far, 2)]);
        let read: Result<Vec<_>, _> = batches(segments).collect();
        assert_eq!(read.expect("reads"), written);
    }
}
