//! The limit of open files. Each connection and each file of the log uses a file descriptor. If the process ran
//! out of them, it could no longer write its log, so connections may use only what the log does not need.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::warn;

use crate::{log::engine::FILE_BYTES, server::prober::MAX_OPEN_PROBES};

/// File descriptors for snapshots, connections to peers, probes, and everything else.
const RESERVED: u64 = 64 + MAX_OPEN_PROBES as u64;
/// The log engine's files can take this many times the size of the retained log: the engine deletes files only
/// when they have grown to more than twice that size.
const LOG_OVERHEAD: u64 = 3;
/// Enough for a few hundred brokers with five connections each. A lower limit causes a warning.
const ENOUGH: u64 = 4_096;
/// The highest limit to count on, since limits may be infinite.
const MOST: u64 = 1 << 20;
/// Connections may use at least one in this many files, however large the log may grow.
const LEAST_PART: u64 = 4;

/// Watches of brokers' listeners may use one in this many files.
const PART_OF_WATCHES: u64 = 8;

/// Returns how many watches can be open.
pub(crate) fn room_for_watches() -> usize {
    (raise_limit() / PART_OF_WATCHES) as usize
}

/// Raises the limit as far as permitted, as the JVM does. Returns how many connections can be open in addition
/// to a log that retains up to `log_bytes` (`None` if that has no limit).
pub(crate) fn room_for_connections(log_bytes: Option<u64>) -> usize {
    let limit = raise_limit();
    let log_files = log_bytes
        .map(|bytes| bytes.div_ceil(FILE_BYTES))
        .map_or(MOST, |files| files.saturating_mul(LOG_OVERHEAD));
    let room = limit.saturating_sub(log_files.saturating_add(RESERVED + limit / PART_OF_WATCHES));
    let room = room.max(limit / LEAST_PART);
    if limit < ENOUGH {
        warn!(
            "the limit of open files is only {limit}: that leaves {room} for connections, and each broker needs up to five. \
             Raise the limit (ulimit -n, or LimitNOFILE= in systemd)"
        );
    }
    room as usize
}

fn raise_limit() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: limit.maximum,
        ..limit
    };
    let limit = match setrlimit(Resource::Nofile, raised) {
        Ok(()) => raised.current,
        Err(_) => limit.current,
    };
    limit.unwrap_or(MOST).min(MOST)
}
