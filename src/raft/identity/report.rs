//! Tells the operator about refused peers. They keep asking, so each problem is logged once.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use kraftd_base::time::{Now, Time};
use kraftd_protocol::{ErrorCode, NodeId, own_tags, schema::UnknownTaggedFields};
use serde::{Deserialize, Serialize};

use super::{Doubt, Kind, Message, Refusal, Verdict};
use crate::{ForeignNode, Raft};

/// At most this many problems are kept. A larger number is an attack, not a mistake.
const MAX_PROBLEMS: usize = 256;
/// The limit for the length of a logged cluster id. Real ones have 22 characters.
const MAX_ID_BYTES: usize = 64;
/// A refused node is listed for this long after its last message, as Kafka lists an observer.
const LISTED_MS: u64 = 5 * 60 * 1000;

#[derive(Clone, Debug, Default)]
pub(crate) struct Reported {
    logged: BTreeSet<(Option<NodeId>, Problem)>,
    refused: BTreeMap<NodeId, (RefusedLog, Time)>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Problem {
    /// A request names this cluster. A response does not say to which other one its sender belongs.
    OtherCluster(Option<String>),
    Refused(RefusedLog),
    OwnId,
    UnknownVoter,
    /// The peer's `controller.quorum.voters` does not list this node.
    NotListed,
    /// The peer is a voter with this node's address. If this node joined, one process would count twice.
    AddressTaken,
    UnexpectedError(&'static str, ErrorCode),
}

/// Why a node of this cluster is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RefusedLog {
    OtherHistory,
    Newer,
    /// The node had a newer log, and has not fetched lately.
    NewerAndSilent,
}

pub type RefusedLogs = BTreeMap<NodeId, RefusedLog>;

impl RefusedLog {
    pub fn ask() -> UnknownTaggedFields {
        UnknownTaggedFields::of(own_tags::REFUSED_NODES, Bytes::new())
    }

    /// Returns no entries if the node does not know the field.
    pub fn read(fields: &UnknownTaggedFields) -> RefusedLogs {
        let list = fields
            .get(own_tags::REFUSED_NODES)
            .and_then(|it| serde_json::from_slice(it).ok());
        list.unwrap_or_default()
    }
}

impl Raft {
    pub(super) fn report(&mut self, now: Now, message: &Message, verdict: Verdict) {
        let problem = match verdict {
            Verdict::Refuse(Refusal::OtherCluster) => {
                if message.cluster_id.is_some_and(|id| id.len() > MAX_ID_BYTES) {
                    return;
                }
                Problem::OtherCluster(message.cluster_id.map(str::to_owned))
            }
            Verdict::Refuse(Refusal::OtherHistory) => Problem::Refused(RefusedLog::OtherHistory),
            Verdict::Refuse(Refusal::NewerLog) => Problem::Refused(RefusedLog::Newer),
            Verdict::Refuse(Refusal::AskElsewhere) => return,
            Verdict::Refuse(Refusal::OwnId) => Problem::OwnId,
            Verdict::DoNotCount(Doubt::UnknownVoter) if message.epoch >= self.state.epoch => {
                Problem::UnknownVoter
            }
            Verdict::Accept | Verdict::DoNotCount(_) | Verdict::Stop(_) => {
                if let Kind::Fetch { replica, .. } = message.kind {
                    self.reported.refused.remove(&replica.id);
                }
                return;
            }
        };

        // `kraftd status` lists the refused nodes. Peers choose their own ids, so the list has a limit.
        let sender = message
            .claim
            .as_ref()
            .and_then(|it| it.node.known())
            .or(message.sender);
        let refused = &mut self.reported.refused;
        if let (Problem::Refused(cause), Some(sender)) = (&problem, sender)
            && (refused.len() < MAX_PROBLEMS || refused.contains_key(&sender))
        {
            refused.insert(sender, (*cause, now.time));
        }
        self.log_once(sender, problem);
    }

    pub(crate) fn log_once(&mut self, peer: Option<NodeId>, problem: Problem) {
        let logged = &mut self.reported.logged;
        if logged.len() < MAX_PROBLEMS && logged.insert((peer, problem.clone())) {
            tracing::warn!("{}", self.explain(peer, problem));
        }
    }

    fn explain(&self, peer: Option<NodeId>, problem: Problem) -> String {
        let (own, cluster) = (self.options.node_id, &self.options.cluster_id);
        let node = peer.map_or("a client without an id".to_owned(), |id| {
            format!("node {id}")
        });
        let controller = peer.map_or("a bootstrap server".to_owned(), |id| {
            format!("controller {id}")
        });

        match problem {
            Problem::OtherCluster(Some(other)) => format!(
                "refused a request from {node} for cluster {other}: this is cluster {cluster}. Either the other node's \
                 configuration names this node by mistake, or one of them was formatted with a wrong --cluster-id"
            ),
            Problem::OtherCluster(None) => format!(
                "{controller} does not belong to cluster {cluster}; its log shows its cluster id. Either \
                 controller.quorum.voters names a wrong address, or one of the nodes was formatted with a wrong \
                 --cluster-id"
            ),
            Problem::Refused(RefusedLog::OtherHistory) => format!(
                "refused {node}: it does not share this node's history. One of the two was formatted again, or has run as \
                 the only voter. Format nothing, and run `kraftd status`"
            ),
            Problem::Refused(RefusedLog::Newer | RefusedLog::NewerAndSilent) => format!(
                "refused {node}: its metadata log has records that this quorum lacks, and may be their only copy. If the \
                 controllers have lost their disks or were started from a backup, stop them, and run `kraftd recover FILE DIR` \
                 with a copy of that log. Only if this quorum is the right one, move __cluster_metadata-0 out of the log \
                 directory of {node}, and restart it"
            ),
            Problem::OwnId => format!(
                "refused a request from another node with id {own}: two nodes have the same node.id. Give the other \
                 node a unique id, and format it again"
            ),
            Problem::UnknownVoter => format!(
                "refused {controller}, which takes part in elections but is not in this node's \
                 controller.quorum.voters. Give all nodes of the cluster the same controller.quorum.voters"
            ),
            Problem::NotListed => format!(
                "{controller} refuses this node, {own}, which is not in its controller.quorum.voters. Give all nodes \
                 of the cluster the same controller.quorum.voters"
            ),
            Problem::AddressTaken => format!(
                "this controller does not join the voters, because {controller} is a voter with its address. Remove that \
                 voter with `kraftd voter remove`, or correct advertised.listeners"
            ),
            Problem::UnexpectedError(api, error) => {
                format!(
                    "{controller} responded to {api} with the unexpected error {}",
                    error.name()
                )
            }
        }
    }

    /// Returns the nodes of other clusters that have sent requests.
    pub(crate) fn foreign_nodes(&self) -> Vec<ForeignNode> {
        let foreign = |(id, problem): &(Option<NodeId>, Problem)| {
            let Problem::OtherCluster(cluster_id) = problem else {
                return None;
            };
            Some(ForeignNode {
                id: id.unwrap_or(NodeId::NONE),
                cluster_id: cluster_id.clone()?,
            })
        };
        self.reported.logged.iter().filter_map(foreign).collect()
    }

    /// Returns the list of refused nodes, if the fields of a request ask for it. A node that has fetched from another
    /// leader since is taken off at its next Fetch here.
    pub(crate) fn list_refused(
        &self,
        now: Now,
        asked: &UnknownTaggedFields,
    ) -> UnknownTaggedFields {
        if asked.get(own_tags::REFUSED_NODES).is_none() {
            return Default::default();
        }
        let all = self.reported.refused.iter();
        let recent = all.filter(|(_, (_, at))| now.time.ms_since(*at) < LISTED_MS);
        let saved = self.state.newer_logs.keys();
        let mut list: RefusedLogs = saved.map(|id| (*id, RefusedLog::NewerAndSilent)).collect();
        list.extend(recent.map(|(id, (cause, _))| (*id, *cause)));
        UnknownTaggedFields::of(
            own_tags::REFUSED_NODES,
            serde_json::json!(list).to_string().into(),
        )
    }
}
