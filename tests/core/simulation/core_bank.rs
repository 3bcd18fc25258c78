//! Bugs of other systems within the core. The source has none of them: each is a patch in `core_bugs/`, which
//! `scripts/bug-bank.sh` applies to a copy. A bug is active only in threads that are named after it. See
//! tests/BUG-BANK.md.

use std::{env, thread};

use crate::simulation::{
    attempt,
    bank::{finds_with, plain, rotten},
    crossing, liveness,
    nemesis::Fault,
    plan::Plan,
    processes::Reach,
    world::Outcome,
};

/// `scripts/bug-bank.sh` sets this environment variable where the bugs are built in.
const BUILT_IN: &str = "KRAFTD_CORE_BUGS";

/// Finds a bug with plans that suit it.
fn finds(bug: &str, words: &str, plan: fn(u64) -> Plan) {
    assert!(
        env::var_os(BUILT_IN).is_some(),
        "{bug} is not built in: run scripts/bug-bank.sh"
    );
    finds_with(bug, words, plan, |seed| attempt_with(bug, plan(seed)));
}

fn attempt_with(bug: &str, plan: Plan) -> Result<Outcome, String> {
    thread::scope(|scope| {
        let named = thread::Builder::new().name(bug.to_owned());
        let started = named.spawn_scoped(scope, || attempt(plan));
        started
            .expect("a thread")
            .join()
            .expect("it catches panics")
    })
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_single_voter_that_waits_for_fetches() {
    finds("KAFKA-16144", "and nobody asked it to resign", |seed| {
        Plan {
            nodes: 1,
            ..plain(seed)
        }
    });
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_candidate_that_may_not_vote() {
    finds("KAFKA-17067", "all vote again after healing", rotten);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_controller_that_is_activated_too_early() {
    finds("KAFKA-15345", "than the log", |seed| Plan {
        nodes: 3,
        propose_every_ms: 20,
        ..Plan::with_controllers(seed).with(Fault::Partition, 1_000)
    });
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_snapshot_that_ends_within_a_batch() {
    finds("KAFKA-17713", "unlike the log", |seed| Plan {
        snapshot_bytes: 1_000,
        ..Plan::with_controllers(seed)
    });
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_start_without_the_first_snapshot() {
    finds("KAFKA-14240", "is kept busy with nothing", |seed| Plan {
        nodes: 3,
        ..plain(seed)
            .with(Fault::Snapshot, 500)
            .with(Fault::DamageDisk, 1_000)
            .with(Fault::Kill, 1_000)
    });
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_broker_that_never_gets_permission_to_stop() {
    finds(
        "KAFKA-14292",
        "although all know that it wants to",
        |seed| Plan {
            propose_every_ms: 20,
            ..Plan::with_controllers(seed)
        },
    );
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_clean_election_that_counts_as_unclean() {
    finds("KAFKA-18940", "and its leader is to recover", restless);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_new_epoch_for_the_same_broker_process() {
    finds("KAFKA-16952", "had the epoch", |seed| Plan {
        lose_one_in: Some(5),
        ..Plan::with_controllers(seed)
    });
}

/// Broker sessions are short, so brokers are often fenced and come back.
fn restless(seed: u64) -> Plan {
    Plan {
        session_timeout_ms: 1_500,
        ..Plan::with_controllers(seed)
    }
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_an_unclean_election_that_is_not_allowed() {
    let words = "and is led by one that may lack messages";
    finds("UncleanElectionUnasked", words, restless);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_broker_that_is_fenced_only_once() {
    finds("FencedOnce", "has not fenced broker", restless);
}

/// Disks are replaced while leaders still count on what was acknowledged from them.
fn forgetful(seed: u64) -> Plan {
    let mut plan = Plan {
        nodes: 3,
        fetch_max_bytes: 1,
        election_timeout_ms: 300,
        fetch_timeout_ms: 3_000,
        request_timeout_ms: 300,
        propose_every_ms: 20,
        max_delay_us: 5_000,
        max_sync_us: 10_000,
        lose_one_in: None,
        faults_until_ms: 30_000,
        ends_at_ms: 40_000,
        ..plain(seed)
    };
    plan.faults.clear();
    plan.with(Fault::LostPromises, 6_000)
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_recovery_that_requires_only_committed_records() {
    finds("CommittedIsEnough", "committed", forgetful);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_recovery_that_compares_only_the_log_length() {
    finds("AnyRecordsWillDo", "committed", |seed| Plan {
        fetch_max_bytes: 1 << 20,
        max_delay_us: 500,
        max_sync_us: 100,
        ..forgetful(seed)
    });
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_an_acknowledgement_to_a_deposed_leader() {
    finds("AcknowledgesAtOnce", "below its high watermark", forgetful);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_voter_that_counts_under_two_names() {
    finds("AnyoneAnswers", "voted twice", |seed| {
        let plan = Plan {
            down_ms: 3_000,
            ..forgetful(seed)
        };
        plan.with(Fault::WrongName, 700)
    });
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_truncated_records_that_reappear() {
    finds("CutUndone", "committed", |seed| Plan {
        nodes: 3,
        propose_every_ms: 20,
        ..plain(seed)
            .with(Fault::DamageDisk, 2_000)
            .with(Fault::Partition, 1_000)
    });
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_votes_for_a_node_that_is_not_a_voter() {
    finds("StrangerElected", "a stranger changed", |seed| {
        plain(seed).with(Fault::Stranger, 100)
    });
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_an_election_despite_a_healthy_leader() {
    finds("OldVoterDeposes", "is well", resets_with_an_old_voter);
}

pub fn resets_with_an_old_voter(seed: u64) -> Plan {
    let mut plan = Plan {
        nodes: 3,
        old_node: true,
        lose_one_in: None,
        delay_one_in: None,
        cpu_us: 0,
        max_delay_us: 500,
        skew_percent: 0,
        ..plain(seed)
    };
    plan.faults.clear();
    plan.with(Fault::Reset, 300)
}

const LIVES: &str = "for dead, and it lives";

fn probed(seed: u64, reach: Reach) -> Plan {
    Plan {
        reach: Some(reach),
        ..Plan::with_processes(seed)
    }
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_timeout_that_counts_as_a_refusal() {
    finds("SilenceIsProof", LIVES, |seed| probed(seed, Reach::Direct));
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_proof_from_an_address_that_never_answered() {
    finds("UnknownAddressTrusted", LIVES, |seed| {
        probed(seed, Reach::Never)
    });
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_refusal_that_outweighs_an_answer() {
    finds("OneRefusalIsProof", LIVES, |seed| {
        probed(seed, Reach::AlsoByProxy)
    });
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_proof_from_a_shared_proxy() {
    finds("SharedProxyTrusted", LIVES, |seed| {
        probed(seed, Reach::ByOneProxy)
    });
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_an_early_fencing_by_an_isolated_leader() {
    finds("MajorityNotNeeded", "early, and a majority", long_isolation);
}

/// A leader that is cut off stays in office for many seconds, so brokers often die meanwhile. Their sessions last long
/// enough for an early fencing, and no other fault gives the leader a doubt.
fn long_isolation(seed: u64) -> Plan {
    let mut plan = Plan {
        nodes: 3,
        fetch_timeout_ms: 10_000,
        session_timeout_ms: 9_000,
        append_linger_ms: None,
        one_way_partitions: false,
        lose_one_in: None,
        delay_one_in: None,
        crash_one_in: None,
        faults_until_ms: 30_000,
        ends_at_ms: 46_000,
        ..probed(seed, Reach::Direct)
    };
    plan.faults.clear();
    plan.with(Fault::Partition, 2_000)
}

fn with_plans(seed: u64) -> Plan {
    Plan {
        planned_moves: true,
        session_timeout_ms: 1_500,
        ..Plan::with_moves(seed)
    }
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_new_plan_for_a_target_that_is_away() {
    finds(
        "ReplannedWhenTargetIsAway",
        "has replaced the operator's plan",
        with_plans,
    );
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_move_that_begins_without_its_target() {
    finds(
        "TargetNotAwaited",
        "begun while its target is away",
        with_plans,
    );
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_plan_that_ends_early() {
    finds("PlanEndsEarly", "planned, but not made", with_plans);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_move_to_another_target() {
    finds("TargetSubstituted", "made, but not planned", with_plans);
}

/// The usual seeds must find these bugs.
fn lasting(seed: u64) -> Plan {
    Plan::with_lasting_faults(seed % liveness::SEEDS)
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_sign_of_life_that_counts_as_progress() {
    finds("LifeIsProgress", "committed within", lasting);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_follower_that_blames_the_leader_for_its_disk() {
    finds("OwnDiskBlamed", "was replaced", lasting);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_new_address_that_takes_the_offset_of_a_waiting_record() {
    finds("AddressTakesOffset", "no gaps and no overlaps", |seed| {
        Plan::crossed(seed % crossing::SEEDS)
    });
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_slow_leader_that_stays_while_it_is_heard() {
    finds("AnnouncementIsProgress", "committed within", lasting);
}

#[test]
#[ignore = "scripts/bug-bank.sh builds the bug in"]
fn finds_a_commit_that_no_broker_can_fetch() {
    finds("SlowResponseAwaited", "has not reached", lasting);
}
