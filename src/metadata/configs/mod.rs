//! Dynamic configurations of topics, brokers, groups and client metrics subscriptions
//! (`ConfigurationControlManager`). `stored` keeps them, and this module handles requests that change them.
//! `config_defs` and `broker_keys` define the keys, `config_rules` validates values, `effective_configs` finds the
//! effective value, and `describe_configs` reports them.

pub mod config_rules;
pub mod describe_configs;
pub mod effective_configs;
pub mod minimum;
mod stored;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

pub use kraftd_base::keys::config_defs::{MIN_INSYNC_REPLICAS, UNCLEAN_LEADER_ELECTION_ENABLE};
use kraftd_protocol::{
    ErrorCode, NodeId,
    messages::{alter_configs as legacy, incremental_alter_configs as incremental},
    records::{ConfigRecord, MetadataRecord},
};
use kraftd_security::{self as security, Operation};

pub use self::stored::{Configs, Values};
use super::{
    ApiError, Cx, MAX_RECORDS_PER_USER_OP, Options, Outcome, State,
    access::Access,
    moves::{operator_requests, stored_plan},
    partitions::eligibility,
};

/// Name of the metadata transaction for a change that does not fit into one batch.
const TRANSACTION: &str = "Configuration change";

/// The type of a configured resource (`ConfigResource.Type`). Not an enum, because the log may contain types of newer
/// releases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ResourceType(pub i8);

impl ResourceType {
    pub const TOPIC: ResourceType = ResourceType(2);
    pub const BROKER: ResourceType = ResourceType(4);
    pub(crate) const BROKER_LOGGER: ResourceType = ResourceType(8);
    pub const CLIENT_METRICS: ResourceType = ResourceType(16);
    pub const GROUP: ResourceType = ResourceType(32);

    /// Whether this release supports the type.
    pub fn is_known(self) -> bool {
        self.name().is_some()
    }

    fn name(self) -> Option<&'static str> {
        match self {
            ResourceType::TOPIC => Some("TOPIC"),
            ResourceType::BROKER => Some("BROKER"),
            ResourceType::BROKER_LOGGER => Some("BROKER_LOGGER"),
            ResourceType::CLIENT_METRICS => Some("CLIENT_METRICS"),
            ResourceType::GROUP => Some("GROUP"),
            ResourceType(_) => None,
        }
    }
}

impl fmt::Display for ResourceType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name().unwrap_or("UNKNOWN"))
    }
}

/// A configured resource. For the default of all brokers, the name is empty.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConfigResource {
    pub resource_type: ResourceType,
    pub name: String,
}

impl ConfigResource {
    pub fn new(resource_type: ResourceType, name: impl Into<String>) -> Self {
        ConfigResource {
            resource_type,
            name: name.into(),
        }
    }

    /// Returns the resource that holds the defaults of all nodes.
    pub fn all_brokers() -> Self {
        ConfigResource::new(ResourceType::BROKER, "")
    }

    fn is_all_brokers(&self) -> bool {
        self.resource_type == ResourceType::BROKER && self.name.is_empty()
    }

    fn is_one_broker(&self) -> bool {
        self.resource_type == ResourceType::BROKER && !self.name.is_empty()
    }

    /// Returns the record that sets a key, or removes it if `value` is `None`.
    pub(super) fn record(&self, name: &str, value: Option<String>) -> ConfigRecord {
        ConfigRecord {
            resource_type: self.resource_type.0,
            resource_name: self.name.clone(),
            name: name.to_owned(),
            value,
            ..Default::default()
        }
    }
}

/// Returns the records that must precede the ELR feature (KIP-966). They set a min.insync.replicas for the whole
/// cluster, and remove it from individual brokers.
pub(super) fn elr_safety_records(state: &State, options: &Options) -> Vec<MetadataRecord> {
    let all = ConfigResource::all_brokers();
    let mut records = Vec::new();
    if state.configs.get(&all, MIN_INSYNC_REPLICAS).is_none() {
        let value = options.static_min_insync_replicas().to_string();
        tracing::warn!(
            "Raising the ELR feature sets {MIN_INSYNC_REPLICAS}={value} for all brokers, which is the value of this controller. It \
             overrides the brokers' files. If they have another value, set it with kafka-configs.sh --alter --entity-type \
             brokers --entity-default --add-config {MIN_INSYNC_REPLICAS}=N."
        );
        records.push(all.record(MIN_INSYNC_REPLICAS, Some(value)).into());
    }
    let single = state.configs.brokers_with(MIN_INSYNC_REPLICAS);
    records.extend(single.map(|broker| broker.record(MIN_INSYNC_REPLICAS, None).into()));
    records
}

/// Validates the configurations of a topic that is being created. Returns their records, and those that follow from
/// them (`ConfigurationControlManager.incrementalAlterConfig` of a new resource).
pub fn validate_topic_configs(
    state: &State,
    options: &Options,
    topic: &str,
    configs: &BTreeMap<String, String>,
) -> Result<Vec<MetadataRecord>, ApiError> {
    let resource = ConfigResource::new(ResourceType::TOPIC, topic);
    let mut alteration = Alteration {
        state,
        options,
        forwarded: false,
        newly_created: true,
        existing: Values::new(),
        resource,
        altered: Vec::new(),
        deleted: Vec::new(),
    };
    for (name, value) in configs {
        alteration.set(name, Some(value.clone()));
    }
    alteration.check()?;
    let mut records = alteration.into_records();
    records.extend(clear_elr(state, &records));
    Ok(records)
}

/// The operation of IncrementalAlterConfigs on one key (`AlterConfigOp.OpType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OpType {
    Set,
    Delete,
    Append,
    Subtract,
}

impl OpType {
    fn for_id(id: i8) -> Option<OpType> {
        match id {
            0 => Some(OpType::Set),
            1 => Some(OpType::Delete),
            2 => Some(OpType::Append),
            3 => Some(OpType::Subtract),
            _ => None,
        }
    }
}

/// IncrementalAlterConfigs (44). Each resource succeeds or fails independently, but all records take effect together.
pub fn incremental_alter_configs(
    state: &State,
    cx: &mut Cx,
    request: &incremental::IncrementalAlterConfigsRequest,
) -> Result<Outcome<incremental::IncrementalAlterConfigsResponse>, ApiError> {
    let resources = request.resources.iter();
    let wanted = resources.map(|wanted| (wanted.resource_type, wanted.resource_name.as_str()));
    let loggers_too = true;
    let (records, results) = alter(
        state,
        cx,
        wanted,
        loggers_too,
        request.validate_only,
        |at, change| change.apply_ops(&request.resources[at].configs),
    )?;
    let response = incremental::IncrementalAlterConfigsResponse {
        responses: responses(results),
        ..Default::default()
    };
    Ok(Outcome::together(TRANSACTION, records, response))
}

/// AlterConfigs (33), the older API: keys that the request does not name are removed.
pub fn alter_configs(
    state: &State,
    cx: &mut Cx,
    request: &legacy::AlterConfigsRequest,
) -> Result<Outcome<legacy::AlterConfigsResponse>, ApiError> {
    let resources = request.resources.iter();
    let wanted = resources.map(|wanted| (wanted.resource_type, wanted.resource_name.as_str()));
    let loggers_too = false;
    let (records, results) = alter(
        state,
        cx,
        wanted,
        loggers_too,
        request.validate_only,
        |at, change| {
            change.replace_all(&request.resources[at].configs);
            Ok(())
        },
    )?;
    let response = legacy::AlterConfigsResponse {
        responses: responses(results),
        ..Default::default()
    };
    Ok(Outcome::together(TRANSACTION, records, response))
}

fn responses(results: Results) -> Vec<incremental::AlterConfigsResourceResponse> {
    Vec::from_iter(results.into_iter().map(|(resource, result)| {
        incremental::AlterConfigsResourceResponse {
            error_code: result.as_ref().err().map_or(ErrorCode::NONE, |it| it.code),
            error_message: result.err().map(|it| it.message),
            resource_type: resource.resource_type.0,
            resource_name: resource.name,
            ..Default::default()
        }
    }))
}

type Results = Vec<(ConfigResource, Result<(), ApiError>)>;

/// The common part of both APIs (`ControllerApis.handle*AlterConfigs`). Returns one result per resource, and the
/// records of those that succeed. `change` applies the request's changes to the resource at the given index.
fn alter<'a>(
    state: &State,
    cx: &Cx,
    wanted: impl Iterator<Item = (i8, &'a str)> + Clone,
    loggers_too: bool,
    validate_only: bool,
    change: impl Fn(usize, &mut Alteration) -> Result<(), ApiError>,
) -> Result<(Vec<MetadataRecord>, Results), ApiError> {
    let all: Vec<_> = wanted
        .map(|(resource_type, name)| ConfigResource::new(ResourceType(resource_type), name))
        .collect();
    let (mut results, mut once) = sort_out(&all, loggers_too);
    once.retain(|at| {
        let resource = &all[*at];
        let wanted = (resource.resource_type.0, resource.name.as_str());
        let checked = check_right(cx.access, Operation::ALTER_CONFIGS, wanted);
        let is_allowed = checked.is_ok();
        results.extend(checked.err().map(|error| (resource.clone(), Err(error))));
        is_allowed
    });
    let mut records = Vec::new();
    for at in once {
        let mut alteration = Alteration {
            state,
            options: cx.options,
            forwarded: cx.access.is_forwarded(),
            newly_created: false,
            existing: state.configs.of(&all[at]),
            resource: all[at].clone(),
            altered: Vec::new(),
            deleted: Vec::new(),
        };
        let result = change(at, &mut alteration).and_then(|()| {
            let mut altered = alteration.altered.iter();
            altered.try_for_each(|record| operator_requests::check(cx.access, record))?;
            alteration.check()?;
            stored_plan::accept(state, cx.options.node_id, &mut alteration.altered)
        });
        if result.is_ok() {
            records.extend(alteration.into_records());
        }
        if records.len() > MAX_RECORDS_PER_USER_OP {
            return Err(ApiError::excessive());
        }
        results.push((all[at].clone(), result));
    }
    let cleared = clear_elr(state, &records);
    let after = (!cleared.is_empty()).then(|| state.after(&records));
    records.extend(cleared);
    if records.len() > MAX_RECORDS_PER_USER_OP {
        return Err(ApiError::excessive());
    }
    if let Some(after) = after {
        eligibility::keep_what_holds(state, &mut records, |topic, partition| {
            let minimum = |state: &State| {
                state
                    .replication_of(cx.options, topic)
                    .min_insync_replicas
                    .max(0) as usize
            };
            let (old, new) = (minimum(state), minimum(&after));
            old == new || partition.isr.len() < old.min(new).min(partition.replicas.len())
        });
    }
    Ok(match validate_only {
        true => (Vec::new(), results),
        false => (records, results),
    })
}

/// Checks whether the sender of a request may do something with the configuration of a resource. What is not a topic
/// or a group belongs to the cluster (`ControllerApis.authorizeAlterResource`, `ConfigHelper`).
pub fn check_right(
    access: Access,
    operation: Operation,
    (resource_type, name): (i8, &str),
) -> Result<(), ApiError> {
    let (is_allowed, code) = match ResourceType(resource_type) {
        ResourceType::TOPIC => (
            access.allows(operation, security::ResourceType::TOPIC, name),
            ErrorCode::TOPIC_AUTHORIZATION_FAILED,
        ),
        ResourceType::GROUP => (
            access.allows(operation, security::ResourceType::GROUP, name),
            ErrorCode::GROUP_AUTHORIZATION_FAILED,
        ),
        ResourceType(_) => (
            access.allows_on_cluster(operation),
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
        ),
    };
    match is_allowed {
        true => Ok(()),
        false => Err(ApiError::new(code, code.message())),
    }
}

/// Returns errors for resources that cannot be changed, and the indexes of the others.
fn sort_out(all: &[ConfigResource], loggers_too: bool) -> (Results, Vec<usize>) {
    let mut results = Vec::new();
    let mut refuse = |resource: &ConfigResource, code, message: String| {
        results.push((resource.clone(), Err(ApiError::new(code, message))));
    };
    let mut places: BTreeMap<&ConfigResource, Vec<usize>> = BTreeMap::new();
    for (at, resource) in all.iter().enumerate() {
        let resource_type = resource.resource_type;
        match resource_type {
            ResourceType::BROKER_LOGGER if loggers_too => {
                let message = "This controller has no Java loggers. Set its log levels with KRAFTD_LOG before it starts.";
                refuse(resource, ErrorCode::INVALID_REQUEST, message.to_owned());
            }
            ResourceType::BROKER_LOGGER => {
                let message = format!("Unexpected resource type {resource_type}.");
                refuse(resource, ErrorCode::INVALID_REQUEST, message);
            }
            ResourceType(id) if !resource_type.is_known() => {
                let message = format!("Unknown resource type {id}.");
                refuse(resource, ErrorCode::UNSUPPORTED_VERSION, message);
            }
            ResourceType(_) => {
                let known = places.entry(resource).or_default();
                known.push(at);
                if known.len() == 2 {
                    let message = "Duplicate resource.".to_owned();
                    refuse(resource, ErrorCode::INVALID_REQUEST, message);
                }
            }
        }
    }
    let mut once: Vec<_> = places
        .values()
        .filter(|known| known.len() == 1)
        .map(|known| known[0])
        .collect();
    once.sort_unstable();
    (results, once)
}

/// Returns the ClearElr records that must follow changes of min.insync.replicas while the ELR feature is on, because
/// such a change makes the current eligible leader replicas unsafe.
fn clear_elr(state: &State, records: &[MetadataRecord]) -> Vec<MetadataRecord> {
    let clear = |record: &MetadataRecord| {
        let MetadataRecord::Config(record) = record else {
            return None;
        };
        let topic = match ResourceType(record.resource_type) {
            ResourceType::TOPIC => record.resource_name.clone(),
            _ => String::new(),
        };
        (record.name == MIN_INSYNC_REPLICAS).then(|| eligibility::clear(topic))
    };
    match state.features.is_elr_enabled() {
        true => records.iter().filter_map(clear).collect(),
        false => Vec::new(),
    }
}

/// The changes that a request makes to one resource.
pub(super) struct Alteration<'a> {
    pub state: &'a State,
    pub options: &'a Options,
    /// Whether the request was forwarded by a broker, which has already validated it.
    pub forwarded: bool,
    /// Whether the same records create the resource.
    pub newly_created: bool,
    pub resource: ConfigResource,
    pub existing: Values,
    /// Keys that the request names.
    pub altered: Vec<ConfigRecord>,
    /// Keys that are removed because an AlterConfigs request does not name them.
    pub deleted: Vec<ConfigRecord>,
}

impl Alteration<'_> {
    /// Sets or removes a key. An unchanged value needs no record, except for brokers: they reload files, such as key
    /// stores, when they see the record (KAFKA-14136).
    fn set(&mut self, name: &str, value: Option<String>) {
        let unchanged = self.existing.get(name) == value.as_ref();
        if !unchanged || self.resource.resource_type == ResourceType::BROKER {
            self.altered.push(self.resource.record(name, value));
        }
    }

    fn apply_ops(&mut self, ops: &[incremental::AlterableConfig]) -> Result<(), ApiError> {
        // The last operation on a key counts.
        let ops: BTreeMap<&str, _> = ops.iter().map(|op| (op.name.as_str(), op)).collect();
        for (name, op) in ops {
            let id = op.config_operation;
            let op_type = OpType::for_id(id).ok_or_else(|| {
                let message = format!("Unknown operation type {id} for key {name}.");
                ApiError::new(ErrorCode::INVALID_REQUEST, message)
            })?;
            let value = match op_type {
                OpType::Set => op.value.clone(),
                OpType::Delete => None,
                OpType::Append | OpType::Subtract => {
                    Some(self.edit_list(name, op_type, op.value.as_deref())?)
                }
            };
            self.set(name, value);
        }
        Ok(())
    }

    fn edit_list(&self, name: &str, op_type: OpType, by: Option<&str>) -> Result<String, ApiError> {
        let invalid = |message: String| Err(ApiError::new(ErrorCode::INVALID_CONFIG, message));
        if !config_rules::is_splittable(self.resource.resource_type, name) {
            let op = match op_type {
                OpType::Append => "APPEND",
                OpType::Subtract | OpType::Set | OpType::Delete => "SUBTRACT",
            };
            return invalid(format!(
                "Can't {op} to key {name} because its type is not LIST."
            ));
        }
        let Some(by) = by else {
            return invalid(format!("Null value not supported for key {name}."));
        };
        let current = self.existing.get(name).map(String::as_str);
        let default = || config_rules::default_of(self.resource.resource_type, name);
        let text = current.or_else(default).unwrap_or_default();
        let mut parts: Vec<&str> = text.split(',').filter(|part| !part.is_empty()).collect();
        if op_type == OpType::Append {
            let mut known = BTreeSet::from_iter(parts.clone());
            parts.extend(java_split(by).filter(|part| known.insert(part)));
        } else {
            // Each mention removes one occurrence.
            let mut mentions: BTreeMap<&str, usize> = BTreeMap::new();
            java_split(by).for_each(|part| *mentions.entry(part).or_default() += 1);
            parts.retain(|part| match mentions.get_mut(part) {
                None | Some(0) => true,
                Some(left) => {
                    *left -= 1;
                    false
                }
            });
        }
        Ok(parts.join(","))
    }

    fn replace_all(&mut self, configs: &[legacy::AlterableConfig]) {
        let new: BTreeMap<&str, _> = configs
            .iter()
            .map(|config| (config.name.as_str(), &config.value))
            .collect();
        for (name, value) in &new {
            self.set(name, (*value).clone());
        }
        // A client cannot read the keys of moves, so it cannot repeat them.
        let gone = self.existing.keys().filter(|name| {
            !new.contains_key(name.as_str()) && !operator_requests::is_own_key(name)
        });
        self.deleted = gone.map(|name| self.resource.record(name, None)).collect();
    }

    fn check(&self) -> Result<(), ApiError> {
        for record in self.altered.iter().chain(&self.deleted) {
            self.check_record(record)?;
        }
        config_rules::validate(self)?;
        match self.newly_created || self.is_request_for_unregistered_broker() {
            true => Ok(()),
            false => config_rules::check_existence(self.state, self.options, &self.resource),
        }
    }

    /// A broker that was unregistered too early still has replicas, and can be drained.
    fn is_request_for_unregistered_broker(&self) -> bool {
        let has_replicas = |id| self.state.topics.has_replica_on(NodeId(id));
        self.resource.is_one_broker()
            && self.resource.name.parse().is_ok_and(has_replicas)
            && !self.altered.is_empty()
            && self.deleted.is_empty()
            && self
                .altered
                .iter()
                .all(|it| operator_requests::is_key(&it.name))
    }

    /// Returns all values that the resource will have.
    pub(super) fn new_values(&self) -> Values {
        let mut values = self.existing.clone();
        for record in self.altered.iter().chain(&self.deleted) {
            match &record.value {
                None => values.remove(&record.name),
                Some(value) => values.insert(record.name.clone(), value.clone()),
            };
        }
        values
    }

    /// Checks the controller's own rules for single keys (`ConfigurationControlManager.validateAlterConfig`).
    fn check_record(&self, record: &ConfigRecord) -> Result<(), ApiError> {
        let invalid = |message: &str| Err(ApiError::new(ErrorCode::INVALID_CONFIG, message));
        let elr = self.state.features.is_elr_enabled();
        if record.name == MIN_INSYNC_REPLICAS && elr && self.resource.is_one_broker() {
            return invalid(
                "Broker-level min.insync.replicas cannot be altered while ELR is enabled.",
            );
        }
        let removed = record.value.is_none();
        if record.name == MIN_INSYNC_REPLICAS && elr && self.resource.is_all_brokers() && removed {
            return invalid(
                "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.",
            );
        }
        if record.name == config_rules::CORDONED_LOG_DIRS {
            config_rules::check_cordoned_log_dirs(self, record.value.as_deref())?;
        }
        let length = record
            .value
            .as_deref()
            .map_or(0, |value| value.encode_utf16().count());
        if length > MAX_VALUE_LENGTH {
            return invalid(
                "The configuration value cannot be added because it exceeds the maximum value size of \
                 32767 bytes.",
            );
        }
        Ok(())
    }

    fn into_records(self) -> Vec<MetadataRecord> {
        self.altered
            .into_iter()
            .chain(self.deleted)
            .map(MetadataRecord::Config)
            .collect()
    }
}

/// Maximum length of a value in UTF-16 units, which Java counts.
pub(super) const MAX_VALUE_LENGTH: usize = 32_767;

/// Splits like Java's `String.split(",")`: trailing empty parts are dropped, and an empty text is one empty part.
fn java_split(text: &str) -> impl Iterator<Item = &str> {
    let parts: Vec<_> = text.split(',').collect();
    let end = parts
        .iter()
        .rposition(|part| !part.is_empty())
        .map_or(0, |last| last + 1);
    let end = if text.is_empty() { 1 } else { end };
    parts.into_iter().take(end)
}
