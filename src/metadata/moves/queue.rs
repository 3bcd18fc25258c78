//! The moves that wait for their turn. A plan may have 100,000, and the mover takes five steps a second. So the queue
//! keeps its totals up to date, and a step looks at the moves only while one of them might begin.

use std::collections::{BTreeMap, VecDeque};

use kraftd_protocol::NodeId;

use super::{
    ledger::{MAX_NAMED_BROKERS, Rest, Slots},
    planned_move::Move,
    survey::Survey,
};
use crate::State;

#[derive(Clone, Debug, Default)]
pub(super) struct Queue {
    /// The most urgent first.
    moves: VecDeque<Move>,
    bytes: u128,
    /// How many moves copy to each broker. `None` counts those that copy nothing.
    targets: BTreeMap<Option<NodeId>, usize>,
    /// Whether some move was meant for a partition that is moving already. It needs no further slot.
    has_new_targets: bool,
    unplanned: usize,
    offline: usize,
}

impl Queue {
    pub(super) fn of(state: &State, survey: Survey) -> Queue {
        let mut queue = Queue {
            unplanned: survey.unplanned,
            offline: survey.offline,
            ..Queue::default()
        };
        for it in &survey.pending {
            queue.bytes += u128::from(it.bytes_to_copy());
            targets(it).for_each(|id| *queue.targets.entry(id).or_default() += 1);
            let partition = state.topics.partition(it.key);
            queue.has_new_targets |= partition.is_some_and(|it| it.is_reassigning());
        }
        queue.moves = survey.pending.into();
        queue
    }

    pub(super) fn is_empty(&self) -> bool {
        self.moves.is_empty()
    }

    /// Returns the first move from this position on that the slots admit, with its position.
    pub(super) fn next(&self, from: usize, slots: &Slots) -> Option<(usize, &Move)> {
        let has_open_target = self
            .targets
            .keys()
            .any(|it| it.is_none_or(|id| slots.is_open(id)));
        if !has_open_target || slots.is_full() && !self.has_new_targets {
            return None;
        }
        (from..)
            .zip(self.moves.range(from..))
            .find(|(_, it)| slots.admit(it))
    }

    pub(super) fn remove(&mut self, position: usize) {
        let Some(removed) = self.moves.remove(position) else {
            return;
        };
        self.bytes -= u128::from(removed.bytes_to_copy());
        for id in targets(&removed) {
            match self.targets.get_mut(&id) {
                Some(count @ 2..) => *count -= 1,
                Some(_) | None => drop(self.targets.remove(&id)),
            }
        }
    }

    pub(super) fn rest(&self, state: &State) -> Rest {
        let is_unready = |id: &NodeId| state.may_get_replicas(*id) && !state.can_take_replicas(*id);
        let targets = self.targets.keys().flatten().copied();
        Rest {
            waiting: self.moves.len(),
            waiting_bytes: self.bytes.try_into().unwrap_or(u64::MAX),
            unplanned: self.unplanned,
            offline: self.offline,
            unready: targets.filter(is_unready).take(MAX_NAMED_BROKERS).collect(),
        }
    }
}

fn targets(it: &Move) -> impl Iterator<Item = Option<NodeId>> {
    let copies_nothing = it.new_brokers().next().is_none();
    it.new_brokers()
        .map(Some)
        .chain(copies_nothing.then_some(None))
}
