//! The plans of `kraftd rebalance` and `kraftd broker drain`, before the controller gets them.

mod plan_file;
mod proposal;
pub mod reassignment_file;
pub mod remarks;

pub use plan_file::PlanFile;
pub use proposal::Proposal;
