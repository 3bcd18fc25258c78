//! Holds the response to a forwarded write until the forwarding broker has the commit. Its client often asks that
//! broker about the change at once.

use kraftd_base::time::{Now, Time};
use kraftd_protocol::{NodeId, Offset, api::Response};
use kraftd_raft::Raft;

use super::{caller::ReplyTo, effect::Effect};

/// The longest wait after the commit. It equals Java's default linger time, which delays every write there.
const MAX_WAIT_MS: u64 = 25;
/// The time that a broker gets to apply what it has fetched.
const APPLY_MS: u64 = 4;

/// Responses whose records are committed.
#[derive(Default)]
pub(super) struct HeldResponses(Vec<Held>);

struct Held {
    effect: Effect,
    broker: NodeId,
    end_offset: Offset,
    until: Time,
}

impl HeldResponses {
    /// Returns the effect that sends the response, unless it must wait.
    pub(super) fn hold(
        &mut self,
        (now, raft): (Now, &Raft),
        reply_to: ReplyTo,
        response: Response,
        end_offset: Offset,
    ) -> Option<Effect> {
        let effect = reply_to.answer(response);
        let is_behind = |id: &NodeId| {
            raft.confirmed_commit(now, *id)
                .is_some_and(|end| end < end_offset)
        };
        let Some(broker) = reply_to
            .forwarding
            .and_then(|it| it.broker)
            .filter(is_behind)
        else {
            return Some(effect);
        };
        let until = now.time.plus_ms(MAX_WAIT_MS);
        self.0.push(Held {
            effect,
            broker,
            end_offset,
            until,
        });
        None
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        self.0.iter().map(|held| held.until).min()
    }

    /// Removes and returns the responses that have waited long enough.
    pub(super) fn release(&mut self, now: Now, raft: &Raft) -> impl Iterator<Item = Effect> {
        for held in &mut self.0 {
            if raft.confirmed_commit(now, held.broker) >= Some(held.end_offset) {
                held.until = held.until.min(now.time.plus_ms(APPLY_MS));
            }
        }
        let due = self.0.extract_if(.., move |held| held.until <= now.time);
        due.map(|held| held.effect)
    }

    /// Returns all responses, because this controller is no longer active.
    pub(super) fn release_all(self) -> impl Iterator<Item = Effect> {
        self.0.into_iter().map(|held| held.effect)
    }
}
