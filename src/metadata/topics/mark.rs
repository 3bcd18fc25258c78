//! The properties by which partitions are looked up.

use std::ptr;

use kraftd_protocol::NodeId;

use crate::partitions::{Partition, Replicas};

/// A property by which partitions are looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    InIsr(NodeId),
    /// The broker has a replica that is not in the ISR.
    OutOfSync(NodeId),
    InElr(NodeId),
    /// The partition has eligible replicas, or last known ones.
    HasElr,
    LedBy(NodeId),
    Leaderless,
    /// The partition has no leader, and the broker has a replica.
    LeaderlessOn(NodeId),
    /// The broker is the preferred leader, and does not lead.
    Imbalanced(NodeId),
    /// The partition is being reassigned.
    Reassigning,
    /// The broker has not reported the directory of its replica.
    Unreported(NodeId),
}

impl Mark {
    /// Returns whether a partition has this mark.
    #[inline]
    pub fn is_on(self, partition: &Partition) -> bool {
        match self {
            Mark::InIsr(broker) => partition.isr.contains(&broker),
            Mark::OutOfSync(broker) => {
                partition.replicas.contains(&broker) && !partition.isr.contains(&broker)
            }
            Mark::InElr(broker) => partition.elr.contains(&broker),
            Mark::HasElr => !partition.elr.is_empty() || !partition.last_known_elr.is_empty(),
            Mark::LedBy(broker) => partition.leader == Some(broker),
            Mark::Leaderless => partition.leader.is_none(),
            Mark::LeaderlessOn(broker) => replicas_if_leaderless(partition).contains(&broker),
            Mark::Imbalanced(_) => imbalanced(partition) == Some(self),
            Mark::Reassigning => partition.is_reassigning(),
            Mark::Unreported(broker) => partition.is_directory_unreported(broker),
        }
    }

    /// Calls `changed` for each mark that a partition gains (true) or loses (false). `before` is `None` if it is new.
    #[inline]
    pub fn changes(
        before: Option<&Partition>,
        after: &Partition,
        mut changed: impl FnMut(Mark, bool),
    ) {
        let mut compare = |before: Option<Mark>, after: Option<Mark>| {
            if before != after {
                after.into_iter().for_each(|mark| changed(mark, true));
                before.into_iter().for_each(|mark| changed(mark, false));
            }
        };
        let leader = |it: &Partition| it.leader.map_or(Mark::Leaderless, Mark::LedBy);
        compare(before.map(leader), Some(leader(after)));
        compare(before.and_then(imbalanced), imbalanced(after));
        for mark in [Mark::Reassigning, Mark::HasElr] {
            let if_on = |it: &Partition| mark.is_on(it).then_some(mark);
            compare(before.and_then(if_on), if_on(after));
        }

        let mut compare = |mark: fn(NodeId) -> Mark, before: &[NodeId], after: &[NodeId]| {
            for (ids, others, is_on) in [(after, before, true), (before, after, false)] {
                for id in ids.iter().filter(|id| !others.contains(id)) {
                    changed(mark(*id), is_on);
                }
            }
        };
        compare(Mark::InIsr, before.map_or(&[], |it| it.isr), after.isr);
        compare(Mark::InElr, before.map_or(&[], |it| it.elr), after.elr);
        compare(
            Mark::LeaderlessOn,
            before.map_or(&[], replicas_if_leaderless),
            replicas_if_leaderless(after),
        );
        let was_out_of_sync = before.map(out_of_sync).unwrap_or_default();
        compare(Mark::OutOfSync, &was_out_of_sync, &out_of_sync(after));
        // Most changes keep these two lists, and then both partitions borrow the same ones.
        let is_placed_as = |it: &Partition| {
            ptr::eq(it.replicas, after.replicas) && ptr::eq(it.directories, after.directories)
        };
        if !before.is_some_and(is_placed_as) {
            let before = before.map(unreported).unwrap_or_default();
            compare(Mark::Unreported, &before, &unreported(after));
        }
    }
}

#[inline]
fn imbalanced(partition: &Partition) -> Option<Mark> {
    let preferred = partition.replicas.first().copied();
    (!partition.has_preferred_leader()).then(|| Mark::Imbalanced(preferred.unwrap_or(NodeId::NONE)))
}

#[inline]
fn replicas_if_leaderless<'a>(partition: &Partition<'a>) -> &'a [NodeId] {
    partition.leader.map_or(partition.replicas, |_| &[])
}

/// Returns the replicas that are not in the ISR.
#[inline]
fn out_of_sync(partition: &Partition) -> Replicas {
    let replicas = partition.replicas.iter().copied();
    replicas.filter(|id| !partition.isr.contains(id)).collect()
}

/// Returns the brokers that have not reported the directory of their replica.
fn unreported(partition: &Partition) -> Replicas {
    let replicas = partition.replicas.iter().copied();
    replicas
        .filter(|id| partition.is_directory_unreported(*id))
        .collect()
}
