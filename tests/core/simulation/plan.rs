//! What one seed runs: the number of nodes, the timeouts, and which faults happen how often. Each seed picks a few of
//! the faults (swarm testing), because all of them at once reach less.

use std::collections::BTreeMap;

use kraftd::{
    controller::{PeriodicOptions, SnapshotOptions},
    metadata::partitions::transition::PARTITIONS_PER_STEP,
    protocol::features::MetadataVersion,
};
use rand::{RngExt, SeedableRng, seq::IteratorRandom};
use rand_chacha::ChaCha8Rng;

use crate::simulation::{
    bugs::PlantedBug, clients::Heartbeats, liveness::Lasting, nemesis::Fault, processes::Reach,
};

/// The probability that a seed includes a certain fault.
const FAULT_PROBABILITY: f64 = 0.35;

/// Longer than any run.
const SELDOM_MS: u64 = 300_000;

/// Kafka's default of `controller.quorum.append.linger.ms`, which many files repeat.
const KAFKA_LINGER_MS: u64 = 25;

/// How controllers reach brokers. The usual ways are listed more often.
const REACHES: [Reach; 7] = [
    Reach::Direct,
    Reach::AlsoByProxy,
    Reach::Direct,
    Reach::AlsoByProxy,
    Reach::Direct,
    Reach::Never,
    Reach::ByOneProxy,
];

/// Picks one of the versions that a new cluster can be formatted with.
fn any_metadata_version(rng: &mut ChaCha8Rng) -> MetadataVersion {
    let known = MetadataVersion::all();
    let finished = known.filter(|version| *version <= MetadataVersion::LATEST_PRODUCTION);
    finished.choose(rng).expect("there are some")
}

#[derive(Clone, Debug)]
pub struct Plan {
    pub seed: u64,
    pub nodes: i32,
    /// Whole controllers with brokers and administrators, or raft alone.
    pub controllers: bool,
    /// The voters are in the log, and not in the configuration.
    pub voters_in_log: bool,
    /// Each start of a node advertises another host name. All of them lead to that node.
    pub new_addresses: bool,
    /// Steps are slow, and the nodes get all kinds of input (`crossing.rs`).
    pub is_crossed: bool,
    pub election_timeout_ms: u64,
    /// By default, the election timeout.
    pub election_backoff_max_ms: Option<u64>,
    pub retry_backoff_ms: u64,
    pub fetch_timeout_ms: u64,
    pub request_timeout_ms: u64,
    /// A broker that is silent for this long is fenced.
    pub session_timeout_ms: u64,
    pub fetch_max_bytes: usize,
    pub snapshot_chunk_bytes: usize,
    /// A controller writes a snapshot after this many bytes of log, and retains as many.
    pub snapshot_bytes: u64,
    /// Only the times in these options count.
    pub snapshot_times: SnapshotOptions,
    /// Faults happen until this time. Then everything heals.
    pub faults_until_ms: u64,
    pub ends_at_ms: u64,

    pub propose_every_ms: u64,
    pub max_delay_us: u64,
    pub max_sync_us: u64,
    /// The time that a process needs for one input.
    pub cpu_us: u64,
    /// The additional time for each record that it appends.
    pub record_us: u64,
    pub more_observers: i32,
    /// The mean pause between the fetches of the two usual observers.
    pub observer_pause_ms: u64,
    pub heartbeats: Heartbeats,
    /// Brokers neither restart nor lose disks.
    pub calm_brokers: bool,
    /// Brokers ask for a controlled shutdown after a few requests, and their heartbeats may arrive twice.
    pub many_shutdowns: bool,
    /// If this is set, brokers have connections that close, and listeners that answer probes.
    pub reach: Option<Reach>,
    /// A second broker is started with an id that is in use.
    pub twin: bool,
    /// One in this many topics that are created in a rush is huge.
    pub huge_one_in: u32,
    /// One in this many messages is lost, or arrives twice.
    pub lose_one_in: Option<u32>,
    pub repeat_one_in: Option<u32>,
    /// One in this many messages takes seconds, and may outlive the process that sent it.
    pub delay_one_in: Option<u32>,
    /// The process or its host dies before one in this many effects.
    pub crash_one_in: Option<u32>,
    /// The faults with the mean times between them, in milliseconds of simulated time.
    pub faults: BTreeMap<Fault, u64>,
    pub one_way_partitions: bool,
    /// The first leader loses its links to the other voters as soon as it is elected, until the faults end.
    pub isolates_first_leader: bool,
    pub down_ms: u64,
    /// The speeds of two clocks differ by up to this many percent.
    pub skew_percent: u64,
    /// How often controllers do their periodic work: often enough for a run, or hardly ever.
    pub periodic: PeriodicOptions,
    pub append_linger_ms: Option<u64>,
    /// If this is small, most changes of a broker's state take several steps.
    pub partitions_per_step: usize,
    /// metadata.version of the new cluster.
    pub metadata_version: MetadataVersion,
    /// Number of records that a new cluster begins with, besides its features.
    pub more_bootstrap: usize,
    /// Whether `kraftd.fence.dead.brokers` is `true`. Otherwise it is not set.
    pub fences_early: bool,
    /// Some topics allow unclean leader election.
    pub unclean_topics: bool,
    /// One node speaks the versions of Kafka 3.9, which has no pre-votes.
    pub old_node: bool,
    /// The administrator also maintains, drains and rebalances brokers.
    pub moves: bool,
    /// Most requests come with a plan.
    pub planned_moves: bool,
    /// Most of its requests ask for a throttle.
    pub many_throttles: bool,
    /// The faults that begin when the others have healed, and never end.
    pub lasting: Option<Lasting>,
    pub bug: Option<PlantedBug>,
}

impl Plan {
    /// The plan of a seed.
    pub fn of_seed(seed: u64) -> Plan {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let election_timeout_ms = rng.random_range(100..=1000);
        let has_tiny_steps = seed % 4 == 3;
        let mut faults = BTreeMap::new();
        for (fault, every_ms) in Fault::ALL {
            let every_ms = rng.random_range(every_ms.clone());
            if rng.random_bool(FAULT_PROBABILITY) {
                faults.insert(*fault, every_ms);
            }
        }
        let mut sometimes = |one_in: std::ops::Range<u32>| {
            let fires = rng.random_bool(0.4);
            let one_in = rng.random_range(one_in);
            fires.then_some(one_in)
        };
        let lose_one_in = sometimes(3..500);
        let repeat_one_in = sometimes(2..500);
        let crash_one_in = sometimes(100..5_000);
        let delay_one_in = sometimes(5..500);
        Plan {
            seed,
            controllers: false,
            voters_in_log: false,
            new_addresses: false,
            is_crossed: false,
            election_backoff_max_ms: None,
            retry_backoff_ms: 20,
            snapshot_times: SnapshotOptions::default(),
            nodes: [1, 3, 3, 3, 3, 5, 5][rng.random_range(0..7)],
            election_timeout_ms,
            fetch_timeout_ms: election_timeout_ms * rng.random_range(1..=3),
            request_timeout_ms: election_timeout_ms * rng.random_range(1..=3),
            session_timeout_ms: [1_500, 3_000, 5_000][rng.random_range(0..3)],
            fetch_max_bytes: [1, 200, 1 << 20][rng.random_range(0..3)],
            snapshot_chunk_bytes: [7, 100, 1 << 20][rng.random_range(0..3)],
            snapshot_bytes: [4_000, 20_000, 1 << 20][rng.random_range(0..3)],
            faults_until_ms: 42_000,
            ends_at_ms: 60_000,
            propose_every_ms: rng.random_range(5..200),
            max_delay_us: [500, 5_000, 50_000][rng.random_range(0..3)],
            max_sync_us: [100, 10_000, 100_000][rng.random_range(0..3)],
            cpu_us: [0, 0, 20, 200][rng.random_range(0..4)],
            record_us: [0, 0, 50, 400][rng.random_range(0..4)],
            more_observers: [0, 0, 0, 10][rng.random_range(0..4)],
            observer_pause_ms: 3,
            heartbeats: Heartbeats::AtLeastEverySecond,
            calm_brokers: false,
            reach: None,
            // In tiny steps, a huge topic would keep the controller busy for most of the run.
            huge_one_in: if has_tiny_steps { u32::MAX } else { 30 },
            lose_one_in,
            repeat_one_in,
            delay_one_in,
            crash_one_in,
            faults,
            one_way_partitions: rng.random_bool(0.5),
            down_ms: rng.random_range(10..5_000),
            skew_percent: rng.random_range(0..=60),
            old_node: rng.random_bool(0.2),
            twin: rng.random_bool(0.2),
            periodic: PeriodicOptions {
                leader_imbalance_check_interval_ms: [1_000, 5_000, SELDOM_MS].map(Some)
                    [rng.random_range(0..3)],
                unclean_leader_election_interval_ms: [1_000, 10_000, SELDOM_MS]
                    [rng.random_range(0..3)],
                ..Default::default()
            },
            append_linger_ms: [None, None, Some(5), Some(50)][rng.random_range(0..4)],
            partitions_per_step: if has_tiny_steps {
                5
            } else {
                PARTITIONS_PER_STEP
            },
            metadata_version: match rng.random_bool(0.6) {
                true => MetadataVersion::LATEST_PRODUCTION,
                false => any_metadata_version(&mut rng),
            },
            more_bootstrap: 0,
            fences_early: seed % 3 != 2,
            unclean_topics: rng.random_bool(0.3),
            moves: false,
            planned_moves: false,
            many_throttles: false,
            many_shutdowns: false,
            isolates_first_leader: false,
            lasting: None,
            bug: None,
        }
        .limit_clock_skew()
    }

    /// Whether controllers move leaderships back to the preferred replicas by themselves. If so, administrators never
    /// request it.
    pub fn rebalances(&self) -> bool {
        self.periodic.leader_imbalance_check_interval_ms != Some(SELDOM_MS)
    }

    /// Keeps clocks closer together if one node has no pre-votes. Otherwise, if that voter has a short log and a fast
    /// clock, it opens one epoch after the other before any other voter times out.
    fn limit_clock_skew(mut self) -> Plan {
        if self.old_node {
            self.skew_percent /= 3;
        }
        self
    }

    /// The plan of a seed, with whole controllers.
    pub fn with_controllers(seed: u64) -> Plan {
        let plan = Plan::of_seed(seed).with(Fault::Snapshot, None);
        // Snapshots of a hundred thousand partitions are large, so they are written less often.
        let rushes = plan.faults.contains_key(&Fault::Rush);
        let snapshot_bytes = if rushes { 1 << 20 } else { plan.snapshot_bytes };
        Plan {
            controllers: true,
            snapshot_bytes,
            // A controller's snapshots are so large that with smaller chunks the next snapshot would always replace
            // them before they are complete.
            snapshot_chunk_bytes: plan.snapshot_chunk_bytes.max(20_000),
            ..plan
        }
    }

    /// The plan of a seed, with whole controllers and the processes of their brokers. The runs are short and the load
    /// is light, so that there can be many.
    pub fn with_processes(seed: u64) -> Plan {
        let mut plan = Plan::with_controllers(seed).with(Fault::Rush, None);
        plan.periodic
            .leader_imbalance_check_interval_ms
            .take_if(|_| seed.is_multiple_of(2));
        // With many faults, the controller rarely has no doubt.
        if !seed.is_multiple_of(3) {
            let kept = [
                Fault::Kill,
                Fault::Partition,
                Fault::CutClients,
                Fault::Pause,
                Fault::Resign,
            ];
            plan.faults.retain(|fault, _| kept.contains(fault));
            (plan.lose_one_in, plan.crash_one_in) = (None, None);
        }
        Plan {
            reach: Some(REACHES[seed as usize % REACHES.len()]),
            faults_until_ms: 12_000,
            ends_at_ms: 28_000,
            propose_every_ms: plan.propose_every_ms.max(150),
            more_observers: 0,
            observer_pause_ms: 2_000,
            ..plan
        }
    }

    /// The plan of a seed, with whole controllers that move replicas. The load is light, so that moves can end.
    pub fn with_moves(seed: u64) -> Plan {
        let plan = Plan::with_controllers(seed).with(Fault::Rush, None);
        Plan {
            moves: true,
            propose_every_ms: plan.propose_every_ms.max(150),
            more_observers: 0,
            observer_pause_ms: 2_000,
            ..plan
        }
    }

    /// Adds what the seed draws to a plan with controllers: how probes reach brokers, moves, a dynamic quorum with new
    /// addresses, and more settings. What the plan has already stays. Tests of one scenario or one named seed do
    /// without this.
    pub fn mixed(mut self) -> Plan {
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
        // The first stream has chosen the faults.
        rng.set_stream(1);
        self.reach = self.reach.or(REACHES.into_iter().choose(&mut rng));
        self.moves |= rng.random_ratio(1, 3);
        if self.moves {
            // Requests for moves replace an eighth of the administrator's requests. A short run needs longer to check
            // as many others.
            self.ends_at_ms = self.ends_at_ms.max(32_000);
        }
        let has_voters_in_log = rng.random_ratio(1, 3);
        self.planned_moves |= self.moves && rng.random();
        self.new_addresses |= has_voters_in_log && rng.random();
        if rng.random() {
            self.draw_settings(&mut rng);
        }
        if has_voters_in_log {
            self.with_voters_in_log()
        } else {
            self
        }
    }

    /// Draws the settings that most users leave alone.
    fn draw_settings(&mut self, rng: &mut ChaCha8Rng) {
        let mut any = |values: [u64; 3]| values[rng.random_range(0..3)];
        self.append_linger_ms
            .get_or_insert(any([0, 10, KAFKA_LINGER_MS]));
        self.retry_backoff_ms = any([20, 50, 100]);
        self.election_backoff_max_ms = Some(any([0, 100, 1_000]));
        self.periodic.max_idle_interval_ms = any([0, 100, 5_000]);
        self.snapshot_times.max_snapshot_interval_ms = any([0, 3_000, SELDOM_MS]);
        self.snapshot_times.max_retention_ms = any([0, 5_000, SELDOM_MS]) as i64;
    }

    /// Returns the plan with this fault at the given interval, or without it.
    pub fn with(mut self, fault: Fault, every_ms: impl Into<Option<u64>>) -> Plan {
        match every_ms.into() {
            Some(every_ms) => self.faults.insert(fault, every_ms),
            None => self.faults.remove(&fault),
        };
        self
    }

    /// Whether the only fault is that connections break, one at a time.
    pub fn only_resets(&self) -> bool {
        let is_calm = self.lose_one_in.is_none() && self.crash_one_in.is_none();
        let resets = self.faults.keys().all(|fault| *fault == Fault::Reset);
        let is_quick = self.delay_one_in.is_none() && self.cpu_us == 0;
        resets && is_calm && is_quick
    }

    /// Whether a Fetch can take longer than the fetch timeout, a quarter of which the leader may hold it.
    pub fn has_slow_network(&self) -> bool {
        2 * self.max_delay_us > 750 * self.fetch_timeout_ms
    }

    /// Whether this bug is built in.
    pub fn has(&self, bug: PlantedBug) -> bool {
        self.bug == Some(bug)
    }
}
