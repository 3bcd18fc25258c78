//! The bug bank. A simulator that finds nothing proves nothing, so bugs of other systems are built in, one at a time,
//! and each must be found. The same seed must pass without the bug. See tests/BUG-BANK.md.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::simulation::{
    attempt, bugs::PlantedBug, clients::Heartbeats, for_each_seed, nemesis::Fault, plan::Plan,
    world::Outcome,
};

/// How many seeds are tried at most to find a bug.
const MAX_SEEDS: u64 = 400;

/// Asserts that a plan that suits the bug fails for some seed, with `words` in the message.
fn finds(bug: PlantedBug, words: &str, plan: fn(u64) -> Plan) {
    let planted = |seed| Plan {
        bug: Some(bug),
        ..plan(seed)
    };
    finds_with(&format!("{bug:?}"), words, plan, |seed| {
        attempt(planted(seed))
    });
}

/// Finds the first seed that fails with `words` in the message, and asserts that it passes without the bug.
pub fn finds_with(
    bug: &str,
    words: &str,
    plan: fn(u64) -> Plan,
    planted: impl Fn(u64) -> Result<Outcome, String> + Sync,
) {
    let first = AtomicU64::new(MAX_SEEDS);
    let failures = for_each_seed(0..MAX_SEEDS, |seed| {
        if seed > first.load(Ordering::Relaxed) {
            return None;
        }
        let why = planted(seed).err().filter(|why| why.contains(words))?;
        first.fetch_min(seed, Ordering::Relaxed);
        Some((seed, why))
    });
    let first = failures.into_iter().flatten().min();
    let (seed, why) = first.unwrap_or_else(|| panic!("{bug} was not found in {MAX_SEEDS} seeds"));
    let why = why.lines().next().unwrap_or_default();
    println!("{bug} is found by seed {seed}: {why}");
    let clean = attempt(plan(seed));
    clean.unwrap_or_else(|why| panic!("seed {seed} fails without {bug}, too: {why}"));
}

/// The plan of a seed without disk damage and without crashes between effects, which could hide bugs in elections and
/// logs.
pub fn plain(seed: u64) -> Plan {
    let plan = Plan {
        crash_one_in: None,
        ..Plan::of_seed(seed)
    };
    let hides = [
        Fault::DamageDisk,
        Fault::ReplaceDisk,
        Fault::LostPromises,
        Fault::SwapDisks,
        Fault::FullDisk,
        Fault::FailSync,
        Fault::FailWrite,
    ];
    hides
        .into_iter()
        .fold(plan, |plan, fault| plan.with(fault, None))
}

/// Disks lose data while nodes are killed, and no snapshot repairs them.
pub fn rotten(seed: u64) -> Plan {
    let plan = Plan {
        nodes: 3,
        down_ms: 3_000,
        ..plain(seed)
    };
    plan.with(Fault::Snapshot, None)
        .with(Fault::DamageDisk, 2_000)
        .with(Fault::Kill, 1_000)
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_a_vote_that_is_not_saved() {
    finds(PlantedBug::VoteNotSaved, "voted twice in epoch", |seed| {
        Plan {
            nodes: 5,
            down_ms: 50,
            old_node: true,
            ..plain(seed).with(Fault::Kill, 100)
        }
    });
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_records_that_count_before_their_sync() {
    finds(PlantedBug::EndCountedBeforeSync, "disks have it", |seed| {
        Plan {
            nodes: 3,
            ..plain(seed).with(Fault::PowerCut, 500)
        }
    });
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_records_of_old_epochs_committed_by_counting() {
    finds(
        PlantedBug::OldEpochCommittedByCounting,
        "to commit it",
        |seed| Plan {
            nodes: 5,
            election_timeout_ms: 100,
            fetch_timeout_ms: 100,
            fetch_max_bytes: 1,
            propose_every_ms: 5,
            down_ms: 300,
            ..plain(seed)
                .with(Fault::Snapshot, None)
                .with(Fault::Partition, 150)
                .with(Fault::Kill, 300)
        },
    );
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_an_ignored_sync_failure() {
    finds(PlantedBug::FailedSyncIgnored, "disks have it", |seed| {
        Plan {
            nodes: 3,
            ..plain(seed)
                .with(Fault::FailSync, 500)
                .with(Fault::PowerCut, 1_000)
        }
    });
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_unsynced_data_that_counts_as_durable() {
    finds(PlantedBug::PageCacheTrusted, "disks have it", |seed| Plan {
        nodes: 3,
        max_sync_us: 100_000,
        propose_every_ms: 20,
        down_ms: 100,
        ..plain(seed)
            .with(Fault::Kill, 300)
            .with(Fault::PowerCut, 500)
    });
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_a_corrupt_log_that_counts_as_complete() {
    finds(PlantedBug::DamageCutSilently, "is committed", rotten);
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_a_voter_that_votes_with_a_blank_disk() {
    finds(PlantedBug::BlankDiskVotes, "is committed", |seed| Plan {
        nodes: 3,
        down_ms: 3_000,
        ..plain(seed)
            .with(Fault::ReplaceDisk, 2_000)
            .with(Fault::Kill, 1_000)
    });
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_a_start_on_the_disk_of_another_node() {
    finds(
        PlantedBug::WrongDiskAccepted,
        "voted twice in epoch",
        |seed| Plan {
            nodes: 3,
            ..plain(seed)
                .with(Fault::SwapDisks, 1_000)
                .with(Fault::Kill, 1_000)
        },
    );
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_an_unknown_epoch_accepted_as_consistent() {
    finds(
        PlantedBug::UnknownEpochTakenForAgreement,
        "has another record than was committed at",
        |seed| Plan {
            nodes: 3,
            election_timeout_ms: 100,
            fetch_timeout_ms: 100,
            propose_every_ms: 5,
            down_ms: 500,
            ..plain(seed)
                .with(Fault::Snapshot, None)
                .with(Fault::Partition, 200)
                .with(Fault::Kill, 300)
        },
    );
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_a_vote_for_a_shorter_log() {
    finds(PlantedBug::VoteForShorterLog, "is committed", |seed| Plan {
        nodes: 5,
        ..plain(seed).with(Fault::Partition, 500)
    });
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_a_snapshot_offset_that_is_off_by_one() {
    finds(PlantedBug::SnapshotOffByOne, "raft knows the log", |seed| {
        plain(seed).with(Fault::Snapshot, 500)
    });
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_an_old_log_kept_after_a_snapshot_install() {
    finds(
        PlantedBug::LogKeptUnderSnapshot,
        "has another record than was committed at",
        |seed| Plan {
            nodes: 3,
            ..plain(seed)
                .with(Fault::Snapshot, 500)
                .with(Fault::Kill, 1_000)
        },
    );
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_a_truncation_that_goes_too_far() {
    finds(PlantedBug::TruncationTooFar, "which is committed", |seed| {
        Plan {
            nodes: 3,
            ..plain(seed)
                .with(Fault::Snapshot, None)
                .with(Fault::Partition, 500)
                .with(Fault::Kill, 1_000)
        }
    });
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_a_high_watermark_that_is_too_high() {
    finds(
        PlantedBug::HighWatermarkTooHigh,
        "takes something else for committed",
        |seed| Plan {
            nodes: 3,
            ..plain(seed).with(Fault::Partition, 1_000)
        },
    );
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_a_response_sent_before_the_commit() {
    finds(
        PlantedBug::AnsweredBeforeCommit,
        "was confirmed, and is not committed",
        |seed| Plan {
            nodes: 3,
            propose_every_ms: 20,
            ..Plan::with_controllers(seed)
                .with(Fault::PowerCut, 500)
                .with(Fault::Partition, 500)
        },
    );
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_progress_that_counts_for_two_followers() {
    finds(PlantedBug::ProgressOfAnother, "disks have it", |seed| {
        Plan {
            nodes: 5,
            ..plain(seed).with(Fault::Partition, 500)
        }
    });
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_old_fetches_that_count_as_signs_of_life() {
    finds(
        PlantedBug::OldFetchesCount,
        "still leads, and a majority was silent",
        |seed| {
            let plan = Plan {
                nodes: 3,
                ..plain(seed)
            };
            plan.with(Fault::Partition, 2_000)
        },
    );
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_a_log_dropped_beyond_its_snapshot() {
    finds(
        PlantedBug::PrefixDroppedTooFar,
        "which is no end of a batch",
        |seed| Plan {
            nodes: 3,
            ..plain(seed).with(Fault::Snapshot, 500)
        },
    );
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_a_failed_registration_that_is_not_repeated() {
    finds(
        PlantedBug::RegistrationNotRepeated,
        "registered at",
        |seed| Plan {
            nodes: 5,
            faults: Default::default(),
            lose_one_in: Some(5),
            propose_every_ms: 100,
            more_observers: 0,
            faults_until_ms: 10_000,
            ends_at_ms: 30_000,
            ..Plan::with_controllers(seed)
        },
    );
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_a_timer_that_is_not_reset() {
    finds(PlantedBug::TimerNotReset, "wakes up all the time", plain);
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_silent_brokers_that_are_never_fenced() {
    finds(
        PlantedBug::SilentBrokersForgotten,
        "has not fenced broker",
        |seed| Plan {
            session_timeout_ms: 1_500,
            ..Plan::with_controllers(seed).with(Fault::Resign, 5_000)
        },
    );
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_brokers_fenced_by_a_new_active_controller() {
    finds(PlantedBug::SessionsBeginEmpty, "fences broker", |seed| {
        Plan::with_controllers(seed).with(Fault::Resign, 5_000)
    });
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_a_crash_that_counts_as_a_clean_shutdown() {
    finds(
        PlantedBug::CrashTakenForCleanEnd,
        "did not end in order, and is taken for complete",
        |seed| Plan {
            session_timeout_ms: 1_500,
            ..Plan::with_controllers(seed)
        },
    );
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_a_node_without_snapshots_after_it_resigned() {
    finds(
        PlantedBug::NoSnapshotAfterResigning,
        "has written no snapshot since",
        |seed| Plan {
            nodes: 3,
            snapshot_bytes: 1_000,
            propose_every_ms: 20,
            ..Plan::with_controllers(seed).with(Fault::Partition, 2_000)
        },
    );
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_records_read_after_the_fetch_response_was_built() {
    finds(
        PlantedBug::RecordsReadLate,
        "a record of an epoch to come",
        |seed| Plan {
            nodes: 3,
            election_timeout_ms: 100,
            fetch_timeout_ms: 100,
            propose_every_ms: 5,
            ..plain(seed)
                .with(Fault::Snapshot, None)
                .with(Fault::Partition, 200)
        },
    );
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_heartbeats_that_count_only_when_handled() {
    finds(PlantedBug::HeartbeatsWaitInLine, "fences broker", |seed| {
        Plan {
            heartbeats: Heartbeats::AtRandom,
            ..overloaded(seed)
        }
    });
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn finds_a_broker_fenced_while_its_heartbeat_waits() {
    // A heartbeat that changes something waits for the disk. Only a single voter goes on fencing meanwhile, because it
    // never misses its majority.
    finds(PlantedBug::WaitingForgotten, "fences broker", |seed| {
        let plan = Plan {
            nodes: 1,
            more_observers: 0,
            down_ms: 4_000,
            // The controller answers little. It needs a longer calm to give enough responses for the last check.
            ends_at_ms: 45_000,
            ..overloaded(seed)
        };
        plan.with(Fault::HungDisk, 3_000)
    });
}

/// Many clients, slow processes and short broker sessions.
fn overloaded(seed: u64) -> Plan {
    let plan = Plan {
        nodes: 3,
        faults: Default::default(),
        crash_one_in: None,
        lose_one_in: None,
        session_timeout_ms: 1_000,
        more_observers: 30,
        ends_at_ms: 30_000,
        faults_until_ms: 25_000,
        max_delay_us: 500,
        election_timeout_ms: 1_000,
        fetch_timeout_ms: 3_000,
        ..Plan::with_controllers(seed)
    };
    plan.with(Fault::Overload, 3_000)
}
