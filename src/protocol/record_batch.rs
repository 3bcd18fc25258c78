//! Record batches in format 2. The metadata log is written, replicated and fetched in such batches.
//!
//! A [`RecordBatch`] is a complete, valid batch in shared memory. A follower stores the bytes of the leader
//! unchanged, so logs with the same records are equal byte for byte.

use std::{iter, ops::Range};

use bytes::{BufMut, Bytes};

use super::{
    control_records::ControlRecord,
    ids::{Epoch, Offset, OffsetAndEpoch},
    records::MetadataRecord,
    wire::{Length, Malformed, Reader, Result, Writer},
};

/// Size of the base offset and the length, which are needed to find the end of a batch.
const PREFIX_BYTES: usize = 12;
/// Size of everything before the records.
pub const HEADER_BYTES: usize = 61;
const LENGTH_AT: usize = 8;
const EPOCH_AT: usize = 12;
const MAGIC_AT: usize = 16;
const CRC_AT: usize = 17;
/// The checksum covers everything from here on. It does not cover the epoch, which the leader fills in.
const CHECKED_FROM: usize = 21;
const LAST_OFFSET_DELTA_AT: usize = 23;
const BASE_TIMESTAMP_AT: usize = 27;
/// Producer id, producer epoch and base sequence. All of them are -1 in this log.
const PRODUCER: Range<usize> = 43..57;
const COUNT_AT: usize = 57;

const MAGIC: u8 = 2;
const CONTROL: i16 = 0x20;
const COMPRESSION: i16 = 0x07;

/// Maximum size of a batch in the log (`internal.metadata.max.batch.size.in.bytes`).
pub const MAX_BATCH_BYTES: usize = 8 << 20;
/// Maximum size of a batch in a snapshot. It may have one record more than fits, or a record
/// that combines several others.
pub const MAX_SNAPSHOT_BATCH_BYTES: usize = 2 * MAX_BATCH_BYTES;

/// A complete batch whose header, length and checksum are valid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordBatch {
    bytes: Bytes,
}

/// A record of a batch. Metadata records have only a value; control records also have a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub offset: Offset,
    pub key: Option<Bytes>,
    pub value: Bytes,
}

/// A record that has not been copied out of its batch.
struct Part<'a> {
    offset: Offset,
    key: Option<Reader<'a>>,
    value: Reader<'a>,
}

impl Malformed {
    fn at(self, offset: Offset) -> Malformed {
        Malformed::new(format!("record at offset {offset}: {self}"))
    }
}

impl RecordBatch {
    /// Encodes metadata records, each in the version given with it.
    pub fn of_records<'a>(
        base_offset: Offset,
        epoch: Epoch,
        timestamp_ms: i64,
        records: impl IntoIterator<Item = (&'a MetadataRecord, i16)>,
    ) -> Result<RecordBatch> {
        let mut builder = BatchBuilder::default();
        for (record, version) in records {
            builder.push(None, |value| record.write(value, version))?;
        }
        Ok(builder.finish(base_offset, epoch, timestamp_ms))
    }

    /// Encodes control records.
    pub fn of_control_records<'a>(
        base_offset: Offset,
        epoch: Epoch,
        timestamp_ms: i64,
        records: impl IntoIterator<Item = &'a ControlRecord>,
    ) -> Result<RecordBatch> {
        let mut builder = BatchBuilder::default();
        for record in records {
            let (key, value) = record.encode()?;
            builder.push_encoded(Some(&key), &value)?;
        }
        Ok(builder.finish_with(base_offset, epoch, timestamp_ms, CONTROL))
    }

    /// Removes the first batch from `bytes` and checks it. Returns `None` if `bytes` end before the
    /// batch does, which can happen in a Fetch response.
    pub fn split_off(bytes: &mut Bytes) -> Result<Option<RecordBatch>> {
        let Some(prefix) = bytes.first_chunk::<PREFIX_BYTES>() else {
            return Ok(None);
        };
        let length = i32::from_be_bytes([prefix[8], prefix[9], prefix[10], prefix[11]]);
        let total = usize::try_from(length).unwrap_or_default() + PREFIX_BYTES;
        if total < HEADER_BYTES {
            return Err(Malformed::new(format!("record batch of length {length}")));
        }
        if bytes.len() < total {
            return Ok(None);
        }
        let batch = RecordBatch {
            bytes: bytes.split_to(total),
        };
        batch.check().map_err(|error| error.within("RecordBatch"))?;
        Ok(Some(batch))
    }

    /// Returns the base offset of a batch if `bytes` begin with what looks like its header. The batch itself is not
    /// checked, and may be incomplete.
    pub fn base_offset_of_header(bytes: &[u8]) -> Option<Offset> {
        let has_marks = bytes.get(MAGIC_AT) == Some(&MAGIC)
            && bytes.get(PRODUCER)?.iter().all(|byte| *byte == 0xff);
        if !has_marks {
            return None;
        }
        let header = RecordBatch {
            bytes: Bytes::copy_from_slice(bytes.get(..HEADER_BYTES)?),
        };
        let length = i32::from_be_bytes(header.array(LENGTH_AT));
        let is_header = length >= (HEADER_BYTES - PREFIX_BYTES) as i32
            && header.count() > 0
            && header.last_offset_delta() == header.count() - 1;
        is_header.then(|| header.base_offset())
    }

    /// Checks bytes that must be exactly one batch.
    pub fn of_bytes(mut bytes: Bytes) -> Result<RecordBatch> {
        match RecordBatch::split_off(&mut bytes)? {
            Some(batch) if bytes.is_empty() => Ok(batch),
            Some(_) => Err(Malformed::new(format!(
                "{} bytes after the batch",
                bytes.len()
            ))),
            None => Err(Malformed::new(format!(
                "the batch is cut off at {} bytes",
                bytes.len()
            ))),
        }
    }

    fn check(&self) -> Result<()> {
        let magic = self.bytes[MAGIC_AT];
        if magic != MAGIC {
            return Err(Malformed::new(format!(
                "magic {magic}, only 2 is written in this log"
            )));
        }
        let stored = u32::from_be_bytes(self.array(CRC_AT));
        let computed = crc32c::crc32c(&self.bytes[CHECKED_FROM..]);
        if stored != computed {
            return Err(Malformed::new(format!(
                "checksum {computed:08x} instead of {stored:08x}"
            )));
        }
        if self.attributes() & COMPRESSION != 0 {
            return Err(Malformed::new("is compressed, which no metadata log is"));
        }
        let (count, delta) = (self.count(), self.last_offset_delta());
        if count < 1 || i64::from(delta) + 1 != i64::from(count) {
            let what = format!("{count} records, but the last one has the offset delta {delta}");
            return Err(Malformed::new(what));
        }
        let past_the_last = self.base_offset().0.checked_add(i64::from(count));
        if self.base_offset().0 < 0 || past_the_last.is_none() {
            return Err(Malformed::new(format!(
                "base offset {}",
                self.base_offset()
            )));
        }
        Ok(())
    }

    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    pub fn base_offset(&self) -> Offset {
        Offset(i64::from_be_bytes(self.array(0)))
    }

    pub fn last_offset(&self) -> Offset {
        self.base_offset().plus(i64::from(self.last_offset_delta()))
    }

    /// Returns the offset after the last record.
    pub fn end_offset(&self) -> Offset {
        self.last_offset().plus(1)
    }

    /// Returns where a log ends whose last batch is this one.
    pub fn end(&self) -> OffsetAndEpoch {
        OffsetAndEpoch {
            offset: self.end_offset(),
            epoch: self.epoch(),
        }
    }

    /// Returns the epoch of the leader that wrote the batch.
    pub fn epoch(&self) -> Epoch {
        Epoch(i32::from_be_bytes(self.array(EPOCH_AT)))
    }

    /// Returns when the leader wrote the batch, in milliseconds since 1970.
    pub fn timestamp_ms(&self) -> i64 {
        i64::from_be_bytes(self.array(BASE_TIMESTAMP_AT))
    }

    pub fn is_control(&self) -> bool {
        self.attributes() & CONTROL != 0
    }

    /// Returns the number of records, which is at least 1.
    pub fn count(&self) -> i32 {
        i32::from_be_bytes(self.array(COUNT_AT))
    }

    fn attributes(&self) -> i16 {
        i16::from_be_bytes(self.array(CHECKED_FROM))
    }

    fn last_offset_delta(&self) -> i32 {
        i32::from_be_bytes(self.array(LAST_OFFSET_DELTA_AT))
    }

    fn array<const N: usize>(&self, at: usize) -> [u8; N] {
        let mut array = [0; N];
        array.copy_from_slice(&self.bytes[at..at + N]);
        array
    }

    /// Returns the records. The checks are as strict as in Java's `RecordsIterator`, where an
    /// invalid record stops a broker.
    pub fn records(&self) -> Result<Vec<Record>> {
        let record = |part: Result<Part>| {
            let mut part = part?;
            Ok(Record {
                offset: part.offset,
                key: part.key.map(|mut key| key.rest()),
                value: part.value.rest(),
            })
        };
        self.parts().map(record).collect()
    }

    /// Iterates over the records without copying them. An error ends the iteration.
    fn parts(&self) -> impl Iterator<Item = Result<Part<'_>>> {
        let mut reader = Reader::new(&self.bytes);
        let mut ended = reader.take(HEADER_BYTES).is_err();
        let mut deltas = 0..self.count();
        iter::from_fn(move || {
            if ended {
                return None;
            }
            let part = match deltas.next() {
                Some(delta) => self.part(&mut reader, delta),
                None => {
                    ended = true;
                    return reader.finish().err().map(Err);
                }
            };
            ended = part.is_err();
            Some(part)
        })
    }

    fn part<'a>(&self, reader: &mut Reader<'a>, delta: i32) -> Result<Part<'a>> {
        let offset = self.base_offset().plus(i64::from(delta));
        let read = self.key_and_value(reader, delta);
        let (key, value) = read.map_err(|error| error.at(offset))?;
        Ok(Part { offset, key, value })
    }

    /// Reads the key and the value of the next record.
    fn key_and_value<'a>(
        &self,
        reader: &mut Reader<'a>,
        expected_delta: i32,
    ) -> Result<(Option<Reader<'a>>, Reader<'a>)> {
        let length = reader.varint()?;
        let length = usize::try_from(length)
            .map_err(|_| Malformed::new(format!("record of length {length}")))?;
        let mut body = reader.part(length)?;
        let (_attributes, timestamp_delta) = (body.i8()?, body.varlong()?);
        let offset_delta = body.varint()?;
        if timestamp_delta != 0 || offset_delta != expected_delta {
            let what = format!("timestamp delta {timestamp_delta} and offset delta {offset_delta}");
            return Err(Malformed::new(what));
        }
        let key = nullable_part(&mut body)?;
        let value = nullable_part(&mut body)?.filter(|value| value.remaining() > 0);
        let value = value.ok_or_else(|| Malformed::new("has no value"))?;
        if key.as_ref().is_some_and(|key| key.remaining() == 0)
            || key.is_some() != self.is_control()
        {
            return Err(Malformed::new(
                "control records have a key, others have none",
            ));
        }
        let headers = body.varint()?;
        if headers != 0 {
            return Err(Malformed::new(format!("{headers} headers")));
        }
        body.finish()?;
        Ok((key, value))
    }

    /// Returns the metadata records of a data batch, with their offsets.
    pub fn metadata_records(&self) -> Result<Vec<(Offset, MetadataRecord)>> {
        self.each_metadata_record().collect()
    }

    /// Like [`RecordBatch::metadata_records`], but decodes one record at a time. An error ends the iteration.
    pub fn each_metadata_record(&self) -> impl Iterator<Item = Result<(Offset, MetadataRecord)>> {
        self.parts().map(|part| {
            let Part { offset, value, .. } = part?;
            let (record, _version) =
                MetadataRecord::read(value).map_err(|error| error.at(offset))?;
            Ok((offset, record))
        })
    }

    /// Whether the first record begins a metadata transaction.
    pub fn begins_transaction(&self) -> bool {
        let first = (!self.is_control()).then(|| self.each_metadata_record().next());
        matches!(first, Some(Some(Ok((_, record)))) if record.begins_transaction())
    }

    /// Returns the type of each metadata record, without decoding it. Records that cannot be read are left out.
    pub fn record_keys(&self) -> impl Iterator<Item = u32> {
        self.parts().filter_map(|part| {
            let mut value = part.ok()?.value;
            let _frame_version = value.uvarint().ok()?;
            value.uvarint().ok()
        })
    }

    /// Returns the control records of a control batch.
    pub fn control_records(&self) -> Result<Vec<ControlRecord>> {
        let decode = |record: Record| {
            ControlRecord::decode(record.key.unwrap_or_default(), record.value)
                .map_err(|error| error.at(record.offset))
        };
        self.records()?.into_iter().map(decode).collect()
    }

    /// Returns the records about the voters in this batch with their offsets. In a static quorum there are none.
    pub fn voter_records(&self) -> Result<Vec<(Offset, ControlRecord)>> {
        if !self.is_control() {
            return Ok(Vec::new());
        }
        let offsets = (0..).map(|at| self.base_offset().plus(at));
        let records = offsets.zip(self.control_records()?);
        Ok(records
            .filter(|(_, record)| record.has_dynamic_voters())
            .collect())
    }
}

fn nullable_part<'a>(reader: &mut Reader<'a>) -> Result<Option<Reader<'a>>> {
    match reader.varint()? {
        -1 => Ok(None),
        length => {
            let length = usize::try_from(length)
                .map_err(|_| Malformed::new(format!("bytes of length {length}")))?;
            reader.part(length).map(Some)
        }
    }
}

/// Collects the records for a new batch.
pub struct BatchBuilder {
    /// The batch so far. It begins with a header that is still empty.
    bytes: Writer,
    count: i32,
}

impl Default for BatchBuilder {
    fn default() -> BatchBuilder {
        let mut bytes = Writer::new();
        bytes.put(&[0; HEADER_BYTES]);
        BatchBuilder { bytes, count: 0 }
    }
}

impl BatchBuilder {
    /// Returns the number of records so far.
    pub fn count(&self) -> usize {
        self.count as usize
    }

    /// Adds a metadata record, unless the batch would then take more than `max_bytes`. Returns whether it was added.
    pub fn push_within(
        &mut self,
        max_bytes: usize,
        record: &MetadataRecord,
        version: i16,
    ) -> Result<bool> {
        let length = self.bytes.len();
        self.push(None, |value| record.write(value, version))?;
        let fits = self.bytes.len() <= max_bytes;
        if !fits {
            self.bytes.truncate(length);
            self.count -= 1;
        }
        Ok(fits)
    }

    /// Adds all records of a data batch.
    pub fn push_all(&mut self, batch: &RecordBatch) -> Result<()> {
        let mut parts = batch.parts();
        parts.try_for_each(|part| self.push_encoded(None, &part?.value.rest()))
    }

    /// Adds a record. `write_value` writes its value.
    fn push(
        &mut self,
        key: Option<&[u8]>,
        write_value: impl FnOnce(&mut Writer) -> Result<()>,
    ) -> Result<()> {
        let offset_delta = self.count;
        self.count += 1;
        self.bytes.length_prefixed(Length::Signed, |record| {
            record.put(&[0]); // attributes
            record.varlong(0); // timestamp delta
            record.varint(offset_delta);
            record.varint(key.map_or(-1, |key| key.len() as i32));
            record.put(key.unwrap_or_default());
            record.length_prefixed(Length::Signed, write_value)?;
            record.put(&[0]); // headers
            Ok(())
        })
    }

    fn push_encoded(&mut self, key: Option<&[u8]>, value: &[u8]) -> Result<()> {
        self.push(key, |writer| {
            writer.put(value);
            Ok(())
        })
    }

    /// Returns the data batch. It must have a record.
    pub fn finish(self, base_offset: Offset, epoch: Epoch, timestamp_ms: i64) -> RecordBatch {
        self.finish_with(base_offset, epoch, timestamp_ms, 0)
    }

    fn finish_with(
        self,
        base_offset: Offset,
        epoch: Epoch,
        timestamp_ms: i64,
        attributes: i16,
    ) -> RecordBatch {
        assert!(self.count > 0, "a batch of no records has no offset");
        let mut bytes = Vec::from(self.bytes);
        let length = (bytes.len() - PREFIX_BYTES) as i32;
        let mut header = &mut bytes[..HEADER_BYTES];
        header.put_i64(base_offset.0);
        header.put_i32(length);
        header.put_i32(epoch.0);
        header.put_u8(MAGIC);
        header.put_u32(0); // checksum, below
        header.put_i16(attributes);
        header.put_i32(self.count - 1);
        header.put_i64(timestamp_ms);
        header.put_i64(timestamp_ms);
        header.put_i64(-1); // producer id
        header.put_i16(-1); // producer epoch
        header.put_i32(-1); // base sequence
        header.put_i32(self.count);
        let checksum = crc32c::crc32c(&bytes[CHECKED_FROM..]);
        bytes[CRC_AT..CHECKED_FROM].copy_from_slice(&checksum.to_be_bytes());
        RecordBatch {
            bytes: bytes.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;

    use super::*;
    use crate::{
        NodeId,
        control_records::{LeaderChangeMessage, LeaderChangeVoter},
        records::{FeatureLevelRecord, NoOpRecord},
    };

    fn feature() -> MetadataRecord {
        MetadataRecord::from(FeatureLevelRecord {
            name: "metadata.version".into(),
            feature_level: 30,
            ..Default::default()
        })
    }

    #[test]
    fn a_record_batch_survives_encoding_and_decoding() {
        let records = [feature(), NoOpRecord::default().into()];
        let batch = RecordBatch::of_records(
            Offset(7),
            Epoch(3),
            99,
            records.iter().map(|record| (record, 0)),
        );
        let batch = batch.expect("encodes");
        let batch = RecordBatch::of_bytes(batch.bytes().clone()).expect("decodes");
        assert_eq!(
            (batch.base_offset(), batch.end_offset()),
            (Offset(7), Offset(9))
        );
        assert_eq!((batch.epoch(), batch.timestamp_ms()), (Epoch(3), 99));
        let decoded = batch.metadata_records().expect("records");
        assert_eq!(
            decoded,
            [
                (Offset(7), records[0].clone()),
                (Offset(8), records[1].clone())
            ]
        );
    }

    /// The first batch in the log of a quorum with a single Java controller.
    #[test]
    fn a_leader_change_batch_has_the_bytes_of_java() {
        let voter = LeaderChangeVoter {
            voter_id: NodeId(1),
            ..Default::default()
        };
        let record = ControlRecord::LeaderChange(LeaderChangeMessage {
            leader_id: NodeId(1),
            voters: vec![voter.clone()],
            granting_voters: vec![voter],
            ..Default::default()
        });
        let batch = RecordBatch::of_control_records(Offset(0), Epoch(1), 5, [&record]);
        let batch = batch.expect("encodes");
        let hex: String = batch.bytes()[HEADER_BYTES..]
            .iter()
            .map(|b| format!("{b:02x}"))
            .collect();
        assert_eq!(
            hex,
            "3a000000080000000226000000000001020000000100020000000100 00 00".replace(' ', "")
        );
        assert_eq!(batch.bytes().len(), 91);
        assert_eq!(batch.control_records().expect("decodes"), [record]);
    }

    #[test]
    fn corruption_after_the_epoch_field_is_detected() {
        let record = feature();
        let batch = RecordBatch::of_records(Offset(0), Epoch(1), 5, [(&record, 0)]);
        let good = batch.expect("encodes").bytes().clone();
        for at in MAGIC_AT..good.len() {
            let mut bad = BytesMut::from(&good[..]);
            bad[at] ^= 0x10;
            assert!(RecordBatch::of_bytes(bad.freeze()).is_err(), "byte {at}");
        }
        for cut in 0..good.len() {
            let mut part = good.slice(..cut);
            assert_eq!(RecordBatch::split_off(&mut part), Ok(None), "{cut} bytes");
        }
    }
}
