//! Reads where the log in a broker's partition folder ends. It changes nothing, and reads only the tail of the log.

use std::{
    fs::File,
    io::{self, BufReader, ErrorKind, Read, Seek, SeekFrom},
    os::unix::fs::FileExt,
    path::Path,
};

use bytes::Buf;
use crc32c::Crc32cReader;
use kraftd_protocol::{Epoch, Offset, OffsetAndEpoch, Uuid};

use super::segments::{self, Segment};
pub use super::state_files::read_epochs;
use crate::{files, log::LogError};

pub(crate) const TOPIC_ID_FILE: &str = "partition.metadata";

/// The bytes of a batch up to its checksum, and those of them that its length counts.
const HEADER_BYTES: usize = 21;
const COUNTED_HEADER_BYTES: u64 = 9;
const MAGIC: u8 = 2;
/// In all formats, the magic byte is at this position.
const MAGIC_POSITION: usize = 16;
/// An entry of an offset index has a relative offset and a position.
const INDEX_ENTRY_BYTES: u64 = 8;

/// Returns the topic and the partition in a folder's name. Folders that end with `-delete`, `-future` or `-stray` have
/// none.
pub fn parse_name(name: &str) -> Option<(&str, i32)> {
    let (topic, number) = name.rsplit_once('-')?;
    (topic != "__cluster_metadata").then_some((topic, number.parse().ok()?))
}

/// Returns the topic id of a folder. A broker writes it before the first message.
pub fn topic_id(folder: &Path) -> Result<Option<Uuid>, LogError> {
    let path = folder.join(TOPIC_ID_FILE);
    let text = match files::read_text(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        read => read.map_err(LogError::io("cannot read", &path))?,
    };
    Ok(text
        .lines()
        .find_map(|line| line.strip_prefix("topic_id:")?.trim().parse().ok()))
}

/// Returns the end offset of the log, and the leader epoch of its last message. A torn tail does not count.
pub fn end(folder: &Path) -> Result<OffsetAndEpoch, LogError> {
    let segments = segments::list(folder)?;
    for segment in segments.iter().rev() {
        if let Some(end) = end_of(segment).map_err(LogError::io("cannot read", &segment.path))? {
            return Ok(end);
        }
    }
    // The log has never had a message, or retention has deleted all.
    let offset = segments.last().map_or(Offset(0), |it| it.base);
    let newest = read_epochs(folder)?.pop().filter(|_| offset > Offset(0));
    Ok(OffsetAndEpoch {
        offset,
        epoch: newest.map_or(Epoch::NONE, |(epoch, _)| epoch),
    })
}

/// Returns whether the log begins before its first segment. Only tiered storage deletes a segment and keeps its epochs.
pub fn has_remote_messages(folder: &Path, epochs: &[(Epoch, Offset)]) -> Result<bool, LogError> {
    let segments = segments::list(folder)?;
    let firsts = segments.first().zip(epochs.first());
    Ok(firsts.is_some_and(|(segment, (_, start))| *start < segment.base))
}

/// Returns whether the log begins with a message in a format before Kafka 0.11. A running broker may delete it.
pub fn has_old_format(folder: &Path) -> bool {
    let segments = segments::list(folder).unwrap_or_default();
    segments
        .iter()
        .find(|it| it.bytes > 0)
        .is_some_and(|first| {
            let mut header = [0; HEADER_BYTES];
            let read = File::open(&first.path).and_then(|mut it| it.read_exact(&mut header));
            // A preallocated segment has only zeros.
            read.is_ok() && header[MAGIC_POSITION] < MAGIC && header != [0; HEADER_BYTES]
        })
}

fn end_of(segment: &Segment) -> io::Result<Option<OffsetAndEpoch>> {
    let mut file = BufReader::new(File::open(&segment.path)?);
    let mut end = None;
    // The index is only a hint: it may be missing, or wrong after a crash.
    for position in [last_indexed_position(segment).unwrap_or(0), 0] {
        file.seek(SeekFrom::Start(position))?;
        loop {
            match read_batch(&mut file) {
                Ok(Some(next)) => end = Some(next),
                Err(error) if error.kind() != ErrorKind::UnexpectedEof => return Err(error),
                Ok(None) | Err(_) => break,
            }
        }
        if end.is_some() {
            break;
        }
    }
    Ok(end)
}

/// Searches the offset index. After a crash, zeros follow its entries.
fn last_indexed_position(segment: &Segment) -> io::Result<u64> {
    let index = File::open(segment.path.with_extension("index"))?;
    let (mut low, mut high, mut found) = (0, index.metadata()?.len() / INDEX_ENTRY_BYTES, 0);
    while low < high {
        let (middle, mut position) = (low.midpoint(high), [0; 4]);
        index.read_exact_at(&mut position, middle * INDEX_ENTRY_BYTES + 4)?;
        match u32::from_be_bytes(position).into() {
            position if (1..segment.bytes).contains(&position) => {
                (low, found) = (middle + 1, position)
            }
            _ => high = middle,
        }
    }
    Ok(found)
}

/// Returns the end of the next batch, or `None` if it is corrupt. Unlike metadata, it may be compressed, and of any
/// size.
fn read_batch(file: &mut impl Read) -> io::Result<Option<OffsetAndEpoch>> {
    let mut header = [0; HEADER_BYTES];
    file.read_exact(&mut header)?;
    if header[MAGIC_POSITION] < MAGIC {
        return read_old_message(&header, file);
    }
    let mut header = &header[..];
    let (base_offset, length, epoch) =
        (header.get_i64(), header.get_u32(), Epoch(header.get_i32()));
    let (magic, checksum) = (header.get_u8(), header.get_u32());
    let mut rest =
        Crc32cReader::new(file.take(u64::from(length).saturating_sub(COUNTED_HEADER_BYTES)));
    let (mut attributes, mut last_offset_delta) = ([0; 2], [0; 4]);
    rest.read_exact(&mut attributes)?;
    rest.read_exact(&mut last_offset_delta)?;
    io::copy(&mut rest, &mut io::sink())?;
    let offset =
        Offset(base_offset.saturating_add(i64::from(i32::from_be_bytes(last_offset_delta)) + 1));
    Ok((magic == MAGIC && rest.crc32c() == checksum).then_some(OffsetAndEpoch { offset, epoch }))
}

/// Does the same for the formats before Kafka 0.11, which have no epoch. A compressed set of messages has the offset of
/// its last one.
fn read_old_message(mut header: &[u8], file: &mut impl Read) -> io::Result<Option<OffsetAndEpoch>> {
    let (last_offset, length, checksum) = (header.get_i64(), header.get_u32(), header.get_u32());
    let Some(left) = u64::from(length).checked_sub(COUNTED_HEADER_BYTES) else {
        return Ok(None);
    };
    let (mut rest, mut hasher) = (
        Read::chain(header, file.take(left)),
        crc32fast::Hasher::new(),
    );
    let mut chunk = [0; 4096];
    while let count @ 1.. = rest.read(&mut chunk)? {
        hasher.update(&chunk[..count]);
    }
    Ok((hasher.finalize() == checksum).then_some(OffsetAndEpoch {
        offset: Offset(last_offset.saturating_add(1)),
        epoch: Epoch::NONE,
    }))
}
