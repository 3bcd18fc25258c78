//! Collects the [`Values`] of a node from their sources: the file, the environment, `--override` and config providers.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::Path,
    sync::Arc,
};

use kraftd_base::{keys::config_defs::trim, properties};

use super::{
    ConfigError, Environment, JavaOptions, Problem, Warning, WarningKind,
    kubernetes::{self, Need},
    problem::{MAX_MISTAKES, NOT_ASCII},
    providers, rules,
    tls::RECONFIGURABLE,
    unknown,
    values::{Origin, Values},
};
use crate::files;

impl Values {
    /// Reads all values, and replaces the variables of config providers in them.
    pub fn load(
        path: &Path,
        overrides: &[String],
        environment: &Environment,
    ) -> Result<Values, ConfigError> {
        Values::read(path, overrides, environment)?.resolve(environment, Need::Required)
    }

    /// Like [`Values::load`], for a command that must work during an outage. A Secret that cannot be read causes only a
    /// warning.
    pub fn load_available(
        path: &Path,
        overrides: &[String],
        environment: &Environment,
    ) -> Result<Values, ConfigError> {
        Values::read(path, overrides, environment)?.resolve(environment, Need::Optional)
    }

    /// Returns the values of a file that is not written yet.
    pub fn resolved(
        set: BTreeMap<String, String>,
        environment: &Environment,
    ) -> Result<Values, ConfigError> {
        let values = Values {
            java: Arc::new(JavaOptions::of(environment)),
            ..Values::of(set)
        };
        values.resolve(environment, Need::Required)
    }

    fn resolve(mut self, environment: &Environment, need: Need) -> Result<Values, ConfigError> {
        let set = Arc::make_mut(&mut self.set);
        let mut stores = set.clone();
        self.secret = providers::resolve(set, environment, need, &mut self.warnings)?;
        // Strimzi restarts a pod when its Secret changes, so the API server need not be asked again.
        let is_local = !set.values().any(|it| it == kubernetes::CLASS);
        let is_of_store = |key: &str| RECONFIGURABLE.iter().any(|it| key.ends_with(it));
        stores.retain(|key, _| is_local && is_of_store(key) && self.secret.contains(key));
        self.provided_stores = stores;
        let odd = rules::odd_values(&self);
        self.warnings.extend(odd);
        Ok(self)
    }

    /// Asks the config providers for the keys of stores again, and returns those that have another value now.
    pub(crate) fn renewed_stores(
        &self,
        environment: &Environment,
    ) -> Result<BTreeMap<String, String>, Problem> {
        if self.provided_stores.is_empty() {
            return Ok(BTreeMap::new());
        }
        let now = self.with_changes(&self.provided_stores, environment)?;
        let renewed = self.provided_stores.keys().filter_map(|key| {
            let value = now
                .set_text(key)
                .filter(|it| Some(*it) != self.set_text(key))?;
            Some((key.clone(), value.to_owned()))
        });
        Ok(renewed.collect())
    }

    /// Returns these values with some that were set while the node runs. Those may name config providers of the file.
    pub(crate) fn with_changes(
        &self,
        changes: &BTreeMap<String, String>,
        environment: &Environment,
    ) -> Result<Values, Problem> {
        let of_providers = self
            .set
            .iter()
            .filter(|(key, _)| key.starts_with(providers::PROVIDERS));
        let all = changes.iter().chain(of_providers);
        let mut changed: BTreeMap<_, _> = all
            .map(|(key, value)| (key.clone(), trim(value).to_owned()))
            .collect();
        let mut values = self.clone();
        values.secret.extend(providers::resolve(
            &mut changed,
            environment,
            Need::Required,
            &mut Vec::new(),
        )?);
        Arc::make_mut(&mut values.set).extend(changed);
        Ok(values)
    }

    /// Reads the file. The environment takes precedence over it, and
    /// `overrides` (`key=value`) over both.
    pub fn read(
        path: &Path,
        overrides: &[String],
        environment: &Environment,
    ) -> Result<Values, Problem> {
        let from_environment = environment.keys()?;
        let text = match files::read_properties(path) {
            Ok(text) => text,
            // In a container, the environment may be sufficient.
            Err(error)
                if error.kind() == io::ErrorKind::NotFound && environment.can_replace_file() =>
            {
                environment.default_file(|it| Path::new(it).exists())
            }
            Err(error) => {
                let problem = Problem::unreadable(path, &error);
                return Err(match environment.hint_without_file(&error) {
                    Some(hint) => problem.hint(hint),
                    None => problem,
                });
            }
        };
        let mut set = properties::parse(&text).map_err(|reason| {
            Problem::unreadable(path, reason).hint(
                "\\u must be followed by four hexadecimal digits; write a literal backslash twice",
            )
        })?;
        let in_file = properties::outside_ascii(&text)
            .map(|(line, column)| format!("line {line}, column {column}"));
        // The image writes variables to a file, so Java misreads these, too.
        let in_variables = from_environment
            .iter()
            .filter(|(_, value)| !value.is_ascii());
        let places = in_file.chain(in_variables.map(|(key, _)| format!("the variable for {key}")));
        let mut warnings = Vec::from_iter(places.take(MAX_MISTAKES).map(|place| Warning {
            kind: WarningKind::NotAscii,
            ..Warning::new("", format!("{place} {NOT_ASCII}"))
        }));
        let mut origins = BTreeMap::new();
        for (key, value) in from_environment {
            origins.insert(key.clone(), Origin::Environment);
            set.insert(key, value);
        }
        for text in overrides {
            let (key, value) = text.split_once('=').ok_or_else(|| {
                Problem::new(format!("--override {text}: expected property=value"))
            })?;
            origins.insert(trim(key).to_owned(), Origin::Override);
            set.insert(trim(key).to_owned(), value.to_owned());
        }
        for value in set.values_mut() {
            *value = trim(value).to_owned();
        }
        warnings.extend(unknown::unknown_keys(&set));
        Ok(Values {
            warnings,
            origins,
            secret: BTreeSet::new(),
            provided_stores: BTreeMap::new(),
            java: Arc::new(JavaOptions::of(environment)),
            set: Arc::new(set),
        })
    }
}
