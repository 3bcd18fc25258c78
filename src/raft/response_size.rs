//! How much a follower asks for in one Fetch or FetchSnapshot. A response counts only if it is complete within the fetch
//! timeout. So a follower behind a slow link asks for less, or it could never catch up. A single batch is never split.

/// Each step divides the configured size by four.
const BITS_PER_STEP: u32 = 2;
const MAX_STEPS: u32 = 4;
const LEAST_BYTES: usize = 16 << 10;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ResponseSize {
    steps: u32,
}

impl ResponseSize {
    /// Returns the limit for the next request.
    pub(crate) fn max_bytes(self, configured: usize) -> i32 {
        let bytes = (configured >> (self.steps * BITS_PER_STEP)).max(LEAST_BYTES);
        i32::try_from(bytes.min(configured)).unwrap_or(i32::MAX)
    }

    pub(crate) fn on_timeout(&mut self) {
        self.steps = MAX_STEPS.min(self.steps + 1);
    }

    /// Goes one step back if a response of that size would also have arrived with time to spare.
    pub(crate) fn on_response(&mut self, took_ms: u64, timeout_ms: u64) {
        if took_ms << BITS_PER_STEP < timeout_ms * 3 / 4 {
            self.steps = self.steps.saturating_sub(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_shrink_the_responses_and_quick_ones_restore_them() {
        let mut size = ResponseSize::default();
        let kibibytes = [
            None,
            None,
            None,
            None,
            None,
            Some(400),
            Some(300),
            Some(9),
            Some(9),
            Some(9),
            Some(9),
        ]
        .map(|took_ms| {
            match took_ms {
                None => size.on_timeout(),
                Some(ms) => size.on_response(ms, 2_000),
            }
            size.max_bytes(1 << 20) >> 10
        });
        assert_eq!(
            kibibytes,
            [256, 64, 16, 16, 16, 16, 16, 64, 256, 1024, 1024]
        );
        size.on_timeout();
        assert_eq!(size.max_bytes(100), 100);
    }
}
