//! The administrator of the simulated cluster: creates, changes and deletes topics, moves partitions, turns
//! features on and off, and removes brokers.

use kraftd::metadata::State;
use kraftd::protocol::{
    ErrorCode, NodeId, Offset, Uuid,
    api::{Request, Response},
    features::{self, KRAFT_VERSION, METADATA_VERSION},
    messages::{
        alter_configs::{self, AlterConfigsRequest},
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
        },
        create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic},
        create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest},
        delete_topics::{DeleteTopicState, DeleteTopicsRequest},
        elect_leaders::ElectLeadersRequest,
        incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
        },
        unregister_broker::UnregisterBrokerRequest,
        update_features::{FeatureUpdateKey, UpdateFeaturesRequest},
    },
};
use rand::{RngExt, seq::IteratorRandom};
use rand_chacha::ChaCha8Rng;

use crate::simulation::{clients::BROKERS, history::History, moves, plan::Plan, planned_moves};

/// Partition counts of the huge topics that are created in a rush. The limit is the number of records that one
/// operation may write (`QuorumController.MAX_RECORDS_PER_USER_OP`), including those of the topic and its
/// configuration.
const HUGE: std::ops::RangeInclusive<i32> = 1_000..=9_998;

const TIMEOUT_MS: i32 = 5_000;
/// One in this many topics is large, and has `LARGE` partitions.
const LARGE_ONE_IN: u32 = 200;
const LARGE: i32 = 100;
const TOPIC: i8 = 2;
/// Values of `upgradeType` in an UpdateFeatures request.
const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;

pub struct Admin {
    /// Set for administrators that are active only in a rush: one in this many of their topics is huge.
    huge_one_in: Option<u32>,
    /// Some of its topics allow unclean leader election.
    unclean_topics: bool,
    /// Requests leader elections, because the controllers of this plan do not rebalance by themselves.
    elects: bool,
    /// Asks the controller to move replicas and leaders.
    asks_for_moves: bool,
    plans: bool,
    many_throttles: bool,
    id: NodeId,
    /// Number of values generated so far for topic names and settings. None is used twice.
    values: u64,
    asked: Option<Asked>,
    topics: Vec<Topic>,
}

/// A topic that was created.
struct Topic {
    name: String,
    /// The partition count that was last requested.
    partitions: i32,
}

/// The request whose response it waits for.
enum Asked {
    Create {
        name: String,
        partitions: i32,
    },
    Delete(Topic),
    Grow {
        name: String,
        partitions: i32,
    },
    Configure {
        name: String,
        value: String,
    },
    Finalize {
        feature: String,
        level: i16,
    },
    Unregister(NodeId),
    /// A reassignment, election, maintenance, drain or rebalance. Its outcome shows in the partitions.
    Move,
}

impl Admin {
    pub fn new(id: NodeId, huge_one_in: Option<u32>, plan: &Plan) -> Admin {
        Admin {
            huge_one_in,
            unclean_topics: plan.unclean_topics,
            elects: !plan.rebalances(),
            asks_for_moves: plan.moves,
            plans: plan.planned_moves,
            many_throttles: plan.many_throttles,
            id,
            values: 0,
            asked: None,
            topics: Vec::new(),
        }
    }

    pub fn is_rush_only(&self) -> bool {
        self.huge_one_in.is_some()
    }

    /// Returns the next request with its API version. In a `calm` world it unregisters no broker.
    pub fn ask(
        &mut self,
        rng: &mut ChaCha8Rng,
        state: &State,
        calm: bool,
        history: &mut History,
    ) -> (i16, Request) {
        let known = (0..self.topics.len()).choose(rng);
        let (asked, version, request) = match (known, rng.random_range(0..24)) {
            (_, 14..17) if self.plans && !calm => {
                (Asked::Move, 1, planned_moves::request(rng, state))
            }
            (_, 14..17) if self.asks_for_moves => {
                (Asked::Move, 1, moves::operator_request(rng, calm))
            }
            (_, 1..22) if self.many_throttles && !calm => (Asked::Move, 1, moves::throttle(rng)),
            (Some(index), 0..7) => {
                let topic = self.topics.swap_remove(index);
                history.delete_asked(&topic.name);
                let request = delete(&topic.name);
                (Asked::Delete(topic), 6, request.into())
            }
            (Some(index), 7) => self.configure(index),
            (Some(index), 8) => self.configure_anew(index),
            (Some(index), 9) => self.grow(index),
            (Some(index), 10) => {
                let request = reassign(&self.topics[index], rng);
                (Asked::Move, 1, request.into())
            }
            (Some(_), 11) if self.elects => {
                let request = ElectLeadersRequest {
                    topic_partitions: None,
                    timeout_ms: TIMEOUT_MS,
                    ..Default::default()
                };
                (Asked::Move, 2, request.into())
            }
            (_, 12) if !self.is_rush_only() => finalize(rng),
            (_, 13) if !self.is_rush_only() && !calm && rng.random_ratio(1, 8) => {
                let broker_id = NodeId(rng.random_range(BROKERS));
                let request = UnregisterBrokerRequest {
                    broker_id,
                    ..Default::default()
                };
                (Asked::Unregister(broker_id), 0, request.into())
            }
            _ => self.create(rng),
        };
        self.asked = Some(asked);
        (version, request)
    }

    /// Returns the request that cancels all moves, if this administrator has left any.
    pub fn cancel_moves(&mut self, rng: &mut ChaCha8Rng, state: &State) -> Option<(i16, Request)> {
        (self.asks_for_moves && moves::is_wanted(state)).then(|| {
            self.asked = Some(Asked::Move);
            (1, moves::operator_request(rng, true))
        })
    }

    fn create(&mut self, rng: &mut ChaCha8Rng) -> (Asked, i16, Request) {
        self.values += 1;
        let name = format!("topic-{}-{}", self.id, self.values);
        let partitions = match self.huge_one_in {
            Some(one_in) if rng.random_ratio(1, one_in) => rng.random_range(HUGE),
            None if rng.random_ratio(1, LARGE_ONE_IN) => LARGE,
            _ => rng.random_range(1..=4),
        };
        let min_isr = rng.random_range(1..=3).to_string();
        let mut configs = vec![("min.insync.replicas", min_isr)];
        if self.unclean_topics && rng.random() {
            configs.push(("unclean.leader.election.enable", "true".to_owned()));
        }
        let configs = configs
            .into_iter()
            .map(|(name, value)| CreatableTopicConfig {
                name: name.to_owned(),
                value: Some(value),
                ..Default::default()
            });
        let request = CreateTopicsRequest {
            topics: vec![CreatableTopic {
                name: name.clone(),
                num_partitions: partitions,
                replication_factor: match self.asks_for_moves && rng.random_ratio(9, 10) {
                    // Only these can leave a broker, and survive one.
                    true => 2,
                    false => rng.random_range(1..=3),
                },
                configs: configs.collect(),
                ..Default::default()
            }],
            timeout_ms: TIMEOUT_MS,
            ..Default::default()
        };
        (Asked::Create { name, partitions }, 7, request.into())
    }

    fn configure(&mut self, index: usize) -> (Asked, i16, Request) {
        self.values += 1;
        let (name, value) = (self.topics[index].name.clone(), self.values.to_string());
        let request = IncrementalAlterConfigsRequest {
            resources: vec![AlterConfigsResource {
                resource_type: TOPIC,
                resource_name: name.clone(),
                configs: vec![AlterableConfig {
                    name: "retention.ms".to_owned(),
                    value: Some(value.clone()),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        (Asked::Configure { name, value }, 1, request.into())
    }

    /// Replaces all settings of the topic with this one, including those that it was created with.
    fn configure_anew(&mut self, index: usize) -> (Asked, i16, Request) {
        self.values += 1;
        let (name, value) = (self.topics[index].name.clone(), self.values.to_string());
        let request = AlterConfigsRequest {
            resources: vec![alter_configs::AlterConfigsResource {
                resource_type: TOPIC,
                resource_name: name.clone(),
                configs: vec![alter_configs::AlterableConfig {
                    name: "retention.ms".to_owned(),
                    value: Some(value.clone()),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        (Asked::Configure { name, value }, 2, request.into())
    }

    fn grow(&mut self, index: usize) -> (Asked, i16, Request) {
        let topic = &mut self.topics[index];
        topic.partitions += 1;
        let (name, partitions) = (topic.name.clone(), topic.partitions);
        let request = CreatePartitionsRequest {
            topics: vec![CreatePartitionsTopic {
                name: name.clone(),
                count: partitions,
                assignments: None,
                ..Default::default()
            }],
            timeout_ms: TIMEOUT_MS,
            ..Default::default()
        };
        (Asked::Grow { name, partitions }, 3, request.into())
    }

    /// The request failed without a response.
    pub fn on_silence(&mut self) {
        self.asked = None;
    }

    /// Handles a response. Returns whether to ask another controller next. `asked` is the end of everything that had
    /// been acknowledged when the request was sent.
    pub fn on_answer(&mut self, asked: Offset, response: Response, history: &mut History) -> bool {
        let Some(what) = self.asked.take() else {
            return false;
        };
        let (error, id) = outcome(&response);
        match (what, error) {
            (Asked::Create { name, partitions }, ErrorCode::NONE) => {
                history.topic_created(asked, &name, id, partitions);
                self.topics.push(Topic { name, partitions });
            }
            (Asked::Delete(topic), ErrorCode::NONE) => history.topic_deleted(asked, &topic.name),
            (Asked::Grow { name, partitions }, ErrorCode::NONE) => {
                history.partition_created(asked, &name, partitions - 1);
            }
            (Asked::Configure { name, value }, ErrorCode::NONE) => {
                history.configured(asked, name, value);
            }
            (Asked::Finalize { feature, level }, ErrorCode::NONE) => {
                history.finalized(&feature, level);
            }
            (Asked::Unregister(broker), ErrorCode::NONE) => history.unregistered(asked, broker),
            // The change may have been made all the same.
            (_, ErrorCode::NOT_CONTROLLER | ErrorCode::UNKNOWN_SERVER_ERROR) => {}
            // A definite refusal: nothing was written, and nothing will be.
            (Asked::Create { name, .. }, _) => history.topic_refused(&name),
            (Asked::Delete(topic), _) => {
                history.delete_refused(&topic.name);
                self.topics.push(topic);
            }
            (Asked::Configure { name, value }, _) => history.config_refused(name, value),
            // A later request for the same change may still succeed.
            (
                Asked::Grow { .. } | Asked::Finalize { .. } | Asked::Unregister(_) | Asked::Move,
                _,
            ) => {}
        }
        error == ErrorCode::NOT_CONTROLLER
    }
}

/// Returns the error of the only change that was requested, and the id of a new topic.
fn outcome(response: &Response) -> (ErrorCode, Uuid) {
    let error = match response {
        Response::CreateTopics(answer) => {
            return (answer.topics[0].error_code, answer.topics[0].topic_id);
        }
        Response::DeleteTopics(answer) => answer.responses[0].error_code,
        Response::CreatePartitions(answer) => answer.results[0].error_code,
        Response::IncrementalAlterConfigs(answer) => answer.responses[0].error_code,
        Response::AlterConfigs(answer) => answer.responses[0].error_code,
        Response::UpdateFeatures(answer) => answer.error_code,
        Response::UnregisterBroker(answer) => answer.error_code,
        Response::AlterPartitionReassignments(answer) => answer.error_code,
        Response::ElectLeaders(answer) => answer.error_code,
        other => panic!("answered with {other:?}"),
    };
    (error, Uuid::ZERO)
}

/// Requests a random level of a random feature, as an upgrade or a safe downgrade. One in eight requests is for
/// metadata.version. None is for kraft.version: `tests/core/raft/scripts/random.rs` simulates quorums whose voters are
/// in the log.
fn finalize(rng: &mut ChaCha8Rng) -> (Asked, i16, Request) {
    let upgrades = rng.random_ratio(1, 8);
    let features = features::supported(false).into_iter();
    let features = features.filter(|(name, _)| *name != KRAFT_VERSION);
    let features = features.filter(|(name, _)| (*name == METADATA_VERSION) == upgrades);
    let (feature, range) = features.choose(rng).expect("there are some");
    let level = rng.random_range(range.min..=range.max);
    let request = UpdateFeaturesRequest {
        feature_updates: vec![FeatureUpdateKey {
            feature: feature.to_owned(),
            max_version_level: level,
            upgrade_type: rng.random_range(UPGRADE..=SAFE_DOWNGRADE),
            ..Default::default()
        }],
        ..Default::default()
    };
    let feature = feature.to_owned();
    (Asked::Finalize { feature, level }, 2, request.into())
}

fn delete(name: &str) -> DeleteTopicsRequest {
    DeleteTopicsRequest {
        topics: vec![DeleteTopicState {
            name: Some(name.to_owned()),
            ..Default::default()
        }],
        timeout_ms: TIMEOUT_MS,
        ..Default::default()
    }
}

/// Moves a partition to random brokers. If none are chosen, cancels its reassignment.
fn reassign(topic: &Topic, rng: &mut ChaCha8Rng) -> AlterPartitionReassignmentsRequest {
    let brokers = BROKERS.map(NodeId).filter(|_| rng.random());
    let brokers: Vec<NodeId> = brokers.collect();
    AlterPartitionReassignmentsRequest {
        timeout_ms: TIMEOUT_MS,
        topics: vec![ReassignableTopic {
            name: topic.name.clone(),
            partitions: vec![ReassignablePartition {
                partition_index: rng.random_range(0..topic.partitions),
                replicas: (!brokers.is_empty()).then_some(brokers),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}
