//! Brokers and partitions as `kraftd status`, the lists and the web page show them. Scripts read their JSON, so the
//! serialized names must not change.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use kraftd_protocol::NodeId;
use serde::{Deserialize, Serialize};

use super::{
    Options, State,
    brokers::Broker,
    configs::minimum::Minimum,
    moves::{operator_requests::Mode, progress::Progress},
    partitions::{Partition, offline::MAX_PARTITIONS},
    topics::TopicIdPartition,
};

/// Maximum number of partitions in an overview.
const MAX_TROUBLED: usize = 20;

/// A cluster at a glance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    pub brokers: Vec<BrokerView>,
    pub counts: Totals,
    /// What the counts assume.
    pub default_min_isr: Minimum,
    /// Some partitions that are not healthy, the worst first.
    pub troubled_partitions: Vec<PartitionView>,
    /// The drain or rebalance that is under way.
    pub moves: Option<Progress>,
    /// The features whose level is above 0, except kraft.version.
    #[serde(default)]
    pub features: BTreeMap<String, i16>,
}

/// The numbers of topics and partitions. Offline partitions are also under the minimum, and those are also
/// under-replicated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Totals {
    pub topics: u64,
    pub partitions: u64,
    pub offline: u64,
    pub under_min_isr: u64,
    /// Those of them that are below their minimum only if the brokers have the assumed one.
    #[serde(default)]
    pub under_assumed_min_isr: u64,
    pub under_replicated: u64,
    pub reassigning: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BrokerView {
    pub id: NodeId,
    /// The address of its first listener.
    pub address: Option<String>,
    /// Whether that listener uses TLS or SASL.
    pub is_secured: bool,
    pub rack: Option<String>,
    pub state: BrokerState,
    pub mode: Option<Mode>,
    #[serde(default)]
    pub cordon: Option<Cordon>,
}

/// Which log directories of a broker get no new replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Cordon {
    Some,
    All,
}

/// How many replicas a broker has, and how many partitions it leads.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Share {
    pub replicas: usize,
    pub leaders: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum BrokerState {
    Active,
    /// It is in a controlled shutdown.
    Stopping,
    /// It has completed a controlled shutdown.
    Stopped,
    /// It is down, is starting, or cannot reach the active controller.
    Fenced,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PartitionView {
    pub topic: String,
    pub partition: i32,
    pub state: Condition,
    pub leader: Option<NodeId>,
    pub replicas: Vec<NodeId>,
    pub isr: Vec<NodeId>,
    pub adding_replicas: Vec<NodeId>,
    pub removing_replicas: Vec<NodeId>,
    pub min_isr: usize,
}

/// The worst that can be said of a partition. The worst condition comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Condition {
    Offline,
    /// Producers with `acks=all` cannot write.
    UnderMinIsr,
    UnderReplicated,
    Reassigning,
    Healthy,
}

impl State {
    /// Returns the overview. It examines at most [`MAX_PARTITIONS`] partitions of each kind.
    pub fn overview(&self, options: &Options) -> Overview {
        let (topics, minimum) = (&self.topics, self.minimum(Some(options), None));
        let offline = topics.without_leader().take(MAX_TROUBLED);
        let out_of_sync = topics.out_of_sync().take(MAX_PARTITIONS);
        let reassigning = topics.reassigning().take(MAX_TROUBLED);
        let keys: BTreeSet<_> = offline.chain(out_of_sync).chain(reassigning).collect();
        let view = |(key, it)| self.partition_view(key, &it, minimum);
        let mut troubled: Vec<PartitionView> = topics.each(keys.into_iter()).map(view).collect();
        troubled.sort_by(|a, b| (a.state, &a.topic).cmp(&(b.state, &b.topic)));
        troubled.truncate(MAX_TROUBLED);
        let (brokers, features) = (self.brokers.iter(), self.features.finalized().into_iter());
        Overview {
            brokers: brokers
                .map(|(id, it)| BrokerView::of(self, id, it))
                .collect(),
            counts: self.totals(options),
            default_min_isr: minimum,
            troubled_partitions: troubled,
            moves: self.progress(),
            features: features.map(|it| (it.name, it.max_version_level)).collect(),
        }
    }

    /// Returns the totals. It examines no partition.
    pub fn totals(&self, options: &Options) -> Totals {
        let (counts, known) = (
            self.topics.counts(),
            self.minimum(Some(options), None).known(),
        );
        let under_assumed_min_isr = known.map_or(counts.under_assumed_min_isr(), |_| 0);
        Totals {
            topics: self.topics.count() as u64,
            partitions: counts.partitions,
            offline: counts.offline,
            under_min_isr: counts.under_min_isr(known.unwrap_or(1)) + under_assumed_min_isr,
            under_assumed_min_isr,
            under_replicated: counts.under_replicated,
            reassigning: counts.reassigning,
        }
    }

    /// Returns the share of each broker that has replicas. It examines all partitions.
    pub fn shares(&self) -> BTreeMap<NodeId, Share> {
        let mut shares: BTreeMap<NodeId, Share> = BTreeMap::new();
        for partition in self.topics.all_partitions() {
            for id in partition.replicas {
                let share = shares.entry(*id).or_default();
                share.replicas += 1;
                share.leaders += usize::from(partition.leader == Some(*id));
            }
        }
        shares
    }

    pub fn partition_view(
        &self,
        key: TopicIdPartition,
        partition: &Partition,
        minimum: Minimum,
    ) -> PartitionView {
        let topic = self.topics.name(key.topic_id).map_or("", |name| name);
        let min_isr = minimum.of_partition(self, key.topic_id, partition);
        PartitionView {
            topic: topic.to_owned(),
            partition: key.partition_id,
            state: Condition::of(partition, min_isr),
            leader: partition.leader,
            replicas: partition.replicas.to_vec(),
            isr: partition.isr.to_vec(),
            adding_replicas: partition.adding_replicas.to_vec(),
            removing_replicas: partition.removing_replicas.to_vec(),
            min_isr,
        }
    }
}

impl BrokerView {
    /// Returns what follows the state of the broker in a table, such as `, draining`.
    pub fn remarks(&self) -> String {
        let cordon = match self.cordon {
            None => "",
            Some(Cordon::Some) => ", partly cordoned",
            Some(Cordon::All) => ", cordoned",
        };
        self.mode.map_or(String::new(), |mode| format!(", {mode}")) + cordon
    }

    pub fn of(state: &State, id: NodeId, broker: &Broker) -> BrokerView {
        const PLAINTEXT: i16 = 0;
        let first = broker.endpoints.first();
        BrokerView {
            id,
            mode: state.mode(id),
            cordon: match broker.cordoned_directories.as_deref() {
                None | Some([]) => None,
                Some(_) if broker.has_uncordoned_directory() => Some(Cordon::Some),
                Some(_) => Some(Cordon::All),
            },
            address: first.map(|it| it.address()),
            is_secured: first.is_some_and(|it| it.security_protocol != PLAINTEXT),
            rack: state.brokers.rack(id).map(str::to_owned),
            state: match (broker.fenced, broker.in_controlled_shutdown) {
                (false, false) => BrokerState::Active,
                (false, true) => BrokerState::Stopping,
                (true, true) => BrokerState::Stopped,
                (true, false) => BrokerState::Fenced,
            },
        }
    }
}

impl Condition {
    pub fn name(self) -> &'static str {
        match self {
            Condition::Offline => "offline",
            Condition::UnderMinIsr => "under-min-isr",
            Condition::UnderReplicated => "under-replicated",
            Condition::Reassigning => "reassigning",
            Condition::Healthy => "healthy",
        }
    }

    pub fn of(partition: &Partition, min_isr: usize) -> Condition {
        match partition.short_isr_size() {
            _ if partition.leader.is_none() => Condition::Offline,
            Some(size) if size < min_isr => Condition::UnderMinIsr,
            Some(_) => Condition::UnderReplicated,
            None if partition.is_reassigning() => Condition::Reassigning,
            None => Condition::Healthy,
        }
    }
}

impl fmt::Display for BrokerState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            BrokerState::Active => "active",
            BrokerState::Stopping => "stopping",
            BrokerState::Stopped => "stopped",
            BrokerState::Fenced => "fenced",
        })
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}
