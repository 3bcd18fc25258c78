//! More damage than kraftd promises to survive: a majority of the disks at once. Records may then be lost for good,
//! but never silently. Either nothing was lost, because the leader's disk was not damaged, or no leader is elected
//! any more and the damaged voters report why.

use kraftd::{protocol::NodeId, raft::Raft, time::Time};
use testing::memory_log::Damage;

use crate::simulation::{
    for_each_seed,
    plan::Plan,
    world::{Event, World},
};

/// What happens to each disk of a majority. `None` replaces it with a blank one.
const LOSSES: &[Option<Damage>] = &[
    Some(Damage::TailLost),
    Some(Damage::Misdirected),
    Some(Damage::Rot),
    Some(Damage::VoterStateLost),
    Some(Damage::SnapshotRot),
    Some(Damage::SnapshotLost),
    // A majority of blank voters might found a new quorum, as they did once before.
    None,
];
/// Each loss with three and with five nodes, and with raft alone and with whole controllers.
const SEEDS: u64 = 4 * LOSSES.len() as u64;
/// Snapshots are taken a second before the damage, which is long enough for every disk.
const SNAPSHOTS_AT: Time = Time(19_000_000);
const DAMAGED_AT: Time = Time(20_000_000);

fn run_until(world: &mut World, time: Time) {
    while world.now < time {
        assert!(world.step(), "the run goes on");
    }
}

/// Returns whether the quorum survived.
fn run(seed: u64) -> bool {
    let loss = LOSSES[(seed / 4) as usize % LOSSES.len()];
    let of_snapshots = matches!(loss, Some(Damage::SnapshotRot | Damage::SnapshotLost));
    let by_seed = match seed / 2 % 2 {
        0 => Plan::of_seed(seed),
        _ => Plan::with_controllers(seed),
    };
    let mut plan = Plan {
        nodes: [3, 5][seed as usize % 2],
        lose_one_in: None,
        delay_one_in: None,
        crash_one_in: None,
        // The third voter must be heard before two blank ones conclude that the quorum is new.
        max_delay_us: 5_000,
        max_sync_us: 10_000,
        // Either every log begins with a snapshot, or none does.
        snapshot_bytes: if of_snapshots { 4_000 } else { 1 << 20 },
        propose_every_ms: 50,
        ..by_seed
    };
    plan.faults.clear();
    let mut world = World::new(plan);
    run_until(&mut world, SNAPSHOTS_AT);
    for id in world.node_ids().into_iter().filter(|_| of_snapshots) {
        world.snapshot(id);
    }
    run_until(&mut world, DAMAGED_AT);
    let majority = world.plan.nodes / 2 + 1;
    let first = (seed / 4) as i32;
    let victims = (0..majority).map(|at| NodeId((first + at) % world.plan.nodes + 1));
    let victims: Vec<NodeId> = victims.collect();
    for id in &victims {
        match loss {
            Some(damage) => assert!(world.do_damage(*id, damage), "seed {seed}: {damage:?}"),
            None => {
                world.kill(*id);
                world.put_in_blank_disk(*id);
                world.after(1_000_000, Event::Start(*id));
            }
        }
    }
    world.checker.allow_repeated_votes();
    while world.step() {}
    let leaders = world.nodes.values().filter_map(|node| node.raft());
    if leaders.filter(|raft| raft.is_leader()).count() > 0 {
        world.check_end();
        return true;
    }
    for id in victims {
        let says = world.nodes[&id].raft().and_then(Raft::amnesia);
        assert!(says.is_some(), "seed {seed}: {id} says nothing of its loss");
    }
    false
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn data_loss_after_damage_to_a_majority_is_never_silent() {
    let survived = for_each_seed(0..SEEDS, run);
    let survivors = survived.iter().filter(|survived| **survived).count();
    println!("{survivors} of {SEEDS} quorums survived");
    assert!(survivors > 0 && survivors < SEEDS as usize, "both happen");
}
