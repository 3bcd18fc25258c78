//! Limits the memory for responses with parts of the log or of a snapshot. A response stays in memory until the
//! client has received it, and many clients may request a lot and read it slowly, or not at all. All responses
//! share one budget, so each gets less when there are many.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

/// Soft limit on response bytes in flight.
const MOST_BYTES: usize = 64 << 20;
/// Each response may have this much even if the limit is reached, so that every client makes progress.
const LEAST_BYTES: usize = 64 << 10;

/// Response bytes in flight, counted for all clients.
#[derive(Clone, Debug, Default)]
pub(crate) struct InFlightBytes(Arc<AtomicUsize>);

/// The part of the budget that one response uses. Returned to the budget on drop.
#[derive(Debug)]
pub struct Permit {
    bytes: usize,
    all: InFlightBytes,
}

impl InFlightBytes {
    /// Reserves room for a response of up to `max_bytes`. The result may be smaller.
    pub(crate) fn permit(&self, max_bytes: usize) -> Permit {
        let left = MOST_BYTES.saturating_sub(self.0.load(Ordering::Relaxed));
        let bytes = max_bytes.min(left.max(LEAST_BYTES));
        self.0.fetch_add(bytes, Ordering::Relaxed);
        Permit {
            bytes,
            all: self.clone(),
        }
    }
}

impl Permit {
    /// The maximum size of the response.
    pub fn max_bytes(&self) -> usize {
        self.bytes
    }

    /// Replaces the reservation by the actual size of the response. That may exceed the reservation if a single
    /// batch is larger.
    pub(crate) fn set_actual_size(&mut self, bytes: usize) {
        self.all.0.fetch_add(bytes, Ordering::Relaxed);
        self.all.0.fetch_sub(self.bytes, Ordering::Relaxed);
        self.bytes = bytes;
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.all.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_limits_shrink_as_more_bytes_are_in_flight() {
        let in_flight = InFlightBytes::default();
        let mut first = in_flight.permit(8 << 20);
        assert_eq!(first.max_bytes(), 8 << 20);
        first.set_actual_size(1_000);
        let others: Vec<Permit> = (0..100).map(|_| in_flight.permit(8 << 20)).collect();
        let all: usize = others.iter().map(Permit::max_bytes).sum();
        assert!(all <= MOST_BYTES + 100 * LEAST_BYTES, "{all}");
        assert_eq!(others[99].max_bytes(), LEAST_BYTES);
        drop((first, others));
        assert_eq!(in_flight.permit(usize::MAX).max_bytes(), MOST_BYTES);
    }
}
