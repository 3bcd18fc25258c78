//! What an event of a broker does to each partition (`ReplicationControlManager.generateLeaderAndIsrUpdates`).

use kraftd_protocol::{NodeId, Uuid, records::MetadataRecord};

use super::{
    LOST, Partition, UNASSIGNED,
    election::Election,
    fast_path::FastPath,
    is_unreported,
    partition_change::{Changes, PartitionChange},
};
use crate::{broker_quirks, topics::TopicIdPartition};

/// What an event of one broker changes in a partition.
#[derive(Clone, Debug)]
pub(super) enum Edit {
    /// The replica may lead from now on.
    Join,
    /// The replica leaves the ISR.
    Leave,
    /// The replica leaves the ISR if it is in this directory.
    LeaveDirectory(Uuid),
    /// The replica counts as lost, if another one is complete. The only complete one keeps its rank: no other could
    /// take over.
    Lose,
    /// The replica belongs to a new process.
    Restart(Restart),
    /// Only partitions in which the replica is neither in the ISR nor in the ELR get this edit. Kafka does not
    /// examine them, so they get no unclean election.
    IfIncomplete(Box<Edit>),
    /// The partition gets a leader if its topic allows that.
    Elect,
    /// A replacement leads, if it has waited only for the replica.
    ElectReplacement,
    /// The broker is asked for the directory of the replica.
    AskForDirectory,
}

/// How a new process of a broker differs from the old one.
#[derive(Clone, Debug)]
pub(super) struct Restart {
    pub was_orderly: bool,
    /// Directories that only have new ids.
    pub renamed: Vec<Uuid>,
    /// Whether a directory is lost. The replicas whose directory was never reported may have been there.
    pub has_lost: bool,
}

impl Edit {
    /// Calls `write` with the record of each partition that changes.
    pub(super) fn apply<'a, E>(
        &self,
        changes: &Changes,
        id: NodeId,
        partitions: impl Iterator<Item = (TopicIdPartition, Partition<'a>)>,
        mut write: impl FnMut(&MetadataRecord) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut fast_path = FastPath::new(changes.state, id);
        let only_leaves = matches!(self, Edit::Leave | Edit::LeaveDirectory(_));
        for (key, partition) in partitions.filter(|(key, it)| self.concerns(changes, id, *key, it))
        {
            if only_leaves
                && let min_isr = changes.rules(key.topic_id).min_isr
                && let Some(record) = fast_path.change(min_isr, key, &partition)
            {
                write(record)?;
            } else if let Some(record) = self.record(id, changes.of(key, &partition)) {
                write(&record)?;
            }
        }
        Ok(())
    }

    #[inline]
    fn concerns(
        &self,
        changes: &Changes,
        id: NodeId,
        key: TopicIdPartition,
        partition: &Partition,
    ) -> bool {
        match self {
            Edit::Join | Edit::Leave | Edit::Restart(_) | Edit::AskForDirectory => true,
            Edit::LeaveDirectory(directory) => partition.directory(id) == Some(*directory),
            Edit::Lose => is_one_of_several(id, partition),
            Edit::IfIncomplete(_) => {
                let is_complete = partition.isr.contains(&id) || partition.elr.contains(&id);
                partition.replicas.contains(&id) && !is_complete
            }
            Edit::Elect => partition.replicas.contains(&id),
            Edit::ElectReplacement => changes.notes.has_replacement(key, partition),
        }
    }

    fn record(&self, id: NodeId, mut change: PartitionChange) -> Option<MetadataRecord> {
        match self {
            Edit::Join => change.join(id),
            Edit::Leave | Edit::LeaveDirectory(_) => change.leave(id),
            Edit::Lose => {
                change.leave(id);
                change.set_directory(id, LOST);
            }
            Edit::Restart(restart) => restart.edit(id, &mut change),
            Edit::IfIncomplete(edit) => {
                change.rules.election = Election::Online;
                return edit.record(id, change);
            }
            Edit::Elect => return change.build_if_elected().map(MetadataRecord::from),
            Edit::ElectReplacement => change.rules.election = Election::Online,
            Edit::AskForDirectory => {
                let (key, asking) = (change.key, broker_quirks::asking);
                return Some(change.before.list_directories(key, id, asking).into());
            }
        }
        change.build().map(MetadataRecord::from)
    }
}

impl Restart {
    fn edit(&self, id: NodeId, change: &mut PartitionChange) {
        // The broker cannot lead yet, and may have the best replica. So only the partitions that Kafka examines, too,
        // get an unclean election.
        if self.was_orderly && !change.before.isr.contains(&id) {
            change.rules.election = Election::Online;
        }
        change.leave(id);
        if !self.was_orderly {
            change.start_over(id);
        }
        match change.before.directory(id) {
            Some(it) if self.renamed.contains(&it) => change.set_directory(id, UNASSIGNED),
            Some(it) if self.has_lost && is_unreported(it) => change.set_directory(id, LOST),
            _ => {}
        }
    }
}

/// Logs how many partitions have changed. As in Kafka, `context` is the name of the Java method that handles the event.
pub(super) fn log_changed(context: &str, count: usize) {
    if count > 0 {
        tracing::info!("{context}: changing {count} partition(s)");
    }
}

/// Whether the broker's replica is complete, and another one is, too.
fn is_one_of_several(id: NodeId, partition: &Partition) -> bool {
    let Partition { isr, elr, .. } = partition;
    let is_eligible = elr.contains(&id) && (partition.leader.is_some() || elr.len() > 1);
    is_eligible || isr.contains(&id) && isr.len() > 1
}
