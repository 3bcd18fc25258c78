//! The rates of counters, as moving averages. They are updated only when a monitor asks. The events since its last
//! question count as evenly spread.

use std::{collections::BTreeMap, time::Instant};

const WINDOWS_S: [f64; 3] = [60.0, 300.0, 900.0];

pub(crate) struct Rates {
    started: Instant,
    counters: BTreeMap<String, Counter>,
}

/// Events per second.
pub(crate) struct Rate {
    /// Since the start.
    pub mean: f64,
    /// Over 1, 5 and 15 minutes.
    pub recent: [f64; WINDOWS_S.len()],
}

#[derive(Default)]
struct Counter {
    count: f64,
    /// When it had that count, in seconds since the start.
    at_s: f64,
    recent: [f64; WINDOWS_S.len()],
}

impl Default for Rates {
    fn default() -> Rates {
        Rates {
            started: Instant::now(),
            counters: BTreeMap::new(),
        }
    }
}

impl Rates {
    pub(crate) fn update(&mut self, name: String, count: f64, now: Instant) -> Rate {
        let now_s = (now - self.started).as_secs_f64();
        let counter = self.counters.entry(name).or_default();
        let (events, seconds) = (count - counter.count, now_s - counter.at_s);
        // If two monitors ask at once, the later one may bring the older count.
        if seconds > 0.0 && events >= 0.0 {
            for (rate, window_s) in counter.recent.iter_mut().zip(WINDOWS_S) {
                // The divisor keeps the time before the start out of the average.
                let weight = (-seconds / window_s).exp_m1() / (-now_s / window_s).exp_m1();
                *rate += weight * (events / seconds - *rate);
            }
            (counter.count, counter.at_s) = (count, now_s);
        }
        Rate {
            mean: count / now_s.max(1.0),
            recent: counter.recent,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_rate_does_not_depend_on_how_often_it_is_read() {
        for step in [1, 60] {
            let mut rates = Rates::default();
            // Two events a second, for ten minutes.
            let mut read = |second: u32| {
                let now = rates.started + Duration::from_secs(second.into());
                rates
                    .update(String::new(), f64::from(2 * second.min(600)), now)
                    .recent[0]
            };
            for second in (60..=660).step_by(step) {
                let expected = 2.0 * (-f64::from(second.max(600) - 600) / 60.0).exp();
                assert!((read(second) - expected).abs() < 1e-3, "{second}");
            }
        }
    }
}
