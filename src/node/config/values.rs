//! The keys and values of a node, and their conversion to numbers and lists. Kafka's table
//! says which values are valid (`keys::broker_keys`).

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    path::PathBuf,
    sync::Arc,
};

use kraftd_base::{
    keys::{
        broker_keys::{BROKER_KEYS, BrokerKey, REQUIRED},
        config_defs::{ConfigKey, Valid, Value},
        kafka_3::NARROWED_BROKER_KEYS,
        own_keys::OWN_KEYS,
    },
    words::without_credentials,
};
use kraftd_protocol::NodeId;

use super::{JavaOptions, Problem, Warning, problem::NOT_ASCII, unknown};

/// Printed instead of a value that came from a config provider. Kafka prints it instead of passwords.
pub const HIDDEN: &str = "[hidden]";

/// Where a value was set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    File,
    /// An environment variable.
    Environment,
    /// The command line.
    Override,
}

/// The values that are set, by key. All other keys have Kafka's defaults.
#[derive(Clone, Default)]
pub struct Values {
    pub(super) set: Arc<BTreeMap<String, String>>,
    /// Where keys were set, except for those that were only set in the file.
    pub(super) origins: BTreeMap<String, Origin>,
    /// Keys whose values must not be printed.
    pub(super) secret: BTreeSet<String>,
    /// The keys of stores whose values came from config providers, as they were written.
    pub(super) provided_stores: BTreeMap<String, String>,
    /// What the environment would pass to Java.
    pub(super) java: Arc<JavaOptions>,
    pub warnings: Vec<Warning>,
}

/// Prints only the keys, because some values are secrets.
impl fmt::Debug for Values {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.set.keys()).finish()
    }
}

/// Whether a text is like `controller-0`.
fn is_name_of_pod(text: &str) -> bool {
    let parts = text.rsplit_once('-');
    parts.is_some_and(|(set, index)| !set.is_empty() && index.parse::<u32>().is_ok())
}

impl Values {
    /// Returns values that do not come from a file, such as those that a running node reports.
    pub fn of(set: BTreeMap<String, String>) -> Values {
        Values {
            set: Arc::new(set),
            ..Values::default()
        }
    }

    /// Returns the values that are set, by key.
    pub fn all_set(&self) -> &Arc<BTreeMap<String, String>> {
        &self.set
    }

    pub fn is_set(&self, key: &str) -> bool {
        self.set.contains_key(key)
    }

    /// Returns the values that apply to a listener or to one of its mechanisms. Keys with this prefix replace those
    /// without it (`AbstractConfig.valuesWithPrefixOverride`).
    pub fn with_prefix(&self, prefix: &str) -> Values {
        let mut own = self.clone();
        let set = Arc::make_mut(&mut own.set);
        for (prefixed, value) in self.set.iter() {
            if let Some(key) = prefixed.strip_prefix(prefix) {
                set.insert(key.to_owned(), value.clone());
                if self.secret.contains(prefixed) {
                    own.secret.insert(key.to_owned());
                } else {
                    own.secret.remove(key);
                }
            }
        }
        own
    }

    /// Returns the value of a key as it is set, even if it is empty.
    pub fn set_text(&self, key: &str) -> Option<&str> {
        self.set.get(key).map(String::as_str)
    }

    /// Checks the values of the keys with this prefix like those without it.
    pub(crate) fn check_prefixed(&self, prefix: &str) -> Vec<Problem> {
        let own = self.with_prefix(prefix);
        let wrong = self.set.keys().filter_map(|prefixed| {
            let known = BrokerKey::named(prefixed.strip_prefix(prefix)?)?;
            Some(own.parse(&known.key).err()?.within(prefixed))
        });
        wrong.collect()
    }

    /// Returns where a key was set, if it was.
    pub fn origin(&self, key: &str) -> Option<Origin> {
        let origin = self.origins.get(key).copied().unwrap_or(Origin::File);
        self.is_set(key).then_some(origin)
    }

    /// Checks each value by itself, against Kafka's table. Of the missing keys, only the first is reported, as in
    /// Kafka: a file without process.roles is not the configuration of a node at all.
    pub fn check(&self) -> Vec<Problem> {
        // `node.id` and `broker.id` are synonyms (`AbstractKafkaConfig.populateSynonyms`).
        let has = |name| self.is_set(name) || name == "node.id" && self.is_set("broker.id");
        let missing = REQUIRED.iter().find(|name| !has(name));
        let missing = missing.map(|name| self.missing(name)).into_iter();
        let wrong = BROKER_KEYS
            .iter()
            .filter_map(|known| self.parse(&known.key).err());
        missing.chain(wrong).collect()
    }

    /// Returns the value of a key, or Kafka's default. Returns `None` if the default is null,
    /// or the value is empty.
    pub fn text(&self, key: &str) -> Option<&str> {
        let set = self.set.get(key).map(String::as_str);
        let default = || BrokerKey::named(key)?.key.default;
        set.or_else(default).filter(|value| !value.is_empty())
    }

    /// Returns a number. It must be at least `min`, even if Kafka accepts less.
    pub fn number<T>(&self, key: &str, min: T) -> Result<T, Problem>
    where
        T: TryFrom<i64> + PartialOrd + fmt::Display + Copy,
    {
        let Some(Value::Whole(found)) = self.value(key)? else {
            return Err(self.missing(key));
        };
        match T::try_from(found) {
            Ok(number) if number >= min => Ok(number),
            Err(_) if found > 0 => Err(self.invalid(key, "the number is too large")),
            Ok(_) | Err(_) => Err(self.invalid(key, &format!("Value must be at least {min}"))),
        }
    }

    /// Returns a number, if the key has a value.
    pub(crate) fn optional_number(&self, key: &str) -> Result<Option<i64>, Problem> {
        match self.value(key)? {
            Some(Value::Whole(number)) => Ok(Some(number)),
            Some(_) | None => Ok(None),
        }
    }

    /// Returns a number of milliseconds.
    pub fn ms(&self, key: &str) -> Result<u64, Problem> {
        self.number::<i64>(key, 0).map(|ms| ms as u64)
    }

    pub fn boolean(&self, key: &str) -> Result<bool, Problem> {
        match self.value(key)? {
            Some(Value::Boolean(value)) => Ok(value),
            Some(_) | None => Err(self.missing(key)),
        }
    }

    /// Returns the value of one of kraftd's own keys. As with Kafka's, the case of its letters does not matter.
    pub fn own_boolean(&self, key: &str, default: bool) -> Result<bool, Problem> {
        match self
            .text(key)
            .map(|text| text.trim().to_ascii_lowercase().parse())
        {
            None => Ok(default),
            Some(Ok(value)) => Ok(value),
            Some(Err(_)) => Err(self.invalid(key, "Expected value to be either true or false")),
        }
    }

    /// Returns the node that one of kraftd's own keys names, if it is set.
    pub fn own_id(&self, key: &str) -> Result<Option<NodeId>, Problem> {
        let parse = |text: &str| NodeId(text.trim().parse().ok()?).known();
        let id = self
            .text(key)
            .map(|text| parse(text).ok_or_else(|| self.invalid(key, "Expected the id of a node")));
        id.transpose()
    }

    /// Returns the items of a list, or none if it is not set.
    pub fn list(&self, key: &str) -> Result<Vec<String>, Problem> {
        match self.value(key)? {
            Some(Value::List(items)) => Ok(items),
            Some(_) | None => Ok(Vec::new()),
        }
    }

    /// Returns the directory with the metadata log, if the values name one.
    pub fn metadata_log_dir(&self) -> Option<PathBuf> {
        let own = self.text("metadata.log.dir").map(PathBuf::from);
        own.or_else(|| self.log_dirs().ok()?.into_iter().next())
    }

    /// Returns the key that names the log directories: `log.dirs` if it is set, and otherwise the older `log.dir`.
    pub fn log_dirs_key(&self) -> &'static str {
        if self.is_set("log.dirs") {
            "log.dirs"
        } else {
            "log.dir"
        }
    }

    pub fn log_dirs(&self) -> Result<Vec<PathBuf>, Problem> {
        let dirs = self.list(self.log_dirs_key())?;
        Ok(dirs.into_iter().map(PathBuf::from).collect())
    }

    /// Returns a problem as it may be printed. If the value is a secret, the problem does not show it.
    pub fn shown(&self, key: &str, problem: Problem) -> Problem {
        if self.secret.contains(key) {
            Problem::new(format!("Invalid value {HIDDEN} for configuration {key}")).hint(
                "the value comes from a config provider and is not shown: check its format at the \
                 source",
            )
        } else {
            problem
        }
    }

    /// Returns the keys whose values are outside the narrower ranges of Kafka 4.
    pub fn only_for_kafka_3(&self) -> impl Iterator<Item = &'static str> {
        NARROWED_BROKER_KEYS.iter().copied().filter(|key| {
            let set = BrokerKey::named(key).zip(self.set_text(key));
            set.is_some_and(|(known, text)| known.key.parse(text).is_err())
        })
    }

    /// Returns a value as it may be printed, on one line.
    pub fn printed(&self, key: &str, value: impl fmt::Display) -> String {
        if self.secret.contains(key) {
            HIDDEN.to_owned()
        } else {
            without_credentials(key, &value.to_string()).replace('\n', r"\n")
        }
    }

    /// Returns a value as it may be printed, without passwords. Values of keys that Kafka does not know are
    /// hidden as well, because they could be secrets, too.
    pub fn safe_to_print(&self, key: &str, value: &str) -> String {
        if OWN_KEYS.contains(&key) {
            return self.printed(key, value);
        }
        let of_listener = key.strip_prefix("listener.name.");
        let of_listener = of_listener.and_then(|rest| rest.split_once('.'));
        match BrokerKey::named(of_listener.map_or(key, |(_, key)| key)) {
            Some(known) if !known.key.config_type.is_sensitive() => self.printed(key, value),
            Some(_) | None => HIDDEN.to_owned(),
        }
    }

    fn value(&self, key: &str) -> Result<Option<Value>, Problem> {
        match BrokerKey::named(key) {
            Some(known) => self.parse(&known.key),
            None => Ok(self.text(key).map(|text| Value::Text(text.to_owned()))),
        }
    }

    fn parse(&self, key: &ConfigKey) -> Result<Option<Value>, Problem> {
        let Some(text) = self.set.get(key.name).map(String::as_str).or(key.default) else {
            return Ok(None);
        };
        let has_broker = || {
            self.set_text("process.roles")
                .is_some_and(|it| it.contains("broker"))
        };
        let mut key = *key;
        if NARROWED_BROKER_KEYS.contains(&key.name) && has_broker() {
            key.valid = Valid::Anything;
        }
        let parsed = key.parse(text).map_err(|message| {
            let mut problem = Problem::new(message).hint_at_typo_in(text);
            if key.name == "node.id" && is_name_of_pod(text) {
                problem = problem.hint(
                    "that is the name of a pod. Take KAFKA_NODE_ID from its label: \
                     fieldPath: metadata.labels['apps.kubernetes.io/pod-index']",
                );
            }
            self.shown(key.name, problem)
        });
        parsed.map(Some)
    }

    fn missing(&self, key: &str) -> Problem {
        let problem = Problem::new(format!(
            "Missing required configuration \"{key}\" which has no default value."
        ));
        match self.why_missing(key) {
            Some(cause) => problem.hint(cause),
            None if key == "process.roles" && self.is_set("zookeeper.connect") => problem.hint(
                "this file configures Kafka with ZooKeeper. To keep that cluster, begin with \
                 `kraftd import-zookeeper --check FILE`. For a new cluster, start from \
                 config/controller.properties",
            ),
            None if key == "process.roles" && self.is_set("dataDir") => problem.hint(
                "this file configures ZooKeeper itself. To keep its cluster, run `kraftd \
                 import-zookeeper --check FILE` with the file of a broker. For a new cluster, \
                 start from config/controller.properties",
            ),
            None => problem,
        }
    }

    /// Returns why a key counts as missing although the file seems to set it.
    pub(crate) fn why_missing(&self, key: &str) -> Option<String> {
        if self
            .set
            .keys()
            .any(|set| !set.is_ascii() && set.contains(key))
        {
            return Some(format!("the line with {key} {NOT_ASCII}"));
        }
        let mut disguised = self
            .set
            .keys()
            .filter_map(|set| unknown::lookalike_key(set));
        disguised.find_map(|(meant, cause)| (meant == key).then_some(cause))
    }

    fn invalid(&self, key: &str, what: &str) -> Problem {
        let value = self.text(key).unwrap_or_default();
        let message = format!("Invalid value {value} for configuration {key}: {what}");
        self.shown(key, Problem::new(message))
    }
}
