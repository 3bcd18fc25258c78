//! What only the active controller knows. It is never written to the log, and each new leader begins with its own.

use std::collections::BTreeSet;

use kraftd_base::time::Time;
use kraftd_protocol::{Epoch, NodeId, Offset, Uuid};

use super::{
    State,
    access::mutation_quota::MutationCounts,
    brokers::{
        Session,
        deaths::{Death, Deaths},
        progress::Progress,
        refusals::Refusals,
        sessions::Sessions,
    },
    moves::mover::Mover,
    partitions::{balance::Returning, minimums::MinimumChanges, notes::Notes},
    topics::{TopicIdPartition, refused_topics::RefusedTopics},
};

/// Handlers may change this, because it is not replicated.
#[derive(Default)]
pub struct LeaderState {
    pub sessions: Sessions,
    pub deaths: Deaths,
    pub progress: Progress,
    pub refusals: Refusals,
    pub refused_topics: RefusedTopics,
    pub minimums: MinimumChanges,
    pub mover: Mover,
    pub(super) notes: Notes,
    pub(super) returning: Returning,
    /// The state in which the last check has found no partition to take off a broker in maintenance.
    pub(super) without_hand_overs: Option<State>,
    /// The partitions whose reassignment waited only for their leader at the last check, with its leader epoch.
    pub(super) leaders_of_reassignments: BTreeSet<(TopicIdPartition, Epoch)>,
    /// The last replica for whose directory this leader has asked since its activation.
    pub(super) last_asked_directory: Option<(NodeId, TopicIdPartition)>,
    /// Where the two periodic passes over the partitions without a leader continue.
    pub(super) next_unfinished_election: Option<TopicIdPartition>,
    pub(super) next_missing_leader: Option<TopicIdPartition>,
    /// What clients with a `controller_mutation_rate` have done lately.
    pub(super) mutations: MutationCounts,
}

impl LeaderState {
    /// Returns the state of a new leader. `log_end` is the end of the log, which holds the records of earlier leaders.
    pub fn activate(state: &State, now: Time, log_end: Offset) -> LeaderState {
        LeaderState {
            sessions: Sessions::activate(&state.brokers, now),
            minimums: MinimumChanges::activate(log_end),
            ..LeaderState::default()
        }
    }

    /// Records that a dead process leaves its ISRs, if Kafka would not have fenced it yet. A first session may last
    /// longer than Kafka's, and no unclean election waits for that.
    pub(super) fn on_dead_leaving(&mut self, session: Session, now: Time, timeout_ms: u64) {
        let last = self.sessions.last_contact(session);
        let session_end = last.map(|last| last.plus_ms(timeout_ms));
        if let Some(session_end) = session_end.filter(|end| now < *end) {
            self.deaths.set(session, Death::Fenced { session_end });
        }
    }

    pub(super) fn end_session(&mut self, session: Session) {
        self.sessions.end(session);
        self.deaths.on_session_end(session);
    }

    /// Whether a broker has reported that it applied the newest change of a topic's `min.insync.replicas`.
    pub(super) fn knows_minimum(&self, id: NodeId, topic_id: Uuid) -> bool {
        self.progress
            .has_applied(id, self.minimums.newest(topic_id))
    }

    /// Forgets what a broker has reported, because it registers again or is unregistered. Its session stays until it
    /// times out, because the records of the change may be rejected.
    pub(super) fn forget_reports(&mut self, id: NodeId) {
        self.progress.forget(id);
        self.refusals.forget(id);
        // Its new file may ask for fewer replicas.
        self.refused_topics = RefusedTopics::default();
        self.notes.forget_reports(id);
    }

    /// Forgets the minimums of deleted topics, and outdated notes.
    pub(super) fn forget_outdated(&mut self, state: &State) {
        // No check replaces this old state after the last maintenance has ended.
        self.without_hand_overs = None;
        self.minimums.forget_deleted(state);
        self.notes.forget_outdated(state);
    }
}
