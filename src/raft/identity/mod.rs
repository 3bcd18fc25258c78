//! Decides whether a peer is the replica that this node takes it for, and whether it shares this node's history.
//! [`judge`] lists the rules, and says why they are safe.
//!
//! Each request and response becomes a [`Message`]. [`Raft::judge`] sees it before any epoch is adopted, and changes
//! nothing. [`Raft::screen`] acts on its [`Verdict`]. The other files collect the evidence:
//!
//! - [`origin`]: the id of this node's history, which it sends as a [`claim`]
//! - [`newer_logs`]: replicas that have records which no leader of this quorum has written
//! - [`duplicate_ids`]: the directories that fetch under the id of a static voter
//! - [`founder`]: a node that was formatted as the only voter
//! - [`moved`]: voters at new addresses, and copies of voters
//! - [`report`]: what the log and `kraftd status` say about refused peers

pub(crate) mod claim;
mod duplicate_ids;
mod founder;
mod judge;
mod message;
mod moved;
mod newer_logs;
mod origin;
pub(crate) mod report;

use std::collections::BTreeMap;

use kraftd_base::time::Now;
use kraftd_protocol::{NodeId, Uuid};

use self::{duplicate_ids::DuplicateIds, judge::Stop, message::Kind, newer_logs::Suspect};
pub(super) use self::{
    judge::{Doubt, Refusal, Verdict},
    message::Message,
    moved::Moved,
};
use super::{Raft, role::Role};

/// What a leader has learned in its epoch about the nodes that fetch from it.
#[derive(Clone, Debug, Default)]
pub(super) struct Fetchers {
    pub duplicate_ids: DuplicateIds,
    /// The history id of each voter that has sent a claim. Collected only while the leader has no id.
    pub history_ids: BTreeMap<NodeId, Option<Uuid>>,
    pub suspects: BTreeMap<NodeId, Suspect>,
}

impl Raft {
    /// Judges a message, keeps the evidence in it, and stops this node if that is the verdict.
    pub(super) fn screen(&mut self, now: Now, message: &Message) -> Verdict {
        let verdict = self.judge(now, message);
        self.report(now, message, verdict);
        if let Kind::Fetch { replica, end } = message.kind {
            if let Some(end) = end {
                self.note_log_end(replica.id, end, verdict);
            }
            if message.epoch == self.state.epoch {
                self.note_directory(now, replica, verdict);
                if let (Verdict::Accept, Some(claim)) = (verdict, &message.claim) {
                    self.note_history_id(replica, claim);
                }
            }
        }
        if let (Verdict::Refuse(Refusal::OtherHistory), Role::Prospective(prospective)) =
            (verdict, &mut self.role)
        {
            prospective.strangers.extend(message.answering_voter());
        }
        match verdict {
            Verdict::Stop(Stop::FoundedAgain) => self.stop_for_older_quorum(now),
            Verdict::Stop(Stop::Outnumbered) => self.stop_for_other_history(),
            Verdict::Stop(Stop::Copy) => self.stop_as_copy(),
            Verdict::Accept | Verdict::DoNotCount(_) | Verdict::Refuse(_) => {}
        }
        verdict
    }

    fn fetchers_mut(&mut self) -> Option<&mut Fetchers> {
        let Role::Leader(leader) = &mut self.role else {
            return None;
        };
        Some(&mut leader.fetchers)
    }
}
