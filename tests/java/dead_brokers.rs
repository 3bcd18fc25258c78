//! With early fencing on, real brokers that die are fenced at once. Those that live are not, whatever happens to their
//! connections.

use std::{
    collections::BTreeMap,
    env, thread,
    time::{Duration, Instant},
};

use kraftd::protocol::NodeId;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rustix::process::Signal;
use testing::{
    busy_cluster::{self, BusyCluster, is_fenced},
    certificates::stores,
    proxy::{Cut, Cuts, Proxy},
};

use super::{
    cluster::{Cluster, ELECTION_TIMEOUT, Kind, Node, START_TIMEOUT, Settings, turn},
    inspection_commands::run,
    process::{free_port, wait_for},
    requests,
};

const TURNED_ON: &str = "kraftd.fence.dead.brokers=true";
const EARLY: &str = "has ended: it has no connection";
/// Far longer than the test, so that only a proof can fence a broker.
const LONG_SESSION: &str = "broker.session.timeout.ms=3600000";

/// Waits until every controller has had an answer from `count` listeners of the broker's newest process.
fn wait_until_greeted(cluster: &Cluster, broker: &Node, count: usize) {
    for controller in &cluster.controllers {
        wait_for("the probes", ELECTION_TIMEOUT, || {
            let line = format!("of broker {} answers at", broker.id);
            let answers = controller.log_text().matches(&line).count();
            (answers >= count)
                .then_some(())
                .ok_or(format!("{answers} answers"))
        });
    }
}

/// Gives a broker a listener for each security protocol.
fn add_secured_listeners(broker: &Node) {
    let protocols = ["SSL", "SASL_PLAINTEXT", "SASL_SSL"];
    let listeners = protocols
        .map(|it| format!(",{it}://127.0.0.1:{}", free_port()))
        .concat();
    let map = protocols.map(|it| format!(",{it}:{it}")).concat();
    let login = "org.apache.kafka.common.security.plain.PlainLoginModule required user_a=\"b\";";
    let lines = [
        format!("listeners=PLAINTEXT://{}{listeners}", broker.address()),
        format!("listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT{map}"),
        "listener.name.ssl.ssl.client.auth=required\nsasl.enabled.mechanisms=PLAIN".to_owned(),
        format!("listener.name.sasl_plaintext.plain.sasl.jaas.config={login}"),
        format!("listener.name.sasl_ssl.plain.sasl.jaas.config={login}"),
    ];
    broker.add_property(&[&lines[..], &stores("node.jks")].concat().join("\n"));
}

/// Creates a topic that prevents early fencing, and follows the advice of the commands.
fn cure_a_lone_replica(busy: &mut BusyCluster) {
    const CURE: &str = "rebalance --topic pair --replication-factor 3";
    let pair = requests::assigned("pair", &[&[101, 102]]);
    busy_cluster::create(&busy.cluster, vec![pair]);
    for command in ["broker list", "status"] {
        let (_, said) = run(&busy.cluster, command);
        assert!(said.contains(CURE), "{said}");
    }
    let (code, said) = run(&busy.cluster, &format!("{CURE} --execute"));
    assert_eq!(code, Some(0), "{said}");
    busy.heal();
    let (_, said) = run(&busy.cluster, "broker list");
    assert_eq!(said.matches("immediate").count(), 3, "{said}");
}

/// One broker has the newest release of Kafka 3.
#[test]
fn a_killed_broker_is_fenced_at_once_and_probes_leave_no_trace() {
    let _turn = turn();
    let mut settings = Settings::new(Kind::Kraftd, 3, 3)
        .with(LONG_SESSION)
        .with(TURNED_ON)
        .at_version("3.9");
    settings.brokers[2] = "3.9.2";
    let mut cluster = Cluster::format(&settings);
    cluster.brokers.iter().for_each(add_secured_listeners);
    cluster.start_nodes();
    let mut busy = BusyCluster::of(cluster, &[]);
    for broker in &busy.cluster.brokers {
        wait_until_greeted(&busy.cluster, broker, 4);
        let log = broker.log_text();
        // These threads serve the listeners.
        let is_warning = |line: &str| line.starts_with("[data-plane") && !line.contains("] INFO ");
        let is_trace = |line: &&str| is_warning(line) || line.contains("Failed authentication");
        assert_eq!(log.lines().find(is_trace), None);
    }

    cure_a_lone_replica(&mut busy);

    // The first dies alone, and the second with the active controller. Each starts again at once.
    for (victim, with_controller) in [(0, false), (1, true)] {
        let (id, begun) = (busy.broker_id(victim), Instant::now());
        if with_controller {
            wait_until_greeted(&busy.cluster, &busy.cluster.brokers[0], 8);
            let active = busy.cluster.wait_for_leader(ELECTION_TIMEOUT).index;
            busy.cluster.controllers[active].kill();
        }
        busy.cluster.brokers[victim].kill();
        busy.watcher
            .first("the fencing", begun, |it| is_fenced(it, id));
        busy.gap();
        busy.cluster.brokers[victim].start();
        busy.heal();
        let log = busy.cluster.brokers[victim].log_text();
        assert!(!log.contains("DUPLICATE_BROKER_REGISTRATION"), "{log}");
    }
    assert_eq!(busy.count_in_controller_logs(EARLY), 2);
    busy.pulse.finish();
}

/// A cluster whose controllers are behind proxies. Each broker has a second listener behind one, too.
struct Proxied {
    busy: BusyCluster,
    cuts: Cuts,
    /// The three of the controllers, and the three of the brokers: the port, where it leads, and the proxy while it
    /// runs.
    proxies: Vec<(u16, u16, Option<Proxy>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    RestartControllerProxies,
    RestartListenerProxy,
    CloseConnections,
    Partition,
    Pause,
    KillController,
    StopController,
}

/// `KRAFTD_CHAOS_SECONDS` says for how long, and `KRAFTD_SEED` chooses the faults.
#[test]
#[ignore = "takes minutes"]
fn no_live_broker_is_fenced_early() {
    let _turn = turn();
    let number = |name, usual| env::var(name).map_or(usual, |it| it.parse().expect("a number"));
    let time = Duration::from_secs(number("KRAFTD_CHAOS_SECONDS", 120));
    let mut rng = ChaCha8Rng::seed_from_u64(number("KRAFTD_SEED", 0));
    let (mut proxied, begun) = (Proxied::start(), Instant::now());
    let mut counts: BTreeMap<Fault, usize> = BTreeMap::new();
    while begun.elapsed() < time {
        // Several faults hit one broker at once.
        let all = [
            (Fault::RestartControllerProxies, 0.15),
            (Fault::RestartListenerProxy, 0.5),
            (Fault::CloseConnections, 0.5),
            (Fault::Partition, 0.15),
            (Fault::Pause, 0.3),
            (Fault::KillController, 0.15),
            (Fault::StopController, 0.1),
        ];
        let faults = all
            .into_iter()
            .filter(|(_, chance)| rng.random_bool(*chance));
        let faults: Vec<Fault> = faults.map(|(fault, _)| fault).collect();
        faults
            .iter()
            .for_each(|it| *counts.entry(*it).or_default() += 1);
        let lasts = Duration::from_millis(rng.random_range(50..=5_000));
        proxied.disturb(&faults, rng.random_range(0..3), lasts);
        thread::sleep(Duration::from_millis(rng.random_range(2_500..4_000)));
        let early = proxied.busy.count_in_controller_logs("seems dead")
            + proxied.busy.count_in_controller_logs(EARLY);
        assert_eq!(early, 0, "after {faults:?} for {lasts:?}");
    }
    // The controllers would have noticed a death all along.
    let mut busy = proxied.busy;
    busy.heal();
    thread::sleep(Duration::from_secs(10));
    let killed = Instant::now();
    busy.cluster.brokers[0].kill();
    busy.watcher
        .first("the fencing", killed, |it| is_fenced(it, NodeId(101)));
    assert_eq!(busy.count_in_controller_logs(EARLY), 1);
    let timeouts = busy.count_in_controller_logs("because its session has timed out");
    println!(
        "{counts:?}\n{timeouts} sessions timed out; {} messages, none lost",
        busy.pulse.finish()
    );
}

impl Proxied {
    fn start() -> Proxied {
        let mut cluster = Cluster::format(&Settings::new(Kind::Kraftd, 3, 3).with(TURNED_ON));
        let mut ports: Vec<_> = cluster
            .controllers
            .iter()
            .map(|it| (free_port(), it.port))
            .collect();
        let voters = ports
            .iter()
            .zip(1..)
            .map(|((port, _), id)| format!("{id}@127.0.0.1:{port}"));
        let voters = format!(
            "controller.quorum.voters={}",
            voters.collect::<Vec<_>>().join(",")
        );
        for (node, (port, _)) in cluster.controllers.iter().zip(&ports) {
            node.add_property(&format!(
                "{voters}\nadvertised.listeners=CONTROLLER://127.0.0.1:{port}"
            ));
        }
        for broker in &cluster.brokers {
            let (own, outer, inner) = (broker.address(), free_port(), free_port());
            broker.add_property(&format!(
                "{voters}\n\
                 listeners=PLAINTEXT://{own},EXTERNAL://127.0.0.1:{inner}\n\
                 advertised.listeners=PLAINTEXT://{own},EXTERNAL://127.0.0.1:{outer}\n\
                 listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,\
                 EXTERNAL:PLAINTEXT"
            ));
            ports.push((outer, inner));
        }
        let cuts = Cuts::default();
        let mut proxies: Vec<_> = ports
            .into_iter()
            .map(|(port, to)| (port, to, None))
            .collect();
        start_proxies(&mut proxies, &cuts);
        cluster.start_nodes();
        let busy = BusyCluster::of(cluster, &[]);
        Proxied {
            busy,
            cuts,
            proxies,
        }
    }

    /// Begins the faults, and ends them after a time.
    fn disturb(&mut self, faults: &[Fault], victim: usize, lasts: Duration) {
        let cluster = &mut self.busy.cluster;
        let active = cluster.wait_for_leader(ELECTION_TIMEOUT).index;
        let (broker, controller) = (
            &mut cluster.brokers[victim],
            &mut cluster.controllers[active],
        );
        let cuts = || self.cuts.lock().expect("the proxies run");
        let mut has_stopped = false;
        for fault in faults {
            match fault {
                Fault::RestartControllerProxies => {
                    self.proxies[..3].iter_mut().for_each(|it| it.2 = None)
                }
                Fault::RestartListenerProxy => self.proxies[3 + victim].2 = None,
                Fault::CloseConnections => _ = cuts().insert(broker.id, Cut::Close),
                Fault::Partition => _ = cuts().insert(broker.id, Cut::Stall),
                Fault::Pause => broker.process().signal(Signal::STOP),
                Fault::KillController | Fault::StopController if has_stopped => {}
                Fault::KillController => controller.process().signal(Signal::KILL),
                Fault::StopController => controller.process().signal_to_end(),
            }
            has_stopped |= matches!(fault, Fault::KillController | Fault::StopController);
        }
        thread::sleep(lasts);
        broker.process().signal(Signal::CONT);
        cuts().clear();
        start_proxies(&mut self.proxies, &self.cuts);
        if has_stopped {
            controller.process().wait_for_end(START_TIMEOUT);
            controller.kill();
            controller.start();
        }
    }
}

fn start_proxies(proxies: &mut [(u16, u16, Option<Proxy>)], cuts: &Cuts) {
    for (port, to, proxy) in proxies {
        proxy.get_or_insert_with(|| Proxy::start(*port, ([127, 0, 0, 1], *to).into(), cuts));
    }
}
