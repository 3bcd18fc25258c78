//! Tells the sessions of brokers about elections and fetches, and has the brokers probed that are in their
//! [first session](kraftd_metadata::brokers::first_sessions).

use kraftd_base::time::Now;
use kraftd_metadata::brokers::{Session, first_sessions::FirstSessions};
use kraftd_protocol::NodeId;

use super::Controller;

impl Controller {
    /// Must be called when this controller has become active.
    pub(super) fn begin_first_sessions(&mut self, now: Now) {
        let session_ms = self.options.metadata.session_timeout_ms;
        let request_ms = self.options.raft.request_timeout_ms;
        if let Some(active) = &mut self.active {
            let brokers = &self.replayed.state().brokers;
            active.leader.sessions.first =
                FirstSessions::new(brokers, now.time, session_ms, request_ms);
        }
    }

    /// Must be called for each Fetch of an authorized sender.
    pub(super) fn note_fetch(&mut self, now: Now, id: NodeId) {
        let brokers = &self.replayed.state().brokers;
        if let Some(sessions) = self.active.as_mut().map(|it| &mut it.leader.sessions) {
            let timeout_ms = self.options.metadata.session_timeout_ms;
            sessions.on_fetch(now.time, timeout_ms, self.raft.is_only_voter());
            if sessions.first.awaits_any()
                && let Some(broker) = brokers.get(id)
            {
                sessions.first.on_sign_of_life((id, broker.epoch), now.time);
            }
        }
    }

    pub(super) fn note_sign_of_life(&mut self, now: Now, session: Session) {
        if let Some(leader) = self.active.as_mut().map(|it| &mut it.leader) {
            leader.sessions.first.on_sign_of_life(session, now.time);
        }
    }

    /// Asks the brokers that have not found this active controller yet for a sign of life.
    pub(super) fn ask_awaited_brokers(&mut self, now: Now) {
        if let Some(active) = &self.active {
            for session in active.leader.sessions.first.awaited() {
                self.processes.ask_for_life(now.time, session);
            }
        }
    }
}
