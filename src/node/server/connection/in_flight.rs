//! The one budget for the memory of requests and responses. A message stays in memory until its transfer has ended,
//! and many clients may send or read slowly, or not at all. When the budget is used up:
//!
//! - a response with parts of the log or of a snapshot gets smaller
//! - a large request or a large read waits
//! - a connection whose transfer has stalled is closed (see [`super::transfer`]).

use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
};

use tokio::sync::{Mutex, Notify, OwnedMutexGuard};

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
    /// The size of a response is not known before it is built. So large reads run one at a time.
    reader: Arc<Mutex<()>>,
}

/// The bytes in flight in one direction, and the connections that wait for room.
#[derive(Debug, Default)]
struct Queue {
    bytes: AtomicUsize,
    waiting: Notify,
    /// Whether a stalled connection has been closed since the last time that there was room.
    has_stalled: AtomicBool,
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

/// The right to do a large read. It must be kept until the response has its [`Permit`].
pub(crate) type Turn = OwnedMutexGuard<()>;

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
            reader: Arc::default(),
        }))
    }

    /// Reserves room for a response with up to `max_bytes` of records. The result may be smaller.
    pub(crate) fn for_records(&self, max_bytes: usize) -> Permit {
        let room = self.room(Direction::Response).max(LEAST_BYTES);
        self.take(Direction::Response, max_bytes.min(room))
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
    async fn wait_for_room(&self, direction: Direction) {
        let queue = self.queue(direction);
        while self.room(direction) == 0 {
            queue.waiting.notified().await;
        }
    }

    /// Waits for room, and counts a request.
    pub(crate) async fn wait_and_take(&self, bytes: usize) -> Permit {
        self.wait_for_room(Direction::Request).await;
        let permit = self.take(Direction::Request, bytes);
        self.offer_room();
        permit
    }

    /// Waits until the earlier large reads are done.
    pub(crate) async fn turn(&self) -> Turn {
        self.0.reader.clone().lock_owned().await
    }

    /// Like [`InFlightBytes::turn`], but also waits for room.
    pub(crate) async fn turn_with_room(&self) -> Turn {
        loop {
            self.wait_for_room(Direction::Response).await;
            self.offer_room();
            let turn = self.turn().await;
            if self.room(Direction::Response) > 0 {
                return turn;
            }
        }
    }

    /// Returns whether a connection that has stalled must be closed.
    pub(crate) fn on_stall(&self) -> bool {
        let is_used_up = self.used() >= self.0.limit;
        for queue in [&self.0.requests, &self.0.responses] {
            queue.has_stalled.fetch_or(is_used_up, SeqCst);
        }
        is_used_up
    }

    /// Wakes the connection that has waited longest. After a stall, it wakes the newest one instead. The older ones
    /// may all stall, too, and each would hold up the others for seconds.
    fn offer_room(&self) {
        for direction in [Direction::Request, Direction::Response] {
            let queue = self.queue(direction);
            match self.room(direction) {
                0 => {}
                _ if queue.has_stalled.swap(false, SeqCst) => queue.waiting.notify_last(),
                _ => queue.waiting.notify_one(),
            }
        }
    }

    /// Each direction may always use a quarter of the budget, so that neither can block the other.
    fn room(&self, direction: Direction) -> usize {
        let (limit, own) = (self.0.limit, self.queue(direction).bytes.load(SeqCst));
        let left = limit.saturating_sub(self.used());
        left.max(limit.div_ceil(4).saturating_sub(own))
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
        self.all.offer_room();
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

    fn poll<T>(wait: Pin<&mut impl Future<Output = T>>) -> Option<T> {
        match wait.poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => Some(result),
            Poll::Pending => None,
        }
    }

    #[test]
    fn the_oldest_request_goes_first_unless_a_connection_has_stalled() {
        for has_stalled in [false, true] {
            let in_flight = InFlightBytes::new(Some(100));
            let full = in_flight.take(Request, 100);
            let mut waiting = [(); 2].map(|()| Box::pin(in_flight.wait_and_take(100)));
            assert!(waiting.iter_mut().all(|it| poll(it.as_mut()).is_none()));
            if has_stalled {
                assert!(in_flight.on_stall());
                waiting.reverse();
            }
            drop(full);
            let [mut first, mut second] = waiting;
            assert!(poll(second.as_mut()).is_none());
            let permit = poll(first.as_mut()).expect("its turn");
            assert!(poll(second.as_mut()).is_none());
            drop(permit);
            assert!(poll(second.as_mut()).is_some() && !in_flight.on_stall());
        }
    }

    #[test]
    fn large_reads_take_turns_and_close_nobody() {
        let in_flight = InFlightBytes::new(Some(100));
        let _slow = in_flight.take(Response, 99);
        let first = poll(pin!(in_flight.turn_with_room())).expect("room");
        let mut second = pin!(in_flight.turn_with_room());
        assert!(poll(second.as_mut()).is_none() && !in_flight.on_stall());
        let response = in_flight.take(Response, 1);
        drop(first);
        assert!(poll(second.as_mut()).is_none() && in_flight.on_stall());
        drop(response);
        assert!(poll(second).is_some());
    }

    #[test]
    fn requests_leave_room_for_responses() {
        let in_flight = InFlightBytes::default();
        let _requests = in_flight.take(Request, 2 * DEFAULT_BYTES);
        assert_eq!(in_flight.for_records(8 << 20).max_bytes(), 8 << 20);
        assert!(poll(pin!(in_flight.turn_with_room())).is_some());
    }
}
