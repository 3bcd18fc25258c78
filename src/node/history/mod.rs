//! The history that each controller keeps of its cluster: the committed changes in words (`metadata::changes`), in
//! files beside the log. It goes back further than the log, because it has no NoOp records and needs no replay at a
//! start.
//!
//! Nothing depends on it. If it cannot be written, the node runs on, and the history has a gap.

mod recorder;
mod store;

pub use recorder::Recorder;
pub use store::{DIRECTORY, MAX_BYTES, read_each};
