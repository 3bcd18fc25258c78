//! Plays commands, checks the invariants after each, and prints the commands if anything fails.

use std::thread;

use kraftd::{protocol::NodeId, raft::Raft, time::Time};
use rand::{RngExt, SeedableRng, seq::IteratorRandom};
use rand_chacha::ChaCha8Rng;
use testing::seeds;

use super::{
    super::{cases::Case, play, world::World},
    invariants::Invariants,
};
use crate::script::Command;

pub struct History {
    /// A filter for `cargo test` that selects the test of this history.
    test: &'static str,
    seed: u64,
    pub rng: ChaCha8Rng,
    pub world: World,
    pub invariants: Invariants,
    /// Whether an administrator may move static voters into the log.
    pub may_upgrade: bool,
    /// Whether empty nodes may have founded a second quorum. The invariants are those of one history.
    pub may_have_two_histories: bool,
    /// When a disk was last replaced or damaged.
    pub last_loss: Time,
    /// All commands so far, with their outcomes if they are shown.
    script: Vec<String>,
}

impl History {
    pub fn new(test: &'static str, seed: u64) -> History {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut history = History {
            test,
            seed,
            may_upgrade: rng.random(),
            rng,
            world: World::default(),
            invariants: Invariants::default(),
            may_have_two_histories: false,
            last_loss: Time(0),
            script: Vec::new(),
        };
        history.play(match seeds::is_single() {
            true => "show outcome",
            false => "show nothing",
        });
        history
    }

    /// Plays a command of golden scripts.
    pub fn play(&mut self, line: &str) {
        self.script.push(line.to_owned());
        let outcome = play(&mut self.world, &mut Command::parse(line));
        let outcome = outcome.unwrap_or_else(|mistake| panic!("{line}: {mistake}"));
        let outcome = outcome.lines().map(|line| format!("    {line}"));
        self.script.extend(outcome);
        if !self.may_have_two_histories {
            self.invariants.check(&self.world);
        }
    }

    /// Asserts that the history has reached its case. Any change of timing can take a case out of a seed.
    #[track_caller]
    pub fn assert_reached(&self, case: Case) {
        assert!(
            self.world.reached.contains(&case),
            "seed {} no longer reaches {case:?}",
            self.seed
        );
    }

    /// Chooses one of the nodes for which `is_wanted` returns true.
    pub fn any(&mut self, is_wanted: impl Fn(&World, NodeId) -> bool) -> Option<NodeId> {
        let ids = self.world.nodes.keys().copied();
        ids.filter(|id| is_wanted(&self.world, *id))
            .choose(&mut self.rng)
    }

    /// Returns the leader of the newest epoch that has one.
    pub fn newest_leader(&self) -> Option<NodeId> {
        let running = self
            .world
            .nodes
            .keys()
            .filter_map(|id| self.world.raft(*id));
        let leaders = running.filter(|raft| raft.is_leader());
        leaders.max_by_key(|raft| raft.epoch()).map(Raft::id)
    }
}

impl Drop for History {
    fn drop(&mut self) {
        if thread::panicking() {
            println!(
                "{}\n\nThis repeats it, and shows what the nodes do:\n\
                 KRAFTD_SEED={} cargo test-optimised --test core {}",
                self.script.join("\n"),
                self.seed,
                self.test
            );
        }
    }
}
