//! Time in the pure core. It is passed in with every call and never read from a clock.

use std::ops::{Add, Sub};

/// A moment on the monotonic clock of a process, in microseconds since an arbitrary start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(pub u64);

impl Time {
    /// Returns the moment `ms` milliseconds later.
    pub fn plus_ms(self, ms: u64) -> Time {
        Time(self.0.saturating_add(ms.saturating_mul(1000)))
    }

    /// Returns the milliseconds since `earlier`, or 0 if `earlier` is in the future.
    pub fn ms_since(self, earlier: Time) -> u64 {
        self.0.saturating_sub(earlier.0) / 1000
    }
}

impl Add<std::time::Duration> for Time {
    type Output = Time;
    fn add(self, duration: std::time::Duration) -> Time {
        Time(self.0.saturating_add(duration.as_micros() as u64))
    }
}

impl Sub for Time {
    type Output = std::time::Duration;
    fn sub(self, earlier: Time) -> std::time::Duration {
        std::time::Duration::from_micros(self.0.saturating_sub(earlier.0))
    }
}

/// The readings of a node's two clocks at one moment. Timers use `time`. `wall_clock_ms` (milliseconds since
/// 1970) is only written into records and responses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    pub time: Time,
    pub wall_clock_ms: i64,
}
