//! Compares commits of kraftd, etcd and Java's controllers, in one run and with clients that are all written in Go.
//!
//! Run it with `scripts/bench.sh etcd`, which needs a JDK, Maven and Go (see scripts/setup.sh). Each contender has
//! three nodes. The rounds of the contenders alternate. `benches/etcd` has the clients, and runs etcd itself.
//!
//! `KRAFTD_OTHER_BUILD=PROGRAM` compares with another build of kraftd instead of Java.

use std::{
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use support::{
    DEFAULT_JVM, Kind, Settings,
    cluster::{Cluster, ELECTION_TIMEOUT},
    kafka, machine,
    process::{Process, free_port, run_to_end, wait_for},
    quantile,
};
use tempfile::TempDir;

mod support;

const ROUNDS: usize = 6;
/// Number of clients that write at the same time.
const CROWDS: [usize; 3] = [1, 8, 32];
/// Number of writes of each client in a round. A round must last long enough to include the work of the history thread.
const WRITES: usize = 500;
const TIMEOUT: Duration = Duration::from_secs(60);

struct Contender {
    name: &'static str,
    servers: Servers,
    /// How long each write took, one list for each of [`CROWDS`].
    writes: [Vec<Duration>; CROWDS.len()],
    /// How long each round took, one list for each of [`CROWDS`].
    rounds: [Vec<Duration>; CROWDS.len()],
}

enum Servers {
    Controllers(Cluster),
    Etcd(Etcd),
}

fn main() {
    let program = build();
    let mut java = Settings::new(Kind::Java(kafka::RELEASE), 3, 0);
    java.controller_jvm = DEFAULT_JVM;
    let java = java.with("controller.quorum.append.linger.ms=0");
    let (rival, settings) =
        support::other_build().map_or(("Java", java), |kind| ("other", Settings::new(kind, 3, 0)));
    let kraftd = Settings::new(Kind::Kraftd, 3, 0);
    let mut contenders = [
        (rival, Servers::Controllers(Cluster::start(&settings))),
        ("etcd", Servers::Etcd(Etcd::start(&program))),
        ("kraftd", Servers::Controllers(Cluster::start(&kraftd))),
    ]
    .map(|(name, servers)| Contender {
        name,
        servers,
        writes: Default::default(),
        rounds: Default::default(),
    });
    // Java compiles its hot code in the first round.
    for round in 0..=ROUNDS {
        for contender in &mut contenders {
            contender.write_all(&program);
            if round == 0 {
                contender.writes = Default::default();
                contender.rounds = Default::default();
            }
        }
    }
    report(&mut contenders);
}

/// Builds the Go program. The first build downloads etcd.
fn build() -> PathBuf {
    let program = kafka::target_dir().join("etcd");
    let mut build = Command::new("go");
    build
        .args(["build", "-buildvcs=false", "-o"])
        .arg(&program)
        .arg(".");
    build.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("benches/etcd"));
    run_to_end("go build", build);
    program
}

impl Contender {
    /// Measures a round of writes with every number of clients.
    fn write_all(&mut self, program: &Path) {
        for (index, clients) in CROWDS.into_iter().enumerate() {
            let (kind, address) = self.servers.address();
            let mut command = Command::new(program);
            command.args(["write", kind, &address]);
            command.args([clients, WRITES].map(|number| number.to_string()));
            let output = run_to_end(self.name, command);
            let mut times = output.lines().map(|line| {
                let nanoseconds = line.parse().expect("a number");
                Duration::from_nanos(nanoseconds)
            });
            self.rounds[index].extend(times.next());
            self.writes[index].extend(times);
        }
    }
}

impl Servers {
    /// Returns the kind of the servers and their addresses, as the Go program expects them.
    fn address(&self) -> (&'static str, String) {
        match self {
            Servers::Controllers(cluster) => {
                let leader = cluster.wait_for_leader(ELECTION_TIMEOUT);
                let address = cluster.controllers[leader.index].address();
                ("kafka", address.to_string())
            }
            Servers::Etcd(etcd) => ("etcd", etcd.endpoints.clone()),
        }
    }
}

/// Three members of an etcd cluster.
struct Etcd {
    endpoints: String,
    _members: Vec<Process>,
    _folder: TempDir,
}

impl Etcd {
    fn start(program: &Path) -> Etcd {
        let folder = tempfile::tempdir().expect("a folder");
        let members = [1, 2, 3].map(|id| {
            let url = || format!("http://127.0.0.1:{}", free_port());
            (format!("member-{id}"), url(), url())
        });
        let peers: Vec<String> = members
            .iter()
            .map(|(name, peer, _)| format!("{name}={peer}"))
            .collect();
        let start = |(name, peer, client): &(String, String, String)| {
            let mut command = Command::new(program);
            command.args(["serve", "--name", name, "--data-dir"]);
            command.arg(folder.path().join(name));
            for (option, value) in [
                ("--listen-peer-urls", peer),
                ("--initial-advertise-peer-urls", peer),
                ("--listen-client-urls", client),
                ("--advertise-client-urls", client),
                ("--initial-cluster", &peers.join(",")),
            ] {
                command.args([option, value]);
            }
            Process::start(name, command, &folder.path().join(format!("{name}.log")))
        };
        let processes = members.iter().map(start).collect();
        let endpoints: Vec<String> = members.into_iter().map(|(_, _, client)| client).collect();
        let endpoints = endpoints.join(",");
        wait_for("a leader of etcd", TIMEOUT, || {
            let mut write = Command::new(program);
            let written = write.args(["write", "etcd", &endpoints, "1", "1"]).output();
            let written = written.map_err(|error| error.to_string())?;
            match written.status.success() {
                true => Ok(()),
                false => Err(String::from_utf8_lossy(&written.stderr).into_owned()),
            }
        });
        Etcd {
            endpoints,
            _members: processes,
            _folder: folder,
        }
    }
}

fn report(contenders: &mut [Contender]) {
    println!("{}\n", machine());
    println!(
        "{:<10}{:>10}{:>12}{:>12}{:>18}",
        "", "clients", "p50 (ms)", "p99 (ms)", "writes a second"
    );
    for (index, clients) in CROWDS.into_iter().enumerate() {
        for contender in &mut *contenders {
            let (writes, rounds) = (&mut contender.writes[index], &mut contender.rounds[index]);
            writes.sort();
            rounds.sort();
            println!(
                "{:<10}{clients:>10}{:>12.2}{:>12.2}{:>18.0}",
                contender.name,
                quantile(writes, 0.5),
                quantile(writes, 0.99),
                (clients * WRITES) as f64 * 1e3 / quantile(rounds, 0.5)
            );
        }
    }
}
