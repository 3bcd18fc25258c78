//! The settings of Kafka's own authorizer, `StandardAuthorizer`.

use std::collections::BTreeSet;

use kraftd_base::keys::config_defs::trim;

use super::Principal;

/// The value of `authorizer.class.name` that selects this authorizer.
pub const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Authorizer {
    /// `super.users`: principals that may do everything.
    pub super_users: BTreeSet<Principal>,
    /// `allow.everyone.if.no.acl.found`: whether everyone may use a resource that has no access control entry.
    pub allows_without_acl: bool,
}

impl Authorizer {
    /// Parses the value of `super.users`, whose items are separated by semicolons. Fails with Kafka's message.
    pub fn parse_super_users(text: &str) -> Result<BTreeSet<Principal>, String> {
        let items = text.split(';').map(trim);
        items
            .filter(|item| !item.is_empty())
            .map(str::parse)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn super_users_are_separated_by_semicolons() {
        let parsed = Authorizer::parse_super_users("User:CN=a,O=b ; User:c;;").expect("two users");
        assert_eq!(
            parsed,
            [Principal::user("CN=a,O=b"), Principal::user("c")].into()
        );
        assert!(Authorizer::parse_super_users("alice").is_err());
    }
}
