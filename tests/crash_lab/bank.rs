//! The bug bank of the log. What a correct process did is changed as if it had left out syncs, or had written a vote
//! to both slots at once, and the lab must notice. See tests/BUG-BANK.md.

use std::{
    iter,
    panic::{self, AssertUnwindSafe},
    path::Path,
};

use testing::needs;

use super::{
    crash, lock_exclusive, record,
    recording::{Event, file_names},
};

/// A bug must be found within this many histories, with this many disks each.
const MAX_HISTORIES: u64 = 20;
const DISKS: u64 = 500;

/// Asserts that a bug is found, and that `words` are in the message. `build_in` puts the bug into what a correct
/// process did.
fn finds(bug: &str, words: &str, build_in: impl Fn(&mut Vec<Event>)) {
    let _alone = lock_exclusive();
    for seed in 1..=MAX_HISTORIES {
        let mut events = record(seed);
        build_in(&mut events);
        let crashed = || crash(seed, &events, DISKS, None);
        if let Err(panicked) = panic::catch_unwind(AssertUnwindSafe(crashed)) {
            let why = panicked.downcast_ref::<String>();
            let why = why.and_then(|why| why.lines().next()).unwrap_or("panicked");
            println!("{bug} is found by history {seed}: {why}");
            assert!(why.contains(words), "{bug} is found by something else");
            return;
        }
    }
    panic!("{bug} was not found in {MAX_HISTORIES} histories");
}

/// Removes the syncs of all files that `left_out` selects.
fn without_syncs(left_out: fn(&Path) -> bool) -> impl Fn(&mut Vec<Event>) {
    move |events| {
        let names = file_names(events);
        events.retain(|event| match event {
            Event::SyncFile(number) => !left_out(&names[*number]),
            _ => true,
        });
    }
}

#[test]
fn finds_an_append_that_is_not_synced() {
    needs!(Strace);
    let left_out = |file: &Path| file.extension().is_some_and(|ending| ending == "raftlog");
    finds(
        "an append that is not synced",
        "as before the step",
        without_syncs(left_out),
    );
}

#[test]
fn finds_a_vote_that_is_not_synced() {
    needs!(Strace);
    let left_out = |file: &Path| file.ends_with("voter-state");
    finds(
        "a vote that is not synced",
        "as before the step",
        without_syncs(left_out),
    );
}

#[test]
fn finds_a_snapshot_that_is_not_synced() {
    needs!(Strace);
    let left_out = |file: &Path| file.to_string_lossy().contains(".checkpoint");
    finds(
        "a snapshot that is not synced",
        "snapshot",
        without_syncs(left_out),
    );
}

#[test]
fn finds_a_directory_that_is_not_synced() {
    needs!(Strace);
    finds(
        "a directory that is not synced",
        "as before the step",
        |events| {
            let is_formatted =
                |event: &Event| matches!(event, Event::Mark(mark) if mark == "done 0");
            let formatted = events.iter().position(is_formatted).expect("a mark");
            // This is not about formatting: `__cluster_metadata-0` and the log in it are created later.
            let mut later = events.split_off(formatted);
            later.retain(|event| !matches!(event, Event::SyncDirectory(_)));
            events.append(&mut later);
        },
    );
}

/// A power cut may then tear both slots, and no older vote is left to go back to.
#[test]
fn finds_a_vote_written_to_both_slots_before_the_sync() {
    needs!(Strace);
    let words = "as before the step";
    finds("a vote in both slots before the sync", words, |events| {
        let names = file_names(events);
        let twice = |event: Event| {
            let other = match &event {
                Event::Write(file, at, bytes) if names[*file].ends_with("voter-state") => {
                    let other = bytes.len() as u64 - at;
                    Some(Event::Write(*file, other, bytes.clone()))
                }
                _ => None,
            };
            iter::once(event).chain(other)
        };
        *events = events.drain(..).flat_map(twice).collect();
    });
}
