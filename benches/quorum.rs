//! Compares kraftd's quorum with Java's, in one run and with the same client: how long a commit takes, how long the
//! cluster has no controller after `kill -9`, how long a start takes, and how much memory it needs.
//!
//! Run it with `scripts/bench.sh quorum`, which needs a JDK and Maven (see scripts/setup.sh). Each contender has
//! three voters, with their logs in the system's folder for temporary files. The rounds of the contenders alternate,
//! so that a slow minute of the machine affects all of them.
//!
//! `KRAFTD_OTHER_BUILD=PROGRAM` compares with another build of kraftd instead of Java.

use std::{
    env, thread,
    time::{Duration, Instant},
};

use kraftd::protocol::api::Response;
use rustix::process::Signal;
use support::{
    DEFAULT_JVM, Kind, Settings,
    client::Client,
    cluster::{Cluster, ELECTION_TIMEOUT, Node},
    first_commit, is_committed, kafka, machine, quantile, requests, resident_kib, write_many,
};

mod support;

const COMMIT_ROUNDS: usize = 6;
const COMMITS: usize = 100;
const FAILOVERS: usize = 5;
const HANGS: usize = 10;
const STARTS: usize = 3;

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
    cluster: Cluster,
    /// One list for each of [`SIZES`].
    commits: [Vec<Duration>; SIZES.len()],
    /// One list for each of [`OTHER_WRITES`].
    other_writes: [Vec<Duration>; OTHER_WRITES.len()],
    /// How long all of [`WRITES_OF_A_CROWD`] took, one list for each of [`CROWDS`].
    crowds: [Vec<Duration>; CROWDS.len()],
    failovers: Vec<Duration>,
    hangs: Vec<Duration>,
    starts: Vec<Duration>,
    resident_mib: u64,
}

fn main() {
    let mut contenders = match env::var("KRAFTD_OTHER_BUILD") {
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
    };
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
    eprintln!("failovers");
    for _ in 0..FAILOVERS {
        contenders.iter_mut().for_each(Contender::fail_over);
    }
    eprintln!("leaders that hang");
    for _ in 0..HANGS {
        contenders.iter_mut().for_each(Contender::hang);
    }
    report(&mut contenders);
}

impl Contender {
    fn new(name: &'static str, settings: &Settings) -> Contender {
        Contender {
            name,
            cluster: Cluster::format(&settings.clone().with("broker.session.timeout.ms=3600000")),
            commits: Default::default(),
            other_writes: Default::default(),
            crowds: Default::default(),
            failovers: Vec::new(),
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
        first_commit(&self.ports());
        self.starts.push(start.elapsed());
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
        let port = self.cluster.controllers[leader.index].port;
        Client::connect(port).expect("a connection to the leader")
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
        let mut ports = self.ports();
        ports.remove(leader.index);
        let start = Instant::now();
        stop(&mut self.cluster.controllers[leader.index]);
        first_commit(&ports);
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

    fn ports(&self) -> Vec<u16> {
        self.cluster
            .controllers
            .iter()
            .map(|node| node.port)
            .collect()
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

fn report(contenders: &mut [Contender]) {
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

/// Returns the results of a contender: names, whether higher values are better, and values.
fn figures(contender: &mut Contender) -> Vec<(String, bool, f64)> {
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
    for times in [
        &mut contender.failovers,
        &mut contender.hangs,
        &mut contender.starts,
    ] {
        times.sort();
    }
    let Contender {
        failovers,
        hangs,
        starts,
        ..
    } = contender;
    let mut time = |name: &str, value| figures.push((name.to_owned(), false, value));
    time("failover, p50 (ms)", quantile(failovers, 0.5));
    time("failover, slowest (ms)", quantile(failovers, 1.0));
    time("hanging leader, p50 (ms)", quantile(hangs, 0.5));
    time("hanging leader, slowest (ms)", quantile(hangs, 1.0));
    time("start, p50 (ms)", quantile(starts, 0.5));
    time("memory (MiB)", contender.resident_mib as f64);
    figures
}
