//! Principals (`KafkaPrincipal`): the names that access control has for clients.

use std::{fmt, str::FromStr};

use bytes::Bytes;
use kraftd_protocol::{header::DefaultPrincipalData, schema::Message, wire::Reader};

/// The type of all principals that Kafka itself creates.
const USER: &str = "User";

/// Printed as `User:alice`, which is also how access control entries name it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Principal {
    pub principal_type: String,
    pub name: String,
}

impl Principal {
    pub fn user(name: impl Into<String>) -> Principal {
        Principal {
            principal_type: USER.to_owned(),
            name: name.into(),
        }
    }

    /// Returns the principal of clients that have not authenticated themselves.
    pub fn anonymous() -> Principal {
        Principal::user("ANONYMOUS")
    }

    /// Decodes the principal in an Envelope, and whether the client has authenticated itself with a delegation token.
    /// Returns `None` if the broker has written it in another format than `DefaultKafkaPrincipalBuilder`.
    pub fn decode(bytes: &Bytes) -> Option<(Principal, bool)> {
        let mut reader = Reader::new(bytes);
        let version = reader.i16().ok()?;
        let data = DefaultPrincipalData::decode(&mut reader, version).ok()?;
        let principal = Principal {
            principal_type: data.r#type,
            name: data.name,
        };
        Some((principal, data.token_authenticated))
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.principal_type, self.name)
    }
}

impl FromStr for Principal {
    type Err = String;

    /// Fails with Kafka's message (`SecurityUtils.parseKafkaPrincipal`).
    fn from_str(text: &str) -> Result<Principal, String> {
        let parts = text.split_once(':').ok_or_else(|| {
            format!("expected a string in format principalType:principalName but got {text}")
        })?;
        Ok(Principal {
            principal_type: parts.0.to_owned(),
            name: parts.1.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serialized_principals_of_kafka_are_read() {
        let of_broker = Bytes::from_static(b"\x00\x00\x05User\x06alice\x01\x00");
        let decoded = Principal::decode(&of_broker);
        assert_eq!(decoded, Some((Principal::user("alice"), true)));
        // Strimzi's class adds the tagged field 575.
        let with_token = Bytes::from_static(b"\x00\x00\x05User\x06alice\x00\x01\xbf\x04\x02{}");
        assert_eq!(
            Principal::decode(&with_token),
            Some((Principal::user("alice"), false))
        );
        for other in [
            &b""[..],
            b"\x00",
            b"\x00\x01\x05User\x02a\x00\x00",
            b"{\"a\":1}",
        ] {
            assert_eq!(
                Principal::decode(&Bytes::from_static(other)),
                None,
                "{other:?}"
            );
        }
    }

    #[test]
    fn the_first_colon_ends_the_principal_type() {
        let principal: Principal = "User:CN=a:b".parse().expect("a principal");
        assert_eq!(principal, Principal::user("CN=a:b"));
        assert_eq!(principal.to_string(), "User:CN=a:b");
        assert!("alice".parse::<Principal>().is_err());
    }
}
