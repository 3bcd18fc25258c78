//! Name constraints for the common name. The library checks all other names, and a common name only if it has a dot.
//! Java also holds `CN=admin` against the domains of an authority (`NameConstraintsExtension.verify`).

use core::net::IpAddr;

use x509_parser::extensions::{GeneralName, GeneralSubtree};

use super::{
    Certificate, Flaw,
    host::{is_label, octets},
};

impl Certificate<'_> {
    /// Checks the common name against the constraints of an issuer, unless there is an alternative name of its kind.
    pub(super) fn check_common_name(&self, issuer: &Certificate) -> Result<(), Flaw> {
        let constraints = issuer.0.name_constraints().map_err(|_| Flaw::Unreadable)?;
        let (Some(constraints), Some(name)) = (constraints, self.common_name()) else {
            return Ok(());
        };
        let address = name.parse::<IpAddr>().ok().map(octets);
        // Returns `None` for a name of another kind.
        let is_within = |other: &GeneralName| match (other, &address) {
            (GeneralName::IPAddress(range), Some(address)) => Some(is_in_range(address, range)),
            (GeneralName::DNSName(domain), None) => Some(is_in_domain(&name, domain)),
            _ => None,
        };
        let is_host = address.is_some() || name.split('.').all(is_label);
        if !is_host
            || self
                .general_names()
                .iter()
                .any(|it| is_within(it).is_some())
        {
            return Ok(());
        }
        let matches = |subtrees: &Option<Vec<GeneralSubtree>>| -> Vec<bool> {
            let subtrees = subtrees.iter().flatten();
            subtrees
                .filter_map(|subtree| is_within(&subtree.base))
                .collect()
        };
        let permitted = matches(&constraints.value.permitted_subtrees);
        let is_permitted = permitted.is_empty() || permitted.contains(&true);
        match is_permitted && !matches(&constraints.value.excluded_subtrees).contains(&true) {
            true => Ok(()),
            false => Err(Flaw::ForbiddenName),
        }
    }
}

fn is_in_domain(name: &str, domain: &str) -> bool {
    let (name, domain) = (name.to_ascii_lowercase(), domain.to_ascii_lowercase());
    name.strip_suffix(&domain).is_some_and(|rest| {
        rest.is_empty() || rest.ends_with('.') || domain.is_empty() || domain.starts_with('.')
    })
}

/// `range` is an address, followed by a mask.
fn is_in_range(address: &[u8], range: &[u8]) -> bool {
    let (first, mask) = range.split_at(range.len() / 2);
    let mut bytes = address.iter().zip(first).zip(mask);
    first.len() == address.len() && bytes.all(|((byte, first), mask)| byte & mask == *first)
}
