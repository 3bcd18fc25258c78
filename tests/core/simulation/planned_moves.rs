//! An operator sends plans, as the commands do. The moves made must be exactly the moves planned.

use std::collections::BTreeSet;

use kraftd::{
    metadata::{
        State,
        configs::minimum::Minimum,
        moves::{
            command::Command,
            operator_requests::{DONE, DRAIN, REBALANCE},
            plan::{Constraints, Goal},
            planned_move::{Move, Status},
            stored_plan::{Header, PLAN, StoredPlan},
        },
        topics::TopicIdPartition,
    },
    protocol::{NodeId, api::Request, records::MetadataRecord},
};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use testing::requests;

use crate::simulation::{
    clients::BROKERS,
    coverage::{Coverage, Mark},
    moves,
};

/// The checks of a larger cluster would take too long.
const MAX_PARTITIONS: u64 = 2_000;

/// Returns a request with a plan. A running plan is mostly left alone. The targets are not those that the controller
/// would choose.
pub fn request(rng: &mut ChaCha8Rng, state: &State) -> Request {
    if state.topics.counts().partitions > MAX_PARTITIONS || rng.random_ratio(1, 4) {
        return moves::operator_request(rng, false);
    }
    if state
        .operator_requests()
        .plan()
        .is_some_and(|it| it.command.is_some())
    {
        return moves::throttle(rng);
    }
    let mut drains = BTreeSet::from_iter(state.operator_requests().draining());
    drains.extend(
        rng.random_ratio(1, 3)
            .then(|| NodeId(rng.random_range(BROKERS))),
    );
    let goal = match rng.random_range(0..=3) {
        _ if !drains.is_empty() => Goal::Drain(drains.clone()),
        0 => Goal::Rebalance,
        factor => Goal::ReplicationFactor(factor),
    };
    let targets = BROKERS
        .map(NodeId)
        .filter(|_| rng.random_ratio(2, 3))
        .collect();
    let moves = goal
        .plan(
            state,
            &Constraints {
                targets,
                ..Constraints::default()
            },
        )
        .moves;
    requests::plan(&StoredPlan::new(
        state,
        Some(Command::of(goal)),
        drains,
        &moves,
    ))
}

/// Follows the committed records.
#[derive(Default)]
pub struct Audit {
    /// The last plan that was stored, and its moves.
    header: Header,
    moves: Vec<Move>,
    /// Those of an operator's plan that have been possible ever since.
    owed: Vec<Move>,
}

impl Audit {
    /// Checks a record, which has changed `before` into `after`.
    pub fn check_record(
        &mut self,
        before: &State,
        record: &MetadataRecord,
        after: &State,
        coverage: &mut Coverage,
    ) {
        let minimum = Minimum::stored(after);
        self.owed
            .retain(|it| it.status(after, minimum) == Status::Pending);
        let MetadataRecord::Config(config) = record else {
            return;
        };
        match (config.name.as_str(), config.value.as_deref()) {
            ("kraftd.moves", Some(ledger)) => self.check_ledger(before, ledger),
            (REBALANCE | DRAIN, Some(DONE))
                if self.header.command.is_some() && !self.moves.is_empty() =>
            {
                assert!(
                    config.name == DRAIN || self.owed.is_empty(),
                    "planned, but not made: {:?}",
                    self.owed
                );
                coverage.reach(Mark::PlanCompleted);
            }
            (PLAN, None) => self.owed.clear(),
            (key, Some(_)) if key.starts_with(PLAN) => self.read_plan(after),
            _ => {}
        }
    }

    pub fn note_batch(&self, state: &State, is_election: bool, coverage: &mut Coverage) {
        if is_election && !self.owed.is_empty() {
            coverage.reach(Mark::PlanOutlastedLeader);
        }
        if self
            .owed
            .iter()
            .flat_map(Move::new_brokers)
            .any(|id| !state.brokers.is_active(id))
        {
            coverage.reach(Mark::TargetAwaited);
        }
    }

    fn read_plan(&mut self, state: &State) {
        let plan = StoredPlan::read(state).expect("the header comes first");
        // More pieces follow.
        let Ok(moves) = plan.moves(state) else { return };
        let (old, new) = (&self.header, plan.header);
        if old.command.is_some() && new.command.is_none() && new.replaces.is_some() {
            let has_new_request = !new.drains.is_subset(&old.drains)
                || new.drains.is_empty() != old.drains.is_empty();
            assert!(
                has_new_request,
                "the controller has replaced the operator's plan: {old:?}"
            );
        }
        self.owed = new.command.as_ref().map_or(Vec::new(), |_| moves.clone());
        (self.header, self.moves) = (new, moves);
    }

    /// The ledger is the first record of a step, so the moves that it adds have not begun in `state`.
    fn check_ledger(&self, state: &State, ledger: &str) {
        let ledger: serde_json::Value = serde_json::from_str(ledger).expect("JSON");
        for begun in ledger["moves"].as_array().expect("a list") {
            let fields = ["topic", "partition", "from", "to"].map(|name| begun[name].clone());
            let (topic_id, partition_id, from, to): (_, _, Vec<NodeId>, Vec<NodeId>) =
                serde_json::from_value(fields.into()).expect("a move");
            let key = TopicIdPartition {
                topic_id,
                partition_id,
            };
            let current =
                Vec::from_iter(state.topics.partition(key).expect("a partition").target());
            if current == to || from == to {
                continue;
            }
            let is_it = |it: &&Move| {
                it.key == key
                    && it.to[..] == to
                    && BTreeSet::from_iter(&it.from) == BTreeSet::from_iter(&current)
            };
            let planned = self
                .moves
                .iter()
                .find(is_it)
                .unwrap_or_else(|| panic!("made, but not planned: {begun} from {current:?}"));
            let is_ready = |id| state.brokers.is_active(id) && state.mode(id).is_none();
            assert!(
                planned.new_brokers().all(is_ready),
                "begun while its target is away: {begun}"
            );
        }
    }
}
