//! How much a leader sends to a replica in one response. Voters and brokers drop a response that is incomplete at their
//! timeout, and repeat the request. They then get less, or they could never catch up over a slow link. A batch is never
//! split.

use kraftd_protocol::Offset;

/// The usual limit comes first. Each repeated request takes a replica to the next one. A single repeat changes
/// nothing, because a restart or a broken connection also causes one.
const MAX_BYTES: [usize; 4] = [usize::MAX, usize::MAX, 256 << 10, 64 << 10];
/// After this many responses without a repeated request, the replica gets the next larger limit.
const GROWS_AFTER: u32 = 16;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ResponseSize {
    /// Where the last response began: at an offset of the log, or at a byte of the snapshot that ends there.
    last_start: Option<(Offset, u64)>,
    /// The index into [`MAX_BYTES`].
    step: usize,
    /// The responses that have arrived since the last change of the step.
    arrived: u32,
}

impl ResponseSize {
    /// Takes note of the next response, and returns how much of the `asked` bytes it may have.
    pub(crate) fn limit(&mut self, start: (Offset, u64), asked: usize) -> usize {
        self.arrived += 1;
        if self.last_start.replace(start) == Some(start) {
            (self.step, self.arrived) = ((self.step + 1).min(MAX_BYTES.len() - 1), 0);
        } else if self.arrived == GROWS_AFTER {
            (self.step, self.arrived) = (self.step.saturating_sub(1), 0);
        }
        asked.min(MAX_BYTES[self.step])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_repeated_request_gets_less_for_a_while() {
        let mut size = ResponseSize::default();
        let mut kibibytes = |offset| size.limit((Offset(offset), 0), 1 << 20) >> 10;
        assert_eq!(
            [0, 5, 5, 5, 7, 7, 7].map(&mut kibibytes),
            [1024, 1024, 1024, 256, 256, 64, 64]
        );
        let later = Vec::from_iter((8..48).map(kibibytes));
        assert_eq!(later, [&[64; 15][..], &[256; 16], &[1024; 9]].concat());
        assert_eq!(size.limit((Offset(47), 0), 100), 100);
    }
}
