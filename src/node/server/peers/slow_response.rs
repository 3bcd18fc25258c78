//! Waits for a response as long as parts of it keep arriving. On a slow link, a megabyte of the log takes longer than
//! the request timeout.

use std::{
    pin::pin,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

/// How often a slow response is reported at most. It is far below any usable fetch timeout.
const REPORT_EVERY: Duration = Duration::from_millis(50);

/// How much of an incomplete response has arrived.
#[derive(Default)]
pub(super) struct Parts {
    bytes: AtomicU64,
    arrived: Notify,
}

impl Parts {
    pub(super) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn set_bytes(&self, bytes: usize) {
        self.bytes.store(bytes as u64, Ordering::Relaxed);
        if bytes > 0 {
            self.arrived.notify_one();
        }
    }
}

/// Returns the response, or `None` if no part of it has arrived for `limit`. Calls `report` from time to time while
/// parts arrive.
pub(crate) async fn unless_silent<T>(
    response: impl Future<Output = T>,
    parts: &Parts,
    limit: Duration,
    mut report: impl FnMut(),
) -> Option<T> {
    let (mut response, mut last_report) = (pin!(response), None);
    loop {
        tokio::select! {
            biased;
            response = &mut response => return Some(response),
            () = parts.arrived.notified() => {}
            () = sleep(limit) => return None,
        }
        let last_report = last_report.get_or_insert_with(Instant::now);
        if last_report.elapsed() >= REPORT_EVERY {
            *last_report = Instant::now();
            report();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::runtime;

    use super::*;

    /// Returns whether a response in five parts arrives, and whether it was reported as slow.
    async fn receive(pause: Duration) -> (bool, bool) {
        let (parts, mut is_reported) = (Parts::default(), false);
        let response = async {
            for bytes in 1..=5 {
                sleep(pause).await;
                parts.set_bytes(bytes);
            }
        };
        let outcome = unless_silent(response, &parts, 2 * REPORT_EVERY, || is_reported = true);
        (outcome.await.is_some(), is_reported)
    }

    #[test]
    fn only_silence_ends_the_wait() {
        let runtime = runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("a runtime").block_on(async {
            assert_eq!(receive(REPORT_EVERY).await, (true, true));
            assert_eq!(receive(Duration::from_secs(60)).await, (false, false));
        });
    }
}
