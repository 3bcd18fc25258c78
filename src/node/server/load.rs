//! Measures how the controller thread spends its time, and how long inputs wait for it
//! (`QuorumControllerMetrics.updateEventQueueTime` and others).

use std::time::{Duration, Instant};

use kraftd_base::{meters::Recent, time::Time};

/// The quantiles that Kafka's histograms report (`com.yammer.metrics.core.Histogram`).
pub(crate) const QUANTILES: [f64; 6] = [0.5, 0.75, 0.95, 0.98, 0.99, 0.999];

pub(super) struct Load {
    started: Instant,
    /// Since when the thread has been working. `None` while it waits for inputs.
    busy_since: Option<Instant>,
    /// Whether it works on an input, and not only on tasks that were due.
    has_input: bool,
    /// Microseconds that it has worked.
    busy_us: Recent,
    /// Microseconds that each input has waited, and then taken.
    waited_us: Samples,
    taken_us: Samples,
}

/// The values at one moment.
#[derive(Clone, Copy, Debug)]
pub struct LoadNumbers {
    pub waited: Durations,
    pub taken: Durations,
    /// The part of the last minute in which the thread was idle.
    pub idle_ratio: f64,
    /// How long the thread has been working without a pause.
    pub busy_for: Duration,
}

/// As in Kafka, the quantiles cover the last minutes, and the other values the time since the start.
#[derive(Clone, Copy, Debug)]
pub struct Durations {
    pub count: u64,
    pub quantiles_ms: [f64; QUANTILES.len()],
    pub min_ms: f64,
    pub max_ms: f64,
    pub mean_ms: f64,
    pub deviation_ms: f64,
}

impl Default for Load {
    fn default() -> Load {
        Load {
            started: Instant::now(),
            busy_since: None,
            has_input: false,
            busy_us: Recent::new(Time(0)),
            waited_us: Samples::new(),
            taken_us: Samples::new(),
        }
    }
}

impl Load {
    /// Records that the thread begins to wait for an input.
    pub(super) fn rest(&mut self) {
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
    pub(super) fn work(&mut self, arrived: Option<Instant>) {
        let now = Instant::now();
        self.busy_since = Some(now);
        self.has_input = arrived.is_some();
        if let Some(arrived) = arrived {
            let waited_us = (now - arrived).as_micros() as u64;
            self.waited_us.record(self.time(now), waited_us);
        }
    }

    pub(super) fn numbers(&self) -> LoadNumbers {
        let busy_for = self.busy_since.map_or(Duration::ZERO, |it| it.elapsed());
        let now = self.time(Instant::now());
        let minute = self.busy_us.last_minute(now);
        let busy = Duration::from_micros(minute.sum) + busy_for;
        let elapsed = minute.elapsed.max(Duration::from_millis(1));
        LoadNumbers {
            waited: self.waited_us.summary(now),
            taken: self.taken_us.summary(now),
            idle_ratio: (1.0 - busy.as_secs_f64() / elapsed.as_secs_f64()).max(0.0),
            busy_for,
        }
    }

    fn time(&self, at: Instant) -> Time {
        Time((at - self.started).as_micros() as u64)
    }
}

/// Durations in microseconds.
struct Samples {
    recent: Recent,
    count: u64,
    min: u64,
    max: u64,
    sum: f64,
    sum_of_squares: f64,
}

impl Samples {
    fn new() -> Samples {
        Samples {
            recent: Recent::new(Time(0)),
            count: 0,
            min: u64::MAX,
            max: 0,
            sum: 0.0,
            sum_of_squares: 0.0,
        }
    }

    fn record(&mut self, now: Time, us: u64) {
        self.recent.record(now, us);
        self.count += 1;
        (self.min, self.max) = (self.min.min(us), self.max.max(us));
        self.sum += us as f64;
        self.sum_of_squares += (us as f64).powi(2);
    }

    fn summary(&self, now: Time) -> Durations {
        let ms = |us: u64| us as f64 / 1e3;
        let mean = self.sum / self.count.max(1) as f64;
        let variance = (self.sum_of_squares - mean * self.sum) / (self.count.max(2) - 1) as f64;
        Durations {
            count: self.count,
            quantiles_ms: self.recent.quantiles(now, QUANTILES).map(ms),
            min_ms: ms(self.min.min(self.max)),
            max_ms: ms(self.max),
            mean_ms: mean / 1e3,
            deviation_ms: variance.max(0.0).sqrt() / 1e3,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_summarised_in_milliseconds() {
        let mut samples = Samples::new();
        let values = |it: Durations| [it.min_ms, it.mean_ms, it.max_ms, it.deviation_ms];
        assert_eq!(values(samples.summary(Time(0))), [0.0; 4]);
        for us in [5_000, 1_000, 3_000] {
            samples.record(Time(0), us);
        }
        assert_eq!(values(samples.summary(Time(0))), [1.0, 3.0, 5.0, 2.0]);
    }
}
