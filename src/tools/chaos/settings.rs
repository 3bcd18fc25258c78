//! The configuration files of the nodes, and which of the user's settings they can take.

use std::{collections::BTreeMap, path::Path};

use kraftd_base::{
    keys::broker_keys::{BrokerKey, Usage},
    properties::escape,
};
use kraftd_node::config::{Environment, OWN_KEYS, values::Values};
use kraftd_protocol::NodeId;

use super::options::{Controllers, FIRST_BROKER, Options, Property};

/// The keys that place a node, and those on which the workload's clients depend. Users cannot set them.
pub const RESERVED_KEYS: &[&str] = &[
    "process.roles",
    "node.id",
    "broker.id",
    "listeners",
    "advertised.listeners",
    "controller.listener.names",
    "controller.quorum.voters",
    "controller.quorum.bootstrap.servers",
    "log.dir",
    "log.dirs",
    "metadata.log.dir",
    "bootstrap.servers",
    "key.serializer",
    "value.serializer",
    "key.deserializer",
    "value.deserializer",
    "transactional.id",
    "group.id",
    "group.instance.id",
    "enable.auto.commit",
    "auto.offset.reset",
];

const PROTOCOLS: &str = "listener.security.protocol.map";

/// Fails if a setting of the nodes would have no effect. The clients check their own.
pub fn check(options: &Options) -> Result<(), String> {
    for (is_broker, (key, _)) in [true, false].into_iter().flat_map(|it| {
        of_role(options, it)
            .iter()
            .map(move |setting| (it, setting))
    }) {
        let values = Values::read(
            "/dev/null".as_ref(),
            &[format!("{key}=")],
            &Environment::default(),
        );
        let unknown = values.ok().and_then(|it| it.warnings.into_iter().next());
        let is_of_kafka_3 = options.is_kafka_3() && kraftd_node::config::is_removed(key);
        if let Some(warning) = unknown.filter(|_| !is_of_kafka_3) {
            return Err(warning.text);
        }
        let reason = match (
            BrokerKey::named(key).map(|it| it.usage),
            is_broker,
            options.controllers,
        ) {
            _ if is_shared(key) => continue,
            (_, true, _) if OWN_KEYS.contains(&key.as_str()) => {
                "on brokers. Use --controller-property"
            }
            (_, _, Controllers::Java) if OWN_KEYS.contains(&key.as_str()) => {
                "on Java's controllers"
            }
            (Some(Usage::Broker), false, _) => "on controllers. Use --broker-property",
            (Some(Usage::JavaController | Usage::Unserved), false, Controllers::Kraftd) => {
                "on kraftd"
            }
            _ => continue,
        };
        return Err(format!("{key} has no effect {reason}."));
    }
    Ok(())
}

/// Returns the content of a node's file.
pub(super) fn file(options: &Options, id: NodeId, disk: &Path) -> String {
    let is_broker = id.0 >= FIRST_BROKER;
    let ours = common(options, id)
        + &if is_broker {
            of_broker(options, id)
        } else {
            of_controller(options, id)
        };
    let ours = ours.lines().filter_map(|it| it.split_once('='));
    let mut values: BTreeMap<String, String> = ours
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect();
    values.insert("log.dirs".to_owned(), disk.display().to_string());
    let shared = of_role(options, !is_broker)
        .iter()
        .filter(|(key, _)| is_shared(key));
    let of_node = options.node_properties.get(&id).into_iter().flatten();
    values.extend(
        shared
            .chain(of_role(options, is_broker))
            .chain(of_node)
            .cloned(),
    );
    if options.relay_of(id).is_some() {
        values
            .entry(PROTOCOLS.to_owned())
            .or_default()
            .push_str(",RELAY:PLAINTEXT");
    }
    values
        .iter()
        .map(|(key, value)| format!("{key}={}\n", escape(value)))
        .collect()
}

fn of_role(options: &Options, is_broker: bool) -> &[Property] {
    if is_broker {
        &options.broker_properties
    } else {
        &options.controller_properties
    }
}

/// Whether both roles get this key, unless the user gives each its own value.
fn is_shared(key: &str) -> bool {
    BrokerKey::named(key).is_some_and(|it| it.is_shared)
}

/// Returns the replication factor and `min.insync.replicas`.
fn replication(options: &Options) -> (u8, u8) {
    (
        options.brokers.min(3),
        if options.brokers >= 3 { 2 } else { 1 },
    )
}

fn common(options: &Options, id: NodeId) -> String {
    let (key, voters): (_, Vec<String>) = match options.has_dynamic_quorum {
        true => (
            "bootstrap.servers",
            options
                .controller_ids()
                .map(|it| options.address(it).to_string())
                .collect(),
        ),
        false => (
            "voters",
            options
                .controller_ids()
                .map(|it| format!("{it}@{}", options.address(it)))
                .collect(),
        ),
    };
    let (voters, (replicas, min_isr)) = (voters.join(","), replication(options));
    format!(
        "node.id={id}\ncontroller.quorum.{key}={voters}\ncontroller.listener.names=CONTROLLER\n\
         {PROTOCOLS}=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT\n\
         default.replication.factor={replicas}\nmin.insync.replicas={min_isr}\nnum.partitions=3\n"
    )
}

/// With one partition for their offsets, all groups have the same coordinator.
fn of_broker(options: &Options, id: NodeId) -> String {
    let (direct, (replicas, min_isr)) = (
        format!("PLAINTEXT://{}", options.address(id)),
        replication(options),
    );
    let listeners = match options.relay_of(id) {
        Some(relay) => format!(
            "{direct},RELAY://{}\nadvertised.listeners={direct},RELAY://{relay}",
            options.address_for_relay(id)
        ),
        None => direct,
    };
    format!(
        "process.roles=broker\nlisteners={listeners}\noffsets.topic.num.partitions=1\noffsets.topic.replication.factor={replicas}\n\
         transaction.state.log.num.partitions=3\ntransaction.state.log.replication.factor={replicas}\n\
         transaction.state.log.min.isr={min_isr}\nshare.coordinator.state.topic.replication.factor={replicas}\n\
         share.coordinator.state.topic.min.isr={min_isr}\ngroup.initial.rebalance.delay.ms=0\n\
         log.cleaner.dedupe.buffer.size=16777216\ninitial.broker.registration.timeout.ms=3600000\n"
    )
}

/// A node that was away finds a log that begins with a snapshot, and the log fits on a small disk.
fn of_controller(options: &Options, id: NodeId) -> String {
    let segments = if options.controllers.has_java() {
        "metadata.log.segment.bytes=8388608\n"
    } else {
        ""
    };
    format!(
        "process.roles=controller\nlisteners=CONTROLLER://{}\nmetadata.log.max.record.bytes.between.snapshots=300000\n\
         metadata.max.retention.bytes=3000000\n{segments}",
        options.address(id)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_controllers_get_the_settings_of_brokers_that_they_decide() {
        let settings = [("min.insync.replicas", "3"), ("num.io.threads", "3")];
        let options = Options {
            broker_properties: settings
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
            ..Default::default()
        };
        let text = file(&options, NodeId(1), Path::new("/data"));
        assert!(
            text.contains("min.insync.replicas=3\n") && !text.contains("num.io.threads"),
            "{text}"
        );
    }
}
