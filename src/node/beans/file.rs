//! Reads the YAML file of the JMX exporter. A mistake in one rule or key does not affect the others.

use kraftd_security::java_matcher::{JavaMatcher, PatternBudget};
use serde_json::{Map, Value};
use serde_saphyr::{
    DuplicateKeyPolicy, ExternalMessageSource, NonFiniteFloatPolicy, granit_parser::ErrorKind,
};
use thiserror::Error;

use super::{
    object_name::ObjectName,
    rules::{Rule, Rules, number},
    series::Type,
};

/// Public files for Kafka have up to about 100 rules.
const MAX_RULES: usize = 1_000;
const MAX_RULE_BYTES: usize = 4_096;
/// These two limits also count what aliases repeat.
const MAX_NODES: usize = 100_000;
const MAX_TEXT_BYTES: usize = 4 << 20;
/// Each blank that a comment lacks costs one more pass over the file.
const MAX_ADDED_BLANKS: usize = 100;

const HTTP_SERVER: &str = "httpServer";
/// The keys whose effect on metrics kraftd does not have.
const UNSUPPORTED: [&str; 2] = ["metricCustomizers", "openTelemetry"];

#[derive(Debug, Error)]
pub(crate) enum FileError {
    #[error("it is not valid YAML: {0}")]
    Yaml(String),
    #[error("it has no keys at its top level, such as rules")]
    NoKeys,
}

pub(crate) struct ExporterFile(Keys);

type Keys = Map<String, Value>;

impl ExporterFile {
    pub(crate) fn parse(text: &str) -> Result<ExporterFile, FileError> {
        match yaml(text) {
            Ok(Value::Object(keys)) => Ok(ExporterFile(keys)),
            Ok(Value::Null) => Ok(ExporterFile(Keys::new())),
            Ok(_) => Err(FileError::NoKeys),
            Err(error) => Err(FileError::Yaml(error.to_string())),
        }
    }

    /// Whether a file asks for a password or for TLS. A broken one may, unless it does not mention the server.
    pub(crate) fn may_protect_port(text: &str) -> bool {
        match ExporterFile::parse(text) {
            Ok(ExporterFile(keys)) => match keys.get(HTTP_SERVER) {
                None | Some(Value::Null) => false,
                Some(Value::Object(it)) => {
                    it.contains_key("authentication") || it.contains_key("ssl")
                }
                Some(_) => true,
            },
            Err(_) => text.contains(HTTP_SERVER),
        }
    }

    /// Returns the rules, and a sentence for each part of the file that they lack.
    pub(crate) fn rules(&self) -> (Rules, Vec<String>) {
        let mut reader = Reader {
            keys: &self.0,
            omissions: Vec::new(),
        };
        for key in UNSUPPORTED {
            reader.get(key, |_| {
                Err::<(), _>("kraftd does not support it".to_owned())
            });
        }
        let rules = Rules {
            lowercases_names: reader.flag("lowercaseOutputName"),
            lowercases_labels: reader.flag("lowercaseOutputLabelNames"),
            infers_counters: reader.flag("inferCounterTypeFromName"),
            included: reader.names("includeObjectNames", "whitelistObjectNames"),
            excluded: reader
                .names("excludeObjectNames", "blacklistObjectNames")
                .unwrap_or_default(),
            included_attributes: reader.attributes("includeObjectNameAttributes"),
            excluded_attributes: reader.attributes("excludeObjectNameAttributes"),
            list: reader.rules(),
        };
        (rules, reader.omissions)
    }
}

/// Parses the file as the exporter does. Its parser, unlike ours, needs no blank before a comment.
fn yaml(text: &str) -> Result<Value, serde_saphyr::Error> {
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_nodes: MAX_NODES,
            max_total_scalar_bytes: MAX_TEXT_BYTES,
            enforce_alias_anchor_ratio: false,
        },
        duplicate_keys: DuplicateKeyPolicy::LastWins,
        // Otherwise the label values y and n would be booleans.
        strict_booleans: true,
        non_finite_float_policy: NonFiniteFloatPolicy::AsString,
        // An excerpt could show a password.
        with_snippet: false,
    };
    let (mut text, mut blanks) = (text.to_owned(), 0..MAX_ADDED_BLANKS);
    loop {
        let parsed = serde_saphyr::from_str_with_options(&text, options.clone());
        let comment = parsed
            .as_ref()
            .err()
            .and_then(|error| unseparated_comment(error, &text));
        match comment.zip(blanks.next()) {
            Some((at, _)) => text.insert(at, ' '),
            None => return parsed,
        }
    }
}

/// Returns where the comment begins, if the error is that it has no blank before it.
fn unseparated_comment(error: &serde_saphyr::Error, text: &str) -> Option<usize> {
    let serde_saphyr::Error::ExternalMessage { source, .. } = error else {
        return None;
    };
    let ExternalMessageSource::Parser(error) = &**source else {
        return None;
    };
    let (at, _) = text.char_indices().nth(error.marker().index())?;
    (*error.kind() == ErrorKind::CommentNotSeparated).then_some(at)
}

struct Reader<'a> {
    keys: &'a Keys,
    omissions: Vec<String>,
}

impl<'a> Reader<'a> {
    /// Returns `None` if the key is missing or wrong.
    fn get<T>(&mut self, key: &str, read: impl Fn(&'a Value) -> Result<T, String>) -> Option<T> {
        self.note(key, read(self.keys.get(key)?))
    }

    fn note<T>(&mut self, part: &str, read: Result<T, String>) -> Option<T> {
        read.map_err(|cause| self.omissions.push(format!("{part} is left out: {cause}")))
            .ok()
    }

    fn flag(&mut self, key: &str) -> bool {
        self.get(key, boolean).unwrap_or_default()
    }

    fn names(&mut self, key: &str, old_key: &str) -> Option<Vec<ObjectName>> {
        let key = if self.keys.contains_key(key) {
            key
        } else {
            old_key
        };
        self.get(key, |names| {
            list(names)?
                .iter()
                .map(|it| object_name(&text(it)?))
                .collect()
        })
    }

    fn attributes(&mut self, key: &str) -> Vec<(ObjectName, Vec<String>)> {
        let entry = |(bean, names): (&String, &Value)| {
            let names: Result<_, String> = list(names)?.iter().map(text).collect();
            Ok((object_name(bean)?, names?))
        };
        self.get(key, |it| map(it)?.iter().map(entry).collect())
            .unwrap_or_default()
    }

    fn rules(&mut self) -> Vec<Rule> {
        // A file without this key exports everything, as an empty rule does.
        let everything = [Value::Object(Keys::new())];
        let all = match self.keys.contains_key("rules") {
            true => self.get("rules", list).unwrap_or_default(),
            false => &everything,
        };
        if all.len() > MAX_RULES {
            self.omissions.push(format!(
                "only the first {MAX_RULES} of {} rules apply",
                all.len()
            ));
        }
        let (numbered, mut budget) = (all.iter().zip(1..=MAX_RULES), PatternBudget::default());
        numbered
            .filter_map(|(it, position)| {
                self.note(&format!("rule {position}"), rule(it, position, &mut budget))
            })
            .collect()
    }
}

fn rule(value: &Value, position: usize, budget: &mut PatternBudget) -> Result<Rule, String> {
    if value.to_string().len() > MAX_RULE_BYTES {
        return Err(format!("it is longer than {MAX_RULE_BYTES} bytes"));
    }
    let keys = map(value)?;
    let factor = |it: &Value| number(&text(it)?).ok_or_else(|| "expected a number".to_owned());
    let rule = Rule {
        position,
        pattern: field(keys, "pattern", |it| pattern(it, budget))?,
        name: field(keys, "name", text)?,
        help: field(keys, "help", text)?,
        labels: field(keys, "labels", labels)?.unwrap_or_default(),
        value: field(keys, "value", text)?.filter(|it| !it.is_empty()),
        factor: field(keys, "valueFactor", factor)?.unwrap_or(1.0),
        kind: match field(keys, "type", text)?.as_deref() {
            Some("COUNTER") => Type::Counter,
            Some("GAUGE") => Type::Gauge,
            Some(_) | None => Type::Untyped,
        },
        has_snake_case: field(keys, "attrNameSnakeCase", boolean)?.unwrap_or_default(),
        hides_value: field(keys, "cache", boolean)?.unwrap_or_default(),
    };

    if rule.name.is_none() && (rule.help.is_some() || !rule.labels.is_empty()) {
        return Err("it has help or labels, but no name".to_owned());
    }
    let of_labels = rule.labels.iter().flat_map(|(name, value)| [name, value]);
    for replacement in [&rule.name, &rule.help, &rule.value]
        .into_iter()
        .flatten()
        .chain(of_labels)
    {
        let pattern = rule.pattern.as_ref().ok_or("it has no pattern")?;
        if !pattern.can_fill(replacement) {
            return Err(format!(
                "{replacement} names a group that the pattern does not have"
            ));
        }
    }
    Ok(rule)
}

fn field<T>(
    keys: &Keys,
    key: &str,
    read: impl FnOnce(&Value) -> Result<T, String>,
) -> Result<Option<T>, String> {
    let value = keys.get(key).filter(|it| !it.is_null());
    value
        .map(read)
        .transpose()
        .map_err(|cause| format!("{key}: {cause}"))
}

fn pattern(value: &Value, budget: &mut PatternBudget) -> Result<JavaMatcher, String> {
    let pattern = text(value)?;
    JavaMatcher::new(&format!(".*(?:{pattern}).*"), budget)
        .map_err(|cause| format!("{pattern}: {cause}"))
}

fn labels(value: &Value) -> Result<Vec<(String, String)>, String> {
    let mut labels = Vec::new();
    for (name, value) in map(value)? {
        labels.push((name.clone(), text(value)?));
    }
    labels.sort();
    Ok(labels)
}

fn object_name(text: &str) -> Result<ObjectName, String> {
    ObjectName::parse(text).ok_or_else(|| format!("{text} is not of the form DOMAIN:KEY=VALUE"))
}

fn text(value: &Value) -> Result<String, String> {
    match value {
        Value::String(text) => Ok(text.clone()),
        Value::Bool(_) | Value::Number(_) => Ok(value.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => Err("expected text".to_owned()),
    }
}

/// The exporter reads YAML 1.1, which has three words for each value.
fn boolean(value: &Value) -> Result<bool, String> {
    match text(value).unwrap_or_default().to_lowercase().as_str() {
        "true" | "yes" | "on" => Ok(true),
        "false" | "no" | "off" => Ok(false),
        _ => Err("expected true or false".to_owned()),
    }
}

fn list(value: &Value) -> Result<&[Value], String> {
    Ok(value.as_array().ok_or("expected a list")?)
}

fn map(value: &Value) -> Result<&Keys, String> {
    Ok(value.as_object().ok_or("expected keys with values")?)
}
