//! Injects faults into the nodes, and ends them.

use std::{
    collections::BTreeSet,
    mem,
    time::{Duration, Instant},
};

use rustix::process::Signal;

use super::{
    aim::{self, Aim},
    cluster::{Cluster, TIMEOUT},
    disk,
    error::{ChaosError, Result, wait_for},
    fault::{Action, Fault},
    history::{Event, Injected},
    messages::PARTITIONS,
    metadata::workload::flood,
    network::{CLIENTS, Trouble},
};
use crate::{protocol::NodeId, words::listed};

/// How long kraftd may take to serve again after the faults have ended.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long kraftd may take to start with a corrupt disk, or to refuse it.
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// What kraftd logs when it starts with a damaged disk, and when it has recovered.
const LOSS: &str = "takes no part in elections";
const RECOVERED: &str = "this voter votes again";

pub struct Nemesis<'a> {
    pub cluster: Cluster<'a>,
    /// Whether it refuses to destroy the only copy of a partition.
    pub spares_only_copies: bool,
    active: Vec<ActiveFault>,
    /// The controller that has lost data last, until it has recovered.
    damaged: Option<(NodeId, Damage)>,
}

/// A fault that has begun.
struct ActiveFault {
    injected: Injected,
    trouble: Option<Trouble>,
    due: Instant,
}

/// A damaged controller may be restarted before it recovers, so its whole log from the damage on counts.
struct Damage {
    log_start: u64,
    /// Nothing is left of its data. Otherwise the damage may not matter.
    is_blank: bool,
}

impl<'a> Nemesis<'a> {
    pub fn new(cluster: Cluster<'a>) -> Nemesis<'a> {
        Nemesis {
            cluster,
            spares_only_copies: true,
            active: Vec::new(),
            damaged: None,
        }
    }

    pub fn is_idle(&self) -> bool {
        self.active.is_empty()
    }

    /// Begins a fault, and returns a description of it. After [`ChaosError::Impossible`], nothing has changed.
    pub fn begin(&mut self, fault: &Fault) -> Result<String> {
        let (kind, shared) = (fault.kind, self.cluster.shared);
        if let Some(obstacle) = shared.options.obstacle(kind) {
            return Err(ChaosError::Impossible(format!(
                "such faults are left out, because {obstacle}"
            )));
        }
        self.check_overlap(fault)?;
        // A node can have one fault of its network, and one of its process or disk.
        let alike = self
            .active
            .iter()
            .filter(|it| it.trouble.is_some() == kind.action.is_of_network());
        let taken: BTreeSet<NodeId> = alike.flat_map(|it| it.injected.nodes.clone()).collect();
        if kind.action == Action::FillDisk
            && self
                .cluster
                .controllers()
                .iter()
                .filter(|id| taken.contains(id))
                .count()
                > 1
        {
            return Err(ChaosError::Impossible(
                "too few controllers run to write anything".to_owned(),
            ));
        }
        let active = self.find_active()?;
        let aim = aim::choose(&self.cluster, fault, &taken, active)?;
        if self.spares_only_copies && kind.action.damages() && kind.target.is_broker() {
            aim.check_other_copies(&shared.observer.seen())?;
        }
        let Aim {
            nodes,
            mut description,
        } = aim;
        let trouble = self.trouble(fault, nodes[0]);
        match (&trouble, kind.action) {
            (Some(Trouble::Lossy(percent)), _) => description += &format!(", {percent} %"),
            (
                Some(Trouble::CutOff(peers) | Trouble::Deaf(peers) | Trouble::Mute(peers)),
                Action::CutLink | Action::Deafen | Action::Mute,
            ) => {
                description += &format!(", towards {}", listed(peers));
            }
            _ => {}
        }
        let told = format!("{kind}: {description}");
        shared.history.tell(&told);
        let start_us = shared.history.now_us();
        if kind.action == Action::Stop {
            // Several nodes stop at the same time.
            nodes
                .iter()
                .for_each(|id| self.cluster.node(*id).ask_to_stop());
        }
        let begun = nodes.iter().try_for_each(|id| self.hit(*id, fault));
        let injected = Injected {
            fault: kind,
            nodes,
            description,
            start_us,
            end_us: start_us,
        };
        self.active.push(ActiveFault {
            injected,
            trouble,
            // A rolling restart is over by now.
            due: Instant::now()
                + if kind.action == Action::Restart {
                    Duration::ZERO
                } else {
                    fault.lasts
                },
        });
        begun.map(|()| told)
    }

    /// Returns the active controller, after the observer has read its log: the user's program may just have created a partition.
    /// During another fault, there may be none.
    fn find_active(&mut self) -> Result<Option<NodeId>> {
        if self.is_idle() {
            return Ok(Some(self.cluster.wait_for_active()?.id()));
        }
        let shared = self.cluster.shared;
        let found = shared.finder.find();
        Ok(found.and_then(|mut it| {
            shared
                .observer
                .catch_up(&mut it, &shared.history)
                .then_some(it.id())
        }))
    }

    /// Refuses a fault that would wait for the end of another one, or destroy a second copy.
    fn check_overlap(&mut self, fault: &Fault) -> Result<()> {
        let action = fault.kind.action;
        let excludes = |other: &&ActiveFault| {
            let other_action = other.injected.fault.action;
            match action {
                Action::Restart | Action::Outvote => true,
                Action::BlankDisk if fault.kind.target.is_broker() => true,
                // Too little would arrive through a bad network to fill the rest of the disk.
                Action::FillDisk => {
                    other.trouble.is_some() && !other.injected.fault.target.is_broker()
                }
                _ => action.damages() && other_action.damages(),
            }
        };
        if let Some(other) = self.active.iter().find(excludes) {
            return Err(ChaosError::Impossible(format!(
                "{} has not ended yet. Wait, or run `kraftd chaos heal`",
                other.injected.fault
            )));
        }
        if self.is_idle() && action.damages() {
            self.wait_until_recovered()?;
        } else if action.damages() && self.damaged.is_some() {
            return Err(ChaosError::Impossible(
                "the last damaged disk may not have recovered yet".to_owned(),
            ));
        }
        if action.damages() && fault.kind.target.is_broker() {
            self.cluster.wait_for_brokers()?;
        }
        Ok(())
    }

    fn hit(&mut self, id: NodeId, fault: &Fault) -> Result<()> {
        if let (Some(trouble), Some(network)) = (self.trouble(fault, id), &self.cluster.network) {
            return network.begin(id, &trouble);
        }
        let node = self.cluster.node(id);
        match fault.kind.action {
            Action::Pause => node.signal(Signal::STOP),
            Action::Stop => node.stop()?,
            Action::Restart => {
                node.stop()?;
                node.start()?;
                self.settle()?;
            }
            Action::FillDisk => self.fill_disk(id)?,
            Action::Outvote => self.outvote(id)?,
            action => {
                if action.damages() && fault.dice & 1 == 1 {
                    node.stop()?;
                }
                node.kill();
                match action {
                    Action::CorruptDisk => disk::flip_a_bit(&node.disk(), fault.dice)?,
                    Action::BlankDisk => self.cluster.replace_disk(id)?,
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Returns what a fault does to the network of a node.
    fn trouble(&self, fault: &Fault, id: NodeId) -> Option<Trouble> {
        let others =
            |ids: Vec<NodeId>| -> Vec<NodeId> { ids.into_iter().filter(|it| *it != id).collect() };
        let (controllers, brokers) = (
            others(self.cluster.controllers()),
            others(self.cluster.brokers()),
        );
        let all = [&controllers[..], &brokers].concat();
        let mut choices = vec![controllers.iter().take(1).copied().collect(), controllers];
        choices.extend(fault.kind.target.is_broker().then_some(brokers));
        choices.retain(|it| !it.is_empty());
        let some = aim::pick(&choices, fault.dice >> 8).unwrap_or(&all).clone();
        match fault.kind.action {
            Action::Isolate => Some(Trouble::CutOff(all)),
            Action::CutLink => Some(Trouble::CutOff(some)),
            Action::Deafen => Some(Trouble::Deaf(some)),
            Action::Mute => Some(Trouble::Mute(some)),
            Action::LosePackets => Some(Trouble::Lossy(5 + fault.dice % 30)),
            Action::Slow => Some(Trouble::Slow),
            Action::BlockListener => Some(Trouble::ListenerBlocked),
            Action::CutClients => Some(Trouble::CutOff(vec![CLIENTS])),
            _ => None,
        }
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

    /// Lets a minority of the voters fall behind. Then all voters are killed, and only these start, beside one with a blank disk.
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

    /// Ends the faults whose time is over, and fails if a node has exited by itself.
    pub fn end_due(&mut self) -> Result<()> {
        while let Some(index) = self.active.iter().position(|it| it.due <= Instant::now()) {
            let fault = self.active.remove(index);
            self.end(fault)?;
        }
        self.cluster.check()
    }

    /// Ends all faults, even if ending one of them fails.
    pub fn end_all(&mut self) -> Result<()> {
        let ended: Vec<Result<()>> = mem::take(&mut self.active)
            .into_iter()
            .map(|it| self.end(it))
            .collect();
        ended.into_iter().collect()
    }

    fn end(
        &mut self,
        ActiveFault {
            mut injected,
            trouble,
            ..
        }: ActiveFault,
    ) -> Result<()> {
        let (history, kind) = (&self.cluster.shared.history, injected.fault);
        let nodes = match kind.action {
            Action::Outvote => self.cluster.controllers(),
            _ => injected.nodes.clone(),
        };
        injected.end_us = history.now_us();
        history.push(Event::Fault(injected));
        history.tell(&format!("{kind} ends"));
        for id in nodes {
            if let (Some(trouble), Some(network)) = (&trouble, &self.cluster.network) {
                network.end(id, trouble)?;
                continue;
            }
            let node = self.cluster.node(id);
            match kind.action {
                Action::Pause => node.signal(Signal::CONT),
                Action::FillDisk => disk::free(&node.disk()).and_then(|()| node.start())?,
                Action::CorruptDisk | Action::BlankDisk if !node.is_broker => {
                    self.start_damaged(id, kind.action == Action::BlankDisk)?
                }
                _ => node.start()?,
            }
        }
        Ok(())
    }

    /// Starts a damaged controller. If it refuses its disk, it gets a new one, as an operator would give it. kraftd must name the disk.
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
            "controller {id} refuses its disk, and gets a blank one"
        ));
        self.cluster.replace_disk(id)?;
        self.start_damaged(id, true)
    }

    /// Waits until the controller that has lost data last has copied it again.
    pub fn wait_until_recovered(&mut self) -> Result<()> {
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

    /// Waits until all nodes have caught up.
    pub fn settle(&mut self) -> Result<()> {
        self.cluster.wait_for_controllers()?;
        self.cluster.wait_for_brokers()
    }

    /// Waits until the active controller, and then each partition of the workload, has served a request that begins after now.
    pub fn wait_until_served(&mut self) -> Result<()> {
        let shared = self.cluster.shared;
        let (since_us, first) = (shared.history.now_us(), shared.history.events().len());
        let timeout = if shared.options.has_java_controllers {
            TIMEOUT
        } else {
            SERVICE_TIMEOUT
        };
        wait_for("the controllers to serve a request", timeout, || {
            self.cluster.check()?;
            let is_served = |it: &Event| matches!(it, Event::Metadata(it) if it.call.is_served() && it.call.start_us > since_us);
            Ok(shared.history.events()[first..]
                .iter()
                .any(is_served)
                .then_some(()))
        })?;
        self.cluster
            .wait_for("all partitions to acknowledge a message", || {
                let partition = |it: &Event| match it {
                    Event::Send(it) if it.call.error.is_none() && it.call.start_us > since_us => {
                        Some(it.partition)
                    }
                    _ => None,
                };
                let served: BTreeSet<usize> = shared.history.events()[first..]
                    .iter()
                    .filter_map(partition)
                    .collect();
                (served.len() == PARTITIONS).then_some(())
            })
    }
}
