//! Names a running quorum for a command: where its controllers are, and how to authenticate to them.

use std::{sync::mpsc, thread};

use kraftd_protocol::{ErrorCode, OffsetAndEpoch};

use super::{
    connection::{Connector, RequestError},
    probe, quorum,
    remote_log::RemoteLog,
};
use crate::{
    config::{Identity, Voter, listeners::host_port},
    transport::PeerError,
};

/// A running quorum.
#[derive(Clone)]
pub struct Target {
    /// Some of its controllers.
    pub servers: Vec<(String, u16)>,
    pub connector: Connector,
    /// If it is known, a leader of another cluster does not count.
    pub cluster_id: Option<String>,
}

impl Target {
    /// Returns the quorum of a node.
    pub fn of(identity: &Identity, connector: Connector) -> Target {
        let voters = identity.voters.iter().map(|it| (it.host.clone(), it.port));
        let servers = voters.chain(identity.bootstrap_servers.clone()).collect();
        Target {
            servers,
            connector,
            cluster_id: None,
        }
    }

    /// Connects to the leader.
    pub fn leader(&self) -> Result<RemoteLog, RequestError> {
        let target = self.clone();
        self.first(move |address, _| target.leader_through(address))
    }

    /// Connects to the leader that this controller names.
    pub fn leader_through(&self, address: (&str, u16)) -> Result<RemoteLog, RequestError> {
        let mut leader = RemoteLog::open_at(address, OffsetAndEpoch::default(), &self.connector)?;
        match &self.cluster_id {
            Some(id) if !leader.is_in_cluster(id)? => Err(RequestError::refused(
                ErrorCode::INCONSISTENT_CLUSTER_ID,
                format!(
                    "the controller belongs to another cluster than the node of this file, whose cluster id is {id}"
                ),
            )),
            Some(_) | None => Ok(leader),
        }
    }

    /// Returns the voters according to the leader. Without one, any kraftd names them, and Java names its registered
    /// controllers. A voter has an empty host if its address is unknown, as it may be before Kafka 3.7.
    pub fn voters(&self) -> Result<Vec<Voter>, RequestError> {
        let registered = || {
            self.first(probe::registered_controllers)
                .ok()
                .filter(|it| !it.is_empty())
        };
        let described = self
            .leader()
            .and_then(|mut log| Ok((log.describe_quorum()?, log.address)));
        let (response, (host, port)) = match described {
            Ok(described) => described,
            Err(error) if error.is_silence() => return Err(error),
            Err(error) => return self.known_voters().or_else(registered).ok_or(error),
        };
        if !response.nodes.is_empty() {
            return Ok(quorum::voters_of(&response));
        }
        let (quorum, mut known) = (
            quorum::partition_of(response)?,
            registered().unwrap_or_default(),
        );
        known.push(Voter {
            id: quorum.leader_id,
            host,
            port,
        });
        let voter = |id| {
            let unknown = Voter {
                id,
                host: String::new(),
                port: 0,
            };
            known
                .iter()
                .find(|it| it.id == id)
                .cloned()
                .unwrap_or(unknown)
        };
        let mut voters =
            Vec::from_iter(quorum.current_voters.iter().map(|it| voter(it.replica_id)));
        voters.sort_by_key(|it| it.id);
        Ok(voters)
    }

    /// Returns the voters in the log, according to the leader.
    pub fn voters_in_log(&self) -> Result<Vec<Voter>, RequestError> {
        self.first(quorum::voters_in_log)
    }

    /// Returns the voters that the first kraftd to answer knows, also without a leader.
    pub(crate) fn known_voters(&self) -> Option<Vec<Voter>> {
        self.first(quorum::known_voters).ok()
    }

    /// Asks all servers at once, so that a host that is down delays nothing, and returns the first success. The error
    /// says what each server has answered.
    pub fn first<T: Send + 'static>(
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
