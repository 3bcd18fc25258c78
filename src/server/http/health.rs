//! Decides whether a node is healthy and whether it is ready, and if not, why.
//!
//! A node is healthy while its controller thread and its disk work. A supervisor may restart it otherwise. It is ready
//! while it takes part in the quorum, and has everything that is committed: then the next node can be restarted.

use std::time::{Duration, Instant};

use crate::{
    controller::Measurements,
    protocol::Offset,
    raft::StandingStatus,
    server::metrics::{LoadNumbers, Source},
};

/// How long the disk may take for a write. Usually it takes milliseconds.
const DISK_PATIENCE: Duration = Duration::from_secs(3);
/// How long the controller thread may work without a pause. Changes of very many partitions take a second or two.
const CONTROLLER_PATIENCE: Duration = Duration::from_secs(5);
/// How long to wait for the controller thread. Probes of Kubernetes give up after a second.
const ANSWER_PATIENCE: Duration = Duration::from_millis(800);
/// How long ago a ready voter may have had everything that is committed.
const LAG_PATIENCE: Duration = Duration::from_secs(5);
/// How long a ready leader may be without requests from a majority. Followers fetch at least every 500 ms. A leader resigns
/// only after 1.5 fetch timeouts, but it cannot commit in the meantime.
const MAJORITY_PATIENCE: Duration = Duration::from_secs(2);

/// What a check is based on.
pub struct Checkup {
    /// `None` if the controller thread has not answered in time.
    pub measured: Option<Measurements>,
    /// How long its answer was awaited. A stopping node refuses at once.
    waited: Duration,
    pub load: LoadNumbers,
    /// How long the controller thread has been waiting for its disk.
    pub disk_wait: Duration,
}

impl Checkup {
    pub async fn of(source: &Source) -> Checkup {
        let asked = Instant::now();
        let measured = source.measure(ANSWER_PATIENCE).await;
        Checkup {
            measured,
            waited: asked.elapsed(),
            load: source.inbox.load(),
            disk_wait: source.disk_wait.waited(),
        }
    }

    /// Returns an error with the reason if the process or its disk does not work.
    pub fn health(&self) -> Result<(), String> {
        let disk_wait = longest_write(self.measured.as_ref(), self.disk_wait);
        let busy_for = self.load.busy_for;
        if disk_wait > DISK_PATIENCE {
            return Err(format!(
                "the disk has not finished a write for {}",
                seconds(disk_wait)
            ));
        }
        if busy_for > CONTROLLER_PATIENCE {
            return Err(busy(busy_for));
        }
        Ok(())
    }

    /// Returns an error with the reason if the node is not healthy, not in the quorum, or not caught up.
    pub fn readiness(&self) -> Result<(), String> {
        self.health()?;
        match &self.measured {
            Some(measured) => readiness(measured),
            None if self.waited < ANSWER_PATIENCE => Err("this node is stopping".to_owned()),
            None => Err(busy(self.load.busy_for.max(self.waited))),
        }
    }
}

/// Returns how long the disk has been busy with one write. `disk_wait` is how long the controller thread has been waiting for
/// it, which it does not do when records are written.
pub fn longest_write(measured: Option<&Measurements>, disk_wait: Duration) -> Duration {
    let busy_ms = measured.and_then(|measured| measured.disk_busy_ms);
    disk_wait.max(Duration::from_millis(busy_ms.unwrap_or_default()))
}

/// Returns an error with the reason if this voter is not in the quorum, or not caught up.
pub fn readiness(measured: &Measurements) -> Result<(), String> {
    let quorum = &measured.quorum;
    if let StandingStatus::Amnesiac { why, .. } = &quorum.standing {
        return Err(format!(
            "this voter does not vote before it has copied what the quorum has: {why}"
        ));
    }
    if quorum.is_replaced {
        return Err(
            "this controller has a new directory id, and the voter with its old one must be replaced by it".to_owned(),
        );
    }
    if quorum.role == "observer" {
        return Err(
            "this controller is no voter. Add it with kafka-metadata-quorum.sh add-controller"
                .to_owned(),
        );
    }
    if !quorum.hears_leader {
        let (role, epoch) = (&quorum.role, quorum.epoch);
        return Err(match quorum.leader_id {
            Some(leader) => {
                format!("leader {leader} of epoch {epoch} does not answer this voter ({role})")
            }
            None => format!("this voter knows no leader in epoch {epoch} ({role})"),
        });
    }
    let end = quorum.log_end_offset;
    let without_majority = measured.majority_ms_ago.map(Duration::from_millis);
    match measured.caught_up_ms_ago.map(Duration::from_millis) {
        Some(Duration::ZERO) if without_majority > Some(MAJORITY_PATIENCE) => Err(format!(
            "this leader cannot commit: no majority of the voters has fetched from it for {}",
            seconds(MAJORITY_PATIENCE)
        )),
        Some(ago) if ago <= LAG_PATIENCE => Ok(()),
        Some(ago) => Err(format!(
            "this voter last had everything that is committed {} ago, and its log ends at offset {end}",
            seconds(ago)
        )),
        None if quorum.leader_id.is_some() && quorum.role == "leader" => Err(format!(
            "this leader has not committed anything in epoch {} yet",
            quorum.epoch
        )),
        None if end == Offset(0) => Err("this voter has not copied anything yet".to_owned()),
        None => Err(format!(
            "this voter is copying what was committed without it, and has the records up to offset {end}"
        )),
    }
}

fn busy(duration: Duration) -> String {
    format!(
        "the controller thread has been busy for {}",
        seconds(duration)
    )
}

fn seconds(duration: Duration) -> String {
    format!("{:.1} s", duration.as_secs_f64())
}
