//! The file of `--save` and `--plan`. Later releases read it, so the serialized names must not change.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

use kraftd_base::words::{escaped, shell_word};
use kraftd_metadata::{
    State,
    configs::minimum::Minimum,
    moves::{
        command::Command,
        plan::{Constraints, Goal, Plan, UnmovableReason},
        planned_move::{Move, Status},
    },
    topics::TopicIdPartition,
};
use kraftd_node::files;
use kraftd_protocol::{NodeId, Uuid};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{proposal::Proposal, remarks};
use crate::failure::{Failure, Outcome, fail};

const VERSION: u32 = 1;
/// Enough for the most moves, with the longest names and any indentation.
const MAX_BYTES: u64 = 128 << 20;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PlanFile {
    version: u32,
    /// Empty if the controllers have not told it. The ids of the topics then tell clusters apart.
    cluster_id: String,
    command: Command,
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
            command: proposal.command.clone(),
            racks: named
                .into_iter()
                .map(|id| (id, state.brokers.rack(id).map(str::to_owned)))
                .collect(),
            postponed: header.postponed,
            moves: moves.iter().map(saved).collect(),
        }
    }

    /// Writes each move on a line of its own. Returns a message that says how to run the plan.
    pub fn write(&self, path: &Path, options: &str) -> Outcome<String> {
        let (mut text, name) = (json!(self).to_string(), shell_word(path.display()));
        let lines = Vec::from_iter(self.moves.iter().map(|it| json!(it).to_string()));
        text.insert_str(
            text.len() - 1,
            &format!(",\"moves\":[\n{}\n]", lines.join(",\n")),
        );
        fs::write(path, text + "\n")
            .map_err(|error| format!("Cannot write the plan to {name}: {error}"))?;
        let command = self.short_command();
        Ok(format!(
            "The plan is saved. To make exactly these moves, run: {command} --plan {name}{options} --execute"
        ))
    }

    pub fn read(path: &Path) -> Outcome<PlanFile> {
        let cause = match files::read_json::<PlanFile>(path, MAX_BYTES) {
            Ok(file) if file.version == VERSION => return Ok(file),
            Ok(file) => format!(
                "it has version {}, and this release reads version {VERSION}",
                file.version
            ),
            Err(error) => error.to_string(),
        };
        fail!(
            "Cannot read the plan in {}: {cause}. Write the file with --save.",
            shell_word(path.display())
        )
    }

    /// Returns the moves that are not done yet, unless the plan is stale.
    pub fn proposal(
        self,
        state: &State,
        cluster_id: &str,
        typed: &Command,
        constraints: Constraints,
    ) -> Outcome<Proposal> {
        if self.cluster_id != cluster_id && !self.cluster_id.is_empty() && !cluster_id.is_empty() {
            return fail!(
                "The plan is for another cluster, {}.",
                escaped(&self.cluster_id)
            );
        }
        if *typed != self.command && *typed != self.short_command() {
            return fail!("The plan is for another command: {}", self.command);
        }
        let stale = |reason: Failure| format!("The plan is stale: {reason}. Make a new plan.");
        let moves = self
            .open_moves(state, constraints.minimum(state))
            .map_err(stale)?;
        let plan = Plan {
            skipped: self.check_goal(state, &moves).map_err(stale)?,
            moves,
            obstacles: Vec::new(),
        };
        let mut proposal = Proposal::new(state, self.command, plan, constraints)?;
        proposal.encoded.header.postponed = self.postponed.max(proposal.encoded.header.postponed);
        proposal
            .encoded
            .check(state)
            .map_err(|refusal| refusal.to_string())?;
        let has_sizes = proposal.plan.moves.iter().any(|it| it.bytes_to_copy() > 0);
        match remarks::lack_of_space(&proposal) {
            _ if proposal.is_stored => Ok(proposal),
            Some(lack) => fail!("{lack} Make a new plan."),
            None if has_sizes && proposal.constraints.usage.is_none() => {
                fail!(
                    "The partitions may have grown since the plan was saved. To check the space again, add --bootstrap-server."
                )
            }
            None => Ok(proposal),
        }
    }

    /// Returns the command without its options, which the file has.
    fn short_command(&self) -> Command {
        Command::of(match &self.command.goal {
            Goal::Drain(ids) => Goal::Drain(ids.clone()),
            Goal::Rebalance | Goal::RebalanceBySize | Goal::ReplicationFactor(_) => Goal::Rebalance,
        })
    }

    fn open_moves(&self, state: &State, minimum: Minimum) -> Outcome<Vec<Move>> {
        let mut registered = self
            .racks
            .iter()
            .filter(|(id, _)| state.brokers.contains(**id));
        if let Some((id, _)) =
            registered.find(|(id, rack)| state.brokers.rack(**id) != rack.as_deref())
        {
            return fail!("broker {id} is in another rack now");
        }
        let mut moves = Vec::new();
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
                    return fail!(
                        "topic {} has another id now, or no partition {}",
                        escaped(&it.topic),
                        it.partition
                    );
                }
            }
            let saved = Move {
                key,
                from: it.from[..].into(),
                to: it.to[..].into(),
                bytes: it.bytes,
            };
            match saved.status(state, minimum) {
                Status::Pending => moves.push(saved),
                Status::UnderWay | Status::Done => {}
                Status::Stale(why) => {
                    return fail!(
                        "{} cannot move, because {why}",
                        state.topics.partition_name(key)
                    );
                }
            }
        }
        Ok(moves)
    }

    /// Checks that the moves reach the goal, and that of any running drain. Returns the offline partitions that stay.
    fn check_goal(
        &self,
        state: &State,
        moves: &[Move],
    ) -> Outcome<Vec<(TopicIdPartition, UnmovableReason)>> {
        let (mut command, name) = (self.command.clone(), |key| state.topics.partition_name(key));
        if let Some(named) = self.command.emptied() {
            let all = BTreeSet::from_iter(
                named
                    .iter()
                    .copied()
                    .chain(state.operator_requests().draining()),
            );
            if let Some(it) = moves
                .iter()
                .find(|it| it.old_brokers().any(|id| !all.contains(&id)))
            {
                return fail!(
                    "it takes {} off a broker that is not being drained",
                    name(it.key)
                );
            }
            command.goal = Goal::Drain(all);
        }
        let moved = BTreeSet::from_iter(
            moves
                .iter()
                .filter(|it| command.is_met_by(&it.to))
                .map(|it| it.key),
        );
        let mut skipped = Vec::new();
        for (key, partition) in state
            .topics
            .each(command.unmet(state).filter(|key| !moved.contains(key)))
        {
            match partition.leader {
                None => skipped.push((key, UnmovableReason::Offline)),
                Some(_) if self.postponed > 0 => {}
                Some(_) => return fail!("it lacks a move for {}", name(key)),
            }
        }
        Ok(skipped)
    }
}
