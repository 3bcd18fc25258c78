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
