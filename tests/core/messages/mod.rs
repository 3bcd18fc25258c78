//! Brokers that remember messages, and what happens to them while a real controller elects their leaders.

mod bank;
mod brokers;
mod histories;
mod regressions;

use testing::{metadata_text, metadata_world, script};
