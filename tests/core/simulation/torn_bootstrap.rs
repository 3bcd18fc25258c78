//! A new cluster whose first records take several batches, and whose leaders fail between them. The next leader
//! aborts the transaction and begins again.

use kraftd::protocol::features::MetadataVersion;

use crate::simulation::{
    THREADS, coverage::Mark, for_each_seed, nemesis::Fault, plan::Plan, world::run,
};

/// About one seed in six makes a leader fail at the right moment. The test ends when it has run such a seed.
const MAX_SEEDS: u64 = 60;
/// Number of additional records. They fill more than two batches.
const MANY: usize = 25_000;

fn plan(seed: u64) -> Plan {
    let plan = Plan {
        nodes: 3,
        more_bootstrap: MANY,
        metadata_version: MetadataVersion::LATEST_PRODUCTION,
        snapshot_bytes: 20 << 20,
        fetch_max_bytes: 1 << 20,
        max_delay_us: 20_000,
        lose_one_in: None,
        crash_one_in: Some(15),
        record_us: 0,
        faults: Default::default(),
        faults_until_ms: 10_000,
        ends_at_ms: 25_000,
        ..Plan::with_controllers(seed)
    };
    plan.with(Fault::Kill, 500)
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn an_interrupted_bootstrap_is_aborted_and_repeated() {
    let has_aborted = |seed: u64| {
        let marks = run(plan(seed)).coverage.marks;
        marks.contains_key(&Mark::TransactionAborted)
    };
    let firsts = (0..MAX_SEEDS).step_by(THREADS);
    let mut aborts =
        firsts.flat_map(|first| for_each_seed(first..first + THREADS as u64, has_aborted));
    assert!(aborts.any(|it| it), "no leader failed during the bootstrap");
}
