//! Three real controllers with simulated brokers, and what can happen to them.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    time::{Duration, Instant},
};

use kraftd::{
    metadata::{State, topics::Mark},
    protocol::{BrokerEpoch, NodeId, api::Request, messages::create_acls::CreateAclsRequest},
};
use tokio::{
    task::{JoinHandle, spawn_local},
    time::{interval, sleep},
};

use crate::{
    Shape,
    broker::{Broker, HEARTBEAT_INTERVAL},
    support::{
        self, DEFAULT_JVM, Kind, Settings,
        cluster::{Cluster, Node},
        processor_time, requests,
    },
    world::World,
};

pub const FIRST_BROKER: i32 = 100;
pub const SETTINGS: [(&str, Option<&str>); 3] = [
    ("retention.ms", Some("86400000")),
    ("cleanup.policy", Some("delete")),
    ("min.insync.replicas", Some("2")),
];
const TIMEOUT: Duration = Duration::from_secs(300);
const WRITE_INTERVAL: Duration = Duration::from_millis(50);
const ISR_INTERVAL: Duration = Duration::from_millis(200);
/// The topics or ACLs in one request.
const BATCH: usize = 500;

type Processes = BTreeMap<NodeId, (Rc<Broker>, JoinHandle<()>)>;

pub struct Fleet {
    pub cluster: Cluster,
    pub world: Rc<World>,
    brokers: Rc<RefCell<Processes>>,
    /// The processor time of the controllers that were killed.
    past_processor_time: Duration,
}

impl Fleet {
    /// The brokers do not fetch yet. Otherwise this would mostly copy the log a thousand times.
    pub async fn start(kind: Kind, shape: Shape) -> Fleet {
        let cluster = Cluster::start(&settings(kind, shape, 3));
        let world = Rc::new(World::of(&cluster));
        spawn_local(world.clone().follow());
        let fleet = Fleet {
            cluster,
            world,
            brokers: Rc::default(),
            past_processor_time: Duration::ZERO,
        };
        let ids = Vec::from_iter((FIRST_BROKER..).take(shape.brokers).map(NodeId));
        for some in ids.chunks(200) {
            fleet.start_brokers(some, false).await;
        }
        fleet.create(shape).await;
        fleet
    }

    /// From now on, the brokers fetch and extend their ISRs, and a client writes.
    pub async fn begin_traffic(&self) {
        let (ids, mut ticks) = (
            self.world.live.borrow().clone(),
            interval(Duration::from_millis(5)),
        );
        for id in ids {
            ticks.tick().await;
            self.broker(id).may_fetch.notify_one();
        }
        spawn_local(extend_isrs(self.world.clone(), self.brokers.clone()));
        spawn_local(write_steadily(self.world.clone()));
    }

    async fn create(&self, shape: Shape) {
        let (world, numbers) = (&self.world, Vec::from_iter(0..shape.topics.max(shape.acls)));
        let topics = numbers[..shape.topics]
            .chunks(BATCH)
            .map(|it| (7, create_topics(it)));
        let acls = numbers[..shape.acls]
            .chunks(BATCH)
            .map(|it| (3, create_acls(it)));
        let mut link = world.link("admin".to_owned(), TIMEOUT);
        for (version, request) in topics.chain(acls) {
            // After a change of the leader, the request may be lost.
            let size = |state: &State| state.topics.count() + state.acls.len();
            let before = size(&world.state.borrow());
            while size(&world.state.borrow()) == before {
                let epoch = world.end.get().epoch;
                let _shows_in_the_log = link
                    .call(world.voters[&world.leader.get()], version, &request)
                    .await;
                self.wait_for("new topics or ACLs", |it| {
                    size(it) > before || world.end.get().epoch != epoch
                })
                .await;
            }
        }
    }

    fn broker(&self, id: NodeId) -> Rc<Broker> {
        self.brokers.borrow()[&id].0.clone()
    }

    /// Starts brokers within one heartbeat interval.
    pub async fn launch_brokers(&self, ids: &[NodeId], fetch: bool) {
        let mut ticks = interval(HEARTBEAT_INTERVAL / ids.len() as u32);
        for id in ids {
            ticks.tick().await;
            let previous_epoch = self
                .brokers
                .borrow()
                .get(id)
                .map_or(BrokerEpoch::NONE, |it| it.0.epoch.get());
            let broker = Rc::new(Broker::new(*id, previous_epoch, self.world.clone()));
            if fetch {
                broker.may_fetch.notify_one();
            }
            self.brokers
                .borrow_mut()
                .insert(*id, (broker.clone(), spawn_local(broker.run())));
        }
    }

    /// Starts brokers, and returns when all replicas are in sync.
    pub async fn start_brokers(&self, ids: &[NodeId], fetch: bool) {
        self.launch_brokers(ids, fetch).await;
        let are_back = |state: &State| {
            state.topics.counts().under_replicated == 0
                && ids.iter().all(|id| state.brokers.is_active(*id))
        };
        self.wait_for("full ISRs", are_back).await;
    }

    pub async fn stop_brokers(&self, ids: &[NodeId]) {
        ids.iter().for_each(|id| self.broker(*id).stop());
        self.wait_for("the permission to stop", |_| {
            ids.iter()
                .all(|id| self.brokers.borrow()[id].1.is_finished())
        })
        .await;
        self.wait_until_fenced(ids).await;
    }

    pub fn kill_brokers(&self, ids: &[NodeId]) {
        for id in ids {
            self.world.live.borrow_mut().remove(id);
            self.brokers.borrow()[id].1.abort();
        }
    }

    pub async fn wait_until_fenced(&self, ids: &[NodeId]) {
        self.wait_for("fencings", |state| {
            ids.iter()
                .all(|id| state.brokers.get(*id).is_some_and(|it| it.fenced))
        })
        .await;
    }

    pub fn controller(&mut self, id: NodeId) -> &mut Node {
        self.cluster
            .controllers
            .iter_mut()
            .find(|it| it.id == id.0)
            .expect("a voter")
    }

    pub fn pid(&mut self, id: NodeId) -> u32 {
        self.controller(id).process().child().id()
    }

    /// Returns its id.
    pub fn kill_leader(&mut self) -> NodeId {
        let id = self.world.leader.get();
        let pid = self.pid(id);
        self.past_processor_time += processor_time(pid);
        self.controller(id).kill();
        id
    }

    /// Waits until another controller has answered a Fetch and a heartbeat of each live broker.
    pub async fn wait_until_all_have_left(&self, old_leader: NodeId) {
        let have_left = |_: &State| {
            self.world
                .live
                .borrow()
                .iter()
                .all(|id| self.broker(*id).known_to.get() != old_leader)
        };
        self.wait_for("heartbeats at the new leader", have_left)
            .await;
    }

    /// Starts a killed controller, and waits until it has registered.
    pub async fn start_controller(&mut self, id: NodeId) {
        let incarnation = |state: &State| {
            state
                .controllers
                .iter()
                .find(|it| it.controller_id == id)
                .map(|it| it.incarnation_id)
        };
        let old = incarnation(&self.world.state.borrow());
        self.controller(id).start();
        self.wait_for("the registration of a controller", |state| {
            incarnation(state) != old
        })
        .await;
    }

    /// Returns the processor time of all controllers so far. All must be running.
    pub fn processor_time(&mut self) -> Duration {
        let pids = self
            .cluster
            .controllers
            .iter_mut()
            .map(|it| it.process().child().id());
        self.past_processor_time + pids.map(processor_time).sum::<Duration>()
    }

    pub async fn wait_for(&self, what: &str, is_done: impl Fn(&State) -> bool) {
        let began = Instant::now();
        while !is_done(&self.world.state.borrow()) {
            assert!(began.elapsed() < TIMEOUT, "timed out waiting for {what}");
            sleep(Duration::from_millis(10)).await;
        }
    }
}

pub fn settings(kind: Kind, shape: Shape, voters: usize) -> Settings {
    let mut settings = Settings::new(kind, voters, 0)
        .with("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .with("super.users=User:ANONYMOUS")
        .with("kraftd.fence.dead.brokers=true");
    settings.controller_jvm = DEFAULT_JVM;
    match shape.tls {
        true => support::over_tls(settings),
        false => settings,
    }
}

pub fn topic_name(number: usize) -> String {
    format!("team-{}.topic-{number}", number % 100)
}

fn create_topics(numbers: &[usize]) -> Request {
    let topics = numbers
        .iter()
        .map(|it| requests::configured(requests::topic(&topic_name(*it), 3, 3), &SETTINGS));
    requests::create(topics.collect(), false)
}

pub fn create_acls(numbers: &[usize]) -> Request {
    let creations = numbers
        .iter()
        .map(|it| requests::right_to_read(&format!("user-{it}"), &topic_name(it / 5)));
    CreateAclsRequest {
        creations: creations.collect(),
        ..Default::default()
    }
    .into()
}

/// Tells the leaders of partitions which followers have caught up. The first broker always sends a request, to sample
/// the wait.
async fn extend_isrs(world: Rc<World>, brokers: Rc<RefCell<Processes>>) {
    loop {
        sleep(ISR_INTERVAL).await;
        let (state, live) = (world.state.borrow(), world.live.borrow());
        let active = live.iter().filter(|id| state.brokers.is_active(**id));
        let short =
            BTreeSet::from_iter(active.flat_map(|id| state.topics.with(Mark::OutOfSync(*id))));
        let mut by_leader = BTreeMap::from([(NodeId(FIRST_BROKER), Vec::new())]);
        for (key, leader) in state
            .topics
            .each(short.into_iter())
            .filter_map(|(key, it)| Some((key, it.leader?)))
        {
            by_leader.entry(leader).or_default().push(key);
        }
        by_leader
            .into_iter()
            .for_each(|(leader, keys)| brokers.borrow()[&leader].0.extend_isrs(keys));
    }
}

async fn write_steadily(world: Rc<World>) {
    let mut link = world.link("admin".to_owned(), TIMEOUT);
    for number in 0..=usize::MAX {
        let request = support::write(number);
        let _may_fail = tokio::join!(
            link.call(world.voters[&world.leader.get()], 1, &request),
            sleep(WRITE_INTERVAL)
        );
    }
}
