//! Config providers (KIP-297, KIP-421). In a value, `${alias:path:key}` and `${alias:key}` are replaced with a
//! value from the environment, from another properties file, or from a directory of files.
//!
//! `config.providers=alias,...` lists the providers. `config.providers.ALIAS.class` selects one of Kafka's three
//! classes (`org.apache.kafka.common.config.provider`), and `config.providers.ALIAS.param.NAME` limits what it may
//! read. Strimzi's class for Secrets works, too ([`kubernetes`]).
//!
//! Other classes cannot run here, and stop the start. As in Kafka, a variable that has no value stays as it
//! is written. Unlike Kafka, kraftd then logs a warning.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

use kraftd_base::{keys::config_defs::trim, properties};
use regex::Regex;
use thiserror::Error;

use super::{
    Environment, Problem, Warning, WarningKind,
    kubernetes::{self, Need, SecretError, Secrets},
};
use crate::files;

pub const PROVIDERS: &str = "config.providers";
const PACKAGE: &str = "org.apache.kafka.common.config.provider.";

/// Why a variable has no value. This causes a warning, and does not stop the start.
#[derive(Debug, Error)]
enum Unresolved {
    #[error("{PROVIDERS} does not list {alias}")]
    UnknownProvider { alias: String },
    #[error("the environment variable {name} is not set")]
    UnsetVariable { name: String },
    #[error("allowlist.pattern does not allow {name}")]
    ForbiddenVariable { name: String },
    #[error("the variable does not name a path")]
    NoPath,
    #[error("{path}: {source}")]
    InvalidPath { path: String, source: io::Error },
    #[error("allowed.paths does not allow {path}")]
    ForbiddenPath { path: String },
    #[error("{} has no key {name}", .file.display())]
    MissingKey { file: PathBuf, name: String },
    #[error("{} has no file {name}", .directory.display())]
    MissingFile { directory: PathBuf, name: String },
    #[error("cannot read the Secret {path}: {source}")]
    Secret {
        path: String,
        source: Arc<SecretError>,
    },
}

/// Replaces the variables in all values. Returns the keys whose values now contain secrets,
/// and must not be printed.
pub(super) fn resolve(
    values: &mut BTreeMap<String, String>,
    environment: &Environment,
    need: Need,
    warnings: &mut Vec<Warning>,
) -> Result<BTreeSet<String>, Problem> {
    let mut secret = BTreeSet::new();
    let providers = providers(values, environment, need)?;
    if providers.is_empty() {
        return Ok(secret);
    }
    let variable = Regex::new(r"\$\{([^}]*?):(?:([^}]*?):)?([^}]*?)\}");
    let variable = variable.map_err(|error| Problem::new(error.to_string()))?;
    for (key, value) in values.iter_mut() {
        let (mut resolved, mut end) = (String::new(), 0);
        for found in variable.captures_iter(value) {
            let part = |group| found.get(group).map_or("", |part| part.as_str());
            let (all, alias, path, name) = (part(0), part(1), part(2), part(3));
            let looked_up = match providers.get(alias) {
                Some(provider) => provider.look_up(path, name)?,
                None => Err(Unresolved::UnknownProvider {
                    alias: alias.to_owned(),
                }),
            };
            match looked_up {
                Ok(text) => {
                    let start = found.get(0).map_or(0, |all| all.start());
                    resolved.push_str(&value[end..start]);
                    resolved.push_str(&text);
                    end = start + all.len();
                }
                Err(why) => warnings.push(Warning {
                    kind: match why {
                        Unresolved::Secret { .. } => WarningKind::UnreadSecret,
                        _ => WarningKind::UnresolvedVariable,
                    },
                    key: key.clone(),
                    text: format!("{key}: {all} cannot be resolved and is left as it is: {why}"),
                }),
            }
        }
        if end > 0 {
            resolved.push_str(&value[end..]);
            *value = trim(&resolved).to_owned();
            secret.insert(key.clone());
        }
    }
    Ok(secret)
}

/// A source of values.
enum Provider<'a> {
    Environment {
        variables: &'a Environment,
        allowed: Option<Regex>,
    },
    File(AllowedPaths),
    Directory(AllowedPaths),
    Secrets(Secrets<'a>),
}

fn providers<'a>(
    values: &BTreeMap<String, String>,
    environment: &'a Environment,
    need: Need,
) -> Result<BTreeMap<String, Provider<'a>>, Problem> {
    let names = values
        .get(PROVIDERS)
        .map(String::as_str)
        .unwrap_or_default();
    let names = names.split(',').map(trim).filter(|name| !name.is_empty());
    names
        .map(|name| Ok((name.to_owned(), provider(name, values, environment, need)?)))
        .collect()
}

fn provider<'a>(
    name: &str,
    values: &BTreeMap<String, String>,
    environment: &'a Environment,
    need: Need,
) -> Result<Provider<'a>, Problem> {
    let class_key = format!("{PROVIDERS}.{name}.class");
    let class = values.get(&class_key).ok_or_else(|| {
        Problem::new(format!(
            "{PROVIDERS} names {name}, but {class_key} is not set"
        ))
    })?;
    let parameter = |what: &str| values.get(&format!("{PROVIDERS}.{name}.param.{what}"));
    let paths = || AllowedPaths::parse(parameter("allowed.paths").map(String::as_str));
    if class == kubernetes::CLASS {
        let separator = parameter("separator").filter(|it| !it.is_empty());
        return Ok(Provider::Secrets(Secrets::new(
            environment,
            separator.map(String::as_str),
            need,
        )));
    }
    match class.strip_prefix(PACKAGE) {
        Some("EnvVarConfigProvider") => Ok(Provider::Environment {
            variables: environment,
            allowed: parameter("allowlist.pattern")
                .map(|text| pattern(name, text))
                .transpose()?,
        }),
        Some("FileConfigProvider") => paths().map(Provider::File),
        Some("DirectoryConfigProvider") => paths().map(Provider::Directory),
        Some(_) | None => Err(Problem::new(format!(
            "Invalid value {class} for configuration {class_key}: Could not load config provider \
             class or one of its dependencies"
        ))
        .hint(format!(
            "kraftd cannot run Java classes, and supports only EnvVarConfigProvider, \
             FileConfigProvider and DirectoryConfigProvider of {PACKAGE}*, and Strimzi's provider \
             of Secrets. Write the values of this provider to a file before the start"
        ))),
    }
}

/// Compiles a pattern that must match the whole name, as with Java's `matches`.
fn pattern(name: &str, text: &str) -> Result<Regex, Problem> {
    Regex::new(&format!("^(?:{text})$")).map_err(|_| {
        Problem::new(format!(
            "Invalid value {text} for configuration {PROVIDERS}.{name}.param.allowlist.pattern: \
             not a regular expression that kraftd can read"
        ))
    })
}

/// A value, or the reason why there is none.
type Found = Result<String, Unresolved>;

impl Provider<'_> {
    fn look_up(&self, path: &str, name: &str) -> Result<Found, Problem> {
        match self {
            Provider::Environment { .. } if !path.is_empty() => Err(Problem::new(format!(
                "Path is not supported for EnvVarConfigProvider, invalid value '{path}'"
            ))),
            Provider::Environment { variables, allowed } => {
                let name = name.to_owned();
                if allowed
                    .as_ref()
                    .is_some_and(|allowed| !allowed.is_match(&name))
                {
                    return Ok(Err(Unresolved::ForbiddenVariable { name }));
                }
                let value = variables.0.get(&name).cloned();
                Ok(value.ok_or(Unresolved::UnsetVariable { name }))
            }
            Provider::Secrets(secrets) => {
                let unresolved = |source| Unresolved::Secret {
                    path: path.to_owned(),
                    source,
                };
                match secrets.get(path, name).map_err(unresolved) {
                    Err(why) if secrets.need == Need::Required => {
                        Err(Problem::new(why.to_string()))
                    }
                    found => Ok(found),
                }
            }
            Provider::File(allowed) => match allowed.real_path(path) {
                Ok(path) => from_file(&path, name),
                Err(why) => Ok(Err(why)),
            },
            Provider::Directory(allowed) => match allowed.real_path(path) {
                Ok(path) => from_directory(&path, name),
                Err(why) => Ok(Err(why)),
            },
        }
    }
}

/// Reads a value from a properties file. Unlike `server.properties`, this file is UTF-8.
fn from_file(path: &Path, name: &str) -> Result<Found, Problem> {
    let cannot = |why: String| {
        let message = format!("Could not read properties from file {}", path.display());
        Problem::new(message).hint(why)
    };
    let text = files::read_secret_properties(path).map_err(|error| cannot(error.to_string()))?;
    let mut found = properties::parse(&text).map_err(|error| cannot(error.to_string()))?;
    let value = found.remove(name);
    Ok(value.ok_or_else(|| Unresolved::MissingKey {
        file: path.to_owned(),
        name: name.to_owned(),
    }))
}

fn from_directory(path: &Path, name: &str) -> Result<Found, Problem> {
    let file = path.join(name);
    // The name must be that of a file in this directory, and must not lead out of it.
    if Path::new(name).file_name() != Some(name.as_ref()) || !file.is_file() {
        return Ok(Err(Unresolved::MissingFile {
            directory: path.to_owned(),
            name: name.to_owned(),
        }));
    }
    let text = files::read_secret(&file).map_err(|error| {
        let file = file.display();
        Problem::new(format!("Could not read file {file} for property {name}"))
            .hint(error.to_string())
    })?;
    Ok(Ok(text))
}

/// The paths that a provider may read, or `None` for all (`org.apache.kafka.common.config.internals.AllowedPaths`).
struct AllowedPaths(Option<Vec<PathBuf>>);

impl AllowedPaths {
    fn parse(text: Option<&str>) -> Result<AllowedPaths, Problem> {
        let Some(text) = text.filter(|text| !text.is_empty()) else {
            return Ok(AllowedPaths(None));
        };
        let real = |text: &str| {
            let path = Path::new(text);
            if path.is_absolute() {
                path.canonicalize()
                    .map_err(|_| Problem::new(format!("Path {text} does not exist")))
            } else {
                Err(Problem::new(format!("Path {text} is not absolute")))
            }
        };
        let paths = text.split(',').map(trim).map(real);
        Ok(AllowedPaths(Some(paths.collect::<Result<_, _>>()?)))
    }

    /// Returns the path, with all links resolved, if the provider may read it.
    fn real_path(&self, path: &str) -> Result<PathBuf, Unresolved> {
        if path.is_empty() {
            return Err(Unresolved::NoPath);
        }
        let Some(allowed) = &self.0 else {
            return Ok(PathBuf::from(path));
        };
        let real = Path::new(path).canonicalize();
        let real = real.map_err(|source| Unresolved::InvalidPath {
            path: path.to_owned(),
            source,
        })?;
        if allowed.iter().any(|allowed| real.starts_with(allowed)) {
            Ok(real)
        } else {
            Err(Unresolved::ForbiddenPath {
                path: path.to_owned(),
            })
        }
    }
}
