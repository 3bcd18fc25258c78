//! Faults of disks: full, corrupt and blank ones, and power cuts.

use std::time::Duration;

use kraftd_protocol::NodeId;

use super::Nemesis;
use crate::chaos::{
    cluster::TIMEOUT,
    disk,
    error::{Result, wait_for},
    fault::{Action, Fault, Kind, Target},
    metadata::workload::flood,
};

/// How long kraftd may take to start with a corrupt disk, or to refuse it.
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// What kraftd logs when it starts with a damaged disk, and when it has recovered.
const LOSS: &str = "takes no part in elections";
const RECOVERED: &str = "this voter votes again";

/// A damaged controller may be restarted before it recovers, so its whole log from the damage on counts.
pub(super) struct Damage {
    log_start: u64,
    /// Nothing is left of its data. Otherwise the damage may not matter.
    is_blank: bool,
}

impl Nemesis<'_> {
    pub(super) fn hit_disk(&mut self, id: NodeId, fault: &Fault) -> Result<()> {
        match fault.kind.action {
            Action::FillDisk => self.fill_disk(id),
            Action::Outvote => self.outvote(id),
            Action::CutPower => self.cut_power(id, fault.kind.target),
            action => {
                let node = self.cluster.node(id);
                if fault.dice & 1 == 1 {
                    node.stop()?;
                }
                node.kill();
                match action {
                    Action::CorruptDisk => disk::flip_a_bit(&node.disk(), fault.dice),
                    _ => self.cluster.replace_disk(id),
                }
            }
        }
    }

    pub(super) fn restore_disk(&mut self, id: NodeId, kind: Kind) -> Result<()> {
        let node = self.cluster.node(id);
        match kind.action {
            Action::FillDisk => disk::free(&node.disk()).and_then(|()| node.start()),
            Action::CorruptDisk | Action::BlankDisk if !node.is_broker => {
                self.start_damaged(id, kind.action == Action::BlankDisk)
            }
            Action::Outvote => self.start_all(self.cluster.controllers()),
            // The broker that lacks messages returns first.
            _ if kind.target == Target::LastReplica => {
                node.start()?;
                self.cluster.wait_for_start(id)?;
                self.start_all(self.cluster.brokers())
            }
            _ => node.start(),
        }
    }

    fn start_all(&mut self, ids: Vec<NodeId>) -> Result<()> {
        ids.into_iter()
            .try_for_each(|id| self.cluster.node(id).start())
    }

    /// A broker syncs a segment when it rolls it, stops or starts. So all that this process has appended to the last
    /// ones may be lost, unless the topic asks for more syncs.
    fn cut_power(&mut self, id: NodeId, target: Target) -> Result<()> {
        for other in self
            .cluster
            .brokers()
            .into_iter()
            .filter(|it| target == Target::LastReplica && *it != id)
        {
            self.cluster.node(other).stop()?;
        }
        let configs = self.cluster.shared.observer.seen().state.configs.clone();
        let never_flushes = |topic: &str| {
            ["flush.messages", "flush.ms"].map(configs.of_topic(topic)) == [None, None]
        };
        let node = self.cluster.node(id);
        node.kill();
        disk::cut(
            &disk::last_segments(&node.disk(), never_flushes),
            &node.synced,
        )
    }

    /// Fills the disk, and writes to the quorum until the node exits. kraftd must say why it does.
    fn fill_disk(&mut self, id: NodeId) -> Result<()> {
        let (finder, node) = (&self.cluster.shared.finder, self.cluster.node(id));
        disk::fill(&node.disk())?;
        let mut numbers = 0..;
        let status = wait_for(&format!("{node} to notice its full disk"), TIMEOUT, || {
            numbers
                .by_ref()
                .take(10)
                .for_each(|number| flood(finder, number));
            Ok(node.exited())
        })?;
        let is_explained =
            status.code() == Some(1) && node.logged().contains("No space left on device");
        match node.is_java || is_explained {
            true => Ok(()),
            false => Err(node.misbehaved(format!("did not say that its disk is full ({status})"))),
        }
    }

    /// Lets a minority of the voters fall behind. Then all voters are killed, and only these start, beside one with a
    /// blank disk.
    fn outvote(&mut self, active: NodeId) -> Result<()> {
        let all = self.cluster.controllers();
        let followers: Vec<NodeId> = all.iter().copied().filter(|id| *id != active).collect();
        let (lagging, others) = followers.split_at((all.len() - 1) / 2);
        lagging.iter().for_each(|id| self.cluster.node(*id).kill());
        self.wait_until_served()?;
        all.iter().for_each(|id| self.cluster.node(*id).kill());
        self.cluster.replace_disk(others[0])?;
        lagging
            .iter()
            .try_for_each(|id| self.cluster.node(*id).start())?;
        self.start_damaged(others[0], true)
    }

    /// Starts a damaged controller. If it refuses its disk, it gets a new one, as an operator would give it. kraftd
    /// must name the disk.
    fn start_damaged(&mut self, id: NodeId, is_blank: bool) -> Result<()> {
        let node = self.cluster.node(id);
        node.start()?;
        let log_start = node.log_start;
        self.damaged = Some((
            id,
            Damage {
                log_start,
                is_blank,
            },
        ));
        if is_blank {
            return Ok(());
        }
        let refusal = wait_for(&format!("{node} to start"), START_TIMEOUT, || {
            Ok(node
                .exited()
                .map(Some)
                .or_else(|| node.has_started().then_some(None)))
        });
        let status = match refusal {
            Ok(Some(status)) => status,
            // Java's controllers log their start only when they have a leader.
            Err(_) if node.is_java => return Ok(()),
            other => return other.map(drop),
        };
        let is_explained =
            status.code() == Some(1) && node.logged().contains(&*node.disk().to_string_lossy());
        if !node.is_java && !is_explained {
            return Err(node.misbehaved(format!(
                "did not say what is wrong with its disk ({status})"
            )));
        }
        self.cluster.shared.history.tell(&format!(
            "controller {id} cannot start on its disk, so the disk is replaced"
        ));
        self.cluster.replace_disk(id)?;
        self.start_damaged(id, true)
    }

    /// Waits until the controller that has lost data last has copied it again.
    pub(crate) fn wait_until_recovered(&mut self) -> Result<()> {
        let Some((id, damage)) = self.damaged.take() else {
            return Ok(());
        };
        self.cluster.wait_for_controllers()?;
        let node = self.cluster.node(id);
        wait_for(
            &format!("{node} to recover from its damaged disk"),
            TIMEOUT / 2,
            || {
                let log = node.logged_from(damage.log_start);
                let was_harmless = !damage.is_blank && !log.contains(LOSS);
                Ok((node.is_java || was_harmless || log.contains(RECOVERED)).then_some(()))
            },
        )
    }
}
