//! Known bugs in changes of voters. The source has none of them: each is a patch in `tests/core/simulation/core_bugs`,
//! which `scripts/bug-bank.sh` applies to a copy. A bug is active only in threads that are named after it, and the
//! random histories must find it. See tests/BUG-BANK.md.

use std::{env, thread};

use super::{History, partitions, play_history};

/// `scripts/bug-bank.sh` sets this environment variable where the bugs are built in.
const BUILT_IN: &str = "KRAFTD_CORE_BUGS";
/// How many seeds are tried at most to find a bug.
const MAX_SEEDS: u64 = 5_000;

const LOSES_RECORD: &str = "lacks a committed record";
const NO_PROGRESS: &str = "nothing is committed, although";

/// Plays a history on a thread of this name. If it fails, returns the panic message.
fn attempt(play: fn(u64) -> History, name: &str, seed: u64) -> Result<(), String> {
    let named = thread::Builder::new().name(name.to_owned());
    let played = named.spawn(move || drop(play(seed)));
    played.expect("a thread").join().map_err(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        text.unwrap_or_else(|| "panicked".to_owned())
    })
}

/// Finds a bug with the histories of [`partitions`].
fn finds(bug: &str, words: &str) {
    finds_with(partitions::play_history, bug, words);
}

/// Finds the first seed that fails with `words` in the message, and asserts that it passes without the bug.
fn finds_with(play: fn(u64) -> History, bug: &str, words: &str) {
    assert!(
        env::var_os(BUILT_IN).is_some(),
        "{bug} is not built in: run scripts/bug-bank.sh"
    );
    let mut failures =
        (0..MAX_SEEDS).filter_map(|seed| Some((seed, attempt(play, bug, seed).err()?)));
    let first = failures.find(|(_, why)| why.contains(words));
    let (seed, why) = first.unwrap_or_else(|| panic!("{bug} was not found in {MAX_SEEDS} seeds"));
    println!("{bug} is found by seed {seed}: {why}");
    let clean = attempt(play, "sound", seed);
    clean.unwrap_or_else(|why| panic!("seed {seed} fails without {bug}, too: {why}"));
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_change_before_the_first_commit_of_a_leader() {
    finds("ChangeBeforeOwnEpoch", LOSES_RECORD);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_two_changes_at_once() {
    finds("TwoChangesAtOnce", LOSES_RECORD);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_voters_that_count_only_when_committed() {
    finds("OnlyCommittedVotersCount", NO_PROGRESS);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_voters_that_stay_after_a_truncation() {
    finds("TruncatedVotersStay", LOSES_RECORD);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_uncommitted_voters_in_a_snapshot() {
    finds(
        "UncommittedVotersInSnapshot",
        "has other voters than were committed",
    );
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_old_voters_after_the_installation_of_a_snapshot() {
    finds("SnapshotVotersIgnored", LOSES_RECORD);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_removed_leader_that_counts_its_own_disk() {
    finds("RemovedLeaderCounts", LOSES_RECORD);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_removed_leader_that_counts_itself_as_reachable() {
    finds("KAFKA-16531", NO_PROGRESS);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_removed_candidate_that_counts_its_own_vote() {
    finds("RemovedCandidateCounts", LOSES_RECORD);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_removed_voter_that_does_not_stand_when_needed() {
    finds("RemovedVoterNeverStands", "no leader is elected");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_vote_in_the_name_of_a_replaced_disk() {
    finds("VoteOfAnotherDisk", LOSES_RECORD);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_an_acknowledgement_in_the_name_of_a_replaced_disk() {
    finds("FetchOfAnotherDisk", "is called committed, but only");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_directory_id_that_is_kept_after_a_loss() {
    finds("DirectoryIdKept", LOSES_RECORD);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_voter_that_is_added_too_early() {
    finds("AddedWhileBehind", "before it has caught up");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_node_that_refuses_unknown_candidates() {
    finds("UnknownCandidateRefused", NO_PROGRESS);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_node_that_refuses_unknown_leaders() {
    finds("UnknownLeaderRefused", "does not catch up");
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_new_voter_that_does_not_vote_before_it_knows() {
    finds("UnawareVoterRefuses", NO_PROGRESS);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_an_upgrade_without_the_directory_id_of_a_voter() {
    finds_with(play_history, "UpgradeWithoutDirectoryId", LOSES_RECORD);
}
