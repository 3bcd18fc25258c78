//! The voters of the quorum, and whether it may be recovered from one log. It may not while controllers run.

use std::{collections::BTreeSet, path::Path, time::Duration};

use kraftd_base::words::listed;
use kraftd_metadata::restore::Plan;
use kraftd_node::{
    client::{connection::Connector, probe},
    config::{Identity, Voter},
    log::{adopted, directory, ensemble::Ensemble, lost_majority::Survivor},
};
use kraftd_protocol::{NodeId, ReplicaKey, Uuid};
use kraftd_raft::needed_logs;

use crate::{machine::advice_for_owner, supervisor::stored_node};

/// How long the other controllers may take to answer.
const TIMEOUT: Duration = Duration::from_secs(2);

pub struct Situation<'a> {
    pub identity: &'a Identity,
    pub logs: &'a [&'a Survivor],
    pub best: &'a Survivor,
    /// The id that the cluster gets, because it is a copy.
    pub new_cluster_id: Option<&'a str>,
    /// Each voter, with its address.
    voters: Vec<(ReplicaKey, Voter)>,
}

impl<'a> Situation<'a> {
    pub fn new(
        identity: &'a Identity,
        logs: &'a [&'a Survivor],
        best: &'a Survivor,
        new_cluster_id: Option<&'a str>,
    ) -> Situation<'a> {
        let voters = match &best.voters {
            None => static_voters(identity),
            Some(record) => {
                let voters = record.voters.iter().filter_map(|voter| {
                    let (id, directory_id) = (voter.voter_id, voter.voter_directory_id);
                    Some((ReplicaKey { id, directory_id }, Voter::of_record(voter)?))
                });
                voters.collect()
            }
        };
        Situation {
            identity,
            logs,
            best,
            new_cluster_id,
            voters,
        }
    }

    pub fn node_id(&self) -> NodeId {
        self.identity.node_id
    }

    pub fn metadata_log_dir(&self) -> &Path {
        &self.identity.metadata_log_dir
    }

    pub fn has_voters_in_log(&self) -> bool {
        self.best.voters.is_some()
    }

    pub fn ensemble(&self) -> Ensemble {
        Ensemble::load(&self.identity.metadata_log_dir, &self.identity.log_dirs)
    }

    /// Returns the id of the cluster, if one of the directories has it.
    pub fn cluster_id(&self) -> Option<&str> {
        let found = || self.logs.iter().find_map(|log| log.cluster_id.as_deref());
        self.new_cluster_id.or_else(found)
    }

    /// Returns whether all voters get the best log unchanged. That holds for an import from ZooKeeper, unless the
    /// listings of brokers have led to changes.
    pub fn is_exact_copy(&self, plan: &Plan) -> bool {
        self.best.is_import && plan.records.is_empty()
    }

    pub fn needed_logs(&self) -> usize {
        needed_logs(self.voters.len(), self.has_voters_in_log())
    }

    /// Returns the voters other than this node, first those that have the recovered log already, then those that lack
    /// it.
    pub fn others(&self) -> (Vec<NodeId>, Vec<NodeId>) {
        let ids = self.voters.iter().map(|(key, _)| key.id);
        let has_log = |id: &NodeId| {
            let is_equal = |log: &&Survivor| {
                log.is_recovered && log.end == self.best.end && log.loss.is_none()
            };
            let mut owners = self
                .logs
                .iter()
                .filter(|log| is_equal(log))
                .filter_map(|log| log.owner);
            owners.any(|owner| owner.id == *id)
        };
        ids.filter(|id| *id != self.node_id()).partition(has_log)
    }

    /// Returns the brokers that none of the logs names as its node.
    pub fn without_log(&self, brokers: &BTreeSet<NodeId>) -> Vec<NodeId> {
        let has_log = |id: &NodeId| {
            self.logs
                .iter()
                .any(|log| log.has_records() && log.owner.is_some_and(|it| it.id == *id))
        };
        brokers.iter().copied().filter(|id| !has_log(id)).collect()
    }

    /// Returns whether a broker has the id of this node. Its controller then needs another one. An import knows only
    /// the brokers with replicas, but all nodes with both roles must change their ids alike.
    pub fn needs_adoption(&self) -> bool {
        let has_second_id =
            || adopted::node_dir(self.metadata_log_dir()) != self.metadata_log_dir();
        let is_known = self.best.brokers.contains(&self.node_id());
        self.identity.is_broker && (is_known || self.best.is_import && !has_second_id())
    }

    /// Returns why the quorum must not be recovered now, and what to do instead.
    pub fn obstacle(&self) -> Option<String> {
        let dir = &self.identity.metadata_log_dir;
        let shown = dir.display();
        if directory::is_in_use(dir).unwrap_or_default() {
            return Some(format!(
                "Node {} is running on {shown}. Stop it first",
                self.node_id()
            ));
        }
        advice_for_owner(dir)
            .or_else(|| self.broker_of_java().filter(|_| !self.needs_adoption()))
            .or_else(|| self.other_cluster())
            .or_else(|| {
                self.ensemble()
                    .verify(self.node_id(), self.identity.has_voters_in_log())
                    .err()
                    .map(|why| why.to_string())
            })
            .or_else(|| self.no_voter())
            .or_else(|| self.answering_voters())
    }

    /// Neither kraftd nor Java could start again on such a directory.
    fn broker_of_java(&self) -> Option<String> {
        let mut dirs = self.identity.all_dirs().into_iter();
        let partition = dirs.find_map(|dir| stored_node::partition_of_java(&dir))?;
        Some(format!(
            "{} belongs to a Java broker that runs in one process with this controller. Run this command for another \
             controller, and specify {} as a copy",
            partition.display(),
            self.metadata_log_dir().display()
        ))
    }

    fn other_cluster(&self) -> Option<String> {
        let id = |log: &'a Survivor| {
            log.cluster_id
                .as_deref()
                .filter(|id| Some(*id) != self.new_cluster_id)
        };
        let expected = self.logs.iter().find_map(|log| id(log))?;
        let is_other = |log: &&&'a Survivor| id(log).is_some_and(|id| id != expected);
        let other = self.logs.iter().find(is_other)?;
        let other_id = other.cluster_id.as_deref().unwrap_or_default();
        let mut expected_logs = self.logs.iter().filter(|log| id(log) == Some(expected));
        let remedy = match expected_logs.any(|log| log.has_records()) {
            true => "Remove it from the command".to_owned(),
            false => format!(
                "They have no records. To restore cluster {other_id}, empty them and format them with that id"
            ),
        };
        let dir = other.dir.display();
        Some(format!(
            "{dir} belongs to cluster {other_id}, but the other directories belong to {expected}. {remedy}"
        ))
    }

    fn no_voter(&self) -> Option<String> {
        let is_static = !self.has_voters_in_log();
        (is_static && self.identity.own_voter().is_none()).then(|| {
            "The log does not list the voters, so the configuration must. Set controller.quorum.voters as on the \
             other nodes"
                .to_owned()
        })
    }

    /// Returns the voters with intact logs, if they can elect a leader that has every committed record of all logs.
    pub fn intact_voters(&self) -> Option<Vec<NodeId>> {
        // This node may have lost its adoption with its log. The ids in its file are then those of brokers.
        if self.needs_adoption()
            && !self.has_voters_in_log()
            && !self
                .logs
                .iter()
                .any(|it| it.has_records() && it.dir.starts_with(self.metadata_log_dir()))
        {
            return None;
        }
        let is_voter = |owner: ReplicaKey| self.voters.iter().any(|(key, _)| key.matches(owner));
        let is_intact = |log: &&Survivor| {
            log.has_records() && log.loss.is_none() && log.owner.is_some_and(is_voter)
        };
        let intact: Vec<&Survivor> = self.logs.iter().copied().filter(is_intact).collect();
        let elected = intact.iter().max_by_key(|log| log.end)?;
        let has_all = self.logs.iter().all(|log| elected.continues(log));
        let ids = intact.iter().filter_map(|log| log.owner).map(|it| it.id);
        let ids = Vec::from_iter(ids.collect::<BTreeSet<NodeId>>());
        (has_all && ids.len() >= self.needed_logs()).then_some(ids)
    }

    fn answering_voters(&self) -> Option<String> {
        let others = self.voters.iter().map(|(_, voter)| voter);
        let others: Vec<Voter> = others
            .filter(|it| it.id != self.node_id())
            .cloned()
            .collect();
        let connector = Connector::of(self.identity, TIMEOUT);
        let answers = probe::all_patiently(&others, self.cluster_id(), &connector);
        let answers = others.iter().zip(answers);
        let running = answers.filter(|(_, answer)| answer.as_ref().is_ok_and(|it| !it.is_foreign));
        let running: Vec<NodeId> = running.map(|(voter, _)| voter.id).collect();
        (!running.is_empty()).then(|| {
            format!(
                "Other controllers are running: {}. Their logs may be more complete. Stop them, copy \
                 __cluster_metadata-* from each to this host, and add the copies to the command",
                listed(&running)
            )
        })
    }
}

fn static_voters(identity: &Identity) -> Vec<(ReplicaKey, Voter)> {
    let key = |voter: &Voter| ReplicaKey {
        id: voter.id,
        directory_id: Uuid::ZERO,
    };
    let voters = identity.voters.iter();
    voters.map(|voter| (key(voter), voter.clone())).collect()
}
