//! Lets loom try every order in which three threads can use the inbox.
//!
//! No wait times out under loom, so a lost wake-up shows as a deadlock.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use kraftd_controller::LogEvent;
use kraftd_protocol::Offset;
use loom::{
    sync::{Condvar, Mutex, MutexGuard},
    thread::{self, JoinHandle},
};

use super::{Clock, Idle, Inbox, Input, Monitor, Waiting};

#[derive(Default)]
struct LoomMonitor {
    value: Mutex<Waiting>,
    changed: Condvar,
}

impl Monitor<Waiting> for LoomMonitor {
    type Guard<'a> = MutexGuard<'a, Waiting>;

    fn lock(&self) -> Self::Guard<'_> {
        self.value.lock().expect("no thread has panicked")
    }

    fn wait<'a>(&'a self, guard: Self::Guard<'a>, _: Option<Duration>) -> Self::Guard<'a> {
        self.changed.wait(guard).expect("no thread has panicked")
    }

    fn notify_one(&self) {
        self.changed.notify_one();
    }
}

/// Stands for the node. Its timer is due when it has handled all inputs.
struct Counter {
    remaining: Mutex<usize>,
    past: Instant,
}

impl Counter {
    fn handle(&self, inputs: usize) -> Idle {
        let mut remaining = self
            .remaining
            .try_lock()
            .expect("one thread at a time uses the node");
        thread::yield_now();
        *remaining = remaining
            .checked_sub(inputs)
            .expect("each input is handled once");
        Idle {
            deadline: (*remaining == 0).then_some(self.past),
            allows_shortcut: true,
        }
    }
}

/// loom's usual stack is too small for a build without optimisation.
fn spawn(work: impl FnOnce() + Send + 'static) -> JoinHandle<()> {
    let builder = thread::Builder::new().stack_size(1 << 16);
    builder.spawn(work).expect("a thread")
}

/// Pushes each input from a thread of its own, while the controller thread runs until its timer is due.
fn check(inputs: [fn() -> Input; 2]) {
    let shortcuts = Arc::new(AtomicUsize::new(0));
    let counted = shortcuts.clone();
    loom::model(move || {
        let inbox = Arc::new(Inbox {
            waiting: LoomMonitor::default(),
            clock: Clock::default(),
            shortcut: OnceLock::new(),
        });
        let node = Arc::new(Counter {
            remaining: Mutex::new(inputs.len()),
            past: Instant::now(),
        });
        let (same, shortcuts) = (node.clone(), counted.clone());
        inbox.set_shortcut(Box::new(move |_, _| {
            shortcuts.fetch_add(1, Ordering::Relaxed);
            same.handle(1)
        }));
        let senders = inputs.map(|input| {
            let inbox = inbox.clone();
            spawn(move || inbox.push(input()))
        });
        let controller = spawn(move || {
            let mut idle = node.handle(0);
            while inbox.next(idle).is_some() {
                idle = node.handle(1);
            }
            assert!(node.handle(0).deadline.is_some(), "it woke up too early");
        });
        for thread in senders.into_iter().chain([controller]) {
            thread.join().expect("no panic");
        }
    });
    assert!(
        shortcuts.load(Ordering::Relaxed) > 0,
        "no order took the shortcut"
    );
}

fn quick() -> Input {
    Input::Log(LogEvent::Durable { end: Offset(1) })
}

fn slow() -> Input {
    Input::Journal
}

#[test]
fn two_quick_inputs_are_handled_once_by_one_thread_at_a_time() {
    check([quick, quick]);
}

#[test]
fn a_slow_input_wakes_the_controller_thread_during_a_shortcut() {
    check([quick, slow]);
}
