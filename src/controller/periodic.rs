//! The tasks that the active controller runs periodically (`PeriodicTaskControlManager`).

use std::collections::BTreeMap;

use kraftd_base::time::{Now, Time};
use kraftd_metadata::{brokers::sessions::CHECKS_PER_SESSION, moves::mover, partitions::balance};

/// Pause before a task runs again if there was more to do than one run may do.
const AGAIN_SOON_MS: u64 = 10;

/// After a run, all tasks rest for as long as it took, up to this time. Otherwise a slow task would be due again at
/// once, and would run before each input.
const MAX_REST_MS: u64 = 200;

/// How often each task runs. Names are those of `server.properties`.
#[derive(Clone, Copy, Debug)]
pub struct PeriodicOptions {
    /// `metadata.max.idle.interval.ms`: after this time without records, a NoOp record is
    /// written. 0 turns this off.
    pub max_idle_interval_ms: u64,
    /// `leader.imbalance.check.interval.seconds`, in milliseconds, if the operator has set it.
    pub leader_imbalance_check_interval_ms: Option<u64>,
    /// `auto.leader.rebalance.enable`
    pub auto_leader_rebalance_enable: bool,
    /// `unclean.leader.election.interval.ms`
    pub unclean_leader_election_interval_ms: u64,
    /// `delegation.token.expiry.check.interval.ms`
    pub token_expiry_check_interval_ms: u64,
}

impl Default for PeriodicOptions {
    fn default() -> Self {
        PeriodicOptions {
            max_idle_interval_ms: 500,
            leader_imbalance_check_interval_ms: None,
            auto_leader_rebalance_enable: true,
            unclean_leader_election_interval_ms: 300_000,
            token_expiry_check_interval_ms: 3_600_000,
        }
    }
}

/// A periodic task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    /// Fences brokers whose session has expired.
    FenceStaleBrokers,
    /// Writes a NoOp record after some time without other records, so that followers see that the log moves.
    WriteNoOp,
    /// Returns all partitions to their preferred leaders.
    BalanceLeaders,
    /// Returns their partitions to brokers whose maintenance, drain or rebalance has ended.
    ReturnLeadersEarly,
    /// Holds the clean elections that the previous controller has left. It runs once.
    FinishElections,
    /// Asks brokers for the directories that they have not reported. It runs once.
    AskForDirectories,
    /// Elects leaders for partitions that have none. A replica that may lack messages is
    /// elected only if the topic allows it.
    ElectMissingLeaders,
    /// Removes delegation tokens that have expired.
    RemoveExpiredTokens,
    /// Takes the leaders off brokers in maintenance.
    HandOverLeaders,
    /// Moves replicas for a drain or a rebalance.
    MoveReplicas,
}

/// These tasks run only while an operator has asked for something.
const OF_OPERATOR_REQUESTS: [Task; 2] = [Task::HandOverLeaders, Task::MoveReplicas];

/// When each task runs next.
pub(super) struct Periodic {
    interval_ms: BTreeMap<Task, u64>,
    due: BTreeMap<Task, Time>,
    running_since: Option<Time>,
    rests_until: Time,
}

impl Periodic {
    pub(super) fn new(options: PeriodicOptions, session_timeout_ms: u64, now: Now) -> Periodic {
        // If the operator has set an interval, leaders return only at that interval.
        let (balance_ms, early_ms) = match options.leader_imbalance_check_interval_ms {
            _ if !options.auto_leader_rebalance_enable => (0, 0),
            Some(interval_ms) => (interval_ms, 0),
            None => (balance::DEFAULT_INTERVAL_MS, balance::EARLY_INTERVAL_MS),
        };

        // An interval of 0 turns a task off.
        let interval_ms: BTreeMap<Task, u64> = [
            (
                Task::FenceStaleBrokers,
                (session_timeout_ms / CHECKS_PER_SESSION).max(1),
            ),
            (Task::WriteNoOp, options.max_idle_interval_ms),
            (Task::BalanceLeaders, balance_ms),
            (Task::ReturnLeadersEarly, early_ms),
            (
                Task::ElectMissingLeaders,
                options.unclean_leader_election_interval_ms,
            ),
            (
                Task::RemoveExpiredTokens,
                options.token_expiry_check_interval_ms,
            ),
        ]
        .into_iter()
        .filter(|(_, interval_ms)| *interval_ms > 0)
        .collect();

        // Periodic tasks first wait for their interval. Two run at once, for what earlier leaders have left undone.
        let first = |(task, interval_ms): (&Task, &u64)| (*task, now.time.plus_ms(*interval_ms));
        let mut due: BTreeMap<Task, Time> = interval_ms.iter().map(first).collect();
        due.insert(Task::FinishElections, now.time);
        due.insert(Task::AskForDirectories, now.time);
        // The previous controller may have fenced a broker early. Unclean elections wait until its session would have
        // ended.
        if let Some(at) = due.get_mut(&Task::ElectMissingLeaders) {
            *at = now.time.plus_ms(session_timeout_ms);
        }

        Periodic {
            interval_ms,
            due,
            running_since: None,
            rests_until: now.time,
        }
    }

    pub(super) fn deadline(&self) -> Option<Time> {
        self.due
            .values()
            .min()
            .map(|due| self.rests_until.max(*due))
    }

    /// Returns the tasks that are due. Each must be reported to [`Periodic::done`] after it has run.
    pub(super) fn due(&mut self, now: Now) -> Vec<Task> {
        let due = self
            .due
            .iter()
            .filter(|(_, due)| self.rests_until.max(**due) <= now.time);
        let due: Vec<Task> = due.map(|(task, _)| *task).collect();
        self.running_since = (!due.is_empty()).then_some(now.time);
        due
    }

    pub(super) fn on_work_done(&mut self, now: Time) {
        if let Some(since) = self.running_since.take() {
            self.rests_until = now.plus_ms(now.ms_since(since).min(MAX_REST_MS));
        }
    }

    /// Schedules the next run of a task that has run. `again_soon` means that it has not finished its work.
    pub(super) fn done(&mut self, now: Now, task: Task, again_soon: bool) {
        let pause_ms = match again_soon {
            true => Some(AGAIN_SOON_MS),
            false => self.interval_ms.get(&task).copied(),
        };
        match pause_ms {
            Some(pause_ms) => self.due.insert(task, now.time.plus_ms(pause_ms)),
            None => self.due.remove(&task),
        };
    }

    /// Starts or stops the tasks that fulfil operators' requests.
    pub(super) fn follow_operator_requests(&mut self, now: Now, are_open: bool) {
        if are_open == self.interval_ms.contains_key(&Task::MoveReplicas) {
            return;
        }
        for task in OF_OPERATOR_REQUESTS {
            if are_open {
                self.interval_ms.insert(task, mover::INTERVAL_MS);
                self.due.insert(task, now.time.plus_ms(AGAIN_SOON_MS));
            } else {
                self.interval_ms.remove(&task);
                self.due.remove(&task);
            }
        }
    }

    /// Postpones the next NoOp record, because another record was written.
    pub(super) fn appended(&mut self, now: Now) {
        self.done(now, Task::WriteNoOp, false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_task_leaves_half_of_the_time_to_the_inputs() {
        let at = |ms| Now {
            time: Time(0).plus_ms(ms),
            ..Now::default()
        };
        let mut periodic = Periodic::new(PeriodicOptions::default(), 9_000, at(0));
        let tasks = periodic.due(at(0));
        tasks
            .iter()
            .for_each(|task| periodic.done(at(0), *task, true));
        periodic.on_work_done(at(30).time);
        assert_eq!(periodic.deadline(), Some(at(60).time));
        assert_eq!(
            (periodic.due(at(59)), periodic.due(at(60))),
            (Vec::new(), tasks)
        );
    }
}
