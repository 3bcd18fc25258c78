//! Days on which all nodes stop at once, and start again with new addresses, slow disks, or empty volumes that a start
//! script formats. No node may give up a committed record, and a majority with its disks must go on.

use kraftd::{protocol::NodeId, stored::Standing};
use rand::{
    RngExt,
    seq::{IndexedRandom, SliceRandom},
};
use testing::seeds;

use super::{history::History, is_down};

const HISTORIES: u64 = 200;

#[test]
fn bad_days_lose_nothing() {
    for seed in seeds::to_run(crate::case_count(HISTORIES)) {
        let mut history = History::new("bad_days_lose_nothing", seed);
        history.play_bad_day();
    }
}

/// Blank voters copied the first batch of a new history, and then followed the old one. Its first batch had the same
/// epoch. `tests/core/scripts/raft/merged_histories.txt` has the case itself.
#[test]
fn two_first_batches_are_told_apart() {
    History::new("bad_days_lose_nothing", 3_310_232_405).play_bad_day();
}

impl History {
    fn play_bad_day(&mut self) {
        let quorum = *["1 2 3", "1 2 3 4 5"].choose(&mut self.rng).expect("one");
        let is_dynamic = self.rng.random_bool(0.7);
        self.play(&format!(
            "voters {quorum} kraft-version={}",
            u8::from(is_dynamic)
        ));
        self.play("advance 5000");
        let leader = self.newest_leader().expect("a first leader");
        self.play(&format!("propose {leader} a b c"));
        self.play("advance 1000");
        let mut ids: Vec<NodeId> = self.world.nodes.keys().copied().collect();
        for id in &ids {
            if self.rng.random_bool(0.4) {
                self.play(&format!("snapshot {id}"));
            }
        }
        ids.iter().for_each(|id| self.play(&format!("kill {id}")));
        let ms = self.rng.random_range(0..300_000_000);
        self.play(&format!("advance {ms}"));

        ids.shuffle(&mut self.rng);
        let lost = match is_dynamic {
            true => self.rng.random_range(0..=1),
            false => self.rng.random_range(0..ids.len()),
        };
        let (lost, kept) = ids.split_at(lost);
        let save_ms = *[0, 0, 300, 700].choose(&mut self.rng).expect("one");
        let all = quorum.replace(' ', ",");
        for id in &ids {
            self.play(&format!("slow-saves {id} {save_ms}"));
            if is_dynamic {
                self.play(&format!("bootstrap {id} via={all}"));
                if self.rng.random() {
                    self.play(&format!("move {id} new{id}"));
                }
            }
        }
        for id in lost {
            let how = if is_dynamic {
                "standalone=1"
            } else {
                "new-id=1"
            };
            self.play(&format!("replace-disk {id} {how}"));
        }
        self.start_in_any_order(ids.clone(), kept);
    }

    /// Starts all nodes. `kept` still have their disks. A second history may begin, so the invariants of one do not
    /// apply.
    fn start_in_any_order(&mut self, mut ids: Vec<NodeId>, kept: &[NodeId]) {
        let committed = self.invariants.committed_end();
        self.may_have_two_histories = true;
        ids.shuffle(&mut self.rng);
        for id in &ids {
            self.play(&format!("restart {id}"));
            if !kept.contains(id) {
                self.play(&format!("no-topics {id}"));
            }
            let ms = *[0, 30, 500, 4000].choose(&mut self.rng).expect("one");
            self.play(&format!("advance {ms}"));
        }
        self.play("advance 30000");
        for id in kept {
            let log = &self.world.nodes[id].disk.log;
            assert!(
                self.invariants.is_kept_in(log),
                "{id} has lost committed records"
            );
        }
        let running = ids.iter().filter_map(|id| self.world.raft(*id));
        let sound = running.filter(|raft| raft.quorum_state().standing == Standing::Sound);
        let origins = sound.filter(|raft| raft.is_caught_up()).map(|raft| {
            self.invariants
                .is_kept_in(&self.world.nodes[&raft.id()].disk.log)
        });
        let origins: Vec<bool> = origins.collect();
        assert!(
            origins.windows(2).all(|two| two[0] == two[1]),
            "two histories go on"
        );
        if kept.len() * 2 > ids.len() {
            assert!(
                !kept.iter().any(|id| is_down(&self.world, *id)),
                "a sound voter has stopped"
            );
            let leader = self.newest_leader().expect("no leader is elected");
            assert!(
                kept.contains(&leader) || origins[0],
                "the new history leads"
            );
            self.play(&format!("propose {leader} last"));
            self.play("advance 3000");
            let raft = self.world.raft(leader).expect("it runs");
            assert!(
                raft.end_offset() > committed && raft.high_watermark() == Some(raft.end_offset()),
                "nothing is committed"
            );
        }
    }
}
