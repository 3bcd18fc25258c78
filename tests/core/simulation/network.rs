//! The network between the nodes, and between them and their clients: which of them can reach each other, and how
//! long a message takes.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use kraftd::{protocol::NodeId, time::Time};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::simulation::{plan::Plan, voters::bootstrap_server};

type Link = (NodeId, NodeId);

/// How long a packet takes that had to be sent again several times, in microseconds.
const DELAYED_US: Range<u64> = 100_000..5_000_000;

/// A kind of message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Request,
    Answer,
    /// The notice that a connection is closed.
    Close,
}

#[derive(Default)]
pub struct Network {
    /// Links that are cut, each in one direction. `None` cuts all messages, otherwise only one kind is lost.
    cut: BTreeMap<Link, Option<Kind>>,
    /// Links between clients and nodes that are cut.
    clients_cut: BTreeSet<Link>,
    /// Links that hold back messages until this time, and then deliver them in a burst.
    clogged: BTreeMap<Link, Time>,
    /// Links on which a firewall refuses connections until this time.
    rejecting: BTreeMap<Link, Time>,
    /// Where the name of a peer leads at some node. `None` means that the name is unknown there.
    names: BTreeMap<Link, Option<NodeId>>,
    healed: bool,
}

impl Network {
    pub fn heal(&mut self) {
        self.cut.clear();
    }

    /// Ends all faults for good.
    pub fn heal_for_good(&mut self) {
        *self = Network {
            healed: true,
            ..Network::default()
        };
    }

    /// Splits the nodes in two, cuts off one of them, cuts random links or all, or leaves only a ring. What is lost
    /// is all messages, only requests or only responses. Returns whether any link is cut.
    pub fn partition(&mut self, plan: &Plan, rng: &mut ChaCha8Rng) -> bool {
        self.cut.clear();
        let nodes = 1..=plan.nodes;
        let shape = rng.random_range(0..5);
        let lost = [None, None, Some(Kind::Request), Some(Kind::Answer)];
        let lost = lost[rng.random_range(0..lost.len())];
        let side: BTreeSet<i32> = nodes.clone().filter(|_| rng.random_bool(0.5)).collect();
        let alone = rng.random_range(nodes.clone());
        for from in nodes.clone() {
            for to in nodes.clone() {
                let distance = (from - to).rem_euclid(plan.nodes);
                let apart = match shape {
                    0 => side.contains(&from) != side.contains(&to),
                    1 => (from == alone) != (to == alone),
                    2 => rng.random_bool(0.3),
                    3 => from != to,
                    // Three nodes in a ring are all connected, so here two of them are connected only through the
                    // third.
                    _ if plan.nodes == 3 => from != alone && to != alone,
                    _ => distance != 1 && distance != plan.nodes - 1,
                };
                let crosses = plan.one_way_partitions && rng.random_bool(0.5);
                if apart && !crosses {
                    self.cut.insert((NodeId(from), NodeId(to)), lost);
                }
            }
        }
        !self.cut.is_empty()
    }

    /// Cuts one link in one direction, or repairs it.
    pub fn set_cut(&mut self, link: Link, cut: bool) {
        match cut && !self.healed {
            true => self.cut.insert(link, None),
            false => self.cut.remove(&link),
        };
    }

    /// Sets where the name of the second node of `link` leads at the first one: to a node, or nowhere. `None`
    /// corrects it.
    pub fn set_name(&mut self, link: Link, leads: Option<Option<NodeId>>) {
        match leads.filter(|_| !self.healed) {
            Some(leads) => self.names.insert(link, leads),
            None => self.names.remove(&link),
        };
    }

    /// Returns the node that `from` reaches under the name of `to`.
    pub fn resolve(&self, (from, to): Link) -> Option<NodeId> {
        let named = self.names.get(&(from, to)).copied();
        named.unwrap_or(Some(bootstrap_server(to).unwrap_or(to)))
    }

    pub fn reject(&mut self, link: Link, until: Time) {
        self.rejecting.insert(link, until);
    }

    /// Whether the link is cut by a firewall that refuses connections.
    pub fn rejects(&self, link: Link, now: Time) -> bool {
        self.cut.contains_key(&link) && self.rejecting.get(&link) > Some(&now)
    }

    pub fn clog(&mut self, link: Link, until: Time) {
        if !self.healed {
            self.clogged.insert(link, until);
        }
    }

    /// Cuts random links between clients and nodes, and repairs all others. Returns whether any is cut.
    pub fn cut_clients(
        &mut self,
        clients: &[NodeId],
        nodes: &[NodeId],
        rng: &mut ChaCha8Rng,
    ) -> bool {
        self.clients_cut.clear();
        for (client, node) in clients
            .iter()
            .flat_map(|c| nodes.iter().map(move |n| (*c, *n)))
        {
            if rng.random_bool(0.4) {
                self.clients_cut.extend([(client, node), (node, client)]);
            }
        }
        !self.clients_cut.is_empty()
    }

    /// Whether a client and a node reach each other.
    pub fn connects(&self, client: NodeId, node: NodeId) -> bool {
        let mut both_ways = [(client, node), (node, client)].into_iter();
        !both_ways.any(|link| self.clients_cut.contains(&link))
    }

    /// Returns how long a message takes in microseconds, or `None` if it never arrives.
    pub fn delay_us(
        &self,
        now: Time,
        (from, to): Link,
        kind: Kind,
        plan: &Plan,
        rng: &mut ChaCha8Rng,
    ) -> Option<u64> {
        let lost = plan.lose_one_in.is_some_and(|n| rng.random_ratio(1, n)) && !self.healed;
        let cut = self
            .cut
            .get(&(from, to))
            .is_some_and(|lost| lost.is_none_or(|lost| lost == kind));
        let cut = cut || self.clients_cut.contains(&(from, to));
        if lost || cut {
            return None;
        }
        let max_us = if self.healed {
            1_000
        } else {
            plan.max_delay_us
        };
        let held = self.clogged.get(&(from, to));
        let held_us = held.map_or(0, |until| until.0.saturating_sub(now.0));
        let is_delayed = plan.delay_one_in.is_some_and(|n| rng.random_ratio(1, n)) && !self.healed;
        let delayed_us = if is_delayed {
            rng.random_range(DELAYED_US)
        } else {
            0
        };
        Some(held_us + delayed_us + rng.random_range(50..=max_us.max(51)))
    }

    /// Whether a message arrives twice.
    pub fn repeats(&self, plan: &Plan, rng: &mut ChaCha8Rng) -> bool {
        plan.repeat_one_in.is_some_and(|n| rng.random_ratio(1, n)) && !self.healed
    }
}
