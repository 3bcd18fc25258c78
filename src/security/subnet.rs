//! Subnets in CIDR notation, such as `10.0.0.0/8` or `2001:db8::/32`: the host of an ACL can be one (KIP-1276).

// `core` has only the addresses, not the sockets.
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// The addresses that share the first bits of another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Subnet {
    address: IpAddr,
    prefix_length: u32,
}

impl Subnet {
    /// Parses a subnet. Returns Kafka's message if it is invalid (`CidrUtils.validate`).
    pub fn parse(text: &str) -> Result<Subnet, String> {
        match text.contains(':') {
            true => parse_v6(text),
            false => parse_v4(text),
        }
    }

    pub fn contains(&self, host: IpAddr) -> bool {
        match (self.address, host) {
            (IpAddr::V4(address), IpAddr::V4(host)) => {
                let differing = address.to_bits() ^ host.to_bits();
                differing.leading_zeros() >= self.prefix_length
            }
            (IpAddr::V6(address), IpAddr::V6(host)) => {
                let differing = address.to_bits() ^ host.to_bits();
                differing.leading_zeros() >= self.prefix_length
            }
            (IpAddr::V4(_), IpAddr::V6(_)) | (IpAddr::V6(_), IpAddr::V4(_)) => false,
        }
    }
}

fn parse_v4(text: &str) -> Result<Subnet, String> {
    let unreadable = || format!("Could not parse [{text}]");
    let (address, length) = text.split_once('/').ok_or_else(unreadable)?;
    let number = |digits: &str, most_digits: usize| {
        let is_number = (1..=most_digits).contains(&digits.len())
            && digits.bytes().all(|digit| digit.is_ascii_digit());
        is_number.then(|| digits.parse::<u32>().ok()).flatten()
    };
    let parts: Option<Vec<u32>> = address.split('.').map(|part| number(part, 3)).collect();
    let octets: [u32; 4] = parts
        .and_then(|parts| parts.try_into().ok())
        .ok_or_else(unreadable)?;
    let prefix_length = number(length, 2).ok_or_else(unreadable)?;
    let in_range = |value: u32, max: u32| match value <= max {
        true => Ok(value),
        false => Err(format!("Value [{value}] not in range [0,{max}]")),
    };
    let mut bits = 0;
    for octet in octets {
        bits = (bits << 8) | in_range(octet, 255)?;
    }
    Ok(Subnet {
        address: Ipv4Addr::from_bits(bits).into(),
        prefix_length: in_range(prefix_length, Ipv4Addr::BITS)?,
    })
}

fn parse_v6(text: &str) -> Result<Subnet, String> {
    let unreadable = |text: &str, why: &str| format!("Could not parse [{text}]{why}");
    let (address, length) = text
        .split_once('/')
        .ok_or_else(|| unreadable(text, " - missing prefix length"))?;
    let prefix_length: i32 = length
        .parse()
        .map_err(|_| unreadable(text, " - invalid prefix length"))?;
    let prefix_length = u32::try_from(prefix_length)
        .ok()
        .filter(|length| *length <= Ipv6Addr::BITS)
        .ok_or_else(|| unreadable(text, " - prefix length must be between 0 and 128"))?;
    let parsed: Ipv6Addr = address.parse().map_err(|_| unreadable(address, ""))?;
    match parsed.to_ipv4_mapped() {
        None => Ok(Subnet {
            address: parsed.into(),
            prefix_length,
        }),
        // A client with such an address counts as one with the IPv4 address.
        Some(_) => Err(unreadable(address, " - not an IPv6 address")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subnet_contains_the_addresses_with_its_prefix() {
        let contains = |subnet: &str, host: &str| {
            let subnet = Subnet::parse(subnet).expect("a subnet");
            subnet.contains(host.parse().expect("an address"))
        };
        for (subnet, inside, outside) in [
            ("10.0.0.0/8", "10.255.255.255", "11.0.0.0"),
            ("192.168.7.9/24", "192.168.7.0", "192.168.8.9"),
            ("192.168.7.9/32", "192.168.7.9", "192.168.7.8"),
            ("0.0.0.0/0", "255.1.2.3", "::1"),
            ("2001:db8::/32", "2001:db8:ffff::1", "2001:db9::1"),
            ("2001:db8::7/128", "2001:db8::7", "2001:db8::8"),
            ("::/0", "ffff::", "10.0.0.1"),
        ] {
            assert!(contains(subnet, inside), "{subnet} {inside}");
            assert!(!contains(subnet, outside), "{subnet} {outside}");
        }
    }

    #[test]
    fn invalid_subnets_get_kafkas_error_message() {
        for (text, message) in [
            ("10.0.0.0/33", "Value [33] not in range [0,32]"),
            ("10.0.0.256/8", "Value [256] not in range [0,255]"),
            ("10.0.0/8", "Could not parse [10.0.0/8]"),
            ("10.0.0.0/", "Could not parse [10.0.0.0/]"),
            ("10.0.0.0/8/8", "Could not parse [10.0.0.0/8/8]"),
            ("localhost/8", "Could not parse [localhost/8]"),
            ("::1/x", "Could not parse [::1/x] - invalid prefix length"),
            (
                "::1/129",
                "Could not parse [::1/129] - prefix length must be between 0 and 128",
            ),
            ("::1::/8", "Could not parse [::1::]"),
            (
                "::ffff:10.0.0.1/128",
                "Could not parse [::ffff:10.0.0.1] - not an IPv6 address",
            ),
        ] {
            assert_eq!(Subnet::parse(text), Err(message.to_owned()), "{text}");
        }
    }
}
