//! Rules that compare the files of a cluster's nodes with each other.

use std::collections::BTreeMap;

use kraftd_base::keys::broker_keys::{BROKER_KEYS, Usage};
use kraftd_node::config::{
    ELECT_REPLACED_REPLICAS, FENCE_DEAD_BROKERS, HTTP_LISTENER, Voter, address_mismatch,
    listeners::{Listener, is_any},
    listens_on_address_of_other_voter,
    voters::{self, BOOTSTRAP_SERVERS},
};
use kraftd_protocol::{
    NodeId,
    hosts::{Spread, is_local},
};

use super::{CheckedNode, Findings, names::Names, one_line};

const VOTERS: &str = "controller.quorum.voters";

type Rule = fn(&[CheckedNode], &Names, &mut Findings);

const RULES: &[Rule] = &[
    same_voters,
    odd_voters,
    distinct_voters,
    missing_files,
    own_ids,
    own_addresses,
    advertised_hosts,
    controllers_protocol,
    authorizers,
    bootstrap_servers,
    own_ports,
    own_directories,
    heartbeats,
    same_settings,
    settings_on_brokers_only,
    replicas_on_controllers_only,
];

pub(super) fn check(nodes: &[CheckedNode], names: &Names, findings: &mut Findings) {
    for rule in RULES {
        rule(nodes, names, findings);
    }
}

fn controllers<'a>(nodes: &'a [CheckedNode<'a>]) -> impl Iterator<Item = &'a CheckedNode<'a>> {
    nodes.iter().filter(|node| node.is_controller)
}

/// Returns the node whose voters agree with those of most other nodes. If there are several, returns the first.
fn reference<'a>(nodes: &'a [CheckedNode<'a>]) -> Option<&'a CheckedNode<'a>> {
    let with_voters = nodes.iter().filter(|node| !node.voters.is_empty());
    let followers = |node: &&CheckedNode| {
        let same = nodes.iter();
        same.filter(|other| sorted(&other.voters) == sorted(&node.voters))
            .count()
    };
    // `max_by_key` returns the last of several equal elements.
    with_voters.rev().max_by_key(followers)
}

/// Returns the voters in one order. Host names have no case.
pub(super) fn sorted(voters: &[Voter]) -> Vec<String> {
    let shown = voters.iter().map(|voter| voter.to_string().to_lowercase());
    let mut shown: Vec<String> = shown.collect();
    shown.sort();
    shown
}

fn same_voters(nodes: &[CheckedNode], _: &Names, findings: &mut Findings) {
    let Some(reference) = reference(nodes) else {
        return;
    };
    let expected = sorted(&reference.voters);
    for node in nodes.iter().filter(|node| !node.voters.is_empty()) {
        let own = sorted(&node.voters);
        let only = |what: &str, here: &[String], there: &[String]| {
            let only = here.iter().filter(|voter| !there.contains(voter));
            let only: Vec<&str> = only.map(String::as_str).collect();
            (!only.is_empty()).then(|| format!("{what} {}", only.join(", ")))
        };
        let differs = [only("has", &own, &expected), only("lacks", &expected, &own)];
        let differs: Vec<String> = differs.into_iter().flatten().collect();
        if !differs.is_empty() {
            findings.error(
                node.file,
                format!(
                    "{VOTERS} differs from {}: it {}. It must be the same on every node.",
                    reference.file.display(),
                    differs.join(" and ")
                ),
            );
        }
    }
}

fn odd_voters(nodes: &[CheckedNode], _: &Names, findings: &mut Findings) {
    let Some(node) = reference(nodes) else { return };
    let number = node.voters.len();
    if number % 2 == 0 {
        findings.warning(
            node.file,
            format!(
                "{VOTERS} has {number} controllers, which tolerate no more failures than {} would. Use an odd number.",
                number - 1
            ),
        );
    }
}

fn distinct_voters(nodes: &[CheckedNode], names: &Names, findings: &mut Findings) {
    let Some(node) = reference(nodes) else { return };
    for (at, voter) in node.voters.iter().enumerate() {
        let mut others = node.voters[..at].iter();
        let same = others
            .find(|other| other.port == voter.port && names.are_one(&other.host, &voter.host));
        if let Some(other) = same {
            let text = format!("{VOTERS} has {other} and {voter}, which are the same address.");
            findings.error(node.file, format!("{text} Each controller needs its own."));
        }
    }
}

/// Reports an advertised host such as `localhost` in a quorum on several machines. Kafka's sample files have one.
fn advertised_hosts(nodes: &[CheckedNode], _: &Names, findings: &mut Findings) {
    for node in nodes {
        if node.spread_of_quorum() != Spread::SeveralMachines {
            continue;
        }
        let own = node.controller_listener().map(|it| &it.name);
        let mut advertised = node.advertised.iter().filter(|it| Some(&it.name) == own);
        if let Some(listener) = advertised.find(|it| !it.host.is_empty() && is_local(&it.host)) {
            findings.warning(
                node.file,
                format!(
                    "advertised.listeners has {listener}, but the quorum runs on several machines. As the leader, this \
                     controller sends the other nodes to that address. Name the host by which they reach it."
                ),
            );
        }
    }
}

/// Reports voters without a file. Does nothing if there is only one controller's file, since the user is then
/// checking a single node.
fn missing_files(nodes: &[CheckedNode], _: &Names, findings: &mut Findings) {
    let given: Vec<NodeId> = controllers(nodes).filter_map(|node| node.id).collect();
    let Some(node) = reference(nodes).filter(|_| given.len() > 1) else {
        return;
    };
    for voter in &node.voters {
        if !given.contains(&voter.id) {
            let text = format!(
                "{VOTERS} has {voter}, which was not checked because its file was not specified."
            );
            findings.warning(node.file, text);
        }
    }
}

fn own_ids(nodes: &[CheckedNode], _: &Names, findings: &mut Findings) {
    let mut owners: BTreeMap<NodeId, (&CheckedNode, bool)> = BTreeMap::new();
    for node in nodes {
        // Each id, and whether it is that of a controller.
        let own = node.id.map(|id| (id, node.is_controller));
        let broker = node.broker_id.map(|id| (id, false));
        for (id, is_controller) in own.into_iter().chain(broker) {
            let Some((other, others)) = owners.get(&id) else {
                owners.insert(id, (node, is_controller));
                continue;
            };
            let what = if node.id == Some(id) {
                format!("node.id={id}")
            } else {
                format!("the broker beside this controller gets node.id={id}, which")
            };
            let remedy = if is_controller == *others {
                "Give each node a unique id"
            } else {
                "Brokers and controllers cannot share an id: give the broker another one"
            };
            let role = role(*others);
            let other = other.file.display();
            let text = format!("{what} is also the id of the {role} in {other}. {remedy}.");
            findings.error(node.file, text);
        }
    }
    let Some(reference) = reference(nodes) else {
        return;
    };
    for node in nodes
        .iter()
        .filter(|node| !node.is_controller && node.voters.is_empty())
    {
        let mut voters = reference.voters.iter();
        let taken = voters.find(|voter| Some(voter.id) == node.id);
        if let Some(Voter { id, .. }) = taken.filter(|voter| !owners[&voter.id].1) {
            let other = reference.file.display();
            findings.error(
                node.file,
                format!(
                    "node.id={id} is also the id of a controller in {VOTERS} of {other}. Brokers and controllers \
                     cannot share an id: give the broker another one."
                ),
            );
        }
    }
}

fn role(is_controller: bool) -> &'static str {
    if is_controller {
        "controller"
    } else {
        "broker"
    }
}

/// Compares the listener of each controller with the address at which the other nodes look for it.
fn own_addresses(nodes: &[CheckedNode], names: &Names, findings: &mut Findings) {
    for node in controllers(nodes) {
        let (Some(listener), Some(voter)) = (node.controller_listener(), node.own_voter()) else {
            continue;
        };
        if let Some(problem) = listens_on_address_of_other_voter(voter.id, &node.voters, listener) {
            findings.error(node.file, one_line(&problem));
            continue;
        }
        let elsewhere = !is_any(&listener.host) && names.are_two(&listener.host, &voter.host);
        let mut advertised = node.advertised.iter();
        let is_mapped = advertised.any(|it| {
            it.name == listener.name
                && it.port == voter.port
                && !names.are_two(&it.host, &voter.host)
        });
        if (listener.port != voter.port || elsewhere) && !is_mapped {
            findings.error(node.file, address_mismatch(listener, voter));
        }
    }
}

/// Compares security protocols. A broker connects with that of its first listener in
/// `controller.listener.names`.
fn controllers_protocol(nodes: &[CheckedNode], _: &Names, findings: &mut Findings) {
    for node in nodes.iter().filter(|node| !node.is_controller) {
        let mut controllers = controllers(nodes);
        let found = controllers.find_map(|it| Some((it, listener_for(node, it)?)));
        let Some((controller, listener)) = found else {
            return;
        };
        let names = node
            .values
            .list("controller.listener.names")
            .unwrap_or_default();
        let protocols = node.protocols.as_ref();
        let own = names
            .first()
            .and_then(|name| protocols?.get(&name.to_uppercase()));
        if let (Some(own), served) = (own, &listener.security_protocol)
            && own != served
        {
            let other = controller.file.display();
            findings.error(
                node.file,
                format!(
                    "listener.security.protocol.map has {own} for the controllers' listener {}, but {other} has \
                     {served}. Use the same protocol in both.",
                    names[0]
                ),
            );
        }
    }
}

/// Returns the listener of a controller to which a broker connects. If `controller.quorum.voters` of the broker does
/// not tell by its port, this is the first one.
fn listener_for<'a>(broker: &CheckedNode, controller: &'a CheckedNode) -> Option<&'a Listener> {
    let mut voters = broker.voters.iter();
    let voter = voters.find(|voter| Some(voter.id) == controller.id);
    let listeners = controller.controller_listeners();
    let mut named = listeners.iter();
    let named = named.find(|listener| voter.is_some_and(|voter| voter.port == listener.port));
    named.or(listeners.first()).copied()
}

/// Warns about a controller without an authorizer. A broker authorizes reads and writes itself, but forwards changes of
/// topics and configurations to the controller, which has to authorize them (KIP-590).
fn authorizers(nodes: &[CheckedNode], _: &Names, findings: &mut Findings) {
    const AUTHORIZER: &str = "authorizer.class.name";
    let is_open = |node: &&CheckedNode| node.values.text(AUTHORIZER).is_none();
    let Some(open) = controllers(nodes).find(is_open) else {
        return;
    };
    for node in nodes.iter().filter(|node| !node.is_controller) {
        let class = node.values.text(AUTHORIZER).unwrap_or_default();
        if !class.is_empty() {
            let text = format!(
                "{AUTHORIZER} is set here, but not in {}. Controllers create, alter and delete topics and \
                 configurations, and without an authorizer they allow this for every client. Set it on all nodes.",
                open.file.display()
            );
            findings.warning(node.file, text);
        }
    }
}

fn bootstrap_servers(nodes: &[CheckedNode], names: &Names, findings: &mut Findings) {
    let Some(reference) = reference(nodes) else {
        return;
    };
    let is_there = |host: &str, port: u16| {
        let mut voters = reference.voters.iter();
        voters.any(|voter| voter.port == port && names.are_one(&voter.host, host))
    };
    for node in nodes {
        for (host, port) in voters::bootstrap_servers(&node.values).unwrap_or_default() {
            if !is_there(&host, port) {
                let other = reference.file.display();
                findings.error(
                    node.file,
                    format!(
                        "{BOOTSTRAP_SERVERS} has {host}:{port}, which is not a controller in {VOTERS} of {other}. \
                         List one or more of those controllers."
                    ),
                );
            }
        }
    }
}

/// Returns each pair of nodes that run on the same host.
fn neighbours<'a>(
    nodes: &'a [CheckedNode<'a>],
    names: &'a Names,
) -> impl Iterator<Item = (&'a CheckedNode<'a>, &'a CheckedNode<'a>)> {
    let pairs = nodes.iter().enumerate();
    let pairs = pairs.flat_map(|(at, node)| nodes[..at].iter().map(move |other| (other, node)));
    pairs.filter(|(one, other)| match (one.host(), other.host()) {
        (Some(one), Some(other)) => names.are_one(one, other),
        (_, _) => false,
    })
}

/// Returns every address on which a node listens, with the key that names it.
fn addresses<'a>(node: &'a CheckedNode) -> impl Iterator<Item = (&'static str, &'a str, u16)> {
    let listeners = node.listeners.iter();
    let listeners = listeners.map(|listener| ("listeners", listener.host.as_str(), listener.port));
    let http = node.monitoring.iter().flat_map(|it| &it.listener);
    listeners.chain(http.map(|http| (HTTP_LISTENER, http.host.as_str(), http.port)))
}

fn own_ports(nodes: &[CheckedNode], names: &Names, findings: &mut Findings) {
    let overlap = |(_, one, port): (&str, &str, u16), (_, other, taken): (&str, &str, u16)| {
        let one_host = is_any(one) || is_any(other) || names.are_one(one, other);
        port == taken && port != 0 && one_host
    };
    for (other, node) in neighbours(nodes, names) {
        for own in addresses(node) {
            if addresses(other).any(|taken| overlap(own, taken)) {
                let (key, _, port) = own;
                findings.error(
                    node.file,
                    format!(
                        "{key} has port {port}, which {} also uses on the same host. Use different ports.",
                        other.file.display()
                    ),
                );
            }
        }
    }
    for node in nodes {
        let (of_http, others): (Vec<_>, Vec<_>) =
            addresses(node).partition(|(key, _, _)| *key == HTTP_LISTENER);
        for http in of_http {
            if others.iter().any(|other| overlap(http, *other)) {
                let port = http.2;
                let text = format!(
                    "{HTTP_LISTENER} has port {port}, which listeners also uses. Use different ports."
                );
                findings.error(node.file, text);
            }
        }
    }
}

fn own_directories(nodes: &[CheckedNode], names: &Names, findings: &mut Findings) {
    for (other, node) in neighbours(nodes, names) {
        let taken: Vec<_> = all_dirs(other).collect();
        for dir in all_dirs(node).filter(|dir| dir.is_absolute() && taken.contains(dir)) {
            findings.error(
                node.file,
                format!(
                    "log.dirs has {}, which {} also uses on the same host. Give each node its own directories.",
                    dir.display(),
                    other.file.display()
                ),
            );
        }
    }
}

fn all_dirs<'a>(node: &'a CheckedNode) -> impl Iterator<Item = &'a std::path::PathBuf> {
    let metadata = node.metadata_log_dir.iter();
    let others = node.log_dirs.iter();
    metadata.chain(others.filter(|dir| Some(*dir) != node.metadata_log_dir.as_ref()))
}

/// Compares the brokers' heartbeat interval with the controllers' session timeout. Kafka does this within one
/// file (`KafkaConfig.validateValues`).
fn heartbeats(nodes: &[CheckedNode], _: &Names, findings: &mut Findings) {
    let (interval, timeout) = ("broker.heartbeat.interval.ms", "broker.session.timeout.ms");
    let sessions =
        controllers(nodes).filter_map(|node| Some((node.values.ms(timeout).ok()?, node)));
    let Some((session_ms, controller)) = sessions.min_by_key(|(session_ms, _)| *session_ms) else {
        return;
    };
    for node in nodes
        .iter()
        .filter(|node| node.is_broker && !node.is_controller)
    {
        let heartbeat_ms = node.values.ms(interval).unwrap_or_default();
        if heartbeat_ms.saturating_mul(2) > session_ms {
            findings.warning(
                node.file,
                format!(
                    "{interval} ({heartbeat_ms} ms) must be less than or equal to half of the {timeout} \
                     ({session_ms} ms in {}). Decrease the interval or increase the timeout. Otherwise one late \
                     heartbeat gets a broker fenced.",
                    controller.file.display()
                ),
            );
        }
    }
}

/// Settings that may differ between controllers.
const OWN: &[&str] = &[
    "advertised.listeners",
    "broker.id",
    "controller.listener.names",
    "listener.security.protocol.map",
    "listeners",
    "log.dir",
    "log.dirs",
    "max.connections",
    "max.connections.per.ip",
    "max.connections.per.ip.overrides",
    "metadata.log.dir",
    "node.id",
    "process.roles",
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
    VOTERS,
];

/// Compares the settings of the controllers. If they differ, the behaviour of the cluster depends on which
/// controller is the leader.
fn same_settings(nodes: &[CheckedNode], _: &Names, findings: &mut Findings) {
    let mut controllers = controllers(nodes);
    let Some(first) = controllers.next() else {
        return;
    };
    for node in controllers {
        let of_controllers = BROKER_KEYS
            .iter()
            .filter(|known| known.usage == Usage::Controller);
        let keys = of_controllers
            .map(|known| known.key.name)
            .chain([ELECT_REPLACED_REPLICAS, FENCE_DEAD_BROKERS]);
        let differing: Vec<&str> = keys
            .filter(|key| !OWN.contains(key) && node.values.text(key) != first.values.text(key))
            .collect();
        if !differing.is_empty() {
            findings.warning(
                node.file,
                format!(
                    "{}: different from {}, so the behaviour of the cluster depends on which controller is the \
                     leader. Use the same values on all controllers.",
                    differing.join(", "),
                    first.file.display()
                ),
            );
        }
    }
}

/// Reports each shared setting once, if a broker sets it and a controller has another value.
fn settings_on_brokers_only(nodes: &[CheckedNode], _: &Names, findings: &mut Findings) {
    let shared = BROKER_KEYS.iter().filter(|known| known.is_shared);
    for key in shared.map(|known| known.key.name) {
        let value = |node: &CheckedNode| node.values.text(key).unwrap_or_default().to_owned();
        let brokers = nodes
            .iter()
            .filter(|it| !it.is_controller && it.values.is_set(key));
        let mut pairs = brokers.flat_map(|broker| controllers(nodes).map(move |it| (broker, it)));
        if let Some((broker, controller)) =
            pairs.find(|(one, other)| !value(one).eq_ignore_ascii_case(&value(other)))
        {
            let [here, there] = [broker, controller].map(|it| match &*value(it) {
                "" => "empty".to_owned(),
                text => it.values.safe_to_print(key, text),
            });
            let remedy = match key.ends_with("policy.class.name") {
                true => "Only a Java controller can run a policy.",
                false => "Set it on all controllers, too.",
            };
            let text = format!(
                "{key}={here} is set here, but not in {}. The active controller uses its own value, which is {there}. {remedy}",
                controller.file.display()
            );
            findings.warning(broker.file, text);
        }
    }
}

/// Reports each number of replicas once, if a controller raises it and a broker keeps Kafka's default of 1.
fn replicas_on_controllers_only(nodes: &[CheckedNode], _: &Names, findings: &mut Findings) {
    let risks = [
        (
            "default.replication.factor",
            "create topics with one replica",
        ),
        (
            "min.insync.replicas",
            "acknowledge a message that only one replica has",
        ),
    ];
    for (key, risk) in risks {
        let raised = controllers(nodes).find_map(|node| {
            let count = node.values.number(key, 2).ok()?;
            Some((node.file.display(), count))
        });
        let mut brokers = nodes.iter().filter(|it| !it.is_controller);
        if let Some((controller, count)) = raised
            && let Some(broker) = brokers.find(|it| !it.values.is_set(key))
        {
            let text = format!(
                "{key}={count} is set in {controller}, but not here. So this broker may {risk}. Set it on all brokers, too."
            );
            findings.warning(broker.file, text);
        }
    }
}
