//! Twin runbooks. A seed draws an operator's steps, and they are played on Java's nodes and on three kinds of ours. All
//! must show the same exit statuses, messages and serving roles, except for the differences in the manual.

use std::{collections::BTreeSet, fs, mem, thread, time::Instant};

use rand::{
    SeedableRng,
    seq::{IndexedRandom, SliceRandom},
};
use rand_chacha::ChaCha8Rng;
use testing::{needs, repository, seeds};

use super::twin::{Host, NO_ENDPOINTS, SPARES, Shape, Twin, Way};
use crate::{cluster::shared_turn, java_hosts::DATA, kafka, tutorial::HOSTS};

const LOCKED: &str = "Failed to acquire lock";
const STEPS: usize = 10;
const OTHER_CLUSTER: &str = "q1Sh-9_ISia_zwGINzRvyQ";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Step {
    /// Signals the main process, and starts the node again without a pause.
    RestartAtOnce(&'static str),
    /// Signals the JVM, as the kernel or a script with `jps` does.
    SignalJava(&'static str),
    StopScript,
    StartTwice,
    Mistype,
    /// Runs only the controller for a while.
    DropBrokerRole,
    /// A dedicated controller takes the place of the node's voter. A static quorum refuses that.
    DropControllerRole,
    /// Adds a node with these roles and a copy of the file.
    Add(&'static str),
    WipeDisk,
    /// The others crash while the node is down. It is the first to start.
    WipeDiskInOutage,
    DeleteMetaProperties,
    EditClusterId,
    /// Restarts each node with the newest Kafka, and formats before each start, as Strimzi does.
    Upgrade,
}

/// What Java's twin has seen, what ours may see instead, and the words of its row in the manual.
const DIFFERENCES: [(&str, &str, &str); 4] = [
    ("exit 143", "exit 0", "exits with 143"),
    (
        "",
        "other voters advised",
        "needs the ids of the controllers",
    ),
    ("voter added by hand", "", "needs no `add-controller`"),
    (NO_ENDPOINTS, "", NO_ENDPOINTS),
];

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn a_runbook_ends_as_it_does_on_java() {
    needs!(Namespaces);
    let _turn = shared_turn();
    let manual = fs::read_to_string(repository("docs/BOTH-ROLES.md")).expect("the manual");
    for seed in seeds::to_run(1) {
        let (began, (shape, steps)) = (Instant::now(), draw(seed));
        println!("seed {seed}: {shape:?}\n  {steps:?}");
        let ways = [Way::Java, Way::Fresh, Way::Adopted, Way::Launcher];
        let steps = &steps;
        let [of_java, ours @ ..] = thread::scope(|scope| {
            let twins = ways.map(|way| scope.spawn(move || play(way, shape, steps)));
            twins.map(|it| it.join().expect("a twin that has played all steps"))
        });
        let mut differences = BTreeSet::new();
        for (way, seen) in ways[1..].iter().zip(&ours) {
            for ((step, java), seen) in steps.iter().zip(&of_java).zip(seen) {
                let rows = explain(java, seen);
                let rows = rows.unwrap_or_else(|| {
                    panic!("seed {seed}, {step:?}:\n  Java: {java:?}\n  {way:?}: {seen:?}")
                });
                differences.extend(rows);
            }
        }
        assert!(
            differences.iter().all(|it| manual.contains(it)),
            "the manual lacks one of {differences:?}"
        );
        println!(
            "seed {seed} took {} s, and differs in {differences:?}",
            began.elapsed().as_secs()
        );
    }
}

/// Returns the rows of the manual that explain the differences, or `None` if there is another one.
fn explain(java: &[String], ours: &[String]) -> Option<Vec<&'static str>> {
    let [first, own] = [java, ours].map(|it| it.first().map(String::as_str));
    if first == own {
        return first.map_or(Some(Vec::new()), |_| explain(&java[1..], &ours[1..]));
    }
    let skip = |seen: &[String], what: &str| match what {
        "" => Some(0),
        _ => (seen.first()? == what).then_some(1),
    };
    DIFFERENCES.iter().find_map(|(of_java, instead, row)| {
        let rest = explain(&java[skip(java, of_java)?..], &ours[skip(ours, instead)?..])?;
        Some([vec![*row], rest].concat())
    })
}

/// Returns a cluster, and steps that each name the host of a node with both roles.
fn draw(seed: u64) -> (Shape, Vec<(Step, Host)>) {
    use Step::*;
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let shape = Shape {
        hosts: if seed.is_multiple_of(4) {
            &HOSTS[..1]
        } else {
            &HOSTS
        },
        is_dynamic: seed % 4 >= 2,
        release: ["3.9.2", kafka::RELEASE]
            .choose(&mut rng)
            .expect("a release"),
    };
    let mut all = vec![
        RestartAtOnce("TERM"),
        RestartAtOnce("KILL"),
        SignalJava("TERM"),
        SignalJava("KILL"),
        StopScript,
        StartTwice,
        Mistype,
        DropBrokerRole,
        DropControllerRole,
        Add(
            ["broker", "broker,controller"][..1 + usize::from(shape.is_dynamic)]
                .choose(&mut rng)
                .expect("roles"),
        ),
        DeleteMetaProperties,
        EditClusterId,
        Upgrade,
    ];
    all.extend(
        [WipeDisk, WipeDiskInOutage]
            .choose(&mut rng)
            .filter(|_| shape.hosts.len() > 1),
    );
    let (mut hosts, mut steps) = (shape.hosts.to_vec(), Vec::new());
    all.shuffle(&mut rng);
    for step in &all[..STEPS] {
        let host = *hosts.choose(&mut rng).expect("a host");
        hosts.retain(|it| !(*step == DropControllerRole && shape.is_dynamic && *it == host));
        steps.push((*step, host));
    }
    (shape, steps)
}

/// Returns what the operator has seen at each step.
fn play(way: Way, shape: Shape, steps: &[(Step, Host)]) -> Vec<Vec<String>> {
    let mut twin = Twin::found(way, shape);
    let take = |&(step, host): &(Step, Host)| {
        take(&mut twin, step, host, shape.is_dynamic);
        twin.note_who_serves();
        twin.check_messages();
        println!("  {way:?}, {step:?}: {}", twin.seen.join(", "));
        mem::take(&mut twin.seen)
    };
    steps.iter().map(take).collect()
}

fn take(twin: &mut Twin, step: Step, host: Host, is_dynamic: bool) {
    match step {
        Step::RestartAtOnce(signal) => {
            twin.signal(host, signal);
            twin.start_at_once(host);
        }
        Step::SignalJava(signal) => {
            let java = "$(grep -lx java /proc/[0-9]*/comm | cut -d/ -f3)";
            twin.run(host, &format!("kill -s {signal} {java}"));
            twin.await_end(host);
            twin.start_all(&[host]);
        }
        Step::StopScript => {
            twin.run(host, "kafka-server-stop.sh FILE");
            twin.await_end(host);
            twin.start_all(&[host]);
        }
        // Java's second process opens the metadata log before it fails. That can kill the first one.
        Step::StartTwice if twin.way == Way::Java => {}
        Step::StartTwice => {
            twin.start_in_vain(host, LOCKED);
            assert_eq!(mem::take(&mut twin.seen), ["exit 1", LOCKED]);
        }
        Step::Mistype => for_a_while(twin, host, |twin| {
            twin.operator
                .set(host, "num.io.threads", Some("many".to_owned()));
            twin.start_in_vain(host, "Invalid value many for configuration num.io.threads");
        }),
        Step::DropBrokerRole => for_a_while(twin, host, |twin| {
            set_roles(twin, host, "controller");
            twin.start_all(&[host]);
            twin.note_who_serves();
            twin.stop(host);
        }),
        Step::DropControllerRole if !is_dynamic => for_a_while(twin, host, |twin| {
            set_roles(twin, host, "broker");
            twin.start_in_vain(host, "must not be included in the set of voters");
        }),
        Step::DropControllerRole => {
            add(twin, host, SPARES[1], "controller");
            let voter = twin.voter_on(host).expect("a voter");
            twin.stop(host);
            twin.remove_voter(&voter);
            set_roles(twin, host, "broker");
            twin.start_all(&[host]);
        }
        Step::Add(roles) => add(twin, host, SPARES[0], roles),
        Step::WipeDisk => reformat(twin, host, &format!("rm -r {DATA}")),
        Step::WipeDiskInOutage => {
            twin.stop(host);
            let others = twin.hosts();
            twin.kill_all(&others);
            twin.run(host, &format!("rm -r {DATA}"));
            twin.format_again(host, "3.9");
            twin.start_all(&[vec![host], others].concat());
            twin.make_voter(host);
        }
        Step::DeleteMetaProperties => reformat(twin, host, &format!("rm {DATA}/meta.properties")),
        Step::EditClusterId => {
            let hosts = twin.hosts();
            twin.kill_all(&hosts);
            for host in &hosts {
                twin.run(
                    host,
                    &format!(
                        "sed -i s/^cluster.id=.*/cluster.id={OTHER_CLUSTER}/ {DATA}/meta.properties"
                    ),
                );
            }
            twin.cluster_id = OTHER_CLUSTER;
            twin.start_all(&hosts);
        }
        Step::Upgrade => {
            for host in twin.hosts() {
                twin.stop(host);
                twin.install_newest_kafka(host);
                twin.format_again(host, kafka::RELEASE);
                twin.start_all(&[host]);
                twin.check_messages();
            }
            SPARES
                .iter()
                .for_each(|host| twin.install_newest_kafka(host));
        }
    }
}

/// Stops a node, and starts it again with the file that it had before `meanwhile`.
fn for_a_while(twin: &mut Twin, host: Host, meanwhile: impl FnOnce(&mut Twin)) {
    let file = twin.operator.file(host);
    let before = fs::read(&file).expect("reads");
    twin.stop(host);
    meanwhile(twin);
    fs::write(file, before).expect("writes");
    twin.start_all(&[host]);
}

fn reformat(twin: &mut Twin, host: Host, line: &str) {
    twin.stop(host);
    twin.run(host, line);
    twin.format_again(host, "3.9");
    twin.start_all(&[host]);
    twin.make_voter(host);
    twin.restart_java_while_offline(host);
}

fn add(twin: &mut Twin, model: Host, host: Host, roles: &str) {
    fs::copy(twin.operator.file(model), twin.operator.file(host)).expect("copies");
    twin.operator
        .set(host, "node.id", Some(host[host.len() - 1..].to_owned()));
    set_roles(twin, host, roles);
    twin.format_again(host, "3.9");
    twin.start_new(host);
    if roles.contains("controller") {
        twin.make_voter(host);
    }
}

fn set_roles(twin: &Twin, host: Host, roles: &str) {
    let all = [
        ("broker", "PLAINTEXT", 9092),
        ("controller", "CONTROLLER", 9093),
    ];
    let listeners = all.iter().filter(|(role, ..)| roles.contains(role));
    let listeners =
        Vec::from_iter(listeners.map(|(_, name, port)| format!("{name}://{host}:{port}")));
    twin.operator
        .set(host, "process.roles", Some(roles.to_owned()));
    for key in ["listeners", "advertised.listeners"] {
        twin.operator.set(host, key, Some(listeners.join(",")));
    }
    if !roles.contains("broker") {
        twin.operator.set(host, "inter.broker.listener.name", None);
    }
}
