//! What the controller does because of how Java's brokers behave, and no protocol promises.
//! `tests/java/broker_quirks.rs` checks each quirk with the oldest release that has it and with the newest.

use kraftd_protocol::{
    Uuid,
    features::ELIGIBLE_LEADER_REPLICAS_VERSION,
    messages::assign_replicas_to_dirs::{AssignReplicasToDirsRequest, RequestTopicData},
    records::{EndTransactionRecord, MetadataRecord},
};

use super::{
    LeaderState, State,
    brokers::Broker,
    outcome::begin_transaction,
    partitions::{ASKED, LOST, MIGRATING, UNASSIGNED},
    topics::{Mark, TopicIdPartition},
};

/// Whether a broker that has stopped in order with the directories `old` only has new ids for them.
///
/// A broker reports an orderly stop only if each of its directories has the marker of that stop
/// (`LogManager.readBrokerEpochFromCleanShutdownFiles`). A blank disk has none, so each new id belongs to an old
/// directory or to a copy of one. But nothing shows what has become of a directory that was taken out of `log.dirs`.
pub(super) fn are_renamed(old: &[Uuid], new: &[Uuid]) -> bool {
    new.len() >= old.len() && old.iter().any(|directory| !new.contains(directory))
}

/// Returns what to list in a record in place of `directory`, so that the broker reports where its replica is.
///
/// A broker reports its replicas when it starts, but not one that is added to an existing partition. It reports again
/// whenever a record lists the directories, even unchanged, unless all are [`MIGRATING`] (`TopicDelta.localChanges`).
/// While a failed disk is in its `log.dirs`, it creates no replacements, and so reports none. It does create an
/// [`UNASSIGNED`] replica when it starts (`Partition.createLogInAssignedDirectoryId`).
pub(super) fn asking(directory: Uuid) -> Uuid {
    match directory {
        MIGRATING | ASKED => UNASSIGNED,
        other => other,
    }
}

/// Whether a report of directories may come from another process than the registered one.
///
/// A new process creates and reports its replicas while it waits for its registration, even if that is refused for
/// good. It takes the epoch from the metadata log, so it names that of the registered process (`AssignmentsManager`).
/// Once on record, its empty logs would count as the old ones. It repeats a report that is refused.
///
/// A process never gains a directory, so an unknown one reveals another process. But the next process of a broker with
/// several disks may report only those that it has kept. So while there is a sign of such a process, a report must not
/// change a directory that is online. A replacement need not wait, because it never counts as the old log.
pub(super) fn may_be_of_other_process(
    state: &State,
    leader: &LeaderState,
    broker: &Broker,
    report: &AssignReplicasToDirsRequest,
) -> bool {
    let id = report.broker_id;
    let is_known = |directory: Uuid| {
        directory == LOST
            || broker.has_online(directory)
            || leader.progress.has_failed(id, directory)
    };
    let changes = |directory: Uuid, topic: &RequestTopicData| {
        let keys = topic.partitions.iter().map(|it| TopicIdPartition {
            topic_id: topic.topic_id,
            partition_id: it.partition_index,
        });
        keys.filter_map(|key| state.topics.partition(key)?.directory(id))
            .any(|on_record| on_record != directory && broker.has_online(on_record))
    };
    let may_have_successor = leader.sessions.may_have_successor((id, broker.epoch));
    report.directories.iter().any(|it| {
        !is_known(it.id)
            || may_have_successor && it.topics.iter().any(|topic| changes(it.id, topic))
    })
}

/// Returns the records that make brokers report the replacements in partitions without a leader.
pub(super) fn ask_for_replacements(state: &State) -> impl Iterator<Item = MetadataRecord> {
    let offline = state.topics.marked(Mark::Leaderless);
    offline.filter_map(|(key, partition)| {
        let mut replicas = partition.replicas.iter().copied();
        let id = replicas.find(|id| state.missing_directory(&partition, *id).is_some())?;
        Some(partition.list_directories(key, id, asking).into())
    })
}

/// Returns an empty metadata transaction. A broker that reads it together with other records applies those before it
/// first, and then those after it (`MetadataBatchLoader.loadBatch`).
pub(super) fn separator() -> [MetadataRecord; 2] {
    let begin = begin_transaction("Separator");
    [begin, EndTransactionRecord::default().into()]
}

/// Whether a [`separator`] must follow a record: one that changes `min.insync.replicas` while the ELR feature is on, or
/// turns the feature on.
///
/// A broker that reads a new minimum and a new ISR at once applies the ISR first
/// (`BrokerMetadataPublisher.onMetadataUpdate`). As a leader, it could then acknowledge messages by the old minimum
/// that an eligible replica lacks. A new active controller writes a separator as well, since the change may come from a
/// controller that did not.
pub(super) fn must_precede_later_ones(record: &MetadataRecord) -> bool {
    match record {
        MetadataRecord::ClearElr(_) => true,
        MetadataRecord::FeatureLevel(feature) => {
            feature.name == ELIGIBLE_LEADER_REPLICAS_VERSION && feature.feature_level > 0
        }
        _ => false,
    }
}

/// Puts records between two separators, so that brokers apply them apart from all others. Without a metadata.version
/// that supports transactions, returns them as they are. Java's brokers misread these records if they read others at
/// once, as they do when they start:
///
/// - RemoveTopic keeps settings that the topic got in the same go. The next topic of that name has them, and a short
///   `retention.ms` then deletes its messages (`ConfigurationsDelta.replay`).
/// - RemoveUserScramCredential can remove all users of its mechanism (`ScramDelta.apply`).
pub(super) fn apart(state: &State, records: Vec<MetadataRecord>) -> Vec<MetadataRecord> {
    let version = state.metadata_version();
    let is_possible = version.is_some_and(|version| version.is_metadata_transaction_supported());
    match is_possible && !records.is_empty() {
        true => [separator().to_vec(), records, separator().to_vec()].concat(),
        false => records,
    }
}
