//! Finds settings with which all nodes start, but clients or followers cannot use a broker. These are only warnings,
//! because a proxy or a setting of the clients can make each of them right.

use std::{collections::BTreeMap, time::UNIX_EPOCH};

use kraftd_node::{
    config::{
        inter_broker_warning,
        listeners::{Listener, host_port, is_any},
        tls::Tls,
    },
    log::meta_properties,
};
use kraftd_protocol::hosts::{Spread, is_local};
use kraftd_security::certificate::{Certificate, Lifetime};

use super::{CheckedNode, Findings, handshakes::OTHER_CERTIFICATES, names::Names, one_line};

/// A listener of a broker for clients or followers.
struct Endpoint<'a> {
    node: &'a CheckedNode<'a>,
    bound: &'a Listener,
    advertised: &'a Listener,
}

pub(super) fn check(nodes: &[CheckedNode], names: &Names, findings: &mut Findings) {
    let brokers = nodes.iter().filter(|it| it.is_broker);
    for node in brokers.clone() {
        findings.warnings(node.file, inter_broker_warning(&node.values).as_slice());
    }
    let all = Vec::from_iter(brokers.flat_map(endpoints));
    shared_addresses(&all, findings);
    for endpoint in &all {
        let is_here = is_here(endpoint.node, names);
        if !is_here && endpoint.bound.security_protocol.ends_with("SSL") {
            findings.notes.insert(OTHER_CERTIFICATES);
        }
        let flaws = [
            endpoint.only_local(),
            endpoint.not_bound(names),
            is_here.then(|| endpoint.bad_certificate()).flatten(),
        ];
        for text in flaws.into_iter().flatten() {
            findings.warning(endpoint.node.file, text);
        }
    }
}

fn endpoints<'a>(node: &'a CheckedNode) -> impl Iterator<Item = Endpoint<'a>> {
    let of_controller = node.controller_listeners();
    let listeners = node.listeners.iter();
    let own = listeners.filter(move |it| of_controller.iter().all(|other| other.name != it.name));
    own.filter_map(move |bound| {
        let advertised = match node.advertised[..] {
            [] => bound,
            _ => node.advertised.iter().find(|it| it.name == bound.name)?,
        };
        Some(Endpoint {
            node,
            bound,
            advertised,
        })
    })
}

/// Whether a broker runs on this machine. Behind NAT, only its directory shows that.
fn is_here(node: &CheckedNode, names: &Names) -> bool {
    let stored = node
        .log_dirs
        .iter()
        .find_map(|dir| meta_properties::read(dir).ok()?);
    node.host().is_some_and(|host| names.is_here(host))
        || stored.is_some_and(|it| Some(it.node_id) == node.id)
}

fn is_loopback(listener: &Listener) -> bool {
    is_local(&listener.host) && !is_any(&listener.host)
}

fn shared_addresses(all: &[Endpoint], findings: &mut Findings) {
    let mut owners: BTreeMap<String, &Endpoint> = BTreeMap::new();
    for endpoint in all {
        let (node, advertised) = (endpoint.node, endpoint.advertised);
        if is_any(&advertised.host) || advertised.port == 0 {
            continue;
        }
        let address = host_port(&advertised.host.to_lowercase(), advertised.port);
        let owner = *owners.entry(address).or_insert(endpoint);
        if owner.node.file != node.file && !(owner.is_for_tools() && endpoint.is_for_tools()) {
            let text = format!(
                "advertised.listeners has {advertised}, and {} has the same address. Clients \
                 would reach the wrong broker. Give each broker its own host or port.",
                owner.node.file.display()
            );
            findings.warning(node.file, text);
        }
    }
}

impl Endpoint<'_> {
    /// Whether it is meant only for the tools on the broker's host.
    fn is_for_tools(&self) -> bool {
        is_loopback(self.bound)
            && is_loopback(self.advertised)
            && self.bound.port == self.advertised.port
    }

    /// Reports a broker that advertises only `localhost`, in a cluster on several machines.
    fn only_local(&self) -> Option<String> {
        let is_local = endpoints(self.node).all(|it| is_loopback(it.advertised));
        (is_local && self.node.spread_of_quorum() == Spread::SeveralMachines).then(|| {
            format!(
                "This broker advertises {}, but the cluster runs on several machines. In \
                 advertised.listeners, name the host by which clients and other brokers reach it.",
                self.advertised
            )
        })
    }

    /// Reports an advertised address of this machine at which the broker does not listen. `localhost` does not count,
    /// because a container advertises the port of its host under that name.
    fn not_bound(&self, names: &Names) -> Option<String> {
        let Endpoint {
            bound, advertised, ..
        } = self;
        let has_other_port = bound.port != advertised.port && advertised.port != 0;
        // On Debian, a host's own name leads to its loopback interface, but only on that host.
        let is_comparable =
            is_loopback(bound) || !is_any(&bound.host) && !names.is_loopback(&advertised.host);
        let has_other_host = is_comparable && names.are_two(&bound.host, &advertised.host);
        let is_here = !is_local(&advertised.host) && names.is_here(&advertised.host);
        (is_here && (has_other_port || has_other_host)).then(|| {
            format!(
                "advertised.listeners has {advertised}, but listeners has {bound}. Clients cannot \
                 reach this broker, unless a proxy forwards that address. Correct one of the two."
            )
        })
    }

    /// Reports a certificate that expires soon, or lacks the advertised host.
    fn bad_certificate(&self) -> Option<String> {
        let Listener {
            name,
            host,
            security_protocol,
            ..
        } = self.advertised;
        let tls = Tls::of(&self.node.values, name, security_protocol).ok()??;
        let subject = format!("The certificate of the listener {name}");
        let chain = match tls.keystore?.key_entry() {
            Ok(entry) => entry.chain,
            Err(problem) => {
                return Some(format!("{subject} was not checked. {}", one_line(&problem)));
            }
        };
        let now_s = UNIX_EPOCH.elapsed().ok()?.as_secs() as i64;
        if let Some(expires) = Lifetime::of_chain(&chain)?.warning(now_s) {
            return Some(format!(
                "{subject} {expires}. Renew it, and restart the broker."
            ));
        }
        let certificate = Certificate::parse(chain.first()?).ok()?;
        (tls.verifies_hosts && !is_any(host) && certificate.check_host(host).is_err()).then(|| {
            format!(
                "{subject} is not valid for {host}, so clients and other brokers refuse it. \
                 Correct its ssl.keystore.location, or advertised.listeners."
            )
        })
    }
}
