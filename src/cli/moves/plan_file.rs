//! The file of `--save` and `--plan`. Later releases read it, so the serialized names must not change.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

use kraftd::{
    files,
    metadata::{
        State,
        configs::minimum::Minimum,
        moves::{
            plan::{Constraints, Goal, Obstacle, Plan},
            planned_move::{Move, Status},
        },
        topics::TopicIdPartition,
    },
    protocol::{NodeId, Uuid},
    words::{escaped, shell_word},
};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    arguments::{command_of, has_goal},
    proposal::{Proposal, with_running_drains},
    remarks,
};

const VERSION: u32 = 1;
/// Enough for the most moves, with the longest names and any indentation.
const MAX_BYTES: u64 = 128 << 20;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PlanFile {
    version: u32,
    cluster_id: String,
    command: String,
    /// The brokers that end empty. `None` unless it is a drain of all topics.
    drains: Option<BTreeSet<NodeId>>,
    /// The rack of each broker that a move names.
    racks: BTreeMap<NodeId, Option<String>>,
    /// The number of moves that did not fit.
    postponed: usize,
    #[serde(skip_serializing)]
    moves: Vec<SavedMove>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct SavedMove {
    topic: String,
    partition: i32,
    from: Vec<NodeId>,
    to: Vec<NodeId>,
    bytes: Option<u64>,
    topic_id: Uuid,
}

impl PlanFile {
    pub fn of(state: &State, cluster_id: String, proposal: &Proposal) -> PlanFile {
        let (header, moves) = (&proposal.encoded.header, &proposal.plan.moves);
        let saved = |it: &Move| SavedMove {
            topic: state
                .topics
                .name(it.key.topic_id)
                .map_or(String::new(), ToString::to_string),
            partition: it.key.partition_id,
            from: it.from.to_vec(),
            to: it.to.to_vec(),
            bytes: it.bytes,
            topic_id: it.key.topic_id,
        };
        let named = BTreeSet::from_iter(moves.iter().flat_map(|it| &it.to).copied());
        PlanFile {
            version: VERSION,
            cluster_id,
            command: header.command.clone().unwrap_or_default(),
            drains: proposal.empties_brokers.then(|| header.drains.clone()),
            racks: named
                .into_iter()
                .map(|id| (id, state.brokers.rack(id).map(str::to_owned)))
                .collect(),
            postponed: header.postponed,
            moves: moves.iter().map(saved).collect(),
        }
    }

    /// Writes each move on a line of its own. Returns a message that says how to run the plan.
    pub fn write(&self, path: &Path, goal: &Goal) -> Result<String, String> {
        let (mut text, name) = (json!(self).to_string(), shell_word(path.display()));
        let lines = Vec::from_iter(self.moves.iter().map(|it| json!(it).to_string()));
        text.insert_str(
            text.len() - 1,
            &format!(",\"moves\":[\n{}\n]", lines.join(",\n")),
        );
        fs::write(path, text + "\n")
            .map_err(|error| format!("Cannot write the plan to {name}: {error}"))?;
        let command = command_of(if matches!(goal, Goal::Drain(_)) {
            goal
        } else {
            &Goal::Rebalance
        });
        Ok(format!(
            "The plan is saved. To make exactly these moves, run: kraftd {command} --plan {name} --execute"
        ))
    }

    pub fn read(path: &Path) -> Result<PlanFile, String> {
        let cause = match files::read_json::<PlanFile>(path, MAX_BYTES) {
            Ok(file) if file.version == VERSION => return Ok(file),
            Ok(file) => format!(
                "it has version {}, and this release reads version {VERSION}",
                file.version
            ),
            Err(error) => error.to_string(),
        };
        Err(format!(
            "Cannot read the plan in {}: {cause}. Write the file with --save.",
            shell_word(path.display())
        ))
    }

    /// Returns the moves that are not done yet, unless the plan is stale.
    pub fn proposal(
        self,
        state: &State,
        cluster_id: &str,
        goal: &Goal,
        constraints: Constraints,
    ) -> Result<Proposal, String> {
        if self.cluster_id != cluster_id {
            return Err(format!(
                "The plan is for another cluster, {}.",
                escaped(&self.cluster_id)
            ));
        }
        if !has_goal(&self.command, goal) {
            return Err(format!(
                "The plan is for another command, {}.",
                escaped(&self.command)
            ));
        }
        let drains = match (goal, &self.drains) {
            (Goal::Drain(ids), Some(_)) => Some(with_running_drains(state, ids)),
            _ => None,
        };
        let stale = |reason: String| format!("The plan is stale: {reason}. Make a new plan.");
        let moves = self.open_moves(state, &constraints).map_err(stale)?;
        let mut plan = Plan {
            moves,
            ..Plan::default()
        };
        if let Some(drains) = &drains {
            plan.skipped = self
                .check_drains(state, drains, &plan.moves)
                .map_err(stale)?;
        }
        let mut proposal = Proposal::new(state, self.command, drains, plan, constraints)?;
        proposal.encoded.header.postponed = self.postponed.max(proposal.encoded.header.postponed);
        proposal
            .encoded
            .check(state)
            .map_err(|refusal| refusal.to_string())?;
        match remarks::lack_of_space(&proposal).filter(|_| !proposal.is_stored) {
            Some(lack) => Err(format!("{lack} Make a new plan.")),
            None => Ok(proposal),
        }
    }

    fn open_moves(&self, state: &State, constraints: &Constraints) -> Result<Vec<Move>, String> {
        let mut registered = self
            .racks
            .iter()
            .filter(|(id, _)| state.brokers.contains(**id));
        if let Some((id, _)) =
            registered.find(|(id, rack)| state.brokers.rack(**id) != rack.as_deref())
        {
            return Err(format!("broker {id} is in another rack now"));
        }
        let (mut moves, minimum) = (Vec::new(), Minimum::stored(state));
        for it in &self.moves {
            let key = TopicIdPartition {
                topic_id: it.topic_id,
                partition_id: it.partition,
            };
            match (state.topics.id(&it.topic), state.topics.partition(key)) {
                // The topic was deleted.
                (None, None) => continue,
                (Some(id), Some(_)) if id == it.topic_id => {}
                _ => {
                    return Err(format!(
                        "topic {} has another id now, or no partition {}",
                        escaped(&it.topic),
                        it.partition
                    ));
                }
            }
            let current = constraints
                .usage
                .as_ref()
                .and_then(|usage| usage.sizes.get(&key));
            moves.push(Move {
                key,
                from: it.from[..].into(),
                to: it.to[..].into(),
                bytes: current.copied().or(it.bytes),
            });
        }
        moves.retain(|it| !matches!(it.status(state, minimum), Status::Done | Status::UnderWay));
        Ok(moves)
    }

    /// Checks that the moves empty these brokers, and do nothing else. Returns the offline partitions that stay.
    fn check_drains(
        &self,
        state: &State,
        drains: &BTreeSet<NodeId>,
        moves: &[Move],
    ) -> Result<Vec<(TopicIdPartition, Obstacle)>, String> {
        let name = |key| state.topics.partition_name(key);
        if let Some(it) = moves
            .iter()
            .find(|it| !it.old_brokers().any(|id| drains.contains(&id)))
        {
            return Err(format!(
                "the move of {} takes no replica off a draining broker",
                name(it.key)
            ));
        }
        let complete = moves
            .iter()
            .filter(|it| !it.to.iter().any(|id| drains.contains(id)));
        let (moved, mut skipped) = (BTreeSet::from_iter(complete.map(|it| it.key)), Vec::new());
        for (_, key, partition) in state.topics.by_name() {
            match partition
                .target()
                .find(|id| drains.contains(id) && !moved.contains(&key))
            {
                Some(_) if partition.leader.is_none() => skipped.push((key, Obstacle::Offline)),
                Some(id) if self.postponed == 0 => {
                    return Err(format!("it leaves {} on broker {id}", name(key)));
                }
                Some(_) | None => {}
            }
        }
        Ok(skipped)
    }
}
