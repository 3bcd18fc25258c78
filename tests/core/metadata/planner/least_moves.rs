//! The best plan for a small cluster, by an exact minimum-cost flow. It shares no code with the planner.

use std::collections::{BTreeMap, VecDeque};

/// More than all moves cost, and more than all totals cost.
const TOTAL_WEIGHT: i64 = 1 << 12;
const TOPIC_WEIGHT: i64 = 1 << 36;

/// A partition, with brokers numbered from 0.
pub struct Need {
    pub topic: usize,
    pub replicas: Vec<usize>,
    /// The brokers that may have a replica.
    pub allowed: Vec<usize>,
}

/// How good an assignment is. Each figure counts only if those before it are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Score {
    /// The sums of the squares of the counts: for each topic and broker, and for each broker.
    pub squares: (i64, i64),
    pub moves: i64,
}

impl Score {
    pub fn of(needs: &[Need], assigned: &[Vec<usize>]) -> Score {
        let (mut by_topic, mut totals, mut moves) = (BTreeMap::new(), BTreeMap::new(), 0);
        for (need, brokers) in needs.iter().zip(assigned) {
            for broker in brokers {
                *by_topic.entry((need.topic, broker)).or_insert(0) += 1;
                *totals.entry(broker).or_insert(0) += 1;
                moves += i64::from(!need.replicas.contains(broker));
            }
        }
        let square = |count: i64| count * count;
        let squares = (
            by_topic.into_values().map(square).sum(),
            totals.into_values().map(square).sum(),
        );
        Score { squares, moves }
    }
}

/// Returns the number of racks of some brokers, and the most of them in one rack.
pub fn spread(racks: &[Option<usize>], brokers: &[usize]) -> (usize, usize) {
    let mut counts = BTreeMap::new();
    for rack in brokers.iter().filter_map(|broker| racks[*broker]) {
        *counts.entry(rack).or_insert(0) += 1;
    }
    (counts.len(), counts.into_values().max().unwrap_or(1))
}

/// Returns the best spread of those replicas that are in a rack.
pub fn best_spread(racks: &[Option<usize>], brokers: &[usize]) -> (usize, usize) {
    let mut in_turns = Vec::from_iter((0..racks.len()).filter(|it| racks[*it].is_some()));
    in_turns.sort_by_key(|broker| {
        racks[..*broker]
            .iter()
            .filter(|it| **it == racks[*broker])
            .count()
    });
    spread(
        racks,
        &in_turns[..brokers.iter().filter_map(|it| racks[*it]).count()],
    )
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Node {
    Source,
    Partition(usize),
    /// The replicas of a partition that need no rack of their own.
    Spare(usize),
    Rack(usize, Option<usize>),
    TopicOn(usize, usize),
    Broker(usize),
    Sink,
}

/// Returns the best score of all assignments that spread each partition as well as it can be.
pub fn best(needs: &[Need], racks: &[Option<usize>]) -> Score {
    use Node::*;
    let mut network = Network::default();
    let (mut by_topic, mut totals) = (BTreeMap::new(), BTreeMap::new());
    for (index, need) in needs.iter().enumerate() {
        let (factor, (distinct, most)) = (need.replicas.len(), best_spread(racks, &need.replicas));
        network.add(Source, Partition(index), factor, 0);
        network.add(Partition(index), Spare(index), factor - distinct, 0);
        network.add(Spare(index), Rack(index, None), factor, 0);
        for rack in 0..racks.iter().flatten().max().map_or(0, |last| last + 1) {
            network.add(Partition(index), Rack(index, Some(rack)), 1, 0);
            network.add(Spare(index), Rack(index, Some(rack)), most - 1, 0);
        }
        for broker in need.allowed.iter().copied() {
            let on_broker = TopicOn(need.topic, broker);
            network.add(
                Rack(index, racks[broker]),
                on_broker,
                1,
                i64::from(!need.replicas.contains(&broker)),
            );
            // The first n odd numbers add up to the square of n.
            let odd = by_topic
                .entry((need.topic, broker))
                .and_modify(|it| *it += 2)
                .or_insert(1);
            network.add(on_broker, Broker(broker), 1, *odd * TOPIC_WEIGHT);
            let odd = totals.entry(broker).and_modify(|it| *it += 2).or_insert(1);
            network.add(Broker(broker), Sink, 1, *odd * TOTAL_WEIGHT);
        }
    }
    let replicas = needs.iter().flat_map(|need| &need.replicas);
    let cost: i64 = replicas.map(|_| network.send_one()).sum();
    Score {
        squares: (cost / TOPIC_WEIGHT, cost % TOPIC_WEIGHT / TOTAL_WEIGHT),
        moves: cost % TOTAL_WEIGHT,
    }
}

#[derive(Default)]
struct Network {
    numbers: BTreeMap<Node, usize>,
    leaving: Vec<Vec<usize>>,
    /// The head, the free capacity and the cost of each edge. Its reverse is beside it.
    edges: Vec<(usize, usize, i64)>,
}

impl Network {
    fn number(&mut self, node: Node) -> usize {
        let next = self.numbers.len();
        self.leaving.resize(next + 1, Vec::new());
        *self.numbers.entry(node).or_insert(next)
    }

    fn add(&mut self, from: Node, to: Node, capacity: usize, cost: i64) {
        let (from, to) = (self.number(from), self.number(to));
        for (tail, edge) in [(from, (to, capacity, cost)), (to, (from, 0, -cost))] {
            self.leaving[tail].push(self.edges.len());
            self.edges.push(edge);
        }
    }

    /// Sends one unit on the cheapest path (Bellman-Ford), and returns its cost.
    fn send_one(&mut self) -> i64 {
        let (source, sink) = (self.number(Node::Source), self.number(Node::Sink));
        let mut best = vec![(i64::MAX, None); self.leaving.len()];
        best[source].0 = 0;
        let mut queue = VecDeque::from([source]);
        while let Some(node) = queue.pop_front() {
            for edge in self.leaving[node].iter().copied() {
                let (to, capacity, cost) = self.edges[edge];
                if capacity > 0 && best[node].0 + cost < best[to].0 {
                    best[to] = (best[node].0 + cost, Some(edge));
                    queue.push_back(to);
                }
            }
        }
        let mut node = sink;
        while let Some(edge) = best[node].1 {
            self.edges[edge].1 -= 1;
            self.edges[edge ^ 1].1 += 1;
            node = self.edges[edge ^ 1].0;
        }
        assert_eq!(node, source, "the present assignment is a solution");
        best[sink].0
    }
}
