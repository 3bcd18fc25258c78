//! Draws an untidy cluster and a day from a seed. Faults name a broker by its id and a controller by its role, so
//! that both twins get the same.

use std::{fmt, time::Duration};

use kraftd::{
    chaos::{
        FIRST_BROKER,
        day::{Day, Step, Topic},
        fault::{Fault, Kind},
        options::Options,
    },
    protocol::NodeId,
    words::{counted, listed},
};
use rand::{
    RngExt, SeedableRng,
    seq::{IndexedRandom, SliceRandom},
};
use rand_chacha::ChaCha8Rng;
use testing::kafka;

use super::compare::GROUP;

/// The releases of Kafka, with their metadata.version.
const RELEASES: [(&str, &str); 2] = [("3.9.2", "3.9"), (kafka::RELEASE, kafka::NEWEST_VERSION)];
/// The duration of a fault that [`Step::EndAll`] ends.
const OPEN_END_S: u64 = 3_600;

/// Hiccups end well before the fetch timeout of 2 s, even after a Fetch has waited for 0.5 s and TCP has backed off.
const QUORUM_HICCUPS: [Timed; 7] = [
    Timed("reset-active-controller", 0),
    Timed("reset-standby", 0),
    Timed("pause-active-controller", 800),
    Timed("isolate-active-controller", 400),
    Timed("reject-standby", 400),
    // These two last longer, but packets keep arriving.
    Timed("lose-packets-active-controller", 2_000),
    Timed("delay-packets-active-controller", 2_000),
];
/// A day has only one of these, because two in a row could add up to a session of 9 s.
const BROKER_HICCUPS: [Timed; 4] = [
    Timed("reset-broker", 0),
    Timed("pause-broker", 2_000),
    Timed("reject-broker", 3_000),
    Timed("isolate-broker", 2_000),
];
/// Outages last well beyond the timeouts. Those of the active controller also outlast an election and a
/// session of 9 s, so a broker that does not find the successor can be fenced.
const OUTAGES: [Timed; 9] = [
    Timed("vanish-active-controller", 18_000),
    Timed("pause-active-controller", 18_000),
    Timed("isolate-active-controller", 18_000),
    Timed("reject-active-controller", 18_000),
    Timed("vanish-standby", 8_000),
    Timed("vanish-broker", 15_000),
    Timed("late-clients-broker", 28_000),
    Timed("throttle-active-controller", 18_000),
    Timed("wrong-mtu-active-controller", 18_000),
];
/// A power cut on another host follows each of these faults of a broker. The second is a crash with a restart at once.
const BEFORE_POWER_CUTS: [Timed; 6] = [
    Timed("kill-broker", 8_000),
    Timed("kill-broker", 0),
    Timed("kill-broker", 20_000),
    Timed("stop-broker", 8_000),
    Timed("reject-broker", 5_000),
    Timed("pause-broker", 15_000),
];
/// The probability that an outage follows the hiccups, and not an episode of brokers.
const OUTAGE: f64 = 0.7;

/// What a day consists of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Theme {
    /// Two episodes of brokers.
    Brokers,
    /// Four hiccups, and then an outage or an episode of brokers.
    Network,
    /// A fault of a broker, and seconds later a power cut on the host of another one.
    Power,
}

/// The name of a fault, and its duration in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timed(pub &'static str, pub u64);

#[derive(Debug, PartialEq)]
pub struct Scenario {
    pub release: (&'static str, &'static str),
    pub voters: u8,
    pub brokers: Vec<NodeId>,
    /// The number of racks, or 0.
    pub racks: i32,
    /// Whether kraftd has `kraftd.fence.dead.brokers=true`. Otherwise it has its defaults.
    pub fences_early: bool,
    pub episodes: Vec<Episode>,
    pub day: Day,
}

/// A part of a day. Most happen to the same broker, the *victim*.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Episode {
    Crash,
    CrashWithController,
    CrashLoop,
    TwoCrashes,
    TwoPauses,
    PauseThenCrash,
    LateListener,
    RollingRestart,
    FullStop,
    BlankDisk,
    Single(Timed),
    PowerCutAfter(Timed),
}

impl Episode {
    const OF_BROKERS: [Episode; 10] = [
        Episode::Crash,
        Episode::CrashWithController,
        Episode::CrashLoop,
        Episode::TwoCrashes,
        Episode::TwoPauses,
        Episode::PauseThenCrash,
        Episode::LateListener,
        Episode::RollingRestart,
        Episode::FullStop,
        Episode::BlankDisk,
    ];

    /// `live` has the victim first.
    fn steps(self, rng: &mut ChaCha8Rng, live: &[NodeId]) -> Vec<Step> {
        let (victim, other) = (live[0], live[1]);
        let restart = |name, id, seconds| vec![hit(name, id, seconds), Step::AwaitStart(id)];
        match self {
            Episode::Crash => restart("kill", victim, 20),
            Episode::CrashWithController => vec![
                begin("kill-active-controller", None, 3),
                hit("kill", victim, pick(rng, &[1, 20])),
                wait(3),
            ],
            Episode::CrashLoop => (0..3)
                .flat_map(|_| {
                    [
                        restart("kill", victim, 0),
                        vec![wait(rng.random_range(0..4))],
                    ]
                    .concat()
                })
                .collect(),
            Episode::TwoCrashes => vec![
                hit("kill", victim, rng.random_range(6..12)),
                wait(pick(rng, &[0, 2, 5])),
                hit("kill", other, pick(rng, &[1, 15])),
            ],
            Episode::TwoPauses => vec![
                hit("pause", victim, 11),
                wait(27),
                hit("pause", victim, 11),
                wait(11),
            ],
            Episode::PauseThenCrash if rng.random_bool(0.3) => {
                let seconds = rng.random_range(2..12);
                vec![
                    hit("pause", victim, seconds),
                    wait(seconds),
                    hit("kill", victim, 1),
                ]
            }
            Episode::PauseThenCrash => vec![
                hit("pause", other, 26),
                wait(4),
                hit("kill", victim, 0),
                wait(22),
            ],
            Episode::LateListener => vec![
                hit("stop", victim, 1),
                hit("block-listener", victim, 28),
                wait(28),
            ],
            Episode::RollingRestart => live.iter().flat_map(|id| restart("stop", *id, 0)).collect(),
            Episode::FullStop => vec![
                begin(
                    pick(rng, &["stop-brokers", "kill-brokers"]),
                    None,
                    OPEN_END_S,
                ),
                begin("kill-controllers", None, OPEN_END_S),
                Step::EndAll,
            ],
            Episode::BlankDisk => restart("blank-disk", victim, 1),
            Episode::Single(fault) => fault.steps(victim),
            // Either controller would lose the pages from before the first fault, so they count as flushed.
            Episode::PowerCutAfter(fault) => vec![
                fault.begin(victim),
                Step::Flush,
                wait(rng.random_range(3..=5)),
                hit("vanish", other, 12),
                hit("kill", other, 12),
                Step::LoseUnflushed(other),
            ],
        }
    }
}

impl Timed {
    /// Returns the fault, and a wait until it has ended and a fetch timeout has passed.
    pub fn steps(self, victim: NodeId) -> Vec<Step> {
        let lasts = Duration::from_millis(self.1);
        vec![self.begin(victim), Step::Wait(lasts), wait(2)]
    }

    fn begin(self, victim: NodeId) -> Step {
        let kind: Kind = self.0.parse().expect("a fault");
        Step::Begin(Fault {
            kind,
            subject: kind.target.is_broker().then(|| victim.to_string()),
            dice: 0,
            lasts: Duration::from_millis(self.1),
        })
    }
}

impl Scenario {
    pub fn of(seed: u64, theme: Theme) -> Scenario {
        let rng = &mut ChaCha8Rng::seed_from_u64(seed);
        let count = match theme {
            Theme::Brokers => pick(rng, &[2, 3, 3, 3, 4, 4, 5]),
            // These days need three controllers, and starting JVMs takes much of a day's time.
            Theme::Network => pick(rng, &[2, 3, 3]),
            // Early fencing needs three.
            Theme::Power => pick(rng, &[3, 3, 3, 4]),
        };
        let mut brokers: Vec<NodeId> = (FIRST_BROKER..).take(count).map(NodeId).collect();
        let mut live = brokers.clone();
        live.shuffle(rng);
        let long_dead = live.pop_if(|_| count > 3 && rng.random_bool(0.6));
        let (episodes, steps) = match theme {
            Theme::Brokers => day_of_brokers(rng, &live),
            Theme::Network => day_of_network(rng, &live),
            Theme::Power => day_of_power(rng, &live),
        };
        // `kraftd chaos` destroys a broker's disk only in a cluster of three or more.
        if count == 2 && episodes.contains(&Episode::BlankDisk) {
            brokers.push(NodeId(FIRST_BROKER + 2));
        }
        Scenario {
            release: pick(rng, &RELEASES),
            voters: if theme == Theme::Network || episodes.contains(&Episode::CrashWithController) {
                3
            } else {
                1
            },
            racks: pick(rng, &[0, 0, 2, 3]),
            fences_early: false,
            day: Day {
                topics: topics(rng, &brokers, long_dead),
                long_dead,
                steps,
            },
            brokers,
            episodes,
        }
    }
}

fn day_of_brokers(rng: &mut ChaCha8Rng, live: &[NodeId]) -> (Vec<Episode>, Vec<Step>) {
    let mut episodes = Episode::OF_BROKERS.to_vec();
    episodes.shuffle(rng);
    episodes.truncate(2);
    let mut steps = Vec::new();
    for episode in &episodes {
        // The brokers need not have caught up when the next episode begins.
        steps.extend(live.iter().copied().map(Step::AwaitStart));
        steps.push(wait(if steps.len() == live.len() {
            1
        } else {
            pick(rng, &[0, 3, 13])
        }));
        steps.extend(episode.steps(rng, live));
    }
    (episodes, steps)
}

/// The hiccups are a part of their own, so that Java's elections in an outage cannot hide a needless one of kraftd.
fn day_of_network(rng: &mut ChaCha8Rng, live: &[NodeId]) -> (Vec<Episode>, Vec<Step>) {
    let mut of_quorum = QUORUM_HICCUPS;
    of_quorum.shuffle(rng);
    let hiccups = [&[pick(rng, &BROKER_HICCUPS)], &of_quorum[..3]].concat();
    let last = match rng.random_bool(OUTAGE) {
        true => Episode::Single(pick(rng, &OUTAGES)),
        false => pick(rng, &Episode::OF_BROKERS),
    };
    let mut steps = vec![wait(1)];
    steps.extend(hiccups.iter().flat_map(|it| it.steps(live[0])));
    steps.push(Step::NextPart);
    steps.extend(last.steps(rng, live));
    let episodes = hiccups.into_iter().map(Episode::Single).chain([last]);
    (episodes.collect(), steps)
}

fn day_of_power(rng: &mut ChaCha8Rng, live: &[NodeId]) -> (Vec<Episode>, Vec<Step>) {
    let episode = Episode::PowerCutAfter(pick(rng, &BEFORE_POWER_CUTS));
    (
        vec![episode],
        [vec![wait(1)], episode.steps(rng, live)].concat(),
    )
}

/// Returns topics with one, two and three replicas, and that of the group's offsets. Each broker leads a partition of
/// each.
fn topics(rng: &mut ChaCha8Rng, brokers: &[NodeId], dead: Option<NodeId>) -> Vec<Topic> {
    let kinds = [
        (1, "all"),
        (2, "all"),
        (3, "all"),
        (pick(rng, &[2, 3]), "1"),
    ];
    let mut topics = Vec::new();
    for (letter, (factor, acks)) in ('a'..).zip(kinds) {
        let factor = brokers.len().min(factor);
        let (min_isr, is_unclean) = (rng.random_range(1..=factor.min(2)), rng.random_bool(0.3));
        let replicas: Vec<Vec<NodeId>> = brokers
            .iter()
            .map(|it| place(rng, brokers, *it, factor))
            .collect();
        let is_forgotten = factor == 1 && rng.random_bool(0.5);
        let can_serve =
            |it: &usize| replicas[*it].iter().filter(|id| Some(**id) != dead).count() >= min_isr;
        let unclean = if is_unclean { "-unclean" } else { "" };
        topics.push(Topic {
            name: format!("{letter}-rf{factor}-min{min_isr}-acks-{acks}{unclean}"),
            used: (0..replicas.len())
                .filter(|it| !is_forgotten && can_serve(it))
                .collect(),
            replicas,
            min_isr,
            is_unclean,
            acks: acks.to_owned(),
        });
    }
    let live: Vec<NodeId> = brokers
        .iter()
        .copied()
        .filter(|id| Some(*id) != dead)
        .collect();
    let (coordinator, factor) = (pick(rng, &live), pick(rng, &[1, 3, 3]));
    topics.push(Topic {
        name: GROUP.to_owned(),
        replicas: vec![place(rng, brokers, coordinator, factor)],
        min_isr: 1,
        is_unclean: false,
        acks: "all".to_owned(),
        used: Vec::new(),
    });
    topics
}

fn place(rng: &mut ChaCha8Rng, brokers: &[NodeId], leader: NodeId, factor: usize) -> Vec<NodeId> {
    let mut replicas = brokers.to_vec();
    replicas.shuffle(rng);
    replicas.sort_by_key(|id| *id != leader);
    replicas.truncate(factor);
    replicas
}

fn pick<T: Copy>(rng: &mut ChaCha8Rng, choices: &[T]) -> T {
    *choices.choose(rng).expect("a choice")
}

fn hit(action: &str, broker: NodeId, seconds: u64) -> Step {
    begin(&format!("{action}-broker"), Some(broker), seconds)
}

fn begin(name: &str, node: Option<NodeId>, seconds: u64) -> Step {
    Step::Begin(Fault {
        kind: name.parse().expect("a fault"),
        subject: node.map(|id| id.to_string()),
        dice: 0,
        lasts: Duration::from_secs(seconds),
    })
}

fn wait(seconds: u64) -> Step {
    Step::Wait(Duration::from_secs(seconds))
}

impl fmt::Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (release, brokers) = (self.release.0, self.brokers.len());
        let dead = self.day.long_dead.map_or("", |_| " (one long dead)");
        let (racks, voters) = (counted(self.racks, "rack"), counted(self.voters, "voter"));
        let early = if self.fences_early {
            ", early fencing"
        } else {
            ""
        };
        let episodes = listed(&self.episodes);
        write!(
            f,
            "Kafka {release}, {brokers} brokers{dead}, {racks}, {voters}{early}: {episodes}"
        )
    }
}

impl fmt::Display for Episode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Episode::Single(Timed(name, 0)) => f.write_str(name),
            Episode::Single(Timed(name, ms)) => write!(f, "{name} {}s", *ms as f64 / 1e3),
            Episode::PowerCutAfter(fault) => {
                write!(f, "{}, then a power cut", Episode::Single(*fault))
            }
            other => write!(f, "{other:?}"),
        }
    }
}

#[test]
fn seeds_draw_every_hiccup_and_outage() {
    let drawn =
        Vec::from_iter((0..100).flat_map(|seed| Scenario::of(seed, Theme::Network).episodes));
    for fault in [&QUORUM_HICCUPS[..], &BROKER_HICCUPS, &OUTAGES].concat() {
        assert!(drawn.contains(&Episode::Single(fault)), "{fault:?}");
    }
}

/// Seed 1581128737 draws two brokers and a blank disk.
#[test]
fn every_cluster_is_large_enough_for_its_faults() {
    for seed in [1_581_128_737].into_iter().chain(0..1000) {
        for theme in [Theme::Brokers, Theme::Network, Theme::Power] {
            let scenario = Scenario::of(seed, theme);
            let options = Options {
                voters: scenario.voters,
                brokers: scenario.brokers.len() as u8,
                ..Default::default()
            };
            let obstacle = scenario.day.steps.iter().find_map(|step| match step {
                // What this machine cannot inject is no mistake of the seed.
                Step::Begin(Fault { kind, .. }) => options
                    .obstacle(*kind)
                    .filter(|it| options.sandbox.obstacle(*kind) != Some(it)),
                _ => None,
            });
            assert_eq!(obstacle, None, "seed {seed}: {scenario}");
        }
    }
}
