//! Plans by the numbers of replicas and of preferred leaders.

use std::{cmp::Reverse, collections::BTreeMap};

use super::{
    Goal, UnmovableReason,
    board::{Board, List, Lists},
    cluster::{Cluster, Freedom, Hindered},
    cycles::cancel_cycles,
    even::{even_out, even_quickly, even_roughly},
    set::Set,
};

/// Returns the new replicas of all partitions.
pub(super) fn replicas(cluster: &Cluster, hindered: &mut Hindered) -> Lists {
    let placed = place_all(cluster, hindered);
    let even = match cluster.goal.is_rebalance() {
        true => even_all(cluster, &placed),
        false => even_new(cluster, placed),
    };
    match cluster.constraints.usage {
        Some(_) => within_space(cluster, &even, hindered),
        None => even,
    }
}

/// Makes the changes that the partitions need. A broker's load is its count in the topic, and then its total.
fn place_all(cluster: &Cluster, hindered: &mut Hindered) -> Lists {
    let (old, mut placed) = (&cluster.replicas, Lists::default());
    let (mut totals, mut counts) = (old.totals(cluster.ids.len()), vec![0; cluster.ids.len()]);
    for partitions in old.topics() {
        partitions
            .clone()
            .flat_map(|it| old.of(it))
            .for_each(|broker| counts[*broker] += 1);
        for partition in partitions.clone() {
            let load =
                |broker: usize| (i64::from(counts[broker]) << 32) + i64::from(totals[broker]);
            let after = cluster
                .place(partition, &cluster.targets, load)
                .unwrap_or_else(|reason| {
                    hindered.push((partition, reason));
                    old.of(partition).into()
                });
            for (list, change) in [(old.of(partition), -1), (&after, 1)] {
                for broker in list {
                    counts[*broker] += change;
                    totals[*broker] += change;
                }
            }
            placed.push(partition == partitions.start, after);
        }
        partitions
            .flat_map(|it| placed.of(it))
            .for_each(|broker| counts[*broker] = 0);
    }
    placed
}

/// Evens out the brokers by moving any replica.
fn even_all(cluster: &Cluster, placed: &Lists) -> Lists {
    let board = |lists: Lists| Board::new(lists, cluster.ids.len(), cluster.members.clone());
    let any = |board: &Board, partition, from| {
        cluster.destinations(partition, placed.of(partition), board.now(partition), from)
    };
    let mut all = board(cluster.replicas.clone());
    if *placed == cluster.replicas {
        even_out(&mut all, &any);
        return all.results();
    }
    // The racks need copies anyway. It costs nothing to give one another target, or to let it replace another replica.
    all.set_all(placed);
    even_roughly(&mut all, &|board: &Board, partition, from| {
        let mut allowed = any(board, partition, from);
        if !cluster.is_new(partition, from) {
            allowed &= &board.before.of(partition).iter().copied().collect();
        }
        allowed
    });
    // `even_quickly` undoes needless moves. On a new board, it cannot undo those that the racks need.
    let mut further = board(all.results());
    even_quickly(&mut further, &any);
    all.set_all(&further.results());
    cancel_cycles(&mut all, &any);
    all.results()
}

/// Evens out the brokers by giving the new replicas other targets.
fn even_new(cluster: &Cluster, placed: Lists) -> Lists {
    let mut board = Board::new(placed, cluster.ids.len(), cluster.ready.clone());
    even_out(&mut board, &|board: &Board, partition, from| {
        let (before, now) = (board.before.of(partition), board.now(partition));
        match cluster.is_new(partition, from) {
            true => cluster
                .racks
                .destinations(before, now, from, &cluster.ready),
            false => Set::default(),
        }
    });
    board.results()
}

/// Reserves space for the copies, the largest first. If a target is full, the partition gets only the changes that it
/// needs, on the emptiest disks.
fn within_space(cluster: &Cluster, wanted: &Lists, hindered: &mut Hindered) -> Lists {
    let (old, mut rooms, mut replaced) =
        (&cluster.replicas, cluster.rooms.clone(), BTreeMap::new());
    let moved = cluster
        .partitions()
        .filter(|it| wanted.of(*it) != old.of(*it));
    let mut moved = Vec::from_iter(moved.map(|it| (Reverse(cluster.bytes(it).unwrap_or(0)), it)));
    moved.sort_unstable();
    for (Reverse(bytes), partition) in moved {
        let (mut list, is_new) = (wanted.of(partition), |it: &&usize| {
            cluster.is_new(partition, **it)
        });
        if !list.iter().filter(is_new).all(|it| rooms[*it].fits(bytes)) {
            let roomy = cluster
                .targets
                .iter()
                .filter(|it| rooms[*it].fits(bytes))
                .collect();
            let load = |it: usize| (rooms[it].peak_percent() * 1e6) as i64;
            // A higher replication factor must reach all racks that it can.
            let racks = |list: &[usize]| cluster.racks.spread(list).racks;
            let is_good =
                |it: &List| it.len() == old.of(partition).len() || racks(it) >= racks(list);
            let other = cluster
                .place(partition, &roomy, load)
                .ok()
                .filter(is_good)
                .unwrap_or(old.of(partition).into());
            list = replaced.entry(partition).or_insert(other);
            hindered.extend(
                (list == old.of(partition)).then_some((partition, UnmovableReason::NoSpace)),
            );
        }
        list.iter()
            .filter(is_new)
            .for_each(|it| rooms[*it].add(bytes));
    }
    wanted.map(|partition| {
        replaced
            .remove(&partition)
            .unwrap_or(wanted.of(partition).into())
    })
}

/// Reorders the lists. A drain reorders only those that it moves.
pub(super) fn with_even_leaders(cluster: &Cluster, replicas: &Lists) -> Lists {
    let may_reorder = |partition: usize| match cluster.goal {
        Goal::Drain(_) => replicas.of(partition) != cluster.replicas.of(partition),
        Goal::Rebalance | Goal::RebalanceBySize => !matches!(
            cluster.freedoms[partition],
            Freedom::OutOfScope | Freedom::Hindered(UnmovableReason::Offline)
        ),
        Goal::ReplicationFactor(_) => false,
    };
    let first = replicas.map(|partition| replicas.of(partition).first().copied());
    let mut leaders = Board::new(first, cluster.ids.len(), cluster.members.clone());
    even_out(&mut leaders, &|board: &Board, partition, from| {
        let others = replicas.of(partition).iter().copied();
        match may_reorder(partition) {
            true => others
                .filter(|it| *it != from && board.members.contains(*it))
                .collect(),
            false => Set::default(),
        }
    });
    replicas.map(|partition| {
        let mut list = List::from(replicas.of(partition));
        if let Some(place) = list
            .iter()
            .position(|it| leaders.now(partition).contains(it))
        {
            list.swap(0, place);
        }
        list
    })
}
