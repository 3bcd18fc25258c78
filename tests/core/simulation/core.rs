//! What a simulated node runs: raft alone, or a whole controller with its driver. Both produce the same effects.

use bytes::Bytes;
use kraftd::{
    controller::{Caller, Controller, Effect, LoadedSnapshot, LogEvent, RequestId, SnapshotLoader},
    driver::{Driver, shared::Contact},
    log::LogError,
    metadata::{State, brokers::Session},
    protocol::{
        NodeId, Offset, OffsetAndEpoch,
        api::{Request, Response},
        record_batch::RecordBatch,
    },
    raft::{Raft, SendError, Token},
    time::{Now, Time},
};
use testing::{memory_log::MemoryLog, voters::peer_of};

/// The cluster's id.
pub const CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAXQ";

pub enum Core {
    Raft(Box<Raft>),
    Controller(Box<Driver>),
}

impl Core {
    pub fn raft(&self) -> &Raft {
        match self {
            Core::Raft(raft) => raft,
            Core::Controller(driver) => driver.controller.raft(),
        }
    }

    pub fn controller(&self) -> Option<&Controller> {
        match self {
            Core::Raft(_) => None,
            Core::Controller(driver) => Some(&driver.controller),
        }
    }

    pub fn controller_mut(&mut self) -> &mut Controller {
        match self {
            Core::Raft(_) => panic!("raft knows no brokers"),
            Core::Controller(driver) => &mut driver.controller,
        }
    }

    /// Must be called before each input.
    pub fn begin(&mut self, now: Now) {
        match self {
            Core::Raft(raft) => {
                if raft.deadline().is_some_and(|deadline| deadline <= now.time) {
                    raft.on_timeout(now);
                }
            }
            Core::Controller(driver) => driver.begin(now),
        }
    }

    /// Handles a request. `received` is when the connection read it.
    pub fn on_request(
        &mut self,
        now: Now,
        received: Time,
        token: Token,
        version: i16,
        request: Request,
    ) {
        match self {
            Core::Raft(raft) => raft.on_request(now, token, version, "CONTROLLER", request),
            Core::Controller(driver) => {
                let caller = Caller {
                    token,
                    api_version: version,
                    listener_name: "CONTROLLER".to_owned(),
                    received,
                    sender: Default::default(),
                };
                driver.on_request(now, caller, request);
            }
        }
    }

    /// Reports a broker's heartbeat. Only planted bugs do this: otherwise the driver does it.
    pub fn on_contact(&mut self, (broker, epoch): Session, contact: Contact) {
        match self {
            Core::Raft(_) => {}
            Core::Controller(driver) => {
                let controller = &mut driver.controller;
                controller.on_contact(broker, epoch, contact.at, contact.progress);
            }
        }
    }

    /// Returns whether the present role has sent this request.
    pub fn awaits(&self, from: NodeId, id: RequestId) -> bool {
        let raft = self.raft();
        match id {
            RequestId::Raft(id) => raft.awaits(peer_of(raft.id(), from, id), id),
            RequestId::Registration(_) => !raft.is_leader(),
        }
    }

    pub fn on_response(
        &mut self,
        now: Now,
        from: NodeId,
        id: RequestId,
        outcome: Result<Response, SendError>,
    ) {
        let from = match id {
            RequestId::Raft(id) => peer_of(self.raft().id(), from, id),
            RequestId::Registration(_) => from.into(),
        };
        match (self, id) {
            (Core::Raft(raft), RequestId::Raft(id)) => raft.on_response(now, from, id, outcome),
            (Core::Raft(_), RequestId::Registration(_)) => panic!("raft registers nowhere"),
            (Core::Controller(driver), id) => driver.controller.on_response(now, from, id, outcome),
        }
    }

    pub fn on_disconnect(&mut self, now: Now, peer: NodeId) {
        match self {
            Core::Raft(raft) => raft.on_disconnect(now, peer),
            Core::Controller(driver) => driver.controller.on_disconnect(now, peer),
        }
    }

    pub fn on_resume(&mut self, now: Now) {
        match self {
            Core::Raft(_) => panic!("raft pauses nothing"),
            Core::Controller(driver) => driver.controller.on_resume(now),
        }
    }

    pub fn on_log(&mut self, now: Now, event: LogEvent) {
        match (self, event) {
            (Core::Controller(driver), event) => driver.controller.on_log(now, event),
            (Core::Raft(raft), LogEvent::Durable { end }) => raft.on_durable(now, end),
            (Core::Raft(raft), LogEvent::SnapshotChunkWritten) => {
                raft.on_snapshot_chunk_written(now);
            }
            (Core::Raft(raft), LogEvent::SnapshotWritten { id, bytes }) => {
                raft.on_snapshot_written(now, id, bytes);
            }
            (Core::Raft(_), LogEvent::SnapshotFailed { .. }) => {}
            (Core::Raft(raft), LogEvent::SnapshotInstalled { snapshot, .. }) => {
                raft.on_snapshot_installed(now, snapshot.id, &snapshot.voters);
            }
            (Core::Raft(raft), LogEvent::LogStart { id }) => raft.on_log_start(now, id),
        }
    }

    /// Starts a graceful shutdown. Raft alone only resigns.
    pub fn stop(&mut self, now: Now) {
        match self {
            Core::Raft(raft) => raft.resign(now),
            Core::Controller(driver) => driver.stop(now),
        }
    }

    /// Returns whether the shutdown is complete, so that the process exits.
    pub fn has_ended(&self) -> bool {
        match self {
            Core::Raft(_) => false,
            Core::Controller(driver) => driver.has_ended(),
        }
    }

    /// Returns the state that reads are answered from.
    pub fn stable_state(&self) -> Option<&State> {
        self.controller().map(Controller::stable_state)
    }

    /// Returns the end offset of the state that reads are answered from.
    pub fn stable_end(&self) -> Option<Offset> {
        self.controller().map(Controller::stable_end)
    }

    pub fn deadline(&self) -> Option<Time> {
        match self {
            Core::Raft(raft) => raft.deadline(),
            Core::Controller(driver) => driver.deadline(),
        }
    }

    pub fn next_effect(&mut self, now: Now) -> Option<Effect> {
        match self {
            Core::Raft(raft) => {
                raft.append_next_voters(now);
                raft.next_effect().map(Into::into)
            }
            Core::Controller(driver) => driver.next_effect(now),
        }
    }
}

/// Reads a snapshot as a starting node does.
pub fn load(id: OffsetAndEpoch, mut bytes: Bytes) -> LoadedSnapshot {
    let batches = std::iter::from_fn(|| RecordBatch::split_off(&mut bytes).expect("a batch"));
    SnapshotLoader::load(id, batches).expect("a whole snapshot")
}

/// Loads a fetched snapshot of a controller.
pub fn load_fetched(log: &MemoryLog, id: OffsetAndEpoch) -> Result<LoadedSnapshot, LogError> {
    Ok(load(id, log.fetched_snapshot()))
}

/// Does the same for raft alone, whose snapshots hold no state.
pub fn load_nothing(_: &MemoryLog, id: OffsetAndEpoch) -> Result<LoadedSnapshot, LogError> {
    Ok(LoadedSnapshot {
        id,
        ..Default::default()
    })
}
