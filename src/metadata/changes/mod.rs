//! Puts records into words, for `kraftd history` and for the log of administrative changes.
//!
//! A [`Narrator`] follows a replay, because a record does not say what it replaces. It leaves out records that change
//! nothing, and what happens all the time: changes of ISRs, clean elections and producer ids. It never shows a secret,
//! and escapes the text of users.

mod access;
mod brokers;
mod partitions;
mod settings;

use std::{collections::VecDeque, mem, ops::Range};

use kraftd_base::words::{escaped, listed};
use kraftd_protocol::{
    Epoch, NodeId, Offset, OffsetAndEpoch, control_records::ControlRecord,
    record_batch::RecordBatch, records::MetadataRecord,
};
use kraftd_security::Sender;
use serde::{Deserialize, Serialize};

use self::partitions::PartitionEvents;
pub use self::settings::Setting;
use super::{
    ReplayHook, State,
    moves::{operator_requests, stored_plan},
};

/// One change. Scripts read its JSON, and controllers store it, so the serialized names must not change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Change {
    #[serde(flatten)]
    pub origin: Origin,
    #[serde(flatten)]
    pub what: What,
}

/// Where and when a change was written to the log, and for which client.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Origin {
    /// Milliseconds since 1970.
    pub time_ms: i64,
    /// The offset of its first record.
    pub offset: Offset,
    pub epoch: Epoch,
    /// The log does not have the author. Only the controller that has served the request knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<Author>,
}

/// What has changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct What {
    pub kind: Kind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub brokers: Vec<NodeId>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub setting: Option<Setting>,
    /// The change in words, on one line.
    pub text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Kind {
    TopicCreated,
    TopicDeleted,
    PartitionsAdded,
    LeaderLost,
    LeaderRegained,
    LeaderElected,
    UncleanElection,
    ReassignmentBegun,
    ReplicasChanged,
    Setting,
    Acl,
    Quota,
    Credential,
    Feature,
    Broker,
    Controller,
    /// The history lacks changes before this point.
    Gap,
}

/// The client that has asked for a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Author {
    pub user: String,
    pub address: String,
    /// The first offset that its request has written. It tells two requests of one client apart.
    #[serde(skip)]
    pub request: Offset,
}

impl Author {
    pub fn of(sender: &Sender, request: Offset) -> Author {
        let user = sender.principal.as_ref();
        Author {
            user: user.map_or("an unknown user".to_owned(), ToString::to_string),
            address: sender.host.to_string(),
            request,
        }
    }
}

impl std::fmt::Display for Author {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} from {}", escaped(&self.user), self.address)
    }
}

/// The records that the active controller of an epoch has written for a client. They may never be committed.
#[derive(Clone, Debug)]
pub struct Authorship {
    pub epoch: Epoch,
    pub offsets: Range<Offset>,
    pub author: Author,
}

impl Origin {
    pub fn position(&self) -> OffsetAndEpoch {
        OffsetAndEpoch {
            epoch: self.epoch,
            offset: self.offset,
        }
    }
}

impl What {
    pub fn new(kind: Kind, text: String) -> What {
        What {
            kind,
            topic: None,
            brokers: Vec::new(),
            setting: None,
            text,
        }
    }
}

/// Collects the changes of the records that are replayed.
#[derive(Default)]
pub struct Narrator {
    /// Oldest first.
    authorships: VecDeque<Authorship>,
    /// The author of the last record.
    author: Option<Author>,
    partitions: PartitionEvents,
    changes: Vec<Change>,
    /// The changes in `changes` from this index on belong to an open transaction.
    transaction: Option<usize>,
}

impl Narrator {
    /// Names the authors of records that will be replayed.
    pub fn expect(&mut self, authorships: Vec<Authorship>) {
        self.authorships.extend(authorships);
    }

    /// Returns the changes since the last call, oldest first. Those of an open transaction come when it has ended.
    pub fn take(&mut self) -> Vec<Change> {
        let end = self.transaction.as_mut().map(mem::take);
        let end = end.unwrap_or(self.changes.len());
        let mut changes: Vec<Change> = self.changes.drain(..end).collect();
        changes.sort_by_key(|change| change.origin.offset);
        changes
    }

    /// Forgets the open transaction. Must be called if it is aborted, or if the replay skips its end.
    pub fn abort(&mut self) {
        self.partitions = PartitionEvents::default();
        let begin = self.transaction.take().unwrap_or(self.changes.len());
        // A change of the active controller is no part of the transaction that it interrupts.
        let aborted = self.changes.split_off(begin).into_iter();
        self.changes
            .extend(aborted.filter(|it| it.what.kind == Kind::Controller));
    }

    fn author_at(&mut self, epoch: Epoch, offset: Offset) -> Option<&Author> {
        let is_past = |it: &Authorship| (it.epoch, it.offsets.end) <= (epoch, offset);
        while self.authorships.front().is_some_and(is_past) {
            self.authorships.pop_front();
        }
        let next = self.authorships.front()?;
        (next.epoch == epoch && next.offsets.contains(&offset)).then_some(&next.author)
    }

    fn sum_up(&mut self, state: &State) {
        self.changes.extend(self.partitions.take(state));
    }

    fn add(&mut self, batch: &RecordBatch, offset: Offset, what: What) {
        let origin = origin(batch, offset, &self.author);
        self.changes.push(Change { origin, what });
    }
}

fn origin(batch: &RecordBatch, offset: Offset, author: &Option<Author>) -> Origin {
    Origin {
        time_ms: batch.timestamp_ms(),
        offset,
        epoch: batch.epoch(),
        author: author.clone(),
    }
}

impl ReplayHook for Narrator {
    fn before(&mut self, state: &State, batch: &RecordBatch, at: Offset, record: &MetadataRecord) {
        use MetadataRecord::*;
        let last = self.author.take();
        self.author = match self.author_at(batch.epoch(), at) {
            author if author == last.as_ref() => last,
            author => {
                let author = author.cloned();
                self.sum_up(state);
                author
            }
        };
        let origin = || origin(batch, at, &self.author);
        let what = match record {
            Topic(record) => return self.partitions.topic(record, origin()),
            Partition(record) => return self.partitions.partition(state, record, origin),
            PartitionChange(record) => {
                let is_requested = self.author.is_some();
                return self.partitions.change(state, record, is_requested, origin);
            }
            RemoveTopic(record) => {
                self.sum_up(state);
                partitions::deleted(state, record)
            }
            Config(record) if self.partitions.creates(state, record) => None,
            Config(record)
                if self.author.is_none() && operator_requests::is_of_mover(state, record) =>
            {
                None
            }
            Config(record) if stored_plan::is_key(&record.name) => {
                stored_plan::describe(record).map(|text| What::new(Kind::Setting, text))
            }
            Config(record) => settings::changed(state, record),
            FeatureLevel(record) => settings::feature(state, record),
            RegisterBroker(record) => brokers::registered(state, record),
            UnregisterBroker(record) => Some(brokers::unregistered(record.broker_id)),
            BrokerRegistrationChange(record) => brokers::changed(state, record),
            FenceBroker(record) => Some(brokers::fenced(state, record.id)),
            UnfenceBroker(record) => Some(brokers::unfenced(record.id)),
            UnregisterController(record) => {
                let text = format!("controller {} was unregistered", record.controller_id);
                Some(What::new(Kind::Controller, text))
            }
            AccessControlEntry(record) => Some(access::acl_added(record)),
            RemoveAccessControlEntry(record) => access::acl_removed(state, record),
            ClientQuota(record) => access::quota(state, record),
            UserScramCredential(record) => access::password_set(state, record),
            RemoveUserScramCredential(record) => Some(access::password_removed(record)),
            DelegationToken(record) => access::token_set(state, record),
            RemoveDelegationToken(record) => access::token_removed(state, record),
            BeginTransaction(_) => {
                self.sum_up(state);
                return self.transaction = Some(self.changes.len());
            }
            EndTransaction(_) => return self.transaction = None,
            AbortTransaction(_) => return self.abort(),
            RegisterController(_) | ProducerIds(_) | ClearElr(_) => None,
            NoOp(_) | ZkMigrationState(_) => None,
        };
        if let Some(what) = what {
            self.add(batch, at, what);
        }
    }

    fn after(&mut self, state: &State, batch: &RecordBatch) {
        if state.transaction().is_none() {
            self.sum_up(state);
        }
        if !batch.is_control() {
            return;
        }
        self.author = None;
        let records = batch.control_records().unwrap_or_default();
        for (index, record) in (0..).zip(records) {
            if let Some(text) = control_text(&record) {
                let offset = batch.base_offset().plus(index);
                self.add(batch, offset, What::new(Kind::Controller, text));
            }
        }
    }
}

fn control_text(record: &ControlRecord) -> Option<String> {
    match record {
        ControlRecord::LeaderChange(record) => {
            Some(format!("controller {} became active", record.leader_id))
        }
        ControlRecord::KRaftVoters(record) => {
            let voters = record.voters.iter().map(|voter| voter.voter_id);
            Some(format!("the voters are now {}", listed(voters)))
        }
        ControlRecord::KRaftVersion(_)
        | ControlRecord::SnapshotHeader(_)
        | ControlRecord::SnapshotFooter(_) => None,
    }
}

/// Says how a value has changed, or returns `None` if it has not.
fn difference(old: Option<String>, new: Option<String>) -> Option<String> {
    Some(match (old, new) {
        (None, None) => return None,
        (Some(old), Some(new)) if old == new => return None,
        (None, Some(new)) => format!("was set to {new}"),
        (Some(old), None) => format!("was removed (it was {old})"),
        (Some(old), Some(new)) => format!("was changed from {old} to {new}"),
    })
}
