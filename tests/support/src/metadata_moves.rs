//! The commands of metadata scripts for drains and rebalances.

use std::collections::BTreeSet;

use kraftd::{
    metadata::{
        moves::{command, plan::Goal, planned_move::Move, stored_plan::StoredPlan},
        partitions::Replicas,
        topics::TopicIdPartition,
    },
    protocol::NodeId,
};

use crate::{
    metadata_world::{World, throttles},
    quorum::ask,
    requests,
    script::{self, Command},
};

impl World {
    /// `plan foo-0=1,2>1,3 [drain=2] [bytes=1000] [unaware]`: sends a plan, as a command does. If it is `unaware`, it
    /// was made when none was stored.
    pub fn plan(&mut self, command: &mut Command) -> Result<String, String> {
        let drains = command.list("drain")?.into_iter().flatten().map(NodeId);
        let (bytes, is_unaware, state) = (
            command.value("bytes")?,
            command.flag("unaware"),
            self.state(),
        );
        let ids = |list| {
            Some(Replicas::from_iter(
                script::list(list).ok()?.into_iter().map(NodeId),
            ))
        };
        let settings = command.settings();
        let moves = settings.iter().map(|(partition, lists)| {
            let ((topic, index), (from, to)) =
                (partition.rsplit_once('-')?, lists.split_once('>')?);
            let key = TopicIdPartition {
                topic_id: state.topics.id(topic)?,
                partition_id: index.parse().ok()?,
            };
            Some(Move {
                key,
                from: ids(from)?,
                to: ids(to)?,
                bytes,
            })
        });
        let moves: Vec<Move> = moves
            .collect::<Option<_>>()
            .ok_or("a move is foo-0=1,2>1,3")?;
        let drains = BTreeSet::from_iter(drains);
        let goal = if drains.is_empty() {
            Goal::Rebalance
        } else {
            Goal::Drain(drains.clone())
        };
        let mut plan = StoredPlan::new(state, Some(command::Command::of(goal)), drains, &moves);
        plan.header.replaces.take_if(|_| is_unaware);
        let mut response = ask!(self.quorum, IncrementalAlterConfigs 1 requests::plan(&plan));
        Ok(response
            .responses
            .remove(0)
            .error_message
            .unwrap_or("ok".to_owned())
            + "\n")
    }

    /// Returns what `kraftd status` says about a drain or a rebalance.
    pub fn moves(&self) -> String {
        let Some(progress) = self.state().progress() else {
            return format!("none, with the throttles {:?}\n", throttles(self.state()));
        };
        let hindrances: String = progress.hindrances().map(|it| it.what() + "\n").collect();
        format!("{progress}\n{hindrances}")
    }
}
