//! The status report of a quorum, which `kraftd status` prints and the web page of a node shows.
//!
//! A [`Reporter`] queries the local node through its socket ([`ask`]) and all voters over the network at the same time,
//! so it also works without a leader. The [`Report`] has their responses, a [`Finding`] for each problem, and the
//! [`Verdict`]. It is the JSON of `kraftd status --json`; [`text`] formats it for a terminal.

mod findings;
mod gather;
mod merge;
mod node;
mod report;
mod socket;
pub mod table;
pub mod text;
mod verdict;

pub use findings::{Code, Finding, Step, findings_in_metadata, lines_for_adopted_voters};
pub use gather::{RESPONSE_TIMEOUT, Reporter};
pub use node::{NodeStatus, PeerAnswer, PeerFailure, PeerStatus, SLOW_DISK_MS};
pub(crate) use report::STALLED_COMMIT_MS;
pub use report::{Leader, NodeError, ReplicaReport, Report, VoterReport, VoterState};
pub use socket::{SOCKET_NAME, ask, socket_path};
pub use verdict::{Level, Verdict};

/// The variable that names a cluster by the addresses of its controllers.
pub const ADDRESS_VARIABLE: &str = "KRAFTD_BOOTSTRAP_CONTROLLER";
