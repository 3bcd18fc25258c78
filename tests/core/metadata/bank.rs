//! Bugs in plans and moves. Each is a patch in `simulation/core_bugs/`, and a rule of the planner or a script must find
//! it.

use std::thread;

use super::planner::rules;
use crate::{metadata_world::World, script};

const BUGS: &[(&str, fn())] = &[
    (
        "RacksNotRepaired",
        rules::a_rebalance_spreads_each_partition_as_well_as_the_racks_allow,
    ),
    (
        "DrainCrowdsRack",
        rules::a_drain_moves_only_the_replicas_of_its_brokers_or_says_why_it_cannot,
    ),
    (
        "SpaceNotReserved",
        rules::no_plan_leaves_its_scope_or_fills_a_disk,
    ),
    (
        "SmallestCopiesAssumed",
        rules::no_plan_leaves_its_scope_or_fills_a_disk,
    ),
    (
        "AnyBrokerIsTarget",
        rules::no_plan_leaves_its_scope_or_fills_a_disk,
    ),
    ("StalePlanAccepted", || play("stored_plans")),
    ("UnseenPlanReplaced", || play("stored_plans")),
    ("StaleMoveMade", || play("stored_plans")),
    ("RestPlannedByController", || play("stored_plans")),
    ("RebalanceOutlivesPlan", || play("stored_plans")),
    ("MoveStopsProducers", || play("moves")),
    ("MovesInOrderOfNames", || play("urgent_moves")),
    ("OfflineMoveHoldsSlot", || play("urgent_moves")),
];

#[test]
#[ignore = "scripts/bug-bank.sh builds the bugs in"]
fn every_bug_fails_its_test() {
    for (bug, test) in BUGS {
        test();
        let named = thread::Builder::new().name((*bug).to_owned());
        let failure = named.spawn(test).expect("a thread").join().err();
        let why = failure.and_then(|it| it.downcast::<String>().ok());
        println!(
            "{bug} is found by: {}",
            why.unwrap_or_else(|| panic!("{bug} was not found"))
        );
    }
}

fn play(name: &str) {
    let mut world = World::default();
    if let Some(difference) =
        script::first_difference(&format!("metadata/{name}"), |command| world.play(command))
    {
        panic!("{name}.txt:{difference}");
    }
}
