//! Begins and ends faults, and keeps those apart that must not overlap. Each module injects one kind.

mod clients;
mod disks;
mod network;
mod operations;
mod processes;

use std::{
    collections::BTreeSet,
    mem,
    time::{Duration, Instant},
};

use kraftd_protocol::NodeId;

pub(super) use self::clients::Reach;
use self::{disks::Damage, operations::Assignments};
use super::{
    aim::{self, Aim},
    cluster::{Cluster, TIMEOUT},
    error::{ChaosError, Result, wait_for},
    fault::{Action, Fault, Kind, Means, Target},
    history::{Event, Injected},
    link::Order,
    messages::PARTITIONS,
};

/// How long kraftd may take to serve again after the faults have ended.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(30);
/// Enough for the host to restart the user's service.
const RESTART_TIMEOUT: Duration = Duration::from_secs(2);

pub(crate) struct Nemesis<'a> {
    pub cluster: Cluster<'a>,
    /// Whether it refuses to destroy the only copy of a partition.
    pub spares_only_copies: bool,
    pub reach: Option<Reach<'a>>,
    active: Vec<ActiveFault>,
    /// Where the replicas were before the present drain.
    drained: Assignments,
    /// The controller that has lost data last, until it has recovered.
    damaged: Option<(NodeId, Damage)>,
}

/// A fault that has begun.
struct ActiveFault {
    injected: Injected,
    fault: Fault,
    due: Instant,
}

impl<'a> Nemesis<'a> {
    pub(super) fn new(cluster: Cluster<'a>) -> Nemesis<'a> {
        Nemesis {
            cluster,
            spares_only_copies: true,
            reach: None,
            active: Vec::new(),
            drained: Vec::new(),
            damaged: None,
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.active.is_empty()
    }

    /// Begins a fault, and returns a description of it. After [`ChaosError::Impossible`], nothing has changed.
    pub(super) fn begin(&mut self, fault: &Fault) -> Result<String> {
        let (kind, shared) = (fault.kind, self.cluster.shared);
        if let Some(obstacle) = shared.options.obstacle(kind) {
            return Err(ChaosError::Impossible(format!(
                "such faults are left out, because {obstacle}"
            )));
        }
        self.check_overlap(fault)?;
        let alike = self
            .active
            .iter()
            .filter(|it| layer(it.fault.kind) == layer(kind));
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
        description.extend(
            nodes
                .first()
                .and_then(|id| self.detail(*id, fault))
                .map(|it| format!(", {it}")),
        );
        let start_us = shared.history.now_us();
        match kind.means() {
            // Only the attempt shows whether this is possible.
            Means::Groups => description = self.reach()?.evictor.evict(fault.subject.as_deref())?,
            Means::Service if !self.await_service(true, RESTART_TIMEOUT)? => {
                return Err(ChaosError::Impossible(
                    "your service is not running".to_owned(),
                ));
            }
            _ => {}
        }
        let told = format!("{kind}: {description}");
        let injected = Injected {
            fault: kind,
            nodes,
            description,
            start_us,
            end_us: start_us,
        };
        shared.history.tell(&told);
        shared.history.push(Event::Begin(injected.clone()));
        let begun = self.hit(&injected.nodes, fault);
        let lasts = if kind.action.is_instant() {
            Duration::ZERO
        } else {
            fault.lasts
        };
        self.active.push(ActiveFault {
            injected,
            fault: fault.clone(),
            due: Instant::now() + lasts,
        });
        begun.map(|()| told)
    }

    fn detail(&mut self, id: NodeId, fault: &Fault) -> Option<String> {
        match fault.kind.action {
            Action::Delay => Some(format!("{} ms", clients::delay(fault).as_millis())),
            Action::Switch if self.cluster.node(id).is_java => Some("to kraftd".to_owned()),
            Action::Switch => Some("to Java".to_owned()),
            _ => self.trouble_detail(id, fault),
        }
    }

    /// Returns the active controller, after the observer has read its log: the user's program may just have created a
    /// partition. During another fault, there may be none.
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
            let other = other.fault.kind;
            match action {
                Action::Switch => false,
                _ if needs_cluster_to_end(fault.kind) || needs_cluster_to_end(other) => true,
                _ if fault.kind.target == Target::Service => other.target == Target::Service,
                Action::Restart | Action::Outvote | Action::LateClients => true,
                _ if action.damages() && fault.kind.target.is_broker() => true,
                // Too little would arrive through a bad network to fill the rest of the disk.
                Action::FillDisk => other.means() == Means::Network && other.target.is_controller(),
                _ => action.damages() && other.action.damages(),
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

    fn hit(&mut self, nodes: &[NodeId], fault: &Fault) -> Result<()> {
        match (fault.kind.means(), fault.kind.action) {
            (Means::Process, action) => self.hit_processes(nodes, action),
            (Means::Network, Action::LateClients) => self.restart_with_trouble(nodes[0], fault),
            (Means::Network, Action::Throttle | Action::WrongMtu) => {
                self.trouble_large_write(nodes, fault)
            }
            (Means::Network, _) => nodes
                .iter()
                .try_for_each(|id| self.set_trouble(*id, fault, true)),
            (Means::Relay, _) => nodes.iter().try_for_each(|id| self.hinder(*id, fault)),
            (Means::Disk, _) => self.hit_disk(nodes[0], fault),
            (Means::Operation, Action::Drain) => self.drain(nodes[0]),
            (Means::Operation, Action::Remove) => self.remove_voter(nodes[0]),
            (Means::Operation, _) => self.cluster.switch(nodes[0]),
            (Means::Service, action) => self.hit_service(action),
            (Means::Groups, _) => Ok(()),
        }
    }

    /// Ends the faults whose time is over, and fails if a node has exited by itself. The newest comes first: the end of
    /// a drain may need a controller that is being switched.
    pub(crate) fn end_due(&mut self) -> Result<()> {
        while let Some(index) = self.active.iter().rposition(|it| it.due <= Instant::now()) {
            let fault = self.active.remove(index);
            self.end(fault)?;
        }
        self.cluster.check()
    }

    /// Ends all faults, even if ending one of them fails.
    pub(crate) fn end_all(&mut self) -> Result<()> {
        let ended: Vec<Result<()>> = mem::take(&mut self.active)
            .into_iter()
            .rev()
            .map(|it| self.end(it))
            .collect();
        ended.into_iter().collect()
    }

    fn end(
        &mut self,
        ActiveFault {
            mut injected,
            fault,
            ..
        }: ActiveFault,
    ) -> Result<()> {
        let (history, kind, nodes) = (
            &self.cluster.shared.history,
            fault.kind,
            injected.nodes.clone(),
        );
        injected.end_us = history.now_us();
        history.push(Event::Fault(injected));
        history.tell(&format!("{kind} ends"));
        if kind.target == Target::Service {
            self.reach()?.link.ask(Order::RestoreService)?;
        }
        for id in nodes {
            self.await_recovery(id);
            match (kind.means(), kind.action) {
                (Means::Network, _) => self.set_trouble(id, &fault, false)?,
                (Means::Relay, _) => self.reach()?.relay.end(id),
                (Means::Disk, _) => self.restore_disk(id, kind)?,
                (_, Action::Drain) => self.refill()?,
                (_, Action::Remove) => self.add_voter(id)?,
                _ => self.restore_process(id)?,
            }
        }
        Ok(())
    }

    fn await_recovery(&mut self, id: NodeId) {
        let (shared, node) = (self.cluster.shared, self.cluster.node(id));
        let dead_epoch = shared
            .observer
            .seen()
            .epoch(id)
            .filter(|_| node.child.is_none());
        match node.is_broker {
            true => shared.recoveries.await_broker(id, dead_epoch),
            false => shared.recoveries.await_controller(id),
        }
    }

    /// Waits until all nodes have caught up.
    pub(super) fn settle(&mut self) -> Result<()> {
        self.cluster.wait_for_controllers()?;
        self.cluster.wait_for_brokers()
    }

    /// Waits until the active controller, and then each partition of the workload, has served a request that begins
    /// after now.
    pub(super) fn wait_until_served(&mut self) -> Result<()> {
        let shared = self.cluster.shared;
        let (since_us, first) = (shared.history.now_us(), shared.history.events().len());
        let timeout = if shared.options.controllers.has_java() {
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

/// A node can have one fault of its network, one of its relay, and one of any other kind.
fn layer(kind: Kind) -> Means {
    match kind.means() {
        means @ (Means::Network | Means::Relay) => means,
        _ => Means::Process,
    }
}

fn needs_cluster_to_end(kind: Kind) -> bool {
    matches!(kind.action, Action::Drain | Action::Remove) || kind.target == Target::LastReplica
}
