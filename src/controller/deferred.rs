//! Responses that wait until the records that they depend on are committed.

use std::collections::VecDeque;

use kraftd_base::time::{Now, Time};
use kraftd_protocol::{
    ErrorCode, Offset,
    api::{Request, Response},
};
use kraftd_raft::Raft;

use super::{Lane, caller::ReplyTo, effect::Effect, read_your_writes::HeldResponses};

/// Maximum number of responses that wait. Further requests are told to try again. Brokers and administrators each
/// have this many, so that abandoned writes of administrators cannot crowd out those of brokers.
pub(super) const MAX_DEFERRED_REPLIES: usize = 10_000;
/// Administrators are ahead of the quorum if one of their responses has waited longer than this for its commit.
const MAX_ADMIN_WAIT_MS: u64 = 1_000;

/// The waiting responses of an active controller, in the order of the offsets that they wait for.
#[derive(Default)]
pub(super) struct Deferred {
    replies: VecDeque<Reply>,
    /// For each reply to an administrator: the offset that it waits for, and since when.
    admin_waits: VecDeque<(Offset, Time)>,
    committed: HeldResponses,
}

struct Reply {
    reply_to: ReplyTo,
    /// Determines the form of the error response, in case the records are not committed.
    request: Request,
    response: Response,
    /// The response may be sent when everything below this offset is committed and stable.
    end_offset: Offset,
}

impl Deferred {
    pub(super) fn is_full(&self, lane: Lane) -> bool {
        let of_admins = self.admin_waits.len();
        let waiting = match lane == Lane::Admin {
            true => of_admins,
            false => self.replies.len() - of_admins,
        };
        waiting >= MAX_DEFERRED_REPLIES
    }

    /// Returns whether administrators write faster than the quorum commits. Only a commit ends that. The requests of
    /// brokers do not count, so they cannot lock the administrators out.
    pub(super) fn are_admins_ahead(&self, now: Now) -> bool {
        let oldest = self.admin_waits.front();
        oldest.is_some_and(|(_, since)| now.time.ms_since(*since) > MAX_ADMIN_WAIT_MS)
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        self.committed.deadline()
    }

    pub(super) fn park(
        &mut self,
        now: Now,
        reply_to: ReplyTo,
        request: Request,
        response: Response,
        end_offset: Offset,
    ) {
        let last = self
            .replies
            .back()
            .map_or(Offset(0), |reply| reply.end_offset);
        assert!(end_offset >= last, "later operations end later in the log");
        if Lane::of_write(&request) == Lane::Admin {
            self.admin_waits.push_back((end_offset, now.time));
        }
        self.replies.push_back(Reply {
            reply_to,
            request,
            response,
            end_offset,
        });
    }

    /// Removes and returns the responses that may be sent, now that everything below
    /// `stable_end` is committed and stable.
    pub(super) fn release(&mut self, now: Now, raft: &Raft, stable_end: Offset) -> Vec<Effect> {
        let committed = self
            .admin_waits
            .partition_point(|(end, _)| *end <= stable_end);
        self.admin_waits.drain(..committed);
        let waiting = self
            .replies
            .partition_point(|reply| reply.end_offset <= stable_end);
        let mut released: Vec<Effect> = self.committed.release(now, raft).collect();
        for it in self.replies.drain(..waiting) {
            released.extend(self.committed.hold(
                (now, raft),
                it.reply_to,
                it.response,
                it.end_offset,
            ));
        }
        released
    }

    /// Answers all waiting requests. The uncommitted ones get an error: this node cannot know whether their
    /// records are in the log of the next leader.
    pub(super) fn fail(self, code: ErrorCode, message: &str) -> Vec<Effect> {
        let replies = self.replies.into_iter();
        replies
            .map(|reply| reply.reply_to.fail(&reply.request, code, message))
            .chain(self.committed.release_all())
            .collect()
    }
}
