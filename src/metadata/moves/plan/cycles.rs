//! Makes the plan of a small board exact. There, one needless move or one miscount shows, and a full search is cheap.
//!
//! A better plan differs from this one by cycles in a graph, whose edges are the changes of one count or one partition.
//! This finds the cycles of negative cost (Bellman-Ford), and makes their moves.

use std::array;

use super::{board::Board, search::Rule, set::Set};

/// A larger board has so many topics that the quick search finds almost everything.
const MAX_EDGES: usize = 200_000;
/// After this many cycles, only those count that make the board more even.
const MAX_SHORTCUTS: usize = 50;

/// How an edge changes the squares of the counts of topics, the squares of the totals, and the number of moves.
type Cost = [i32; 3];

#[derive(Clone, Copy, PartialEq)]
struct Edge {
    from: Vertex,
    to: Vertex,
    cost: Cost,
}

#[derive(Clone, Copy, PartialEq)]
enum Vertex {
    /// Connects a broker that loses a replica with one that gains one.
    Cluster,
    Broker(usize),
    TopicOn(usize, usize),
}

pub(super) fn cancel_cycles(board: &mut Board, rule: &impl Rule) {
    if board.topics().len() * board.totals.len().pow(2) > MAX_EDGES {
        return;
    }
    let mut edges: Vec<Vec<Edge>> = board
        .topics()
        .map(|topic| edges_of(board, topic, rule))
        .collect();
    for round in 0.. {
        let Some(cycle) = find_cycle(board, &edges, round < MAX_SHORTCUTS) else {
            return;
        };
        match follow(board, &cycle, rule) {
            Ok(topics) => topics
                .into_iter()
                .for_each(|topic| edges[topic] = edges_of(board, topic, rule)),
            Err((topic, blocked)) => edges[topic].retain(|edge| *edge != blocked),
        }
    }
}

fn edges_of(board: &Board, topic: usize, rule: &impl Rule) -> Vec<Edge> {
    // For each broker, where it can give a partition with one move less, with as many, and with one more.
    let mut reach = vec![[(); 3].map(|()| Set::default()); board.totals.len()];
    for partition in board.partitions(topic) {
        let before = board.before.of(partition);
        for from in board.now(partition).iter().copied() {
            let (mut allowed, saved) = (
                rule(board, partition, from),
                usize::from(!before.contains(&from)),
            );
            for home in before.iter().copied() {
                if allowed.contains(home) {
                    allowed.remove(home);
                    reach[from][1 - saved].insert(home);
                }
            }
            reach[from][2 - saved] |= &allowed;
        }
    }
    let (counts, mut edges) = (board.counts(topic), Vec::new());
    for broker in board.members.iter() {
        let (vertex, count) = (Vertex::TopicOn(topic, broker), counts[broker]);
        edges.push(Edge {
            from: Vertex::Broker(broker),
            to: vertex,
            cost: [1 - 2 * count, 0, 0],
        });
        edges.push(Edge {
            from: vertex,
            to: Vertex::Broker(broker),
            cost: [1 + 2 * count, 0, 0],
        });
        for to in board.members.iter() {
            let moves = reach[broker].iter().position(|set| set.contains(to));
            edges.extend(moves.map(|it| Edge {
                from: vertex,
                to: Vertex::TopicOn(topic, to),
                cost: [0, 0, it as i32 - 1],
            }));
        }
    }
    edges
}

fn find_cycle(board: &Board, of_topics: &[Vec<Edge>], minds_moves: bool) -> Option<Vec<Edge>> {
    let brokers = board.totals.len();
    let index = |vertex| match vertex {
        Vertex::Cluster => 0,
        Vertex::Broker(broker) => 1 + broker,
        Vertex::TopicOn(topic, broker) => 1 + (1 + topic) * brokers + broker,
    };
    let of_broker = |broker| {
        let (vertex, total) = (Vertex::Broker(broker), board.totals[broker]);
        [
            Edge {
                from: Vertex::Cluster,
                to: vertex,
                cost: [0, 1 - 2 * total, 0],
            },
            Edge {
                from: vertex,
                to: Vertex::Cluster,
                cost: [0, 1 + 2 * total, 0],
            },
        ]
    };
    let of_totals: Vec<Edge> = board.members.iter().flat_map(of_broker).collect();
    let vertices = index(Vertex::TopicOn(of_topics.len(), 0));
    let (mut distances, mut arrivals): (Vec<Cost>, Vec<Option<Edge>>) =
        (vec![[0; 3]; vertices], vec![None; vertices]);
    loop {
        let mut last = None;
        for edge in of_totals.iter().chain(of_topics.iter().flatten()) {
            let mut distance: Cost =
                array::from_fn(|part| distances[index(edge.from)][part] + edge.cost[part]);
            distance[2] *= i32::from(minds_moves);
            if distance < distances[index(edge.to)] {
                (distances[index(edge.to)], arrivals[index(edge.to)], last) =
                    (distance, Some(*edge), Some(*edge));
            }
        }
        // If the shortest path to a vertex never begins, it runs in a cycle of negative cost.
        let backwards =
            |edge| std::iter::successors(Some(edge), |it: &Edge| arrivals[index(it.from)]);
        if let Some(first) = backwards(last?).nth(vertices) {
            let others = backwards(first).skip(1).take_while(|edge| *edge != first);
            return Some(others.chain([first]).collect());
        }
    }
}

/// Makes the moves of a cycle, and returns their topics. If an earlier move blocks an edge, it makes none and returns
/// that.
fn follow(
    board: &mut Board,
    cycle: &[Edge],
    rule: &impl Rule,
) -> Result<Vec<usize>, (usize, Edge)> {
    let mut done = Vec::new();
    for edge in cycle.iter().rev() {
        let (Vertex::TopicOn(topic, from), Vertex::TopicOn(_, to)) = (edge.from, edge.to) else {
            continue;
        };
        let fits = |partition: &usize| {
            let is_new = |broker| i32::from(!board.before.of(*partition).contains(&broker));
            board.now(*partition).contains(&from)
                && is_new(to) - is_new(from) <= edge.cost[2]
                && rule(board, *partition, from).contains(to)
        };
        let Some(partition) = board.partitions(topic).find(fits) else {
            done.into_iter()
                .rev()
                .for_each(|(partition, from, to)| board.shift(partition, to, from));
            return Err((topic, *edge));
        };
        board.shift(partition, from, to);
        done.push((partition, from, to));
    }
    Ok(done
        .iter()
        .map(|(partition, ..)| board.topic_of(*partition))
        .collect())
}
