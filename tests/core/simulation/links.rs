//! Links on which the size of a message matters. They have a length, may share a narrow queue, and may lose packets.
//! A message crosses such a link in parts, as over TCP: a lost packet is sent again after a pause that doubles.

use std::collections::BTreeMap;

use kraftd::{controller::RequestId, protocol::NodeId, raft::Purpose, time::Time};
use rand::RngExt;

use crate::simulation::{
    node::Asker,
    world::{Event, World},
};

const PACKET_BYTES: u64 = 1_400;
/// Linux waits at least this long before it sends a packet again.
const RETRANSMIT_US: u64 = 200_000;
/// A connection puts as many packets into a queue as leave it in this time.
const PART_US: u64 = 20_000;

/// One direction of the link between two nodes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Link {
    pub distance_us: u64,
    /// The index of the queue that all its packets pass.
    pub queue: Option<usize>,
    pub loss_percent: u32,
    /// No full packet arrives, as with a wrong MTU.
    pub loses_large_packets: bool,
    /// No request arrives, because a firewall admits no connection in this direction.
    pub loses_requests: bool,
}

#[derive(Debug)]
struct Queue {
    bytes_per_s: u64,
    /// Small messages pass large ones, as with fq_codel.
    is_fair: bool,
    busy_until: Time,
}

#[derive(Default)]
pub struct Links {
    links: BTreeMap<(NodeId, NodeId), Link>,
    queues: Vec<Queue>,
    /// The newest Fetch of each follower to its leader.
    fetches: BTreeMap<(NodeId, NodeId), RequestId>,
}

/// A message on its way.
pub struct Transfer {
    link: (NodeId, NodeId),
    bytes: u64,
    arrived_bytes: u64,
    arrival: Event,
}

impl Links {
    pub fn between(&mut self, from: NodeId, to: NodeId) -> &mut Link {
        self.links.entry((from, to)).or_default()
    }

    /// Returns the index of a new queue.
    pub fn add_queue(&mut self, bytes_per_s: u64, is_fair: bool) -> usize {
        self.queues.push(Queue {
            bytes_per_s,
            is_fair,
            busy_until: Time(0),
        });
        self.queues.len() - 1
    }

    pub fn on_sent(&mut self, asker: Asker, to: NodeId) {
        if replicates(asker) {
            self.fetches.insert((asker.node, to), asker.id);
        }
    }
}

fn replicates(asker: Asker) -> bool {
    matches!(asker.id, RequestId::Raft(id) if id.purpose == Purpose::Replicate)
}

impl World {
    /// Lets a request or response arrive after `us`, and after the time that its link needs for it.
    pub fn carry(&mut self, link: (NodeId, NodeId), bytes: usize, us: u64, arrival: Event) {
        let way = self.links.links.get(&link).copied().unwrap_or_default();
        let (bytes, us) = (bytes as u64, us + way.distance_us);
        if way.loss_percent == 100
            || way.loses_large_packets && bytes > PACKET_BYTES
            || way.loses_requests && matches!(arrival, Event::Request { .. })
        {
            return;
        }
        if way.queue.is_none() && way.loss_percent == 0 {
            return self.after(us, arrival);
        }
        let transfer = Transfer {
            link,
            bytes,
            arrived_bytes: 0,
            arrival,
        };
        self.send_part(Box::new(transfer), us);
    }

    fn send_part(&mut self, mut transfer: Box<Transfer>, mut us: u64) {
        let way = self.links.links[&transfer.link];
        let mut bytes = (transfer.bytes - transfer.arrived_bytes).min(PACKET_BYTES);
        if let Some(queue) = way.queue.map(|at| &mut self.links.queues[at])
            && !(queue.is_fair && transfer.bytes < PACKET_BYTES)
        {
            if way.loss_percent == 0 {
                let left = transfer.bytes - transfer.arrived_bytes;
                bytes = (queue.bytes_per_s * PART_US / 1_000_000).clamp(bytes, left);
            }
            let start = queue.busy_until.max(self.now);
            queue.busy_until = Time(start.0 + bytes * 1_000_000 / queue.bytes_per_s);
            us += queue.busy_until.0 - self.now.0;
        }
        let losses = (0..10).take_while(|_| self.rng.random_ratio(way.loss_percent, 100));
        us += losses.map(|before| RETRANSMIT_US << before).sum::<u64>();
        transfer.arrived_bytes += bytes;
        self.after(us, Event::Part(transfer));
    }

    pub fn on_part(&mut self, transfer: Box<Transfer>) {
        if transfer.arrived_bytes == transfer.bytes {
            return self.handle(transfer.arrival);
        }
        match transfer.arrival {
            Event::Answer { to, from, .. } if self.has_given_up(to, from) => {}
            _ => self.send_part(transfer, 0),
        }
    }

    /// Whether the connection of a request is closed, because it has timed out or a newer Fetch has replaced it.
    fn has_given_up(&self, asker: Asker, peer: NodeId) -> bool {
        let Some(node) = self.nodes.get(&asker.node) else {
            return !self.clients[&asker.node].awaits(asker.id);
        };
        let is_pending = node.life == asker.life && node.pending.contains_key(&asker.id);
        let is_newest = self.links.fetches.get(&(asker.node, peer)) == Some(&asker.id);
        replicates(asker) && !(is_pending && is_newest)
    }
}
