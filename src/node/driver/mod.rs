//! Everything between the core and the I/O of a node. The caller hands in the disk, the network and the time, so the
//! server and all tests run this code.
//!
//! - [`Driver`] tells a controller what is due before each input, and shuts it down gracefully.
//! - [`perform`] performs the effects, of a controller or of raft alone. No other code looks at them.
//! - [`Disk`] does the jobs for the log. Batches that wait share a sync (group commit).
//! - [`Tail`] answers fetches of the newest batches from memory.
//! - [`shared`] has what the connections use without waiting for the controller: heartbeats, ACL rules, members,
//!   quotas and credentials.
//! - [`restore()`] reads the state of a controller from its disk.

mod disk;
mod effects;
mod responses;
mod restore;
mod restored_accounts;
pub mod shared;
mod tail;

use std::{collections::BTreeMap, mem, sync::Arc};

pub use disk::{Disk, Done, Load, MAX_UNSYNCED_BYTES, Task};
pub use effects::{Io, is_fetched_batch, perform};
use kraftd_base::{
    stopping::{Cluster, ControllerStop, Step},
    time::{Now, Time},
};
use kraftd_controller::{Caller, Controller, Effect};
use kraftd_metadata::brokers::Session;
use kraftd_protocol::{Offset, api::Request};
use kraftd_raft::Token;
pub use responses::{snapshot_event, with_records, with_snapshot_part};
pub use restore::restore;
pub use restored_accounts::RestoredAccounts;
pub use tail::Tail;

use self::shared::{Contact, SharedState, session_of};

/// Runs a controller. For each input, the caller calls [`Driver::begin`], passes the input to the controller, and
/// performs all effects that [`Driver::next_effect`] returns.
pub struct Driver {
    pub controller: Controller,
    shared: Arc<SharedState>,
    /// The heartbeats that the controller has not answered yet. It may have to commit records first.
    heartbeats: BTreeMap<Token, Session>,
    /// Whether the controller has had an input since its state was last published.
    has_new_input: bool,
    /// The end of the committed metadata at that time, and whether the node had caught up.
    published: Option<(Offset, bool)>,
    /// When the disk began to save the quorum state, or to truncate. The next effect is taken when it is done.
    saves_since: Option<Time>,
    /// Set once the node has been told to stop.
    stop: Option<ControllerStop>,
    /// When to continue the shutdown if no input arrives earlier.
    next_stop_check: Option<Time>,
    has_ended: bool,
}

impl Driver {
    pub fn new(controller: Controller, shared: Arc<SharedState>) -> Driver {
        Driver {
            controller,
            shared,
            heartbeats: BTreeMap::new(),
            has_new_input: true,
            published: None,
            saves_since: None,
            stop: None,
            next_stop_check: None,
            has_ended: false,
        }
    }

    /// Tells the controller what comes before its next input: when each broker was last heard from, so that a
    /// heartbeat counts even while it waits in a queue, and that a timer has expired, if one has.
    pub fn begin(&mut self, now: Now) {
        self.has_new_input = true;
        self.shared.heartbeats.on_busy(now.time);
        let contacts = self.shared.heartbeats.take_contacts(now.time);
        for ((broker, epoch), Contact { at, progress }) in contacts {
            self.controller.on_contact(broker, epoch, at, progress);
        }
        let deadline = self.controller.deadline();
        if deadline.is_some_and(|deadline| deadline <= now.time) {
            self.controller.on_timeout(now);
        }
    }

    /// Passes a request to the controller.
    pub fn on_request(&mut self, now: Now, caller: Caller, request: Request) {
        if let Request::BrokerHeartbeat(heartbeat) = &request {
            self.heartbeats.insert(caller.token, session_of(heartbeat));
        }
        self.controller.on_request(now, caller, request);
    }

    /// Starts a graceful shutdown.
    pub fn stop(&mut self, now: Now) {
        let cluster = cluster(&self.controller);
        self.stop = Some(ControllerStop::begin(now.time, cluster));
    }

    /// Returns the next effect to perform. During a shutdown, its next step follows when there are no more effects.
    pub fn next_effect(&mut self, now: Now) -> Option<Effect> {
        if let Some(since) = self.saves_since.take() {
            self.controller.on_state_saved(now.time.ms_since(since));
        }
        loop {
            if mem::take(&mut self.has_new_input) {
                self.controller.on_work_done(now.time);
                let newest = Some((
                    self.controller.stable_end(),
                    self.controller.has_caught_up(),
                ));
                let has_new_metadata = mem::replace(&mut self.published, newest) != newest;
                self.shared.publish(&self.controller, has_new_metadata);
            }
            if let Some(effect) = self.controller.next_effect() {
                let answered = effects::answered(&effect);
                if let Some(session) = answered.and_then(|token| self.heartbeats.remove(&token)) {
                    self.shared.heartbeats.on_answered(session);
                    // The broker could send no other heartbeat until now.
                    let (broker, epoch) = session;
                    self.controller.on_contact(broker, epoch, now.time, None);
                }
                self.saves_since = effects::blocks(&effect).then_some(now.time);
                return Some(effect);
            }
            let stop = self.stop.as_mut()?;
            let is_dispensable = self.controller.raft().is_shut_down();
            match stop.next(now.time, cluster(&self.controller), is_dispensable) {
                Step::ServeUntil(then) => {
                    self.next_stop_check = Some(then);
                    return None;
                }
                Step::HandOver => {
                    self.controller.shutdown(now);
                    self.has_new_input = true;
                }
                Step::End => {
                    self.has_ended = true;
                    return None;
                }
            }
        }
    }

    pub fn is_stopping(&self) -> bool {
        self.stop.is_some()
    }

    /// Returns whether the shutdown is complete. The process then exits when the disk has done its jobs.
    pub fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Must be called when the node begins to wait for its next input.
    pub fn rest(&self) {
        self.shared.heartbeats.on_idle();
    }

    /// Returns when to call [`Driver::begin`] if there is no input before.
    pub fn deadline(&self) -> Option<Time> {
        let deadline = self.controller.deadline().into_iter();
        deadline.chain(self.next_stop_check).min()
    }
}

/// Returns what a stopping controller needs to know about its cluster.
fn cluster(controller: &Controller) -> Cluster {
    let mut cluster = Cluster {
        has_leader: controller.leader().is_some(),
        has_uncommitted_steps: controller.has_uncommitted_steps(),
        registered_brokers: controller.stable_state().brokers.count(),
        ..Cluster::default()
    };
    let brokers = controller.stable_state().brokers.iter();
    for (_, broker) in brokers.filter(|(_, broker)| !broker.fenced) {
        cluster.active_brokers += 1;
        cluster.leaving_brokers += usize::from(broker.in_controlled_shutdown);
    }
    cluster
}
