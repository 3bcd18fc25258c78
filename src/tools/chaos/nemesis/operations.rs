//! What operators do: they switch a controller between Java and kraftd, change the voters, and drain brokers.

use std::{thread, time::Duration};

use kraftd_metadata::topics::TopicIdPartition;
use kraftd_protocol::{
    NodeId,
    api::Request,
    messages::{
        add_raft_voter::{AddRaftVoterRequest, Listener},
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
        },
        remove_raft_voter::RemoveRaftVoterRequest,
    },
};

use super::Nemesis;
use crate::chaos::{cluster::voter_directory_id, error::Result, observer::is_real};

/// Kafka 3.9 has only this version of these requests.
const VERSION: i16 = 0;
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Partitions, each with a list of replicas.
pub(super) type Assignments = Vec<(TopicIdPartition, Vec<NodeId>)>;

impl Nemesis<'_> {
    pub(super) fn remove_voter(&mut self, id: NodeId) -> Result<()> {
        let options = &self.cluster.shared.options;
        self.cluster.wait_for_controllers()?;
        // A leader of Kafka 3.9 may crash if the voter keeps running.
        if options.controllers.has_java() && options.is_kafka_3() {
            self.cluster.node(id).stop()?;
        }
        let request = RemoveRaftVoterRequest {
            cluster_id: Some(self.cluster.id.clone()),
            voter_id: id,
            voter_directory_id: voter_directory_id(id),
            ..Default::default()
        };
        self.change_voter(id, false, &request.into())
    }

    pub(super) fn add_voter(&mut self, id: NodeId) -> Result<()> {
        let address = self.cluster.node(id).address;
        self.cluster.node(id).start()?;
        let request = AddRaftVoterRequest {
            cluster_id: Some(self.cluster.id.clone()),
            timeout_ms: 10_000,
            voter_id: id,
            voter_directory_id: voter_directory_id(id),
            listeners: vec![Listener {
                name: "CONTROLLER".to_owned(),
                host: address.ip().to_string(),
                port: address.port(),
                ..Default::default()
            }],
            ..Default::default()
        };
        self.change_voter(id, true, &request.into())
    }

    fn change_voter(&mut self, id: NodeId, is_wanted: bool, request: &Request) -> Result<()> {
        let (finder, verb) = (
            &self.cluster.shared.finder,
            if is_wanted { "add" } else { "remove" },
        );
        self.cluster
            .wait_for(&format!("the quorum to {verb} voter {id}"), || {
                let mut active = finder.find()?;
                if active
                    .quorum
                    .current_voters
                    .iter()
                    .any(|it| it.replica_id == id)
                    == is_wanted
                {
                    return Some(());
                }
                let _shows_in_the_voters = active.client.exchange(request, VERSION);
                thread::sleep(RETRY_INTERVAL);
                None
            })?;
        self.wait_until_served()
    }

    /// Begins to move the replicas of a broker to the others. This uses reassignments, which Java's controllers know,
    /// too.
    pub(super) fn drain(&mut self, id: NodeId) -> Result<()> {
        self.settle()?;
        let (brokers, state) = (
            self.cluster.brokers(),
            self.cluster.shared.observer.seen().state.clone(),
        );
        let mut moves = Assignments::new();
        for (_, key, partition) in state
            .topics
            .by_name()
            .filter(|(name, _, it)| is_real(name) && it.replicas.contains(&id))
        {
            if let Some(spare) = brokers.iter().find(|it| !partition.replicas.contains(it)) {
                moves.push((
                    key,
                    partition
                        .replicas
                        .iter()
                        .map(|it| if *it == id { *spare } else { *it })
                        .collect(),
                ));
                self.drained.push((key, partition.replicas.to_vec()));
            }
        }
        self.reassign(&moves)
    }

    /// Waits for the drain, and then moves the replicas back.
    pub(super) fn refill(&mut self) -> Result<()> {
        let (observer, moves) = (
            &self.cluster.shared.observer,
            std::mem::take(&mut self.drained),
        );
        let have_ended = || {
            observer
                .seen()
                .state
                .topics
                .reassigning()
                .next()
                .is_none()
                .then_some(())
        };
        self.cluster.wait_for("the end of the drain", have_ended)?;
        self.reassign(&moves)?;
        self.cluster
            .wait_for("the return of the drained replicas", have_ended)
    }

    /// Returns when all moves have begun.
    fn reassign(&mut self, moves: &Assignments) -> Result<()> {
        let shared = self.cluster.shared;
        self.cluster.wait_for("the reassignments to begin", || {
            let known = shared.observer.seen().state.topics.clone();
            let waiting = moves.iter().filter_map(|(key, replicas)| {
                known
                    .partition(*key)
                    .filter(|it| !it.is_reassigning() && it.replicas != replicas)?;
                let partition = ReassignablePartition {
                    partition_index: key.partition_id,
                    replicas: Some(replicas.clone()),
                    ..Default::default()
                };
                Some(ReassignableTopic {
                    name: known.name(key.topic_id)?.to_string(),
                    partitions: vec![partition],
                    ..Default::default()
                })
            });
            let request = AlterPartitionReassignmentsRequest {
                topics: waiting.collect(),
                ..Default::default()
            };
            if request.topics.is_empty() {
                return Some(());
            }
            let _shows_in_the_log = shared
                .finder
                .find()?
                .client
                .exchange(&request.into(), VERSION);
            thread::sleep(RETRY_INTERVAL);
            None
        })
    }
}
