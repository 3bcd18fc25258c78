//! Brokers that stop while others register, are fenced and unfenced, and fall behind: random histories, the same ones
//! for a Java controller and for ours. A broker may end only when all active brokers know the new leaders of its
//! partitions. The two may disagree about the moment, by the two rules that `tests/DEVIATIONS.md` has; and about
//! nothing else.

use std::{env, ops::Range};

use kraftd::protocol::{api::Request, ids::BrokerEpoch};
use rand::{RngExt, SeedableRng, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;

use super::{PATIENT, lines_apart, world::World};
use crate::{
    cluster::{Cluster, Kind, Settings, turn},
    kafka::RELEASE,
    requests::*,
};

/// How many are played, unless the environment variable `HISTORIES` asks for more. The first two show both rules.
const HISTORIES: i32 = 3;
const REQUESTS: usize = 150;
const BROKERS: i32 = 4;
const LATEST_HEARTBEAT: i16 = 1;

/// How much of the metadata a broker says it has applied.
#[derive(Clone, Copy)]
enum Applied {
    Nothing,
    ItsRegistration,
    All,
}

/// One request, as each controller gets it: with its own epochs and offsets.
enum Step {
    Register { broker: i32, life: u8 },
    Heartbeat { broker: i32, beat: Beat },
    CreateTopic { name: String, replicas: [i32; 2] },
}

#[derive(Clone, Copy)]
struct Beat {
    applied: Applied,
    want_fence: bool,
    want_shut_down: bool,
    is_stale: bool,
}

const CAUGHT_UP: Beat = Beat {
    applied: Applied::All,
    want_fence: false,
    want_shut_down: false,
    is_stale: false,
};

const STOPS: Beat = Beat {
    want_shut_down: true,
    ..CAUGHT_UP
};

#[derive(Clone, Default)]
struct Broker {
    id: i32,
    life: u8,
    is_fenced: bool,
    was_let_go: bool,
    /// It has asked to stop and waits. Java's brokers ask until they may, and for nothing else.
    is_stopping: bool,
    /// It has registered once more since its life began.
    registered_again: bool,
}

/// How often the two controllers let a broker go at different moments.
#[derive(Debug, Default)]
struct Apart {
    java_first: usize,
    ours_first: usize,
}

#[test]
fn brokers_get_permission_to_stop_when_java_gives_it() {
    let _turn = turn();
    let start = |kind| {
        let settings = Settings::new(kind, 1, 0).with(PATIENT);
        Cluster::start(&settings.with("controller.quorum.append.linger.ms=0"))
    };
    let (java, ours) = (start(Kind::Java(RELEASE)), start(Kind::Kraftd));
    let mut worlds = [World::new(&java), World::new(&ours)];
    let mut apart = Apart::default();
    let wanted = env::var("HISTORIES").ok();
    let wanted = wanted.and_then(|count| count.parse().ok());
    for seed in 0..wanted.unwrap_or(HISTORIES) {
        History::new(seed, &mut worlds, &mut apart).play();
    }
    eprintln!("{apart:?}");
    assert!(
        apart.java_first > 0 && apart.ours_first > 0,
        "a row of tests/DEVIATIONS.md was not seen: {apart:?}"
    );
}

struct History<'a> {
    seed: i32,
    random: ChaCha8Rng,
    brokers: Vec<Broker>,
    /// The ids of all brokers of this history.
    ids: Range<i32>,
    topics: usize,
    worlds: &'a mut [World; 2],
    apart: &'a mut Apart,
    /// What was asked and answered, to explain a difference.
    story: Vec<String>,
}

impl<'a> History<'a> {
    fn new(seed: i32, worlds: &'a mut [World; 2], apart: &'a mut Apart) -> History<'a> {
        let first_id = 1_000 + (BROKERS + REQUESTS as i32) * seed;
        History {
            seed,
            ids: first_id..first_id,
            random: ChaCha8Rng::seed_from_u64(seed as u64),
            brokers: vec![Broker::default(); BROKERS as usize],
            topics: 0,
            worlds,
            apart,
            story: Vec::new(),
        }
    }

    /// Puts a new, unfenced broker in this place.
    fn add_broker(&mut self, index: i32) {
        self.brokers[index as usize] = Broker {
            id: self.ids.end,
            ..Broker::default()
        };
        self.ids.end += 1;
        self.register(index, 1);
        self.beat(index, CAUGHT_UP);
    }

    fn play(mut self) {
        (0..BROKERS).for_each(|index| self.add_broker(index));
        for _ in 0..REQUESTS {
            self.step();
        }
        // What stays active would hold up those of the next history.
        for id in self.ids.clone() {
            let request = unregister(id);
            self.worlds.iter_mut().for_each(|world| {
                world.ask(0, &request);
            });
        }
    }

    fn step(&mut self) {
        let index = self.random.random_range(0..BROKERS);
        let broker = self.brokers[index as usize].clone();
        match self.random.random_range(0..100) {
            0..10 => self.register(index, broker.life),
            // Kafka would refuse a new process after a stop that was granted, until its session has timed out.
            10..13 if !broker.was_let_go => self.register(index, broker.life + 1),
            13..25 => self.create_topic(),
            25..35 => self.beat(index, STOPS),
            // Only Kafka would unfence it again (`late_heartbeat_after_a_shutdown.txt`).
            _ if broker.was_let_go => self.add_broker(index),
            _ => {
                let applied = [
                    Applied::Nothing,
                    Applied::ItsRegistration,
                    Applied::All,
                    Applied::All,
                ];
                let beat = Beat {
                    applied: *applied.choose(&mut self.random).expect("four"),
                    want_fence: self.random.random_ratio(1, 12),
                    want_shut_down: self.random.random_ratio(1, 5),
                    is_stale: self.random.random_ratio(1, 20),
                };
                self.beat(index, beat);
            }
        }
    }

    fn register(&mut self, index: i32, life: u8) {
        let id = self.brokers[index as usize].id;
        let [java, ours] = self.ask(&Step::Register { broker: id, life });
        self.assert_same(&java, &ours);
        let broker = &mut self.brokers[index as usize];
        if java.contains("error_code: NONE") {
            let is_same_life = broker.life == life;
            broker.registered_again = is_same_life;
            broker.is_stopping &= is_same_life;
            broker.life = life;
            broker.is_fenced |= !is_same_life;
        }
    }

    fn create_topic(&mut self) {
        self.topics += 1;
        let name = format!("of-{}-{}", self.seed, self.topics);
        let one = self.random.random_range(0..BROKERS);
        let other = (one + self.random.random_range(1..BROKERS)) % BROKERS;
        let replicas = [one, other].map(|index| self.brokers[index as usize].id);
        let [java, ours] = self.ask(&Step::CreateTopic { name, replicas });
        self.assert_same(&java, &ours);
    }

    fn beat(&mut self, index: i32, beat: Beat) {
        let [java, ours] = self.heartbeat(index, beat);
        let is_let_go = |answer: &str| answer.contains("should_shut_down: true");
        let broker = &self.brokers[index as usize];
        match (is_let_go(&java), is_let_go(&ours)) {
            (true, false) if broker.registered_again => self.apart.java_first += 1,
            (false, true) => self.apart.ours_first += 1,
            _ => {
                self.assert_same(&java, &ours);
                self.note(index, &java);
                return;
            }
        }
        self.settle(index);
    }

    /// They agree as soon as the others have told once more what they know. Others may be stopping too, and wait for
    /// each other.
    fn settle(&mut self, stopping: i32) {
        for _ in 0..BROKERS {
            for other in 0..BROKERS {
                let want_fence = self.brokers[other as usize].is_fenced;
                let beat = match other == stopping {
                    true => STOPS,
                    false => Beat {
                        want_fence,
                        ..CAUGHT_UP
                    },
                };
                let [java, ours] = self.heartbeat(other, beat);
                if java == ours {
                    self.note(other, &java);
                }
            }
        }
        for index in 0..BROKERS {
            let want_fence = self.brokers[index as usize].is_fenced;
            let [java, ours] = self.heartbeat(
                index,
                Beat {
                    want_fence,
                    ..CAUGHT_UP
                },
            );
            self.assert_same(&java, &ours);
            self.note(index, &java);
        }
        let was_let_go = self.brokers[stopping as usize].was_let_go;
        assert!(was_let_go, "{}", self.story.join("\n"));
    }

    fn heartbeat(&mut self, index: i32, beat: Beat) -> [String; 2] {
        let id = self.brokers[index as usize].id;
        let is_stopping = self.brokers[index as usize].is_stopping;
        let beat = Beat {
            want_shut_down: beat.want_shut_down || is_stopping,
            want_fence: beat.want_fence && !is_stopping,
            ..beat
        };
        let answers = self.ask(&Step::Heartbeat { broker: id, beat });
        let is_let_go = |answer: &String| answer.contains("should_shut_down: true");
        if beat.want_shut_down && !beat.is_stale {
            self.brokers[index as usize].is_stopping = !answers.iter().all(is_let_go);
        }
        answers
    }

    /// Keeps what an answer says of its broker.
    fn note(&mut self, index: i32, answer: &str) {
        let broker = &mut self.brokers[index as usize];
        if answer.contains("error_code: NONE") {
            broker.is_fenced = answer.contains("is_fenced: true");
            broker.was_let_go |= answer.contains("should_shut_down: true");
        }
    }

    /// Asks Java, then ours.
    fn ask(&mut self, step: &Step) -> [String; 2] {
        self.worlds.each_mut().map(|world| {
            let (version, request) = step.request(world);
            let answer = world.ask(version, &request);
            self.story.push(format!("{request:?}\n    {answer}"));
            answer
        })
    }

    #[track_caller]
    fn assert_same(&self, java: &str, ours: &str) {
        assert!(
            java == ours,
            "history {}: Java (-) and kraftd (+) differ after\n{}\n{}",
            self.seed,
            self.story.join("\n"),
            lines_apart(java, ours).join("\n")
        );
    }
}

impl Step {
    fn request(&self, world: &mut World) -> (i16, Request) {
        match self {
            Step::Register { broker, life } => {
                (4, registration(&world.cluster_id, *broker, *life).into())
            }
            Step::Heartbeat { broker, beat } => {
                let epoch = world.epoch(*broker);
                let applied = match beat.applied {
                    Applied::Nothing => 0,
                    Applied::ItsRegistration => epoch.0,
                    Applied::All => world.end_offset() - 1,
                };
                let epoch = match beat.is_stale {
                    true => BrokerEpoch(epoch.0 - 1),
                    false => epoch,
                };
                let request = heartbeat(
                    (*broker, epoch),
                    applied,
                    beat.want_fence,
                    beat.want_shut_down,
                );
                (LATEST_HEARTBEAT, request.into())
            }
            Step::CreateTopic { name, replicas } => {
                (7, create(vec![assigned(name, &[replicas])], false))
            }
        }
    }
}
