//! Compares the stored plan with the cluster. That examines every move, so the controller does it on another thread.

use std::collections::BTreeSet;

use super::{
    planned_move::{Move, Status, sort_by_urgency},
    stored_plan::StoredPlan,
};
use crate::{State, configs::minimum::Minimum, topics::Mark};

/// What is left of the stored plan.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// The moves that have not begun, the most urgent first.
    pub pending: Vec<Move>,
    pub under_way: usize,
    /// The number of partitions that must move, and have no leader.
    pub offline: usize,
    /// The number of other partitions that no move takes off the draining brokers.
    pub unplanned: usize,
}

impl Survey {
    pub fn of(state: &State) -> Survey {
        let (mut survey, minimum) = (Survey::default(), Minimum::stored(state));
        let draining = BTreeSet::from_iter(state.operator_requests().draining());
        let is_rebalance = state
            .operator_requests()
            .plan()
            .is_some_and(|it| it.drains.is_empty());
        // The operator may have cancelled the drains of some brokers.
        let is_wanted = |it: &Move| match is_rebalance {
            true => state.operator_requests().rebalance,
            false => it.old_brokers().all(|id| draining.contains(&id)),
        };
        let moves = StoredPlan::read(state).and_then(|it| it.moves(state).ok());
        let mut moving = BTreeSet::new();
        for it in moves.into_iter().flatten().filter(is_wanted) {
            let key = it.key;
            match it.status(state, minimum) {
                Status::Pending => survey.pending.push(it),
                Status::UnderWay => survey.under_way += 1,
                Status::Done | Status::Stale(_) => continue,
            }
            moving.insert(key);
        }
        sort_by_urgency(&mut survey.pending, state, minimum);

        let marks = draining
            .iter()
            .flat_map(|id| [Mark::InIsr(*id), Mark::OutOfSync(*id)]);
        let mut all = moving.clone();
        all.extend(marks.flat_map(|mark| state.topics.with(mark)));
        for (key, partition) in state.topics.each(all.into_iter()) {
            let stays =
                !moving.contains(&key) && partition.target().any(|id| draining.contains(&id));
            match partition.leader {
                Some(_) => survey.unplanned += usize::from(stays),
                None => survey.offline += 1,
            }
        }
        survey
    }

    /// Whether each move has ended or is stale.
    pub(crate) fn is_exhausted(&self) -> bool {
        self.pending.is_empty() && self.under_way == 0
    }
}
