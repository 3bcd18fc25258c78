//! OAUTHBEARER (RFC 7628, `OAuthBearerSaslServer`): one message with a token.

use super::Refusal;

/// Stands between the fields of a message. A client sends it alone after it has got an error.
pub(crate) const SEPARATOR: char = '\x01';

/// The message of a client.
pub(crate) struct ClientMessage<'a> {
    pub token: &'a str,
    pub authorization_id: Option<&'a str>,
}

impl ClientMessage<'_> {
    pub(super) fn parse(message: &[u8]) -> Result<ClientMessage<'_>, Refusal> {
        let text = std::str::from_utf8(message).ok();
        let parsed = text.and_then(ClientMessage::parse_text);
        parsed.ok_or_else(|| Refusal::untold("Invalid OAUTHBEARER client first message"))
    }

    /// Parses `n,a=NAME,` and fields of the form `KEY=VALUE`. Kafka ignores all fields except `auth`.
    fn parse_text(text: &str) -> Option<ClientMessage<'_>> {
        let (authorization_id, fields) = text.strip_prefix("n,")?.split_once(',')?;
        let authorization_id = match authorization_id {
            "" => None,
            named => Some(named.strip_prefix("a=")?),
        };
        let fields = fields.strip_prefix(SEPARATOR)?;
        let mut fields = fields.strip_suffix("\x01\x01")?.split(SEPARATOR);
        let (scheme, token) = fields
            .find_map(|field| field.strip_prefix("auth="))?
            .split_once(' ')?;
        let token = token.trim_start_matches(' ');
        let is_token = |letter: char| letter.is_ascii_alphanumeric() || "-_~+/.=".contains(letter);
        let is_valid = scheme.eq_ignore_ascii_case("bearer")
            && !token.is_empty()
            && token.chars().all(is_token);
        is_valid.then_some(ClientMessage {
            token,
            authorization_id,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bearer_token_is_parsed() {
        for (text, token, authorization_id) in [
            ("n,,\x01auth=Bearer a.b.c\x01\x01", "a.b.c", None),
            (
                "n,a=alice,\x01x=y\x01auth=bearer  a.b.\x01\x01",
                "a.b.",
                Some("alice"),
            ),
        ] {
            let message = ClientMessage::parse(text.as_bytes()).expect("a message");
            assert_eq!(
                (message.token, message.authorization_id),
                (token, authorization_id)
            );
        }
        for malformed in [
            "",
            "\x01",
            "n,,\x01\x01",
            "n,,\x01auth=Basic abc\x01\x01",
            "n,,\x01auth=Bearer\x01\x01",
            "n,,\x01auth=Bearer a b\x01\x01",
            "n,,\x01auth=Bearer a",
            "y,,\x01auth=Bearer a\x01\x01",
        ] {
            let parsed = ClientMessage::parse(malformed.as_bytes());
            assert!(parsed.is_err(), "{malformed:?}");
        }
    }
}
