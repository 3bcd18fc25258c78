//! The limits of one request. The controller serves the quorum only between two requests, so none may take it seconds.
//!
//! An operation writes at most 10,000 records, as in Kafka. But items that fail or change nothing cost time, too.

use kraftd_metadata::{ApiError, changes::Author};
use kraftd_protocol::{
    ErrorCode, Offset,
    api::{ApiKey, Request},
    wire::{Malformed, Reader},
};
use kraftd_security::Sender;

use super::apis;

/// The topics, reassignments, filters or users that an administrator may name in one request.
pub const MAX_ITEMS: usize = 25_000;
/// The same for elections and ACLs. Tools name all of them, and most need no work.
pub const MAX_CHEAP_ITEMS: usize = 100_000;
/// A resource with this many settings counts as one item. MirrorMaker sends all settings of all its topics in one
/// request.
const USUAL_SETTINGS: usize = 64;
/// The names and hosts of all listeners of a voter. They fit into a record, also in upper case.
const MAX_LISTENER_BYTES: usize = 10_000;

/// The limits of one API, as its row in [`apis`] states them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// The memory of all lists, when decoded.
    list_bytes: usize,
    /// The most items, and how to count them. The requests of brokers have none: a broker would repeat a refused one
    /// for ever.
    items: Option<(usize, Size)>,
    listener_bytes: Option<Size>,
}

type Size = fn(&Request) -> usize;

pub(super) const USUAL: Limits = Limits::of_lists(24 << 20);
/// `kafka-topics.sh --describe` names all partitions of the cluster, and a broker may name all that it leads.
pub(super) const WHOLE_CLUSTER: Limits = Limits::of_lists(72 << 20);
/// For requests in which a partition takes only four bytes.
pub(super) const DENSE: Limits = Limits::of_lists(8 << 20);
/// For the listeners, directories or features of one node.
pub(super) const ONE_NODE: Limits = Limits::of_lists(64 << 10);

impl Limits {
    const fn of_lists(list_bytes: usize) -> Limits {
        Limits {
            list_bytes,
            items: None,
            listener_bytes: None,
        }
    }

    pub(crate) const fn items(self, most: usize, count: Size) -> Limits {
        Limits {
            items: Some((most, count)),
            ..self
        }
    }

    pub(crate) const fn listeners(self, bytes: Size) -> Limits {
        Limits {
            listener_bytes: Some(bytes),
            ..self
        }
    }
}

/// Decodes the body of a request, unless its lists take too much memory. Even the refusal of such a request would take
/// too long, because it repeats each item.
pub fn decode(key: ApiKey, version: i16, reader: &mut Reader) -> Result<Request, Malformed> {
    reader.limit_budget(apis::find(key).map_or(USUAL, |api| api.limits).list_bytes);
    Request::decode(key, version, reader)
}

pub(super) fn check(sender: &Sender, request: &Request) -> Result<(), ApiError> {
    let limits = apis::row_of(request).limits;
    if let Some((most, count)) = limits.items
        && count(request) > most
    {
        let message = format!("The request has more than {most} items. Split it.");
        // Not all clients show the message.
        tracing::warn!(
            "{}: {} was refused. {message}",
            Author::of(sender, Offset::NONE),
            request.api_key().name()
        );
        return Err(ApiError::new(ErrorCode::POLICY_VIOLATION, message));
    }
    if limits
        .listener_bytes
        .is_some_and(|bytes| bytes(request) > MAX_LISTENER_BYTES)
    {
        let message = format!(
            "The names and hosts of the listeners have more than {MAX_LISTENER_BYTES} bytes. Shorten them."
        );
        return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
    }
    Ok(())
}

/// Returns the number of items that a resource with these settings counts as.
pub(super) fn weight<T>(settings: &[T]) -> usize {
    match settings.len() {
        ..=USUAL_SETTINGS => 1,
        many => many,
    }
}

/// Adds up the sizes. An empty entry counts as one.
pub(super) fn sum<T>(entries: &[T], size: impl Fn(&T) -> usize) -> usize {
    entries.iter().map(|it| size(it).max(1)).sum()
}
