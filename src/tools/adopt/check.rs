//! `kraftd adopt --check`: whether a node can be adopted or given back now.

use std::{thread, time::Duration};

use kraftd_base::words::counted;
use kraftd_node::log::adopted::Stage;
use kraftd_protocol::NodeId;
use serde::{Deserialize, Serialize};

use super::{node::StoppedNode, voter};
use crate::{
    failure::Outcome,
    inspect::{
        can_stop::{Demands, Inquiry},
        options_of,
    },
};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The result of a check. `kraftd cluster` and scripts read its JSON, so the serialized names must not change.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Verdict {
    pub node_id: NodeId,
    pub controller_id: NodeId,
    pub is_adopted: bool,
    /// If not, all voters must stop together.
    pub one_at_a_time: bool,
    /// What the operator must do besides the command.
    pub manual_steps: Vec<String>,
    /// Harm that waiting does not prevent.
    pub warnings: Vec<String>,
    /// Why the node must not stop now.
    pub obstacle: Option<String>,
}

impl Verdict {
    pub fn of(node: &StoppedNode) -> Verdict {
        let mut verdict = Verdict {
            node_id: node.id(),
            controller_id: node.adoption.controller_id,
            is_adopted: node.noted == Some(Stage::Adopted),
            one_at_a_time: node.adoption.has_voters_in_log,
            manual_steps: Vec::new(),
            warnings: Vec::new(),
            obstacle: None,
        };
        if !node.is_done() {
            verdict.manual_steps.extend(
                node.step_for_brokers()
                    .into_iter()
                    .chain(node.step_for_start()),
            );
            match node.check_exportable().and_then(|()| can_stop(node)) {
                Ok(warning) => verdict.warnings.extend(warning),
                Err(obstacle) => verdict.obstacle = Some(obstacle.to_string()),
            }
        }
        verdict
    }
}

/// Fails if the quorum or a partition needs the node now. Returns a warning if partitions will always need it.
fn can_stop(node: &StoppedNode) -> Outcome<Option<String>> {
    if !voter::needs_quorum(node) {
        return Ok(None);
    }
    let id = node.id();
    let not_now = |obstacle: String| format!("Do not stop node {id} now: {obstacle}.");
    voter::check_can_stop(node).map_err(|it| not_now(it.to_string()))?;
    let mut replica = node.quorum().metadata()?;
    let options = options_of(Some(node.identity()));
    // The node is a broker itself. So if neither the metadata nor its file has a minimum, that is Kafka's default.
    let minimum = replica.state().minimum(Some(&options), None);
    let mut inquiry = Inquiry::new(
        Demands {
            stopping: vec![id],
            typed_min_isr: minimum.known().or(Some(1)),
            ..Demands::default()
        },
        options,
        node.quorum().target.connector,
    );
    let (permanent, passing) = loop {
        let question = inquiry
            .question(&mut replica)?
            .ok_or_else(|| not_now("the leader has just changed".to_owned()))?;
        let count = |is_permanent| {
            question
                .obstacles(replica.state())
                .filter(|it| it.is_permanent == is_permanent)
                .count()
        };
        let counts = (count(true), count(false));
        if counts.1 == 0 || !question.may_hear_more {
            break counts;
        }
        thread::sleep(POLL_INTERVAL);
    };
    let harm = |count: usize| {
        format!(
            "{} would go offline or refuse writes (see `kraftd broker can-stop {id} --min-insync-replicas {}`)",
            counted(count, "partition"),
            minimum.value
        )
    };
    match passing {
        0 => Ok((permanent > 0).then(|| {
            format!(
                "Warning: while node {id} is stopped, {}. Only more replicas prevent that.",
                harm(permanent)
            )
        })),
        _ => Err(not_now(format!(
            "other replicas are not in sync, so {}",
            harm(passing)
        ))
        .into()),
    }
}
