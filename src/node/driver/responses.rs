//! Completes responses with what was read from the log or from a snapshot, and reports the result of writing one.

use bytes::Bytes;
use kraftd_controller::LogEvent;
use kraftd_protocol::{ErrorCode, OffsetAndEpoch, api::Response, messages::fetch::FetchResponse};
use kraftd_raft::{SnapshotRead, Token};

use crate::log::LogError;

/// Puts records into the response to a Fetch.
pub fn with_records(mut response: FetchResponse, records: Bytes) -> Response {
    let topics = response.responses.iter_mut();
    if let Some(partition) = topics.flat_map(|topic| &mut topic.partitions).next() {
        partition.records = Some(records);
    }
    response.into()
}

/// Returns the event that reports the result of writing snapshot `id`. The node can continue without the snapshot if
/// there was no room for it: its log is whole. Any other error is returned.
pub fn snapshot_event(
    id: OffsetAndEpoch,
    written: Result<u64, LogError>,
) -> Result<LogEvent, LogError> {
    match written {
        Ok(bytes) => {
            tracing::info!("wrote snapshot {id}: {bytes} bytes");
            Ok(LogEvent::SnapshotWritten { id, bytes })
        }
        Err(error) if error.is_out_of_space() => {
            tracing::error!(
                "cannot write snapshot {id}; retrying within a minute. Until then the log grows, and this node stops \
                 if the log fills the disk: {error}"
            );
            Ok(LogEvent::SnapshotFailed { id })
        }
        Err(error) => Err(error),
    }
}

/// Puts the part of a snapshot that was read into the response to a FetchSnapshot. If the snapshot no longer exists,
/// the response says so; any other error is returned.
pub fn with_snapshot_part(
    read: SnapshotRead,
    part: Result<Bytes, LogError>,
) -> Result<(Token, Response), LogError> {
    let (token, mut response) = (read.token, read.response);
    let topics = response.topics.iter_mut();
    let Some(partition) = topics.flat_map(|topic| &mut topic.partitions).next() else {
        return Ok((token, response.into()));
    };
    match part {
        Ok(bytes) => partition.unaligned_records = bytes,
        Err(LogError::SnapshotNotFound(id)) => {
            tracing::info!("a replica requested snapshot {id}, which has been deleted");
            partition.error_code = ErrorCode::SNAPSHOT_NOT_FOUND;
        }
        Err(error) => return Err(error),
    }
    Ok((token, response.into()))
}
