//! Whether a certificate is that of a host (`HostnameChecker` of Java).

use core::net::IpAddr;

use x509_parser::extensions::GeneralName;

use super::{Certificate, Flaw};

impl Certificate<'_> {
    /// An address must be an alternative name. The common name counts if no alternative name is that of a host.
    pub fn check_host(&self, host: &str) -> Result<(), Flaw> {
        let host = host.strip_suffix('.').unwrap_or(host);
        let hosts = self.general_names().iter().filter_map(|name| match name {
            GeneralName::DNSName(name) => Some((*name).to_owned()),
            _ => None,
        });
        let hosts: Vec<String> = hosts.collect();
        let common_name = self.common_name().filter(|_| hosts.is_empty());
        let is_valid = match host.parse::<IpAddr>() {
            Ok(address) => self
                .general_names()
                .contains(&GeneralName::IPAddress(&octets(address))),
            Err(_) if !host.split('.').all(is_label) => {
                return Err(Flaw::InvalidHost(host.to_owned()));
            }
            Err(_) => hosts
                .iter()
                .chain(&common_name)
                .any(|pattern| matches(host, pattern)),
        };
        if is_valid {
            return Ok(());
        }
        let mut names = self.alternative_names();
        names.extend(common_name.map(|name| format!("a host with the name {name}")));
        let host = host.to_owned();
        Err(Flaw::WrongHost { host, names })
    }
}

pub(super) fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

/// Returns whether this can be a part of a host's name.
pub(super) fn is_label(label: &str) -> bool {
    label.starts_with(|letter| letter != '-')
        && label
            .bytes()
            .all(|it| it.is_ascii_alphanumeric() || it == b'-')
}

/// Every label but the last may have stars, as in Java 17. Later releases allow them only in the first one.
fn matches(host: &str, pattern: &str) -> bool {
    let (host, pattern) = (host.to_ascii_lowercase(), pattern.to_ascii_lowercase());
    let (labels, patterns) = (host.rsplit('.'), pattern.rsplit('.'));
    labels.clone().count() == patterns.clone().count()
        && labels.clone().next() == patterns.clone().next()
        && labels
            .zip(patterns)
            .all(|(label, pattern)| label_matches(label, pattern))
}

/// A star stands for any letters.
fn label_matches(label: &str, pattern: &str) -> bool {
    let Some(((first, _), (before_last, last))) =
        pattern.split_once('*').zip(pattern.rsplit_once('*'))
    else {
        return label == pattern;
    };
    let mut between = before_last.split('*').skip(1);
    let rest = label.strip_prefix(first);
    let rest =
        rest.and_then(|rest| between.try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)));
    rest.is_some_and(|rest| rest.ends_with(last))
}
