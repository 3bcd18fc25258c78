//! A simulated broker with Kafka's default timeouts. It registers, sends heartbeats, fetches the metadata, answers
//! probes, and adds followers to its ISRs.

use std::{
    cell::Cell,
    net::{Ipv4Addr, SocketAddr},
    rc::Rc,
    time::{Duration, Instant},
};

use kraftd::{
    metadata::topics::TopicIdPartition,
    protocol::{
        BrokerEpoch, NodeId, Offset, Uuid,
        api::{Request, Response},
        messages::alter_partition::{
            AlterPartitionRequest, RequestPartitionData, RequestTopicData,
        },
    },
};
use testing::requests;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    sync::Notify,
    task::JoinSet,
    time::{sleep, timeout},
};

use crate::{fetcher::Fetcher, link::Link, world::World};

pub const RACKS: i32 = 3;
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
const HEARTBEAT_TIMEOUT: Duration = Duration::from_millis(4_500);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// One process of a broker.
pub struct Broker {
    pub id: NodeId,
    world: Rc<World>,
    /// Until it has registered, this is the epoch of its predecessor.
    pub epoch: Cell<BrokerEpoch>,
    /// The leader and the last committed offset, from its newest Fetch.
    fetched: Cell<Option<(NodeId, Offset)>>,
    /// The controller that has accepted its newest heartbeat.
    pub known_to: Cell<NodeId>,
    /// The partitions for its next AlterPartition request.
    short_isrs: Cell<Vec<TopicIdPartition>>,
    has_short_isrs: Notify,
    pub may_fetch: Notify,
    must_stop: Notify,
}

impl Broker {
    pub fn new(id: NodeId, previous_epoch: BrokerEpoch, world: Rc<World>) -> Broker {
        Broker {
            id,
            world,
            epoch: previous_epoch.into(),
            fetched: Cell::default(),
            known_to: NodeId::NONE.into(),
            short_isrs: Cell::default(),
            has_short_isrs: Notify::new(),
            may_fetch: Notify::new(),
            must_stop: Notify::new(),
        }
    }

    /// Returns when the controller has permitted it to stop.
    pub async fn run(self: Rc<Broker>) {
        let [_, _, high, low] = self.id.0.to_be_bytes();
        let listener = TcpListener::bind((Ipv4Addr::new(127, 78, high, low), 0))
            .await
            .expect("a port");
        let mut link = self.world.link(self.id.to_string(), HEARTBEAT_TIMEOUT);
        self.register(&mut link, listener.local_addr().expect("an address"))
            .await;
        self.world.live.borrow_mut().insert(self.id);
        tokio::select! {
            () = self.send_heartbeats(link) => {}
            () = self.fetch() => {}
            () = self.alter_partitions() => {}
            () = answer_probes(listener) => {}
        }
    }

    /// Begins a controlled shutdown.
    pub fn stop(&self) {
        self.world.live.borrow_mut().remove(&self.id);
        self.must_stop.notify_one();
    }

    /// Makes it add all active replicas to these ISRs, as soon as it has no such request in flight.
    pub fn extend_isrs(&self, partitions: Vec<TopicIdPartition>) {
        self.short_isrs.set(partitions);
        self.has_short_isrs.notify_one();
    }

    fn leader_and_offset(&self) -> (NodeId, Offset) {
        self.fetched.get().unwrap_or((
            self.world.leader.get(),
            self.world.end.get().offset.plus(-1),
        ))
    }

    async fn ask(
        &self,
        link: &mut Link,
        version: i16,
        request: impl Into<Request>,
    ) -> Option<Response> {
        let (leader, _) = self.leader_and_offset();
        link.call(self.world.voters[&leader], version, &request.into())
            .await
            .ok()
    }

    async fn register(&self, link: &mut Link, address: SocketAddr) {
        let mut request = requests::registration(&self.world.cluster_id, self.id.0, 0);
        request.incarnation_id = Uuid(uuid::Uuid::new_v4().into_bytes());
        request.previous_broker_epoch = self.epoch.get();
        request.rack = Some(format!("rack-{}", self.id.0 % RACKS));
        let listener = &mut request.listeners[0];
        (listener.host, listener.port) = (address.ip().to_string(), address.port());
        listener.security_protocol = i16::from(self.world.tls.is_some());
        loop {
            match self.ask(link, 4, request.clone()).await {
                Some(Response::BrokerRegistration(it)) if it.error_code.is_ok() => {
                    return self.epoch.set(it.broker_epoch);
                }
                _ => sleep(RETRY_PAUSE).await,
            }
        }
    }

    async fn send_heartbeats(&self, mut link: Link) {
        let (mut leaves, mut has_asked_to_leave) = (false, false);
        loop {
            let (leader, offset) = self.leader_and_offset();
            let request =
                requests::heartbeat((self.id.0, self.epoch.get()), offset.0, false, leaves);
            let pause = match self.ask(&mut link, 1, request).await {
                Some(Response::BrokerHeartbeat(it)) if it.should_shut_down => return,
                Some(Response::BrokerHeartbeat(it)) if it.error_code.is_ok() && !it.is_fenced => {
                    self.known_to.set(leader);
                    // Java's broker repeats only its first request to stop at once.
                    let hurries = leaves && !has_asked_to_leave;
                    has_asked_to_leave = leaves;
                    if hurries {
                        RETRY_PAUSE
                    } else {
                        HEARTBEAT_INTERVAL
                    }
                }
                _ => RETRY_PAUSE,
            };
            leaves |= timeout(pause, self.must_stop.notified()).await.is_ok();
        }
    }

    async fn fetch(&self) {
        self.may_fetch.notified().await;
        let mut fetcher = Fetcher::new(self.id, &self.world);
        loop {
            fetcher.next(&self.world).await;
            let committed = fetcher.end.offset.min(fetcher.high_watermark).plus(-1);
            self.fetched.set(Some((
                fetcher.voter,
                committed.max(self.leader_and_offset().1),
            )));
        }
    }

    async fn alter_partitions(&self) {
        let mut link = self.world.link(self.id.to_string(), REQUEST_TIMEOUT);
        loop {
            self.has_short_isrs.notified().await;
            let request = AlterPartitionRequest {
                broker_id: self.id,
                broker_epoch: self.epoch.get(),
                topics: self
                    .short_isrs
                    .take()
                    .into_iter()
                    .filter_map(|it| self.extended_isr(it))
                    .collect(),
                ..Default::default()
            };
            let began = Instant::now();
            let is_accepted = |response| matches!(response, Some(Response::AlterPartition(it)) if it.error_code.is_ok());
            while !is_accepted(self.ask(&mut link, 2, request.clone()).await) {
                sleep(RETRY_PAUSE).await;
            }
            self.world
                .longest_isr_wait
                .update(|it| it.max(began.elapsed()));
        }
    }

    fn extended_isr(&self, key: TopicIdPartition) -> Option<RequestTopicData> {
        let state = self.world.state.borrow();
        let partition = state.topics.partition(key)?;
        let new_isr = Vec::from_iter(
            partition
                .replicas
                .iter()
                .copied()
                .filter(|id| state.brokers.is_active(*id)),
        );
        (new_isr.len() > partition.isr.len()).then(|| RequestTopicData {
            topic_id: key.topic_id,
            partitions: vec![RequestPartitionData {
                partition_index: key.partition_id,
                leader_epoch: partition.leader_epoch,
                partition_epoch: partition.partition_epoch,
                new_isr,
                ..Default::default()
            }],
            ..Default::default()
        })
    }
}

/// Controllers leave some connections idle. All close when this future is dropped.
async fn answer_probes(listener: TcpListener) {
    let mut connections = JoinSet::new();
    loop {
        let (mut socket, _) = listener.accept().await.expect("a connection");
        while connections.try_join_next().is_some() {}
        connections.spawn(async move {
            if let Ok(1..) = socket.read(&mut [0; 4096]).await {
                let _may_have_left = socket.write_all(&[0]).await;
            }
        });
    }
}
