//! Requests that kraftd's commands send to controllers and brokers. Java's controllers answer them as well.

pub mod connection;
pub mod elections;
pub mod operator_requests;
pub mod probe;
pub mod quorum;
pub mod remote_log;
pub mod sizes;
pub mod stream;
pub mod target;

#[deprecated = "use `operator_requests`"]
pub mod wishes {
    pub use super::operator_requests::{Setting, check_leader, elect_preferred, send};
}
