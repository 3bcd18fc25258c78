//! A copy of a partition, for tests that remember one while the metadata changes.

use kraftd::{
    metadata::partitions::Partition,
    protocol::{Uuid, features::MetadataVersion, records::PartitionRecord},
};

#[derive(Clone, Debug, PartialEq)]
pub struct KeptPartition(PartitionRecord);

impl KeptPartition {
    pub fn of(partition: Partition) -> KeptPartition {
        KeptPartition(partition.record(Uuid::ZERO, 0, MetadataVersion::LATEST_PRODUCTION))
    }

    pub fn get(&self) -> Partition<'_> {
        Partition::of_record(&self.0).expect("it was a partition")
    }
}
