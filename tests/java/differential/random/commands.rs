//! Makes up commands: mostly valid ones, about few topics, brokers and users, so that they concern each other.
//!
//! Left out is what `tests/DEVIATIONS.md` describes, and what the controller chooses at random: the replicas of topics
//! that are created without an assignment.

use std::{collections::BTreeMap, mem, ops::RangeInclusive};

use kraftd::protocol::{
    api::Request,
    ids::{BrokerEpoch, Uuid},
    messages::*,
};
use rand::{
    RngExt, SeedableRng,
    seq::{IndexedRandom, SliceRandom},
};
use rand_chacha::ChaCha8Rng;

use crate::{differential::world::World, kafka::RELEASE, requests::*};

pub const BROKERS: RangeInclusive<i32> = 101..=104;
const UNKNOWN_BROKER: i32 = 9;

const TOPICS: [&str; 8] = [
    "orders",
    "payments",
    "clicks.eu",
    "clicks_eu",
    "logs",
    "a",
    "b",
    "c",
];
const UNUSUAL_TOPICS: [&str; 6] = ["", "a b", "..", "unknown", "é", "__consumer_offsets"];

const GROUP: i8 = 32;
const CLIENT_METRICS: i8 = 16;

/// It has no configurations of groups, and an older version of one API.
pub const OLDEST: &str = "3.9.2";

/// A configuration key with valid values, and with invalid ones.
type Key = (
    &'static str,
    &'static [&'static str],
    &'static [&'static str],
);

const TOPIC_KEYS: &[Key] = &[
    ("retention.ms", &["1000", "-1"], &["-2", "1 day", ""]),
    (
        "retention.bytes",
        &["1000", "-1"],
        &["99999999999999999999"],
    ),
    (
        "cleanup.policy",
        &["delete", "compact", "compact,delete"],
        &["shred"],
    ),
    (
        "compression.type",
        &["zstd", "producer", "uncompressed"],
        &["rar"],
    ),
    ("compression.gzip.level", &["-1", "9"], &["10"]),
    (
        "max.message.bytes",
        &["1000000", " 5 "],
        &["-1", "3000000000"],
    ),
    ("segment.bytes", &["1048576"], &["13", "1e6"]),
    ("segment.ms", &["60000"], &["0"]),
    ("min.cleanable.dirty.ratio", &["0.5", "1"], &["2", "half"]),
    ("message.timestamp.type", &["CreateTime"], &["createtime"]),
    ("preallocate", &["true", "TRUE"], &["yes"]),
    (
        "leader.replication.throttled.replicas",
        &["*", "0:101,1:102"],
        &["x", "none"],
    ),
    ("unclean.leader.election.enable", &["true", "false"], &[""]),
    ("local.retention.ms", &["-2", "5"], &["-5"]),
    ("nonsense", &[], &["1"]),
];

const BROKER_KEYS: &[Key] = &[
    ("log.retention.ms", &["1000", "-1"], &["soon"]),
    ("num.io.threads", &["4"], &["0"]),
    ("log.cleaner.threads", &["2"], &[]),
    ("max.connections", &["100"], &[]),
    ("ssl.keystore.password", &["secret"], &[]),
    (
        "leader.replication.throttled.rate",
        &["1000000"],
        &["0", "fast"],
    ),
    ("nonsense", &["1"], &[]),
];

const GROUP_KEYS: &[Key] = &[
    (
        "consumer.session.timeout.ms",
        &["50000", "45000"],
        &["1", "long"],
    ),
    ("consumer.heartbeat.interval.ms", &["6000"], &["1"]),
    ("nonsense", &[], &["1"]),
];

const METRICS_KEYS: &[Key] = &[
    ("interval.ms", &["5000"], &["1", "often"]),
    ("metrics", &["a,b", "*", ""], &[]),
    ("match", &["client_id=x"], &["client_id=[", "colour=red"]),
    ("nonsense", &[], &["1"]),
];

/// Each feature with the highest level that is tried. Levels of metadata.version are only validated.
const FEATURES: [(&str, i16); 6] = [
    ("group.version", 2),
    ("transaction.version", 3),
    ("share.version", 3),
    ("streams.version", 2),
    ("nonsense", 1),
    ("metadata.version", 40),
];

const USERS: [&str; 3] = ["alice", "bob", "münchen"];
const QUOTA_KEYS: [&str; 6] = [
    "producer_byte_rate",
    "consumer_byte_rate",
    "request_percentage",
    "controller_mutation_rate",
    "connection_creation_rate",
    "nonsense",
];

/// A request at one of its versions. It contains ids and epochs that each cluster has chosen for itself.
pub struct Command {
    pub version: i16,
    pub request: Box<dyn Fn(&World) -> Request>,
}

pub struct Commands {
    random: ChaCha8Rng,
    /// The release of the Java controller.
    release: &'static str,
    /// Partitions that may be in a reassignment, and whether the next command cancels it. A cancellation may be
    /// refused.
    reassigned: BTreeMap<(&'static str, i32), bool>,
}

impl Commands {
    pub fn new(seed: u64, release: &'static str) -> Commands {
        Commands {
            random: ChaCha8Rng::seed_from_u64(seed),
            release,
            reassigned: BTreeMap::new(),
        }
    }

    pub fn next(&mut self) -> Command {
        let command = match self.random.random_range(0..100) {
            0..16 => self.create_topics(),
            16..22 => self.delete_topics(),
            22..28 => self.add_partitions(),
            28..44 => self.change_configs(),
            44..48 => self.replace_configs(),
            48..54 => self.set_quota(),
            54..59 => self.change_password(),
            59..66 => self.create_acls(),
            66..70 => self.delete_acls(),
            70..74 => self.hold_election(),
            74..82 => self.reassign(),
            82..84 => same(0, list_reassignments(None)),
            84..93 => self.change_isr(),
            // What is possible depends on the release.
            93..95 if self.release == RELEASE => self.change_features(),
            93..97 => self.report_directory(),
            97..99 => self.allocate_producer_ids(),
            _ => same(0, unregister(UNKNOWN_BROKER)),
        };
        match self.random.random_ratio(1, 4) {
            true => forwarded(command),
            false => command,
        }
    }

    fn one<T: Copy>(&mut self, of: &[T]) -> T {
        *of.choose(&mut self.random).expect("a choice")
    }

    /// Returns true once in so many times.
    fn once_in(&mut self, times: u32) -> bool {
        self.random.random_ratio(1, times)
    }

    fn topic(&mut self) -> &'static str {
        match self.once_in(20) {
            true => self.one(&UNUSUAL_TOPICS),
            false => self.one(&TOPICS),
        }
    }

    /// Returns different brokers, and seldom an invalid list.
    fn replicas(&mut self) -> Vec<i32> {
        let mut brokers: Vec<i32> = BROKERS.collect();
        brokers.shuffle(&mut self.random);
        brokers.truncate(self.random.random_range(1..=3));
        match self.random.random_range(0..60) {
            0 => brokers.push(UNKNOWN_BROKER),
            1 => brokers.push(brokers[0]),
            2 => brokers.clear(),
            3 => brokers.push(-1),
            _ => {}
        }
        brokers
    }

    /// Returns keys with their values, of which at most one is invalid: Java checks them in the order of a hash table,
    /// and names the first mistake.
    fn configs(&mut self, keys: &[Key], count: usize) -> Vec<(&'static str, Option<&'static str>)> {
        let wrong = self
            .once_in(3)
            .then(|| self.random.random_range(0..count.max(1)));
        let choices = (0..count).filter_map(|index| {
            let (key, valid, invalid) = self.one(keys);
            let values = match wrong == Some(index) {
                true => invalid,
                false => valid,
            };
            Some((key, Some(*values.choose(&mut self.random)?)))
        });
        choices.collect()
    }

    fn create_topics(&mut self) -> Command {
        let validate_only = self.once_in(6);
        let count = self.random.random_range(1..=2);
        let topics = (0..count).map(|_| {
            let name = self.topic();
            let created = match validate_only && self.once_in(2) {
                true => topic(
                    name,
                    self.random.random_range(-1..=3),
                    self.random.random_range(-1..=5),
                ),
                false => {
                    let first = self.replicas();
                    let mut partitions = vec![first];
                    while self.once_in(2) {
                        let mut next = partitions[0].clone();
                        next.shuffle(&mut self.random);
                        partitions.push(match self.once_in(20) {
                            true => self.replicas(),
                            false => next,
                        });
                    }
                    let partitions: Vec<_> = partitions.iter().map(Vec::as_slice).collect();
                    assigned(name, &partitions)
                }
            };
            let count = self.random.random_range(0..=1);
            configured(created, &self.configs(TOPIC_KEYS, count))
        });
        let topics = topics.collect();
        same(
            self.random.random_range(5..=7),
            create(topics, validate_only),
        )
    }

    fn delete_topics(&mut self) -> Command {
        let name = self.topic();
        match self.random.random_range(0..4) {
            0 => same(5, delete_by_name(&[name, self.topic()])),
            1 => same(6, delete_states(&[(Some(name), Uuid::ZERO)])),
            2 => same(6, delete_states(&[(Some(name), Uuid([5; 16]))])),
            _ => Command {
                version: 6,
                request: Box::new(move |world| delete_states(&[(None, world.topic(name))])),
            },
        }
    }

    fn add_partitions(&mut self) -> Command {
        let name = self.topic();
        let count = self.random.random_range(0..=5);
        let version = self.random.random_range(0..=3);
        if self.reassigned.contains_key(&(name, 0)) || self.once_in(4) {
            return same(version, grow(name, count, None, true));
        }
        let assignments: Vec<_> = (0..self.random.random_range(1..=2))
            .map(|_| self.replicas())
            .collect();
        let assignments: Vec<_> = assignments.iter().map(Vec::as_slice).collect();
        same(version, grow(name, count, Some(&assignments), false))
    }

    /// Returns a resource that has configurations, and the keys for it.
    fn resource(&mut self) -> ((i8, &'static str), &'static [Key]) {
        let has_groups = self.release != OLDEST;
        match self.random.random_range(0..10) {
            0..5 => ((TOPIC, self.topic()), TOPIC_KEYS),
            5..7 => {
                let broker = self.one(&["", "101", "102", "9", "x"]);
                ((BROKER, broker), BROKER_KEYS)
            }
            7 if has_groups => ((GROUP, self.one(&["g", "h", ""])), GROUP_KEYS),
            // Kafka 3.9 answers UNKNOWN_SERVER_ERROR to invalid values.
            8 if has_groups => ((CLIENT_METRICS, self.one(&["m", "n", ""])), METRICS_KEYS),
            _ => ((BROKER, ""), TOPIC_KEYS),
        }
    }

    fn change_configs(&mut self) -> Command {
        let (resource, keys) = self.resource();
        let count = self.random.random_range(1..=3);
        let mut changes: Vec<_> = self
            .configs(keys, count)
            .into_iter()
            .map(|(key, value)| match self.once_in(4) {
                true => (key, DELETE, None),
                false => (key, SET, value),
            })
            .collect();
        if let [change] = changes.as_mut_slice()
            && change.2.is_some()
            && self.once_in(2)
        {
            change.1 = self.one(&[APPEND, SUBTRACT]);
        }
        let validate_only = self.once_in(8);
        same(
            self.random.random_range(0..=1),
            alter(resource, &changes, validate_only),
        )
    }

    fn replace_configs(&mut self) -> Command {
        let (resource, keys) = self.resource();
        let count = self.random.random_range(0..=2);
        let values = self.configs(keys, count);
        same(self.random.random_range(0..=2), replace(resource, &values))
    }

    /// Rates that would slow down the test itself are set for other users only.
    fn set_quota(&mut self) -> Command {
        let user = self.one(&USERS);
        let entity: &[_] = match self.random.random_range(0..7) {
            0 | 1 => &[("user", Some(user))],
            2 => &[("user", Some(user)), ("client-id", Some("app"))],
            3 => &[("user", Some(user)), ("client-id", None)],
            4 => &[("client-id", Some("app"))],
            5 => &[("ip", Some("10.0.0.1"))],
            _ => &[("ip", Some("10.0.0.1")), ("user", Some(user))],
        };
        let first = match self.once_in(4) {
            true => (
                self.one(&QUOTA_KEYS),
                self.one(&[Some(0.0), Some(-1.0), Some(0.5)]),
            ),
            false => (
                self.one(&QUOTA_KEYS),
                self.one(&[Some(1.0), Some(1_000.0), None]),
            ),
        };
        let mut changes = vec![first];
        if self.once_in(3) {
            changes.push(("producer_byte_rate", Some(5.0)));
        }
        let validate_only = self.once_in(8);
        same(
            self.random.random_range(0..=1),
            quota(entity, &changes, validate_only),
        )
    }

    fn change_password(&mut self) -> Command {
        let user = self.one(&["alice", "bob", ""]);
        let mechanism = self.random.random_range(0..=3);
        let iterations = self.one(&[4_096, 8_192, 16_384, 1, 16_385]);
        match self.once_in(3) {
            true => same(0, delete_scram(user, mechanism)),
            false => same(0, upsert_scram(user, mechanism, iterations)),
        }
    }

    /// Returns the type, name and pattern type of a resource.
    fn protected(&mut self) -> (i8, &'static str, i8) {
        let resource_type = self.random.random_range(2..=7);
        let name = match (resource_type, self.once_in(10)) {
            (4, false) => "kafka-cluster",
            (7, false) => "User:alice",
            _ => self.one(&["orders", "ord", "*", "a", ""]),
        };
        (resource_type, name, self.one(&[3, 3, 4]))
    }

    fn create_acls(&mut self) -> Command {
        let count = self.random.random_range(1..=3);
        let creations = (0..count).map(|_| {
            let (resource_type, name, resource_pattern_type) = self.protected();
            create_acls::AclCreation {
                resource_type,
                resource_name: name.to_owned(),
                resource_pattern_type,
                principal: self
                    .one(&["User:alice", "User:bob", "User:*", "alice"])
                    .to_owned(),
                host: self.one(&["*", "10.0.0.1"]).to_owned(),
                operation: self.random.random_range(2..=13),
                permission_type: self.random.random_range(2..=3),
                ..Default::default()
            }
        });
        let request = create_acls::CreateAclsRequest {
            creations: creations.collect(),
            ..Default::default()
        };
        same(self.random.random_range(1..=3), request.into())
    }

    fn delete_acls(&mut self) -> Command {
        let (resource_type, name, _) = self.protected();
        let is_named = !self.once_in(4);
        let filter = delete_acls::DeleteAclsFilter {
            resource_type_filter: match self.once_in(4) {
                true => 1,
                false => resource_type,
            },
            resource_name_filter: is_named.then(|| name.to_owned()),
            pattern_type_filter: self.random.random_range(1..=4),
            principal_filter: self
                .one(&[None, Some("User:alice"), Some("User:bob")])
                .map(str::to_owned),
            host_filter: self
                .one(&[None, Some("*"), Some("10.0.0.1")])
                .map(str::to_owned),
            operation: self.one(&[1, 1, 2, 3, 4]),
            permission_type: self.random.random_range(1..=3),
            ..Default::default()
        };
        let request = delete_acls::DeleteAclsRequest {
            filters: vec![filter],
            ..Default::default()
        };
        same(self.random.random_range(1..=3), request.into())
    }

    fn hold_election(&mut self) -> Command {
        let election_type = self.random.random_range(0..=1);
        let request = match self.once_in(4) {
            true => elect(election_type, None),
            false => {
                let partition = self.random.random_range(0..3);
                elect(election_type, Some(&[(self.topic(), &[partition])]))
            }
        };
        same(self.random.random_range(1..=2), request)
    }

    /// Reassigns a partition, or cancels this if the partition may be in a reassignment.
    fn reassign(&mut self) -> Command {
        let partition = (self.topic(), self.random.random_range(0..2));
        let cancels = self.reassigned.entry(partition).or_default();
        let target = match mem::replace(cancels, !*cancels) {
            true => None,
            false => Some(self.replicas()),
        };
        let newest = i16::from(self.release != OLDEST);
        let version = self.random.random_range(0..=newest);
        let may_resize = version == 0 || !self.once_in(5);
        same(
            version,
            reassign(partition.0, partition.1, target.as_deref(), may_resize),
        )
    }

    /// Guesses the leader and the epochs, which are small numbers.
    fn change_isr(&mut self) -> Command {
        let name = self.topic();
        let partition = self.random.random_range(0..2);
        let (leader_epoch, partition_epoch) = (
            self.random.random_range(0..=2),
            self.random.random_range(0..=4),
        );
        let isr = self.replicas();
        Command {
            version: 3,
            request: Box::new(move |world| {
                let member = |broker: &i32| (*broker, world.epoch(*broker));
                let leader = isr.first().copied().unwrap_or(UNKNOWN_BROKER);
                alter_partition(Isr {
                    sender: (leader, world.epoch(leader)),
                    topic_id: world.topic(name),
                    partition,
                    leader_epoch,
                    partition_epoch,
                    isr: isr.iter().map(member).collect(),
                    recovery_state: 0,
                })
            }),
        }
    }

    fn change_features(&mut self) -> Command {
        let (feature, highest) = self.one(&FEATURES);
        let level = self.random.random_range(0..=highest);
        let upgrade_type = self.random.random_range(1..=3);
        let validate_only = feature == "metadata.version" || self.once_in(3);
        same(
            1,
            update_features(&[(feature, level, upgrade_type)], validate_only),
        )
    }

    fn report_directory(&mut self) -> Command {
        let (name, partition) = (self.topic(), self.random.random_range(0..2));
        let broker = self.random.random_range(BROKERS);
        Command {
            version: 0,
            request: Box::new(move |world| {
                let sender = (broker, world.epoch(broker));
                assign_dirs(sender, directory(broker), world.topic(name), partition)
            }),
        }
    }

    fn allocate_producer_ids(&mut self) -> Command {
        let broker = self.random.random_range(BROKERS);
        let is_stale = self.once_in(4);
        Command {
            version: 0,
            request: Box::new(move |world| {
                let epoch = match is_stale {
                    true => BrokerEpoch(1),
                    false => world.epoch(broker),
                };
                allocate(broker, epoch)
            }),
        }
    }
}

/// Returns a command that is the same for both clusters.
fn same(version: i16, request: Request) -> Command {
    Command {
        version,
        request: Box::new(move |_| request.clone()),
    }
}

/// Returns the command as a broker forwards it for a client.
fn forwarded(command: Command) -> Command {
    Command {
        version: 0,
        request: Box::new(move |world| envelope(command.version, &(command.request)(world)).into()),
    }
}
