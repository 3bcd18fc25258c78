//! Splits records into batches that are small enough.

use std::mem;

use kraftd_protocol::{
    Epoch, Offset,
    record_batch::{BatchBuilder, MAX_BATCH_BYTES, RecordBatch},
    records::MetadataRecord,
    wire::Malformed,
};

/// The limits of a batch, apart from [`MAX_BATCH_BYTES`].
#[derive(Clone, Copy)]
pub(super) struct Limits {
    pub records: usize,
    /// The size of a batch with a single record.
    pub record_bytes: usize,
}

/// Encodes records one at a time into consecutive batches.
pub(super) struct Batcher {
    limits: Limits,
    base_offset: Offset,
    epoch: Epoch,
    timestamp_ms: i64,
    builder: BatchBuilder,
}

impl Batcher {
    pub(crate) fn new(
        limits: Limits,
        base_offset: Offset,
        epoch: Epoch,
        timestamp_ms: i64,
    ) -> Batcher {
        Batcher {
            limits,
            base_offset,
            epoch,
            timestamp_ms,
            builder: BatchBuilder::default(),
        }
    }

    /// Returns the offset of the next record.
    pub(crate) fn next_offset(&self) -> Offset {
        self.base_offset.plus(self.builder.count() as i64)
    }

    /// Adds a record. If the current batch has no room for it, the record begins a new one, and the full one is
    /// returned.
    pub(crate) fn push(
        &mut self,
        record: &MetadataRecord,
        version: i16,
    ) -> Result<Option<RecordBatch>, Malformed> {
        let has_room = (1..self.limits.records).contains(&self.builder.count());
        if has_room && self.builder.push_within(MAX_BATCH_BYTES, record, version)? {
            return Ok(None);
        }
        let (full, limit) = (self.finish(), self.limits.record_bytes);
        match self.builder.push_within(limit, record, version)? {
            true => Ok(full),
            false => {
                let what = format!("exceeds the batch size limit of {limit} bytes");
                Err(Malformed::new(what).within(record.name()))
            }
        }
    }

    /// Ends the current batch, and returns it unless it is empty.
    pub(crate) fn finish(&mut self) -> Option<RecordBatch> {
        let builder = (self.builder.count() > 0).then(|| mem::take(&mut self.builder))?;
        let batch = builder.finish(self.base_offset, self.epoch, self.timestamp_ms);
        self.base_offset = batch.end_offset();
        Some(batch)
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{
        Uuid,
        record_batch::MAX_SNAPSHOT_BATCH_BYTES,
        records::{ConfigRecord, RegisterBrokerRecord},
    };

    use super::*;

    fn config(bytes: usize) -> (MetadataRecord, i16) {
        let record = ConfigRecord {
            value: Some("x".repeat(bytes)),
            ..Default::default()
        };
        (record.into(), 0)
    }

    fn encode(
        records: &[(MetadataRecord, i16)],
        record_bytes: usize,
    ) -> Result<Vec<RecordBatch>, Malformed> {
        let limits = Limits {
            records: usize::MAX,
            record_bytes,
        };
        let mut batcher = Batcher::new(limits, Offset(5), Epoch(1), 0);
        let mut batches = Vec::new();
        for (record, version) in records {
            batches.extend(batcher.push(record, *version)?);
        }
        batches.extend(batcher.finish());
        Ok(batches)
    }

    #[test]
    fn large_changes_are_split_into_contiguous_batches() {
        let records = vec![config(30_000); 1_000];
        let batches = encode(&records, MAX_BATCH_BYTES).expect("encodes");
        assert!(batches.len() > 1);
        let mut end = Offset(5);
        for batch in &batches {
            assert_eq!(batch.base_offset(), end);
            assert!(batch.bytes().len() <= MAX_BATCH_BYTES);
            assert!(batch.metadata_records().is_ok());
            end = batch.end_offset();
        }
        assert_eq!(end, Offset(1_005));
    }

    #[test]
    fn a_snapshot_accepts_a_record_too_large_for_the_log() {
        let large = RegisterBrokerRecord {
            log_dirs: vec![Uuid::ONE; MAX_BATCH_BYTES / 16 + 1],
            ..Default::default()
        };
        let records = [config(1), (large.into(), 3), config(1)];
        let refused = encode(&records, MAX_BATCH_BYTES).expect_err("is too large");
        assert!(refused.to_string().contains("RegisterBroker"), "{refused}");
        let batches = encode(&records, MAX_SNAPSHOT_BATCH_BYTES).expect("encodes");
        assert_eq!(batches.len(), 3);
    }
}
