//! Rules that lose messages, or leave partitions without a leader. The source has none of them:
//! each is a patch in `tests/core/simulation/core_bugs`, which `scripts/bug-bank.sh` applies to a copy. A thread that
//! is named after a rule has it, and random histories must find it. See tests/BUG-BANK.md.

use std::thread;

use proptest::{
    prelude::*,
    strategy::ValueTree,
    test_runner::{RngAlgorithm, TestRng, TestRunner},
};

use crate::messages::histories::{
    Event, History, USUAL_HISTORIES, history, history_with_two_faults, plain_history, play,
};

/// At most so many histories until a rule is found.
const MAX_HISTORIES: u64 = 20_000;

fn history_of(histories: &impl Strategy<Value = History>, seed: u64) -> History {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
    let mut runner = TestRunner::new_with_rng(ProptestConfig::default(), rng);
    let tree = histories.new_tree(&mut runner);
    tree.expect("nothing is filtered out").current()
}

/// Plays a history on a thread of this name, and returns what broke.
fn attempt(name: &str, history: History) -> Result<(), String> {
    let named = thread::Builder::new().name(name.to_owned());
    let played = named.spawn(move || play(history));
    let outcome = played.expect("a thread").join();
    outcome.map_err(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        text.unwrap_or_else(|| "it panicked".to_owned())
    })
}

/// Finds a rule by a failure with these words. The same history passes without the rule.
fn finds_in(histories: impl Strategy<Value = History>, rule: &str, words: &str) {
    finds_among(MAX_HISTORIES, histories, rule, words);
}

/// The usual run draws other histories for each commit. So the rule must show in a fraction of their number.
fn finds_in_the_usual_run(rule: &str, words: &str) {
    finds_among(USUAL_HISTORIES / 3, history_with_two_faults(), rule, words);
}

fn finds_among(count: u64, histories: impl Strategy<Value = History>, rule: &str, words: &str) {
    let attempt = |name, seed| attempt(name, history_of(&histories, seed));
    let mut failures = (0..count).filter_map(|seed| Some((seed, attempt(rule, seed).err()?)));
    let found = failures.find(|(_, why)| why.contains(words));
    let (seed, why) = found.unwrap_or_else(|| panic!("{rule} was not found"));
    let why = why.lines().next().unwrap_or_default();
    println!("{rule} is found by seed {seed}: {why}");
    attempt("sound", seed)
        .unwrap_or_else(|why| panic!("seed {seed} fails without {rule}, too: {why}"));
}

fn finds(rule: &str, words: &str) {
    finds_in(plain_history(), rule, words);
}

const LACKS: &str = "acknowledged messages";

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_an_empty_replica_that_counts_as_complete() {
    finds("EmptyReplicaTrusted", LACKS);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_report_that_counts_before_its_registration() {
    finds("EarlyReportTrusted", LACKS);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_replicas_that_stay_eligible_without_the_feature() {
    finds("OldEligibleTrusted", LACKS);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_stale_last_known_leader() {
    finds("StaleLastKnownLeader", LACKS);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_minimum_that_is_applied_after_a_later_isr() {
    finds("MinimumNotSeparated", LACKS);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_eligible_replicas_cleared_by_a_config_change() {
    finds("EligibleForgotten", "although one could lead");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_partition_that_waits_for_nothing() {
    finds("WaitsForNothing", "although Kafka has one");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_an_orderly_stop_that_is_not_believed() {
    finds("OrderlyStopDoubted", "is not believed");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_reassignment_that_keeps_the_previous_target() {
    finds("ReassignmentKeepsLists", "adding_replicas");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_dead_follower_that_is_not_fenced() {
    finds_in(history(), "DeadButUnfenced", "high watermark waits");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_connected_broker_that_counts_as_dead() {
    finds_in(history(), "ConnectionIgnored", "it is connected");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_proof_that_the_controller_has_caused() {
    finds_in(history(), "OwnCloseCounts", "closed its connection");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_mistaken_fencing_that_is_repeated() {
    finds_in(history(), "MistakeForgotten", "a mistake before");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_an_early_fencing_after_a_pause() {
    finds_in(history(), "PauseIgnored", "was paused");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_an_early_fencing_while_others_are_missing() {
    finds_in(history(), "MissingBrokersIgnored", "has no connection");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_hung_broker_that_counts_as_connected() {
    finds_in(history(), "HungBrokerCounts", "stopped fetching");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_rack_that_counts_as_dead_without_proof() {
    finds_in(history(), "RackPresumedDead", "although another has");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_dead_rack_without_a_witness() {
    let with_one_dead_rack = history().prop_map(|(mut setup, events)| {
        (setup.has_probes, setup.fences_early, setup.has_racks) = (true, true, true);
        let first = vec![
            Event::Stop(2),
            Event::Stop(4),
            Event::Kill(1),
            Event::Kill(3),
        ];
        (setup, [first, events].concat())
    });
    finds_in(
        with_one_dead_rack,
        "RackWithoutWitness",
        "has no connection",
    );
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_too_many_early_fencings() {
    finds_in(history(), "ThirdExceeded", "more than a third");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_an_unclean_election_before_the_session_ends() {
    finds_in(history(), "UncleanElectionEarly", "does not wait");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_an_early_registration_despite_a_doubt() {
    finds_in(history(), "ReplacedDespiteDoubt", "is replaced early");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_an_early_registration_with_other_disks() {
    finds_in(history(), "ReplacedWithoutDisk", "has other disks");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_dead_broker_that_is_unfenced() {
    finds_in(history(), "UnfencedAfterDeath", "after its death");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_forgotten_permission_to_stop() {
    finds_in(history(), "UnfencedAfterPermission", "after its permission");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_forgotten_controlled_shutdown() {
    finds_in(history(), "UnfencedAfterShutdown", "after its controlled");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_an_early_fencing_that_is_not_turned_on() {
    finds_in_the_usual_run("EarlyByDefault", "early fencing is off");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_replica_that_acknowledges_alone() {
    finds_in_the_usual_run("LoneReplicaAcknowledges", LACKS);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_an_old_copy_that_counts_as_complete() {
    finds_in_the_usual_run("UncheckedStopBelieved", LACKS);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_report_of_a_second_process_that_counts() {
    finds("UnknownDirectoryTrusted", "of a second process");
}
