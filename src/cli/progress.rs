//! A progress bar on standard error, for work that may take long.

use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use kraftd::console::complain;

/// Quicker work shows no bar.
const DELAY: Duration = Duration::from_millis(500);
const STEPS: u64 = 1000;

/// Appears only on a terminal, and disappears when it is dropped.
pub struct Bar {
    bar: ProgressBar,
    began: Instant,
}

impl Bar {
    pub fn new(what: &'static str) -> Bar {
        let style = ProgressStyle::with_template(
            "{prefix} {bar:30} {percent:>3}% {elapsed:>3}  {wide_msg}",
        );
        let style = style.unwrap_or_else(|_| ProgressStyle::default_bar());
        Bar {
            bar: ProgressBar::new(STEPS).with_style(style).with_prefix(what),
            began: Instant::now(),
        }
    }

    /// Returns a bar for work whose progress is unknown.
    pub fn spinner(what: &'static str) -> Bar {
        let style = ProgressStyle::with_template("{prefix} {spinner} {elapsed:>3}");
        let bar = Bar::new(what);
        bar.bar
            .set_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
        bar.bar.enable_steady_tick(Duration::from_millis(100));
        bar
    }

    /// Shows a spinner during some work, which must print nothing.
    pub fn during<T>(what: &'static str, work: impl FnOnce() -> T) -> T {
        let _bar = Bar::spinner(what);
        work()
    }

    /// Shows a text after the bar.
    pub fn describe(&self, text: String) {
        if self.began.elapsed() > DELAY {
            self.bar.set_message(text);
        }
    }

    /// Prints a line above the bar.
    pub fn complain(&self, text: &str) {
        self.bar.suspend(|| complain!("{text}"));
    }

    /// Shows which part of the work is done, from 0 to 1.
    pub fn set(&self, part: f64) {
        if self.began.elapsed() > DELAY {
            self.bar.set_position((part * STEPS as f64) as u64);
        }
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
