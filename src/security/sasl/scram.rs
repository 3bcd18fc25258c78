//! SCRAM (RFC 5802, `ScramSaslServer` and `ScramSaslClient`): both sides prove that they know the password, and neither
//! sends it. A client with a delegation token uses its id as the name and its HMAC as the password.

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;

use super::{Password, Refusal};
use crate::{
    Secret,
    scram::{MIN_ITERATIONS, Mechanism},
    secret::are_equal,
};

/// The header of messages without channel binding and authorization id, the only one that Kafka's clients send.
const HEADER: &str = "n,,";

/// How many iterations a server may ask of this node, which takes up to two seconds. Kafka has no such limit. It
/// accepts no new credentials with more than 16,384, but old clusters may have some.
const MAX_REQUESTED_ITERATIONS: i32 = 1_000_000;

/// What a server stores instead of a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credential {
    pub salt: Bytes,
    pub iterations: i32,
    /// The keys of every password that is valid, with the same salt and the same number of iterations.
    pub keys: Vec<Keys>,
}

#[derive(Clone, PartialEq, Eq)]
pub struct Keys {
    pub stored: Bytes,
    pub server: Bytes,
}

impl std::fmt::Debug for Keys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("[hidden]")
    }
}

impl Keys {
    pub fn derive(mechanism: Mechanism, password: &Secret, salt: &[u8], iterations: i32) -> Keys {
        Keys::of(
            mechanism,
            &mechanism.salted(password.reveal(), salt, iterations),
        )
    }

    /// Returns the keys of a salted password.
    pub fn of(mechanism: Mechanism, salted: &[u8]) -> Keys {
        let (stored, server) = mechanism.keys(salted);
        Keys { stored, server }
    }
}

/// The first message of a client.
pub struct ClientFirst {
    /// The user, or the id of a delegation token.
    pub name: String,
    pub is_token: bool,
    authorization_id: Option<String>,
    nonce: String,
    /// The message without its header, which is a part of what both sides sign.
    bare: String,
}

impl ClientFirst {
    pub fn parse(message: &[u8]) -> Result<ClientFirst, Refusal> {
        let parsed = std::str::from_utf8(message).ok().and_then(Self::parse_text);
        parsed.ok_or_else(|| Refusal::untold("Invalid SCRAM client first message format"))
    }

    fn parse_text(message: &str) -> Option<ClientFirst> {
        let (authorization_id, bare) = message.strip_prefix("n,")?.split_once(',')?;
        let authorization_id = match authorization_id {
            "" => None,
            named => Some(plain_name(named.strip_prefix("a=")?)?),
        };
        let mut fields = bare.split(',');
        let name = plain_name(fields.next()?.strip_prefix("n=")?)?;
        let nonce = fields.next()?.strip_prefix("r=")?;
        let is_token = fields.any(|extension| {
            let value = extension.strip_prefix("tokenauth=");
            value.is_some_and(|value| value.eq_ignore_ascii_case("true"))
        });
        (!name.is_empty() && !nonce.is_empty()).then(|| ClientFirst {
            name,
            is_token,
            authorization_id,
            nonce: nonce.to_owned(),
            bare: bare.to_owned(),
        })
    }
}

/// The server's side, after the first message of the client.
pub struct Server {
    mechanism: Mechanism,
    keys: Vec<Keys>,
    nonce: String,
    /// The first messages of both sides.
    exchanged: String,
}

impl Server {
    /// Returns the challenge for a client, and what is needed to check its response.
    pub fn challenge(
        mechanism: Mechanism,
        first: &ClientFirst,
        credential: Credential,
        nonce: &str,
    ) -> Result<(Server, Vec<u8>), Refusal> {
        let authorization_id = first.authorization_id.as_ref();
        if authorization_id.is_some_and(|id| *id != first.name) {
            return Err(Refusal::told(
                "Authentication failed: Client requested an authorization id that is different from username",
            ));
        }
        let nonce = format!("{}{nonce}", first.nonce);
        let salt = BASE64.encode(&credential.salt);
        let challenge = format!("r={nonce},s={salt},i={}", credential.iterations);
        let server = Server {
            mechanism,
            keys: credential.keys,
            nonce,
            exchanged: format!("{},{challenge}", first.bare),
        };
        Ok((server, challenge.into_bytes()))
    }

    /// Checks the last message of the client. Returns the proof that this server knows its credential, and the keys of
    /// the client's password.
    pub fn finish(self, message: &[u8]) -> Result<(Vec<u8>, Keys), Refusal> {
        let malformed = || Refusal::untold("Invalid SCRAM client final message format");
        let message = std::str::from_utf8(message).map_err(|_| malformed())?;
        let (signed, proof) = message.rsplit_once(",p=").ok_or_else(malformed)?;
        let proof = BASE64.decode(proof).map_err(|_| malformed())?;
        let nonce = signed.split(',').nth(1).ok_or_else(malformed)?;
        if nonce.strip_prefix("r=") != Some(&self.nonce) {
            let what = "Invalid client nonce in the final client message";
            return Err(Refusal::untold(what));
        }
        let exchanged = format!("{},{signed}", self.exchanged);
        let is_proof_of = |keys: &&Keys| {
            let signature = self.mechanism.hmac(&keys.stored, exchanged.as_bytes());
            let client_key = xor(&signature, &proof);
            client_key.is_some_and(|key| are_equal(&self.mechanism.hash(&key), &keys.stored))
        };
        let keys = self.keys.iter().find(is_proof_of);
        let keys = keys.ok_or_else(|| Refusal::untold("Invalid client credentials"))?;
        let signature = self.mechanism.hmac(&keys.server, exchanged.as_bytes());
        Ok((
            format!("v={}", BASE64.encode(signature)).into_bytes(),
            keys.clone(),
        ))
    }
}

/// The client's side.
pub struct Client {
    mechanism: Mechanism,
    nonce: String,
    bare: String,
}

impl Client {
    /// Returns the first message.
    pub fn begin(
        mechanism: Mechanism,
        user: &str,
        is_token: bool,
        nonce: String,
    ) -> (Client, Vec<u8>) {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        let extension = if is_token { ",tokenauth=true" } else { "" };
        let bare = format!("n={user},r={nonce}{extension}");
        let message = format!("{HEADER}{bare}").into_bytes();
        let client = Client {
            mechanism,
            nonce,
            bare,
        };
        (client, message)
    }

    /// Responds to the challenge. Also returns what the server must answer. Fails with the reason if the challenge does
    /// not follow the protocol.
    pub fn respond(
        self,
        challenge: &[u8],
        password: &Password,
    ) -> Result<(Vec<u8>, ServerProof), String> {
        let malformed = || "Invalid SCRAM server first message format".to_owned();
        let challenge = std::str::from_utf8(challenge).map_err(|_| malformed())?;
        let mut fields = challenge.split(',');
        let mut field = |name: &str| fields.next().and_then(|field| field.strip_prefix(name));
        let (Some(nonce), Some(salt), Some(iterations)) = (field("r="), field("s="), field("i="))
        else {
            return Err(malformed());
        };
        let salt = BASE64.decode(salt).map_err(|_| malformed())?;
        let iterations: i32 = iterations.parse().map_err(|_| malformed())?;
        if !nonce.starts_with(&self.nonce) {
            return Err("Invalid server nonce: does not start with client nonce".to_owned());
        }
        if !(MIN_ITERATIONS..=MAX_REQUESTED_ITERATIONS).contains(&iterations) {
            return Err(format!(
                "Requested iterations {iterations} is not between {MIN_ITERATIONS} and \
                 {MAX_REQUESTED_ITERATIONS}"
            ));
        }
        let mechanism = self.mechanism;
        let salted = password.salted(mechanism, &salt, iterations);
        let client_key = mechanism.hmac(&salted, b"Client Key");
        let (stored, server) = mechanism.keys(&salted);
        let signed = format!("c={},r={nonce}", BASE64.encode(HEADER));
        let exchanged = format!("{},{challenge},{signed}", self.bare);
        let signature = mechanism.hmac(&stored, exchanged.as_bytes());
        let proof = xor(&client_key, &signature).expect("both have the length of the hash");
        let message = format!("{signed},p={}", BASE64.encode(proof)).into_bytes();
        let expected = ServerProof(mechanism.hmac(&server, exchanged.as_bytes()));
        Ok((message, expected))
    }
}

/// The signature of a server that knows the credential.
pub struct ServerProof(Vec<u8>);

impl ServerProof {
    /// Checks the last message of the server.
    pub fn check(&self, message: &[u8]) -> Result<(), String> {
        let message = String::from_utf8_lossy(message);
        if let Some(error) = message.strip_prefix("e=") {
            return Err(format!("SCRAM failed with error: {error}"));
        }
        let signature = message.strip_prefix("v=");
        let signature = signature.and_then(|text| BASE64.decode(text.split(',').next()?).ok());
        match signature.is_some_and(|signature| are_equal(&signature, &self.0)) {
            true => Ok(()),
            false => Err("Invalid server signature in server final message".to_owned()),
        }
    }
}

/// Restores a name in which `=` and `,` are escaped. Returns `None` if it has another escape.
fn plain_name(escaped: &str) -> Option<String> {
    let is_valid = escaped.split('=').skip(1);
    let mut escapes = is_valid.map(|rest| rest.starts_with("2C") || rest.starts_with("3D"));
    let name = || escaped.replace("=2C", ",").replace("=3D", "=");
    escapes.all(|is_known| is_known).then(name)
}

fn xor(one: &[u8], other: &[u8]) -> Option<Vec<u8>> {
    let bytes = one.iter().zip(other).map(|(one, other)| one ^ other);
    (one.len() == other.len()).then(|| bytes.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVER_NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";

    fn pencil(salt: &str) -> Credential {
        let salt = BASE64.decode(salt).expect("a salt");
        let password = Secret::new("pencil");
        Credential {
            keys: vec![Keys::derive(Mechanism::Sha256, &password, &salt, 4096)],
            salt: salt.into(),
            iterations: 4096,
        }
    }

    /// The example of RFC 7677, which Kafka's own tests use, too.
    #[test]
    fn client_and_server_match_the_example_of_rfc_7677() {
        let nonce = "rOprNGfwEbeRWgbNEkqO".to_owned();
        let (client, first) = Client::begin(Mechanism::Sha256, "user", false, nonce);
        assert_eq!(first, b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
        let first = ClientFirst::parse(&first).expect("the first message");
        assert_eq!((first.name.as_str(), first.is_token), ("user", false));
        let credential = pencil("W22ZaJ0SNY7soEsUEjb6gQ==");
        let (server, challenge) =
            Server::challenge(Mechanism::Sha256, &first, credential, SERVER_NONCE)
                .expect("a challenge");
        let expected = "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        assert_eq!(String::from_utf8_lossy(&challenge), expected);
        let (proof, expected) = client
            .respond(&challenge, &Password::new("pencil"))
            .expect("a response");
        assert_eq!(
            String::from_utf8_lossy(&proof),
            "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
             p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
        );
        let (last, _) = server.finish(&proof).expect("the right password");
        assert_eq!(last, b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        expected.check(&last).expect("the right server");
        assert!(expected.check(b"v=6rri").is_err());
        assert!(expected.check(b"e=other-error").is_err());
    }

    #[test]
    fn each_valid_password_is_accepted_and_a_wrong_one_rejected() {
        for (password, is_right) in [("pencil", true), ("pen", true), ("Pencil", false)] {
            let password = Password::new(password);
            let (client, first) = Client::begin(Mechanism::Sha256, "user", false, "c".to_owned());
            let first = ClientFirst::parse(&first).expect("the first message");
            let mut credential = pencil("W22Z");
            let other = Secret::new("pen");
            let keys = Keys::derive(Mechanism::Sha256, &other, &credential.salt, 4096);
            credential.keys.push(keys);
            let (server, challenge) =
                Server::challenge(Mechanism::Sha256, &first, credential, "s").expect("a challenge");
            let (proof, expected) = client.respond(&challenge, &password).expect("a response");
            let last = server.finish(&proof);
            assert_eq!(last.is_ok(), is_right, "{password:?}");
            if let Ok((last, _)) = last {
                expected.check(&last).expect("the right server");
            }
        }
    }

    /// CVE-2024-56128: otherwise, an old response to another challenge would do.
    #[test]
    fn a_response_to_another_challenge_is_rejected() {
        let respond = |nonce| {
            let (client, first) = Client::begin(Mechanism::Sha256, "user", false, "c".to_owned());
            let first = ClientFirst::parse(&first).expect("the first message");
            let challenged = Server::challenge(Mechanism::Sha256, &first, pencil("W22Z"), nonce);
            let (server, challenge) = challenged.expect("a challenge");
            let response = client.respond(&challenge, &Password::new("pencil"));
            (server, response.expect("a response").0)
        };
        let ((_, old), (server, _)) = (respond("one"), respond("two"));
        let refusal = server.finish(&old).expect_err("a refusal");
        assert_eq!(
            refusal.reason,
            "Invalid client nonce in the final client message"
        );
    }

    #[test]
    fn scram_user_names_are_escaped() {
        let (_, first) = Client::begin(Mechanism::Sha512, "CN=a,O=b", true, "n".to_owned());
        assert_eq!(first, b"n,,n=CN=3Da=2CO=3Db,r=n,tokenauth=true");
        let first = ClientFirst::parse(&first).expect("the first message");
        assert_eq!((first.name.as_str(), first.is_token), ("CN=a,O=b", true));
        for malformed in [
            &b""[..],
            b"n,,",
            b"y,,n=a,r=b",
            b"p=tls-unique,,n=a,r=b",
            b"n,,n=a=2,r=b",
            b"n,,n=,r=b",
            b"n,,n=a,r=",
            b"n,,m=x,n=a,r=b",
            b"n,,n=\xff,r=b",
        ] {
            assert!(ClientFirst::parse(malformed).is_err(), "{malformed:?}");
        }
    }

    /// Old clusters may have such credentials.
    #[test]
    fn a_client_accepts_a_higher_iteration_count() {
        let (client, _) = Client::begin(Mechanism::Sha256, "user", false, "c".to_owned());
        let response = client.respond(b"r=cs,s=W22Z,i=20000", &Password::new("pencil"));
        assert!(response.is_ok());
    }

    #[test]
    fn a_client_rejects_an_invalid_challenge_or_iteration_count() {
        for challenge in [
            &b"r=cs,s=W22Z,i=1"[..],
            b"r=cs,s=W22Z,i=2000000000",
            b"r=xs,s=W22Z,i=4096",
            b"r=cs,s=!,i=4096",
            b"r=cs",
            b"",
        ] {
            let (client, _) = Client::begin(Mechanism::Sha256, "user", false, "c".to_owned());
            let refused = client.respond(challenge, &Password::new("pencil"));
            assert!(refused.is_err(), "{challenge:?}");
        }
    }
}
