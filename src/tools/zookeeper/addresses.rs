//! Keeps the addresses at which clients find a broker. Its registration in ZooKeeper shows which ones are in effect.

use std::{collections::BTreeSet, net::ToSocketAddrs};

use kraftd_base::words::{escaped, joined};
use kraftd_node::config::{listeners::host_port, values::Values};

use super::{Findings, Kind};
use crate::supervisor::file_changes::{Change, set};

const LISTENERS: &str = "listeners";
const ADVERTISED: &str = "advertised.listeners";
const DEFAULT_PORT: u16 = 9092;

/// Returns the changes of `listeners` and `advertised.listeners`. `registered` is empty if the broker does not run.
pub(super) fn changes(
    old: &Values,
    of_controller: Option<String>,
    registered: &[String],
    findings: &mut Findings,
) -> Vec<Change> {
    let (plain, of_kafka_2) = (lists(old, false), lists(old, true));
    let (own, told) = &of_kafka_2;
    if plain != of_kafka_2 && registered.is_empty() {
        findings.add(Kind::OldAddressKeys, escaped(told.as_ref().unwrap_or(own)));
    }
    let obeys_old_keys = registered
        .iter()
        .all(|it| is_listed(told.as_ref().unwrap_or(own), it, |_| true));
    let (own, told) = if obeys_old_keys { of_kafka_2 } else { plain };

    let all = joined([own].into_iter().chain(of_controller));
    let told = told.map(|it| {
        set(
            ADVERTISED,
            &it,
            "it replaces advertised.host.name and advertised.port",
        )
    });
    [set(LISTENERS, &all, "all listeners of this node")]
        .into_iter()
        .chain(told)
        .collect()
}

/// Reports each registered address that a broker with these values would not advertise.
pub(super) fn compare(new: &Values, registered: &[String], findings: &mut Findings) {
    let list = new.text(ADVERTISED).or(new.text(LISTENERS));
    let list = list.unwrap_or_default();
    for address in registered
        .iter()
        .filter(|it| !is_listed(list, it, is_own_name))
    {
        let kind = match is_listed(list, address, has_own_address) {
            true => Kind::UnnamedHosts,
            false => Kind::OtherEndpoints,
        };
        findings.add(kind, escaped(address));
    }
}

/// Returns `listeners` and `advertised.listeners`. Before Kafka 3, other keys could stand in for them.
fn lists(old: &Values, obeys_old_keys: bool) -> (String, Option<String>) {
    let [host, port, told_host, told_port] = [
        "host.name",
        "port",
        "advertised.host.name",
        "advertised.port",
    ]
    .map(|key| old.text(key).filter(|_| obeys_old_keys));
    let plaintext = |host: Option<&str>, port: Option<&str>| {
        let port = port.and_then(|it| it.parse().ok()).unwrap_or(DEFAULT_PORT);
        format!("PLAINTEXT://{}", host_port(host.unwrap_or_default(), port))
    };
    let [own, told] = [LISTENERS, ADVERTISED].map(|key| old.set_text(key).map(str::to_owned));
    let of_old_keys = told_host
        .or(told_port)
        .map(|_| plaintext(told_host.or(host), told_port.or(port)));
    (
        own.unwrap_or_else(|| plaintext(host, port)),
        told.or(of_old_keys),
    )
}

/// Returns whether a list of listeners has a registered address. A broker fills in the port 0, and replaces an empty
/// host by a name for which `is_filled_in` holds.
fn is_listed(list: &str, address: &str, is_filled_in: fn(&str) -> bool) -> bool {
    fn parts(listener: &str) -> Option<[&str; 3]> {
        let (name, address) = listener.trim().split_once("://")?;
        let (host, port) = address.rsplit_once(':')?;
        Some([name, host, port])
    }
    let fits = |(listed, actual): (&str, &str)| match listed {
        "" => is_filled_in(actual),
        "0" => true,
        _ => listed.eq_ignore_ascii_case(actual),
    };
    let mut pairs = list
        .split(',')
        .filter_map(|it| parts(it).zip(parts(address)));
    pairs.any(|(listed, actual)| listed.into_iter().zip(actual).all(fits))
}

fn own_name() -> String {
    rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .to_lowercase()
}

/// Returns whether this is the name of the local host, with or without a domain.
fn is_own_name(host: &str) -> bool {
    let (host, own) = (host.to_lowercase(), own_name());
    host == own || host.starts_with(&format!("{own}.")) && has_own_address(&host)
}

/// Java names the local host by a reverse lookup of its address. That can give an alias, or the address itself.
fn has_own_address(host: &str) -> bool {
    let addresses =
        |name: &str| BTreeSet::from_iter((name, 0).to_socket_addrs().unwrap_or_default());
    !addresses(host).is_disjoint(&addresses(&own_name()))
}
