//! What the controller sees of the process of each broker: its connection, its fetches, and the results of probes.

use super::Cluster;
use crate::messages::script::Command;

/// The controller probes a broker without a connection at least once in this time.
pub(super) const CHECK_MS: u64 = 50;

/// The connection of a broker, as the active controller sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Connection {
    Open,
    /// The broker has closed it, or has never opened one.
    #[default]
    Closed,
    ClosedByController,
}

/// How the listener of a broker responds to a probe.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Port {
    Answers,
    Refuses,
    #[default]
    Silent,
}

impl Cluster {
    /// Lets time pass, after a Fetch of each broker that reads the metadata.
    pub fn advance(&mut self, ms: u64) {
        for id in self.running() {
            if self.setup.has_probes && self.brokers[&id].reads_metadata() {
                self.report(&format!("fetch {id}"));
                self.broker(id).seen.fetched_at = Some(self.now());
            }
        }
        self.play(&format!("advance {ms}ms"));
    }

    /// The proxy of a live broker refuses connections for a moment, and leaves the broker's own in this state.
    pub fn restart_proxy(&mut self, id: i32, connection: Connection) {
        if self.brokers[&id].reads_metadata() {
            self.note(&format!("the proxy of {id} restarts"));
            self.refuse(id, connection);
            self.connect(id);
            self.note_survival(id);
            self.heartbeat(id, "");
        }
    }

    pub(super) fn connect(&mut self, id: i32) {
        self.set_port(id, Port::Answers);
        self.set_connection(id, Connection::Open);
    }

    /// The listener of a broker refuses from now on, and the controller gets the time to notice that.
    pub(super) fn refuse(&mut self, id: i32, connection: Connection) {
        self.set_port(id, Port::Refuses);
        self.set_connection(id, connection);
        if self.setup.has_probes {
            self.advance(CHECK_MS);
        }
    }

    pub(super) fn set_port(&mut self, id: i32, port: Port) {
        if self.setup.has_probes && self.brokers[&id].port != port {
            self.broker(id).port = port;
            self.report(&match port {
                Port::Answers => format!("listen 910{id}"),
                Port::Refuses => format!("listen 910{id} refuse"),
                Port::Silent => format!("listen 910{id} mute"),
            });
        }
    }

    fn set_connection(&mut self, id: i32, connection: Connection) {
        if self.setup.has_probes && self.brokers[&id].seen.connection != connection {
            self.broker(id).seen.connection = connection;
            self.report(&match connection {
                Connection::Open => format!("connect {id}"),
                Connection::Closed => format!("disconnect {id}"),
                Connection::ClosedByController => format!("disconnect {id} here"),
            });
        }
    }

    /// Plays a command that writes no record, so that the brokers have nothing to do.
    fn report(&mut self, line: &str) {
        self.script += &format!("{line}\n");
        let answer = self.world.play(&mut Command::parse(line));
        assert_eq!(answer.as_deref(), Ok(""), "{}", self.script);
    }
}
