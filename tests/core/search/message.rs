//! Messages between voters, and the processes that wait for responses.

use std::{
    fmt,
    hash::{DefaultHasher, Hash, Hasher},
};

use kraftd::{
    protocol::{
        NodeId,
        api::{Request, Response},
    },
    raft::{Peer, RequestId, SendError},
};

/// A process that waits for a response, and the request that it has sent.
#[derive(Clone, Copy)]
pub struct Asker {
    pub id: NodeId,
    /// Counts the node's processes.
    pub life: u32,
    pub request: RequestId,
    pub version: i16,
    /// The voter that it means to ask. A wrong name may lead to another one.
    pub called: NodeId,
    /// What it calls that voter, which may be one of its bootstrap servers.
    pub peer: Peer,
}

pub struct Message {
    pub to: NodeId,
    pub asker: Asker,
    pub content: Content,
    /// Hash of the fields above, without the numbers of the request and the process.
    pub hash: u64,
}

pub enum Content {
    Request(Request),
    Answer(Result<Response, SendError>),
    /// The leader that the receiver follows has closed its connection.
    Closed,
}

impl Message {
    pub fn new(to: NodeId, asker: Asker, content: Content) -> Message {
        let mut hasher = DefaultHasher::new();
        (to, asker.id, asker.peer, asker.request.purpose).hash(&mut hasher);
        match &content {
            Content::Request(request) => format!("{request:?}").hash(&mut hasher),
            Content::Answer(outcome) => format!("{outcome:?}").hash(&mut hasher),
            Content::Closed => {}
        }
        Message {
            to,
            asker,
            content,
            hash: hasher.finish(),
        }
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let (asker, asked) = (self.asker.id, self.asker.called);
        match &self.content {
            Content::Request(it) => write!(f, "{asker} -> {asked} {} request", it.api_key().name()),
            Content::Answer(Ok(it)) => {
                write!(f, "{asked} -> {asker} {} response", it.api_key().name())
            }
            Content::Answer(Err(error)) => write!(f, "{asked} gives {asker} no answer: {error:?}"),
            Content::Closed => write!(f, "{asked} closes its connection to {asker}"),
        }
    }
}
