//! [`State`], the whole metadata of a cluster, and the replay of records that changes it.

use std::{slice, sync::Arc};

use kraftd_protocol::{
    Offset,
    features::MetadataVersion,
    record_batch::RecordBatch,
    records::{BrokerRegistrationChangeRecord, ConfigRecord, MetadataRecord},
};

use super::{
    access::{acls::Acls, quotas::Quotas, scram::Scram, tokens::Tokens},
    brokers::Brokers,
    configs::{ConfigResource, Configs, MIN_INSYNC_REPLICAS, ResourceType},
    controllers::Controllers,
    features::Features,
    moves::operator_requests::OperatorRequests,
    producer_ids::ProducerIds,
    replaced_leaders::ReplacedLeaders,
    topics::Topics,
};

/// A record that cannot be applied to the state, because the log is corrupt or the controller that wrote the record
/// has a bug. Fatal for a controller, as in Kafka.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "cannot replay the {record} record at offset {offset}: {reason}. The log is inconsistent with this release. Run \
     the same release on all controllers, or restore this node's log from another controller"
)]
pub struct ReplayError {
    pub offset: Offset,
    /// Name of the record's type.
    pub record: &'static str,
    pub reason: String,
}

/// An open metadata transaction (KIP-868).
#[derive(Clone, Debug, PartialEq)]
pub struct Transaction {
    /// Offset of its BeginTransaction record.
    pub start: Offset,
    /// The state before the transaction, which an abort restores.
    before: Arc<State>,
}

/// Follows a replay. The type `()` ignores it.
pub trait ReplayHook {
    /// Is called for each metadata record, before it changes `state`.
    fn before(&mut self, _state: &State, _: &RecordBatch, _at: Offset, _: &MetadataRecord) {}

    /// Is called after each batch, also after a control batch.
    fn after(&mut self, _state: &State, _: &RecordBatch) {}
}

impl ReplayHook for () {}

/// The metadata of a cluster at one offset of the log. Its containers are persistent, so a clone takes constant time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct State {
    pub features: Features,
    pub brokers: Brokers,
    pub controllers: Controllers,
    pub topics: Topics,
    pub configs: Configs,
    pub quotas: Quotas,
    pub producer_ids: ProducerIds,
    pub acls: Acls,
    pub scram: Scram,
    pub tokens: Tokens,
    pub replaced_leaders: ReplacedLeaders,
    pub(crate) operator_requests: OperatorRequests,
    transaction: Option<Transaction>,
}

impl State {
    /// Returns the metadata transaction that is open at this offset of the log.
    pub fn transaction(&self) -> Option<&Transaction> {
        self.transaction.as_ref()
    }

    /// Returns the newest state outside a transaction, which is the one to read, publish and write to snapshots
    /// (`OffsetControlManager.lastStableOffset`).
    pub fn stable(&self) -> &State {
        match &self.transaction {
            Some(transaction) => &transaction.before,
            None => self,
        }
    }

    /// Returns the finalized metadata.version, or `None` before the first activation, when the log is empty.
    pub fn metadata_version(&self) -> Option<MetadataVersion> {
        self.features.metadata_version()
    }

    /// Drops the indexes of topics and ACLs until a question needs them. They take half of the time of a replay, and
    /// most readers never use them. A controller must not do this: it would stall while it builds them.
    pub fn postpone_indexes(&mut self) {
        self.topics.postpone_indexes();
        self.acls.postpone_indexes();
    }

    /// Applies the record at `offset` of the log. After an error the state is unchanged, and no later record may be
    /// applied to it.
    pub fn replay(&mut self, offset: Offset, record: &MetadataRecord) -> Result<(), ReplayError> {
        self.apply(offset, record).map_err(|reason| ReplayError {
            offset,
            record: record.name(),
            reason,
        })
    }

    fn apply(&mut self, offset: Offset, record: &MetadataRecord) -> Result<(), String> {
        use MetadataRecord::*;
        match record {
            RegisterBroker(record) => self.brokers.replay_register(offset, record),
            UnregisterBroker(record) => self.brokers.replay_unregister(record),
            BrokerRegistrationChange(record) => self.brokers.replay_registration_change(record),
            FenceBroker(record) => self.brokers.replay_fence(record),
            UnfenceBroker(record) => self.brokers.replay_unfence(record),
            RegisterController(record) => self.controllers.replay_register(record),
            UnregisterController(record) => self.controllers.replay_unregister(record),
            Topic(record) => {
                self.topics.replay_topic(record)?;
                let topic = ConfigResource::new(ResourceType::TOPIC, &record.name);
                if let earlier @ Some(_) = self.configs.get(&topic, MIN_INSYNC_REPLICAS) {
                    self.topics.set_min_isr(&record.name, earlier);
                }
                Ok(())
            }
            Partition(record) => self.topics.replay_partition(record),
            PartitionChange(record) => {
                let replaced_leaders = self.replaced_leaders.with(self, record);
                self.topics.replay_partition_change(record)?;
                if let Some(replaced_leaders) = replaced_leaders {
                    self.replaced_leaders = replaced_leaders;
                }
                Ok(())
            }
            ClearElr(record) => self.topics.replay_clear_elr(record),
            RemoveTopic(record) => {
                let name = self.topics.replay_remove(record)?;
                self.configs.remove(ResourceType::TOPIC, &name);
                Ok(())
            }
            Config(record) => {
                self.replay_settings(slice::from_ref(record));
                Ok(())
            }
            FeatureLevel(record) => self.features.replay(record),
            ClientQuota(record) => self.quotas.replay(record),
            ProducerIds(record) => self.producer_ids.replay(record),
            AccessControlEntry(record) => self.acls.replay(record),
            RemoveAccessControlEntry(record) => self.acls.replay_remove(record),
            UserScramCredential(record) => self.scram.replay(record),
            RemoveUserScramCredential(record) => self.scram.replay_remove(record),
            DelegationToken(record) => self.tokens.replay(record),
            RemoveDelegationToken(record) => self.tokens.replay_remove(record),
            BeginTransaction(_) => self.begin(offset),
            EndTransaction(_) => self.end(),
            AbortTransaction(_) => self.abort(),
            // A NoOp record only advances the offset. ZooKeeper migration (KIP-866) ended with Kafka 4.0.
            NoOp(_) | ZkMigrationState(_) => Ok(()),
        }
    }

    /// Applies Config records of one resource.
    pub(super) fn replay_settings(&mut self, records: &[ConfigRecord]) {
        self.configs.replay(records, &self.topics);
        for record in records {
            self.operator_requests.replay(record);
            if record.name == MIN_INSYNC_REPLICAS && record.resource_type == ResourceType::TOPIC.0 {
                self.topics
                    .set_min_isr(&record.resource_name, record.value.as_deref());
            }
        }
    }

    /// Returns the state after records that were made of this one.
    pub(super) fn after(&self, records: &[MetadataRecord]) -> State {
        let mut after = self.clone();
        records.iter().for_each(|record| after.advance(record));
        after
    }

    /// Replays a record that was made of this state, and has no offset yet.
    pub(super) fn advance(&mut self, record: &MetadataRecord) {
        // Only registrations and transactions depend on the offset.
        let replayed = self.replay(Offset(0), record);
        replayed.expect("a change that was made of this state");
    }

    fn begin(&mut self, offset: Offset) -> Result<(), String> {
        if let Some(open) = &self.transaction {
            return Err(format!(
                "the transaction at {} was never closed",
                open.start
            ));
        }
        let before = Arc::new(self.clone());
        self.transaction = Some(Transaction {
            start: offset,
            before,
        });
        Ok(())
    }

    fn end(&mut self) -> Result<(), String> {
        let open = self.transaction.take();
        open.map(drop)
            .ok_or_else(|| "there is no open transaction".to_owned())
    }

    fn abort(&mut self) -> Result<(), String> {
        let open = self.transaction.take();
        let open = open.ok_or_else(|| "there is no open transaction".to_owned())?;
        *self = Arc::unwrap_or_clone(open.before);
        Ok(())
    }

    /// Returns the version in which to write a record at the current metadata.version, so that every node of the
    /// cluster can read it (`MetadataVersion.*RecordVersion`).
    pub fn record_version(&self, record: &MetadataRecord) -> i16 {
        // Bootstrap records are written before there is a metadata.version, and have only version 0.
        let version = self.metadata_version().unwrap_or(MetadataVersion::MINIMUM);
        match record {
            MetadataRecord::RegisterBroker(_) => version.register_broker_record_version(),
            MetadataRecord::BrokerRegistrationChange(record) => registration_change_version(record),
            MetadataRecord::Partition(_) => version.partition_record_version(),
            MetadataRecord::PartitionChange(_) => version.partition_change_record_version(),
            MetadataRecord::UnregisterBroker(_)
            | MetadataRecord::Topic(_)
            | MetadataRecord::Config(_)
            | MetadataRecord::FenceBroker(_)
            | MetadataRecord::UnfenceBroker(_)
            | MetadataRecord::RemoveTopic(_)
            | MetadataRecord::DelegationToken(_)
            | MetadataRecord::UserScramCredential(_)
            | MetadataRecord::FeatureLevel(_)
            | MetadataRecord::ClientQuota(_)
            | MetadataRecord::ProducerIds(_)
            | MetadataRecord::AccessControlEntry(_)
            | MetadataRecord::RemoveAccessControlEntry(_)
            | MetadataRecord::NoOp(_)
            | MetadataRecord::ZkMigrationState(_)
            | MetadataRecord::RemoveUserScramCredential(_)
            | MetadataRecord::BeginTransaction(_)
            | MetadataRecord::EndTransaction(_)
            | MetadataRecord::AbortTransaction(_)
            | MetadataRecord::RemoveDelegationToken(_)
            | MetadataRecord::RegisterController(_)
            | MetadataRecord::UnregisterController(_)
            | MetadataRecord::ClearElr(_) => 0,
        }
    }
}

/// Returns the lowest version that has all fields set in the record. Kafka writes the same version. The
/// metadata.version that allowed the change supports it too.
fn registration_change_version(record: &BrokerRegistrationChangeRecord) -> i16 {
    match record {
        _ if record.cordoned_log_dirs.is_some() => 3,
        _ if !record.log_dirs.is_empty() => 2,
        _ if record.in_controlled_shutdown != 0 => 1,
        _ => 0,
    }
}
