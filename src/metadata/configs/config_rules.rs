//! Validates the values of configurations (`ControllerConfigurationValidator`, with the `validate` methods of
//! `LogConfig`, `GroupConfig` and `ClientMetricsConfigs`). Broker configurations are not validated
//! here, since the broker that forwards a request has done so.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use fancy_regex::Regex;
use kraftd_base::keys::{
    broker_keys::BrokerKey,
    config_defs::{
        CLEANUP_POLICY, CLIENT_METRICS_KEYS, ConfigKey, ConfigType, GROUP_KEYS, TOPIC_KEYS, Value,
        find,
    },
    kafka_3,
};
use kraftd_protocol::{
    ErrorCode, NodeId,
    features::{METADATA_VERSION, MetadataVersion},
};

use super::{Alteration, ConfigResource, ResourceType, Values};
use crate::{ApiError, Options, State, topics::topic_names};

/// Log directories that get no new partitions (KIP-1066).
pub(crate) const CORDONED_LOG_DIRS: &str = "cordoned.log.dirs";

/// The assignor of a streams group.
pub(super) const STREAMS_ASSIGNOR_NAME: &str = "streams.assignor.name";
/// The assignors that the brokers have.
pub(super) const STREAMS_ASSIGNORS: &str = "group.streams.assignors";

fn invalid_config<T>(message: String) -> Result<T, ApiError> {
    Err(ApiError::new(ErrorCode::INVALID_CONFIG, message))
}

fn invalid_request<T>(message: impl Into<String>) -> Result<T, ApiError> {
    Err(ApiError::new(ErrorCode::INVALID_REQUEST, message))
}

/// Whether APPEND and SUBTRACT apply to a key. Kafka supports them only for topics and brokers.
pub(super) fn is_splittable(resource_type: ResourceType, name: &str) -> bool {
    let config_type = match resource_type {
        ResourceType::TOPIC => find(TOPIC_KEYS, name).map(|key| key.config_type),
        ResourceType::BROKER => BrokerKey::named(name).map(|known| known.key.config_type),
        ResourceType(_) => None,
    };
    config_type == Some(ConfigType::List)
}

/// Returns Kafka's default for a topic or broker key.
pub(super) fn default_of(resource_type: ResourceType, name: &str) -> Option<&'static str> {
    match resource_type {
        ResourceType::TOPIC => find(TOPIC_KEYS, name)?.default,
        ResourceType::BROKER => BrokerKey::named(name)?.key.default,
        ResourceType(_) => None,
    }
}

/// Validates all values that a resource will have after the alteration.
pub(super) fn validate(alteration: &Alteration) -> Result<(), ApiError> {
    let name = alteration.resource.name.as_str();
    match alteration.resource.resource_type {
        ResourceType::TOPIC if name.is_empty() => {
            invalid_request("Default topic resources are not allowed.")
        }
        ResourceType::TOPIC => {
            topic_names::validate(name)?;
            validate_topic(alteration, &alteration.new_values())
        }
        ResourceType::BROKER => validate_broker_name(name),
        ResourceType::CLIENT_METRICS if name.is_empty() => {
            invalid_request("Subscription name can't be empty")
        }
        ResourceType::CLIENT_METRICS => {
            validate_client_metrics(alteration, &alteration.new_values())
        }
        ResourceType::GROUP if name.is_empty() => {
            invalid_request("Default group resources are not allowed.")
        }
        ResourceType::GROUP => validate_group(alteration, &alteration.new_values()),
        other => invalid_request(format!("Unknown resource type {other}")),
    }
}

fn validate_broker_name(name: &str) -> Result<(), ApiError> {
    match name.parse::<i32>() {
        _ if name.is_empty() => Ok(()),
        Err(_) => invalid_request("Unable to parse broker name as a base 10 number."),
        Ok(id) if id < 0 => invalid_request("Invalid negative broker ID."),
        Ok(_) => Ok(()),
    }
}

/// Checks that the topic or node exists (`QuorumController.ConfigResourceExistenceChecker`).
pub(super) fn check_existence(
    state: &State,
    options: &Options,
    resource: &ConfigResource,
) -> Result<(), ApiError> {
    let name = &resource.name;
    match resource.resource_type {
        ResourceType::TOPIC if !state.topics.contains(name) => Err(ApiError::new(
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            format!("The topic '{name}' does not exist."),
        )),
        ResourceType::BROKER if !name.is_empty() => {
            let id = name.parse().map(NodeId);
            let id = id.or_else(|_| invalid_request(format!("Invalid broker name {name}")))?;
            let known = state.brokers.contains(id)
                || options.voter_ids.contains(&id)
                || state.controllers.contains(id);
            match known {
                true => Ok(()),
                false => Err(ApiError::new(
                    ErrorCode::BROKER_ID_NOT_REGISTERED,
                    format!("No node with id {id} found."),
                )),
            }
        }
        // Groups and client metrics subscriptions are created by configuring them.
        ResourceType(_) => Ok(()),
    }
}

/// Checks a new value of `cordoned.log.dirs`. Only the broker itself knows which of its directories exist. A request
/// that was not forwarded by a broker may therefore only remove directories from the list.
pub(super) fn check_cordoned_log_dirs(
    alteration: &Alteration,
    value: Option<&str>,
) -> Result<(), ApiError> {
    if alteration.resource.resource_type != ResourceType::BROKER {
        return Ok(());
    }
    let version = alteration.state.metadata_version();
    if !version.is_some_and(|version| version.is_cordoned_log_dirs_supported()) {
        return invalid_config(format!(
            "The {CORDONED_LOG_DIRS} configuration value cannot be set because it requires \
             metadata.version >= 4.3-IV0"
        ));
    }
    let wanted = value.unwrap_or_default().trim();
    if alteration.forwarded || wanted.is_empty() {
        return Ok(());
    }
    let parts = |text: &str| -> BTreeSet<String> {
        text.trim()
            .split(',')
            .map(|part| part.trim().to_owned())
            .collect()
    };
    let current = alteration.existing.get(CORDONED_LOG_DIRS);
    let current = current.map(|text| parts(text)).unwrap_or_default();
    match parts(wanted).is_subset(&current) {
        true => Ok(()),
        // Both spaces are in Kafka's message.
        false => invalid_config(format!(
            "When updating {CORDONED_LOG_DIRS} via controllers,  the new value must be a subset of the \
             current configuration value."
        )),
    }
}

/// Parses the values that are set. Unknown keys that an older release left in the log are ignored, unless the request
/// names them.
fn parse_set(
    alteration: &Alteration,
    key_of: impl Fn(&str) -> Option<&'static ConfigKey>,
    new: &Values,
    unknown: impl Fn(&str) -> ApiError,
) -> Result<BTreeMap<&'static str, Value>, ApiError> {
    let is_unknown = |name: &&String| {
        key_of(name).is_none()
            && alteration
                .altered
                .iter()
                .any(|record| record.name == **name)
    };
    if let Some(name) = new.keys().find(is_unknown) {
        return Err(unknown(name));
    }
    let mut parsed = BTreeMap::new();
    for (name, value) in new {
        if let Some(key) = key_of(name) {
            let value = key.parse(value).or_else(invalid_config)?;
            parsed.insert(key.name, value);
        }
    }
    Ok(parsed)
}

/// Returns the definition of a topic's key. Below metadata.version 4.0 it is that of Kafka 3, if all brokers can load
/// that.
fn topic_key(state: &State, name: &str) -> Option<&'static ConfigKey> {
    let current = find(TOPIC_KEYS, name);
    if state
        .metadata_version()
        .is_none_or(|it| it >= MetadataVersion::V4_0_IV0)
    {
        return current;
    }
    let mut supported = state.brokers.supported(METADATA_VERSION);
    if name == kafka_3::SEGMENT_BYTES.name
        && supported.all(|(_, it)| it.max < MetadataVersion::V4_1_IV0.0)
    {
        return Some(&kafka_3::SEGMENT_BYTES);
    }
    current.or(find(kafka_3::REMOVED_TOPIC_KEYS, name))
}

fn validate_topic(alteration: &Alteration, new: &Values) -> Result<(), ApiError> {
    let values = parse_set(
        alteration,
        |name| topic_key(alteration.state, name),
        new,
        |name| {
            ApiError::new(
                ErrorCode::INVALID_CONFIG,
                format!("Unknown topic config name: {name}"),
            )
        },
    )?;
    if let Some((name, Value::Text(version))) = values.get_key_value(kafka_3::FORMAT_VERSION)
        && !kafka_3::is_format_version(version)
    {
        return invalid_config(format!(
            "Invalid value {version} for configuration {name}: Version {version} is not a valid version"
        ));
    }
    let topic = TopicRules {
        own: values,
        options: alteration.options,
    };
    let (min_lag, max_lag) = (
        topic.whole("min.compaction.lag.ms"),
        topic.whole("max.compaction.lag.ms"),
    );
    if min_lag > max_lag {
        return invalid_config(format!(
            "conflict topic config setting min.compaction.lag.ms ({min_lag}) > \
             max.compaction.lag.ms ({max_lag})"
        ));
    }
    match topic.flag("remote.storage.enable") {
        true => topic.check_tiered(alteration),
        false => topic.check_tiering_ends(alteration),
    }
}

/// The values of one topic.
struct TopicRules<'a> {
    own: BTreeMap<&'static str, Value>,
    options: &'a Options,
}

impl TopicRules<'_> {
    fn get(&self, name: &str) -> Option<Value> {
        self.own
            .get(name)
            .cloned()
            .or_else(|| self.options.static_topic_config(find(TOPIC_KEYS, name)?))
    }

    fn whole(&self, name: &str) -> i64 {
        match self.get(name) {
            Some(Value::Whole(value)) => value,
            other => unreachable!("{name} is a number, not {other:?}"),
        }
    }

    fn flag(&self, name: &str) -> bool {
        self.get(name) == Some(Value::Boolean(true))
    }

    fn check_tiered(&self, alteration: &Alteration) -> Result<(), ApiError> {
        let system = "remote.log.storage.system.enable";
        let is_on = alteration.options.broker_config(system);
        if !is_on.is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            // Kafka's message ends before the last sentence.
            return invalid_config(format!(
                "Tiered Storage functionality is disabled in the broker. Topic cannot be configured \
                 with remote log storage. The files of the controllers need {system}=true, too."
            ));
        }
        if let Some(Value::List(policies)) = self.get(CLEANUP_POLICY)
            && policies.iter().any(|policy| policy != "delete")
        {
            return invalid_config(
                "Remote log storage only supports topics with cleanup.policy=delete or \
                 cleanup.policy being an empty list."
                    .to_owned(),
            );
        }
        let (bytes, ms) = (self.whole("retention.bytes"), self.whole("retention.ms"));
        self.check_local("local.retention.bytes", "retention.bytes", bytes > -1)?;
        self.check_local("local.retention.ms", "retention.ms", ms != -1)?;
        self.check_copy_lag("remote.copy.lag.bytes", "local.retention.bytes", bytes)?;
        self.check_copy_lag("remote.copy.lag.ms", "local.retention.ms", ms)?;
        if self.flag("remote.log.copy.disable") {
            self.check_local_is_all("local.retention.bytes", "retention.bytes")?;
            self.check_local_is_all("local.retention.ms", "retention.ms")?;
        }
        Ok(())
    }

    /// Checks that the retention on the broker's disk does not exceed the total retention. -2 means that they are
    /// equal.
    fn check_local(&self, name: &str, total: &str, limited: bool) -> Result<(), ApiError> {
        let (local, all) = (self.whole(name), self.whole(total));
        let reason = match local {
            -2 => return Ok(()),
            -1 if limited => format!("Value must not be -1 as {total} value is set as {all}."),
            local if limited && local > all => {
                format!("Value must not be more than {total} property value: {all}")
            }
            _ => return Ok(()),
        };
        invalid_config(format!(
            "Invalid value {local} for configuration {name}: {reason}"
        ))
    }

    /// Checks that a segment is copied to remote storage before it is deleted from the broker's disk.
    fn check_copy_lag(&self, name: &str, local_name: &str, total: i64) -> Result<(), ApiError> {
        let lag = self.whole(name);
        let local = match self.whole(local_name) {
            -2 => total,
            local => local,
        };
        if lag <= 0 || local < 0 || lag <= local {
            return Ok(());
        }
        invalid_config(format!(
            "Invalid value {lag} for configuration {name}: Value must not exceed {local_name} (effective value: {local})"
        ))
    }

    fn check_local_is_all(&self, name: &str, total: &str) -> Result<(), ApiError> {
        let local = self.whole(name);
        if local == -2 || local == self.whole(total) {
            return Ok(());
        }
        invalid_config(format!(
            "When `remote.log.copy.disable` is set to true, the `{name}` and `{total}` must be set to \
             the identical value because there will be no more logs copied to the remote storage."
        ))
    }

    fn check_tiering_ends(&self, alteration: &Alteration) -> Result<(), ApiError> {
        let was = alteration.existing.get("remote.storage.enable");
        let was_tiered = was.is_some_and(|value| value.eq_ignore_ascii_case("true"));
        if !was_tiered || self.flag("remote.log.delete.on.disable") {
            return Ok(());
        }
        invalid_config(
            "It is invalid to disable remote storage without deleting remote data. If you want to keep \
             the remote data and turn to read only, please set \
             `remote.storage.enable=true,remote.log.copy.disable=true`. If you want to disable remote \
             storage and delete all remote data, please set \
             `remote.storage.enable=false,remote.log.delete.on.disable=true`."
                .to_owned(),
        )
    }
}

/// Bounds that the broker configuration sets for group configurations: the group's key, and the broker's keys for the
/// minimum and the maximum. In the order in which Kafka checks them.
const GROUP_BOUNDS: &[(&str, Option<&str>, Option<&str>)] = &[
    (
        "consumer.heartbeat.interval.ms",
        Some("group.consumer.min.heartbeat.interval.ms"),
        Some("group.consumer.max.heartbeat.interval.ms"),
    ),
    (
        "consumer.session.timeout.ms",
        Some("group.consumer.min.session.timeout.ms"),
        Some("group.consumer.max.session.timeout.ms"),
    ),
    (
        "consumer.assignment.interval.ms",
        Some("group.consumer.min.assignment.interval.ms"),
        Some("group.consumer.max.assignment.interval.ms"),
    ),
    (
        "share.heartbeat.interval.ms",
        Some("group.share.min.heartbeat.interval.ms"),
        Some("group.share.max.heartbeat.interval.ms"),
    ),
    (
        "share.session.timeout.ms",
        Some("group.share.min.session.timeout.ms"),
        Some("group.share.max.session.timeout.ms"),
    ),
    (
        "share.record.lock.duration.ms",
        Some("group.share.min.record.lock.duration.ms"),
        Some("group.share.max.record.lock.duration.ms"),
    ),
    (
        "share.delivery.count.limit",
        Some("group.share.min.delivery.count.limit"),
        Some("group.share.max.delivery.count.limit"),
    ),
    (
        "share.partition.max.record.locks",
        Some("group.share.min.partition.max.record.locks"),
        Some("group.share.max.partition.max.record.locks"),
    ),
    (
        "share.assignment.interval.ms",
        Some("group.share.min.assignment.interval.ms"),
        Some("group.share.max.assignment.interval.ms"),
    ),
    (
        "streams.heartbeat.interval.ms",
        Some("group.streams.min.heartbeat.interval.ms"),
        Some("group.streams.max.heartbeat.interval.ms"),
    ),
    (
        "streams.session.timeout.ms",
        Some("group.streams.min.session.timeout.ms"),
        Some("group.streams.max.session.timeout.ms"),
    ),
    (
        "streams.num.standby.replicas",
        None,
        Some("group.streams.max.standby.replicas"),
    ),
    (
        "streams.assignment.interval.ms",
        Some("group.streams.min.assignment.interval.ms"),
        Some("group.streams.max.assignment.interval.ms"),
    ),
    (
        "streams.task.offset.interval.ms",
        Some("group.streams.min.task.offset.interval.ms"),
        None,
    ),
    (
        "streams.num.warmup.replicas",
        None,
        Some("group.streams.max.warmup.replicas"),
    ),
];

/// The only streams assignor that is part of Kafka.
const BUILT_IN_STREAMS_ASSIGNOR: &str = "sticky";
const RACK_AWARE_ASSIGNMENT_TAGS: &str = "streams.rack.aware.assignment.tags";
const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";

fn validate_group(alteration: &Alteration, new: &Values) -> Result<(), ApiError> {
    if let Some(tags) = new.get(RACK_AWARE_ASSIGNMENT_TAGS) {
        let mut seen = BTreeSet::new();
        if !tags.split(',').all(|tag| seen.insert(tag.trim())) {
            return invalid_config(format!(
                "{RACK_AWARE_ASSIGNMENT_TAGS} must not contain duplicate tag keys."
            ));
        }
    }
    let values = parse_set(
        alteration,
        |name| find(GROUP_KEYS, name),
        new,
        |name| {
            ApiError::new(
                ErrorCode::INVALID_CONFIG,
                format!("Unknown group config name: {name}"),
            )
        },
    )?;
    let whole = |name: &str| match values.get(name) {
        Some(Value::Whole(value)) => Some(*value),
        Some(Value::Boolean(_) | Value::Double(_) | Value::List(_) | Value::Text(_)) | None => None,
    };
    let of_broker = |name: &str| -> Option<i64> {
        let value = alteration.options.broker_config(name)?;
        value.trim().parse().ok()
    };
    for (name, min, max) in GROUP_BOUNDS {
        let Some(value) = whole(name) else {
            continue;
        };
        let expected = match (min.and_then(of_broker), max.and_then(of_broker)) {
            (Some(min), Some(max)) if !(min..=max).contains(&value) => {
                format!("in the range {min} to {max} inclusive.")
            }
            (Some(min), None) if value < min => format!("greater than or equal to {min}"),
            (None, Some(max)) if value > max => format!("less than or equal to {max}"),
            _ => continue,
        };
        return invalid_config(format!("{name} must be {expected}"));
    }
    if let Some(Value::Text(name)) = values.get(STREAMS_ASSIGNOR_NAME) {
        check_streams_assignor(alteration, name)?;
    }
    for kind in ["consumer", "share", "streams"] {
        let session_name = format!("{kind}.session.timeout.ms");
        let heartbeat_name = format!("{kind}.heartbeat.interval.ms");
        let (session, heartbeat) = (whole(&session_name), whole(&heartbeat_name));
        if session.is_none() && heartbeat.is_none() {
            continue;
        }
        let session = session.or_else(|| of_broker(&format!("group.{session_name}")));
        let heartbeat = heartbeat.or_else(|| of_broker(&format!("group.{heartbeat_name}")));
        if session <= heartbeat {
            return invalid_config(format!(
                "{session_name} must be greater than {heartbeat_name}"
            ));
        }
    }
    match values.get(DEAD_LETTER_TOPIC) {
        Some(Value::Text(topic)) if topic.starts_with("__") => invalid_config(format!(
            "{DEAD_LETTER_TOPIC}: DLQ topic name must not start with '__'"
        )),
        _ => Ok(()),
    }
}

/// Checks that the brokers have an assignor with this name. A class of the user's own has a name that only Java knows,
/// so with such a class every name is accepted.
fn check_streams_assignor(alteration: &Alteration, name: &str) -> Result<(), ApiError> {
    let registered = alteration.options.broker_config(STREAMS_ASSIGNORS);
    let is_built_in = |name: &str| name.trim() == BUILT_IN_STREAMS_ASSIGNOR;
    if is_built_in(name) || !registered.is_some_and(|names| names.split(',').all(is_built_in)) {
        return Ok(());
    }
    invalid_config(format!(
        "{STREAMS_ASSIGNOR_NAME} '{name}' is not a registered task assignor. Registered assignors are: \
         [{BUILT_IN_STREAMS_ASSIGNOR}]."
    ))
}

/// Client attributes that a subscription may match (KIP-714).
const MATCH_PARAMETERS: &[&str] = &[
    "client_instance_id",
    "client_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

fn validate_client_metrics(alteration: &Alteration, new: &Values) -> Result<(), ApiError> {
    let values = parse_set(
        alteration,
        |name| find(CLIENT_METRICS_KEYS, name),
        new,
        |name| {
            let message = format!("Unknown client metrics configuration: {name}");
            ApiError::new(ErrorCode::INVALID_REQUEST, message)
        },
    )?;
    if let Some(Value::Whole(interval)) = values.get("interval.ms")
        && !(100..=3_600_000).contains(interval)
    {
        return invalid_request(format!(
            "Invalid value {interval} for interval.ms, interval must be between 100 and 3600000 (1 hour)"
        ));
    }
    let Some(Value::List(patterns)) = values.get("match") else {
        return Ok(());
    };
    match patterns.iter().find(|pattern| !is_match_pattern(pattern)) {
        None => Ok(()),
        Some(bad) => invalid_config(format!("Illegal client matching pattern: {bad}")),
    }
}

/// Whether the text has the form `name=pattern`. As in Java's `split`, trailing `=` are ignored.
fn is_match_pattern(text: &str) -> bool {
    let Some((name, pattern)) = text.trim_end_matches('=').split_once('=') else {
        return false;
    };
    let is_known = MATCH_PARAMETERS.contains(&name.trim());
    is_known && !pattern.contains('=') && is_java_pattern(pattern.trim())
}

/// Whether Java can compile a regular expression. Brokers compile it only after they have read the subscription, when
/// the client can no longer be told of an error. Syntax that only Java's dialect has (`\Q`) or only this crate's
/// (`(?P<name>)`) is refused.
fn is_java_pattern(pattern: &str) -> bool {
    static JAVA: LazyLock<Regex> = LazyLock::new(|| {
        let escape = r"\\(?: [dDhHsSvVwWbBAGZzRXtnrfae1-9] | [^a-zA-Z0-9] | x[0-9a-fA-F]{2} | x\{[0-9a-fA-F]+\}
            | u[0-9a-fA-F]{4} | k<[a-zA-Z][a-zA-Z0-9]*> | [pP](?: [LMNPSZC] | \{(?: [LMNPSZC][a-z]?
            | Lower | Upper | ASCII | Alpha | Digit | Alnum | Punct | Graph | Print | Blank | Cntrl | Space )\} ))";
        let group = r"\((?: \?(?: [:=!>] | <[=!] | <[a-zA-Z][a-zA-Z0-9]*> | [imsuxU]*(?:-[imsux]+)?[:)] ) | (?!\?) )";
        let class = format!(r"\[ \^? \]? (?> {escape} | [^\]\\] )* \]");
        let times = r"\{ \d+ (?: ,\d* )? \} [+?]?";
        let pattern = format!(
            r"(?x)^(?> {group} | \| | {times} | (?: {escape} | {class} | [^\\\[({{*+?|] ) (?: [*+?] [+?]? )? )*+$"
        );
        Regex::new(&pattern).expect("a pattern of ours")
    });
    Regex::new(pattern).is_ok() && JAVA.is_match(pattern).is_ok_and(|is_java| is_java)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected results are those of `java.util.regex.Pattern`.
    #[test]
    fn regular_expressions_are_validated_as_by_java() {
        let good = [
            r"app-.*",
            r"^(a|b)+$",
            r"[a-z0-9]{3,}?",
            r"(?i:x)(?<name>y)\k<name>",
            r"\d+\.\w*\p{L}\p{Lu}\p{Alnum}",
            r"[]a^-]++",
            r"(?=a)b(?!c)(?<!d)e(?>f)",
            r"\x41[\d.]",
            "",
        ];
        for pattern in good {
            assert!(is_java_pattern(pattern), "{pattern}");
        }
        let bad = [
            r"(?P<x>a)",
            r"\p{Greek}",
            r"\p{Letter}",
            r"(?<a_b>x)",
            r"a\Kb",
            r"(?#c)a",
            r"(?~a)",
            r"(?(1)a|b)",
            r"(?R:a)",
            r"\N",
            r"\O",
            r"a{x}",
            r"a**",
            r"a{2}*",
            r"*a",
            r"(a",
            r"[a",
            r"a)",
        ];
        for pattern in bad {
            assert!(!is_java_pattern(pattern), "{pattern}");
        }
    }
}
