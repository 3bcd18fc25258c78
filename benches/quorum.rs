//! Compares kraftd's quorum with Java's, in one run and with the same client: how long a commit takes, how long the
//! cluster has no controller after `kill -9`, how long a start takes, and how much memory it needs.
//!
//! Run it with `scripts/bench.sh quorum`, which needs a JDK and Maven (see scripts/setup.sh). Each contender has
//! three voters, with their logs in the system's folder for temporary files. The rounds of the contenders alternate,
//! so that a slow minute of the machine affects all of them.
//!
//! Failovers are also measured with a delay between the voters, but not to the client. That needs the namespaces of
//! `kraftd chaos`. `scripts/bench.sh quorum failover` measures only the failovers.
//!
//! `KRAFTD_OTHER_BUILD=PROGRAM` compares with another build of kraftd instead of Java.

use std::{
    env,
    net::SocketAddr,
    os::unix::process::CommandExt,
    thread,
    time::{Duration, Instant},
};

use kraftd::{
    chaos::{
        network::{Network, Trouble},
        sandbox::Sandbox,
    },
    protocol::{NodeId, api::Response},
};
use rustix::process::Signal;
use support::{
    DEFAULT_JVM, Kind, Settings,
    client::Client,
    cluster::{Cluster, ELECTION_TIMEOUT, Node},
    first_commit_at, is_committed, kafka, machine, quantile, requests, resident_kib, write_many,
};
use testing::sandbox;

mod support;

const IDS: [i32; 3] = [1, 2, 3];
const COMMIT_ROUNDS: usize = 6;
const COMMITS: usize = 100;
const FAILOVERS: usize = 5;
const HANGS: usize = 10;
const STARTS: usize = 9;

/// Round trips between voters: in the zones of one region, and in neighbouring regions.
const ROUND_TRIPS: [Duration; 2] = [Duration::from_millis(2), Duration::from_millis(30)];

/// Number of records in one write.
const SIZES: [usize; 4] = [1, 10, 100, 1_000];
/// Number of clients that write at the same time, one record in each write.
const CROWDS: [usize; 3] = [1, 8, 32];
const WRITES_OF_A_CROWD: usize = 320;

/// Makes a write with a number, and checks that it is committed.
type Write = fn(&mut Client, usize);

/// Writes that wait in the queue of the controller thread, which a small change of settings does not.
const OTHER_WRITES: [(&str, Write); 2] =
    [("CreateTopics", create_topic), ("forwarded write", forward)];

/// Number of commits before the first measured round, in which Java compiles its hot code.
const WARM_UP: usize = 600;

struct Contender {
    name: &'static str,
    settings: Settings,
    cluster: Cluster,
    /// One list for each of [`SIZES`].
    commits: [Vec<Duration>; SIZES.len()],
    /// One list for each of [`OTHER_WRITES`].
    other_writes: [Vec<Duration>; OTHER_WRITES.len()],
    /// How long all of [`WRITES_OF_A_CROWD`] took, one list for each of [`CROWDS`].
    crowds: [Vec<Duration>; CROWDS.len()],
    failovers: Vec<Duration>,
    /// One list for each of [`ROUND_TRIPS`].
    distant_failovers: [Vec<Duration>; ROUND_TRIPS.len()],
    hangs: Vec<Duration>,
    starts: Vec<Duration>,
    resident_mib: u64,
}

fn main() {
    let network = enter_sandbox();
    let mut contenders = contenders();
    let only_failovers = env::args().any(|it| it == "failover");
    if only_failovers {
        contenders.iter_mut().for_each(Contender::start_warm);
        measure_failovers(&mut contenders);
    } else {
        measure_on_loopback(&mut contenders);
    }
    match network {
        Some(network) => measure_distant_failovers(&mut contenders, &network),
        None => {
            eprintln!("Failovers with delays are left out: they need user namespaces and iproute2.")
        }
    }
    report(
        &mut contenders,
        if only_failovers {
            failover_figures
        } else {
            figures
        },
    );
}

/// Starts this program again in the sandbox, unless it is there. Returns `None` if this machine has no namespaces.
fn enter_sandbox() -> Option<Network> {
    let network = sandbox::enter(&IDS);
    if network.is_none() && Sandbox::probe().has_namespaces() {
        // The sandbox cannot download the jars.
        kafka::classpath(kafka::RELEASE);
        let error = sandbox::this_program().args(env::args().skip(1)).exec();
        panic!("cannot enter the sandbox: {error}");
    }
    network
}

fn contenders() -> Vec<Contender> {
    match env::var("KRAFTD_OTHER_BUILD") {
        Ok(program) => {
            let of = |kind| {
                let mut settings = Settings::new(kind, 3, 0);
                settings.format_arguments.clear();
                settings
            };
            let other = Kind::OtherBuild(program.leak());
            vec![
                Contender::new("other build", &of(other)),
                Contender::new("this build", &of(Kind::Kraftd)),
            ]
        }
        Err(_) => {
            let mut java = Settings::new(Kind::Java(kafka::RELEASE), 3, 0);
            java.controller_jvm = DEFAULT_JVM;
            let without_linger = java.clone().with("controller.quorum.append.linger.ms=0");
            vec![
                Contender::new("Java", &java),
                Contender::new("Java, linger 0", &without_linger),
                Contender::new("kraftd", &Settings::new(Kind::Kraftd, 3, 0)),
            ]
        }
    }
}

fn measure_on_loopback(contenders: &mut [Contender]) {
    eprintln!("starts");
    for _ in 0..STARTS {
        contenders.iter_mut().for_each(Contender::start);
    }
    contenders.iter().for_each(Contender::warm_up);
    contenders.iter_mut().for_each(Contender::weigh);
    eprintln!("commits");
    for _ in 0..COMMIT_ROUNDS {
        contenders.iter_mut().for_each(Contender::commit_all);
    }
    measure_failovers(contenders);
    eprintln!("leaders that hang");
    for _ in 0..HANGS {
        contenders.iter_mut().for_each(Contender::hang);
    }
}

fn measure_failovers(contenders: &mut [Contender]) {
    eprintln!("failovers");
    for _ in 0..FAILOVERS {
        contenders.iter_mut().for_each(Contender::fail_over);
    }
}

fn measure_distant_failovers(contenders: &mut [Contender], network: &Network) {
    contenders.iter_mut().for_each(Contender::move_to_hosts);
    for (index, round_trip) in ROUND_TRIPS.into_iter().enumerate() {
        eprintln!("failovers with round trips of {round_trip:?}");
        let delay = Trouble::Delayed(round_trip / 2);
        for id in IDS {
            network.begin(NodeId(id), &delay).expect("a route");
        }
        for _ in 0..FAILOVERS {
            for contender in &mut *contenders {
                let outage = contender.without_leader(Node::kill, Node::start);
                contender.distant_failovers[index].push(outage);
            }
        }
        for id in IDS {
            network.end(NodeId(id), &delay).expect("a route");
        }
    }
}

impl Contender {
    fn new(name: &'static str, settings: &Settings) -> Contender {
        let settings = settings.clone().with("broker.session.timeout.ms=3600000");
        Contender {
            name,
            cluster: Cluster::format(&settings),
            settings,
            commits: Default::default(),
            other_writes: Default::default(),
            crowds: Default::default(),
            failovers: Vec::new(),
            distant_failovers: Default::default(),
            hangs: Vec::new(),
            starts: Vec::new(),
            resident_mib: 0,
        }
    }

    /// Ends all processes, and measures the time from their start to a committed write.
    fn start(&mut self) {
        for node in &mut self.cluster.controllers {
            node.kill_if_running();
        }
        let start = Instant::now();
        for node in &mut self.cluster.controllers {
            node.start();
        }
        first_commit_at(&self.addresses());
        self.starts.push(start.elapsed());
    }

    /// Replaces the cluster by one in which each voter has its own host.
    fn move_to_hosts(&mut self) {
        self.settings.place = sandbox::place;
        self.cluster = Cluster::format(&self.settings);
        self.start_warm();
    }

    fn start_warm(&mut self) {
        self.cluster.start_nodes();
        self.warm_up();
    }

    fn warm_up(&self) {
        self.cluster.fake_broker(100);
        let mut client = self.client();
        commit(&mut client, WARM_UP, 1);
        for (_, write) in OTHER_WRITES {
            (0..COMMITS).for_each(|number| write(&mut client, number));
        }
    }

    /// Measures a round of writes of every size and with every number of clients.
    fn commit_all(&mut self) {
        for (index, records) in SIZES.into_iter().enumerate() {
            let mut commits = commit(&mut self.client(), COMMITS, records);
            self.commits[index].append(&mut commits);
        }
        for (index, (_, write)) in OTHER_WRITES.into_iter().enumerate() {
            let (mut client, times) = (self.client(), &mut self.other_writes[index]);
            for _ in 0..COMMITS {
                let start = Instant::now();
                write(&mut client, COMMITS + times.len());
                times.push(start.elapsed());
            }
        }
        for (index, crowd) in CROWDS.into_iter().enumerate() {
            let clients: Vec<_> = (0..crowd).map(|_| self.client()).collect();
            let start = Instant::now();
            thread::scope(|scope| {
                for mut client in clients {
                    scope.spawn(move || commit(&mut client, WRITES_OF_A_CROWD / crowd, 1));
                }
            });
            self.crowds[index].push(start.elapsed());
        }
    }

    /// Connects to the active controller.
    fn client(&self) -> Client {
        let leader = self.cluster.wait_for_leader(ELECTION_TIMEOUT);
        let client = self.cluster.controllers[leader.index].connect();
        client.expect("a connection to the leader")
    }

    /// Measures the time from `kill -9` of the leader until the others have committed a write.
    fn fail_over(&mut self) {
        let outage = self.without_leader(Node::kill, Node::start);
        self.failovers.push(outage);
    }

    /// Measures the time from SIGSTOP of the leader until the others have committed a write. Its connections stay open.
    fn hang(&mut self) {
        let outage = self.without_leader(
            |leader| leader.process().signal(Signal::STOP),
            |leader| leader.process().signal(Signal::CONT),
        );
        self.hangs.push(outage);
    }

    /// Stops the leader, returns the time until the others have committed a write, and resumes it.
    fn without_leader(&mut self, stop: impl Fn(&mut Node), resume: impl Fn(&mut Node)) -> Duration {
        let leader = self.cluster.wait_for_leader(ELECTION_TIMEOUT);
        let mut others = self.addresses();
        others.remove(leader.index);
        let start = Instant::now();
        stop(&mut self.cluster.controllers[leader.index]);
        first_commit_at(&others);
        let outage = start.elapsed();
        resume(&mut self.cluster.controllers[leader.index]);
        self.cluster.wait_until_caught_up(leader.index);
        // Waits until the others have settled after the return of this voter.
        thread::sleep(Duration::from_secs(1));
        outage
    }

    /// Measures the average resident memory of a controller.
    fn weigh(&mut self) {
        let mut kib = 0;
        for node in &mut self.cluster.controllers {
            kib += resident_kib(node.process().child().id());
        }
        self.resident_mib = kib / 3 / 1024;
    }

    fn addresses(&self) -> Vec<SocketAddr> {
        self.cluster.controllers.iter().map(Node::address).collect()
    }
}

/// Commits one write after the other, and returns how long each took.
fn commit(client: &mut Client, count: usize, records: usize) -> Vec<Duration> {
    let commit = |number: usize| {
        let write = write_many(number, records);
        let start = Instant::now();
        let answer = client.exchange(1, &write).expect("an answer");
        assert!(is_committed(&answer), "{answer:?}");
        start.elapsed()
    };
    (0..count).map(commit).collect()
}

/// Creates a topic with one partition.
fn create_topic(client: &mut Client, number: usize) {
    let topic = requests::topic(&format!("topic-{number}"), 1, 1);
    let answer = client.exchange(7, &requests::create(vec![topic], false));
    let is_created =
        matches!(&answer, Ok(Response::CreateTopics(it)) if it.topics[0].error_code.is_ok());
    assert!(is_created, "{answer:?}");
}

/// Changes a setting in an Envelope, as a broker does for its clients.
fn forward(client: &mut Client, number: usize) {
    let answer = client.exchange(0, &requests::envelope(1, &write_many(number, 1)).into());
    let is_handled = matches!(&answer, Ok(Response::Envelope(it)) if it.error_code.is_ok());
    assert!(is_handled, "{answer:?}");
}

/// A name, whether a higher value is better, and a value.
type Figure = (String, bool, f64);

fn report(contenders: &mut [Contender], figures: fn(&mut Contender) -> Vec<Figure>) {
    println!("{}\n", machine());
    let rows: Vec<_> = contenders.iter_mut().map(figures).collect();
    print!("{:<34}", "three voters");
    contenders
        .iter()
        .for_each(|contender| print!("{:>16}", contender.name));
    println!("{:>28}", "others' / ours");
    for (index, (name, is_rate, _)) in rows[0].iter().enumerate() {
        print!("{name:<34}");
        let values: Vec<f64> = rows.iter().map(|row| row[index].2).collect();
        values.iter().for_each(|value| print!("{value:>16.2}"));
        let (ours, others) = values.split_last().expect("contenders");
        for other in others {
            let ratio = if *is_rate { ours / other } else { other / ours };
            print!("{ratio:>13.1}x");
        }
        println!();
    }
}

fn figures(contender: &mut Contender) -> Vec<Figure> {
    let mut figures = Vec::new();
    let writes = SIZES
        .map(|records| format!("write of {records}"))
        .into_iter();
    let writes = writes.chain(OTHER_WRITES.map(|(name, _)| name.to_owned()));
    let times = contender
        .commits
        .iter_mut()
        .chain(&mut contender.other_writes);
    for (times, write) in times.zip(writes) {
        times.sort();
        for (name, share) in [("p50", 0.5), ("p99", 0.99)] {
            let name = format!("{write}, {name} (ms)");
            figures.push((name, false, quantile(times, share)));
        }
    }
    for (times, clients) in contender.crowds.iter_mut().zip(CROWDS) {
        times.sort();
        let rate = WRITES_OF_A_CROWD as f64 * 1e3 / quantile(times, 0.5);
        figures.push((format!("writes of {clients} at once (1/s)"), true, rate));
    }
    figures.extend(failover_figures(contender));
    let Contender { hangs, starts, .. } = contender;
    hangs.sort();
    starts.sort();
    let mut time = |name: &str, value| figures.push((name.to_owned(), false, value));
    time("hanging leader, p50 (ms)", quantile(hangs, 0.5));
    time("hanging leader, slowest (ms)", quantile(hangs, 1.0));
    time("start, p50 (ms)", quantile(starts, 0.5));
    time("start, slowest (ms)", quantile(starts, 1.0));
    time("memory (MiB)", contender.resident_mib as f64);
    figures
}

fn failover_figures(contender: &mut Contender) -> Vec<Figure> {
    let mut rows = vec![("failover".to_owned(), &mut contender.failovers)];
    let names = ROUND_TRIPS.map(|it| format!("failover, RTT {} ms", it.as_millis()));
    rows.extend(names.into_iter().zip(&mut contender.distant_failovers));
    let mut figures = Vec::new();
    for (row, times) in rows.into_iter().filter(|(_, times)| !times.is_empty()) {
        times.sort();
        for (name, share) in [("p50", 0.5), ("slowest", 1.0)] {
            figures.push((format!("{row}, {name} (ms)"), false, quantile(times, share)));
        }
    }
    figures
}
