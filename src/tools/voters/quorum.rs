//! Changes the voters of a running quorum, and believes only what its leader then reports: an answer can be lost, and a
//! change that was appended can be truncated.

use std::{
    thread,
    time::{Duration, Instant},
};

use kraftd_node::{
    client::{connection::Connector, quorum, target::Target},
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
        let ask = |(host, port): &(String, u16)| {
            let leader = quorum::leader((host, *port), &self.target.connector)?;
            if self.target.cluster_id.is_some() {
                self.target
                    .leader_through((&leader.host, leader.port))
                    .ok()?;
            }
            let response = quorum::ask((&leader.host, leader.port), &self.target.connector).ok()?;
            let state = response.topics.first()?.partitions.first()?.clone();
            let is_committing = state.error_code.is_ok() && state.high_watermark.known().is_some();
            is_committing.then_some(View {
                leader,
                state,
                response,
            })
        };
        self.target.servers.iter().find_map(ask).ok_or_else(|| {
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
