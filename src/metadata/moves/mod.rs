//! Maintains, drains and rebalances brokers when an operator asks for it.
//!
//! The operator's [wishes] are dynamic broker settings. The [planner](plan) turns a wish into moves, and the [mover] makes them as
//! ordinary reassignments, a few at a time and with a [throttle]. Its `ledger` is another setting. So Java replays all of it, and a
//! new active controller continues from the log alone.

mod ledger;
pub mod mover;
pub mod plan;
pub mod progress;
pub mod throttle;
pub mod wishes;
