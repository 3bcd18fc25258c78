//! The system properties that Kafka's scripts pass to Java (`-DNAME=VALUE`). Some of them decide what a node trusts.
//! Each of those has its effect where it is read, or stops the start here.

use std::{collections::BTreeMap, io::ErrorKind};

use kraftd_base::properties;

use super::{Environment, JavaCommand, Problem};
use crate::files;

/// The variables with options, in the order in which Java gets them. The last value of a property counts. Java itself
/// reads those without `KAFKA_`, except `EXTRA_ARGS`, and removes quotes in them.
const VARIABLES: &[&str] = &[
    "JAVA_TOOL_OPTIONS",
    "JDK_JAVA_OPTIONS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_JMX_OPTS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_OPTS",
    "EXTRA_ARGS",
    "_JAVA_OPTIONS",
];

pub(super) const JMX_PORT: &str = "com.sun.management.jmxremote.port";
/// Names a file with more options for JMX, which may have the port.
pub(crate) const JMX_FILE: &str = "com.sun.management.config.file";

/// A supervisor sets this variable for its controller if its broker runs with the same options.
pub const SHARED_OPTIONS: &str = "KRAFTD_SHARED_OPTIONS";

/// The beginnings of the options that name a file with more options.
const OPTION_FILES: [&str; 2] = ["@", "-XX:VMOptionsFile="];

/// Names a file with more properties, which change those of Java's installation.
const SECURITY_FILE: &str = "java.security.properties";

/// The beginnings of the names of properties that guard something, and that kraftd cannot follow.
pub struct Guards {
    /// With what to do instead.
    system: &'static [(&'static str, &'static str)],
    /// In [`SECURITY_FILE`].
    security: &'static [&'static str],
}

const NO_REVOCATION: &str =
    "use short-lived certificates, or deny the users of revoked ones with ACLs";
const USE_SUITES: &str = "set ssl.cipher.suites instead";
const FIXED: &str = "make sure that the node can do without this limit";

/// What to say after the advice.
const BOTH_ROLES: &str = "If this node is also a broker, first separate the roles with kraftd split, so that the broker keeps it";

/// The items in [`SECURITY_FILE`] that ask for nothing: algorithms that kraftd lacks anyway, and Java's own providers.
/// A star stands for any ending.
const MET: &[&str] = &[
    "",
    "3DES*",
    "anon",
    "DES*",
    "DH *",
    "DHE*",
    "DiffieHellman*",
    "CRAM-MD5",
    "DIGEST-MD5",
    "GSSAPI",
    "NTLM",
    "DSA*",
    "DTLS*",
    "EC keySize < 224",
    "ECDH",
    "include jdk.disabled.namedCurves",
    "Jdk*",
    "MD2",
    "MD5*",
    "NULL",
    "RC4*",
    "RSA keySize < 1024",
    "SHA1 jdkCA*",
    "SHA1 usage SignedJAR*",
    "SSL*",
    "SUN",
    "Sun*",
    "sun.security.provider.ConfigFile",
    "TLS_DH*",
    "TLS_RSA_*",
    "TLSv1",
    "TLSv1.1",
    "XMLDSig",
    "dsa_sha1*",
    "ecdsa_sha1 usage*",
    "rsa_pkcs1_sha1 usage*",
];

pub(crate) const OF_TLS: Guards = Guards {
    system: &[
        ("com.sun.net.ssl.checkRevocation", NO_REVOCATION),
        ("jdk.tls.client.cipherSuites", USE_SUITES),
        ("jdk.tls.server.cipherSuites", USE_SUITES),
        ("jdk.tls.client.SignatureSchemes", FIXED),
        ("jdk.tls.server.SignatureSchemes", FIXED),
        ("jdk.tls.namedGroups", FIXED),
        (
            "jdk.security.allowNonCaAnchor",
            "issue the certificate of the authority again, with CA:TRUE",
        ),
    ],
    security: &[
        "jdk.certpath.disabledAlgorithms",
        "jdk.disabled.namedCurves",
        "jdk.tls.disabledAlgorithms",
        "security.provider.",
    ],
};

pub(crate) const OF_SASL: Guards = Guards {
    system: &[],
    security: &[
        "jdk.sasl.disabledMechanisms",
        "login.config.url.",
        "login.configuration.provider",
    ],
};

pub(crate) const OF_PROXIES: Guards = Guards {
    system: &[(
        "socksProxyHost",
        "kraftd supports only HTTP proxies: set https.proxyHost",
    )],
    security: &[],
};

/// The system properties of a Java process that would start in an environment.
#[derive(Debug, Default)]
pub struct JavaOptions {
    pub properties: BTreeMap<String, String>,
    /// The variable that sets each property.
    variables: BTreeMap<String, &'static str>,
    /// What follows each `-javaagent:`.
    pub agents: Vec<String>,
    /// Each `-agentlib:` and `-agentpath:`, without its options.
    pub(super) native_agents: Vec<String>,
    /// The first option that names a file with more options, and its variable.
    option_file: Option<(String, &'static str)>,
    /// Whether the launcher has got these options.
    pub is_launched: bool,
    /// See [`SHARED_OPTIONS`].
    pub(super) is_shared: bool,
}

impl JavaOptions {
    pub fn of(environment: &Environment) -> JavaOptions {
        let command = JavaCommand::of(environment);
        let mut all = JavaOptions {
            is_launched: command.is_some(),
            is_shared: environment.get(SHARED_OPTIONS).is_some(),
            ..JavaOptions::default()
        };
        for variable in VARIABLES {
            let (text, is_of_java) = (
                environment.get(variable).unwrap_or_default(),
                variable.contains("JAVA_"),
            );
            // The command line has all that the script has taken from its variables.
            match command.as_ref().filter(|_| !is_of_java) {
                None => all.add(&words(text, is_of_java), variable),
                Some(command) if *variable == "KAFKA_OPTS" => {
                    all.add(&command.options, "Java's command line")
                }
                Some(_) => {}
            }
        }
        if !all.is_launched {
            all.add_jmx_defaults(environment);
        }
        all
    }

    /// Adds the options that Kafka's script would add for JMX. They never lift a protection that the user asks for.
    fn add_jmx_defaults(&mut self, environment: &Environment) {
        let variable = |name| environment.get(name).filter(|it| !it.is_empty());
        let mut defaults = Vec::new();
        if let Some(port) = variable("JMX_PORT").map(str::trim) {
            // The script appends the port to this variable.
            if self.variables.get(JMX_PORT) == Some(&"KAFKA_JMX_OPTS") {
                self.properties.remove(JMX_PORT);
            }
            defaults.extend([("port", port), ("rmi.port", port)]);
        }
        if variable("KAFKA_JMX_OPTS").is_none() && self.get(JMX_FILE).is_none() {
            defaults.extend([("authenticate", "false"), ("ssl", "false")]);
        }
        for (name, value) in defaults {
            let property = self
                .properties
                .entry(format!("com.sun.management.jmxremote.{name}"));
            property.or_insert(value.to_owned());
        }
    }

    fn add(&mut self, options: &[String], place: &'static str) {
        for option in options {
            if let Some(property) = option.strip_prefix("-D") {
                let (name, value) = property.split_once('=').unwrap_or((property, ""));
                self.properties.insert(name.to_owned(), value.to_owned());
                self.variables.insert(name.to_owned(), place);
            }
            if OPTION_FILES.iter().any(|it| option.starts_with(it)) {
                self.option_file.get_or_insert((option.clone(), place));
            }
            self.agents
                .extend(option.strip_prefix("-javaagent:").map(str::to_owned));
            if option.starts_with("-agentlib:") || option.starts_with("-agentpath:") {
                self.native_agents
                    .extend(option.split('=').next().map(str::to_owned));
            }
        }
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.properties.get(name).map(String::as_str)
    }

    /// Returns the items of a list with commas, if the property is set.
    pub fn list(&self, name: &str) -> Option<Vec<&str>> {
        Some(self.get(name)?.split(',').map(str::trim).collect())
    }

    /// Names a property for a message, such as `-Dhttp.proxyPort in KAFKA_OPTS`.
    pub fn place(&self, name: &str) -> String {
        format!(
            "-D{name} in {}",
            self.variables.get(name).unwrap_or(&"KAFKA_OPTS")
        )
    }

    /// Fails if some options are in a file. Any of them could guard a port.
    pub fn check_complete(&self) -> Result<(), Problem> {
        let Some((option, place)) = &self.option_file else {
            return Ok(());
        };
        let message =
            format!("kraftd does not read {option} in {place}, which may have security settings");
        Err(Problem::new(message).hint("put the options of that file into KAFKA_OPTS instead"))
    }

    /// Fails if one of these guards is turned on, or may be.
    pub fn refuse(&self, guards: &Guards) -> Result<(), Problem> {
        self.check_complete()?;
        let is_on = |name| {
            self.get(name)
                .is_some_and(|it| !it.is_empty() && !it.eq_ignore_ascii_case("false"))
        };
        if let Some((name, advice)) = guards.system.iter().find(|(name, _)| is_on(name)) {
            let problem = Problem::new(format!("kraftd does not support {}", self.place(name)));
            return Err(problem.hint(format!("{advice}. Then remove the option. {BOTH_ROLES}")));
        }
        let file = self.get(SECURITY_FILE).map(path).unwrap_or_default();
        let text = match files::read_properties(file.as_ref()) {
            // Java ignores a missing file, too. It would find one whose URL has escapes.
            Err(error) if error.kind() == ErrorKind::NotFound && !file.contains('%') => {
                String::new()
            }
            read => read.map_err(|error| Problem::unreadable(file.as_ref(), error))?,
        };
        let set =
            properties::parse(&text).map_err(|error| Problem::unreadable(file.as_ref(), error))?;
        let is_met = |item: &str| {
            MET.iter().any(|met| {
                met.strip_suffix('*')
                    .map_or(*met == item, |first| item.starts_with(first))
            })
        };
        let mut guarding = set
            .iter()
            .filter(|(name, _)| guards.security.iter().any(|it| name.starts_with(it)));
        let unmet = guarding.find_map(|(name, list)| {
            Some((name, list.split(',').map(str::trim).find(|it| !is_met(it))?))
        });
        match unmet {
            None => Ok(()),
            Some((name, item)) => Err(Problem::new(format!(
                "kraftd does not support \"{item}\" in {name} of {file}"
            ))
            .hint(format!(
                "{FIXED}. Then remove {}. {BOTH_ROLES}",
                self.place(SECURITY_FILE)
            ))),
        }
    }
}

/// Returns the file that a property names. A second `=` tells Java to read no other file, and a URL is allowed.
pub(super) fn path(value: &str) -> &str {
    let path = value.trim_start_matches('=');
    path.strip_prefix("file:").unwrap_or(path)
}

/// Splits options at blanks. With `has_quotes`, blanks between quotes are part of an option.
fn words(text: &str, has_quotes: bool) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
    for letter in text.chars() {
        match (quote, letter) {
            (None, '"' | '\'') if has_quotes => quote = Some(letter),
            (Some(mark), _) if mark == letter => quote = None,
            (None, _) if letter.is_ascii_whitespace() => words.push(std::mem::take(&mut word)),
            _ => word.push(letter),
        }
    }
    words.push(word);
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jmx_port_has_the_defaults_of_kafkas_script() {
        for (variable, option, expected) in [
            ("KAFKA_OPTS", "host=a", [Some("1"), Some("false")]),
            ("KAFKA_OPTS", "port=2", [Some("2"), Some("false")]),
            ("KAFKA_JMX_OPTS", "port=2", [Some("1"), None]),
            (
                "JAVA_TOOL_OPTIONS",
                "authenticate=true",
                [Some("1"), Some("true")],
            ),
        ] {
            let property = |name| format!("com.sun.management.jmxremote.{name}");
            let variables = [
                ("JMX_PORT".into(), "1".into()),
                (variable.into(), format!("-D{}", property(option))),
            ];
            let options = JavaOptions::of(&Environment(variables.into()));
            assert_eq!(
                ["port", "authenticate"].map(|it| options.get(&property(it))),
                expected
            );
        }
    }
}
