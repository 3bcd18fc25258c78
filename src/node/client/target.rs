//! Names a running quorum for a command: where its controllers are, and how to authenticate to them.

use std::{sync::mpsc, thread};

use super::{
    connection::{Connector, RequestError},
    probe, quorum,
    remote_log::RemoteLog,
};
use crate::{
    config::{Identity, Voter, listeners::host_port},
    protocol::{ErrorCode, OffsetAndEpoch},
    transport::PeerError,
};

/// A running quorum.
#[derive(Clone)]
pub struct Target {
    /// Some of its controllers.
    pub servers: Vec<(String, u16)>,
    pub connector: Connector,
}

impl Target {
    /// Returns the quorum of a node.
    pub fn of(identity: &Identity, connector: Connector) -> Target {
        let voters = identity.voters.iter().map(|it| (it.host.clone(), it.port));
        let servers = voters.chain(identity.bootstrap_servers.clone()).collect();
        Target { servers, connector }
    }

    /// Connects to the leader.
    pub fn leader(&self) -> Result<RemoteLog, RequestError> {
        let start = OffsetAndEpoch::default();
        self.first(move |address, connector| RemoteLog::open_at(address, start, connector))
    }

    /// Returns the voters according to the leader or, if there is none, the registered controllers.
    pub fn voters(&self) -> Result<Vec<Voter>, RequestError> {
        let described = self.leader().and_then(|mut log| log.describe_quorum());
        let registered = |error| {
            let controllers = self.first(probe::registered_controllers);
            controllers.ok().filter(|it| !it.is_empty()).ok_or(error)
        };
        let voters = described.map(|response| quorum::voters_of(&response));
        voters.or_else(registered)
    }

    /// Asks all servers at once, so that a host that is down delays nothing, and returns the first success. The error
    /// says what each server has answered.
    fn first<T: Send + 'static>(
        &self,
        ask: impl Fn((&str, u16), &Connector) -> Result<T, RequestError> + Clone + Send + 'static,
    ) -> Result<T, RequestError> {
        let (sender, answers) = mpsc::channel();
        for (index, (host, port)) in self.servers.iter().cloned().enumerate() {
            let (sender, ask, connector) = (sender.clone(), ask.clone(), self.connector.clone());
            let run = move || sender.send((index, ask((&host, port), &connector))).is_ok();
            thread::Builder::new().spawn(run)?;
        }
        drop(sender);
        let mut errors = Vec::new();
        for (index, answer) in answers {
            match answer {
                Ok(answer) => return Ok(answer),
                Err(error) => errors.push((index, error)),
            }
        }
        errors.sort_by_key(|(index, _)| *index);
        let lines = errors.iter().map(|(index, error)| {
            let (host, port) = &self.servers[*index];
            format!("{}: {error}", host_port(host, *port))
        });
        let reason = lines.collect::<Vec<_>>().join("\n");
        // A controller that has answered knows more than one that is down.
        let rank = |it: &RequestError| (it.code == ErrorCode::NONE, it.kind == PeerError::Refused);
        let errors = errors.into_iter().map(|(_, error)| error);
        Err(match errors.min_by_key(rank) {
            Some(error) => RequestError { reason, ..error },
            None => RequestError::new(PeerError::Other, NO_SERVERS),
        })
    }
}

const NO_SERVERS: &str = "the file names no controller. Use --bootstrap-controller HOST:PORT";
