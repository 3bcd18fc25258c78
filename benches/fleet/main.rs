//! Compares kraftd with Java on clusters with many brokers and small topics. `scripts/bench.sh fleet [WORD...]` runs
//! these parts, or those that are named:
//!
//! - `small` and `large`: a day with 100 or 1,000 brokers. `small-tls` and `large-tls` are the same with TLS.
//! - `memory`: 100,000 topics.
//! - `requests`: the largest requests on 200,000 topics while a rack is down, for kraftd alone.
//! - `growth`: the same day with ten times the brokers, topics or ACLs, for kraftd alone.
//! - `costs`: each request and command at 20,000 and 200,000 topics, with five ACLs each, for kraftd alone.
//! - `start`: the start of one voter with a million ACLs.
//!
//! The word `alone` leaves out Java. `KRAFTD_OTHER_BUILD=PROGRAM` adds another build of kraftd.

use std::{
    env,
    time::{Duration, Instant},
};

use kraftd::{
    controller::apis::served_versions,
    protocol::{NodeId, api::Response},
};
use tokio::{runtime, task::LocalSet, time::sleep};

use self::{
    broker::RACKS,
    fleet::{FIRST_BROKER, Fleet},
    support::{
        Kind, cluster::Cluster, first_commit, kafka, machine, other_build, peak_resident_kib,
        process, resident_kib,
    },
};

mod broker;
mod costs;
mod fetcher;
mod fleet;
mod large_requests;
mod link;
#[path = "../support/mod.rs"]
mod support;
mod usage;
mod world;

/// Each topic has three partitions with three replicas, and three settings.
#[derive(Clone, Copy, Debug)]
struct Shape {
    brokers: usize,
    topics: usize,
    acls: usize,
    tls: bool,
}

impl Shape {
    fn rack(self) -> Vec<NodeId> {
        (FIRST_BROKER..)
            .take(self.brokers)
            .filter(|id| id % RACKS == 0)
            .map(NodeId)
            .collect()
    }
}

const SMALL: Shape = Shape {
    brokers: 100,
    topics: 2_000,
    acls: 10_000,
    tls: false,
};
const LARGE: Shape = Shape {
    brokers: 1_000,
    ..SMALL
};
const DAYS: [(&str, Shape); 4] = [
    ("small", SMALL),
    ("small-tls", Shape { tls: true, ..SMALL }),
    ("large", LARGE),
    ("large-tls", Shape { tls: true, ..LARGE }),
];
const TENFOLD: [(&str, Shape); 4] = [
    ("small", SMALL),
    ("brokers", LARGE),
    (
        "topics",
        Shape {
            topics: 10 * SMALL.topics,
            ..SMALL
        },
    ),
    (
        "ACLs",
        Shape {
            acls: 10 * SMALL.acls,
            ..SMALL
        },
    ),
];
const MANY_TOPICS: Shape = Shape {
    topics: 100_000,
    acls: 0,
    ..SMALL
};
const LARGEST: Shape = Shape {
    topics: 200_000,
    acls: 100_000,
    ..LARGE
};
const MANY_ACLS: Shape = Shape {
    brokers: 0,
    topics: 0,
    acls: 1_000_000,
    tls: false,
};
/// The rolling restart ends after this many brokers.
const ROLLED_BROKERS: usize = 3;
/// The pause after an event. It is longer than a session, so a broker that the event has cut off is fenced by then.
const REST: Duration = Duration::from_secs(11);

fn main() {
    process::raise_limit_of_open_files();
    let parts = Vec::from_iter(
        env::args()
            .skip(1)
            .filter(|it| it != "--bench" && it != "alone"),
    );
    let is_wanted = |part: &str| parts.is_empty() || parts.iter().any(|it| it == part);
    let java = env::args()
        .all(|it| it != "alone")
        .then_some(("Java", Kind::Java(kafka::RELEASE)));
    let kinds = [
        java,
        other_build().map(|it| ("other", it)),
        Some(("kraftd", Kind::Kraftd)),
    ];
    let contenders = |shape| {
        Vec::from_iter(
            kinds
                .iter()
                .flatten()
                .map(|(name, kind)| (*name, *kind, shape)),
        )
    };
    println!("{}", machine());
    for (_, shape) in DAYS.into_iter().filter(|(part, _)| is_wanted(part)) {
        compare(&contenders(shape), day);
    }
    if is_wanted("memory") {
        compare(&contenders(MANY_TOPICS), memory);
    }
    if is_wanted("requests") {
        compare(&[("kraftd", Kind::Kraftd, LARGEST)], requests);
    }
    if is_wanted("costs") {
        costs::print();
    }
    if is_wanted("start") {
        compare(&contenders(MANY_ACLS), start);
    }
    if is_wanted("growth") {
        compare(
            &TENFOLD.map(|(name, shape)| (name, Kind::Kraftd, shape)),
            day,
        );
    }
}

/// Measures one contender after the other, and prints a column for each, with its ratio to the first.
fn compare(contenders: &[(&str, Kind, Shape)], measure: impl AsyncFn(Kind, Shape) -> Figures) {
    let columns = Vec::from_iter(contenders.iter().map(|(name, kind, shape)| {
        eprintln!("{name}: {shape:?}");
        block_on(measure(*kind, *shape)).0
    }));
    let names = contenders
        .iter()
        .map(|(name, ..)| format!("{name:>10}{:>8}", "ratio"));
    println!(
        "\n{:<64}{}",
        format!("{:?}", contenders[0].2),
        String::from_iter(names)
    );
    for (row, (name, first)) in columns[0].iter().enumerate() {
        let cells = columns
            .iter()
            .map(|it| it[row].1)
            .map(|value| match *first > 0.0 {
                true => format!("{value:>10.2}{:>8.2}", value / first),
                false => format!("{value:>10.2}{:>8}", ""),
            });
        println!("{name:<64}{}", String::from_iter(cells));
    }
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    let runtime = runtime::Builder::new_current_thread().enable_all().build();
    LocalSet::new().block_on(&runtime.expect("a runtime"), work)
}

async fn day(kind: Kind, shape: Shape) -> Figures {
    let (mut fleet, mut figures) = (Fleet::start(kind, shape).await, Figures::default());
    let rack = shape.rack();
    fleet.begin_traffic().await;
    sleep(REST).await;
    fleet.world.longest_isr_wait.take();

    let (began, leader) = (Instant::now(), fleet.kill_leader());
    fleet.wait_until_all_have_left(leader).await;
    figures.time("failover: all brokers are back", began.elapsed());
    fleet.start_controller(leader).await;
    figures.isr_wait(&fleet);
    sleep(REST).await;
    fleet.world.longest_isr_wait.take();

    let (began, leader) = (Instant::now(), fleet.kill_leader());
    fleet.kill_brokers(&rack);
    let (back, fenced) = tokio::join!(
        time_since(began, fleet.wait_until_all_have_left(leader)),
        time_since(began, fleet.wait_until_fenced(&rack))
    );
    figures.time("a rack dies with the leader: the others are back", back);
    figures.time("  the dead are fenced", fenced);
    fleet.start_controller(leader).await;
    figures.isr_wait(&fleet);
    sleep(REST).await;
    fleet.world.longest_isr_wait.take();

    figures.time(
        "the rack starts: all ISRs are full",
        time_since(Instant::now(), fleet.start_brokers(&rack, true)).await,
    );
    figures.isr_wait(&fleet);

    let began = Instant::now();
    for one in rack.chunks(1).take(ROLLED_BROKERS) {
        fleet.stop_brokers(one).await;
        fleet.start_brokers(one, true).await;
    }
    figures.time(
        "rolling restart, for each broker",
        began.elapsed() / ROLLED_BROKERS as u32,
    );
    figures.isr_wait(&fleet);
    let pid = fleet.pid(fleet.world.leader.get());
    let (open_files, resident) = (usage::open_files(pid), resident_kib(pid));

    figures.time(
        "the rack stops gracefully",
        time_since(Instant::now(), fleet.stop_brokers(&rack)).await,
    );
    figures.isr_wait(&fleet);

    figures.add(
        "live brokers fenced",
        fleet.world.live_brokers_fenced.get().into(),
    );
    figures.time("processor time of all controllers", fleet.processor_time());
    figures.add("open files of the leader", open_files as f64);
    figures.memory("resident memory of the leader", resident);
    figures.memory("  its peak", peak_resident_kib(pid).expect("it runs"));
    figures
}

async fn memory(kind: Kind, shape: Shape) -> Figures {
    let (mut fleet, mut figures) = (Fleet::start(kind, shape).await, Figures::default());
    fleet.begin_traffic().await;
    sleep(REST).await;
    let leader = fleet.world.leader.get();
    let pid = fleet.pid(leader);
    figures.memory("resident memory of the leader", resident_kib(pid));
    figures.memory("  its peak", peak_resident_kib(pid).expect("it runs"));
    let kib = match kind {
        Kind::Java(_) => (usage::live_heap_bytes(pid).await / 1024.0) as u64,
        _ => resident_kib(pid),
    };
    figures.memory("Java's live heap, and kraftd's resident memory", kib);
    for words in ["broker list", "broker can-stop 100"] {
        let mut command = match kind {
            Kind::OtherBuild(program) => process::new_command(program),
            _ => process::new_command(testing::kraftd()),
        };
        command
            .args(words.split(' '))
            .arg("--bootstrap-controller")
            .arg(fleet.world.voters[&leader].to_string());
        let (peak_kib, time, status) = usage::of_command(command).await;
        assert!(status.success(), "{words}: {status}");
        figures.time(&format!("kraftd {words}"), time);
        figures.memory("  its memory", peak_kib);
    }
    figures
}

/// The brokers do not fetch here, because they would keep the cores busy with the records of these requests.
async fn requests(kind: Kind, shape: Shape) -> Figures {
    let requests = large_requests::all(0..shape.topics);
    let (mut fleet, mut figures) = (Fleet::start(kind, shape).await, Figures::default());
    let (world, first_epoch) = (fleet.world.clone(), fleet.world.end.get().epoch);
    fleet.kill_brokers(&shape.rack());
    fleet.wait_until_fenced(&shape.rack()).await;
    let mut link = world.link("admin".to_owned(), Duration::from_secs(60));
    for (name, request) in requests {
        sleep(Duration::from_secs(1)).await;
        let version = *served_versions(request.api_key()).expect("an API").end();
        let leader = world.voters[&world.leader.get()];
        let stall = usage::longest_stall(leader, async {
            drop(
                link.call(leader, version, &request)
                    .await
                    .expect("a response"),
            )
        });
        figures.time(&format!("stall by {name}"), stall.await);
    }
    figures.memory(
        "peak memory of the leader",
        peak_resident_kib(fleet.pid(world.leader.get())).expect("it runs"),
    );
    let others = Vec::from_iter(world.live.borrow().clone());
    fleet.kill_brokers(&others);
    fleet.wait_until_fenced(&others).await;
    let epoch = world.end.get().epoch;
    figures.add(
        "elections, until all brokers have died",
        (epoch.0 - first_epoch.0).into(),
    );
    fleet.kill_leader();
    sleep(2 * REST).await;
    figures.add(
        "elections after kill -9 of the leader",
        (world.end.get().epoch.0 - epoch.0).into(),
    );
    let (began, all) = (Instant::now(), [others, shape.rack()].concat());
    fleet.launch_brokers(&all, false).await;
    fleet
        .wait_for("leaders", |state| state.topics.counts().offline == 0)
        .await;
    figures.time(
        "all brokers start: all partitions have leaders",
        began.elapsed(),
    );
    figures.add(
        "live brokers fenced",
        world.live_brokers_fenced.get().into(),
    );
    figures
}

/// Times starts from the newest snapshot and the log after it.
async fn start(kind: Kind, shape: Shape) -> Figures {
    const STARTS: usize = 3;
    let mut settings = fleet::settings(kind, shape, 1);
    // Java's default heap is too small.
    settings.controller_jvm = &["-Xmx4G", "-Xms4G", "-XX:+UseG1GC"];
    let (mut cluster, mut figures) = (Cluster::start(&settings), Figures::default());
    let voter = &mut cluster.controllers[0];
    first_commit(&[voter.port]);
    let mut client = voter.connect().expect("a connection");
    for numbers in Vec::from_iter(0..shape.acls).chunks(5_000) {
        let created = client.exchange(3, &fleet::create_acls(numbers));
        let is_created =
            |it| matches!(it, Response::CreateAcls(it) if it.results[0].error_code.is_ok());
        assert!(created.is_ok_and(is_created));
    }
    sleep(REST).await;
    let mut times = [(); STARTS].map(|()| {
        voter.kill();
        let began = Instant::now();
        voter.start();
        first_commit(&[voter.port]);
        began.elapsed()
    });
    times.sort();
    figures.time("start to the first commit, median", times[STARTS / 2]);
    let pid = voter.process().child().id();
    figures.memory("peak memory", peak_resident_kib(pid).expect("it runs"));
    figures
}

async fn time_since(began: Instant, work: impl Future<Output = ()>) -> Duration {
    work.await;
    began.elapsed()
}

/// The results of one contender.
#[derive(Default)]
struct Figures(Vec<(String, f64)>);

impl Figures {
    fn add(&mut self, name: &str, value: f64) {
        eprintln!("  {name}: {value:.2}");
        self.0.push((name.to_owned(), value));
    }

    fn time(&mut self, name: &str, time: Duration) {
        self.add(&format!("{name} (s)"), time.as_secs_f64());
    }

    fn memory(&mut self, name: &str, kib: u64) {
        self.add(&format!("{name} (MB)"), kib as f64 * 1024.0 / 1e6);
    }

    fn isr_wait(&mut self, fleet: &Fleet) {
        self.time(
            "  longest wait of AlterPartition",
            fleet.world.longest_isr_wait.take(),
        );
    }
}
