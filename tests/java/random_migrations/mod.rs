//! Random lives of three nodes with both roles. They begin on Java, and are changed, adopted, given back, lost and
//! restored in any order. Messages are written after each step. An old consumer group must read each exactly once, and
//! so must a new one. [`runbook`] compares everyday steps with Java's nodes instead.

mod growth;
mod operator;
mod restore;
mod runbook;
mod twin;

use std::time::Instant;

use rand::{
    RngExt, SeedableRng,
    seq::{IndexedRandom, SliceRandom},
};
use rand_chacha::ChaCha8Rng;
use testing::{needs, seeds};

use self::{operator::Operator, restore::Evidence};
use crate::{cluster::shared_turn, kafka, tutorial::HOSTS, verifying_client::VerifyingClient};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    ChangeLeaders,
    MoveReplicas,
    AddTopic,
    RaiseFeatures,
    AddDisk,
    /// Adopts the nodes, or gives them back.
    Switch,
    BackUp,
    LoseAndRestore,
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_life_keeps_every_message() {
    needs!(Namespaces);
    let _turn = shared_turn();
    for seed in seeds::to_run(1) {
        let (began, mut life) = (Instant::now(), Life::start(seed));
        for step in steps(&mut life.rng) {
            println!("seed {seed}, {} s: {step:?}", began.elapsed().as_secs());
            life.take(step);
            life.application.tell("write");
            if life.rng.random() {
                life.application.tell("read old");
            }
        }
        life.application.tell("read old");
        life.application.tell("read new");
        println!(
            "seed {seed} has kept every message, and took {} s",
            began.elapsed().as_secs()
        );
    }
}

/// Returns each step once, and some again. The cluster changes between its first backup and its first loss.
fn steps(rng: &mut ChaCha8Rng) -> Vec<Step> {
    use Step::*;
    let mut steps = vec![
        ChangeLeaders,
        MoveReplicas,
        AddTopic,
        RaiseFeatures,
        AddDisk,
        Switch,
        BackUp,
        LoseAndRestore,
    ];
    steps.shuffle(rng);
    steps.extend_from_within(..3);
    loop {
        steps.shuffle(rng);
        let first = |step| steps.iter().position(|it| *it == step).expect("each step");
        if first(BackUp) + 2 < first(LoseAndRestore) {
            return steps;
        }
    }
}

struct Life {
    rng: ChaCha8Rng,
    application: VerifyingClient,
    operator: Operator,
    /// The replicas of each topic.
    topics: Vec<Vec<i32>>,
    /// Whether the backup has all topics and their replicas. The manual promises nothing else without evidence.
    is_backup_current: bool,
}

impl Life {
    fn start(seed: u64) -> Life {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let release = [kafka::RELEASE, "3.9.2"][seed as usize % 2];
        let (is_static, has_metadata_disk) = (seed % 4 < 2, rng.random());
        println!(
            "seed {seed}: Kafka {release}, static voters: {is_static}, metadata on its own disk: {has_metadata_disk}"
        );
        let operator = Operator::found(release, is_static, has_metadata_disk);
        let application = VerifyingClient::start(
            operator.site.application("VerifyingClient"),
            operator.shared("application.log"),
        );
        let mut life = Life {
            rng,
            application,
            operator,
            topics: Vec::new(),
            is_backup_current: false,
        };
        [1, 2, 2, 3]
            .into_iter()
            .for_each(|replicas| life.add_topic(replicas));
        life.application.tell("write");
        life.application.tell("read old");
        life
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::ChangeLeaders => {
                for index in (0..self.topics.len()).cycle().take(3 * self.topics.len()) {
                    self.topics[index].rotate_left(1);
                    self.tell_of_topic("assign", index);
                }
            }
            Step::MoveReplicas => {
                for index in 0..self.topics.len() {
                    self.topics[index] = self.some_brokers(self.topics[index].len());
                    self.tell_of_topic("assign", index);
                }
                self.is_backup_current = false;
            }
            Step::AddTopic => {
                let replicas = self.rng.random_range(1..=3);
                self.add_topic(replicas);
            }
            Step::RaiseFeatures => self.operator.raise_features(),
            Step::AddDisk => self.operator.add_disk(
                HOSTS.choose(&mut self.rng).expect("a host"),
                self.rng.random(),
            ),
            Step::Switch => self.operator.switch(),
            Step::BackUp => {
                self.operator.back_up();
                self.is_backup_current = true;
            }
            Step::LoseAndRestore => {
                let evidence = match self.rng.random_range(0..4) {
                    0 => Evidence::Logs,
                    1 | 2 if self.is_backup_current => Evidence::None,
                    _ => Evidence::Listings,
                };
                let mut hosts = HOSTS;
                hosts.shuffle(&mut self.rng);
                println!("  evidence: {evidence:?}, order: {hosts:?}");
                self.operator.lose_and_restore(evidence, hosts);
            }
        }
    }

    fn add_topic(&mut self, replicas: usize) {
        let brokers = self.some_brokers(replicas);
        self.topics.push(brokers);
        self.tell_of_topic("create", self.topics.len() - 1);
        self.is_backup_current = false;
    }

    fn some_brokers(&mut self, count: usize) -> Vec<i32> {
        let mut all = [2, 3, 4];
        all.shuffle(&mut self.rng);
        all[..count].to_vec()
    }

    fn tell_of_topic(&mut self, command: &str, index: usize) {
        let brokers: String = self.topics[index]
            .iter()
            .map(|id| format!(" {id}"))
            .collect();
        self.application
            .tell(&format!("{command} topic-{index}{brokers}"));
    }
}
