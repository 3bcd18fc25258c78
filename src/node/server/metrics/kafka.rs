//! The metrics that a Java controller has, too, with Kafka's names and types.

use kraftd_base::meters::Totals;
use kraftd_controller::Measurements;
use kraftd_protocol::{NodeId, Offset, features::METADATA_VERSION};

use super::{Numbers, Source, authentications, syncs::Syncs};
use crate::{
    beans::Datum::{self, Double, Int, Long, Text},
    server::load::Durations,
};

/// The domain and the type of an MBean.
pub(super) type Kind = (&'static str, &'static str);

const CONTROLLER: Kind = ("kafka.controller", "KafkaController");
const EVENTS: Kind = ("kafka.controller", "ControllerEventManager");
const ELECTIONS: Kind = ("kafka.controller", "ControllerStats");
const LOG: Kind = ("kafka.log", "Log");
const FLUSHES: Kind = ("kafka.log", "LogFlushStats");
const LOADER: Kind = ("kafka.server", "MetadataLoader");
const SERVER: Kind = ("kafka.server", "ControllerServer");
const SNAPSHOTS: Kind = ("kafka.server", "SnapshotEmitter");
const APP: Kind = ("kafka.server", "app-info");
pub(crate) const RAFT: Kind = ("kafka.server", "raft-metrics");
/// The connections to the other voters.
pub(crate) const CHANNEL: Kind = ("kafka.server", "raft-channel-metrics");
pub(crate) const SOCKETS: Kind = ("kafka.server", "socket-server-metrics");

pub(crate) struct Metric {
    pub kind: Kind,
    pub name: &'static str,
    pub tags: Vec<(&'static str, String)>,
    pub reading: Reading,
}

/// Kafka has two libraries for metrics. One makes each metric an attribute of a shared MBean. The other gives it an
/// MBean of its own.
pub(super) enum Reading {
    Attribute(Datum),
    Gauge(Datum),
    Meter(u64),
    Histogram(Durations),
    Timer(Syncs),
}

impl Metric {
    pub(crate) fn is_of_quorum(&self) -> bool {
        [CONTROLLER, EVENTS, ELECTIONS, RAFT, CHANNEL].contains(&self.kind)
    }

    fn tag(&mut self, key: &'static str, value: impl ToString) -> &mut Metric {
        self.tags.push((key, value.to_string()));
        self
    }
}

/// Returns all metrics. Those that differ only in their tags are in a row.
pub(super) fn metrics(source: &Source, numbers: &Numbers) -> Vec<Metric> {
    let mut all = Metrics(Vec::new());
    if let Some(measured) = &numbers.measured {
        add_controller(&mut all, measured);
        add_metadata(&mut all, measured);
        add_quorum(&mut all, measured);
    }
    add_threads(&mut all, numbers);
    add_connections(&mut all, source);
    add_identity(&mut all, source);
    all.0
}

struct Metrics(Vec<Metric>);

impl Metrics {
    fn add(&mut self, kind: Kind, name: &'static str, reading: Reading) -> &mut Metric {
        self.0.push_mut(Metric {
            kind,
            name,
            tags: Vec::new(),
            reading,
        })
    }

    fn gauge(&mut self, kind: Kind, name: &'static str, value: Datum) -> &mut Metric {
        self.add(kind, name, Reading::Gauge(value))
    }

    fn attribute(&mut self, kind: Kind, name: &'static str, value: Datum) -> &mut Metric {
        self.add(kind, name, Reading::Attribute(value))
    }
}

fn int(count: impl TryInto<i32>) -> Datum {
    Int(count.try_into().unwrap_or(i32::MAX))
}

fn long(count: impl TryInto<i64>) -> Datum {
    Long(count.try_into().unwrap_or(i64::MAX))
}

fn id(id: Option<NodeId>) -> Datum {
    Int(id.unwrap_or(NodeId::NONE).0)
}

/// Adds what `QuorumControllerMetrics` and `MetadataLoaderMetrics` have.
fn add_controller(all: &mut Metrics, measured: &Measurements) {
    let lag_ms = measured.now.wall_clock_ms - measured.last_applied_ms;
    for (name, value) in [
        ("ActiveControllerCount", int(measured.is_active)),
        ("LastAppliedRecordOffset", Long(measured.last_applied.0)),
        ("LastAppliedRecordTimestamp", Long(measured.last_applied_ms)),
        ("LastAppliedRecordLagMs", Long(lag_ms)),
        ("LastCommittedRecordOffset", Long(measured.last_committed.0)),
        (
            "TimedOutBrokerHeartbeatCount",
            long(measured.expired_heartbeats),
        ),
        (
            "EventQueueOperationsTimedOutCount",
            long(measured.expired_requests),
        ),
        (
            "NewActiveControllersCount",
            long(measured.new_active_controllers),
        ),
        // A record that cannot be replayed ends the process.
        ("MetadataErrorCount", Int(0)),
    ] {
        all.gauge(CONTROLLER, name, value);
    }

    all.gauge(LOADER, "CurrentControllerId", id(measured.quorum.leader_id));
    let loaded = long(measured.loaded_snapshots);
    all.gauge(LOADER, "HandleLoadSnapshotCount", loaded);
    let (bytes, age_ms) = (measured.snapshot_bytes, measured.snapshot_age_ms);
    all.gauge(SNAPSHOTS, "LatestSnapshotGeneratedBytes", long(bytes));
    all.gauge(SNAPSHOTS, "LatestSnapshotGeneratedAgeMs", long(age_ms));
}

/// Adds what `ControllerMetadataMetrics` has.
fn add_metadata(all: &mut Metrics, measured: &Measurements) {
    let metadata = &measured.metadata;
    let brokers = || metadata.brokers.iter();
    let fenced = brokers().filter(|broker| broker.is_fenced).count();
    let leaving = brokers().filter(|broker| broker.in_controlled_shutdown);
    for (name, value) in [
        ("FencedBrokerCount", int(fenced)),
        ("ActiveBrokerCount", int(metadata.brokers.len() - fenced)),
        ("ControlledShutdownBrokerCount", int(leaving.count())),
        ("GlobalTopicCount", int(metadata.totals.topics)),
        ("GlobalPartitionCount", int(metadata.totals.partitions)),
        ("OfflinePartitionsCount", int(metadata.totals.offline)),
        (
            "PreferredReplicaImbalanceCount",
            int(metadata.imbalanced_partitions),
        ),
    ] {
        all.gauge(CONTROLLER, name, value);
    }

    for broker in brokers() {
        // The codes of `BrokerRegistrationState`.
        let state = match (broker.is_fenced, broker.in_controlled_shutdown) {
            (true, _) => 10,
            (false, true) => 20,
            (false, false) => 30,
        };
        all.gauge(CONTROLLER, "BrokerRegistrationState", Int(state))
            .tag("broker", broker.id);
    }
    for broker in brokers() {
        if let Some(ms) = broker.heartbeat_ms_ago {
            all.gauge(CONTROLLER, "TimeSinceLastHeartbeatReceivedMs", int(ms))
                .tag("broker", broker.id);
        }
    }

    let features = || metadata.features.iter();
    if let Some((_, level)) = features().find(|(feature, _)| feature == METADATA_VERSION) {
        all.gauge(LOADER, "CurrentMetadataVersion", int(*level));
    }
    for (feature, level) in features() {
        all.gauge(LOADER, "FinalizedLevel", int(*level))
            .tag("featureName", camel_case(feature));
    }

    let elections = &measured.partition_elections;
    for (name, count) in [
        ("UncleanLeaderElectionsPerSec", elections.unclean),
        (
            "ElectionFromEligibleLeaderReplicasPerSec",
            elections.eligible,
        ),
    ] {
        all.add(ELECTIONS, name, Reading::Meter(count));
    }
}

/// Turns `metadata.version` into `metadataVersion`.
fn camel_case(feature: &str) -> String {
    let mut words = feature.split('.');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |name, word| {
        let (initial, rest) = word.split_at(word.len().min(1));
        name + &initial.to_uppercase() + rest
    })
}

/// Adds what `KafkaRaftMetrics` has, and the ends of the log.
fn add_quorum(all: &mut Metrics, measured: &Measurements) {
    let quorum = &measured.quorum;
    let ms = |us: Option<f64>| Double(us.map_or(f64::NAN, |us| us / 1e3));
    let longest = |totals: &Totals| (totals.count > 0).then_some(totals.max as f64);
    let (commits, elections) = (&measured.commit_us_per_record, &measured.election_us);
    let high_watermark = quorum.high_watermark.unwrap_or(Offset::NONE);
    for (name, value) in [
        ("current-state", Text(quorum.role.clone())),
        ("current-leader", id(quorum.leader_id)),
        ("current-vote", id(quorum.voted_id)),
        ("current-epoch", Int(quorum.epoch.0)),
        ("high-watermark", Long(high_watermark.0)),
        ("log-end-offset", Long(quorum.log_end_offset.0)),
        ("log-end-epoch", Int(quorum.log_end_epoch.0)),
        ("number-of-voters", int(measured.voters)),
        // Every voter has an address, as in Kafka.
        ("number-unknown-voter-connections", Int(0)),
        ("append-records-rate", Double(measured.appended.rate())),
        ("fetch-records-rate", Double(measured.fetched.rate())),
        ("commit-latency-avg", ms(commits.average())),
        ("commit-latency-max", ms(longest(commits))),
        ("election-latency-avg", ms(elections.average())),
        ("election-latency-max", ms(longest(elections))),
    ] {
        all.attribute(RAFT, name, value);
    }
    if quorum.role == "leader" {
        all.attribute(RAFT, "number-of-observers", int(quorum.observers.len()));
    }

    for (name, offset) in [
        ("LogStartOffset", quorum.log_start_offset),
        ("LogEndOffset", quorum.log_end_offset),
    ] {
        all.gauge(LOG, name, Long(offset.0))
            .tag("topic", kraftd_raft::TOPIC)
            .tag("partition", 0);
    }
}

/// Adds how busy the controller thread and the disk are.
fn add_threads(all: &mut Metrics, Numbers { load, syncs, .. }: &Numbers) {
    all.gauge(EVENTS, "AvgIdleRatio", Double(load.idle_ratio));
    all.add(EVENTS, "EventQueueTimeMs", Reading::Histogram(load.waited));
    all.add(
        EVENTS,
        "EventQueueProcessingTimeMs",
        Reading::Histogram(load.taken),
    );
    all.gauge(
        CONTROLLER,
        "EventQueueOperationsStartedCount",
        long(load.waited.count),
    );
    all.attribute(RAFT, "poll-idle-ratio-avg", Double(load.idle_ratio));
    if let Some(syncs) = syncs.clone() {
        all.add(FLUSHES, "LogFlushRateAndTimeMs", Reading::Timer(syncs));
    }
}

fn add_connections(all: &mut Metrics, source: &Source) {
    let traffic = source.traffic.numbers();
    for (name, count) in [
        ("request-total", traffic.requests),
        ("response-total", traffic.responses),
        ("outgoing-byte-total", traffic.bytes_out),
        ("incoming-byte-total", traffic.bytes_in),
        ("connection-creation-total", traffic.opened),
        ("connection-close-total", traffic.closed),
        ("connection-count", traffic.opened - traffic.closed),
    ] {
        all.attribute(CHANNEL, name, Double(count as f64));
    }

    // Java counts for each network thread, and kraftd has one such thread.
    for (name, listener, count) in authentications::counts(&source.authentications) {
        all.attribute(SOCKETS, name, Double(count as f64))
            .tag("listener", listener)
            .tag("networkProcessor", 0);
    }
}

/// Adds which node this is. Kafka has the release and the start twice.
fn add_identity(all: &mut Metrics, source: &Source) {
    all.gauge(SERVER, "ClusterId", Text(source.cluster_id.clone()));
    for (name, name_with_id, value) in [
        ("version", "Version", Text(source.kafka_release.clone())),
        ("start-time-ms", "StartTimeMs", Long(source.started_ms)),
    ] {
        all.attribute(APP, name, value.clone());
        all.attribute(APP, name_with_id, value)
            .tag("id", source.node_id);
    }
}
