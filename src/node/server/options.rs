//! Translates the configuration of a node into the options of its controller.

use std::{iter, net::ToSocketAddrs, sync::Arc};

use kraftd_controller::Options;
use kraftd_metadata as metadata;
use kraftd_protocol::{
    Offset, Uuid,
    control_records::{ControlRecord, newest_voters},
    messages::controller_registration,
    records::MetadataRecord,
};
use kraftd_raft as raft;

use crate::{
    config::{Config, ControllerListener, Identity},
    log::meta_properties::MetaProperties,
};

/// Returns the options of the controller, from the configuration and from what the start has read from the disk.
pub(crate) fn controller_options(
    config: &Config,
    properties: &MetaProperties,
    directory_id: Uuid,
    bootstrap: Vec<MetadataRecord>,
    voters_in_log: &[(Offset, ControlRecord)],
) -> Options {
    let identity = &config.identity;
    let voters = identity.voters.iter().map(|voter| {
        let endpoint = raft::Endpoint {
            listener_name: config.listener.bound.name.clone(),
            host: voter.host.clone(),
            port: voter.port,
        };
        (voter.id, endpoint)
    });
    let endpoint = |listener: &ControllerListener| {
        let name = &listener.bound.name;
        let known = listener
            .is_host_guessed
            .then(|| host_in_log(identity, voters_in_log, name));
        let host = known.flatten();
        raft::Endpoint {
            listener_name: name.clone(),
            host: host.unwrap_or(&listener.advertised.host).to_owned(),
            port: listener.advertised.port,
        }
    };
    let advertised = endpoint(&config.listener);
    let further_endpoints: Vec<_> = config.further_listeners.iter().map(endpoint).collect();
    let endpoints = iter::once(&advertised).chain(&further_endpoints);
    let registered = config
        .listeners()
        .zip(endpoints.cloned())
        .map(|(listener, endpoint)| {
            let raft::Endpoint {
                listener_name: name,
                host,
                port,
            } = endpoint;
            controller_registration::Listener {
                name,
                host,
                port,
                security_protocol: listener.bound.security_protocol_id(),
                ..Default::default()
            }
        });
    let registered = registered.collect();
    Options {
        raft: raft::Options {
            node_id: identity.node_id,
            directory_id,
            cluster_id: properties.cluster_id.clone(),
            advertised,
            further_endpoints,
            election_timeout_ms: config.election_timeout_ms,
            fetch_timeout_ms: config.fetch_timeout_ms,
            election_backoff_max_ms: config.election_backoff_max_ms,
            retry_backoff_ms: config.retry_backoff_ms,
            fetch_max_bytes: config.fetch_max_bytes,
            fetch_snapshot_max_bytes: config.fetch_snapshot_max_bytes,
            request_timeout_ms: config.request_timeout_ms,
            high_watermark_delay_ms: raft::HIGH_WATERMARK_DELAY_MS,
            bootstrap_servers: bootstrap_servers(config, !voters_in_log.is_empty()),
            auto_join: config.auto_join,
        },
        voters: raft::VoterSet::new(voters.collect()),
        metadata: metadata::Options {
            cluster_id: properties.cluster_id.clone(),
            static_configs: identity.values.all_set().clone(),
            bootstrap: Arc::new(bootstrap),
            ..config.metadata.clone()
        },
        listeners: registered,
        periodic: config.periodic,
        snapshots: config.snapshots,
        append_linger_ms: config.append_linger_ms,
        broker_heartbeat_interval_ms: config.heartbeat_interval_ms,
    }
}

/// Returns the host at which the other voters reach this node, according to the newest voters in the log.
///
/// The only voter gives up a name that no longer resolves: a container gets a new name each time it is created. One of
/// several voters keeps it, because DNS may be down, and the others still know its address.
fn host_in_log<'a>(
    identity: &Identity,
    records: &'a [(Offset, ControlRecord)],
    listener_name: &str,
) -> Option<&'a str> {
    let voters = newest_voters(records.iter().map(|(_, record)| record));
    let host = identity.host_in_log(voters, listener_name)?;
    (voters.len() > 1 || (host, 0).to_socket_addrs().is_ok()).then_some(host)
}

/// Returns where to ask for the leader and for voters that have moved. Once the voters are in the log, those of the
/// configuration stand in for bootstrap servers, as in Java.
fn bootstrap_servers(config: &Config, has_voters_in_log: bool) -> Vec<raft::Endpoint> {
    let mut servers = config.identity.bootstrap_servers.clone();
    if servers.is_empty() && has_voters_in_log {
        let voters = config.identity.voters.iter();
        servers.extend(voters.map(|voter| (voter.host.clone(), voter.port)));
    }
    let endpoint = |(host, port): (String, u16)| raft::Endpoint {
        listener_name: config.listener.bound.name.clone(),
        host,
        port,
    };
    servers.into_iter().map(endpoint).collect()
}
