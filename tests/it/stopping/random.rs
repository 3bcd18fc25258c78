//! Sends random signals at random moments while nodes start, run and stop. All randomness comes from one seed.

use std::{
    env, thread,
    time::{Duration, Instant},
};

use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng as _, SeedableRng},
};
use rustix::process::Signal;

use crate::stopping::{
    broker,
    cluster::{BOTH, BROKER_OF_BOTH, CONTROLLERS, Cluster, JAVA, Process, STAND_IN, becomes_true},
};

/// Once in this many rounds, the second broker is Java's Kafka.
const JAVA_EVERY: u64 = 20;

/// The first rounds create a topic each. Every start and stop of a broker changes all of its partitions, so the work
/// would grow with the square of the rounds.
const ROUNDS_WITH_TOPIC: u64 = 20;

/// A controller may continue to serve for 10 s, hand over leadership for 0.5 s, and wait 10 s for its disk.
const CONTROLLER_LIMIT: Duration = Duration::from_secs(21);
/// A supervisor waits for its broker and then for its controller. A JVM takes a while on a busy machine.
const OTHERS_LIMIT: Duration = Duration::from_secs(60);

/// The time in milliseconds between the first and the last signal when the whole cluster is stopped at once. It
/// is less than the time that a controller gives brokers to announce their shutdown.
const SPREAD_MS: u64 = 250;

#[test]
fn random_signals_stop_all_nodes_gracefully() {
    let (rounds, seed) = (
        variable("KRAFTD_STOP_ROUNDS", 4),
        variable("KRAFTD_SEED", 1),
    );
    eprintln!("KRAFTD_STOP_ROUNDS={rounds} KRAFTD_SEED={seed}");
    let mut rng = Rng(ChaCha8Rng::seed_from_u64(seed));
    let cluster = Cluster::format();
    let mut longest = Duration::ZERO;
    for round in 0..rounds {
        let with_java = round % JAVA_EVERY == JAVA_EVERY / 10;
        let took = Round::new(&cluster, round, with_java, &mut rng).play();
        longest = longest.max(took);
    }
    eprintln!("the longest stop of a whole cluster took {longest:?}");
}

fn variable(name: &str, usual: u64) -> u64 {
    let Ok(value) = env::var(name) else {
        return usual;
    };
    let number = value.parse();
    number.unwrap_or_else(|_| panic!("{name}={value} is no number"))
}

struct Rng(ChaCha8Rng);

impl Rng {
    fn below(&mut self, end: u64) -> u64 {
        self.0.next_u64() % end
    }

    fn percent(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    fn pause(&mut self, up_to_ms: u64) {
        thread::sleep(Duration::from_millis(self.below(up_to_ms + 1)));
    }

    fn stop_signal(&mut self) -> Signal {
        match self.below(3) {
            1 => Signal::HUP,
            2 => Signal::INT,
            _ => Signal::TERM,
        }
    }

    fn shuffle<T>(&mut self, items: &mut [T]) {
        for end in (1..items.len()).rev() {
            items.swap(end, self.below(end as u64 + 1) as usize);
        }
    }
}

/// One start and stop of the cluster.
struct Round<'a> {
    cluster: &'a Cluster,
    number: u64,
    nodes: Vec<i32>,
    rng: &'a mut Rng,
}

impl<'a> Round<'a> {
    fn new(cluster: &'a Cluster, number: u64, with_java: bool, rng: &'a mut Rng) -> Round<'a> {
        let second_broker = if with_java { JAVA } else { STAND_IN };
        let mut nodes = vec![CONTROLLERS[0], CONTROLLERS[1], BOTH, second_broker];
        rng.shuffle(&mut nodes);
        Round {
            cluster,
            number,
            nodes,
            rng,
        }
    }

    /// Starts all nodes, stops them, and returns how long the stop took.
    fn play(mut self) -> Duration {
        let nodes = self.nodes.clone();
        let start = |id: &i32| {
            self.rng.pause(100);
            self.cluster.start(*id)
        };
        let mut running: Vec<Process> = nodes.iter().map(start).collect();
        // The first rounds cover both cases, and have a topic.
        let stops_while_starting = match self.number {
            0 | 2 => false,
            1 => true,
            _ => self.rng.percent(35),
        };
        match stops_while_starting {
            true => self.rng.pause(1_500),
            false => self.run(&mut running),
        }
        let took = self.stop(&mut running);
        eprintln!(
            "round {}: {nodes:?}, stopped {} within {took:?}",
            self.number,
            if stops_while_starting {
                "while they started"
            } else {
                "while they ran"
            },
        );
        took
    }

    /// Waits until all nodes have started, and restarts some.
    fn run(&mut self, running: &mut [Process]) {
        for node in &*running {
            if let Some(line) = started(node.id) {
                node.wait_for_line(line);
            }
        }
        let brokers = match running.iter().any(|node| node.id == JAVA) {
            true => [BROKER_OF_BOTH, JAVA],
            false => [BROKER_OF_BOTH, STAND_IN],
        };
        if self.number < ROUNDS_WITH_TOPIC {
            self.cluster
                .create_topics(&format!("round-{}", self.number), &brokers);
        }
        for _ in 0..self.rng.below(3) {
            let node = &mut running[self.rng.below(4) as usize];
            if node.id != JAVA {
                let broker_had_started = has_started(node);
                node.signal(self.rng.stop_signal());
                check_end(node, broker_had_started);
                *node = self.cluster.start(node.id);
                if self.rng.percent(70)
                    && let Some(line) = started(node.id)
                {
                    node.wait_for_line(line);
                }
            }
        }
        self.rng.pause(500);
    }

    /// Signals all nodes at nearly the same moment, some more than once.
    fn stop(&mut self, running: &mut [Process]) -> Duration {
        self.rng.shuffle(running);
        let started: Vec<bool> = running.iter().map(has_started).collect();
        let begun = Instant::now();
        for node in &*running {
            let signal = self.rng.stop_signal();
            match self.rng.percent(30) {
                true => node.signal_group(signal),
                false => node.signal(signal),
            }
            if self.rng.percent(30) {
                self.rng.pause(5);
                node.signal(self.rng.stop_signal());
            }
            self.rng.pause(SPREAD_MS / 4);
        }
        // Scripts may repeat the signal. That must not interrupt the shutdown.
        if self.rng.percent(30) {
            self.rng.pause(1_500);
            for node in &mut *running {
                if node.ended().is_none() {
                    node.signal(Signal::TERM);
                }
            }
        }
        for (node, is_started) in running.iter_mut().zip(started) {
            check_end(node, is_started);
        }
        let took = begun.elapsed();
        let nothing_runs = || self.cluster.running().is_empty();
        assert!(
            becomes_true(Duration::from_secs(2), nothing_runs),
            "left running: {:?}",
            self.cluster.running()
        );
        let left = self.cluster.leftovers();
        assert!(left.is_empty(), "left behind: {left:?}");
        took
    }
}

/// Returns what a node prints when its broker has started. `None` if it has no broker.
fn started(id: i32) -> Option<&'static str> {
    match id {
        JAVA => Some("Kafka Server started"),
        STAND_IN | BOTH => Some(broker::STARTED),
        _ => None,
    }
}

/// Whether the node has a broker, and that has started.
fn has_started(node: &Process) -> bool {
    started(node.id).is_some_and(|line| node.log_text().contains(line))
}

/// Waits for the end of a node that was asked to stop. Checks that it ended in time and in order, and with an
/// exit status that shows a requested stop.
#[track_caller]
fn check_end(node: &mut Process, broker_had_started: bool) {
    let limit = match CONTROLLERS.contains(&node.id) {
        true => CONTROLLER_LIMIT,
        false => OTHERS_LIMIT,
    };
    let (status, _) = node.wait_for_end(limit);
    let (id, said) = (node.id, node.log_text());
    use std::os::unix::process::ExitStatusExt;
    let is_stop_signal = |number: i32| [1, 2, 15].contains(&number);
    let is_asked = match (status.code(), status.signal()) {
        // The exit code of a JVM is 128 plus the number of the signal.
        (Some(code), _) => code == 0 || is_stop_signal(code - 128),
        // A signal ends a process at once if it has no handler yet.
        (None, signal) => signal.is_some_and(is_stop_signal) && !broker_had_started,
    };
    assert!(is_asked, "node {id} ended with {status}: {said}");
    if broker_had_started {
        let permission = match id {
            JAVA => "The controller has asked us to exit controlled shutdown",
            _ => broker::ENDED_CLEANLY,
        };
        let broker = said.find(permission);
        assert!(
            broker.is_some(),
            "the broker of node {id} was left behind: {said}"
        );
        // A controller that is still starting ends at once.
        if id == BOTH && said.contains("Controller started") {
            let controller = said.find("shut down completed");
            assert!(
                broker < controller,
                "node {id} stopped out of order: {said}"
            );
        }
    }
}
