//! Known bugs that a golden script must find. See tests/BUG-BANK.md.

use std::thread;

use super::{play, world::World};
use crate::script;

/// Each bug with its script.
const BUGS: &[(&str, &str)] = &[
    ("NamedTooEarly", "history_named_late"),
    ("ShortLogElected", "short_log_of_a_later_epoch"),
    ("FounderWithTopicsStops", "founder_has_topics"),
    ("FounderAsksOnce", "founder_finds_older_quorum"),
    ("NewerLogServed", "broker_of_an_older_quorum"),
    ("NewerLogWithoutProof", "broker_of_an_older_quorum"),
    ("NewerLogForgotten", "broker_of_an_older_quorum"),
    ("UnsyncedRecordsServed", "broker_of_the_only_voter"),
    ("CommittedRecordsCut", "broker_with_lost_commits"),
    ("BrokerStranded", "broker_asks_a_follower"),
    ("SharedIdKept", "survivor_restarts_alone"),
    (
        "NewReplicaIsStatic",
        "voters_upgraded_behind_a_deposed_leader",
    ),
    ("SilenceDenies", "static_voter_at_new_address"),
    ("DuplicateIdCounts", "broker_with_a_voters_id"),
    ("NewcomerTrusted", "blank_without_voter_list"),
    ("ResetIsProof", "leader_reset"),
    ("RivalNotAsked", "slow_saves"),
    ("ResignedLeaderHurries", "resigned_leader_waits"),
];

#[test]
#[ignore = "scripts/bug-bank.sh builds the bugs in"]
fn every_bug_changes_its_script() {
    for (bug, name) in BUGS {
        assert_eq!(
            difference("sound", name),
            None,
            "{name} fails without {bug}"
        );
        let found = difference(bug, name).unwrap_or_else(|| panic!("{bug} was not found"));
        println!("{bug} is found by {name}.txt:{found}");
    }
}

/// Plays a script on a thread that is named after a bug.
fn difference(bug: &str, name: &str) -> Option<String> {
    let name = format!("raft/{name}");
    let played = thread::Builder::new().name(bug.to_owned()).spawn(move || {
        let mut world = World::default();
        script::first_difference(&name, |command| play(&mut world, command))
    });
    played.expect("a thread").join().expect("no panic")
}
