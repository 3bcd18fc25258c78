//! Three real brokers with a producer and a consumer group, and the means to see what their failures do.

use std::{thread, time::Duration};

use kraftd::{
    metadata::{State, topics::Mark},
    protocol::{NodeId, api::Response, messages::create_topics::CreatableTopic},
};

use crate::{
    broker::Broker,
    cluster::Cluster,
    pulse::{Gaps, Pulse},
    requests,
    watcher::Watcher,
};

pub const TOPIC: &str = "pulse";
const PARTITIONS: usize = 30;
const LONG_DEAD: NodeId = NodeId(999);
const PREFERRED: i8 = 0;

pub struct BusyCluster {
    pub pulse: Pulse,
    pub watcher: Watcher,
    pub cluster: Cluster,
}

impl BusyCluster {
    /// Creates a topic with a replica on each of the three brokers, and starts the clients with these settings. As in
    /// most clusters, each broker also has the only replica of a partition that no client uses.
    pub fn of(cluster: Cluster, producer: &[&str]) -> BusyCluster {
        let watcher = Watcher::start(&cluster);
        let [a, b, c] = [0, 1, 2].map(|index| cluster.brokers[index].id);
        let assignments = assignments(&cluster);
        let replicas: Vec<&[i32]> = assignments.iter().map(|it| &it[..]).collect();
        let topic = requests::assigned(TOPIC, &replicas);
        let topic = requests::configured(topic, &[("min.insync.replicas", Some("2"))]);
        let forgotten = requests::assigned("forgotten", &[&[a], &[b], &[c]]);
        // Brokers look for a group among `offsets.topic.num.partitions`, whatever the topic has.
        let offsets = requests::assigned("__consumer_offsets", &replicas[..4]);
        create(&cluster, vec![topic, forgotten, offsets]);
        // The brokers create the logs.
        thread::sleep(Duration::from_secs(2));
        let pulse = Pulse::start(&cluster, TOPIC, PARTITIONS, producer);
        BusyCluster {
            pulse,
            watcher,
            cluster,
        }
    }

    /// Adds what older clusters have: a topic with two replicas, and a registered broker that never returns but still
    /// has replicas.
    pub fn untidy(self) -> BusyCluster {
        let mut registration = Broker::new(LONG_DEAD.0).registration();
        registration.cluster_id = self.cluster.cluster_id.clone();
        self.cluster.ask_leader(
            4,
            &registration.into(),
            |answer| matches!(answer, Response::BrokerRegistration(it) if it.error_code.is_ok()),
        );
        let ([a, b, c], dead) = ([0, 1, 2].map(|index| self.broker_id(index).0), LONG_DEAD.0);
        let pairs = requests::assigned("pairs", &[&[a, b], &[b, c], &[c, a]]);
        let old = requests::assigned("old", &[&[a, dead, b], &[b, dead, c], &[c, dead, a]]);
        create(&self.cluster, vec![pairs, old]);
        self
    }

    pub fn broker_id(&self, index: usize) -> NodeId {
        NodeId(self.cluster.brokers[index].id)
    }

    /// Returns how often the controllers have logged a text.
    pub fn count_in_controller_logs(&self, text: &str) -> usize {
        let controllers = self.cluster.controllers.iter();
        controllers
            .map(|it| it.log_text().matches(text).count())
            .sum()
    }

    /// Waits until all brokers are in all ISRs, gives them their preferred partitions, and forgets the clients' gaps.
    pub fn heal(&mut self) {
        self.watcher.until("full ISRs", is_in_sync);
        self.elect_preferred_leaders();
        self.gap();
    }

    pub fn elect_preferred_leaders(&self) {
        self.cluster
            .ask_leader(2, &requests::elect(PREFERRED, None), |_| {
                is_balanced(&self.watcher.newest())
            });
    }

    /// Returns the longest gaps since the last call. It waits until the partitions have been served for a moment,
    /// because a gap may begin after the first messages of a new leader.
    pub fn gap(&mut self) -> Gaps {
        let first = self.pulse.gap();
        thread::sleep(Duration::from_millis(300));
        let second = self.pulse.gap();
        Gaps {
            producer: first.producer.max(second.producer),
            group: first.group.max(second.group),
        }
    }
}

/// Returns the replicas of each partition of [`TOPIC`]. All orders of the three brokers are equally common.
pub fn assignments(cluster: &Cluster) -> Vec<[i32; 3]> {
    let [a, b, c] = [0, 1, 2].map(|index| cluster.brokers[index].id);
    let orders = [
        [a, b, c],
        [b, c, a],
        [c, a, b],
        [a, c, b],
        [b, a, c],
        [c, b, a],
    ];
    orders.into_iter().cycle().take(PARTITIONS).collect()
}

pub fn create(cluster: &Cluster, topics: Vec<CreatableTopic>) {
    cluster.ask_leader(7, &requests::create(topics, false), |answer| {
        matches!(answer, Response::CreateTopics(it) if it.topics.iter().all(|it| it.error_code.is_ok()))
    });
}

pub fn is_in_sync(state: &State) -> bool {
    let ids = state.brokers.iter().map(|(id, _)| id);
    ids.filter(|id| *id != LONG_DEAD).all(|id| {
        state.brokers.is_active(id) && state.topics.with(Mark::OutOfSync(id)).next().is_none()
    })
}

pub fn is_balanced(state: &State) -> bool {
    state.topics.counts().imbalanced == 0
}

pub fn is_fenced(state: &State, id: NodeId) -> bool {
    state.brokers.get(id).is_some_and(|it| it.fenced)
}
