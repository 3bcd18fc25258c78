//! Maintains, drains and rebalances brokers when an operator asks for it.
//!
//! The operator's [requests](operator_requests) are dynamic broker settings. A command runs the [planner](plan), and
//! the controller keeps the result as the [stored plan](stored_plan). The [mover] makes these moves, and no others, as
//! ordinary reassignments, a few at a time and with a [throttle]. The stored plan and the mover's `ledger` are
//! settings, too. So Java replays all of it, and a new active controller continues from the log alone.
//!
//! The command plans, because only it can ask the brokers for sizes. The stored plan never changes, so what the
//! operator has checked is what runs: the metadata tells which moves are done. The mover calls the code of
//! AlterPartitionReassignments, so it has no rules of its own for leaders or deletions.

pub mod command;
mod ledger;
pub mod mover;
pub mod operator_requests;
pub mod plan;
pub mod planned_move;
pub mod progress;
mod queue;
mod stalls;
pub mod stored_plan;
pub mod survey;
pub mod throttle;
