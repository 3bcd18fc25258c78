//! Changes the voters of a running quorum, and believes only what its leader then reports: an answer can be lost, and a
//! change that was appended can be truncated.

use std::{
    thread,
    time::{Duration, Instant},
};

use kraftd_node::{
    client::{
        connection::{Connector, RequestError},
        probe, quorum,
        target::Target,
    },
    config::Voter,
};
use kraftd_protocol::{
    Epoch, ErrorCode, NodeId, Offset, ReplicaKey,
    api::{Request, Response},
    messages::describe_quorum::{DescribeQuorumResponse, ReplicaState, ResponsePartitionData},
};

use crate::{
    failure::{Outcome, fail},
    inspect::{ReadError, Replica, Start},
};

/// How long a controller may take to answer. A leader answers a change when it is committed.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(200);
/// A voter counts as working if it had the leader's whole log within this time.
const RECENT_MS: i64 = 3_000;
/// Kafka 3.9 has only this version of AddRaftVoter and RemoveRaftVoter.
const CHANGE_VERSION: i16 = 0;

pub struct Quorum {
    pub target: Target,
    pub timeout: Duration,
}

/// What the leader reports.
pub struct View {
    pub leader: Voter,
    state: ResponsePartitionData,
    response: DescribeQuorumResponse,
}

/// What to do next for a change.
pub enum Step {
    /// The voters are as wanted.
    Done,
    Send(Request),
    /// Something is in the way, and may pass.
    Wait(String),
}

impl Quorum {
    pub fn metadata(&self) -> Result<Replica<()>, ReadError> {
        Replica::read(&self.target, Start::Newest, &|_| ())
    }

    pub fn view(&self) -> Outcome<View> {
        let target = self.target.clone();
        let view = self
            .target
            .first(move |address, _| View::through(address, &target));
        view.map_err(|_| {
            "no controller names a leader that describes the quorum. Start the other voters, and \
             see `kraftd status`"
                .into()
        })
    }

    /// Takes steps until the voters are as wanted, and that is committed. `next` may also give up.
    pub fn change(&self, mut next: impl FnMut(&View) -> Outcome<Step>) -> Outcome {
        let began = Instant::now();
        // The leader's epoch and log end when the voters were first seen as wanted.
        let mut seen: Option<(Epoch, Offset)> = None;
        loop {
            let obstacle = match self.view() {
                Err(obstacle) => obstacle,
                Ok(view) => match next(&view)? {
                    Step::Wait(obstacle) => obstacle,
                    Step::Send(request) => {
                        seen = None;
                        self.send(&view.leader, &request)?
                    }
                    Step::Done => {
                        let epoch = view.state.leader_epoch;
                        seen.take_if(|(seen_in, _)| *seen_in != epoch);
                        let (_, end) = *seen.get_or_insert((epoch, view.log_end()));
                        if view.state.high_watermark >= end {
                            return Ok(());
                        }
                        "the leader has not committed the change".to_owned()
                    }
                }
                .into(),
            };
            if began.elapsed() > self.timeout {
                return fail!("after {} s, {obstacle}", self.timeout.as_secs());
            }
            thread::sleep(POLL);
        }
    }

    /// Sends a change, and returns what came of it. Fails if it is useless to send it again.
    fn send(&self, leader: &Voter, request: &Request) -> Outcome<String> {
        let (code, message) = match self
            .target
            .connector
            .connect((&leader.host, leader.port))
            .and_then(|mut it| it.exchange(request, CHANGE_VERSION))
        {
            Ok(Response::AddRaftVoter(it)) => (it.error_code, it.error_message),
            Ok(Response::RemoveRaftVoter(it)) => (it.error_code, it.error_message),
            Ok(_) => unreachable!("an answer is decoded as that of its request"),
            Err(error) => return Ok(format!("the leader {leader} has not answered: {error}")),
        };
        let answer = format!(
            "the leader {leader} has answered {} {}",
            code.name(),
            message.unwrap_or_default()
        );
        match code {
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED => {
                fail!("{answer} The user of this node needs the permission to alter the cluster")
            }
            ErrorCode::INCONSISTENT_CLUSTER_ID | ErrorCode::UNSUPPORTED_VERSION => {
                Err(answer.into())
            }
            _ => Ok(answer),
        }
    }
}

impl View {
    /// Asks the leader that this controller names.
    fn through(address: (&str, u16), target: &Target) -> Result<View, RequestError> {
        let no_leader =
            || RequestError::refused(ErrorCode::LEADER_NOT_AVAILABLE, "no leader commits");
        let leader = quorum::leader(address, &target.connector).ok_or_else(no_leader)?;
        if target.cluster_id.is_some() {
            target.leader_through((&leader.host, leader.port))?;
        }
        let response = quorum::ask((&leader.host, leader.port), &target.connector)?;
        let state = quorum::partition_of(response.clone())?;
        if !state.error_code.is_ok() || state.high_watermark.known().is_none() {
            return Err(no_leader());
        }
        Ok(View {
            leader,
            state,
            response,
        })
    }

    pub fn voters(&self) -> impl Iterator<Item = ReplicaKey> {
        let key = |it: &ReplicaState| ReplicaKey {
            id: it.replica_id,
            directory_id: it.replica_directory_id,
        };
        self.state.current_voters.iter().map(key)
    }

    /// Returns whether a process accepts connections at the address of a voter.
    pub fn answers(&self, id: NodeId, connector: &Connector) -> bool {
        let node = self.response.nodes.iter().find(|node| node.node_id == id);
        let mut listeners = node.into_iter().flat_map(|node| &node.listeners);
        listeners.any(|it| connector.connect((&it.host, it.port)).is_ok())
    }

    /// Returns whether a running voter says that it has this setting turned on.
    pub fn has_turned_on(&self, id: NodeId, key: &str, connector: &Connector) -> bool {
        let voter = quorum::voters_of(&self.response)
            .into_iter()
            .find(|it| it.id == id);
        let settings = voter.and_then(|it| probe::settings(&it, Some(key), connector).ok());
        settings.is_some_and(|it| {
            it.get(key)
                .is_some_and(|it| it.eq_ignore_ascii_case("true"))
        })
    }

    /// Returns whether a voter follows the leader closely.
    pub fn has_kept_up(&self, id: NodeId) -> bool {
        let caught_up_ms = |id| {
            self.replica(id)
                .map_or(-1, |it| it.last_caught_up_timestamp)
        };
        id == self.state.leader_id
            || caught_up_ms(id) >= (caught_up_ms(self.state.leader_id) - RECENT_MS).max(0)
    }

    /// Returns the end of the leader's log. A leader that is removing itself is not listed, and has no known end.
    fn log_end(&self) -> Offset {
        self.replica(self.state.leader_id)
            .map_or(Offset(i64::MAX), |it| it.log_end_offset)
    }

    fn replica(&self, id: NodeId) -> Option<&ReplicaState> {
        self.state
            .current_voters
            .iter()
            .find(|it| it.replica_id == id)
    }
}
