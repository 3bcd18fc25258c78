//! Evens out a board: first each topic, and then the totals, without making a topic less even.

use super::{
    board::Board,
    cycles::cancel_cycles,
    search::{Rule, Search},
    set::Set,
};

pub(super) fn even_out(board: &mut Board, rule: &impl Rule) {
    even_quickly(board, rule);
    cancel_cycles(board, rule);
}

/// Evens out a board with few moves, but not always the fewest.
pub(super) fn even_quickly(board: &mut Board, rule: &impl Rule) {
    even_roughly(board, rule);
    // Each step can allow more of the other. They go on until a second plan would find nothing.
    while shorten_all(board, rule) {
        even_totals(board, rule);
    }
}

/// Evens out a board, and keeps moves that turn out to be needless.
pub(super) fn even_roughly(board: &mut Board, rule: &impl Rule) {
    for topic in board.topics() {
        let counts = (board.partitions(topic).len() > 1).then(|| board.counts(topic));
        if let Some(counts) = counts.filter(|it| !board.are_even(it)) {
            Search::new(board, topic..topic + 1, counts).run(rule);
        }
    }
    even_totals(board, rule);
}

/// Gives partitions to brokers that have less of their topic, and less in all.
fn even_totals(board: &mut Board, rule: &impl Rule) {
    let any = |board: &Board, topic, from| board.summary(topic).below(from);
    // These moves cost nothing, because they can replace earlier ones: see `shorten`.
    let free = |board: &Board, topic, from| {
        if !board.is_touched(topic) {
            return Set::default();
        }
        let (summary, mut takers) = (board.summary(topic), any(board, topic, from));
        if !summary.gained.contains(from) {
            takers &= &summary.lost;
        }
        takers
    };
    let mut search = Search::new(board, board.topics(), board.totals.clone());
    search.run_with(&free, rule);
    search.run_with(&any, rule);
}

fn shorten_all(board: &mut Board, rule: &impl Rule) -> bool {
    let topics = board.topics();
    topics
        .filter(|topic| board.is_touched(*topic) && shorten(board, *topic, rule))
        .count()
        > 0
}

/// Tries to reach the same counts of a topic with fewer moves. Returns whether it did.
fn shorten(board: &mut Board, topic: usize, rule: &impl Rule) -> bool {
    let (gains, cost) = (board.gains(topic), board.cost(topic));
    if cost as i32 == gains.iter().filter(|gain| **gain > 0).sum::<i32>() {
        return false;
    }
    let takers: Set = (0..gains.len()).filter(|it| gains[*it] > 0).collect();
    // Only brokers that must lose partitions give their own, and only those that must gain some take new ones.
    let direct = |board: &Board, partition, from| {
        let before = board.before.of(partition);
        if before.contains(&from) && gains[from] >= 0 {
            return Set::default();
        }
        let mut allowed = takers.clone();
        before.iter().for_each(|broker| allowed.insert(*broker));
        allowed &= &rule(board, partition, from);
        allowed
    };
    let longer = board.lists(topic).to_vec();
    board.set_lists(topic, None);
    let surplus = gains.iter().map(|gain| -gain).collect();
    let mut search = Search::new(board, topic..topic + 1, surplus);
    search.run(&direct);
    search.run(rule);
    let is_shorter = search.loads.iter().all(|load| *load == 0) && board.cost(topic) < cost;
    if !is_shorter {
        board.set_lists(topic, Some(&longer));
    }
    is_shorter
}
