//! PLAIN (RFC 4616, `PlainSaslServer`): one message with the name and the password.

use std::collections::BTreeMap;

use super::{Identity, Refusal};
use crate::Secret;

/// Returns the message with which a client authenticates.
pub(super) fn message(user: &str, password: &Secret) -> Vec<u8> {
    format!("\0{user}\0{}", password.reveal()).into_bytes()
}

/// Checks the message of a client. Refusals have Kafka's texts.
pub(super) fn check(message: &[u8], users: &BTreeMap<String, Secret>) -> Result<Identity, Refusal> {
    let message = String::from_utf8_lossy(message);
    let parts: Vec<&str> = message.splitn(5, '\0').take(4).collect();
    let [authorization_id, user, password] = parts[..] else {
        return Err(Refusal::told(format!(
            "Invalid SASL/PLAIN response: expected 3 tokens, got {}",
            parts.len()
        )));
    };
    let refused = |why: &str| Err(Refusal::told(format!("Authentication failed: {why}")));
    if user.is_empty() {
        return refused("username not specified");
    }
    if password.is_empty() {
        return refused("password not specified");
    }
    if !users.get(user).is_some_and(|secret| secret.is(password)) {
        return refused("Invalid username or password").map_err(|refusal| refusal.of_user(user));
    }
    if !authorization_id.is_empty() && authorization_id != user {
        return refused("Client requested an authorization id that is different from username");
    }
    Ok(Identity::of_user(user))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_user_with_the_right_password_is_accepted() {
        let users = [("alice".to_owned(), Secret::new("alice-secret"))].into();
        let right = message("alice", &Secret::new("alice-secret"));
        assert_eq!(right, b"\0alice\0alice-secret");
        let identity = check(&right, &users).expect("the right password");
        assert_eq!(identity, Identity::of_user("alice"));
        assert!(check(b"alice\0alice\0alice-secret", &users).is_ok());
        for (wrong, expected) in [
            (
                &b"\0alice\0alice"[..],
                "Authentication failed: Invalid username or password",
            ),
            (
                b"\0bob\0alice-secret",
                "Authentication failed: Invalid username or password",
            ),
            (
                b"bob\0alice\0alice-secret",
                "Authentication failed: Client requested an authorization id that is different from username",
            ),
            (
                b"\0\0alice-secret",
                "Authentication failed: username not specified",
            ),
            (
                b"\0alice\0",
                "Authentication failed: password not specified",
            ),
            (
                b"alice",
                "Invalid SASL/PLAIN response: expected 3 tokens, got 1",
            ),
            (
                b"\0a\0b\0c\0d",
                "Invalid SASL/PLAIN response: expected 3 tokens, got 4",
            ),
        ] {
            let refusal = check(wrong, &users).expect_err("a refusal");
            assert_eq!(refusal.answer, Some(expected.to_owned()));
        }
    }
}
