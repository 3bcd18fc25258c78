//! Records that a new active controller writes first (`ActivationRecordsGenerator`). They give an empty log its first
//! content, and abort a metadata transaction that the previous leader left open.

use kraftd_protocol::{
    features::{
        ELIGIBLE_LEADER_REPLICAS_VERSION, FEATURES, KRAFT_VERSION, METADATA_VERSION,
        MetadataVersion,
    },
    records::{
        AbortTransactionRecord, EndTransactionRecord, FeatureLevelRecord, MetadataRecord,
        NoOpRecord,
    },
};

use super::{
    Cx, MAX_RECORDS_PER_USER_OP, Options, Outcome, State, broker_quirks,
    configs::{ConfigResource, MIN_INSYNC_REPLICAS},
    outcome::begin_transaction,
    topics::Mark,
};

/// A leader that asked for all directories at once could be busy until it is deposed, and so would each successor.
/// The same happens if the links are too slow for the batch of one run.
pub const MAX_QUESTIONS_PER_RUN: usize = 100;

/// A state of the log that this node cannot continue from. Fatal.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ActivationError {
    #[error(
        "the metadata log has a transaction open since offset {start}, but metadata.version {version} does not \
         support transactions; let a controller with bootstrap metadata of 3.6-IV1 or later become active"
    )]
    TransactionsNotSupported {
        start: i64,
        version: MetadataVersion,
    },
    #[error(
        "the metadata log is empty and the bootstrap metadata of this node names no \
         metadata.version; format the node again with kafka-storage"
    )]
    NoBootstrapVersion,
    #[error(
        "the {count} bootstrap records do not fit into one batch, and metadata.version {version} does not support \
         transactions; format with 3.6-IV1 or later, or with at most {MAX_RECORDS_PER_USER_OP} records"
    )]
    TooManyBootstrapRecords {
        count: usize,
        version: MetadataVersion,
    },
}

/// Returns the records of an activation, possibly none, and a log message that explains them.
///
/// The log counts as empty if there is no metadata.version outside the open transaction, since an abort returns to
/// that state. Kafka also looks inside the transaction, and could leave a log without any metadata.version behind.
pub fn records(state: &State, options: &Options) -> Result<Outcome<String>, ActivationError> {
    let mut records = Vec::new();
    let mut story = "Performing controller activation.".to_owned();
    let settled = state.stable().metadata_version();
    let version = match settled {
        Some(version) => version,
        None => bootstrap_version(options)?,
    };
    if let Some(transaction) = state.transaction() {
        let start = transaction.start.0;
        if !version.is_metadata_transaction_supported() {
            return Err(ActivationError::TransactionsNotSupported { start, version });
        }
        story += &format!(" Aborting the metadata transaction in progress at offset {start}.");
        records.push(abort());
    }
    if settled.is_some() {
        // An aborted transaction has separated what is before it.
        if state.transaction().is_none() && state.features.is_elr_enabled() {
            records.extend(broker_quirks::separator());
        }
        records.extend(broker_quirks::ask_for_replacements(state.stable()));
        return Ok(Outcome::split(records, story));
    }
    let bootstrap = bootstrap(options);
    let count = bootstrap.len();
    story += &format!(
        " The metadata log appears to be empty. Appending {count} bootstrap record(s) at \
         metadata.version {version}."
    );
    if version.is_metadata_transaction_supported() {
        records.push(begin_transaction("Bootstrap records"));
        records.extend(bootstrap);
        records.push(EndTransactionRecord::default().into());
        return Ok(Outcome::split(records, story));
    }
    if count > MAX_RECORDS_PER_USER_OP {
        return Err(ActivationError::TooManyBootstrapRecords { count, version });
    }
    records.extend(bootstrap);
    Ok(Outcome::atomic(records, story))
}

/// Makes brokers with several directories report the replicas that they have not reported yet. Java's controllers do
/// not ask, so their logs may lack all of them. Fenced brokers report when they start. The response is true if there
/// may be more to do.
pub fn ask_for_directories(state: &State, cx: &mut Cx<'_>) -> Outcome<bool> {
    let last = cx.leader.last_asked_directory;
    let brokers = state
        .brokers
        .iter()
        .filter(|(_, it)| it.directories.len() > 1 && !it.fenced);
    let mut records = Vec::new();
    for (id, _) in brokers.filter(|(id, _)| last.is_none_or(|(last, _)| *id >= last)) {
        let after = last.filter(|(last, _)| *last == id).map(|(_, key)| key);
        let unreported = state
            .topics
            .marked_from(Mark::Unreported(id), after.unwrap_or_default());
        for (key, partition) in unreported.filter(|(key, _)| Some(*key) != after) {
            if records.len() == MAX_QUESTIONS_PER_RUN {
                return Outcome::split(records, true);
            }
            records.push(
                partition
                    .list_directories(key, id, broker_quirks::asking)
                    .into(),
            );
            cx.leader.last_asked_directory = Some((id, key));
        }
    }
    Outcome::split(records, false)
}

/// Returns the first records of a new cluster that was formatted with nothing but a metadata.version: the default
/// level of every feature (`BootstrapMetadata.fromVersion`).
pub fn default_bootstrap(version: MetadataVersion) -> Vec<MetadataRecord> {
    let others = FEATURES
        .iter()
        .filter(|feature| feature.name != KRAFT_VERSION)
        .map(|feature| (feature.name, feature.default_level(version)));
    feature_records(others.chain([(METADATA_VERSION, version.0)]))
}

/// Returns the records that give a new cluster these levels, in Kafka's order: metadata.version first, the others by
/// name. A level of 0 needs no record.
pub fn feature_records<'a>(
    levels: impl IntoIterator<Item = (&'a str, i16)>,
) -> Vec<MetadataRecord> {
    let mut levels: Vec<_> = levels.into_iter().filter(|(_, level)| *level > 0).collect();
    levels.sort_by_key(|(name, _)| (*name != METADATA_VERSION, *name));
    let record = |(name, feature_level): (&str, i16)| {
        FeatureLevelRecord {
            name: name.to_owned(),
            feature_level,
            ..Default::default()
        }
        .into()
    };
    levels.into_iter().map(record).collect()
}

/// Returns the record that an idle controller appends so that brokers see the log advance.
pub fn no_op() -> MetadataRecord {
    NoOpRecord::default().into()
}

/// Returns the bootstrap records of this node. If they enable eligible leader replicas, a cluster-wide
/// min.insync.replicas is added, which that feature requires.
fn bootstrap(options: &Options) -> Vec<MetadataRecord> {
    let mut records = options.bootstrap.to_vec();
    if bootstrap_level(options, ELIGIBLE_LEADER_REPLICAS_VERSION).is_some_and(|level| level > 0) {
        let value = options.static_min_insync_replicas().to_string();
        let all = ConfigResource::all_brokers();
        records.push(all.record(MIN_INSYNC_REPLICAS, Some(value)).into());
    }
    records
}

fn bootstrap_version(options: &Options) -> Result<MetadataVersion, ActivationError> {
    let level = bootstrap_level(options, METADATA_VERSION);
    level
        .map(MetadataVersion)
        .ok_or(ActivationError::NoBootstrapVersion)
}

/// Returns the level that the last bootstrap record for a feature sets.
fn bootstrap_level(options: &Options, name: &str) -> Option<i16> {
    options.bootstrap.iter().rev().find_map(|record| {
        let MetadataRecord::FeatureLevel(record) = record else {
            return None;
        };
        (record.name == name).then_some(record.feature_level)
    })
}

fn abort() -> MetadataRecord {
    AbortTransactionRecord {
        reason: Some("Controller failover".to_owned()),
        ..Default::default()
    }
    .into()
}
