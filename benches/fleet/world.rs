//! What the simulated brokers share: the quorum, one copy of the metadata, and their observations.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, BTreeSet, VecDeque},
    net::SocketAddr,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use kraftd::{
    controller::replay_with,
    metadata::{ReplayHook, State},
    protocol::{
        NodeId, Offset, OffsetAndEpoch, record_batch::RecordBatch, records::MetadataRecord,
    },
};
use rustls::ClientConfig;
use testing::cluster::Cluster;

use crate::{fetcher::Fetcher, link::Link};

/// The id with which the shared copy is fetched.
const OBSERVER: NodeId = NodeId(99);

#[derive(Default)]
pub struct World {
    pub cluster_id: String,
    pub voters: BTreeMap<NodeId, SocketAddr>,
    pub tls: Option<Arc<ClientConfig>>,
    pub leader: Cell<NodeId>,
    /// The committed metadata, and its end.
    pub state: RefCell<State>,
    pub end: Cell<OffsetAndEpoch>,
    /// The brokers that run, and have not asked to stop.
    pub live: RefCell<BTreeSet<NodeId>>,
    pub live_brokers_fenced: Cell<u32>,
    /// The longest time from the first attempt of an AlterPartition request to its success.
    pub longest_isr_wait: Cell<Duration>,
}

impl World {
    pub fn of(cluster: &Cluster) -> World {
        let first = &cluster.controllers[0];
        World {
            cluster_id: cluster.cluster_id.clone(),
            voters: cluster
                .controllers
                .iter()
                .map(|it| (NodeId(it.id), it.address()))
                .collect(),
            tls: first.tls.clone(),
            leader: NodeId(first.id).into(),
            ..World::default()
        }
    }

    pub fn link(&self, client_id: String, request_timeout: Duration) -> Link {
        Link::new(client_id, request_timeout, self.tls.clone())
    }

    pub fn voter_after(&self, id: NodeId) -> NodeId {
        let later = self.voters.keys().filter(|it| **it > id);
        *later.chain(self.voters.keys()).next().expect("a voter")
    }

    /// Keeps the copy of the metadata up to date. Never returns.
    pub async fn follow(self: Rc<World>) {
        let (mut fetcher, mut uncommitted) = (Fetcher::new(OBSERVER, &self), VecDeque::new());
        loop {
            uncommitted.extend(fetcher.next(&self).await);
            uncommitted.retain(|batch| batch.end_offset() <= fetcher.end.offset);
            self.leader.set(fetcher.voter);
            while let Some(batch) =
                uncommitted.pop_front_if(|it| it.end_offset() <= fetcher.high_watermark)
            {
                replay_with(&mut self.state.borrow_mut(), &batch, &mut &*self)
                    .expect("valid records");
                self.end.set(batch.end());
            }
        }
    }
}

impl ReplayHook for &World {
    fn before(&mut self, _: &State, _: &RecordBatch, _: Offset, record: &MetadataRecord) {
        if let MetadataRecord::BrokerRegistrationChange(change) = record
            && change.fenced > 0
            && self.live.borrow().contains(&change.broker_id)
        {
            self.live_brokers_fenced.update(|count| count + 1);
        }
    }
}
