//! A broker is fenced, is unfenced, or begins to shut down. This may change a third of all partitions, so the records are
//! made one at a time, while the controller writes them.

use super::broker_events::{BrokerEvent, Movement};
use crate::{
    metadata::{Options, State, brokers::sessions::Sessions, topics::TopicIdPartition},
    protocol::{NodeId, Offset, records::MetadataRecord},
};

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

/// A change of a broker's state, whose records are still to be made.
#[derive(Clone, Debug)]
pub struct Transition {
    /// The state before these records.
    pub(crate) state: State,
    pub(crate) id: NodeId,
    pub(crate) target: Target,
}

impl Transition {
    /// Returns the records. A broker leads only while its registration says that it may: the registration changes after the
    /// partitions if the broker is fenced, and before them otherwise.
    pub fn records<'a>(&'a self, options: &'a Options) -> impl Iterator<Item = MetadataRecord> {
        let Transition { state, id, target } = self;
        let (id, topics) = (*id, &state.topics);
        let event = BrokerEvent { state, options, id };
        let (before, context, after) = match target {
            Target::Fenced => {
                let fence = event.registration_change(|change| change.fenced = FENCE);
                (None, "handleBrokerFenced".to_owned(), fence)
            }
            Target::Unfenced => {
                let unfence = event.registration_change(|change| change.fenced = UNFENCE);
                (unfence, "handleBrokerUnfenced".to_owned(), None)
            }
            Target::ControlledShutdown => {
                let begin = event.registration_change(|change| {
                    change.in_controlled_shutdown = IN_CONTROLLED_SHUTDOWN;
                });
                let has_begun = state
                    .brokers
                    .get(id)
                    .is_some_and(|it| it.in_controlled_shutdown);
                (
                    begin.filter(|_| !has_begun),
                    format!("enterControlledShutdown[{id}]"),
                    None,
                )
            }
        };
        let (movement, partitions): (_, Box<dyn Iterator<Item = TopicIdPartition>>) = match target {
            Target::Unfenced => (Movement::joining(id), Box::new(topics.without_leader())),
            Target::Fenced | Target::ControlledShutdown => {
                (Movement::leaving(id), Box::new(topics.with_isr_member(id)))
            }
        };
        let moves = event.moves(context, movement, partitions);
        before.into_iter().chain(moves).chain(after)
    }

    /// Must be called when the records have their offsets, which end at `end`.
    pub fn on_written(&self, sessions: &mut Sessions, end: Offset) {
        if self.target == Target::ControlledShutdown {
            sessions.on_controlled_shutdown(self.id, end.plus(-1));
        }
    }
}
