//! Issues certificates with OpenSSL, in a folder of the test.

use std::{fs, path::PathBuf};

use tempfile::TempDir;

use crate::process::{new_command, run_to_end};

/// The extensions of an authority.
pub const CA: &str = "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign";

/// The extensions of a node on this machine.
pub const NODE: &str = "subjectAltName=DNS:localhost,IP:127.0.0.1";

pub struct Issuer(TempDir);

/// What a certificate is to be like.
#[derive(Clone, Copy)]
pub struct Order<'a> {
    /// Empty for `/CN=` and the name of the certificate.
    pub subject: &'a str,
    /// The name of the issuer. Empty if it signs itself.
    pub by: &'a str,
    /// In the syntax of OpenSSL. Without any, the certificate has version 1.
    pub extensions: &'a str,
    /// The arguments of `openssl req -newkey`.
    pub key: &'a str,
    /// More arguments of `openssl x509`.
    pub sign: &'a str,
}

/// Returns the order for a certificate with a P-256 key.
pub const fn by<'a>(by: &'a str, extensions: &'a str) -> Order<'a> {
    Order {
        subject: "",
        by,
        extensions,
        key: "ec -pkeyopt ec_paramgen_curve:P-256",
        sign: "",
    }
}

impl Issuer {
    /// Begins with the authority `ca`, and its certificate for `node`.
    pub fn with_authority() -> Issuer {
        let issuer = Issuer(tempfile::tempdir().expect("a folder"));
        issuer.issue("ca", by("", CA));
        issuer.issue("node", by("ca", NODE));
        issuer
    }

    /// Writes `NAME.key`, `NAME.crt`, and `NAME.pem` with both and with the certificates up to the root.
    pub fn issue(&self, name: &str, order: Order) {
        let Order { by, key, sign, .. } = order;
        let subject = match order.subject {
            "" => format!("/CN={name}"),
            subject => subject.to_owned(),
        };
        self.write(&format!("{name}.ext"), order.extensions);
        let extensions = match order.extensions {
            "" => String::new(),
            _ => format!("-extfile {name}.ext"),
        };
        let (signer, chain) = match by {
            "" => (format!("-key {name}.key"), format!(": >{name}.chain")),
            by => (
                format!("-CA {by}.crt -CAkey {by}.key"),
                format!("cat {name}.crt {by}.chain >{name}.chain"),
            ),
        };
        self.shell(&format!(
            "openssl req -new -utf8 -multivalue-rdn -nodes -keyout {name}.key -subj '{subject}' -out {name}.csr -newkey {key}
             openssl x509 -req -in {name}.csr {signer} -days 30 {extensions} {sign} -out {name}.crt
             {chain}
             cat {name}.key {name}.{} >{name}.pem",
            if by.is_empty() { "crt" } else { "chain" }
        ));
    }

    /// Returns the settings for a keystore of [`Issuer::issue`], and for a truststore with the certificates of these
    /// names.
    pub fn stores(&self, own: &str, trusted: &[&str]) -> String {
        let certificates = trusted.iter().map(|name| self.read(&format!("{name}.crt")));
        let file = format!("{}.trusted", trusted.join("+"));
        self.write(&file, &certificates.collect::<String>());
        format!(
            "ssl.keystore.type=PEM\nssl.keystore.location={}.pem\nssl.truststore.type=PEM\nssl.truststore.location={}\n",
            self.path(own).display(),
            self.path(&file).display()
        )
    }

    /// Runs commands in the folder, and returns what they print.
    pub fn shell(&self, commands: &str) -> String {
        let mut shell = new_command("sh");
        shell.args(["-ec", commands]).current_dir(self.0.path());
        run_to_end(commands, shell)
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).expect("a file of the issuer")
    }

    /// Replaces a file in one step, and returns its path.
    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        fs::write(self.path("new"), text).expect("writes");
        fs::rename(self.path("new"), self.path(name)).expect("replaces");
        self.path(name)
    }
}
