//! The connections that wait for a response. Any thread that completes a response sends it from here.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};

use bytes::Bytes;
use kraftd_controller::ReadJob;
use kraftd_protocol::api::Response;
use kraftd_raft::Token;
use tokio::sync::oneshot;

use super::{
    connection::in_flight::{InFlightBytes, Permit},
    input::Answer,
};

#[derive(Default)]
pub(crate) struct Replies {
    waiting: Mutex<BTreeMap<Token, Waiting>>,
    in_flight: InFlightBytes,
}

struct Waiting {
    reply: oneshot::Sender<Answer>,
    permit: Option<Permit>,
}

impl Replies {
    pub(super) fn new(in_flight: InFlightBytes) -> Replies {
        let waiting = Mutex::default();
        Replies { waiting, in_flight }
    }

    pub(super) fn add(&self, token: Token, reply: oneshot::Sender<Answer>) {
        let permit = None;
        self.lock().insert(token, Waiting { reply, permit });
    }

    /// Reserves memory for a response with up to `max_bytes` of the log or of a snapshot. Returns how many it may
    /// have.
    pub(super) fn reserve(&self, token: Token, max_bytes: usize) -> usize {
        let permit = self.in_flight.for_records(max_bytes);
        let max_bytes = permit.max_bytes();
        if let Some(waiting) = self.lock().get_mut(&token) {
            waiting.permit = Some(permit);
        }
        max_bytes
    }

    /// Returns whether the client still waits for this response. If not, forgets it.
    pub(super) fn is_awaited(&self, token: Token) -> bool {
        let mut all = self.lock();
        let is_awaited = all
            .get(&token)
            .is_some_and(|waiting| !waiting.reply.is_closed());
        if !is_awaited {
            all.remove(&token);
        }
        is_awaited
    }

    pub(super) fn send(&self, token: Token, response: Response) {
        let waiting = self.lock().remove(&token);
        let Some(Waiting { reply, mut permit }) = waiting else {
            return;
        };
        if let Some(permit) = &mut permit {
            permit.set_actual_size(read_bytes(&response));
        }
        // The client may have disconnected.
        let _gone = reply.send(Answer::Ready(response, permit));
    }

    /// Passes a large read to the connection that waits for it.
    pub(super) fn send_read(&self, job: Box<ReadJob>) {
        let Some(waiting) = self.lock().remove(&job.token()) else {
            return;
        };
        let _gone = waiting.reply.send(Answer::Read(job));
    }

    /// Closes the connections that still wait for a response.
    pub(super) fn clear(&self) {
        self.lock().clear();
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Token, Waiting>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the size of what a response contains of the log or of a snapshot.
pub(crate) fn read_bytes(response: &Response) -> usize {
    match response {
        Response::Fetch(fetch) => {
            let topics = fetch.responses.iter();
            let partitions = topics.flat_map(|topic| &topic.partitions);
            let records = partitions.filter_map(|partition| partition.records.as_ref());
            records.map(Bytes::len).sum()
        }
        Response::FetchSnapshot(fetch) => {
            let topics = fetch.topics.iter();
            let partitions = topics.flat_map(|topic| &topic.partitions);
            partitions
                .map(|partition| partition.unaligned_records.len())
                .sum()
        }
        _ => 0,
    }
}
