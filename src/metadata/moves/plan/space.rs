//! How much a broker can copy. The moves may run in any order, and brokers delete old replicas late, so a plan never
//! counts on the space that a move frees.

use std::collections::BTreeMap;

use kraftd_protocol::NodeId;

use crate::{moves::planned_move::Move, topics::TopicIdPartition};

/// What the brokers have reported.
#[derive(Clone, Debug)]
pub struct Usage {
    /// The bytes of the largest replica of each partition.
    pub sizes: BTreeMap<TopicIdPartition, u64>,
    /// A broker that has not answered gets nothing.
    pub disks: BTreeMap<NodeId, Vec<Disk>>,
    /// No copy fills a disk beyond this.
    pub max_percent: u8,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Disk {
    pub total_bytes: u64,
    /// All files on it, and what its replicas must still copy.
    pub used_bytes: u64,
    pub replicas: usize,
}

/// The disks of one broker, and what it is to copy.
#[derive(Clone, Debug, Default)]
pub struct Room {
    disks: Vec<Disk>,
    max_percent: f64,
    /// The sizes of the copies, the largest first, and their sum.
    copies: Vec<u64>,
    sum: u128,
}

impl Usage {
    /// Returns the room of each broker that has answered, with these moves. Their sizes are the current ones.
    pub fn rooms_after<'a>(
        &self,
        moves: impl IntoIterator<Item = &'a Move>,
    ) -> BTreeMap<NodeId, Room> {
        let room = |disks: &Vec<Disk>| Room {
            disks: disks.clone(),
            max_percent: self.max_percent.into(),
            ..Room::default()
        };
        let mut rooms =
            BTreeMap::from_iter(self.disks.iter().map(|(id, disks)| (*id, room(disks))));
        for it in moves {
            let bytes = self.sizes.get(&it.key).copied().or(it.bytes).unwrap_or(0);
            it.new_brokers()
                .for_each(|id| _ = rooms.entry(id).and_modify(|room| room.add(bytes)));
        }
        rooms
    }
}

impl Room {
    pub fn capacity(&self) -> f64 {
        self.disks.iter().map(|it| it.total_bytes as f64).sum()
    }

    /// Whether one more copy of this size fits.
    pub fn fits(&self, bytes: u64) -> bool {
        let has_all =
            |disk: &Disk| disk.percent_with(self.sum + u128::from(bytes)) <= self.max_percent;
        !self.disks.is_empty() && (self.disks.iter().all(has_all) || self.holds(Some(bytes)))
    }

    pub fn is_overfull(&self) -> bool {
        !self.holds(None)
    }

    /// Returns how full the fullest disk can get.
    pub fn peak_percent(&self) -> f64 {
        self.worst_cases(None)
            .map(|(disk, bytes)| disk.percent_with(bytes))
            .fold(0.0, f64::max)
    }

    pub(super) fn copied_bytes(&self) -> u128 {
        self.sum
    }

    pub(super) fn add(&mut self, bytes: u64) {
        self.copies
            .insert(self.copies.partition_point(|it| *it >= bytes), bytes);
        self.sum += u128::from(bytes);
    }

    pub(super) fn remove(&mut self, bytes: u64) {
        self.copies
            .remove(self.copies.partition_point(|it| *it > bytes));
        self.sum -= u128::from(bytes);
    }

    fn holds(&self, extra: Option<u64>) -> bool {
        self.worst_cases(extra)
            .all(|(disk, bytes)| bytes == 0 || disk.percent_with(bytes) <= self.max_percent)
    }

    /// Returns the most that each disk can get. A broker puts a new replica on the disk with the fewest
    /// (`LogManager.nextLogDirs`). So the number of copies for each disk is known, and they may be the largest ones.
    fn worst_cases(&self, extra: Option<u64>) -> impl Iterator<Item = (&Disk, u128)> {
        let (count, extra) = (
            self.copies.len() + usize::from(extra.is_some()),
            u128::from(extra.unwrap_or(0)),
        );
        let level_with = |fullest: &Disk| {
            let emptier = || {
                self.disks
                    .iter()
                    .map(|it| it.replicas)
                    .filter(|it| *it <= fullest.replicas)
            };
            (emptier().sum::<usize>() + count).div_ceil(emptier().count())
        };
        let level = self.disks.iter().map(level_with).min().unwrap_or(0);
        let largest = |count: usize| match count < self.copies.len() {
            true => self.copies[..count].iter().map(|it| u128::from(*it)).sum(),
            false => self.sum,
        };
        self.disks
            .iter()
            .map(move |disk| match level.saturating_sub(disk.replicas) {
                0 => (disk, 0),
                count => (disk, largest(count).max(largest(count - 1) + extra)),
            })
    }
}

impl Disk {
    pub(crate) fn percent_with(&self, more_bytes: u128) -> f64 {
        100.0 * (u128::from(self.used_bytes) + more_bytes) as f64 / self.total_bytes.max(1) as f64
    }
}
