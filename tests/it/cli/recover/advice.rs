//! Brings quorums into random bad states, and does only what `status`, `recover` and the logs say. That must end in a
//! working quorum with every record that a surviving disk had committed.
//!
//! `KRAFTD_SEEDS` is the number of states. Even seeds have static voters.

use std::{
    collections::BTreeSet,
    fs,
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

use rand::{RngExt, SeedableRng, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;
use testing::seeds;

use super::quorum::{Quorum, VALUE, copy};
use crate::cli::home::{text, wait_until};

const STATES: u64 = 16;
/// Seed 48: two restored voters lead an epoch a second time.
const FAILED_ONCE: [u64; 1] = [48];
/// States that one quorum plays at least. They mostly wait, so several quorums run at once.
const STATES_PER_QUORUM: usize = 8;
const MAX_QUORUMS: usize = 8;
const QUICK: &str =
    "controller.quorum.election.timeout.ms=250\ncontroller.quorum.fetch.timeout.ms=600\n";
/// Committed after the backup.
const NEWER_VALUE: &str = "86400999";
/// Advice to wait is wrong if the quorum has not healed after this time.
const PATIENCE: Duration = Duration::from_secs(60);

/// What has happened to the disk of a node.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Disk {
    Whole,
    /// The disk is intact, but the node stays down until the advice says to start it.
    SwitchedOff,
    Restored,
    Damaged,
    /// A start script has formatted it.
    Empty,
    /// A start script has formatted it with `--standalone`, if the voters are in the log.
    Standalone,
}

#[test]
fn the_advice_leads_to_a_working_quorum_with_all_records() {
    let failed_once = FAILED_ONCE.into_iter().filter(|_| !seeds::is_single());
    let seeds: BTreeSet<u64> = seeds::to_run(STATES).chain(failed_once).collect();
    let quorums = (seeds.len() / STATES_PER_QUORUM / 2 * 2).clamp(2, MAX_QUORUMS) as u64;
    thread::scope(|scope| {
        for number in 0..quorums {
            let own = seeds.iter().filter(move |seed| *seed % quorums == number);
            scope.spawn(move || {
                let mut night = Night::prepare(number % 2 == 1);
                own.for_each(|seed| night.play(*seed));
            });
        }
    });
}

struct Night {
    quorum: Quorum,
    /// The state, and what was advised and done.
    story: Vec<String>,
}

impl Night {
    /// Runs a quorum, and keeps two copies of its directories: `backup` and `newest`.
    fn prepare(is_dynamic: bool) -> Night {
        let (quorum, story) = (Quorum::start_with(is_dynamic, QUICK), Vec::new());
        let mut night = Night { quorum, story };
        night.keep_copies("backup");
        (0..3).for_each(|at| night.quorum.start_node(at));
        // The real history must stay the longest while a new one writes its idle records.
        for filler in 0..300 {
            wait_until("a write", || {
                night.quorum.write_value(&(1000 + filler).to_string())
            });
        }
        wait_until("a write", || night.quorum.write_value(NEWER_VALUE));
        night.keep_copies("newest");
        night
    }

    /// Waits until all voters vote, and have saved that all writes so far are committed. Then copies their directories.
    fn keep_copies(&mut self, name: &str) {
        let committed = |at: usize| {
            let report = text(&self.quorum.kraftd(&["recover"], at, &[]).stdout);
            let (_, rest) = report.split_once("at least up to offset ")?;
            let end: i64 = rest.split_whitespace().next()?.parse().ok()?;
            report.contains("intact").then_some(end)
        };
        let mut end = None;
        wait_until("a leader", || {
            end = self.status(0)["leader"]["logEndOffset"].as_i64();
            end.is_some()
        });
        wait_until("notes of what is committed", || {
            (0..3).all(|at| committed(at) >= end)
        });
        self.quorum.kill_all();
        (0..3).for_each(|at| copy(&self.quorum.data(at), &self.copy_of(name, at)));
    }

    fn copy_of(&self, name: &str, at: usize) -> PathBuf {
        self.quorum.cluster.folder().join(format!("{name}-{at}"))
    }

    fn status(&self, at: usize) -> Value {
        let status = self.quorum.kraftd(&["status", "--json"], at, &[]);
        serde_json::from_slice(&status.stdout).expect("JSON")
    }

    fn play(&mut self, seed: u64) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let disks = random_disks(&mut rng);
        self.story = vec![format!("KRAFTD_SEED={seed}: {disks:?}")];
        self.begin(disks);
        let began = Instant::now();
        while !self.follow_advice(rng.random_range(0..3)) {
            assert!(
                began.elapsed() < PATIENCE,
                "it does not heal: {:#?}",
                self.story
            );
            thread::sleep(Duration::from_millis(150));
        }
        let has_newest =
            |disk: &Disk| matches!(disk, Disk::Whole | Disk::SwitchedOff | Disk::Damaged);
        let value = if disks.iter().any(has_newest) {
            NEWER_VALUE
        } else {
            VALUE
        };
        self.quorum.kill_all();
        let holders = (0..3).filter(|at| self.quorum.records(*at).contains(value));
        assert_eq!(holders.count(), 3, "records are lost: {:#?}", self.story);
    }

    /// Prepares the disks, and starts the nodes: first those that have records.
    fn begin(&mut self, disks: [Disk; 3]) {
        for (at, disk) in disks.into_iter().enumerate() {
            let data = self.quorum.data(at);
            fs::remove_dir_all(&data).expect("deletes");
            match disk {
                Disk::Whole | Disk::SwitchedOff | Disk::Damaged => {
                    copy(&self.copy_of("newest", at), &data)
                }
                Disk::Restored => copy(&self.copy_of("backup", at), &data),
                Disk::Standalone if self.quorum.is_dynamic => {
                    self.quorum.format(at, &["--standalone"])
                }
                Disk::Empty | Disk::Standalone => {
                    fs::create_dir(&data).expect("creates");
                    self.quorum.lose_disk(at);
                }
            }
            if disk == Disk::Damaged {
                fs::remove_file(data.join("__cluster_metadata-0/voter-state")).expect("deletes");
            }
            if matches!(disk, Disk::Whole | Disk::Restored | Disk::Damaged) {
                self.quorum.start_node(at);
                wait_until("a start", || {
                    self.quorum.log(at).contains("Kafka Server started")
                });
            }
        }
        let empty = (0..3).filter(|at| matches!(disks[*at], Disk::Empty | Disk::Standalone));
        empty.for_each(|at| self.quorum.start_node(at));
    }

    fn note(&mut self, line: String) {
        if !self.story.iter().rev().take(3).any(|told| *told == line) {
            self.story.push(line);
        }
    }

    /// Does what a node that has exited says, or else what `status` says on this node. Returns whether all is well.
    fn follow_advice(&mut self, at: usize) -> bool {
        if let Some(ended) = (0..3).find(|at| self.quorum.has_exited(*at)) {
            let log = self.quorum.log(ended);
            let said = log.lines().last().unwrap_or_default();
            self.note(format!("{ended} exits: {said}"));
            if said.contains("run `kraftd recover FILE") {
                self.recover(ended);
            } else if said.contains("Move this node's directory away, format an empty one") {
                self.quorum.lose_disk(ended);
                self.quorum.start_node(ended);
            } else {
                assert!(said.contains("Restart it"), "no advice: {:#?}", self.story);
                self.quorum.start_node(ended);
            }
            return false;
        }
        let status = self.status(at);
        let findings = status["findings"].as_array().expect("a list");
        let remedies = findings.iter().filter_map(|it| it["remedy"].as_str());
        let remedies: Vec<&str> = remedies.collect();
        self.note(format!("{at} advises: {remedies:?}"));
        let says = |words: &str| remedies.iter().any(|remedy| remedy.contains(words));
        let speaks_of_log = says("advertised.listeners") || says("directory id");
        assert!(
            self.quorum.is_dynamic || !speaks_of_log,
            "{:#?}",
            self.story
        );
        let has = |code: &str| findings.iter().any(|it| it["code"] == code);
        let steps = findings.iter().map(|it| &it["steps"][0]);
        let mut first_actions = steps.filter_map(|it| it["action"].as_str());
        if first_actions.any(|it| it.starts_with("Follow \"Recover a lost majority")) {
            self.recover(at);
        } else if has("controllers-down") || has("no-voters") {
            let stopped: Vec<usize> = (0..3).filter(|at| !self.quorum.is_started(*at)).collect();
            stopped
                .into_iter()
                .for_each(|at| self.quorum.start_node(at));
        }
        // A quorum that has just been founded again looks healthy until the other voters reach it.
        let voters = status["voters"].as_array().expect("a list");
        let are_equal = voters.len() == 3 && voters.iter().all(|voter| voter["lag"] == 0);
        if voters.len() < 3 {
            let stopped: Vec<usize> = (0..3).filter(|at| !self.quorum.is_started(*at)).collect();
            stopped
                .into_iter()
                .for_each(|at| self.quorum.start_node(at));
        }
        remedies.is_empty() && are_equal && self.quorum.write_value("1")
    }

    /// Stops all controllers, runs `recover` with all logs, and follows its instructions.
    fn recover(&mut self, at: usize) {
        self.quorum.kill_all();
        let others = [(at + 1) % 3, (at + 2) % 3];
        let [first, second] = others.map(|at| self.quorum.data(at).display().to_string());
        let report = text(
            &self
                .quorum
                .kraftd(&["recover"], at, &[&first, &second])
                .stdout,
        );
        self.note(report.clone());
        if !report.contains("No recovery is needed") {
            let next = self.confirm(at, &[&first, &second], &report);
            let mut empty = &others[..];
            if next.contains("copy this log to 1 more") {
                let own = self.quorum.data(at).display().to_string();
                let (_, command) = next.split_once("kraftd recover FILE").expect("a command");
                self.confirm(others[0], &[&own], command.lines().next().expect("a line"));
                empty = &others[1..];
            }
            assert!(next.contains("away and keep it"), "{next}");
            empty.iter().for_each(|at| self.quorum.lose_disk(*at));
        }
        (0..3).for_each(|at| self.quorum.start_node(at));
    }

    /// Runs the last command in `advice`, and returns what it says.
    fn confirm(&mut self, at: usize, copies: &[&str], advice: &str) -> String {
        let offset = advice.split_whitespace().last().expect("an offset");
        let decision = [copies, &["--accept-loss-from", offset]].concat();
        let done = self.quorum.kraftd(&["recover"], at, &decision);
        assert!(done.status.success(), "{done:?} {:#?}", self.story);
        text(&done.stdout)
    }
}

/// Returns a state in which some disk has records.
fn random_disks(rng: &mut ChaCha8Rng) -> [Disk; 3] {
    use Disk::{Damaged, Empty, Restored, Standalone, SwitchedOff, Whole};
    let kinds = [Whole, SwitchedOff, Restored, Damaged, Empty, Standalone];
    loop {
        let disks = [(); 3].map(|()| *kinds.choose(rng).expect("a kind"));
        let count = |kind| disks.iter().filter(|disk| **disk == kind).count();
        // Two restored voters that are started without `recover` elect a leader. A damaged one does not know what was
        // committed, and follows it. The manual forbids such a start.
        let is_forbidden = count(Restored) == 2 && count(Damaged) == 1;
        if count(Empty) + count(Standalone) < 3 && count(Standalone) < 2 && !is_forbidden {
            return disks;
        }
    }
}
