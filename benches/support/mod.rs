//! Shared code of the benches: small helpers, and those of the tests against Java Kafka.

#![allow(dead_code, unused_imports, reason = "each bench uses a part")]

use std::{
    env, fs,
    net::SocketAddr,
    ops::Range,
    thread,
    time::{Duration, Instant},
};

use kraftd::protocol::api::{Request, Response};

use rand::{RngExt, rand_core::UnwrapErr, rngs::SysRng};
use testing::client::Client;
pub use testing::{
    certificates, client,
    cluster::{self, Kind, Settings},
    kafka, metadata_log, process, requests,
};

pub mod floor;

/// The JVM options that kafka-server-start.sh and kafka-run-class.sh set by default.
pub const DEFAULT_JVM: &[&str] = &[
    "-Xmx1G",
    "-Xms1G",
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
    "-Djava.awt.headless=true",
];

/// Puts TLS on the controllers' listener.
pub fn over_tls(mut settings: Settings) -> Settings {
    settings
        .controller_properties
        .extend(certificates::stores("node.jks"));
    settings.tls = Some(certificates::own_config());
    settings.with("listener.security.protocol.map=CONTROLLER:SSL")
}

/// Returns a request that changes one record: it toggles the value of a dynamic config.
pub fn write(number: usize) -> Request {
    write_many(number, 1)
}

/// Returns a request that changes this many records.
pub fn write_many(number: usize, records: usize) -> Request {
    let value = (number % 2).to_string();
    let names: Vec<_> = (0..records).map(|name| format!("bench.{name}")).collect();
    let change = |name| (name, requests::SET, Some(value.as_str()));
    let changes: Vec<_> = names.iter().map(|name| change(name.as_str())).collect();
    requests::alter((requests::BROKER, ""), &changes, false)
}

pub fn is_committed(answer: &Response) -> bool {
    matches!(answer, Response::IncrementalAlterConfigs(answer) if answer.responses[0].error_code.is_ok())
}

/// Tries each controller in turn until a write is committed.
pub fn first_commit(ports: &[u16]) {
    let addresses = ports.iter().map(|port| ([127, 0, 0, 1], *port).into());
    first_commit_at(&Vec::from_iter(addresses));
}

/// Does the same with controllers on any hosts.
pub fn first_commit_at(addresses: &[SocketAddr]) {
    let start = Instant::now();
    for attempt in 0.. {
        let address = addresses[attempt % addresses.len()];
        let answer = Client::connect_to(address, client::TIMEOUT)
            .and_then(|mut client| client.exchange(1, &write(attempt)));
        if answer.is_ok_and(|answer| is_committed(&answer)) {
            return;
        }
        assert!(
            start.elapsed() < Duration::from_secs(120),
            "nothing was committed"
        );
        thread::sleep(Duration::from_millis(1));
    }
}

pub fn pause_at_random(range: Range<Duration>) {
    thread::sleep(UnwrapErr(SysRng).random_range(range));
}

pub fn processor_time(pid: u32) -> Duration {
    const TICK: Duration = Duration::from_millis(10);
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).expect("a running process");
    let user_and_system = stat.split(' ').skip(13).take(2);
    user_and_system
        .map(|ticks| TICK * ticks.parse::<u32>().expect("a number"))
        .sum()
}

pub fn resident_kib(pid: u32) -> u64 {
    status_number(pid, "VmRSS:").expect("a running process")
}

/// Returns `None` if the process has ended.
pub fn peak_resident_kib(pid: u32) -> Option<u64> {
    status_number(pid, "VmHWM:")
}

fn status_number(pid: u32, name: &str) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find(|line| line.starts_with(name))?;
    line.split_whitespace().nth(1)?.parse().ok()
}

/// Returns the build of kraftd that `KRAFTD_OTHER_BUILD` names.
pub fn other_build() -> Option<Kind> {
    let program = env::var("KRAFTD_OTHER_BUILD").ok()?;
    Some(Kind::OtherBuild(program.leak()))
}

/// Returns a quantile of sorted values, in milliseconds.
pub fn quantile(sorted: &[Duration], share: f64) -> f64 {
    let index = (sorted.len() as f64 * share) as usize;
    sorted[index.min(sorted.len() - 1)].as_secs_f64() * 1e3
}

/// Describes the machine that the figures were measured on.
pub fn machine() -> String {
    let cpus = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = cpus.lines().find(|line| line.starts_with("model name"));
    let model = model
        .and_then(|line| line.split_once(": "))
        .map_or("unknown", |(_, name)| name);
    let count = thread::available_parallelism().map_or(0, usize::from);
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let java = kafka::run("java", &["-version"]);
    let java = String::from_utf8_lossy(&java.stderr)
        .lines()
        .next()
        .unwrap_or_default()
        .to_owned();
    let floor = floor::measure();
    format!(
        "{count} x {model}, Linux {}\nApache Kafka {}, {java}\nfloors (p50): fdatasync {:.3} ms, round trip over \
         loopback {:.3} ms, a commit by three threads {:.3} ms",
        kernel.trim(),
        kafka::RELEASE,
        quantile(&floor.sync, 0.5),
        quantile(&floor.round_trip, 0.5),
        quantile(&floor.commit, 0.5),
    )
}
