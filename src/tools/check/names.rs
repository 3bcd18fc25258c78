//! Resolves the host names in the files. Each is looked up once, and all in parallel, because the lookup of an
//! unknown name takes seconds.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, TcpListener, ToSocketAddrs},
    thread,
};

use super::CheckedNode;

/// The addresses of each host in the files, or why it has none.
pub(super) struct Names {
    found: BTreeMap<String, Result<BTreeSet<IpAddr>, String>>,
}

impl Names {
    pub(super) fn of(nodes: &[CheckedNode]) -> Names {
        let hosts: BTreeSet<String> = nodes
            .iter()
            .flat_map(|node| node.hosts())
            .map(|(_, host)| host)
            .collect();
        let found = thread::scope(|scope| {
            let lookups: Vec<_> = hosts
                .into_iter()
                .map(|host| scope.spawn(|| (look_up(&host), host)))
                .collect();
            let finished = lookups.into_iter().filter_map(|lookup| lookup.join().ok());
            finished.map(|(found, host)| (host, found)).collect()
        });
        Names { found }
    }

    /// Returns why a host name did not resolve.
    pub(super) fn unknown(&self, host: &str) -> Option<&str> {
        self.found.get(host)?.as_ref().err().map(String::as_str)
    }

    fn addresses(&self, host: &str) -> Option<&BTreeSet<IpAddr>> {
        self.found.get(host)?.as_ref().ok()
    }

    /// Whether two names are known to mean the same host: they are equal or share an address.
    pub(crate) fn are_one(&self, one: &str, other: &str) -> bool {
        let addresses = (self.addresses(one), self.addresses(other));
        one.eq_ignore_ascii_case(other)
            || matches!(addresses, (Some(one), Some(other)) if !one.is_disjoint(other))
    }

    /// Whether two names are known to mean different hosts.
    pub(crate) fn are_two(&self, one: &str, other: &str) -> bool {
        let known = [one, other].map(|host| self.addresses(host).is_some());
        known == [true, true] && !self.are_one(one, other)
    }

    pub(super) fn is_loopback(&self, host: &str) -> bool {
        self.addresses(host)
            .is_some_and(|all| all.iter().all(IpAddr::is_loopback))
    }

    /// Whether a host is this machine: one of its addresses can be bound.
    pub(super) fn is_here(&self, host: &str) -> bool {
        let addresses = self.addresses(host).into_iter().flatten();
        let mut addresses = addresses.copied();
        addresses.any(|address| TcpListener::bind((address, 0)).is_ok())
    }
}

fn look_up(host: &str) -> Result<BTreeSet<IpAddr>, String> {
    let found = (host, 0).to_socket_addrs();
    let addresses = found.map_err(|error| error.to_string())?;
    Ok(addresses.map(|address| address.ip()).collect())
}
