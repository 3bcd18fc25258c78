//! The metrics of a node, for Prometheus. Those that a Java controller has, too, have the names that the common
//! exporters give them, and the same meaning ([`families`]). A metric that kraftd cannot fill truthfully is left out.
//!
//! Nothing is collected for a scrape: the controller keeps its numbers up to date, and copies them when it is asked.

mod authentications;
mod families;
mod moves;
mod process;
mod text;
mod traffic;

use std::{sync::Arc, time::Duration};

pub use authentications::Authentications;
use kraftd_base::meters::Totals;
use kraftd_controller::Measurements;
use kraftd_metadata::brokers::fencing::FencingCause;
use kraftd_protocol::{NodeId, Offset, features::METADATA_VERSION};
use kraftd_raft::LeaderLossCause;
use prometheus::proto::Metric;
use tokio::{sync::oneshot, time::timeout};
pub use traffic::{Traffic, TrafficNumbers};

use self::{
    authentications::add_authentications,
    families::{Families, Kind, RAFT},
    moves::add_moves,
    process::ProcessNumbers,
    text::Value,
};
use super::{inbox::Inbox, input::Input, load::LoadNumbers, status::DiskWait};
use crate::config::Dialect;

const CONTROLLER: Kind = ("kafka.controller", "KafkaController");
const EVENTS: Kind = ("kafka.controller", "ControllerEventManager");
const ELECTIONS: Kind = ("kafka.controller", "ControllerStats");
const LOG: Kind = ("kafka.log", "Log");
const FLUSHES: Kind = ("kafka.log", "LogFlushStats");
const LOADER: Kind = ("kafka.server", "MetadataLoader");
const SNAPSHOTS: Kind = ("kafka.server", "SnapshotEmitter");
/// The connections to the other voters.
const CHANNEL: &str = "raft-channel-metrics";

/// How long a scrape waits for the controller thread. Without its answer, only the numbers of the process are shown:
/// old ones would claim that this node still leads.
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(2);

/// What is needed to answer a scrape.
pub struct Source {
    pub dialect: Dialect,
    pub started_ms: i64,
    pub inbox: Arc<Inbox>,
    pub disk_wait: Arc<DiskWait>,
    pub traffic: Arc<Traffic>,
    pub authentications: Vec<Arc<Authentications>>,
}

impl Source {
    /// Asks the controller thread for its numbers. Returns `None` if it does not answer in time.
    pub async fn measure(&self, limit: Duration) -> Option<Measurements> {
        let (reply, answer) = oneshot::channel();
        self.inbox.push(Input::Measure(reply));
        timeout(limit, answer).await.ok()?.ok()
    }

    /// Returns all metrics in the text format of Prometheus.
    pub async fn text(&self) -> String {
        let measured = self.measure(SCRAPE_TIMEOUT).await;
        let mut node = self.node_numbers();
        node.disk_wait = longest_write(measured.as_ref(), node.disk_wait);
        text(self.dialect, measured.as_ref(), &node)
    }

    fn node_numbers(&self) -> NodeNumbers {
        NodeNumbers {
            started_ms: self.started_ms,
            load: self.inbox.load(),
            disk_wait: self.disk_wait.waited(),
            traffic: self.traffic.numbers(),
            authentications: self.authentications.clone(),
            process: ProcessNumbers::read(),
        }
    }
}

/// Returns how long the disk has been busy with one write. `disk_wait` is how long the controller thread has been
/// waiting for the disk. That is not enough by itself, because this thread does not wait for appends.
pub fn longest_write(measured: Option<&Measurements>, disk_wait: Duration) -> Duration {
    let busy_ms = measured.and_then(|measured| measured.disk_busy_ms);
    disk_wait.max(Duration::from_millis(busy_ms.unwrap_or_default()))
}

/// Numbers that are known without the controller thread.
struct NodeNumbers {
    started_ms: i64,
    load: LoadNumbers,
    disk_wait: Duration,
    traffic: TrafficNumbers,
    authentications: Vec<Arc<Authentications>>,
    process: ProcessNumbers,
}

fn text(dialect: Dialect, measured: Option<&Measurements>, node: &NodeNumbers) -> String {
    let mut families = Families::new(dialect);
    if let Some(measured) = measured {
        add_controller(&mut families, measured);
        add_metadata(&mut families, measured);
        add_quorum(&mut families, measured);
        add_partitions(&mut families, measured);
        add_moves(&mut families, measured);
        add_fencings(&mut families, measured);
        add_commits(&mut families, measured);
    }
    add_node(&mut families, node);
    add_authentications(&mut families, &node.authentications);
    add_syncs(&mut families);
    families.text()
}

/// Adds what `QuorumControllerMetrics` and `MetadataLoaderMetrics` have.
fn add_controller(families: &mut Families, measured: &Measurements) {
    let offset = |offset: Offset| offset.0 as f64;
    let lag_ms = measured.now.wall_clock_ms - measured.last_applied_ms;
    for (name, value) in [
        (
            "ActiveControllerCount",
            f64::from(u8::from(measured.is_active)),
        ),
        ("LastAppliedRecordOffset", offset(measured.last_applied)),
        (
            "LastAppliedRecordTimestamp",
            measured.last_applied_ms as f64,
        ),
        ("LastAppliedRecordLagMs", lag_ms as f64),
        ("LastCommittedRecordOffset", offset(measured.last_committed)),
        (
            "TimedOutBrokerHeartbeatCount",
            measured.expired_heartbeats as f64,
        ),
        (
            "EventQueueOperationsTimedOutCount",
            measured.expired_requests as f64,
        ),
        (
            "NewActiveControllersCount",
            measured.new_active_controllers as f64,
        ),
        // A record that cannot be replayed ends the process.
        ("MetadataErrorCount", 0.0),
    ] {
        families.gauge(CONTROLLER, name, value);
    }
    let leader = measured.quorum.leader_id.unwrap_or(NodeId::NONE);
    families.gauge(LOADER, "CurrentControllerId", f64::from(leader.0));
    let loaded = measured.loaded_snapshots as f64;
    families.gauge(LOADER, "HandleLoadSnapshotCount", loaded);
    let bytes = measured.snapshot_bytes as f64;
    families.gauge(SNAPSHOTS, "LatestSnapshotGeneratedBytes", bytes);
    let age_ms = measured.snapshot_age_ms as f64;
    families.gauge(SNAPSHOTS, "LatestSnapshotGeneratedAgeMs", age_ms);
}

/// Adds what `ControllerMetadataMetrics` has.
fn add_metadata(families: &mut Families, measured: &Measurements) {
    let metadata = &measured.metadata;
    let brokers = || metadata.brokers.iter();
    let fenced = brokers().filter(|broker| broker.is_fenced).count();
    let leaving = brokers().filter(|broker| broker.in_controlled_shutdown);
    for (name, value) in [
        ("FencedBrokerCount", fenced as u64),
        (
            "ActiveBrokerCount",
            (metadata.brokers.len() - fenced) as u64,
        ),
        ("ControlledShutdownBrokerCount", leaving.count() as u64),
        ("GlobalTopicCount", metadata.totals.topics),
        ("GlobalPartitionCount", metadata.totals.partitions),
        ("OfflinePartitionsCount", metadata.totals.offline),
        (
            "PreferredReplicaImbalanceCount",
            metadata.imbalanced_partitions,
        ),
    ] {
        families.gauge(CONTROLLER, name, value as f64);
    }
    for broker in brokers() {
        let id = broker.id.to_string();
        let labels = [("broker", id.as_str())];
        // The codes of `BrokerRegistrationState`.
        let state = match (broker.is_fenced, broker.in_controlled_shutdown) {
            (true, _) => 10.0,
            (false, true) => 20.0,
            (false, false) => 30.0,
        };
        families.labelled_gauge(CONTROLLER, "BrokerRegistrationState", &labels, state);
    }
    for broker in brokers() {
        if let Some(ms) = broker.heartbeat_ms_ago {
            let (name, id) = ("TimeSinceLastHeartbeatReceivedMs", broker.id.to_string());
            families.labelled_gauge(CONTROLLER, name, &[("broker", &id)], ms as f64);
        }
    }
    let features = || metadata.features.iter();
    if let Some((_, level)) = features().find(|(feature, _)| feature == METADATA_VERSION) {
        families.gauge(LOADER, "CurrentMetadataVersion", f64::from(*level));
    }
    for (feature, level) in features() {
        let (name, level) = (camel_case(feature), f64::from(*level));
        families.feature_gauge(LOADER, "FinalizedLevel", &name, level);
    }
    let elections = &measured.partition_elections;
    families.meter(ELECTIONS, "UncleanLeaderElectionsPerSec", elections.unclean);
    let name = "ElectionFromEligibleLeaderReplicasPerSec";
    families.meter(ELECTIONS, name, elections.eligible);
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
fn add_quorum(families: &mut Families, measured: &Measurements) {
    let quorum = &measured.quorum;
    let id = |id: Option<NodeId>| f64::from(id.unwrap_or(NodeId::NONE).0);
    let ms = |us: Option<f64>| us.map_or(f64::NAN, |us| us / 1e3);
    let longest = |totals: &Totals| (totals.count > 0).then_some(totals.max as f64);
    let (commits, elections) = (&measured.commit_us_per_record, &measured.election_us);
    families.current_state(&quorum.role);
    let high_watermark = quorum.high_watermark.unwrap_or(Offset::NONE);
    for (name, value) in [
        ("current-leader", id(quorum.leader_id)),
        ("current-vote", id(quorum.voted_id)),
        ("current-epoch", f64::from(quorum.epoch.0)),
        ("high-watermark", high_watermark.0 as f64),
        ("log-end-offset", quorum.log_end_offset.0 as f64),
        ("log-end-epoch", f64::from(quorum.log_end_epoch.0)),
        ("number-of-voters", measured.voters as f64),
        ("append-records-rate", measured.appended.rate()),
        ("fetch-records-rate", measured.fetched.rate()),
        ("commit-latency-avg", ms(commits.average())),
        ("commit-latency-max", ms(longest(commits))),
        ("election-latency-avg", ms(elections.average())),
        ("election-latency-max", ms(longest(elections))),
    ] {
        families.attribute(RAFT, name, value);
    }
    if quorum.role == "leader" {
        let observers = quorum.observers.len() as f64;
        families.attribute(RAFT, "number-of-observers", observers);
    }
    let labels = [("partition", "0"), ("topic", kraftd_raft::TOPIC)];
    let (start, end) = (quorum.log_start_offset, quorum.log_end_offset);
    families.labelled_gauge(LOG, "LogStartOffset", &labels, start.0 as f64);
    families.labelled_gauge(LOG, "LogEndOffset", &labels, end.0 as f64);
}

/// Adds the partitions in trouble. With Java, only running brokers count them, and only those that they lead.
fn add_partitions(families: &mut Families, measured: &Measurements) {
    let totals = measured.metadata.totals;
    for (name, help, count) in [
        (
            "kraftd_partitions_under_replicated",
            "Partitions that have a replica out of sync, or no leader.",
            totals.under_replicated,
        ),
        (
            "kraftd_partitions_under_min_isr",
            "Partitions that have fewer replicas in sync than min.insync.replicas, or no leader.",
            totals.under_min_isr,
        ),
        (
            "kraftd_partitions_reassigning",
            "Partitions that move to other brokers.",
            totals.reassigning,
        ),
    ] {
        families.own_gauge(name, help, &[], count as f64);
    }
}

/// Adds why brokers were fenced, which Java does not count.
fn add_fencings(families: &mut Families, measured: &Measurements) {
    let label = |cause| match cause {
        FencingCause::Dead => "dead",
        FencingCause::TimedOut => "timed_out",
        FencingCause::Shutdown => "shutdown",
        FencingCause::Requested => "requested",
    };
    let counts = measured
        .fencings
        .iter()
        .map(|(cause, count)| (label(*cause), *count));
    // This cause does not occur. Its series stays for the dashboards that use it.
    for (cause, count) in counts.chain([("dead_but_last_in_sync", 0)]) {
        let help = "Brokers that this controller has fenced, by cause.";
        families.own_counter(
            "kraftd_broker_fencings_total",
            help,
            &[("cause", cause)],
            count as f64,
        );
    }
    for (id, detection) in &measured.crash_detections {
        families.own_gauge(
            "kraftd_broker_crash_detection",
            "1 for each unfenced broker. The state is immediate, or the reason why a crash would be noticed late.",
            &[("broker", &id.to_string()), ("state", detection.name())],
            1.0,
        );
    }
    families.own_counter(
        "kraftd_broker_fencings_mistaken_total",
        "Brokers that this controller took for dead and removed from their ISRs, although they were alive.",
        &[],
        measured.mistaken_fencings as f64,
    );
}

/// Adds what Java does not have: how long commits take, and why elections were held.
fn add_commits(families: &mut Families, measured: &Measurements) {
    let commits = &measured.commits;
    families.own_histogram(
        "kraftd_commit_seconds",
        "Time from the arrival of a request to the commit of its records, on the leader.",
        &[],
        &commits.total,
    );
    for (part, histogram) in [
        ("queue", &commits.queue),
        ("disk", &commits.disk),
        ("replication", &commits.replication),
    ] {
        families.own_histogram(
            "kraftd_commit_part_seconds",
            "The parts of kraftd_commit_seconds: queue until the records are appended, disk until this node has them on \
             disk, replication until a majority has.",
            &[("part", part)],
            histogram,
        );
    }
    for (cause, count) in &measured.elections_held {
        let cause = match cause {
            LeaderLossCause::Disconnected => "leader_disconnected",
            LeaderLossCause::Resigned => "leader_resigned",
            LeaderLossCause::Silent => "leader_silent",
            LeaderLossCause::Unknown => "no_leader",
        };
        families.own_counter(
            "kraftd_elections_total",
            "Elections that this voter started, by the reason why it lost its leader.",
            &[("cause", cause)],
            *count as f64,
        );
    }
}

/// Adds what is known without the controller thread.
fn add_node(families: &mut Families, node: &NodeNumbers) {
    let NodeNumbers {
        load,
        traffic,
        process,
        ..
    } = node;
    let ms = |us: [u64; 6]| us.map(|us| us as f64 / 1e3);
    families.gauge(EVENTS, "AvgIdleRatio", load.idle_ratio);
    families.quantiles(EVENTS, "EventQueueTimeMs", load.inputs, ms(load.waited_us));
    let name = "EventQueueProcessingTimeMs";
    families.quantiles(EVENTS, name, load.inputs, ms(load.taken_us));
    let name = "EventQueueOperationsStartedCount";
    families.gauge(CONTROLLER, name, load.inputs as f64);
    families.attribute(RAFT, "poll-idle-ratio-avg", load.idle_ratio);
    for (name, value) in [
        ("request-total", traffic.requests),
        ("response-total", traffic.responses),
        ("outgoing-byte-total", traffic.bytes_out),
        ("incoming-byte-total", traffic.bytes_in),
        ("connection-creation-total", traffic.opened),
        ("connection-close-total", traffic.closed),
        ("connection-count", traffic.opened - traffic.closed),
    ] {
        families.attribute(CHANNEL, name, value as f64);
    }
    families.own_gauge(
        "kraftd_build_info",
        "The release of kraftd.",
        &[("version", env!("CARGO_PKG_VERSION"))],
        1.0,
    );
    families.own_gauge(
        "kraftd_controller_busy_seconds",
        "How long the controller thread has been working without a pause.",
        &[],
        load.busy_for.as_secs_f64(),
    );
    families.own_gauge(
        "kraftd_disk_wait_seconds",
        "How long the disk has been busy with one write.",
        &[],
        node.disk_wait.as_secs_f64(),
    );
    let started = Some(node.started_ms as f64 / 1e3);
    for (name, help, value) in [
        (
            "process_resident_memory_bytes",
            "Memory of the process.",
            process.resident_bytes,
        ),
        (
            "process_open_fds",
            "Files that the process has open.",
            process.open_files,
        ),
        (
            "process_max_fds",
            "Files that the process may open.",
            process.max_files,
        ),
        (
            "process_threads",
            "Threads of the process.",
            process.threads,
        ),
        (
            "process_start_time_seconds",
            "When the process started, in seconds since 1970.",
            started,
        ),
    ] {
        if let Some(value) = value {
            families.own_gauge(name, help, &[], value);
        }
    }
    if let Some(seconds) = process.cpu_seconds {
        let help = "Processor time that the process has used.";
        families.own_counter("process_cpu_seconds_total", help, &[], seconds);
    }
}

/// Adds the times that the disk took to sync the log. The log engine measures them itself.
fn add_syncs(families: &mut Families) {
    const MEASURED: &str = "raft_engine_sync_log_duration_seconds";
    let mut all = prometheus::gather().into_iter();
    let Some(syncs) = all.find(|family| family.get_name() == MEASURED) else {
        return;
    };
    let Some(syncs) = syncs.get_metric().first().map(Metric::get_histogram) else {
        return;
    };
    let count = syncs.get_sample_count();
    families.count(FLUSHES, "LogFlushRateAndTimeMs", count);
    let buckets = syncs.get_bucket().iter();
    let value = Value::Histogram {
        buckets: &mut buckets.map(|it| (it.get_upper_bound(), it.get_cumulative_count())),
        sum: syncs.get_sample_sum(),
        count,
    };
    let help = "Time that the disk took to sync the log.";
    families.own("kraftd_disk_sync_seconds", help, &[], value);
}
