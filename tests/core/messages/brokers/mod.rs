//! Brokers as far as their messages go: which of them holds which acknowledged message, on which disk, while
//! golden-script commands move a real controller. A broker does what Java's do: it follows the metadata, tells where
//! its replicas are, and acknowledges a message when all of the ISR have it and they are enough.

mod disks;
mod elections;
mod fencing;
mod kafka;
mod lives;
mod lone_replicas;
mod replicas;
mod sockets;

use std::collections::{BTreeMap, BTreeSet};

use imbl::OrdSet;
use kraftd::{
    keys::own_keys::{ELECT_REPLACED_REPLICAS, FENCE_DEAD_BROKERS},
    metadata::{
        State,
        partitions::{MIGRATING, Partition},
        topics::TopicIdPartition,
    },
    protocol::{Epoch, NodeId, Offset, records::MetadataRecord},
    time::Time,
};
use testing::kept_partition::KeptPartition;

pub use self::sockets::Connection;
use self::{fencing::Seen, kafka::KafkaPartition, lone_replicas::LoneReplicas, sockets::Port};
use crate::messages::{metadata_world::World, script::Command};

/// Messages by number. Followers share what they copy.
type Messages = OrdSet<u32>;

/// The kind of cluster that a history is played to.
#[derive(Clone, Copy, Debug, Default)]
pub struct Setup {
    /// The first command, which sets versions or options. It may be empty.
    pub command: &'static str,
    /// The controller sees the connections and fetches of brokers, and reaches their listeners.
    pub has_probes: bool,
    /// Whether `kraftd.fence.dead.brokers` is `true`. Otherwise it is not set.
    pub fences_early: bool,
    /// Brokers with odd and even ids are in different racks.
    pub has_racks: bool,
    /// The quorum keeps its voters in the log, if its metadata.version allows that.
    pub is_dynamic: bool,
}

impl Setup {
    /// Returns a static quorum without probes or racks.
    pub fn plain(command: &'static str) -> Setup {
        Setup {
            command,
            ..Setup::default()
        }
    }

    pub fn with_early_fencing() -> Setup {
        Setup {
            has_probes: true,
            fences_early: true,
            ..Setup::default()
        }
    }

    /// Returns the option of `register` that names the rack of a broker.
    fn rack_option(&self, id: i32) -> &'static str {
        match id % 2 {
            _ if !self.has_racks => "",
            0 => " rack=even",
            _ => " rack=odd",
        }
    }
}

/// A broker's copy of a partition.
struct Replica {
    disk: char,
    messages: Messages,
    /// Its broker has not proved an orderly stop, or it is a replacement, and it has neither copied nor led since. The
    /// controller must take it for one that lacks messages.
    is_uncertain: bool,
    /// It does lack some: they were not on the disk yet.
    has_lost_messages: bool,
}

/// What a broker knows that reads the metadata late. Its requests reach the controller all the same.
struct Late {
    state: State,
    applied: Offset,
    /// Partitions that it knows from answers to its own requests.
    answered: BTreeMap<TopicIdPartition, KeptPartition>,
}

#[derive(Default)]
pub struct Broker {
    pub is_running: bool,
    port: Port,
    seen: Seen,
    /// The disks that have the marker of an orderly stop.
    marked_disks: Vec<char>,
    /// Those disks are a copy from an earlier orderly stop.
    is_old_copy: bool,
    /// It has started without the proof of an orderly stop, and has not read the metadata yet.
    is_recovering: bool,
    /// Letters of the disks that it is to start with.
    pub disks: Vec<char>,
    /// The last letter that a disk of it has had.
    newest_disk: char,
    /// Fails since this start: replicas on it are not served.
    pub failed_disk: Option<char>,
    /// What it knew when it lost the controllers.
    old_metadata: Option<State>,
    late: Option<Late>,
    /// What it will know first when it reads on: the metadata before each later metadata transaction.
    first_steps: Vec<State>,
    replicas: BTreeMap<TopicIdPartition, Replica>,
    /// The partitions that it knows, and whether it has a replica of each.
    known: BTreeMap<TopicIdPartition, bool>,
    /// Partitions whose directories the log has listed since it last read the metadata.
    listed: BTreeSet<TopicIdPartition>,
    /// Partitions whose directory it reports again after its next heartbeat.
    refused_reports: BTreeSet<TopicIdPartition>,
    /// The newest epoch in which it has led each partition.
    led: BTreeMap<TopicIdPartition, Epoch>,
}

impl Broker {
    pub fn is_cut_off(&self) -> bool {
        self.old_metadata.is_some()
    }

    /// Whether it can show that its last process has stopped in order.
    fn proves_orderly_stop(&self) -> bool {
        self.reports_orderly_stop() && !self.is_old_copy
    }

    fn reports_orderly_stop(&self) -> bool {
        self.disks
            .iter()
            .all(|disk| self.marked_disks.contains(disk))
    }

    /// Each replica loses this many of its newest messages.
    fn lose_messages(&mut self, count: usize) {
        for replica in self.replicas.values_mut() {
            for _ in 0..count {
                replica.has_lost_messages |= replica.messages.remove_max().is_some();
            }
        }
    }

    fn reads_metadata(&self) -> bool {
        self.is_running && self.old_metadata.is_none() && self.late.is_none()
    }

    fn disk_for_new_replica(&self, key: TopicIdPartition) -> Option<char> {
        let disks = self.disks.iter().copied();
        let usable = disks.filter(|disk| Some(*disk) != self.failed_disk);
        usable.cycle().nth(key.partition_id as usize)
    }

    fn serves(&self, key: TopicIdPartition) -> bool {
        let replica = self.replicas.get(&key);
        self.is_running && replica.is_some_and(|replica| Some(replica.disk) != self.failed_disk)
    }
}

/// The controller, its brokers, and what was acknowledged.
pub struct Cluster {
    pub world: World,
    setup: Setup,
    pub brokers: BTreeMap<i32, Broker>,
    acknowledged: BTreeMap<TopicIdPartition, Messages>,
    last_message: u32,
    /// An administrator has asked for an unclean election: the next leaders may lack messages.
    may_lose_messages: bool,
    /// `kraftd.elect.replaced.replicas`
    pub elects_replacements: bool,
    kafka: BTreeMap<TopicIdPartition, KafkaPartition>,
    /// The partitions that have had no leader since before the topic allowed unclean elections. As in Kafka, they may
    /// wait for the next periodic check.
    earlier_outages: BTreeSet<TopicIdPartition>,
    /// The replicas that the active controller has added since their partition lost its leader.
    added_in_outage: BTreeSet<(TopicIdPartition, NodeId)>,
    /// Partitions whose next leader may lack messages, since no better replica was left, or the topic allows it.
    losses: BTreeSet<TopicIdPartition>,
    /// The epochs of those leaders. What a former leader acknowledges later is lost, too.
    lossy_epochs: BTreeMap<TopicIdPartition, Epoch>,
    /// The brokers that may have left their ISRs early, and when Kafka would fence them at the latest.
    awaited_sessions: BTreeMap<NodeId, Time>,
    lone_replicas: LoneReplicas,
    /// When a new controller first checks for missing leaders.
    first_check_at: Option<Time>,
    /// When the controller last continued after a pause.
    paused_at: Option<Time>,
    /// All that happened, as a golden script with comments.
    pub script: String,
}

impl Cluster {
    /// Brokers 1 to `count`; the first two have two disks each.
    pub fn new(count: i32, setup: Setup) -> Cluster {
        let mut cluster = Cluster {
            world: World::default(),
            setup,
            brokers: BTreeMap::new(),
            acknowledged: BTreeMap::new(),
            last_message: 0,
            may_lose_messages: false,
            elects_replacements: !setup.command.contains(ELECT_REPLACED_REPLICAS),
            kafka: BTreeMap::new(),
            earlier_outages: BTreeSet::new(),
            added_in_outage: BTreeSet::new(),
            losses: BTreeSet::new(),
            lossy_epochs: BTreeMap::new(),
            awaited_sessions: BTreeMap::new(),
            lone_replicas: LoneReplicas::default(),
            first_check_at: None,
            paused_at: None,
            script: String::new(),
        };
        let file = setup.command.strip_prefix("cluster ");
        let fencing = setup
            .fences_early
            .then(|| format!("{FENCE_DEAD_BROKERS}=true"));
        cluster.play(&format!(
            "cluster {} {}",
            file.unwrap_or_default(),
            fencing.unwrap_or_default()
        ));
        if file.is_none() && !setup.command.is_empty() {
            cluster.play(setup.command);
        }
        if setup.is_dynamic && !setup.command.contains("metadata.version=3.6") {
            let answer = cluster.play("update-feature kraft.version=1");
            assert!(answer.contains("ok"), "{answer}");
        }
        for id in 1..=count {
            let disks = if id <= 2 { vec!['a', 'b'] } else { vec!['a'] };
            let broker = Broker {
                disks,
                newest_disk: 'b',
                ..Default::default()
            };
            cluster.brokers.insert(id, broker);
            cluster.start(id);
        }
        cluster
    }

    fn now(&self) -> Time {
        self.world.quorum.now.time
    }

    pub fn note(&mut self, event: &str) {
        self.script += &format!("# {event}\n");
    }

    /// Plays a command, and lets the brokers do what follows from it.
    pub fn play(&mut self, line: &str) -> String {
        self.play_then(line, |_, _| {})
    }

    /// As [`Cluster::play`]. `then` comes after the answer, and before the brokers go on.
    fn play_then(&mut self, line: &str, then: impl FnOnce(&mut Cluster, &str)) -> String {
        let line = line.trim_end();
        self.script += &format!("{line}\n");
        let (before, end) = (self.world.state().clone(), self.world.state_end());
        let began = self.now();
        let answer = self.world.play(&mut Command::parse(line));
        let answer = answer.unwrap_or_else(|mistake| mistake);
        assert!(!answer.contains("UNKNOWN_SERVER_ERROR"), "{}", self.script);
        self.on_records(before.clone(), end, began);
        self.note_lone_replicas(&before);
        self.check_unclean_elections_wait(&before);
        self.check_high_watermarks(&before, line);
        self.judge_elections(&before);
        self.note_outages(&before, line);
        self.follow_in_kafka();
        then(self, &answer);
        self.read_metadata();
        self.write_messages();
        answer
    }

    /// Notes what the records from `end` on mean for brokers that read them later. `state` is that before them.
    fn on_records(&mut self, mut state: State, end: Offset, began: Time) {
        for (offset, record, _) in self.world.records_from(end) {
            if let MetadataRecord::BeginTransaction(_) = record {
                let behind = self.brokers.values_mut();
                let behind = behind.filter(|broker| broker.is_running && !broker.reads_metadata());
                behind.for_each(|broker| broker.first_steps.push(state.clone()));
            }
            if let MetadataRecord::PartitionChange(change) = &record
                && let Some(directories) = &change.directories
                && directories.iter().any(|directory| *directory != MIGRATING)
            {
                let key = TopicIdPartition::of(change);
                let brokers = self.brokers.values_mut();
                brokers.for_each(|broker| _ = broker.listed.insert(key));
            }
            self.judge_fencing(&state, &record, began);
            self.tell_kafka(&state, &record);
            let replayed = state.replay(offset, &record);
            replayed.expect("a record of the log");
        }
    }

    fn note_outages(&mut self, before: &State, command: &str) {
        let now = self.now();
        let is_checked = self.first_check_at.take_if(|at| *at <= now).is_some();
        for (key, partition) in Cluster::partitions(self.world.state()) {
            if partition.leader.is_some() || is_checked {
                self.earlier_outages.remove(&key);
            }
            if partition.leader.is_some() || command == "restart-controller" {
                self.added_in_outage.retain(|(other, _)| *other != key);
            } else if let Some(old) = before
                .topics
                .partition(key)
                .filter(|it| it.leader.is_none())
            {
                let added = partition
                    .replicas
                    .iter()
                    .filter(|id| !old.replicas.contains(id));
                self.added_in_outage.extend(added.map(|id| (key, *id)));
            }
            if partition.leader.is_none() && !self.allows_unclean_elections() {
                self.earlier_outages.insert(key);
            }
        }
    }

    /// Whether the controller must assume that a replica has messages: its broker is registered with its directory, and
    /// it has had a leader to copy from.
    fn may_have_messages(&self, key: TopicIdPartition, partition: &Partition, id: NodeId) -> bool {
        let state = self.world.state();
        state.brokers.contains(id)
            && state.missing_directory(partition, id).is_none()
            && !self.added_in_outage.contains(&(key, id))
    }

    fn broker(&mut self, id: i32) -> &mut Broker {
        self.brokers.get_mut(&id).expect("a broker")
    }

    fn running(&self) -> Vec<i32> {
        let running = self.brokers.iter().filter(|(_, broker)| broker.is_running);
        running.map(|(id, _)| *id).collect()
    }

    /// What a broker knows: all, unless it is cut off from the controllers, or reads late.
    fn metadata(&self, id: i32) -> &State {
        let broker = &self.brokers[&id];
        let late = broker.late.as_ref().map(|late| &late.state);
        let old = broker.old_metadata.as_ref().or(late);
        old.unwrap_or(self.world.state())
    }

    /// A partition as a broker knows it.
    fn partition_known_to(&self, id: i32, key: TopicIdPartition) -> Option<KeptPartition> {
        let late = self.brokers[&id].late.as_ref();
        let answered = late.and_then(|late| late.answered.get(&key).cloned());
        answered.or_else(|| {
            self.metadata(id)
                .topics
                .partition(key)
                .map(KeptPartition::of)
        })
    }

    /// Asks for unclean elections in all partitions.
    pub fn elect_uncleanly(&mut self) {
        self.may_lose_messages = true;
        self.elect_uncleanly_in_kafka();
        self.play("elect-leaders unclean");
        self.compare_with_kafka();
        self.may_lose_messages = false;
    }

    /// Returns the acknowledged messages that a broker has.
    fn acknowledged_on(&self, id: i32, key: TopicIdPartition) -> Messages {
        let acknowledged = self.acknowledged.get(&key).cloned().unwrap_or_default();
        let replica = self.brokers[&id].replicas.get(&key);
        acknowledged.intersection(replica.map(|it| it.messages.clone()).unwrap_or_default())
    }

    /// Returns the topic's `min.insync.replicas` in a state.
    fn minimum(state: &State) -> usize {
        state
            .replication_of(&Default::default(), "a")
            .min_insync_replicas as usize
    }

    pub fn allows_unclean_elections(&self) -> bool {
        let state = self.world.state();
        state
            .replication_of(&Default::default(), "a")
            .allows_unclean
    }

    pub fn partitions(state: &State) -> Vec<(TopicIdPartition, Partition<'_>)> {
        let topics = state.topics.iter();
        let partitions = topics.flat_map(|(_, topic_id)| {
            let partitions = state.topics.partitions(topic_id);
            partitions.map(move |(partition_id, partition)| {
                let key = TopicIdPartition {
                    topic_id,
                    partition_id,
                };
                (key, partition)
            })
        });
        partitions.collect()
    }
}
