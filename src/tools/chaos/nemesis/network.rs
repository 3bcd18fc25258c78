//! Faults of the network between the hosts.

use std::time::Duration;

use kraftd_base::words::listed;
use kraftd_protocol::NodeId;

use super::Nemesis;
use crate::chaos::{
    aim,
    error::Result,
    fault::{Action, Fault},
    metadata::requests,
    network::{CLIENTS, Trouble},
};

impl Nemesis<'_> {
    /// Returns what a fault does to the network of a node.
    fn trouble(&self, fault: &Fault, id: NodeId) -> Option<Trouble> {
        let others =
            |ids: Vec<NodeId>| -> Vec<NodeId> { ids.into_iter().filter(|it| *it != id).collect() };
        let (controllers, brokers) = (
            others(self.cluster.controllers()),
            others(self.cluster.brokers()),
        );
        let all = [&controllers[..], &brokers].concat();
        let mut choices = vec![
            controllers.iter().take(1).copied().collect(),
            controllers.clone(),
        ];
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
            Action::Throttle => Some(Trouble::Throttled),
            Action::WrongMtu => Some(Trouble::WrongMtu),
            Action::BlockListener => Some(Trouble::ListenerBlocked),
            Action::CutClients | Action::LateClients => Some(Trouble::CutOff(vec![CLIENTS])),
            Action::Reset => Some(Trouble::Reset),
            Action::Reject => Some(Trouble::Rejecting(controllers)),
            Action::DelayPackets => Some(Trouble::Delayed(Duration::from_millis(
                50 + fault.dice % 151,
            ))),
            Action::Vanish => Some(Trouble::CutOff([all, vec![CLIENTS]].concat())),
            _ => None,
        }
    }

    /// Begins or ends the fault of one node.
    pub(super) fn set_trouble(&self, id: NodeId, fault: &Fault, is_on: bool) -> Result<()> {
        match self.cluster.network.as_ref().zip(self.trouble(fault, id)) {
            Some((network, trouble)) if is_on => network.begin(id, &trouble),
            Some((network, trouble)) => network.end(id, &trouble),
            None => Ok(()),
        }
    }

    /// Begins a fault that only large messages feel, and sends the quorum one. The workload's own writes are small.
    pub(super) fn trouble_large_write(&self, nodes: &[NodeId], fault: &Fault) -> Result<()> {
        let shared = self.cluster.shared;
        let active = shared.finder.find();
        for id in nodes {
            self.set_trouble(*id, fault, true)?;
        }
        if let Some(mut active) = active {
            let (request, version) = requests::large_write(shared.history.now_us());
            let _may_time_out = active.client.exchange(&request, version);
        }
        Ok(())
    }

    /// Restarts a broker gracefully. Only its new process has the fault.
    pub(super) fn restart_with_trouble(&mut self, id: NodeId, fault: &Fault) -> Result<()> {
        self.cluster.node(id).stop()?;
        self.set_trouble(id, fault, true)?;
        self.cluster.node(id).start()
    }

    /// Returns what the dice and this machine have decided.
    pub(super) fn trouble_detail(&self, id: NodeId, fault: &Fault) -> Option<String> {
        match (self.trouble(fault, id)?, fault.kind.action) {
            (Trouble::Lossy(percent), _) => Some(format!("{percent} %")),
            (Trouble::Delayed(delay), _) => Some(format!("{} ms", delay.as_millis())),
            (Trouble::Slow, _) if !self.cluster.shared.options.sandbox.has_netem => {
                Some("only less bandwidth, because the kernel lacks netem".to_owned())
            }
            (
                Trouble::CutOff(peers) | Trouble::Deaf(peers) | Trouble::Mute(peers),
                Action::CutLink | Action::Deafen | Action::Mute,
            ) => Some(format!("towards {}", listed(peers))),
            _ => None,
        }
    }
}
