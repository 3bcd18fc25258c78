//! Output that never blocks its writer. If a terminal is paused with Ctrl-S, or a log driver hangs, a server
//! continues, and drops the lines that do not fit into the buffer.

use std::{
    io, mem,
    sync::{Condvar, Mutex, MutexGuard, PoisonError},
    thread,
    time::Duration,
};

use kraftd_base::words::counted;
use tracing::warn;

/// Size of the buffer for text that has not been written yet.
const MAX_WAITING_BYTES: usize = 1 << 20;
/// The lines of a burst share a write. Otherwise each would wake the thread.
const WRITE_INTERVAL: Duration = Duration::from_millis(1);
/// How long a process that is about to end waits for its last lines to be written.
pub(crate) const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);

/// An output, with a thread that writes to it.
pub(crate) struct NonBlockingOutput {
    name: &'static str,
    write: fn(&[u8]),
    queue: Mutex<Queue>,
    changed: Condvar,
}

struct Queue {
    /// Whether the thread is running. Before that, callers write directly.
    has_thread: bool,
    waiting: Vec<u8>,
    is_writing: bool,
    dropped_lines: u64,
}

impl NonBlockingOutput {
    /// Creates an output. `write` may block, and may be called by any thread.
    pub(super) const fn new(name: &'static str, write: fn(&[u8])) -> NonBlockingOutput {
        NonBlockingOutput {
            name,
            write,
            queue: Mutex::new(Queue {
                has_thread: false,
                waiting: Vec::new(),
                is_writing: false,
                dropped_lines: 0,
            }),
            changed: Condvar::new(),
        }
    }

    /// Starts the thread that writes.
    pub(super) fn start(&'static self) -> io::Result<()> {
        let thread = thread::Builder::new().name(self.name.to_owned());
        thread.spawn(|| self.run())?;
        self.queue().has_thread = true;
        Ok(())
    }

    /// Writes whole lines, or drops them if the buffer is full.
    pub(super) fn write(&self, lines: &[u8]) {
        let mut queue = self.queue();
        if !queue.has_thread {
            drop(queue);
            return (self.write)(lines);
        }
        // After a gap, lines are dropped until the gap has been reported, so that the report
        // appears in the right place.
        if queue.dropped_lines > 0 || queue.waiting.len() + lines.len() > MAX_WAITING_BYTES {
            queue.dropped_lines += 1;
            drop(queue);
            return self.changed.notify_all();
        }
        queue.waiting.extend_from_slice(lines);
        if queue.waiting.len() == lines.len() {
            drop(queue);
            self.changed.notify_all();
        }
    }

    /// Waits for a short time until everything is written, and returns whether it is.
    pub(super) fn flush(&self) -> bool {
        let queue = self.queue();
        if !queue.has_thread {
            return true;
        }
        let is_busy = |queue: &mut Queue| queue.is_writing || queue.has_more();
        let waited = self
            .changed
            .wait_timeout_while(queue, FLUSH_TIMEOUT, is_busy);
        waited.is_ok_and(|(_, waited)| !waited.timed_out())
    }

    fn run(&self) {
        loop {
            let queue = self
                .changed
                .wait_while(self.queue(), |queue| !queue.has_more());
            let mut queue = queue.unwrap_or_else(PoisonError::into_inner);
            queue.is_writing = true;
            let lines = mem::take(&mut queue.waiting);
            let dropped = if lines.is_empty() {
                mem::take(&mut queue.dropped_lines)
            } else {
                0
            };
            drop(queue);
            match dropped {
                0 => (self.write)(&lines),
                // This message comes back here through the log, in the log's format.
                _ => warn!(
                    "{} was blocked: dropped {} here",
                    self.name,
                    counted(dropped, "line")
                ),
            }
            self.queue().is_writing = false;
            self.changed.notify_all();
            thread::sleep(WRITE_INTERVAL);
        }
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Queue {
    /// Returns whether there is anything to write, which may be just the number of dropped lines.
    fn has_more(&self) -> bool {
        !self.waiting.is_empty() || self.dropped_lines > 0
    }
}
