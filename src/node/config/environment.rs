//! Environment variables, and container mode, in which `KAFKA_...` variables set keys as in the apache/kafka image
//! (`kafka.docker.KafkaDockerWrapper` and its script `configure`).
//!
//! Container mode must be enabled with `KRAFTD_CONTAINER=1`. On a machine with a Kafka installation, there may be
//! variables with such names that do not stand for keys. The switch is a variable and not an option, because all
//! commands in an image must agree, for example the one that formats and the one that starts.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};

use kraftd_base::{
    keys::{config_defs::trim, own_keys::OWN_KEYS},
    properties,
};

use super::Problem;
use crate::files;

pub const CONTAINER_SWITCH: &str = "KRAFTD_CONTAINER";
/// The id of a process whose environment a command uses instead of its own.
pub const ENVIRONMENT_OF: &str = "ENVIRONMENT_OF_PID";
const ADVERTISED: &str = "KAFKA_ADVERTISED_LISTENERS";
const LISTENERS: &str = "KAFKA_LISTENERS";
const ROLES: &str = "KAFKA_PROCESS_ROLES";

/// kraftd's image sets this variable.
const IMAGE_SWITCH: &str = "KRAFTD_IMAGE";
/// The file of a node in that image. It is missing unless it is mounted.
pub const IMAGE_FILE: &str = "/mnt/shared/config/server.properties";
/// The volume that the image declares for the data.
pub const IMAGE_VOLUME: &str = "/var/lib/kafka/data";
/// The default of `log.dirs`.
const KAFKAS_DIRECTORY: &str = "/tmp/kafka-logs";

/// Where the images of Apache and Confluent expect stores, and files with their passwords.
const SECRETS: &str = "/etc/kafka/secrets";

/// What can have such a password.
const OWNERS: [&str; 3] = ["key", "keystore", "truststore"];

/// Variables that do not stand for keys.
const VARIABLES_WITHOUT_KEY: &[&str] = &[
    "KAFKA_VERSION",
    "KAFKA_HEAP_OPTS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_OPTS",
    "KAFKA_JMX_OPTS",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_LOG4J_ROOT_LOGLEVEL",
    "KAFKA_LOG4J_LOGGERS",
    "KAFKA_TOOLS_LOG4J_LOGLEVEL",
    "KAFKA_JMX_HOSTNAME",
    // The image does not need this one, so its list does not contain it.
    "KAFKA_HOME",
];

/// The variables of an environment, by name.
#[derive(Clone, Debug, Default)]
pub struct Environment(pub BTreeMap<String, String>);

impl Environment {
    pub fn of_process() -> Environment {
        let other = std::env::var(ENVIRONMENT_OF);
        if let Some(pid) = other.ok().and_then(|pid| pid.parse().ok()) {
            return Environment::of(pid);
        }
        let variables = std::env::vars_os().map(|(name, value)| {
            let text = |part: std::ffi::OsString| part.to_string_lossy().into_owned();
            (text(name), text(value))
        });
        Environment(variables.collect())
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Whether Strimzi's script has set these variables.
    pub fn is_of_strimzi(&self) -> bool {
        self.0.contains_key("STRIMZI_BROKER_ID")
    }

    /// Returns the environment with which a process was started. It is empty if this user may not see it.
    pub fn of(pid: i32) -> Environment {
        let variables = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        let variables = variables.split(|byte| *byte == 0).filter_map(|variable| {
            let variable = String::from_utf8_lossy(variable);
            let (name, value) = variable.split_once('=')?;
            Some((name.to_owned(), value.to_owned()))
        });
        Environment(variables.collect())
    }

    /// Returns the variables without which an environment sets no keys.
    pub fn key_variables() -> impl Iterator<Item = String> {
        OWN_KEYS
            .iter()
            .map(|key| own_variable(key))
            .chain([CONTAINER_SWITCH.to_owned()])
    }

    /// Returns an environment that sets no keys, for a file that does not configure the node.
    pub fn without_keys(mut self) -> Environment {
        Environment::key_variables().for_each(|name| _ = self.0.remove(&name));
        self
    }

    /// Returns the keys that variables set. Outside container mode, these are only kraftd's own.
    pub fn keys(&self) -> Result<BTreeMap<String, String>, Problem> {
        let mut keys = self.container_keys()?;
        for key in OWN_KEYS {
            match trim(self.value(&own_variable(key))) {
                "" => {}
                value => _ = keys.insert(key.to_string(), value.to_owned()),
            }
        }
        Ok(keys)
    }

    /// Whether a node needs no file.
    pub fn can_replace_file(&self) -> bool {
        self.container_keys().is_ok_and(|keys| !keys.is_empty())
    }

    pub fn is_of_image(&self) -> bool {
        self.0.contains_key(IMAGE_SWITCH)
    }

    /// Returns the text that stands for a missing file. In kraftd's image, it puts the data into the volume, unless a
    /// volume is mounted at Kafka's default directory instead.
    pub(super) fn default_file(&self, exists: impl Fn(&str) -> bool) -> String {
        let keeps_default =
            exists(KAFKAS_DIRECTORY) && !exists(&format!("{IMAGE_VOLUME}/meta.properties"));
        // `log.dirs` would win over `log.dir`.
        match self.is_of_image() && !keeps_default && self.value("KAFKA_LOG_DIR").is_empty() {
            true => format!("log.dirs={IMAGE_VOLUME}"),
            false => String::new(),
        }
    }

    fn container_keys(&self) -> Result<BTreeMap<String, String>, Problem> {
        let mut keys = BTreeMap::new();
        if !self.is_container()? {
            return Ok(keys);
        }
        let mut variables = self.0.clone();
        variables.retain(|name, _| !self.is_of_service(name));
        if let Some(listeners) = self.derived_listeners() {
            variables.insert(LISTENERS.to_owned(), listeners);
        }
        for (name, value) in &variables {
            let Some(key) = key(name) else { continue };
            if *name == ADVERTISED && value.is_empty() {
                continue;
            }
            // The image appends `key=value` to a file, so escapes in values are interpreted, too.
            let line = properties::latin_1(format!("{key}={value}").as_bytes());
            let set = properties::parse(&line);
            keys.extend(set.map_err(|what| Problem::new(format!("{name}: {what}")))?);
        }
        self.check_advertised()?;
        resolve_secrets(&mut keys, SECRETS.as_ref())?;
        Ok(keys)
    }

    /// Returns a hint for a missing file, if there are variables that would set keys in container mode.
    pub(crate) fn hint_without_file(&self, error: &io::Error) -> Option<String> {
        let names = [ROLES, "KAFKA_CFG_PROCESS_ROLES"];
        let name = names.iter().find(|name| self.0.contains_key(**name))?;
        (error.kind() == io::ErrorKind::NotFound)
            .then(|| format!("{name} is set, but takes effect only with {CONTAINER_SWITCH}=1"))
    }

    /// Whether Kubernetes has set this variable. For a Service named kafka, it sets `KAFKA_SERVICE_HOST`,
    /// `KAFKA_PORT=tcp://...` and more of both kinds.
    pub(super) fn is_of_service(&self, name: &str) -> bool {
        let endings = name
            .match_indices("_SERVICE_")
            .chain(name.match_indices("_PORT"));
        let mut services = endings.map(|(at, _)| &name[..at]);
        services.any(|service| self.0.contains_key(&format!("{service}_SERVICE_HOST")))
    }

    fn is_container(&self) -> Result<bool, Problem> {
        match self.0.get(CONTAINER_SWITCH).map(String::as_str) {
            None | Some("" | "0" | "false") => Ok(false),
            Some("1" | "true") => Ok(true),
            Some(other) => Err(Problem::new(format!(
                "{CONTAINER_SWITCH}={other}: expected 1 (KAFKA_... variables set keys) or 0"
            ))),
        }
    }

    fn value(&self, name: &str) -> &str {
        self.0.get(name).map(String::as_str).unwrap_or_default()
    }

    /// Returns `listeners` for a node with a broker if only `KAFKA_ADVERTISED_LISTENERS` is
    /// set: the same ports, on all addresses.
    fn derived_listeners(&self) -> Option<String> {
        let advertised = self.value(ADVERTISED);
        let is_derived = self.value(LISTENERS).is_empty()
            && self.value(ROLES) != "controller"
            && !advertised.is_empty();
        let everywhere = |listener: &str| {
            let address = listener.split_once("://");
            let parts =
                address.and_then(|(name, address)| Some((name, address.rsplit_once(':')?.1)));
            match parts {
                Some((name, port)) => format!("{name}://0.0.0.0:{port}"),
                None => listener.to_owned(),
            }
        };
        let listeners: Vec<String> = advertised.split(',').map(everywhere).collect();
        is_derived.then(|| listeners.join(","))
    }

    fn check_advertised(&self) -> Result<(), Problem> {
        if self.value(ROLES) == "controller" && !self.value(ADVERTISED).is_empty() {
            let message = format!("{ADVERTISED} is not supported on a KRaft controller.");
            return Err(Problem::new(message).hint(
                "unset it: other nodes connect to the address in KAFKA_CONTROLLER_QUORUM_VOTERS",
            ));
        }
        Ok(())
    }
}

/// Turns the variables that name files in the folder of secrets into keys, unless these are set. A variable whose file
/// cannot be opened stays, for [`unread_password`].
fn resolve_secrets(keys: &mut BTreeMap<String, String>, folder: &Path) -> Result<(), Problem> {
    for store in ["keystore", "truststore"] {
        if let Some(name) = keys.remove(&format!("ssl.{store}.filename")) {
            let location = keys.entry(format!("ssl.{store}.location"));
            location.or_insert(format!("{}/{name}", folder.display()));
        }
    }
    for owner in OWNERS {
        let key = format!("ssl.{owner}.credentials");
        let Some(name) = keys.get(&key) else { continue };
        let file = PathBuf::from(format!("{}/{name}", folder.display()));
        match files::read_secret(&file) {
            Ok(password) => {
                keys.remove(&key);
                keys.entry(format!("ssl.{owner}.password"))
                    .or_insert(trim(&password).to_owned());
            }
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                return Err(Problem::unreadable(&file, error));
            }
            Err(_) => {}
        }
    }
    Ok(())
}

/// Explains a key such as `ssl.key.credentials`, which [`resolve_secrets`] has left.
pub(crate) fn unread_password(key: &str) -> Option<String> {
    let owner = key.strip_prefix("ssl.")?.strip_suffix(".credentials")?;
    OWNERS.contains(&owner).then(|| {
        format!(
            "{} sets no password: it must name a readable file in {SECRETS}",
            variable(key)
        )
    })
}

/// Returns `KRAFTD_HTTP_LISTENER` for `kraftd.http.listener`.
pub(super) fn own_variable(key: &str) -> String {
    key.replace('.', "_").to_uppercase()
}

/// Returns the variable that sets a key. This is the inverse of [`key`].
pub(super) fn variable(key: &str) -> String {
    let key = key.replace('_', "__").replace('-', "___");
    format!("KAFKA_{}", key.replace('.', "_").to_uppercase())
}

/// Returns the key that a variable sets: `KAFKA_LOG_DIRS` sets `log.dirs`. Two underscores stand
/// for an underscore in the key, and three for a dash.
fn key(variable: &str) -> Option<String> {
    let rest = variable.strip_prefix("KAFKA_")?;
    let dotted = rest.to_lowercase().replace('_', ".");
    let key = dotted.replace("...", "-").replace("..", "_");
    (!VARIABLES_WITHOUT_KEY.contains(&variable)).then_some(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_image_keeps_its_data_in_the_volume_unless_it_has_another_place() {
        let file = |variables: &[&str], existing: &[&str]| {
            let variables = variables.iter().map(|it| (it.to_string(), "1".to_owned()));
            Environment(variables.collect()).default_file(|path| existing.contains(&path))
        };
        let (in_volume, formatted) = (
            "log.dirs=/var/lib/kafka/data",
            "/var/lib/kafka/data/meta.properties",
        );
        assert_eq!(file(&[IMAGE_SWITCH], &[]), in_volume);
        assert_eq!(
            file(&[IMAGE_SWITCH], &[KAFKAS_DIRECTORY, formatted]),
            in_volume
        );
        assert_eq!(file(&[IMAGE_SWITCH], &[KAFKAS_DIRECTORY]), "");
        assert_eq!(file(&[IMAGE_SWITCH, "KAFKA_LOG_DIR"], &[]), "");
        assert_eq!(file(&[CONTAINER_SWITCH], &[]), "");
    }

    #[test]
    fn the_variables_of_a_service_set_no_keys() {
        let names = "KAFKA_SERVICE_HOST KAFKA_SERVICE_PORT_CLIENTS KAFKA_PORT KAFKA_PORT_9092_TCP_ADDR KAFKA_A_0_PORT \
                     KAFKA_A_0_SERVICE_HOST KAFKA_SASL_KERBEROS_SERVICE_NAME KAFKA_B_PORT KRAFTD_CONTAINER";
        let variables = names.split(' ').map(|it| (it.to_owned(), "1".to_owned()));
        let keys = Environment(variables.collect()).keys().expect("keys");
        assert!(keys.keys().eq(["b.port", "sasl.kerberos.service.name"]));
    }

    #[test]
    fn the_variables_of_the_images_name_stores_and_passwords() {
        let folder = tempfile::tempdir().expect("a folder");
        fs::write(folder.path().join("password"), "secret\n").expect("writes");
        let of = |pairs: &[(&str, &str)]| -> BTreeMap<String, String> {
            let pairs = pairs.iter();
            pairs
                .map(|(key, value)| (format!("ssl.{key}"), (*value).to_owned()))
                .collect()
        };
        let mut keys = of(&[
            ("keystore.filename", "node.p12"),
            ("keystore.credentials", "password"),
            ("key.credentials", "missing"),
            ("truststore.filename", "trust.p12"),
            ("truststore.location", "/own.p12"),
        ]);
        resolve_secrets(&mut keys, folder.path()).expect("readable files");
        let location = format!("{}/node.p12", folder.path().display());
        let expected = of(&[
            ("keystore.location", &location),
            ("keystore.password", "secret"),
            ("key.credentials", "missing"),
            ("truststore.location", "/own.p12"),
        ]);
        assert_eq!(keys, expected);
    }
}
