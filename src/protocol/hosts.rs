//! What the host in an address says about its machine. No name is resolved here.

use core::net::IpAddr;

/// Returns whether a host stands for all addresses of its machine.
pub fn is_any(host: &str) -> bool {
    let address = host.parse::<IpAddr>();
    host.is_empty() || address.is_ok_and(|address| address.is_unspecified())
}

/// Returns whether a connection to this host stays on the machine that opens it, as with `localhost` and `0.0.0.0`.
pub fn is_local(host: &str) -> bool {
    let address = host.parse::<IpAddr>();
    let is_loopback = address.is_ok_and(|address| address.to_canonical().is_loopback());
    is_loopback || is_any(host) || host.eq_ignore_ascii_case("localhost")
}

/// Returns `host:port`, with brackets around an IPv6 address.
pub fn host_port(host: &str, port: u16) -> String {
    if host.contains(':') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

/// Where the controllers of a quorum run, according to their hosts. This decides whether a voter may have a local host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spread {
    /// All hosts are local. A local host is right for a voter.
    Local,
    /// The hosts name one machine. A local host works only if all nodes run there, and gets a warning.
    OneMachine,
    /// The hosts name several machines. A local host is refused.
    SeveralMachines,
}

impl Spread {
    pub fn of<'a>(hosts: impl IntoIterator<Item = &'a str>) -> Spread {
        let mut named = hosts.into_iter().filter(|host| !is_local(host));
        match named.next() {
            None => Spread::Local,
            Some(first) if named.all(|host| host.eq_ignore_ascii_case(first)) => Spread::OneMachine,
            Some(_) => Spread::SeveralMachines,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_hosts_that_are_not_local_count_as_machines() {
        let local = [
            "",
            "0.0.0.0",
            "::",
            "LocalHost",
            "127.0.1.1",
            "::1",
            "::ffff:127.0.0.1",
        ];
        assert_eq!(Spread::of(local), Spread::Local);
        assert_eq!(Spread::of(["a", "localhost", "A"]), Spread::OneMachine);
        assert_eq!(Spread::of(["a", "192.0.2.1"]), Spread::SeveralMachines);
    }
}
