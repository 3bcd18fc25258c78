//! The sender of a request (`RequestContext`).

// `core` has only the addresses, not the sockets.
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::Principal;

/// How a listener encrypts connections and authenticates clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecurityProtocol {
    Plaintext,
    Ssl,
    SaslPlaintext,
    SaslSsl,
}

/// What is known about the sender of a request. If a broker has forwarded the request in an Envelope, the sender is
/// the client of the broker, but the security protocol is that of the connection between the broker and this node.
#[derive(Clone, Debug)]
pub struct Sender {
    /// `None` if a broker has forwarded it in a format that is not Kafka's own.
    pub principal: Option<Principal>,
    pub client_id: Option<String>,
    /// Whether the client has authenticated itself with a delegation token.
    pub token_authenticated: bool,
    /// IPv4 addresses are never mapped to IPv6.
    pub host: IpAddr,
    pub security_protocol: SecurityProtocol,
    /// Whether a broker has forwarded the request. The broker has already checked its form.
    pub is_forwarded: bool,
}

impl Sender {
    /// Returns the sender of a request that came over a connection without authentication.
    pub fn anonymous(host: IpAddr) -> Sender {
        Sender {
            principal: Some(Principal::anonymous()),
            client_id: None,
            token_authenticated: false,
            host: host.to_canonical(),
            security_protocol: SecurityProtocol::Plaintext,
            is_forwarded: false,
        }
    }

    /// Returns the address as access control entries name it.
    pub fn host_address(&self) -> String {
        in_java(self.host)
    }
}

/// Returns the text that Java prints for an address (`InetAddress.getHostAddress`). It does not shorten IPv6 addresses.
pub fn in_java(address: IpAddr) -> String {
    match address {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => address.segments().map(|part| format!("{part:x}")).join(":"),
    }
}

/// An unauthenticated client on this machine.
impl Default for Sender {
    fn default() -> Sender {
        Sender::anonymous(Ipv4Addr::LOCALHOST.into())
    }
}

/// Returns the address that an Envelope contains as 4 or 16 bytes.
pub fn address_of(bytes: &[u8]) -> Option<IpAddr> {
    if let Ok(octets) = <[u8; 4]>::try_from(bytes) {
        return Some(Ipv4Addr::from(octets).into());
    }
    let octets = <[u8; 16]>::try_from(bytes).ok()?;
    Some(IpAddr::from(Ipv6Addr::from(octets)).to_canonical())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_addresses_are_printed_as_by_java() {
        let text = |bytes: &[u8]| {
            let host = address_of(bytes).expect("an address");
            Sender::anonymous(host).host_address()
        };
        let mut six = [0; 16];
        six[15] = 1;
        assert_eq!(text(&six), "0:0:0:0:0:0:0:1");
        six[10..].copy_from_slice(&[0xff, 0xff, 10, 0, 0, 1]);
        assert_eq!(text(&six), "10.0.0.1");
        assert_eq!(text(&[10, 0, 0, 1]), "10.0.0.1");
        assert_eq!(address_of(&[10, 0, 0]), None);
    }
}
