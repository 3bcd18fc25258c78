//! Compares commits over TLS with those in plain text, of kraftd and of Java, in one run and with the same client.
//!
//! Run it with `scripts/bench.sh secured`, which needs a JDK and Maven (see scripts/setup.sh). The nodes and the client
//! authenticate each other with certificates (`tests/certificates`).
//!
//! `KRAFTD_OTHER_BUILD=PROGRAM` compares with another build of kraftd instead of Java.

use std::time::{Duration, Instant};

use kraftd::protocol::messages::api_versions::ApiVersionsRequest;
use support::{
    DEFAULT_JVM, Kind, Settings,
    cluster::{Cluster, ELECTION_TIMEOUT},
    is_committed, kafka, machine, quantile, write,
};

mod support;

const ROUNDS: usize = 20;
const CONNECTIONS: usize = 50;
const COMMITS: usize = 100;
/// Java compiles its hot code meanwhile.
const WARM_UP: usize = 600;

struct Contender {
    name: &'static str,
    cluster: Cluster,
    commits: Vec<Duration>,
    connections: Vec<Duration>,
}

fn main() {
    let other_build = support::other_build();
    let rival = || {
        if let Some(kind) = other_build {
            return Settings::new(kind, 3, 0);
        }
        let mut settings = Settings::new(Kind::Java(kafka::RELEASE), 3, 0);
        settings.controller_jvm = DEFAULT_JVM;
        settings.with("controller.quorum.append.linger.ms=0")
    };
    let kraftd = || Settings::new(Kind::Kraftd, 3, 0);
    let mut contenders = [
        (other_build.map_or("Java", |_| "other"), rival()),
        (
            other_build.map_or("Java, TLS", |_| "other, TLS"),
            over_mutual_tls(rival()),
        ),
        ("kraftd", kraftd()),
        ("kraftd, TLS", over_mutual_tls(kraftd())),
    ]
    .map(|(name, settings)| Contender {
        name,
        cluster: Cluster::start(&settings),
        commits: Vec::new(),
        connections: Vec::new(),
    });
    for contender in &mut contenders {
        contender.commit(WARM_UP);
        contender.commits.clear();
        contender.connections.clear();
    }
    for _ in 0..ROUNDS {
        contenders
            .iter_mut()
            .for_each(|contender| contender.commit(COMMITS));
    }
    println!("{}\n", machine());
    println!(
        "{:<16}{:>20}{:>20}{:>24}",
        "", "write, p50 (ms)", "write, p99 (ms)", "connection, p50 (ms)"
    );
    for contender in &mut contenders {
        contender.commits.sort();
        contender.connections.sort();
        println!(
            "{:<16}{:>20.2}{:>20.2}{:>24.2}",
            contender.name,
            quantile(&contender.commits, 0.5),
            quantile(&contender.commits, 0.99),
            quantile(&contender.connections, 0.5)
        );
    }
}

fn over_mutual_tls(settings: Settings) -> Settings {
    support::over_tls(settings).with("ssl.client.auth=required")
}

impl Contender {
    /// Opens new connections, and commits one write after the other over the last one.
    fn commit(&mut self, count: usize) {
        let leader = self.cluster.wait_for_leader(ELECTION_TIMEOUT);
        let mut connect = || {
            let controller = &self.cluster.controllers[leader.index];
            let start = Instant::now();
            let mut client = controller.connect().expect("a connection to the leader");
            // The first request performs the handshake.
            client
                .call(0, ApiVersionsRequest::default())
                .expect("an answer");
            self.connections.push(start.elapsed());
            client
        };
        (1..CONNECTIONS).for_each(|_| drop(connect()));
        let mut client = connect();
        for number in 0..count {
            let start = Instant::now();
            let answer = client.exchange(1, &write(number)).expect("an answer");
            assert!(is_committed(&answer), "{answer:?}");
            self.commits.push(start.elapsed());
        }
    }
}
