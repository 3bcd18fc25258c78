//! What happens to the disks of brokers: they fail, are replaced, get new ids, or have their folders moved.

use kraftd::{metadata::State, protocol::NodeId};

use super::Cluster;

impl Cluster {
    /// The last disk of a broker that is down is replaced by an empty one, or just taken away if there is another.
    pub fn take_disk(&mut self, id: i32, is_replaced: bool) {
        if let Some(old) = self.pop_disk(id, is_replaced) {
            self.note(&format!("disk {id}{old} is taken away"));
            self.broker(id).replicas.retain(|_, it| it.disk != old);
        }
    }

    /// The folders on the last disk of a broker that is down are moved to its other disk, and the disk is taken away.
    pub fn retire_disk(&mut self, id: i32) {
        if let Some(old) = self.pop_disk(id, false) {
            self.note(&format!(
                "the folders of disk {id}{old} are moved, and it is taken away"
            ));
            self.move_folders(id, old);
        }
    }

    /// The last disk of a broker that is down is formatted again with all its files, or only its folders are copied to
    /// a new one.
    pub fn format_disk(&mut self, id: i32, keeps_marker: bool) {
        if let Some(old) = self.pop_disk(id, true) {
            self.note(&format!(
                "disk {id}{old} gets a new id; keeps its marker: {keeps_marker}"
            ));
            let new = self.move_folders(id, old);
            let marked = &mut self.broker(id).marked_disks;
            if keeps_marker && marked.contains(&old) {
                marked.push(new);
            }
        }
    }

    /// A broker that is down gets a copy of its disks from an earlier orderly stop, which lacks the newest messages.
    pub fn restore_old_copy(&mut self, id: i32) {
        const NEWER_MESSAGES: usize = 20;
        if !self.broker(id).is_running {
            self.note(&format!("{id} is restored from an old copy"));
            let broker = self.broker(id);
            (broker.marked_disks, broker.is_old_copy) = (broker.disks.clone(), true);
            broker.lose_messages(NEWER_MESSAGES);
        }
    }

    /// Takes the last disk out of a broker that is down, and returns it. An empty one takes its place if `is_replaced`.
    fn pop_disk(&mut self, id: i32, is_replaced: bool) -> Option<char> {
        let knows_disks = self.knows_disks(id);
        let broker = self.broker(id);
        let next = (broker.newest_disk..'z').nth(1)?;
        if broker.is_running || !knows_disks || (broker.disks.len() == 1 && !is_replaced) {
            return None;
        }
        let old = broker.disks.pop();
        if is_replaced {
            broker.disks.push(next);
            broker.newest_disk = next;
        }
        old
    }

    /// Moves the replicas of a disk to the broker's last one, and returns that.
    fn move_folders(&mut self, id: i32, from: char) -> char {
        let broker = self.broker(id);
        let to = *broker.disks.last().expect("a disk");
        let moved = broker.replicas.values_mut().filter(|it| it.disk == from);
        moved.for_each(|replica| replica.disk = to);
        to
    }

    /// Checks that a broker which has just registered with the proof of an orderly stop, and with all its disks, keeps
    /// its replicas. `before` is the state before that.
    pub(super) fn check_orderly_stop_is_believed(&self, id: i32, before: &State) {
        let (broker, state) = (&self.brokers[&id], self.world.state());
        let registered = before.brokers.get(NodeId(id));
        let has_all = registered.is_some_and(|it| it.directories.len() == broker.disks.len());
        if !has_all || !broker.proves_orderly_stop() {
            return;
        }
        let count_missing = |state: &State| {
            let partitions = Cluster::partitions(state).into_iter();
            let missing = partitions.filter_map(|(_, it)| state.missing_directory(&it, NodeId(id)));
            missing.count()
        };
        assert!(
            count_missing(state) <= count_missing(before),
            "the orderly stop of broker {id} is not believed\n{}",
            self.script
        );
    }

    /// Whether the controller knows which disks a broker has. Before metadata.version 3.7 it cannot notice a lost one.
    pub(super) fn knows_disks(&self, id: i32) -> bool {
        let state = self.world.state();
        let version = state.metadata_version();
        let registered = state.brokers.get(NodeId(id));
        version.is_some_and(|it| it.is_directory_assignment_supported())
            && registered.is_none_or(|broker| !broker.directories.is_empty())
    }

    pub fn fail_disk(&mut self, id: i32) {
        let knows_disks = self.knows_disks(id);
        let broker = self.broker(id);
        let disk = broker.disks.last().copied();
        if broker.is_running
            && knows_disks
            && broker.failed_disk.is_none()
            && broker.disks.len() > 1
        {
            broker.failed_disk = disk;
            self.note(&format!("disk {id}{} fails", disk.unwrap_or_default()));
            self.heartbeat(id, "");
        }
    }
}
