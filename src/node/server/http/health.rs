//! Decides whether a node is healthy and whether it is ready, and if not, why.
//!
//! A node is healthy while its controller thread and its disk work. A supervisor may restart it otherwise. It is ready
//! while it takes part in a quorum that commits, and is caught up. A rolling restart can then go on.

use std::time::{Duration, Instant};

use kraftd_controller::Measurements;
use kraftd_protocol::{Epoch, NodeId, Offset};
use kraftd_raft::StandingStatus;
use thiserror::Error;

use crate::{
    server::{
        load::LoadNumbers,
        metrics::{Source, longest_write},
    },
    status::{SLOW_DISK_MS, STALLED_COMMIT_MS},
};

/// The longest disk write of a healthy node. A write usually takes milliseconds.
const MAX_DISK_WAIT: Duration = Duration::from_secs(3);
/// The longest that the controller thread of a healthy node works without a pause. A change of very many partitions
/// takes a second or two.
const MAX_BUSY_TIME: Duration = Duration::from_secs(5);
/// How long to wait for the controller thread. Kubernetes probes time out after a second.
const MEASURE_TIMEOUT: Duration = Duration::from_millis(800);
/// The longest time since a ready voter was last caught up.
const MAX_LAG: Duration = Duration::from_secs(5);
/// The longest time since a majority last fetched from a ready leader. Followers fetch at least every 500 ms. A leader
/// resigns only after 1.5 fetch timeouts, but it cannot commit in the meantime.
const MAX_TIME_WITHOUT_MAJORITY: Duration = Duration::from_secs(2);

/// Why a node is not healthy or not ready. The text is the body of the HTTP response.
#[derive(Debug, PartialEq, Eq, Error)]
pub enum Failure {
    #[error("the disk is stalled: no write has completed for {}", seconds(*.0))]
    DiskStalled(Duration),
    #[error("the controller thread has been busy for {}", seconds(*.0))]
    Busy(Duration),
    #[error("this node is stopping")]
    Stopping,
    #[error("this voter may have lost records, and does not vote until it has caught up: {0}")]
    LostRecords(String),
    #[error(
        "this controller has a new directory id. Remove the voter with the old directory id, and add this controller"
    )]
    NewDirectory,
    #[error("this controller is not a voter. Add it with `kraftd voter add`")]
    NotVoter,
    #[error("leader {leader} of epoch {epoch} is not responding to this voter ({role})")]
    LeaderSilent {
        leader: NodeId,
        epoch: Epoch,
        role: String,
    },
    #[error("this voter knows no leader in epoch {epoch} ({role})")]
    NoLeader { epoch: Epoch, role: String },
    #[error(
        "this leader cannot commit: no majority of the voters has fetched from it for {}",
        seconds(MAX_TIME_WITHOUT_MAJORITY)
    )]
    NoMajority,
    #[error("this voter has seen no commit for {}, although records wait for one", seconds(*.0))]
    Stalled(Duration),
    #[error("this voter was last caught up {} ago. Its log ends at offset {end}", seconds(*.since))]
    Lagging { since: Duration, end: Offset },
    #[error("this leader has not committed any record in epoch {0} yet")]
    NothingCommitted(Epoch),
    #[error("this voter has not replicated any records yet")]
    EmptyLog,
    #[error("this voter is catching up with the leader. Its log ends at offset {0}")]
    CatchingUp(Offset),
}

/// The measurements on which a check is based.
pub(crate) struct Checkup {
    /// `None` if the controller thread has not answered in time.
    pub measured: Option<Measurements>,
    /// How long the check waited for the controller thread. A stopping node refuses at once.
    waited: Duration,
    pub load: LoadNumbers,
    /// How long the controller thread has been waiting for its disk.
    pub disk_wait: Duration,
}

impl Checkup {
    pub(crate) async fn of(source: &Source) -> Checkup {
        let asked = Instant::now();
        let measured = source.measure(MEASURE_TIMEOUT).await;
        Checkup {
            measured,
            waited: asked.elapsed(),
            load: source.inbox.load(),
            disk_wait: source.disk_wait.waited(),
        }
    }

    /// Fails if the controller thread or the disk is stalled.
    pub(crate) fn health(&self) -> Result<(), Failure> {
        let disk_wait = longest_write(self.measured.as_ref(), self.disk_wait);
        if disk_wait > MAX_DISK_WAIT {
            return Err(Failure::DiskStalled(disk_wait));
        }
        if self.load.busy_for > MAX_BUSY_TIME {
            return Err(Failure::Busy(self.load.busy_for));
        }
        Ok(())
    }

    /// Fails if the node is not healthy, not in the quorum, or not caught up.
    pub(crate) fn readiness(&self) -> Result<(), Failure> {
        self.health()?;
        match &self.measured {
            Some(measured) => readiness(measured),
            None if self.waited < MEASURE_TIMEOUT => Err(Failure::Stopping),
            None => Err(Failure::Busy(self.load.busy_for.max(self.waited))),
        }
    }
}

/// Fails if this voter is not in the quorum, or not caught up.
pub fn readiness(measured: &Measurements) -> Result<(), Failure> {
    let quorum = &measured.quorum;
    let (epoch, end) = (quorum.epoch, quorum.log_end_offset);
    if let StandingStatus::Amnesiac { why, .. } = &quorum.standing {
        return Err(Failure::LostRecords(why.clone()));
    }
    if quorum.is_replaced {
        return Err(Failure::NewDirectory);
    }
    if quorum.role == "observer" {
        return Err(Failure::NotVoter);
    }
    if !quorum.hears_leader {
        let role = quorum.role.clone();
        return Err(match quorum.leader_id {
            _ if let Some(ms @ SLOW_DISK_MS..) = measured.disk_busy_ms => {
                Failure::DiskStalled(Duration::from_millis(ms))
            }
            Some(leader) => Failure::LeaderSilent {
                leader,
                epoch,
                role,
            },
            None => Failure::NoLeader { epoch, role },
        });
    }
    let without_majority = measured.majority_ms_ago.map(Duration::from_millis);
    match measured.caught_up_ms_ago.map(Duration::from_millis) {
        Some(Duration::ZERO) if without_majority > Some(MAX_TIME_WITHOUT_MAJORITY) => {
            Err(Failure::NoMajority)
        }
        Some(since) if since <= MAX_LAG => match measured.commit_wait_ms {
            ms @ STALLED_COMMIT_MS.. => Err(Failure::Stalled(Duration::from_millis(ms))),
            _ => Ok(()),
        },
        Some(since) => Err(Failure::Lagging { since, end }),
        None if quorum.leader_id.is_some() && quorum.role == "leader" => {
            Err(Failure::NothingCommitted(epoch))
        }
        None if end == Offset(0) => Err(Failure::EmptyLog),
        None => Err(Failure::CatchingUp(end)),
    }
}

fn seconds(duration: Duration) -> String {
    format!("{:.1} s", duration.as_secs_f64())
}
