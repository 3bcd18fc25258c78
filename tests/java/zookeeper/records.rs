//! Compares an import with the records of Kafka's own migration.

use std::path::Path;

use base64::{Engine, prelude::BASE64_STANDARD};
use kraftd::{
    log::lost_majority::Survivor,
    metadata::partitions::MIGRATING,
    protocol::{NodeId, Uuid, records::MetadataRecord},
};
use testing::{
    process::run_to_end,
    zookeeper::{Server, migration},
};

/// Returns the number of equal records.
pub fn assert_equal_to_kafkas(zookeeper: &Server, file: &Path, backup: &Path) -> usize {
    let printed = run_to_end(
        "Kafka's migration",
        migration(None, &zookeeper.login_option(), file),
    );
    let decode =
        |line| MetadataRecord::decode(BASE64_STANDARD.decode(line).expect("base64").into());
    let of_kafka = printed
        .lines()
        .rev()
        .skip(1)
        .map(|it| decode(it).expect("a record").0);
    let of_kafka = comparable(of_kafka.collect());
    let mut own = Vec::new();
    let read = Survivor::read(backup).expect("a backup").replay(|batch| {
        if !batch.is_control() {
            own.extend(
                batch
                    .each_metadata_record()
                    .map(|it| it.expect("a record").1),
            );
        }
    });
    read.expect("its records");
    // Kafka's controller has written these before it migrates.
    own.retain(|it| {
        !matches!(
            it,
            MetadataRecord::FeatureLevel(_) | MetadataRecord::RegisterBroker(_)
        )
    });
    let own = comparable(own);
    let only_in = |one: &[String], other: &[String]| {
        Vec::from_iter(one.iter().filter(|it| !other.contains(it)).cloned())
    };
    assert_eq!(only_in(&own, &of_kafka), only_in(&of_kafka, &own));
    assert_eq!(own.len(), of_kafka.len());
    own.len()
}

/// Removes the differences that docs/ZOOKEEPER.md states, and those of form.
fn comparable(records: Vec<MetadataRecord>) -> Vec<String> {
    let text = |mut record: MetadataRecord| {
        match &mut record {
            MetadataRecord::Partition(it) => {
                it.leader = NodeId::NONE;
                it.directories.retain(|directory| *directory != MIGRATING);
            }
            MetadataRecord::AccessControlEntry(it) => it.id = Uuid::ZERO,
            MetadataRecord::ClientQuota(it) => {
                it.entity.sort_by_key(|part| part.entity_type.clone())
            }
            _ => {}
        }
        format!("{record:?}")
    };
    records.into_iter().map(text).collect()
}
