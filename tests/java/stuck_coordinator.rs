//! A group coordinator misses the high watermark if that rises just after it has loaded its log. It then answers no
//! OffsetFetch until the next write to that log. This is a fault of the broker, so the controller here is Java's. The
//! consumers of `kraftd chaos` must not wait for ever.

use std::{fs, io::Write, time::Duration};

use rustix::process::Signal;
use testing::repository;

use super::{
    cluster::{Cluster, Kind, Node, SMALL_JVM, START_TIMEOUT, Settings, java, turn},
    kafka::RELEASE,
    process::{Process, free_port, new_command, tail, wait_for, wait_for_text},
    tool_runner::ToolRunner,
};

const BROKER_PROPERTIES: [&str; 4] = [
    "offsets.topic.num.partitions=1",
    "offsets.topic.replication.factor=2",
    "transaction.state.log.num.partitions=1",
    "transaction.state.log.replication.factor=2",
];
/// Here the coordinator has loaded its log, but does not yet listen for changes of the high watermark.
const BREAKPOINT: &str =
    "org.apache.kafka.coordinator.common.runtime.CoordinatorLoader$LoadSummary.<init>";
const CLIENTS_LOG: &str = "clients.log";
/// Shorter than the session timeout: the coordinator writes to its log when it removes a member.
const PATIENCE: Duration = Duration::from_secs(30);

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn the_consumers_of_chaos_free_a_stuck_coordinator() {
    let _turn = turn();
    let mut settings = Settings::new(Kind::Java(RELEASE), 1, 2)
        .with("default.replication.factor=2")
        .with("min.insync.replicas=2");
    settings.broker_properties = BROKER_PROPERTIES.map(str::to_owned).to_vec();
    let mut cluster = Cluster::start(&settings);
    let mut tools = ToolRunner::start(RELEASE);
    let clients = start_clients(&cluster);
    wait_for_commits(&cluster, "done", 1, START_TIMEOUT);

    // Below the minimum of the ISR, the group's commits stay above the high watermark. The members fail several
    // times, so none of them still repeats its first commit.
    cluster.brokers[1].stop(START_TIMEOUT);
    wait_for_commits(&cluster, "unknown", 40, 2 * PATIENCE);
    clients.signal(Signal::STOP);
    cluster.brokers[0].stop(START_TIMEOUT);

    // The high watermark rises while the coordinator waits at the breakpoint. It resumes when the debugger exits.
    let before = high_watermark(&cluster.brokers[0]).expect("a checkpoint");
    let debugger = start_until_breakpoint(&mut cluster.brokers[0]);
    cluster.brokers[1].start();
    cluster.brokers[1].wait_until_started(2);
    wait_for("a higher watermark", PATIENCE, || {
        let higher = high_watermark(&cluster.brokers[0]).filter(|it| *it > before);
        higher.ok_or_else(|| tail(&cluster.brokers[0].log()))
    });
    drop(debugger);

    // The deletion of an unknown group writes nothing, and waits for earlier writes as a consumer's OffsetFetch does.
    let servers = cluster.bootstrap_servers();
    let delete = format!("--bootstrap-server {servers} --delete --group unknown --timeout 8000");
    let said = tools.run_script("kafka-consumer-groups", &delete);
    let output = said.stdout + &said.stderr;
    assert!(output.contains("TimeoutException"), "{output}");

    clients.signal(Signal::CONT);
    wait_for_commits(&cluster, "done", 1, PATIENCE);
}

/// Starts the workload of `kraftd chaos`. Its consumers give up a request after two seconds instead of a minute.
fn start_clients(cluster: &Cluster) -> Process {
    let source = repository("src/tools/chaos/messages/Messages.java");
    let mut command = java(RELEASE, SMALL_JVM, &source.to_string_lossy());
    let servers = cluster.bootstrap_servers();
    let timeout = "consumer.default.api.timeout.ms=2000";
    command.args([&servers, &servers, "orders", "6", "0", timeout]);
    Process::start("the clients", command, &cluster.folder().join(CLIENTS_LOG))
}

/// Waits for `more` new commits with this outcome. Each partition counts.
fn wait_for_commits(cluster: &Cluster, outcome: &str, more: usize, timeout: Duration) {
    let log = cluster.folder().join(CLIENTS_LOG);
    let outcome = format!(r#""outcome":"{outcome}""#);
    let count = || {
        let history = fs::read_to_string(&log).expect("the clients' output");
        let is_wanted = |it: &&str| it.contains(r#""type":"commit""#) && it.contains(&outcome);
        history.lines().filter(is_wanted).count()
    };
    let wanted = count() + more;
    wait_for(&format!("commits with {outcome}"), timeout, || {
        (count() >= wanted).then_some(()).ok_or_else(|| tail(&log))
    });
}

/// Returns the high watermark of the coordinator's log, from the broker's last checkpoint.
fn high_watermark(broker: &Node) -> Option<i64> {
    let text = fs::read_to_string(broker.data().join("replication-offset-checkpoint")).ok()?;
    let offset = text
        .lines()
        .find_map(|it| it.strip_prefix("__consumer_offsets 0 "));
    offset?.parse().ok()
}

/// Starts a broker under the JDK's debugger, and returns the debugger when one thread waits at the breakpoint.
fn start_until_breakpoint(broker: &mut Node) -> Process {
    let address = format!("127.0.0.1:{}", free_port());
    broker.kafka_options = format!("-agentlib:jdwp=transport=dt_socket,server=y,address={address}");
    broker.start();
    let (broker_log, log) = (broker.log(), broker.folder.join("debugger.log"));
    wait_for_text(&broker_log, "Listening for transport", START_TIMEOUT);

    let mut command = new_command("jdb");
    command.args(["-attach", &address]);
    let mut debugger = Process::start("the debugger", command, &log);
    wait_for_text(&log, "VM Started", START_TIMEOUT);
    let input = debugger.child().stdin.as_mut().expect("a pipe");
    writeln!(input, "stop thread in {BREAKPOINT}\ncont").expect("the debugger reads");
    wait_for_text(&log, "Breakpoint hit", START_TIMEOUT);
    debugger
}
