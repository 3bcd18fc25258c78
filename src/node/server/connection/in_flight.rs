//! The one budget for the memory of requests and responses. A message stays in memory until its transfer has ended,
//! and many clients may send or read slowly, or not at all. When the budget is used up:
//!
//! - a response with parts of the log or of a snapshot gets smaller
//! - a large request or a large read waits
//! - a connection whose transfer has stalled is closed (see [`super::transfer`]).

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::SeqCst},
};

use tokio::sync::Notify;

/// The budget, unless `queued.max.request.bytes` is set.
const DEFAULT_BYTES: usize = 64 << 20;
/// A response with records may have this much even if the budget is used up, so that every replica makes progress.
const LEAST_BYTES: usize = 64 << 10;

/// The bytes in flight from and to all clients.
#[derive(Clone, Debug)]
pub(crate) struct InFlightBytes(Arc<Budget>);

#[derive(Debug)]
struct Budget {
    limit: usize,
    requests: Queue,
    responses: Queue,
}

/// The bytes in flight in one direction, and the connections that wait for room.
#[derive(Debug, Default)]
struct Queue {
    bytes: AtomicUsize,
    /// Each waiting connection holds a clone.
    waiting: Arc<()>,
    turn: Notify,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Direction {
    Request,
    Response,
}

/// The part of the budget that one message uses. Returned to the budget on drop.
#[derive(Debug)]
pub struct Permit {
    direction: Direction,
    bytes: usize,
    all: InFlightBytes,
}

impl Default for InFlightBytes {
    fn default() -> InFlightBytes {
        InFlightBytes::new(None)
    }
}

impl InFlightBytes {
    pub(crate) fn new(limit: Option<usize>) -> InFlightBytes {
        InFlightBytes(Arc::new(Budget {
            limit: limit.unwrap_or(DEFAULT_BYTES),
            requests: Queue::default(),
            responses: Queue::default(),
        }))
    }

    /// Reserves room for a response with up to `max_bytes` of records. The result may be smaller.
    pub(crate) fn for_records(&self, max_bytes: usize) -> Permit {
        let left = self.0.limit.saturating_sub(self.used());
        self.take(Direction::Response, max_bytes.min(left.max(LEAST_BYTES)))
    }

    /// Counts a message, whether or not there is room.
    pub(crate) fn take(&self, direction: Direction, bytes: usize) -> Permit {
        self.queue(direction).bytes.fetch_add(bytes, SeqCst);
        Permit {
            direction,
            bytes,
            all: self.clone(),
        }
    }

    /// Waits until any room is left, as Kafka's `SimpleMemoryPool` does. So one message may exceed the budget.
    ///
    /// The newest connection goes first. Otherwise it would wait until all stalled clients before it had been closed.
    pub(crate) async fn wait_and_take(&self, direction: Direction, bytes: usize) -> Permit {
        let queue = self.queue(direction);
        let _waiting = queue.waiting.clone();
        while !self.has_room(direction) {
            queue.turn.notified().await;
        }
        let permit = self.take(direction, bytes);
        queue.turn.notify_last();
        permit
    }

    /// Returns what a large read reserves, because its size is not known yet. With this, they run one at a time.
    pub(crate) fn bytes_of_large_read(&self) -> usize {
        self.0.limit / 2
    }

    /// Returns whether the budget is used up, or a connection waits for room.
    pub(crate) fn is_short(&self) -> bool {
        let is_awaited = |queue: &Queue| Arc::strong_count(&queue.waiting) > 1;
        self.used() >= self.0.limit || is_awaited(&self.0.requests) || is_awaited(&self.0.responses)
    }

    /// A read waits only for other responses. The requests of waiting reads could otherwise block it for ever.
    fn has_room(&self, direction: Direction) -> bool {
        match direction {
            Direction::Request => self.used() < self.0.limit,
            Direction::Response => self.0.responses.bytes.load(SeqCst) < self.bytes_of_large_read(),
        }
    }

    fn used(&self) -> usize {
        self.0.requests.bytes.load(SeqCst) + self.0.responses.bytes.load(SeqCst)
    }

    fn queue(&self, direction: Direction) -> &Queue {
        match direction {
            Direction::Request => &self.0.requests,
            Direction::Response => &self.0.responses,
        }
    }
}

impl Permit {
    /// The maximum size of the message.
    pub fn max_bytes(&self) -> usize {
        self.bytes
    }

    /// Replaces the reservation by the actual size of the message, which may be larger.
    pub(crate) fn set_actual_size(&mut self, bytes: usize) {
        let counted = &self.all.queue(self.direction).bytes;
        counted.fetch_add(bytes, SeqCst);
        counted.fetch_sub(self.bytes, SeqCst);
        self.bytes = bytes;
        for direction in [Direction::Request, Direction::Response] {
            if self.all.has_room(direction) {
                self.all.queue(direction).turn.notify_last();
            }
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.set_actual_size(0);
    }
}

#[cfg(test)]
mod tests {
    use std::{
        pin::{Pin, pin},
        task::{Context, Poll, Waker},
    };

    use super::{Direction::*, *};

    #[test]
    fn response_limits_shrink_as_more_bytes_are_in_flight() {
        let in_flight = InFlightBytes::default();
        let mut first = in_flight.for_records(8 << 20);
        assert_eq!(first.max_bytes(), 8 << 20);
        first.set_actual_size(1_000);
        let others: Vec<Permit> = (0..100).map(|_| in_flight.for_records(8 << 20)).collect();
        let all: usize = others.iter().map(Permit::max_bytes).sum();
        assert!(all <= DEFAULT_BYTES + 100 * LEAST_BYTES, "{all}");
        assert_eq!(others[99].max_bytes(), LEAST_BYTES);
        drop((first, others));
        assert_eq!(in_flight.for_records(usize::MAX).max_bytes(), DEFAULT_BYTES);
    }

    fn poll(wait: Pin<&mut impl Future<Output = Permit>>) -> Option<Permit> {
        match wait.poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(permit) => Some(permit),
            Poll::Pending => None,
        }
    }

    #[test]
    fn the_newest_request_gets_the_room_that_a_response_leaves() {
        let in_flight = InFlightBytes::new(Some(100));
        let response = in_flight.take(Response, 100);
        let mut older = pin!(in_flight.wait_and_take(Request, 100));
        let mut newer = pin!(in_flight.wait_and_take(Request, 100));
        assert!(poll(older.as_mut()).is_none() && poll(newer.as_mut()).is_none());
        drop(response);
        assert!(poll(older.as_mut()).is_none());
        let permit = poll(newer).expect("its turn");
        assert!(poll(older.as_mut()).is_none());
        drop(permit);
        assert!(poll(older).is_some() && !in_flight.is_short());
    }

    #[test]
    fn a_read_waits_for_responses_but_not_for_requests() {
        let in_flight = InFlightBytes::new(Some(100));
        let requests = in_flight.take(Request, 100);
        let mut first = poll(pin!(in_flight.wait_and_take(Response, 50))).expect("room");
        drop(requests);
        assert!(!in_flight.is_short());
        let mut second = pin!(in_flight.wait_and_take(Response, 50));
        assert!(poll(second.as_mut()).is_none() && in_flight.is_short());
        first.set_actual_size(49);
        assert!(poll(second).is_some());
    }
}
