//! The queue of inputs for the controller thread, with several lanes of different priority. It is the only way
//! to reach that thread.
//!
//! To wake a thread takes longer than to handle a [quick](super::quick) input. So while the controller thread waits,
//! the thread that has such an input handles it itself (the [`Shortcut`]). The inbox lets only one thread at a time use
//! the node.

mod monitor;

use std::{
    sync::OnceLock,
    time::{Duration, Instant},
};

use kraftd_controller::{Lane, Lanes};
use kraftd_raft as raft;

use self::monitor::{Monitor, StdMonitor};
use super::{
    clock::Clock,
    input::Input,
    load::{Load, LoadNumbers},
    quick::is_quick,
};

/// The state of a node that has nothing to do.
#[derive(Clone, Copy, Debug, Default)]
pub struct Idle {
    /// When the controller thread must continue without an input.
    pub deadline: Option<Instant>,
    /// Whether other threads may handle quick inputs before that.
    pub allows_shortcut: bool,
}

/// Handles an input that arrived at the given time, on the calling thread and without blocking it.
pub(crate) type Shortcut = Box<dyn Fn(Instant, Input) -> Idle + Send + Sync>;

/// The queue of inputs. It has no fixed limit, because a connection has one request in flight: there are never
/// more live inputs than connections, peers and disk jobs.
///
/// While the controller waits for the disk, clients may give up and repeat their requests many times. Requests
/// whose clients have disconnected are therefore removed before there are many. Votes, messages from leaders
/// and heartbeats are kept all the same. They accumulate slowly, since a node sends one per interval, and only
/// while the disk is stalled.
pub struct Inbox<M = StdMonitor<Waiting>> {
    waiting: M,
    clock: Clock,
    shortcut: OnceLock<Shortcut>,
}

#[derive(Default)]
pub struct Waiting {
    lanes: Lanes<Arrived>,
    /// The number of inputs left after the last purge.
    wanted: usize,
    /// The controller thread takes no more inputs.
    is_closed: bool,
    load: Load,
    /// `None` while a thread uses the node.
    idle: Option<Idle>,
    /// When the waiting controller thread wakes up by itself.
    wakes_at: Option<Instant>,
}

struct Arrived {
    input: Input,
    at: Instant,
}

/// Queues up to this length are not purged.
const FEW: usize = 64;

/// The controller thread waits for at most this long at first. Timers that other threads set meanwhile are usually
/// later, so they need not wake it.
const FIRST_WAIT: Duration = Duration::from_millis(raft::HIGH_WATERMARK_DELAY_MS);

impl Default for Inbox {
    fn default() -> Inbox {
        Inbox {
            waiting: StdMonitor::default(),
            clock: Clock::default(),
            shortcut: OnceLock::new(),
        }
    }
}

impl<M: Monitor<Waiting>> Inbox<M> {
    pub(crate) fn set_shortcut(&self, shortcut: Shortcut) {
        assert!(self.shortcut.set(shortcut).is_ok(), "there is one node");
    }

    pub fn push(&self, input: Input) {
        let mut waiting = self.waiting.lock();
        if waiting.is_closed {
            return;
        }
        let at = Instant::now();
        let allows_shortcut_now =
            |idle: Idle| idle.allows_shortcut && idle.deadline.is_none_or(|deadline| at < deadline);
        let may_skip_queue =
            waiting.lanes.is_empty() && waiting.idle.is_some_and(allows_shortcut_now);
        if let Some(shortcut) = self
            .shortcut
            .get()
            .filter(|_| may_skip_queue && is_quick(&input))
        {
            waiting.idle = None;
            waiting.load.work(Some(at));
            drop(waiting);
            return self.end_shortcut(shortcut(at, input));
        }
        let lane = match &input {
            Input::Request { request, .. } => Lane::of_request(request.api_key()),
            Input::Resume => Lane::OF_RESUME,
            Input::Probed(..) => Lane::Probes,
            _ => Lane::Quorum,
        };
        waiting
            .lanes
            .push(self.clock.time_at(at), lane, Arrived { input, at });
        if waiting.lanes.len() > FEW.max(2 * waiting.wanted) {
            waiting.lanes.retain(|arrived| arrived.input.must_process());
            waiting.wanted = waiting.lanes.len();
        }
        drop(waiting);
        self.waiting.notify_one();
    }

    /// Ends a shortcut, and wakes the controller thread if it would otherwise be late.
    fn end_shortcut(&self, idle: Idle) {
        let mut waiting = self.waiting.lock();
        waiting.load.rest();
        waiting.idle = Some(idle);
        let is_earlier = |deadline| waiting.wakes_at.is_none_or(|wakes_at| deadline < wakes_at);
        if !waiting.lanes.is_empty() || idle.deadline.is_some_and(is_earlier) {
            drop(waiting);
            self.waiting.notify_one();
        }
    }

    /// Returns the next input, or `None` if the deadline comes first. Other threads may use the node during this call,
    /// and change the deadline.
    pub fn next(&self, idle: Idle) -> Option<Input> {
        let mut waiting = self.waiting.lock();
        waiting.load.rest();
        waiting.idle = Some(idle);
        let mut first_wake_at = Some(Instant::now() + FIRST_WAIT);
        loop {
            let now = Instant::now();
            let deadline = waiting.idle.and_then(|idle| idle.deadline);
            let has_work =
                !waiting.lanes.is_empty() || deadline.is_some_and(|deadline| deadline <= now);
            if has_work && waiting.idle.take().is_some() {
                break;
            }
            waiting.wakes_at = deadline.into_iter().chain(first_wake_at.take()).min();
            let timeout = waiting.wakes_at.map(|at| at - now);
            waiting = self.waiting.wait(waiting, timeout);
        }
        let next = waiting.lanes.pop(self.clock.time());
        waiting.load.work(next.as_ref().map(|arrived| arrived.at));
        next.map(|arrived| arrived.input)
    }

    /// Returns the next input, or `None` if none arrives within `timeout`.
    #[cfg(test)]
    pub(crate) fn next_within(&self, timeout: Duration) -> Option<Input> {
        self.next(Idle {
            deadline: Some(Instant::now() + timeout),
            allows_shortcut: false,
        })
    }

    /// Drops all inputs from now on, those that wait included. This closes the connections that sent them.
    pub fn close(&self) {
        let mut waiting = self.waiting.lock();
        waiting.is_closed = true;
        waiting.lanes = Lanes::default();
    }

    /// Returns how the controller thread has spent its time.
    pub fn load(&self) -> LoadNumbers {
        self.waiting.lock().load.numbers()
    }
}

#[cfg(test)]
mod interleavings;

#[cfg(test)]
mod tests {
    use std::{
        sync::{Arc, mpsc},
        thread,
    };

    use kraftd_controller::{Caller, LogEvent};
    use kraftd_protocol::{Offset, messages::describe_cluster::DescribeClusterRequest};
    use kraftd_raft::Token;
    use tokio::sync::oneshot::{self, error::TryRecvError};

    use super::*;
    use crate::server::input::Answer;

    fn request() -> (Input, oneshot::Receiver<Answer>) {
        let (reply, answer) = oneshot::channel();
        let caller = Caller {
            token: Token(0),
            api_version: 0,
            listener_name: String::new(),
            received: Default::default(),
            sender: Default::default(),
        };
        let request = DescribeClusterRequest::default().into();
        let input = Input::Request {
            caller,
            request,
            reply,
        };
        (input, answer)
    }

    #[test]
    fn requests_of_disconnected_clients_are_purged() {
        let inbox = Inbox::default();
        let mut waiting = Vec::new();
        for n in 0..100 * FEW {
            let (input, answer) = request();
            inbox.push(input);
            if n % 100 == 0 {
                waiting.push(answer);
            }
        }
        let left = inbox.waiting.lock().lanes.len();
        assert!(left <= 3 * FEW, "{left}");
        let taken = std::iter::from_fn(|| inbox.next_within(Duration::ZERO));
        let wanted = taken
            .filter(|input| matches!(input, Input::Request { reply, .. } if !reply.is_closed()));
        assert_eq!(wanted.count(), waiting.len());
    }

    const OPEN: Idle = Idle {
        deadline: None,
        allows_shortcut: true,
    };

    fn durable() -> Input {
        Input::Log(LogEvent::Durable { end: Offset(1) })
    }

    /// Pushes a quick input while another thread waits, and returns the input with which that thread continues.
    fn after_quick_input(inbox: &Inbox, idle: Idle) -> Option<Input> {
        thread::scope(|scope| {
            let controller = scope.spawn(|| inbox.next(idle));
            let deadline = Instant::now() + Duration::from_secs(30);
            while inbox.waiting.lock().idle.is_none() {
                assert!(Instant::now() < deadline, "the thread does not wait");
                thread::yield_now();
            }
            inbox.push(durable());
            controller.join().expect("no panic")
        })
    }

    #[test]
    fn a_quick_input_takes_the_shortcut_only_if_the_node_allows_it() {
        let (inbox, (handled, threads)) = (Inbox::default(), mpsc::channel());
        inbox.set_shortcut(Box::new(move |at, _| {
            handled.send(thread::current().id()).expect("sends");
            let deadline = Some(at + 10 * FIRST_WAIT);
            Idle { deadline, ..OPEN }
        }));
        assert!(after_quick_input(&inbox, Idle::default()).is_some());
        assert!(
            after_quick_input(&inbox, OPEN).is_none(),
            "it wakes at the new deadline"
        );
        inbox.push(durable());
        assert!(inbox.next(OPEN).is_some(), "the node was in use");
        assert_eq!(Vec::from_iter(threads.try_iter()), [thread::current().id()]);
    }

    #[test]
    fn an_input_that_arrives_during_a_shortcut_waits_for_its_end() {
        let inbox = Arc::new(Inbox::default());
        let same = Arc::downgrade(&inbox);
        inbox.set_shortcut(Box::new(move |_, _| {
            let inbox = same.upgrade().expect("the inbox");
            inbox.push(durable());
            thread::sleep(10 * FIRST_WAIT);
            assert_eq!(
                inbox.waiting.lock().lanes.len(),
                1,
                "two threads use the node"
            );
            OPEN
        }));
        assert!(after_quick_input(&inbox, OPEN).is_some());
    }

    #[test]
    fn closing_the_inbox_cancels_waiting_requests() {
        let inbox = Inbox::default();
        let (early, mut first) = request();
        inbox.push(early);
        inbox.close();
        let (late, mut second) = request();
        inbox.push(late);
        assert_eq!(first.try_recv().err(), Some(TryRecvError::Closed));
        assert_eq!(second.try_recv().err(), Some(TryRecvError::Closed));
        assert!(inbox.next_within(Duration::ZERO).is_none());
    }
}
