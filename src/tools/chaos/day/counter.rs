//! Counts elections and fencings in the committed log, which has the same records under both kinds of controllers.

use std::{collections::BTreeSet, mem};

use kraftd_protocol::{
    BrokerEpoch, Epoch, NodeId,
    records::{FENCE, MetadataRecord},
};

use super::Counts;
use crate::chaos::observer::Observer;

pub(super) struct Counter<'a> {
    observer: &'a Observer,
    /// The number of batches that are counted, and the epoch of the last one.
    batches: usize,
    epoch: Epoch,
    /// The registrations of the processes that a fault has ended.
    dead: BTreeSet<BrokerEpoch>,
    counts: Counts,
}

impl<'a> Counter<'a> {
    pub(super) fn new(observer: &'a Observer) -> Counter<'a> {
        Counter {
            observer,
            batches: 0,
            epoch: Epoch(0),
            dead: BTreeSet::new(),
            counts: Counts::default(),
        }
    }

    /// Counts the batches that the observer has fetched since the last call.
    pub(super) fn read(&mut self) {
        for batch in self.observer.log().batches.iter().skip(self.batches) {
            self.counts.elections += u64::from(batch.epoch() != self.epoch);
            (self.batches, self.epoch) = (self.batches + 1, batch.epoch());
            if !batch.is_control() {
                let records = batch.each_metadata_record().flatten();
                let fenced = records.filter_map(|(_, record)| fenced_by(&record));
                self.counts.fenced_live_brokers +=
                    fenced.filter(|it| !self.dead.contains(it)).count() as u64;
            }
        }
    }

    /// Leaves this broker's present registration out of all further reads.
    pub(crate) fn note_death(&mut self, broker: NodeId) {
        self.dead.extend(self.observer.seen().epoch(broker));
    }

    /// Returns the counts, and begins again at zero.
    pub(super) fn take(&mut self) -> Counts {
        self.read();
        mem::take(&mut self.counts)
    }
}

fn fenced_by(record: &MetadataRecord) -> Option<BrokerEpoch> {
    let MetadataRecord::BrokerRegistrationChange(change) = record else {
        return None;
    };
    (change.fenced == FENCE).then_some(change.broker_epoch)
}
