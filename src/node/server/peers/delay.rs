//! Estimates how late the responses on a link usually are, so that a slow connection is not taken for a silent peer.

use std::{mem, time::Duration};

/// A single response counts as late by at most twice the average and this time.
const OUTLIER_MARGIN: Duration = Duration::from_millis(20);

#[derive(Default)]
pub struct Delay {
    /// How long a packet takes there and back.
    round_trip: Duration,
    /// How late responses are, beyond the time for which the peer may hold a request.
    average: Duration,
    /// How late the last response was.
    last: Duration,
}

impl Delay {
    pub fn usual(&self) -> Duration {
        self.average.max(self.round_trip)
    }

    pub fn on_connected(&mut self, took: Duration) {
        // If a packet is lost, the kernel repeats it after whole seconds.
        self.round_trip = Duration::from_millis(took.subsec_millis().into());
    }

    /// Counts a response to a request that the peer might hold for `held`. A late one counts in full only if the last
    /// one was as late: a peer that was suspended responds when it resumes, and that says nothing about the connection.
    pub fn on_response(&mut self, took: Duration, held: Duration) {
        self.round_trip = self.round_trip.min(took);
        let late = took.saturating_sub(held);
        let last = mem::replace(&mut self.last, late);
        let counted = late.min(last.max(2 * self.average + OUTLIER_MARGIN));
        self.average = (self.average * 7 + counted) / 8;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(responses_ms: &[u64]) -> Duration {
        let mut delay = Delay::default();
        for ms in responses_ms {
            delay.on_response(Duration::from_millis(*ms), Duration::ZERO);
        }
        delay.usual()
    }

    #[test]
    fn single_late_responses_count_for_little() {
        assert!(after(&[5_000, 1, 5_000, 1]) < Duration::from_millis(10));
    }

    /// By default, `silence` waits for 400 ms and six times the delay.
    #[test]
    fn after_two_late_responses_the_next_one_is_in_time() {
        for ms in [450, 600, 1_000, 1_500] {
            let timeout = Duration::from_millis(400) + 6 * after(&[1, ms, ms]);
            assert!(timeout > Duration::from_millis(ms), "{ms} ms");
        }
    }

    #[test]
    fn a_quick_response_corrects_the_time_that_connecting_took() {
        let (mut delay, quick) = (Delay::default(), Duration::from_millis(1));
        delay.on_connected(Duration::from_millis(1_900));
        assert_eq!(delay.usual(), Duration::from_millis(900));
        delay.on_response(quick, Duration::ZERO);
        assert_eq!(delay.usual(), quick);
    }
}
