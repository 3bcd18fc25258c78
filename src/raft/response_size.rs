//! How much a leader sends to a replica in one response. Voters and brokers drop a response that is incomplete at their
//! timeout, and repeat the request. They then get less, or they could never catch up over a slow link. A batch is never
//! split.

use kraftd_protocol::Offset;

/// The limit after no repeated request, after one, and after more.
const MAX_BYTES: [usize; 3] = [usize::MAX, 256 << 10, 64 << 10];

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ResponseSize {
    /// Where the last response began: at an offset of the log, or at a byte of the snapshot that ends there.
    last_start: Option<(Offset, u64)>,
    repeats: usize,
}

impl ResponseSize {
    /// Takes note of the next response, and returns how much of the `asked` bytes it may have.
    pub(crate) fn limit(&mut self, start: (Offset, u64), asked: usize) -> usize {
        if self.last_start.replace(start) == Some(start) {
            self.repeats = (self.repeats + 1).min(MAX_BYTES.len() - 1);
        }
        asked.min(MAX_BYTES[self.repeats])
    }

    pub(crate) fn on_caught_up(&mut self) {
        self.repeats = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_repeated_request_gets_less_until_the_replica_has_caught_up() {
        let mut size = ResponseSize::default();
        let kibibytes =
            [0, 5, 5, 7, 7, 7, 9].map(|offset| size.limit((Offset(offset), 0), 1 << 20) >> 10);
        assert_eq!(kibibytes, [1024, 1024, 256, 256, 64, 64, 64]);
        assert_eq!(size.limit((Offset(9), 0), 100), 100);
        size.on_caught_up();
        assert_eq!(size.limit((Offset(10), 0), 1 << 20), 1 << 20);
    }
}
