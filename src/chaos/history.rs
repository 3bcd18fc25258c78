//! What happened in a run: the requests of the clients with their responses, the faults, and the changes of leaders.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

use super::fault::Kind;
use crate::{
    console::complain,
    protocol::{NodeId, Uuid},
};

/// The name under which the leader of the quorum appears.
pub const QUORUM: &str = "active controller";

/// A line of `history.jsonl`. Times are microseconds since the run began.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub enum Event {
    Metadata(Operation),
    /// The producer has sent a message.
    Send(Sent),
    /// The consumer group has read a message.
    Read(Message),
    /// A message is in its partition at the end of the run.
    Kept(Message),
    /// The group has committed an offset.
    Commit(GroupOffset),
    /// The group has asked for its committed offset.
    Lookup(GroupOffset),
    Fault(Injected),
    Leader(LeaderChange),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Outcome {
    Done,
    /// It changed nothing, because the object existed already or did not exist.
    Refused,
    /// It changed nothing, and the response says nothing about the object.
    Failed,
    /// It may have taken effect, may still do so, or never will.
    Unknown,
}

/// When a request was sent, and how it ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Call {
    pub start_us: u64,
    pub end_us: u64,
    pub outcome: Outcome,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    /// On registers.
    Write,
    Read,
    /// On members of a set.
    Create,
    Delete,
    /// On a counter.
    Allocate,
}

/// A request to the active controller.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Operation {
    pub client: usize,
    pub object: String,
    /// The period in which the name of the object is used.
    pub era: u64,
    pub action: Action,
    /// The value written or read, or the first of the allocated ids.
    pub value: Option<i64>,
    /// The id of the topic created or deleted.
    #[serde(skip)]
    pub topic_id: Option<Uuid>,
    #[serde(flatten)]
    pub call: Call,
}

/// Values rise in the order in which they are sent.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sent {
    pub partition: usize,
    pub value: i64,
    /// The offset in the acknowledgement.
    pub offset: Option<i64>,
    #[serde(flatten)]
    pub call: Call,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Message {
    pub partition: usize,
    pub offset: i64,
    pub value: i64,
    pub at_us: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GroupOffset {
    pub partition: usize,
    pub offset: i64,
    #[serde(flatten)]
    pub call: Call,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Injected {
    pub fault: Kind,
    pub nodes: Vec<NodeId>,
    /// The nodes in words.
    pub description: String,
    pub start_us: u64,
    pub end_us: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LeaderChange {
    /// A partition, or [`QUORUM`].
    pub of: String,
    pub leader: Option<NodeId>,
    pub at_us: u64,
}

impl Call {
    /// Whether the response told the client what it wanted to know.
    pub fn is_served(&self) -> bool {
        matches!(self.outcome, Outcome::Done | Outcome::Refused)
    }
}

/// The events of all threads, measured by one clock.
pub struct History {
    /// The monotonic clock at the beginning. Java's `System.nanoTime` reads the same one.
    pub origin: Duration,
    events: Mutex<Vec<Event>>,
}

impl History {
    pub(super) fn begin() -> History {
        History {
            origin: monotonic(),
            events: Mutex::default(),
        }
    }

    pub(super) fn now_us(&self) -> u64 {
        (monotonic() - self.origin).as_micros() as u64
    }

    pub(super) fn push(&self, event: Event) {
        self.events().push(event);
    }

    pub(super) fn events(&self) -> MutexGuard<'_, Vec<Event>> {
        self.events.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Prints a line of progress.
    pub(super) fn tell(&self, text: &str) {
        complain!("[{:>6.1} s] {text}", seconds(self.now_us()));
    }
}

pub(super) fn seconds(microseconds: u64) -> f64 {
    microseconds as f64 / 1e6
}

fn monotonic() -> Duration {
    let now = clock_gettime(ClockId::Monotonic);
    Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
}
