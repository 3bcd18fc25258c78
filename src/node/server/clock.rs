//! The clock for the core, which never reads the time itself. Timeouts of the network and the disk use the
//! system's clock directly.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use kraftd_base::time::{Now, Time};

/// Returns the time since the process started, and the wall clock.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Instant,
}

impl Default for Clock {
    fn default() -> Clock {
        Clock::start()
    }
}

impl Clock {
    pub fn start() -> Clock {
        Clock {
            start: Instant::now(),
        }
    }

    pub fn time(&self) -> Time {
        self.time_at(Instant::now())
    }

    pub(crate) fn time_at(&self, instant: Instant) -> Time {
        Time((instant - self.start).as_micros() as u64)
    }

    /// Returns when the clock shows this time. `None` if that is too far away.
    pub fn instant(&self, time: Time) -> Option<Instant> {
        self.start.checked_add(time - Time(0))
    }

    pub fn now(&self) -> Now {
        self.at(Instant::now())
    }

    /// Returns the readings at an instant that has just passed.
    pub fn at(&self, instant: Instant) -> Now {
        let since_epoch = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or(Duration::ZERO);
        Now {
            time: self.time_at(instant),
            wall_clock_ms: since_epoch.as_millis() as i64,
        }
    }
}
