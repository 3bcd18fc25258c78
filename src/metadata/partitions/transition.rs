//! The records that follow from an event of one broker, such as its fencing or the failure of a disk. An event may
//! change a third of all partitions, so the records are made in steps. [`broker_events`](super::broker_events) says
//! which parts each event has.

use std::{collections::VecDeque, mem};

use kraftd_protocol::{NodeId, Offset, records::MetadataRecord};

use super::{
    edits::{Edit, log_changed},
    notes::Notes,
    partition_change::Changes,
};
use crate::{
    LeaderState, MAX_RECORDS_PER_USER_OP, Options, State,
    brokers::{deaths::Deaths, fencing::FencingCause},
    topics::{Mark, TopicIdPartition},
};

/// Partitions per step. Their records and the change of the registration fit into one batch.
pub const PARTITIONS_PER_STEP: usize = MAX_RECORDS_PER_USER_OP - 1;

/// The records of an event that are still to be made. No other operation may change brokers, topics or settings until
/// it is finished.
#[derive(Clone, Debug)]
pub struct Transition {
    /// The state by which the partitions are judged.
    pub(super) state: State,
    pub(super) id: NodeId,
    pub(super) notes: Notes,
    deaths: Deaths,
    parts: VecDeque<Part>,
    /// Where the next step begins, if the first part is an edit.
    next: TopicIdPartition,
    /// The state after the records so far. Only a [`Part::Reread`] needs it.
    latest: Option<State>,
    /// How many partitions have changed since the last log line.
    changed: usize,
    /// Why this transition fences the broker, if it does.
    pub(super) fenced_for: Option<FencingCause>,
    /// How many partitions a controlled shutdown has changed, once their records are made.
    changed_by_shutdown: Option<usize>,
}

/// One part of a transition.
#[derive(Clone, Debug)]
pub(super) enum Part {
    Write(MetadataRecord),
    /// Changes the partitions with a mark.
    Edit(Mark, Edit),
    /// Later parts judge by the state after all records so far.
    Reread,
    /// The broker's controlled shutdown begins with the records so far.
    BeginShutdown,
    /// Logs how many partitions have changed. See [`log_changed`].
    Log(String),
    /// Logs as [`Part::Log`] does, and then logs the same number between the two other texts, also if it is zero.
    LogTwice(String, (String, String)),
}

impl Transition {
    /// Returns a transition without parts.
    pub(crate) fn new(state: State, leader: &LeaderState, id: NodeId) -> Transition {
        Transition {
            state,
            id,
            notes: leader.notes.clone(),
            deaths: leader.deaths.clone(),
            parts: VecDeque::new(),
            next: TopicIdPartition::default(),
            latest: None,
            changed: 0,
            fenced_for: None,
            changed_by_shutdown: None,
        }
    }

    /// Appends parts.
    pub(super) fn then(&mut self, parts: impl IntoIterator<Item = Part>) {
        for part in parts {
            if let Part::Reread = part {
                if self.parts.is_empty() {
                    continue;
                }
                self.latest = Some(self.state.clone());
            }
            self.parts.push_back(part);
        }
    }

    pub(crate) fn then_write(&mut self, record: MetadataRecord) {
        self.then([Part::Write(record)]);
    }

    /// Calls `write` with the next records. It examines at most [`Options::partitions_per_step`] partitions.
    pub fn step<E>(
        &mut self,
        options: &Options,
        mut write: impl FnMut(&MetadataRecord) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut room = options.partitions_per_step;
        while let Some(part) = self.parts.pop_front() {
            let latest = &mut self.latest;
            let mut write = |record: &MetadataRecord| {
                latest.iter_mut().for_each(|state| state.advance(record));
                write(record)
            };
            match part {
                Part::Write(record) => write(&record)?,
                Part::Edit(mark, edit) => {
                    let changes = Changes::with(&self.state, options, &self.notes, &self.deaths);
                    let first = mem::take(&mut self.next);
                    let mut marked = self.state.topics.marked_from(mark, first);
                    let partitions = marked.by_ref().take(room).inspect(|_| room -= 1);
                    edit.apply(&changes, self.id, partitions, |record| {
                        self.changed += 1;
                        write(record)
                    })?;
                    if let Some((next, _)) = marked.next() {
                        self.next = next;
                        self.parts.push_front(Part::Edit(mark, edit));
                        break;
                    }
                }
                Part::Reread => self.reread(),
                Part::BeginShutdown => self.changed_by_shutdown = Some(self.changed),
                Part::Log(context) => log_changed(&context, mem::take(&mut self.changed)),
                Part::LogTwice(context, (before, after)) => {
                    let changed = mem::take(&mut self.changed);
                    log_changed(&context, changed);
                    tracing::info!("{before}{changed}{after}");
                }
            }
        }
        Ok(())
    }

    fn reread(&mut self) {
        let latest = self.latest.take();
        self.state = latest.expect("a transition that rereads has the latest state");
        let rereads_again = self.parts.iter().any(|it| matches!(it, Part::Reread));
        self.latest = rereads_again.then(|| self.state.clone());
    }

    pub fn is_finished(&self) -> bool {
        self.parts.is_empty()
    }

    /// Returns the broker that this transition has fenced, and why.
    pub fn fencing(&self) -> Option<(NodeId, FencingCause)> {
        self.fenced_for.map(|cause| (self.id, cause))
    }

    /// Must be called when the records of the last step have their offsets, which end at `end`.
    pub fn on_written(&self, leader: &mut LeaderState, end: Offset) {
        if let Some(changed) = self.changed_by_shutdown {
            leader
                .progress
                .on_controlled_shutdown(self.id, end.plus(-1), changed);
        }
    }
}
