//! Makes recovered metadata fit the brokers' disks, which may be newer.
//!
//! Messages, committed offsets and clients keep leader epochs. Under a lower one, followers cannot catch up, and
//! consumers ignore the leader. A PartitionChangeRecord only adds one, so each partition is written again.
//!
//! A broker also drops each folder that the metadata does not assign to it, and cuts the others to match their leaders.
//! So if there are listings of the folders, they decide which topics exist, where their replicas are, and which one
//! leads.
//!
//! The listings are made on the brokers' hosts, because a running broker would drop folders before a controller could
//! ask for them.

mod listing;
mod replicas;
mod settings;

use std::collections::BTreeSet;

use kraftd_base::words::{brokers, escaped};
use kraftd_protocol::{
    Epoch, NodeId, Offset, Uuid,
    features::MetadataVersion,
    records::{
        BrokerRegistrationChangeRecord, ConfigRecord, FENCE, MetadataRecord, PartitionRecord,
        RemoveTopicRecord, TopicRecord,
    },
};

pub use self::listing::{Folder, Listing};
use self::{
    listing::{Holders, Partitions, TopicsById},
    replicas::Choice,
};
use super::{
    State, broker_quirks,
    configs::{ConfigResource, ResourceType},
    partitions::Partition,
    topics::{TopicIdPartition, topic_names},
};

/// Limit of the partitions that are in neither the metadata nor a listing, but have a lower number than a listed one.
const MAX_GAPS: usize = 100_000;

/// The topics that brokers create with compaction.
const COMPACTED: [&str; 2] = ["__consumer_offsets", "__transaction_state"];

const TIERING: &str = "remote.storage.enable";

/// The settings under which a broker deletes no message.
const KEEP_ALL: &[(&str, &str)] = &[
    ("cleanup.policy", "delete"),
    ("retention.bytes", "-1"),
    ("retention.ms", "-1"),
];

/// What is known of the time after the end of the recovered log.
#[derive(Clone, Copy)]
pub enum Evidence<'a> {
    /// The log is as new as what the brokers know, so its ISRs hold.
    Log,
    /// The ISRs are out of date. The list may lack some brokers, or all.
    Listings(&'a [Listing]),
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RestoreError {
    #[error("the epochs of a partition have reached their maximum. Check the clock of this host")]
    EpochsExhausted,
    #[error(
        "topic {name} was deleted and created again, and brokers may have folders of both: {places}. Move the folders of the \
         deleted topic out of their log directories, and list all these brokers again"
    )]
    TwoTopics { name: String, places: String },
    #[error(
        "the folders of topic {} have {}. Kafka did not create them. Move them out of their log directories, and list these \
         brokers again", escaped(.0), .1
    )]
    InvalidFolders(String, &'static str),
    #[error(
        "partition {name} went on from offset {offset} on broker {newer} after an earlier recovery. Broker {older} has other messages \
         from that offset on, and would drop them. Decide which messages you want. On each broker with the unwanted ones, move \
         the folder {name} out of the log directory, and keep it. Then list these brokers again"
    )]
    TwoLogs {
        name: String,
        offset: Offset,
        newer: NodeId,
        older: NodeId,
    },
}

/// The records to append to a recovered log, and what they do.
#[derive(Debug, Default)]
pub struct Plan {
    /// Each record with its version.
    pub records: Vec<(MetadataRecord, i16)>,
    /// Topics that only the listings have, and whose settings are lost.
    pub later_topics: Vec<String>,
    /// Topics that have got tiered storage after the end of the log. The plan turns it on again.
    pub tiered_topics: Vec<String>,
    /// The number of partitions that have a folder.
    pub found: usize,
    /// Partitions without a folder, as `TOPIC-N`.
    pub missing: Vec<String>,
    /// Brokers that may have messages, and have no listing.
    pub unlisted: BTreeSet<NodeId>,
    /// Whether the plan ends a maintenance, a drain or a rebalance.
    pub ends_operator_requests: bool,
    /// The settings of unclean elections that it turns off.
    pub unclean_settings: Vec<ConfigRecord>,
}

/// Plans the recovery of this metadata. The epochs of each partition grow by `skipped_epochs`. `is_unclean_in_file` is
/// the controller's own `unclean.leader.election.enable`.
pub fn plan(
    state: &State,
    evidence: Evidence,
    skipped_epochs: i32,
    is_unclean_in_file: bool,
) -> Result<Plan, RestoreError> {
    let mut planner = Planner {
        state: state.clone(),
        version: state.metadata_version().unwrap_or(MetadataVersion::MINIMUM),
        skipped_epochs,
        listed: BTreeSet::new(),
        gaps: 0,
        plan: Plan::default(),
    };
    match evidence {
        Evidence::Listings(listings) => {
            planner.follow(listings)?;
            planner.change_settings(is_unclean_in_file);
        }
        Evidence::Log => {
            // In a copy of a stopped cluster, all brokers are fenced.
            let in_use = state
                .brokers
                .iter()
                .filter(|(id, it)| !it.fenced || state.topics.has_replica_on(*id));
            planner.plan.unlisted = in_use.map(|(id, _)| id).collect();
            for (_, key, partition) in state.topics.by_name() {
                planner.write_partition(partition.record(
                    key.topic_id,
                    key.partition_id,
                    planner.version,
                ))?;
            }
        }
    }
    Ok(planner.plan)
}

struct Planner {
    /// Has the changes of brokers and topics, but the old partitions.
    state: State,
    version: MetadataVersion,
    skipped_epochs: i32,
    listed: BTreeSet<NodeId>,
    gaps: usize,
    plan: Plan,
}

impl Planner {
    fn follow(&mut self, listings: &[Listing]) -> Result<(), RestoreError> {
        self.listed = listings.iter().map(|it| it.broker).collect();
        let registered = self.state.brokers.iter().map(|(id, _)| id);
        let with_replicas = self
            .state
            .topics
            .by_name()
            .flat_map(|(_, _, it)| it.replicas.iter().copied());
        self.plan.unlisted.extend(
            registered
                .chain(with_replicas)
                .filter(|id| !self.listed.contains(id)),
        );

        let names = listing::by_name(listings);
        for (name, topics) in &names {
            let id = self.present_id(name, topics)?;
            if self.state.topics.id(name) != Some(id) {
                self.add_topic(name, id)?;
            }
            let holders = topics.get(&id).into_iter().flat_map(Partitions::values);
            if holders.flat_map(Holders::values).any(|it| it.is_tiered) {
                self.keep_remote_messages(name);
            }
        }
        let state = self.state.clone();
        for (name, id) in state.topics.iter() {
            let found = names.get(&**name).and_then(|it| it.get(&id));
            self.restore_topic(&state, (name, id), found.unwrap_or(&Partitions::new()))?;
        }
        // A listing proves that its broker has stopped.
        for (broker_id, broker) in state.brokers.iter() {
            if self.listed.contains(&broker_id) && !broker.fenced {
                let broker_epoch = broker.epoch;
                self.write(
                    BrokerRegistrationChangeRecord {
                        broker_id,
                        broker_epoch,
                        fenced: FENCE,
                        ..Default::default()
                    }
                    .into(),
                );
            }
        }
        Ok(())
    }

    fn change_settings(&mut self, is_unclean_in_file: bool) {
        let ended = settings::end_operator_requests(&self.state);
        let unclean = settings::forbid_unclean_elections(&self.state, is_unclean_in_file);
        (self.plan.ends_operator_requests, self.plan.unclean_settings) =
            (!ended.is_empty(), unclean.clone());
        ended
            .into_iter()
            .chain(unclean)
            .for_each(|it| self.write(it.into()));
    }

    /// Returns the id of the topic that has this name now. Nothing proves which of several is the newest.
    fn present_id(&self, name: &str, topics: &TopicsById) -> Result<Uuid, RestoreError> {
        let holders =
            |topic: &Partitions| topic.values().flat_map(Holders::keys).copied().collect();
        let mut places: Vec<(Uuid, BTreeSet<NodeId>)> =
            topics.iter().map(|(id, it)| (*id, holders(it))).collect();
        // Only a broker that was fenced can have an older topic than the metadata.
        let was_fenced = |id: &NodeId| self.state.brokers.get(*id).is_some_and(|it| it.fenced);
        let may_be_older = places.iter().flat_map(|(_, ids)| ids).all(was_fenced);
        let known = self.state.topics.id(name);
        if let Some(id) = known.filter(|id| may_be_older && !topics.contains_key(id)) {
            let partitions = self.state.topics.partitions(id);
            let complete = partitions.flat_map(|(_, it)| it.isr.iter().chain(it.elr).copied());
            places.push((
                id,
                complete.filter(|id| !self.listed.contains(id)).collect(),
            ));
        }
        places.retain(|(_, ids)| !ids.is_empty());
        if let [(id, _)] = places[..] {
            return Ok(id);
        }
        let places = places.iter().map(|(id, ids)| {
            let mark = if known == Some(*id) {
                " (the one in the recovered metadata)"
            } else {
                ""
            };
            format!("id {id}{mark} on {}", brokers(ids))
        });
        Err(RestoreError::TwoTopics {
            name: escaped(name),
            places: Vec::from_iter(places).join("; "),
        })
    }

    /// Adds a topic whose settings are lost. It gets settings that delete no message.
    fn add_topic(&mut self, name: &str, topic_id: Uuid) -> Result<(), RestoreError> {
        let invalid = |what| Err(RestoreError::InvalidFolders(name.to_owned(), what));
        if topic_names::validate(name).is_err() {
            return invalid("an invalid name");
        }
        if topic_id.is_reserved() || self.state.topics.name(topic_id).is_some() {
            return invalid("the id of another topic");
        }
        let deleted = self.state.topics.id(name);
        let removal = deleted.map(|topic_id| {
            RemoveTopicRecord {
                topic_id,
                ..Default::default()
            }
            .into()
        });
        let mut records = broker_quirks::apart(&self.state, Vec::from_iter(removal));
        records.push(
            TopicRecord {
                name: name.to_owned(),
                topic_id,
                ..Default::default()
            }
            .into(),
        );
        for record in records {
            self.state.advance(&record);
            self.write(record);
        }
        let compacted = [
            ("cleanup.policy", "compact"),
            ("segment.bytes", "104857600"),
        ];
        match COMPACTED.contains(&name) {
            true => self.set(name, &compacted),
            false => self.set(name, KEEP_ALL),
        }
        self.plan
            .later_topics
            .extend((!COMPACTED.contains(&name)).then(|| name.to_owned()));
        Ok(())
    }

    /// Turns tiered storage on for a topic that has remote messages. Without it, a broker forgets them, and deletes
    /// them once it is turned on. The old retention was not meant for them either.
    fn keep_remote_messages(&mut self, topic: &str) {
        let is_on = self.state.configs.of_topic(topic)(TIERING);
        if !is_on.is_some_and(|it| it.trim().eq_ignore_ascii_case("true")) {
            self.set(topic, KEEP_ALL);
            self.set(topic, &[(TIERING, "true")]);
            self.plan.tiered_topics.push(topic.to_owned());
        }
    }

    fn set(&mut self, topic: &str, settings: &[(&str, &str)]) {
        let resource = ConfigResource::new(ResourceType::TOPIC, topic);
        for (key, value) in settings {
            if self.state.configs.get(&resource, key) != Some(value) {
                let record = resource.record(key, Some(value.to_string())).into();
                self.state.advance(&record);
                self.write(record);
            }
        }
    }

    fn restore_topic(
        &mut self,
        state: &State,
        (name, topic_id): (&str, Uuid),
        found: &Partitions,
    ) -> Result<(), RestoreError> {
        let last_found = found.last_key_value();
        let last = last_found
            .map_or(-1, |(index, _)| *index)
            .max(state.topics.partition_count(topic_id) - 1);
        // Topics have no gaps. A partition of which nothing is left gets the brokers of the last one.
        let for_gaps = Vec::from_iter(
            last_found
                .into_iter()
                .flat_map(|(_, it)| it.keys().copied()),
        );
        let invalid =
            || RestoreError::InvalidFolders(name.to_owned(), "impossible partition numbers");
        if found.keys().any(|index| *index < 0) {
            return Err(invalid());
        }
        for partition_id in 0..=last {
            let (key, holders) = (
                TopicIdPartition {
                    topic_id,
                    partition_id,
                },
                found.get(&partition_id),
            );
            let mut old = state.topics.partition(key).unwrap_or_default();
            let choice = if let Some(holders) = holders {
                listing::refuse_two_logs(holders)?;
                self.plan.found += 1;
                old.leader_epoch = holders
                    .values()
                    .map(|it| it.last_epoch)
                    .fold(old.leader_epoch, Epoch::max);
                Choice::by_folders(&old, holders, &self.listed)
            } else {
                self.plan.missing.push(format!("{name}-{partition_id}"));
                if old.replicas.is_empty() {
                    old.replicas = &for_gaps;
                    self.gaps += 1;
                }
                Choice::by_metadata(&old, &self.listed)
            };
            let choice = choice
                .filter(|_| self.gaps <= MAX_GAPS)
                .ok_or_else(invalid)?;
            self.write_partition(self.record(key, &old, choice))?;
        }
        Ok(())
    }

    /// Returns a partition with the old epochs. Its reassignment has ended, and has deleted no replica.
    fn record(
        &self,
        key: TopicIdPartition,
        old: &Partition,
        Choice { replicas, leader }: Choice,
    ) -> PartitionRecord {
        let (replicas, directories) = replicas.into_iter().unzip();
        let may_run = old.leader == Some(leader) && !self.listed.contains(&leader);
        PartitionRecord {
            topic_id: key.topic_id,
            partition_id: key.partition_id,
            replicas,
            directories: if self.version.is_directory_assignment_supported() {
                directories
            } else {
                Vec::new()
            },
            isr: vec![leader],
            leader: if may_run { leader } else { NodeId::NONE },
            leader_epoch: old.leader_epoch,
            partition_epoch: old.partition_epoch,
            ..Default::default()
        }
    }

    fn write_partition(&mut self, mut record: PartitionRecord) -> Result<(), RestoreError> {
        for epoch in [&mut record.leader_epoch.0, &mut record.partition_epoch] {
            *epoch = epoch
                .checked_add(self.skipped_epochs)
                .ok_or(RestoreError::EpochsExhausted)?;
        }
        self.write(record.into());
        Ok(())
    }

    fn write(&mut self, record: MetadataRecord) {
        let version = self.state.record_version(&record);
        self.plan.records.push((record, version));
    }
}
