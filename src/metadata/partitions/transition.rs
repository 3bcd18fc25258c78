//! A broker is fenced, is unfenced, or begins to shut down. This may change a third of all partitions, so the records are
//! made in steps.

use super::broker_events::{BrokerEvent, Movement, log_changes};
use crate::{
    metadata::{
        MAX_RECORDS_PER_USER_OP, Options, State,
        brokers::sessions::Sessions,
        topics::{Mark, TopicIdPartition},
    },
    protocol::{NodeId, Offset, records::MetadataRecord},
};

/// Partitions per step. Their records and the change of the registration fit into one batch.
pub const PARTITIONS_PER_STEP: usize = MAX_RECORDS_PER_USER_OP - 1;

/// Values of `fenced` in a BrokerRegistrationChange record.
const FENCE: i8 = 1;
pub(crate) const UNFENCE: i8 = -1;
const IN_CONTROLLED_SHUTDOWN: i8 = 1;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// The broker leaves all ISRs. Also used when it stops.
    Fenced,
    /// The broker leads partitions that have no leader.
    Unfenced,
    /// The broker leaves all ISRs, but is not fenced yet.
    ControlledShutdown,
}

/// A change of a broker's state, whose records are still to be made. No other operation may change brokers, topics or
/// settings until it is finished.
#[derive(Clone, Debug)]
pub struct Transition {
    /// The state before the first step.
    state: State,
    id: NodeId,
    target: Target,
    next: Next,
    /// The number of partitions that have changed so far.
    changed: usize,
}

/// Where the next step begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    Start,
    Partition(TopicIdPartition),
    Finished,
}

impl Transition {
    pub(crate) fn new(state: State, id: NodeId, target: Target) -> Transition {
        Transition {
            state,
            id,
            target,
            next: Next::Start,
            changed: 0,
        }
    }

    /// Calls `write` with each record for the next [`Options::partitions_per_step`] partitions. A broker leads only while its
    /// registration says that it may: the registration changes after the partitions if the broker is fenced, and before
    /// them otherwise.
    pub fn step<E>(
        &mut self,
        options: &Options,
        mut write: impl FnMut(&MetadataRecord) -> Result<(), E>,
    ) -> Result<(), E> {
        let first = match self.next {
            Next::Start => TopicIdPartition::default(),
            Next::Partition(first) => first,
            Next::Finished => unreachable!("a finished transition has no step"),
        };
        let (state, id) = (&self.state, self.id);
        let event = BrokerEvent { state, options, id };
        let (movement, before, after) = match self.target {
            Target::Fenced => {
                let fence = event.registration_change(|change| change.fenced = FENCE);
                (Movement::leaving(id), None, fence)
            }
            Target::Unfenced => {
                let unfence = event.registration_change(|change| change.fenced = UNFENCE);
                (Movement::joining(id), unfence, None)
            }
            Target::ControlledShutdown => {
                let begin = event.registration_change(|change| {
                    change.in_controlled_shutdown = IN_CONTROLLED_SHUTDOWN;
                });
                let broker = state.brokers.get(id);
                let has_begun = broker.is_some_and(|it| it.in_controlled_shutdown);
                (Movement::leaving(id), begin.filter(|_| !has_begun), None)
            }
        };
        if let Some(record) = before.filter(|_| self.next == Next::Start) {
            write(&record)?;
        }
        let mark = match self.target {
            Target::Unfenced => Mark::Leaderless,
            Target::Fenced | Target::ControlledShutdown => Mark::InIsr(id),
        };
        let mut remaining = state.topics.marked_from(mark, first);
        let partitions = remaining.by_ref().take(options.partitions_per_step);
        self.changed += event.write_changes(movement, partitions, &mut write)?;
        self.next = match remaining.next() {
            Some((key, _)) => Next::Partition(key),
            None => Next::Finished,
        };
        match &after {
            Some(record) if self.is_finished() => write(record),
            _ => Ok(()),
        }
    }

    pub fn is_finished(&self) -> bool {
        self.next == Next::Finished
    }

    /// Must be called when the records of the last step have their offsets, which end at `end`.
    pub fn on_written(&self, sessions: &mut Sessions, end: Offset) {
        let context = match self.target {
            Target::Fenced => "handleBrokerFenced".to_owned(),
            Target::Unfenced => "handleBrokerUnfenced".to_owned(),
            Target::ControlledShutdown => {
                sessions.on_controlled_shutdown(self.id, end.plus(-1));
                format!("enterControlledShutdown[{}]", self.id)
            }
        };
        log_changes(context, self.changed);
    }
}
