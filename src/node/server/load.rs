//! Measures how the controller thread spends its time, and how long inputs wait for it
//! (`QuorumControllerMetrics.updateEventQueueTime` and others).

use std::time::{Duration, Instant};

use kraftd_base::{meters::Recent, time::Time};

/// The quantiles that Kafka's histograms report (`com.yammer.metrics.core.Histogram`).
pub const QUANTILES: [f64; 6] = [0.5, 0.75, 0.95, 0.98, 0.99, 0.999];

pub struct Load {
    started: Instant,
    /// Since when the thread has been working. `None` while it waits for inputs.
    busy_since: Option<Instant>,
    /// Whether it works on an input, and not only on tasks that were due.
    has_input: bool,
    inputs: u64,
    /// Microseconds that it has worked.
    busy_us: Recent,
    /// Microseconds that each input has waited, and then taken.
    waited_us: Recent,
    taken_us: Recent,
}

/// The values at one moment. Durations are in microseconds.
#[derive(Clone, Copy, Debug)]
pub struct LoadNumbers {
    pub inputs: u64,
    pub waited_us: [u64; QUANTILES.len()],
    pub taken_us: [u64; QUANTILES.len()],
    /// The part of the last minute in which the thread was idle.
    pub idle_ratio: f64,
    /// How long the thread has been working without a pause.
    pub busy_for: Duration,
}

impl Default for Load {
    fn default() -> Load {
        let recent = Recent::new(Time(0));
        Load {
            started: Instant::now(),
            busy_since: None,
            has_input: false,
            inputs: 0,
            busy_us: recent.clone(),
            waited_us: recent.clone(),
            taken_us: recent,
        }
    }
}

impl Load {
    /// Records that the thread begins to wait for an input.
    pub fn rest(&mut self) {
        if let Some(since) = self.busy_since.take() {
            let now = Instant::now();
            let (time, busy_us) = (self.time(now), (now - since).as_micros() as u64);
            self.busy_us.record(time, busy_us);
            if self.has_input {
                self.taken_us.record(time, busy_us);
            }
        }
    }

    /// Records that the thread resumes work. `arrived` is the arrival time of its input, if it has one.
    pub fn work(&mut self, arrived: Option<Instant>) {
        let now = Instant::now();
        self.busy_since = Some(now);
        self.has_input = arrived.is_some();
        if let Some(arrived) = arrived {
            self.inputs += 1;
            let waited_us = (now - arrived).as_micros() as u64;
            self.waited_us.record(self.time(now), waited_us);
        }
    }

    pub fn numbers(&self) -> LoadNumbers {
        let busy_for = self.busy_since.map_or(Duration::ZERO, |it| it.elapsed());
        let now = self.time(Instant::now());
        let minute = self.busy_us.last_minute(now);
        let busy = Duration::from_micros(minute.sum) + busy_for;
        let elapsed = minute.elapsed.max(Duration::from_millis(1));
        LoadNumbers {
            inputs: self.inputs,
            waited_us: self.waited_us.quantiles(now, QUANTILES),
            taken_us: self.taken_us.quantiles(now, QUANTILES),
            idle_ratio: (1.0 - busy.as_secs_f64() / elapsed.as_secs_f64()).max(0.0),
            busy_for,
        }
    }

    fn time(&self, at: Instant) -> Time {
        Time((at - self.started).as_micros() as u64)
    }
}
