//! Counts what this node sends to the other voters and receives from them (`raft-channel-metrics`).

use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Debug, Default)]
pub struct Traffic {
    requests: AtomicU64,
    responses: AtomicU64,
    bytes_out: AtomicU64,
    bytes_in: AtomicU64,
    opened: AtomicU64,
    closed: AtomicU64,
}

/// The values at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TrafficNumbers {
    pub requests: u64,
    pub responses: u64,
    pub bytes_out: u64,
    pub bytes_in: u64,
    pub opened: u64,
    pub closed: u64,
}

impl Traffic {
    pub fn sent(&self, bytes: usize) {
        add(&self.requests, 1);
        add(&self.bytes_out, bytes as u64);
    }

    /// Counts a response. `bytes` are without the four bytes that hold its length.
    pub fn received(&self, bytes: usize) {
        add(&self.responses, 1);
        add(&self.bytes_in, bytes as u64 + 4);
    }

    pub fn opened(&self) {
        add(&self.opened, 1);
    }

    pub fn closed(&self) {
        add(&self.closed, 1);
    }

    pub fn numbers(&self) -> TrafficNumbers {
        let get = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        TrafficNumbers {
            requests: get(&self.requests),
            responses: get(&self.responses),
            bytes_out: get(&self.bytes_out),
            bytes_in: get(&self.bytes_in),
            // Read in this order, so that there are never more closed connections than opened ones.
            closed: get(&self.closed),
            opened: get(&self.opened),
        }
    }
}

fn add(counter: &AtomicU64, more: u64) {
    counter.fetch_add(more, Ordering::Relaxed);
}
