//! Answers questions about a running cluster. A command copies the committed metadata from the leader, as a broker does, and
//! works on that copy. So the controller does little for it, and may be a Java controller.

pub mod backup;
pub mod brokers;
pub mod can_stop;
mod difference;
pub mod partitions;
mod replica;
mod since;

pub use difference::first_difference;
pub use replica::{Progress, ReadError, Replica, Start};
pub use since::Since;
