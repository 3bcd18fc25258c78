//! The quota `controller_mutation_rate`: how many partitions a client may create and delete per second
//! (`ControllerMutationQuotaManager`, KIP-599).
//!
//! Only the active controller counts them. The counts are not replicated, so they restart with each active controller.

use kraftd_protocol::ErrorCode;

use super::{
    quotas::SharedBy,
    token_bucket::{Buckets, Rate},
};
use crate::{ApiError, Cx, State};

const KEY: &str = "controller_mutation_rate";

/// What clients with a quota have done lately.
pub(crate) type MutationCounts = Buckets<SharedBy>;

/// The quota of the client that has sent a request.
pub(crate) struct MutationQuota {
    /// `None` if there is no limit.
    quota: Option<(SharedBy, Rate)>,
    is_strict: bool,
    /// How long the client must pause after the response.
    pub throttle_time_ms: i32,
}

impl MutationQuota {
    /// From API version `strict_since` on, a client that has used up its quota gets errors. Older clients do not know
    /// the error, and only have to pause.
    pub(crate) fn of_sender(state: &State, cx: &Cx, strict_since: i16) -> MutationQuota {
        let sender = cx.access.sender().filter(|_| cx.options.has_client_quotas);
        let quota = sender.and_then(|sender| state.quotas.of_sender(sender, KEY));
        let burst_seconds = cx.options.mutation_burst_seconds;
        let rate = |per_second| Rate {
            per_second,
            burst_seconds,
        };
        MutationQuota {
            quota: quota.map(|(client, per_second)| (client, rate(per_second))),
            is_strict: cx.api_version >= strict_since,
            throttle_time_ms: 0,
        }
    }

    /// Counts partitions that are about to be created or deleted, or refuses that.
    pub(crate) fn count(&mut self, cx: &mut Cx, partitions: usize) -> Result<(), ApiError> {
        let Some((client, rate)) = &self.quota else {
            return Ok(());
        };
        let now = cx.now.time;
        let bucket = cx.leader.mutations.of(client.clone(), *rate, now);
        let owed_ms = bucket.pause_ms(*rate, now);
        if self.is_strict && owed_ms > 0 {
            self.throttle_time_ms = owed_ms;
            return Err(ApiError::new(ErrorCode::THROTTLING_QUOTA_EXCEEDED, ""));
        }
        bucket.take(*rate, partitions as f64, now);
        if !self.is_strict {
            self.throttle_time_ms = bucket.pause_ms(*rate, now);
        }
        Ok(())
    }
}
