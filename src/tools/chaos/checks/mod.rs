//! The checks at the end of a run.

mod replicas;
mod states;

use std::{collections::BTreeSet, fs};

use kraftd_base::words::{counted, listed};
use kraftd_protocol::{NodeId, record_batch::RecordBatch};
use rustix::process::Signal;

use super::{
    cluster::{Cluster, Shared},
    error::{ChaosError, Result},
    history::{Action, Event},
    messages, metadata,
    observer::{Interruption, LogCopy},
    verdict::{NO_MESSAGES, Verdict, Violation},
};

/// The batches of the metadata log, for `kraftd chaos check`.
pub(crate) const COMMITTED_LOG: &str = "committed-metadata.bin";
/// Each controller should have led long before that many elections.
const MAX_ELECTIONS: usize = 20;

/// Runs the checkers, after all clients have ended.
pub(super) fn check(cluster: &mut Cluster, has_read_all: bool, verdict: &mut Verdict) {
    let Shared {
        history, observer, ..
    } = cluster.shared;
    let count = history.events().len();
    while let Err(error) = cluster.check() {
        note(cluster.shared, error, verdict);
    }
    // No broker may act on the death of another before the replicas are compared.
    let (state, brokers) = (observer.seen().state.clone(), cluster.brokers());
    brokers
        .iter()
        .for_each(|id| cluster.node(*id).signal(Signal::STOP));
    brokers.iter().for_each(|id| cluster.node(*id).kill());
    if has_read_all {
        messages::checker::check(&history.events(), verdict);
        let disks = brokers
            .iter()
            .map(|id| (*id, cluster.node(*id).disk()))
            .collect();
        replicas::check(&state, &disks, verdict);
    } else {
        verdict.unchecked.push(NO_MESSAGES.to_owned());
    }
    match cluster.wait_for_active() {
        Ok(_) => {
            let log = &observer.log().batches;
            check_metadata(&history.events(), log, verdict);
            let bytes = Vec::from_iter(log.iter().map(|it| &it.bytes()[..])).concat();
            let _missed_by_a_later_check =
                fs::write(cluster.shared.options.dir.join(COMMITTED_LOG), bytes);
        }
        Err(error) => verdict
            .unchecked
            .push(format!("The metadata was not checked. {error}")),
    }
    if has_read_all {
        compare_logs(cluster, verdict).unwrap_or_else(|error| note(cluster.shared, error, verdict));
        compare_states(cluster, verdict);
    }
    // The changes of leaders that these checks have caused are no part of the test.
    history.events().truncate(count);
    for case in &observer.seen().divergences {
        verdict.add(Violation::DivergedLog, case.clone());
    }
}

pub(crate) fn check_metadata(events: &[Event], log: &[RecordBatch], verdict: &mut Verdict) {
    // Java's controllers answer reads from a cache that may lag behind their commits.
    let has_cache = verdict.controllers.has_java();
    let operations = events.iter().filter_map(|event| match event {
        Event::Metadata(it) if !(has_cache && it.action == Action::Read) => Some(it),
        _ => None,
    });
    metadata::checker::check(
        &Vec::from_iter(operations),
        &metadata::checker::marks(log),
        verdict,
    );
}

fn compare_states(cluster: &mut Cluster, verdict: &mut Verdict) {
    let (log, mut without) = (cluster.shared.observer.log(), Vec::new());
    for id in cluster.controllers() {
        cluster.node(id).kill();
        match states::compare(&cluster.node(id).disk(), &log.batches) {
            Ok(true) => {}
            Ok(false) => without.push(id),
            Err(case) => verdict.add(
                Violation::DivergedState,
                format!("Controller {id}: {case}."),
            ),
        }
    }
    if !without.is_empty() {
        verdict.remarks.push(format!(
            "These controllers had no snapshot yet, so only their logs were compared: {}.",
            listed(without)
        ));
    }
}

/// Makes every controller lead once, and compares its log with what was read before.
fn compare_logs(cluster: &mut Cluster, verdict: &mut Verdict) -> Result<()> {
    let (shared, all) = (cluster.shared, cluster.controllers());
    let mut waiting: BTreeSet<NodeId> = all.iter().copied().collect();
    for _ in 0..MAX_ELECTIONS {
        let (mut active, mut own) = (cluster.wait_for_active()?, LogCopy::default());
        let id = active.id();
        match own.catch_up(&mut active) {
            Ok(()) => {}
            Err(Interruption::Malformed(what)) => {
                verdict.add(Violation::DivergedLog, format!("Controller {id} {what}."))
            }
            Err(_) => continue,
        }
        if let Some(offset) = own.difference(&shared.observer.log()) {
            verdict.add(
                Violation::DivergedLog,
                format!("Controller {id} has another batch at offset {offset} than was committed."),
            );
        }
        waiting.remove(&id);
        let Some(next) = waiting.first().copied() else {
            return Ok(());
        };
        // With the others stopped, the leadership can only go to this one.
        let others = all.iter().copied().filter(|it| ![id, next].contains(it));
        let stopped: Vec<NodeId> = others.chain([id]).collect();
        stopped.iter().try_for_each(|id| cluster.node(*id).stop())?;
        stopped
            .iter()
            .try_for_each(|id| cluster.node(*id).start())?;
        cluster.wait_for_controllers()?;
    }
    let (elections, ids) = (counted(MAX_ELECTIONS, "election"), listed(waiting));
    verdict.unchecked.push(format!(
        "The logs of these controllers were not compared, because they won none of {elections}: \
         {ids}."
    ));
    Ok(())
}

/// Notes why the run has ended early.
pub(super) fn note(shared: &Shared, error: ChaosError, verdict: &mut Verdict) {
    match error {
        _ if !shared.observer.seen().divergences.is_empty() => {}
        error if error.is_violation() => verdict.add(Violation::NoRecovery, error.to_string()),
        error => verdict.unchecked.push(error.to_string()),
    }
}
