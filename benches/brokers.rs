//! What clients and an operator feel of the controllers when a broker dies, restarts or hangs. Three real brokers, a
//! producer and a consumer group with default settings run under Java's controllers, under kraftd, and under kraftd
//! with early fencing. The cluster's default `min.insync.replicas` is 2.
//!
//! `scripts/bench.sh brokers` needs a JDK and Maven (see scripts/setup.sh). Further words choose scenarios (`forward`,
//! `kill`, `both`, `restart`, `roll`), contenders (`java`, `kraftd`, `early`), the number of rounds, and settings of
//! the brokers (`key=value`).

use std::{
    collections::BTreeMap,
    env, thread,
    time::{Duration, Instant},
};

use kraftd::metadata::State;
use rustix::process::Signal;
use support::{
    DEFAULT_JVM, Kind, Settings,
    cluster::{Cluster, ELECTION_TIMEOUT, START_TIMEOUT},
    is_committed, kafka, machine, pause_at_random,
    process::wait_for,
    quantile, requests,
};
use testing::{
    busy_cluster::{BusyCluster, TOPIC, is_fenced, is_in_sync},
    pulse::Gaps,
};

mod support;

const ROUNDS: usize = 10;
const FORWARDED_WRITES: usize = 30;

/// The name of a scenario, and one round of it. The round says which broker is the victim.
type Scenario = (&'static str, fn(&mut Run, usize));

const SCENARIOS: [Scenario; 5] = [
    ("forward", Run::forward),
    ("kill", Run::kill),
    ("both", Run::kill_both),
    ("restart", Run::restart),
    ("roll", Run::roll),
];

/// The times of one contender, by the name of the figure.
type Figures = BTreeMap<String, Vec<Duration>>;

struct Run {
    busy: BusyCluster,
    kind: Kind,
    figures: Figures,
}

fn main() {
    println!("{}\n", machine());
    let words: Vec<String> = env::args().skip(1).collect();
    let rounds = words
        .iter()
        .find_map(|it| it.parse().ok())
        .unwrap_or(ROUNDS);
    let scenarios = chosen(&SCENARIOS, &words);
    let contenders = [
        ("java", (Kind::Java(kafka::RELEASE), "")),
        ("kraftd", (Kind::Kraftd, "")),
        ("early", (Kind::Kraftd, "kraftd.fence.dead.brokers=true")),
    ];
    let measure = |(name, (kind, line)): (&'static str, (Kind, &str))| {
        // The first active controller writes its minimum into the metadata.
        let mut settings = Settings::new(kind, 3, 3)
            .with("min.insync.replicas=2")
            .with(line);
        settings.controller_jvm = DEFAULT_JVM;
        settings.broker_properties = words
            .iter()
            .filter(|it| it.contains('='))
            .cloned()
            .collect();
        (name, Run::measure(&settings, &scenarios, rounds))
    };
    let results: Vec<_> = chosen(&contenders, &words)
        .into_iter()
        .map(measure)
        .collect();
    report(&results);
}

/// Returns the entries that the words name, or all if they name none.
fn chosen<T: Copy>(all: &[(&'static str, T)], words: &[String]) -> Vec<(&'static str, T)> {
    let is_named = |(name, _): &(&str, T)| words.iter().any(|word| word == name);
    let takes_all = !all.iter().any(is_named);
    all.iter()
        .copied()
        .filter(|it| takes_all || is_named(it))
        .collect()
}

impl Run {
    fn measure(settings: &Settings, scenarios: &[Scenario], rounds: usize) -> Figures {
        let mut run = Run {
            busy: BusyCluster::of(Cluster::start(settings), &[]).untidy(),
            kind: settings.voters[0],
            figures: Figures::new(),
        };
        for round in 0..rounds {
            for (_, play) in scenarios {
                run.busy.heal();
                // The faults must meet the heartbeats in every phase, and brokers that have compiled their hot code.
                pause_at_random(Duration::from_secs(1)..Duration::from_secs(3));
                let gap = run.busy.pulse.gap();
                run.note_gaps("no fault", gap);
                play(&mut run, round % 3);
            }
        }
        run.busy.heal();
        println!(
            "{:?}: {} messages, none lost",
            run.kind,
            run.busy.pulse.finish()
        );
        run.figures
    }

    fn note(&mut self, name: &str, time: Duration) {
        eprintln!("{:?}, {name}: {time:.3?}", self.kind);
        self.figures.entry(name.to_owned()).or_default().push(time);
    }

    fn note_gaps(&mut self, name: &str, gaps: Gaps) {
        self.note(&format!("{name}: producer's gap"), gaps.producer);
        self.note(&format!("{name}: group's gap"), gaps.group);
    }

    /// Changes a setting of the topic through a broker, which forwards the request to the active controller.
    fn forward(&mut self, broker: usize) {
        let mut client = self.busy.cluster.brokers[broker]
            .connect()
            .expect("a connection");
        for number in 0..FORWARDED_WRITES {
            let days = format!("{}", (number + 1) * 86_400_000);
            let change = [("retention.ms", requests::SET, Some(&*days))];
            let write = requests::alter((requests::TOPIC, TOPIC), &change, false);
            let begun = Instant::now();
            let answer = client.exchange(1, &write).expect("an answer");
            assert!(is_committed(&answer), "{answer:?}");
            let times = self
                .figures
                .entry("a write through a broker".to_owned())
                .or_default();
            times.push(begun.elapsed());
        }
    }

    fn kill(&mut self, victim: usize) {
        let (fenced, gap) = self.kill_with(victim, None);
        self.note("kill -9 of a broker: fenced", fenced);
        self.note_gaps("kill -9 of a broker", gap);
    }

    fn kill_both(&mut self, victim: usize) {
        let active = self.busy.cluster.wait_for_leader(ELECTION_TIMEOUT).index;
        let (fenced, gap) = self.kill_with(victim, Some(active));
        self.note("kill -9 with the active controller: fenced", fenced);
        self.note_gaps("kill -9 with the active controller", gap);
    }

    /// Kills a broker, perhaps with a controller, and starts them again. Returns when the broker was fenced, and the
    /// gap.
    fn kill_with(&mut self, victim: usize, controller: Option<usize>) -> (Duration, Gaps) {
        let (id, begun, cluster) = (
            self.busy.broker_id(victim),
            Instant::now(),
            &mut self.busy.cluster,
        );
        if let Some(index) = controller {
            cluster.controllers[index].process().signal(Signal::KILL);
        }
        cluster.brokers[victim].kill();
        let fenced = self
            .busy
            .watcher
            .first("the fencing", begun, |it| is_fenced(it, id));
        let gap = self.busy.gap();
        let cluster = &mut self.busy.cluster;
        cluster.brokers[victim].start();
        if let Some(index) = controller {
            cluster.controllers[index].kill();
            cluster.controllers[index].start();
            cluster.wait_until_caught_up(index);
        }
        (fenced - begun, gap)
    }

    /// Kills a broker, and starts it again at once.
    fn restart(&mut self, victim: usize) {
        let begun = Instant::now();
        self.busy.cluster.brokers[victim].kill();
        let refused = self.start(victim);
        self.note("kill -9 and a start: registration refused for", refused);
        self.note("kill -9 and a start: in all ISRs", begun.elapsed());
    }

    /// Stops and starts each broker, and waits for full ISRs in between.
    fn roll(&mut self, _: usize) {
        let (begun, mut waited) = (Instant::now(), Duration::ZERO);
        for index in 0..3 {
            let (id, asked) = (self.busy.broker_id(index), Instant::now());
            self.busy.cluster.brokers[index].stop(START_TIMEOUT);
            let permitted = self
                .busy
                .watcher
                .first("the permission", asked, |it| is_fenced(it, id));
            self.note("orderly stop: permission", permitted - asked);
            waited += permitted - asked + self.start(index);
        }
        let ended = Instant::now();
        self.note("rolling restart: waiting for the controller", waited);
        self.note("rolling restart: whole time", ended - begun);
        let gap = self.busy.gap();
        self.note_gaps("rolling restart", gap);
    }

    /// Starts a broker, and waits until it is in all ISRs. Returns for how long its registration was refused.
    fn start(&mut self, index: usize) -> Duration {
        let (
            id,
            BusyCluster {
                cluster, watcher, ..
            },
        ) = (self.busy.broker_id(index), &mut self.busy);
        let epoch = |state: &State| state.brokers.get(id).map(|it| it.epoch);
        let (old, broker) = (epoch(&watcher.newest()), &mut cluster.brokers[index]);
        std::fs::write(broker.log(), "").expect("an empty log");
        broker.start();
        let mut first_refusal = None;
        wait_for("the registration", START_TIMEOUT, || {
            if first_refusal.is_none()
                && broker.log_text().contains("DUPLICATE_BROKER_REGISTRATION")
            {
                first_refusal = Some(Instant::now());
            }
            thread::sleep(Duration::from_millis(30));
            let is_registered = epoch(&watcher.newest()) != old;
            is_registered.then_some(()).ok_or(String::new())
        });
        let refused = first_refusal.map_or(Duration::ZERO, |at| at.elapsed());
        watcher.until("full ISRs", is_in_sync);
        refused
    }
}

fn report(results: &[(&str, Figures)]) {
    let titles = results.iter().map(|(name, _)| {
        format!(
            "{:>16}{:>8}{:>8}",
            format!("{name} best"),
            "median",
            "worst"
        )
    });
    println!("\n{:<54}{}", "seconds", titles.collect::<String>());
    let (_, last) = results.last().expect("a contender");
    for name in last.keys() {
        let cells = results
            .iter()
            .map(|(_, figures)| match figures.get(name).cloned() {
                None => format!("{:>16}{:>8}{:>8}", "-", "-", "-"),
                Some(mut times) => {
                    times.sort();
                    let [best, median, worst] =
                        [0.0, 0.5, 1.0].map(|share| quantile(&times, share) / 1e3);
                    format!("{best:>16.3}{median:>8.3}{worst:>8.3}")
                }
            });
        println!("{name:<54}{}", cells.collect::<String>());
    }
}
