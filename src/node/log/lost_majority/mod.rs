//! Restarts a quorum when most of its voters have lost their logs.
//!
//! Without a majority there is no leader, and no other node can tell what was committed. So an administrator decides
//! which records to give up. [`Survivor`] tells what is left of each log, and [`restart_quorum`] makes one of them the
//! log of a node.
//!
//! # Which log is the best
//!
//! The one that Raft would elect: the last record counts first by its epoch, and then by its offset
//! ([`Survivor::end`]). Each log is a copy of the same leaders' logs up to its end, also one that is damaged after it.
//! So the best one has every record that any of the others has and that can be committed. Brokers copy the log, too,
//! and often have more of it than the surviving controllers.
//!
//! That holds within one history. Empty voters may have founded a second one. So [`best_of_each`]
//! compares what the logs have committed, and the administrator chooses.
//!
//! # Why the lost voters do no harm
//!
//! They may have elected leaders of which the survivor knows nothing. Their records can still be on brokers, or on a
//! voter that was only switched off. Two logs are taken for equal up to a record if that has the same epoch in both, so
//! the new quorum must use none of these epochs. It skips a million of them, and one more for each second since the
//! last record, because an election takes about that long ([`next_epoch`]). Replicas with records of the lost leaders
//! then truncate them.
//!
//! If the voters are in the log, this node becomes the only one, with the first batch of the new epoch. If they are
//! static, all nodes keep their list of voters. So the log must be given to a majority of them before any of them is
//! started.

mod histories;
mod new_quorum;
mod survivor;

pub use histories::best_of_each;
pub use new_quorum::{NewQuorum, Restarted, copy_log, next_epoch, restart_quorum, skipped_epochs};
pub use survivor::Survivor;
