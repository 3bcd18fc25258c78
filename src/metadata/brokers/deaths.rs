//! The processes that the active controller has [found dead](super::processes) before their session has ended.

use std::sync::Arc;

use imbl::OrdMap;
use kraftd_base::time::Time;
use kraftd_protocol::NodeId;

use super::Session;

/// A clone takes constant time.
#[derive(Clone, Debug, Default)]
pub struct Deaths(OrdMap<Session, Death>);

/// What has come of the proof that a process is dead.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Death {
    /// The broker is not fenced yet, for this reason.
    Doubted(Doubt),
    /// The broker was fenced early. Kafka would have fenced it at `session_end`.
    Fenced { session_end: Time },
    /// The broker was fenced early, and has shown a sign of life since.
    Mistaken { session_end: Time },
}

/// Why a broker that seems dead is not fenced.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Doubt {
    #[error("this controller is still changing the partitions of a broker")]
    Busy,
    #[error("this controller has not heard from a majority of the voters for a second")]
    NoMajority,
    #[error("this controller was paused within the last session timeout")]
    Paused,
    #[error("this controller does not hear from broker {0} either")]
    NotAlone(NodeId),
    #[error("one replica of topic {0} would then acknowledge messages alone")]
    LoneReplica(Arc<str>),
    /// This is checked last, so none of the other reasons applies.
    #[error("more than a third of the brokers would be fenced early")]
    TooMany,
}

impl Deaths {
    pub fn get(&self, session: Session) -> Option<&Death> {
        self.0.get(&session)
    }

    /// Returns the previous entry.
    pub fn set(&mut self, session: Session, death: Death) -> Option<Death> {
        self.0.insert(session, death)
    }

    /// Whether the process was found dead, and has shown no sign of life since.
    pub fn is_dead(&self, session: Session) -> bool {
        matches!(
            self.get(session),
            Some(Death::Doubted(_) | Death::Fenced { .. })
        )
    }

    /// Records a sign of life. Returns the death that it refutes.
    pub fn on_life(&mut self, session: Session) -> Option<Death> {
        match *self.get(session)? {
            Death::Doubted(_) => self.0.remove(&session),
            Death::Fenced { session_end } => self.set(session, Death::Mistaken { session_end }),
            Death::Mistaken { .. } => None,
        }
    }

    /// Returns the brokers that were fenced early, and that Kafka would not have fenced yet. An id may repeat.
    pub(crate) fn fenced_early(&self) -> impl Iterator<Item = NodeId> {
        let fenced = self.0.iter().filter(|(_, it)| it.session_end().is_some());
        fenced.map(|((id, _), _)| *id)
    }

    /// Forgets and returns one broker that was fenced early, if Kafka would have fenced it by now.
    pub(super) fn take_due(&mut self, now: Time) -> Option<NodeId> {
        let is_due = |death: &Death| death.session_end().is_some_and(|end| end <= now);
        let (&session, _) = self.0.iter().find(|(_, death)| is_due(death))?;
        self.0.remove(&session);
        Some(session.0)
    }

    /// Forgets a death that has had no effect.
    pub(crate) fn on_session_end(&mut self, session: Session) {
        if let Some(Death::Doubted(_)) = self.get(session) {
            self.0.remove(&session);
        }
    }
}

impl Death {
    fn session_end(&self) -> Option<Time> {
        match *self {
            Death::Doubted(_) => None,
            Death::Fenced { session_end } | Death::Mistaken { session_end } => Some(session_end),
        }
    }
}
