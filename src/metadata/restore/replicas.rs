//! Chooses the replicas and the leader of a restored partition.

use std::{cmp::Reverse, collections::BTreeSet};

use kraftd_protocol::{NodeId, Uuid};

use super::listing::Holders;
use crate::partitions::{Partition, UNASSIGNED};

pub(super) struct Choice {
    /// Each broker with its directory, the preferred leader first.
    pub replicas: Vec<(NodeId, Uuid)>,
    /// The only replica in sync. The partition waits for it, whichever broker starts first.
    pub leader: NodeId,
}

impl Choice {
    /// Every broker with a folder keeps it, and the newest log leads. Old replicas fill up the replication factor.
    /// Returns `None` if there is no folder.
    pub(crate) fn by_folders(
        old: &Partition,
        holders: &Holders,
        listed: &BTreeSet<NodeId>,
    ) -> Option<Choice> {
        let index = holders.values().next()?.partition as usize;
        let mut ids: Vec<NodeId> = holders.keys().copied().collect();
        // This spreads the leaders of new partitions.
        ids.rotate_left(index % holders.len());
        ids.sort_by_key(|id| old.target().position(|it| it == *id).unwrap_or(usize::MAX));
        let leader = *ids
            .iter()
            .min_by_key(|id| Reverse((holders[id].last_epoch, holders[id].end_offset)))?;

        let mut others: Vec<NodeId> = old
            .target()
            .filter(|id| !holders.contains_key(id))
            .collect();
        // A broker without a listing may still have its replica.
        others.sort_by_key(|id| listed.contains(id));
        others.truncate(old.replication_factor().saturating_sub(ids.len()));
        let found = ids
            .into_iter()
            .map(|id| (id, holders[&id].directory_id.unwrap_or(UNASSIGNED)));
        let others = others.into_iter().map(|id| without_folder(old, id, listed));
        Some(Choice {
            replicas: found.chain(others).collect(),
            leader,
        })
    }

    /// The old replicas stay. The last leader leads, unless its listing proves that it has lost the partition.
    pub(crate) fn by_metadata(old: &Partition, listed: &BTreeSet<NodeId>) -> Option<Choice> {
        let rank = |id: &&NodeId| {
            let was_complete = old.isr.contains(id) || old.elr.contains(id);
            (
                listed.contains(id),
                !was_complete,
                old.last_leader() != Some(**id),
            )
        };
        let leader = *old.replicas.iter().min_by_key(rank)?;
        let replicas = old
            .replicas
            .iter()
            .map(|id| without_folder(old, *id, listed));
        Some(Choice {
            replicas: replicas.collect(),
            leader,
        })
    }
}

fn without_folder(old: &Partition, id: NodeId, listed: &BTreeSet<NodeId>) -> (NodeId, Uuid) {
    let directory = old.directory(id).filter(|_| !listed.contains(&id));
    (id, directory.unwrap_or(UNASSIGNED))
}
