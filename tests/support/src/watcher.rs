//! Follows the committed metadata of a quorum as a broker does, to tell when something was committed.

use std::{
    collections::VecDeque,
    io,
    net::SocketAddr,
    sync::{Arc, Condvar, Mutex, Weak},
    thread,
    time::{Duration, Instant},
};

use kraftd::{
    controller::replay,
    metadata::State,
    protocol::{Epoch, Offset, OffsetAndEpoch, record_batch::RecordBatch},
};

use crate::{
    client::Client,
    cluster::{Cluster, START_TIMEOUT},
    metadata_log::{partition, split_off},
    requests::fetch_request,
};

/// The first version in which a new high watermark ends the long poll.
const FETCH_VERSION: i16 = 18;
const POLL_MS: i32 = 500;

/// Its thread ends when this is dropped.
pub struct Watcher(Arc<Shared>);

#[derive(Default)]
struct Shared {
    /// The state after each batch that was more than a NoOp record, and when it was known to be committed.
    states: Mutex<Vec<(Instant, State)>>,
    changed: Condvar,
}

/// What the thread has fetched.
#[derive(Default)]
struct Follower {
    state: State,
    committed: OffsetAndEpoch,
    leader_epoch: Epoch,
}

impl Watcher {
    /// The log must still begin at offset 0.
    pub fn start(cluster: &Cluster) -> Watcher {
        let shared = Arc::new(Shared::default());
        let (weak, cluster_id) = (Arc::downgrade(&shared), cluster.cluster_id.clone());
        let addresses: Vec<SocketAddr> =
            cluster.controllers.iter().map(|it| it.address()).collect();
        thread::spawn(move || {
            let mut follower = Follower::default();
            for address in addresses
                .iter()
                .cycle()
                .take_while(|_| weak.strong_count() > 0)
            {
                let _lost = follower.follow(*address, &cluster_id, &weak);
                thread::sleep(Duration::from_millis(5));
            }
        });
        Watcher(shared)
    }

    /// Waits for a state that was committed after `since`, and for which `holds` is true. Returns when the first was.
    #[track_caller]
    pub fn first(&self, what: &str, since: Instant, holds: impl Fn(&State) -> bool) -> Instant {
        self.wait(what, |states| {
            let later = &states[states.partition_point(|(at, _)| *at < since)..];
            later.iter().find(|(_, it)| holds(it)).map(|(at, _)| *at)
        })
    }

    /// Waits until `holds` is true for the newest state, and returns that state.
    #[track_caller]
    pub fn until(&self, what: &str, holds: impl Fn(&State) -> bool) -> State {
        self.wait(what, |states| {
            let newest = states.last().map(|(_, it)| it);
            newest.filter(|it| holds(it)).cloned()
        })
    }

    pub fn newest(&self) -> State {
        self.until("any metadata", |_| true)
    }

    #[track_caller]
    fn wait<T>(&self, what: &str, find: impl Fn(&[(Instant, State)]) -> Option<T>) -> T {
        let states = self.0.states.lock().expect("the watcher runs");
        let waited = self
            .0
            .changed
            .wait_timeout_while(states, START_TIMEOUT, |it| find(it).is_none());
        let found = find(&waited.expect("the watcher runs").0);
        found.unwrap_or_else(|| panic!("waited {START_TIMEOUT:?} in vain for {what}"))
    }
}

impl Follower {
    /// Fetches from a node for as long as it leads.
    fn follow(
        &mut self,
        address: SocketAddr,
        cluster_id: &str,
        shared: &Weak<Shared>,
    ) -> io::Result<()> {
        let mut client = Client::connect_to(address, Duration::from_secs(2))?;
        let (mut uncommitted, mut high_watermark) = (VecDeque::<RecordBatch>::new(), Offset::NONE);
        while let Some(shared) = shared.upgrade() {
            let end = uncommitted.back().map_or(self.committed, RecordBatch::end);
            let mut request = fetch_request(cluster_id, self.leader_epoch, end.offset, end.epoch);
            request.max_wait_ms = POLL_MS;
            request.topics[0].partitions[0].high_watermark = high_watermark;
            let answer = partition(client.call(FETCH_VERSION, request)?);
            self.leader_epoch = self.leader_epoch.max(answer.current_leader.leader_epoch);
            if !answer.error_code.is_ok() || answer.diverging_epoch.end_offset != Offset::NONE {
                break;
            }
            let mut records = answer.records.unwrap_or_default();
            uncommitted.extend(std::iter::from_fn(|| split_off(&mut records)));
            high_watermark = answer.high_watermark;
            while let Some(batch) = uncommitted.pop_front_if(|it| it.end_offset() <= high_watermark)
            {
                self.commit(&batch, &shared);
            }
        }
        Ok(())
    }

    fn commit(&mut self, batch: &RecordBatch, shared: &Shared) {
        self.committed = batch.end();
        replay(&mut self.state, batch).expect("a committed batch");
        let mut states = shared.states.lock().expect("the test runs");
        if states.last().is_none_or(|(_, it)| *it != self.state) {
            states.push((Instant::now(), self.state.clone()));
            shared.changed.notify_all();
        }
    }
}
