//! How far a drain or a rebalance is. Scripts read its JSON, so the serialized names must not change.

use std::{collections::BTreeSet, fmt};

use kraftd_base::words::{brokers, bytes, counted, is_or_are};
use kraftd_protocol::NodeId;
use serde::{Deserialize, Serialize};

use super::{
    command::Command,
    ledger::{Begun, Ledger},
    plan::Goal,
    planned_move::Move,
};
use crate::{State, partitions::offline::MAX_PARTITIONS};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    pub draining: Vec<NodeId>,
    pub is_rebalancing: bool,
    /// The command that has made the plan.
    pub command: Option<Command>,
    /// The numbers of moves that have ended, that run, and that have not begun.
    pub done: usize,
    pub moving: usize,
    pub waiting: usize,
    /// Bytes per second for each broker.
    pub throttle: Option<u64>,
    /// The bytes of the moves that have ended, and of all. Both are 0 if the plan has no sizes.
    pub done_bytes: u64,
    pub total_bytes: u64,
    /// The first hindrance.
    pub hindrance: Option<Hindrance>,
    pub more_hindrances: Vec<Hindrance>,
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
        /// The brokers that are down, and for which they wait.
        #[serde(default)]
        awaited: BTreeSet<NodeId>,
    },
    UnreadyBrokers {
        brokers: BTreeSet<NodeId>,
    },
    /// The copies of these brokers take too long.
    StalledBrokers {
        brokers: BTreeSet<NodeId>,
    },
    /// The plan does not take these partitions off the draining brokers.
    Obstacles {
        count: usize,
    },
}

impl State {
    /// Returns `None` if no drain and no rebalance is under way. It examines at most [`MAX_PARTITIONS`] partitions.
    pub fn progress(&self) -> Option<Progress> {
        let requests = self.operator_requests();
        let draining: Vec<NodeId> = requests.draining().collect();
        if !requests.rebalance && !requests.has_ledger() && draining.is_empty() {
            return None;
        }

        let ledger = self.current_ledger();
        let mut hindrances = hindrances(self, &ledger);
        let moving_bytes = ledger.moves.iter().map(|it| it.as_move().bytes_to_copy());
        let all_bytes = moving_bytes.chain([ledger.done_bytes, ledger.rest.waiting_bytes]);
        Some(Progress {
            draining,
            is_rebalancing: requests.rebalance,
            command: requests.plan().and_then(|it| it.command.clone()),
            done: ledger.done,
            moving: ledger.moves.len(),
            waiting: ledger.rest.waiting,
            throttle: requests.throttle(),
            done_bytes: ledger.done_bytes,
            total_bytes: all_bytes.fold(0, u64::saturating_add),
            hindrance: hindrances.next(),
            more_hindrances: hindrances.collect(),
        })
    }

    /// Returns the moves that the controller has begun. A cancelled one has the same replicas in both lists.
    pub fn moves_under_way(&self) -> Vec<Move> {
        self.current_ledger()
            .moves
            .iter()
            .map(|it| it.as_move())
            .collect()
    }

    /// Returns why no move would begin now.
    pub fn pause_of_moves(&self) -> Option<Hindrance> {
        let mut all = hindrances(self, &self.current_ledger());
        all.find(|it| matches!(it, Hindrance::OtherReassignments { .. }))
    }

    /// Returns the brokers that are down, and for which the reassignments of other tools wait. It examines at most
    /// [`MAX_PARTITIONS`] partitions.
    pub(crate) fn awaited_by_reassignments(&self) -> BTreeSet<NodeId> {
        self.awaited_beside(&self.current_ledger())
    }

    fn awaited_beside(&self, ledger: &Ledger) -> BTreeSet<NodeId> {
        let own = BTreeSet::from_iter(ledger.moves.iter().map(Begun::key));
        let others = self.topics.reassigning().filter(|key| !own.contains(key));
        let partitions = self.topics.each(others.take(MAX_PARTITIONS));
        let awaited = partitions.flat_map(|(_, it)| it.awaited());
        awaited.filter(|id| !self.brokers.is_active(*id)).collect()
    }

    fn current_ledger(&self) -> Ledger {
        let mut ledger = Ledger::read(self);
        ledger.forget_ended(self);
        ledger
    }
}

fn hindrances(state: &State, ledger: &Ledger) -> impl Iterator<Item = Hindrance> + use<> {
    let copied = ledger.moves.iter().filter(|it| it.has_leader(state));
    let down = copied
        .flat_map(|it| it.awaited(state))
        .filter(|id| !state.brokers.is_active(*id));
    let unready: BTreeSet<NodeId> = down.chain(ledger.rest.unready.iter().copied()).collect();
    let (others, stalled) = (ledger.other_reassignments(state), ledger.stalled.clone());
    let (offline, unplanned) = (
        state
            .topics
            .counts()
            .offline
            .min(ledger.rest.offline as u64),
        ledger.rest.unplanned,
    );
    let all = [
        (
            others > 0,
            Hindrance::OtherReassignments {
                count: others,
                awaited: state.awaited_beside(ledger),
            },
        ),
        (
            !unready.is_empty(),
            Hindrance::UnreadyBrokers { brokers: unready },
        ),
        (
            !stalled.is_empty(),
            Hindrance::StalledBrokers { brokers: stalled },
        ),
        (offline > 0, Hindrance::OfflinePartitions { count: offline }),
        (unplanned > 0, Hindrance::Obstacles { count: unplanned }),
    ];
    all.into_iter()
        .filter_map(|(applies, it)| applies.then_some(it))
}

impl Progress {
    pub fn hindrances(&self) -> impl Iterator<Item = &Hindrance> {
        self.hindrance.iter().chain(&self.more_hindrances)
    }

    pub fn total(&self) -> usize {
        self.done
            .saturating_add(self.moving)
            .saturating_add(self.waiting)
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.draining[..], self.is_rebalancing) {
            ([], true) => match self.command.as_ref().map(|it| &it.goal) {
                Some(Goal::Drain(ids)) => write!(f, "Moving some topics off {}", brokers(ids))?,
                Some(Goal::ReplicationFactor(_)) => write!(f, "Changing the replication factor")?,
                Some(Goal::Rebalance | Goal::RebalanceBySize) | None => write!(f, "Rebalancing")?,
            },
            ([], false) => return write!(f, "Undoing {}.", counted(self.moving, "cancelled move")),
            (ids, true) => write!(f, "Draining {}, then rebalancing", brokers(ids))?,
            (ids, false) => write!(f, "Draining {}", brokers(ids))?,
        }
        write!(
            f,
            ": {} of {} done",
            self.done,
            counted(self.total(), "move")
        )?;
        if self.total_bytes > 0 {
            write!(
                f,
                " ({} of {})",
                bytes(self.done_bytes),
                bytes(self.total_bytes)
            )?;
        }
        write!(f, ", {} under way.", self.moving)
    }
}

impl Hindrance {
    pub fn what(&self) -> String {
        let partitions =
            |count: &u64| format!("{} {}", counted(count, "partition"), is_or_are(count));
        match self {
            Hindrance::OfflinePartitions { count } => {
                format!("{} offline, and cannot move.", partitions(count))
            }
            Hindrance::OtherReassignments { count, awaited } => {
                let pause = format!(
                    "No move begins while {} being reassigned by another tool.",
                    partitions(count)
                );
                match awaited.is_empty() {
                    true => pause,
                    false => format!("{pause} That cannot end without {}.", brokers(awaited)),
                }
            }
            Hindrance::UnreadyBrokers { brokers: ids } => {
                let verb = is_or_are(ids.len());
                format!(
                    "Moves wait for {}, which {verb} down or in maintenance.",
                    brokers(ids)
                )
            }
            Hindrance::StalledBrokers { brokers: ids } => {
                format!(
                    "The moves to {} may have stalled: they take much longer than expected.",
                    brokers(ids)
                )
            }
            Hindrance::Obstacles { count } => {
                format!(
                    "The plan leaves {} on the draining brokers.",
                    counted(count, "partition")
                )
            }
        }
    }

    pub fn remedy(&self) -> &'static str {
        match self {
            Hindrance::OfflinePartitions { .. } => {
                "The other moves go on. Start a broker that has a replica of each. To list them, run: kraftd partition list --offline"
            }
            Hindrance::OtherReassignments { awaited, .. } if !awaited.is_empty() => {
                "If a broker will not return, cancel its reassignments with that tool. To list them, run: kraftd partition list --reassigning"
            }
            Hindrance::OtherReassignments { .. } => {
                "Wait for those reassignments, or cancel them. To list them, run: kraftd partition list --reassigning"
            }
            Hindrance::UnreadyBrokers { .. } => {
                "Start or resume those brokers. If one will not return, stop the plan with --cancel and make a new one, or drain that \
                 broker, too."
            }
            Hindrance::StalledBrokers { .. } => {
                "Check the logs and disks of those brokers. If producers write faster than the throttle, repeat the command with a \
                 higher --throttle. With --bootstrap-server, it shows the bytes that are copied."
            }
            Hindrance::Obstacles { .. } => {
                "To plan their moves, or to see why they cannot move, run: kraftd broker drain ID"
            }
        }
    }
}
