//! How far a drain or a rebalance is. Scripts read its JSON, so the serialized names must not change.

use std::{collections::BTreeSet, fmt};

use serde::{Deserialize, Serialize};

use super::ledger::Ledger;
use crate::{
    metadata::State,
    protocol::NodeId,
    words::{brokers, counted},
};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    pub draining: Vec<NodeId>,
    pub is_rebalancing: bool,
    /// The numbers of moves that have ended, that run, and that have not begun.
    pub done: usize,
    pub moving: usize,
    pub waiting: usize,
    /// Bytes per second for each broker.
    pub throttle: Option<u64>,
    pub hindrance: Option<Hindrance>,
}

/// Why moves do not go on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", tag = "kind")]
pub enum Hindrance {
    OfflinePartitions {
        count: u64,
    },
    OtherReassignments {
        count: u64,
    },
    UnreadyBrokers {
        brokers: BTreeSet<NodeId>,
    },
    /// These partitions cannot be drained.
    Obstacles {
        count: usize,
    },
}

impl State {
    /// Returns `None` if no drain and no rebalance is under way. Its cost does not grow with the number of partitions.
    pub fn progress(&self) -> Option<Progress> {
        let (wishes, mut ledger) = (&self.wishes, Ledger::read(self));
        let draining: Vec<NodeId> = wishes.draining().collect();
        ledger.forget_ended(self);
        (wishes.rebalance || wishes.has_ledger() || !draining.is_empty()).then(|| Progress {
            draining,
            is_rebalancing: wishes.rebalance,
            done: ledger.done,
            moving: ledger.moves.len(),
            waiting: ledger.waiting,
            throttle: wishes.throttle(),
            hindrance: pause(self, &ledger).or_else(|| delay(self, &ledger)),
        })
    }

    /// Returns why no move would begin now.
    pub fn pause_of_moves(&self) -> Option<Hindrance> {
        let mut ledger = Ledger::read(self);
        ledger.forget_ended(self);
        pause(self, &ledger)
    }
}

/// Returns why no move begins. Those under way go on.
pub(super) fn pause(state: &State, ledger: &Ledger) -> Option<Hindrance> {
    let counts = state.topics.counts();
    match (
        counts.offline,
        counts.reassigning.saturating_sub(ledger.moves.len() as u64),
    ) {
        (0, 0) => None,
        (0, count) => Some(Hindrance::OtherReassignments { count }),
        (count, _) => Some(Hindrance::OfflinePartitions { count }),
    }
}

/// Returns why some moves do not end.
fn delay(state: &State, ledger: &Ledger) -> Option<Hindrance> {
    let mut brokers = BTreeSet::new();
    for begun in &ledger.moves {
        // A cancelled move has no new brokers, and waits for its old ones.
        let is_awaited = |id: &&NodeId| begun.from == begun.to || !begun.from.contains(id);
        brokers.extend(begun.to.iter().filter(is_awaited));
    }
    brokers.retain(|id| !state.brokers.is_active(*id));
    if ledger.moves.is_empty() && ledger.waiting > 0 {
        let members = state
            .goal()
            .into_iter()
            .flat_map(|goal| goal.members(state));
        brokers.extend(members.filter(|id| !state.can_take_replicas(*id)));
    }
    match (brokers.is_empty(), ledger.blocked) {
        (true, 0) => None,
        (true, count) => Some(Hindrance::Obstacles { count }),
        (false, _) => Some(Hindrance::UnreadyBrokers { brokers }),
    }
}

impl Progress {
    pub fn total(&self) -> usize {
        self.done
            .saturating_add(self.moving)
            .saturating_add(self.waiting)
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.draining[..], self.is_rebalancing) {
            ([], true) => write!(f, "Rebalancing")?,
            ([], false) => return write!(f, "Undoing {}.", counted(self.moving, "cancelled move")),
            (ids, true) => write!(f, "Draining {}, then rebalancing", brokers(ids))?,
            (ids, false) => write!(f, "Draining {}", brokers(ids))?,
        }
        write!(
            f,
            ": {} of {} done, {} under way.",
            self.done,
            counted(self.total(), "move"),
            self.moving
        )
    }
}

impl Hindrance {
    pub fn what(&self) -> String {
        let partitions = |count: &u64| {
            format!(
                "{} {}",
                counted(count, "partition"),
                if *count == 1 { "is" } else { "are" }
            )
        };
        match self {
            Hindrance::OfflinePartitions { count } => {
                format!("No move begins while {} offline.", partitions(count))
            }
            Hindrance::OtherReassignments { count } => {
                format!(
                    "No move begins while {} being reassigned by another tool.",
                    partitions(count)
                )
            }
            Hindrance::UnreadyBrokers { brokers: ids } => {
                let verb = if ids.len() == 1 { "is" } else { "are" };
                format!(
                    "Moves wait for {}, which {verb} down or in maintenance.",
                    brokers(ids)
                )
            }
            Hindrance::Obstacles { count } => {
                format!("{} cannot be drained.", counted(count, "partition"))
            }
        }
    }

    pub fn remedy(&self) -> &'static str {
        match self {
            Hindrance::OfflinePartitions { .. } => {
                "Bring the partitions back, or delete their topics. To list them, run: kraftd partition list --offline"
            }
            Hindrance::OtherReassignments { .. } => {
                "Wait for those reassignments, or cancel them. To list them, run: kraftd partition list --reassigning"
            }
            Hindrance::UnreadyBrokers { .. } => {
                "Start or resume those brokers. If one will not return, run: kraftd broker drain ID --execute"
            }
            Hindrance::Obstacles { .. } => "To see the reasons, run: kraftd broker drain ID",
        }
    }
}
