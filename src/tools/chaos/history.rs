//! What happened in a run: the requests of the clients with their responses, the faults, and the changes of leaders.

use std::{
    fs::File,
    io::Write,
    path::Path,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use kraftd_node::console::complain;
use kraftd_protocol::{NodeId, Uuid};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

use super::fault::Kind;

pub const FILE: &str = "history.jsonl";
/// The name under which the leader of the quorum appears.
pub const QUORUM: &str = "active controller";

/// A line of `history.jsonl`. Times are microseconds since the run began.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub enum Event {
    Metadata(Operation),
    /// A producer has sent a message.
    Send(Sent),
    Transaction(Transaction),
    /// A member of the group has got a partition.
    Assign {
        client: usize,
        partition: usize,
        at_us: u64,
    },
    /// The consumer group has read a message.
    Read(Message),
    /// A message is in its partition at the end of the run.
    Kept(Message),
    /// The group has committed an offset.
    Commit(GroupOffset),
    /// The group has asked for its committed offset.
    Lookup(GroupOffset),
    /// A fault has begun.
    Begin(Injected),
    /// A fault has ended.
    Fault(Injected),
    /// A node is in sync again after its fault.
    Synced {
        node: NodeId,
        at_us: u64,
    },
    Leader(LeaderChange),
}

impl Event {
    pub fn fault(&self) -> Option<&Injected> {
        match self {
            Event::Fault(it) => Some(it),
            _ => None,
        }
    }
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
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic_id: Option<Uuid>,
    #[serde(flatten)]
    pub call: Call,
}

/// The values of a producer rise in the order in which it sends them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sent {
    /// A client has one message in flight. A producer serves several clients.
    #[serde(default)]
    pub client: usize,
    #[serde(default)]
    pub producer: usize,
    pub partition: usize,
    pub value: i64,
    /// The offset in the acknowledgement.
    pub offset: Option<i64>,
    #[serde(flatten)]
    pub call: Call,
}

/// It is committed if it is done, and aborted if it has failed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Transaction {
    pub client: usize,
    pub messages: Vec<Written>,
    #[serde(flatten)]
    pub call: Call,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Written {
    pub partition: usize,
    pub value: i64,
    pub offset: Option<i64>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Message {
    #[serde(default)]
    pub client: usize,
    pub partition: usize,
    pub offset: i64,
    pub value: i64,
    /// When its poll began, and when it returned.
    pub start_us: Option<u64>,
    pub at_us: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GroupOffset {
    #[serde(default)]
    pub client: usize,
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
    /// Gets each event at once, so that the history outlasts a run that is killed.
    file: Option<File>,
}

impl History {
    pub(super) fn begin(dir: &Path) -> History {
        History {
            origin: monotonic(),
            events: Mutex::default(),
            file: File::options().append(true).open(dir.join(FILE)).ok(),
        }
    }

    pub(super) fn now_us(&self) -> u64 {
        (monotonic() - self.origin).as_micros() as u64
    }

    pub(super) fn push(&self, event: Event) {
        if let (Some(mut file), Ok(line)) = (self.file.as_ref(), serde_json::to_string(&event)) {
            let _reported_at_the_end = file.write_all((line + "\n").as_bytes());
        }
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
