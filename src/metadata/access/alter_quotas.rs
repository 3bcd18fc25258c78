//! AlterClientQuotas (49): sets and removes quotas (`ClientQuotaControlManager.alterClientQuotas`).

// `core` has only the addresses, not the sockets.
use std::collections::BTreeMap;

use core::net::IpAddr;
use kraftd_protocol::{ErrorCode, messages::alter_client_quotas::*, records::MetadataRecord};

use super::quotas::{Entity, record};
use crate::{ApiError, Cx, MAX_RECORDS_PER_USER_OP, Outcome, State};

/// Each entity succeeds or fails independently. An entity that the request names twice gets an error, but its first
/// change counts, as in Kafka.
pub fn alter_client_quotas(
    state: &State,
    _: &mut Cx,
    request: &AlterClientQuotasRequest,
) -> Result<Outcome<AlterClientQuotasResponse>, ApiError> {
    let mut records = Vec::new();
    let mut results: BTreeMap<Entity, Result<(), String>> = BTreeMap::new();
    for entry in &request.entries {
        let entity = entity(entry);
        let ops: BTreeMap<&str, &OpData> =
            entry.ops.iter().map(|op| (op.key.as_str(), op)).collect();
        let result = match ops.len() < entry.ops.len() || results.contains_key(&entity) {
            true => Err(format!("Ignoring duplicate entity {}", shown(&entity))),
            false => alter(state, &entity, &entry.ops).map(|altered| records.extend(altered)),
        };
        results.insert(entity, result);
    }
    if records.len() > MAX_RECORDS_PER_USER_OP {
        return Err(ApiError::excessive());
    }
    let entries = results.into_iter().map(|(entity, result)| {
        let error = result.err();
        ResponseEntryData {
            error_code: match error {
                None => ErrorCode::NONE,
                Some(_) => ErrorCode::INVALID_REQUEST,
            },
            error_message: error,
            entity: entity.iter().map(response_entity).collect(),
            ..Default::default()
        }
    });
    let response = AlterClientQuotasResponse {
        entries: entries.collect(),
        ..Default::default()
    };
    Ok(match request.validate_only {
        true => Outcome::unchanged(response),
        false => Outcome::atomic(records, response),
    })
}

/// If a type is named twice, the last name counts.
fn entity(entry: &RequestEntryData) -> Entity {
    let parts = entry.entity.iter();
    let parts: BTreeMap<_, _> = parts
        .map(|part| (part.entity_type.clone(), part.entity_name.clone()))
        .collect();
    parts.into_iter().collect()
}

fn response_entity((entity_type, entity_name): &(String, Option<String>)) -> ResponseEntityData {
    ResponseEntityData {
        entity_type: entity_type.clone(),
        entity_name: entity_name.clone(),
        ..Default::default()
    }
}

/// Prints an entity as in Kafka's messages.
fn shown(entity: &Entity) -> String {
    let parts = entity.iter().map(|(entity_type, name)| {
        let name = name.as_deref().unwrap_or("null");
        format!("{entity_type}={name}")
    });
    let parts: Vec<String> = parts.collect();
    format!("ClientQuotaEntity(entries={{{}}})", parts.join(", "))
}

/// Returns the records for the changes of one entity, or Kafka's message if one of them is invalid.
fn alter(state: &State, entity: &Entity, ops: &[OpData]) -> Result<Vec<MetadataRecord>, String> {
    // What Java's controllers have accepted can always be removed, for example the quota of a host name.
    let is_removal = |op: &OpData| op.remove && state.quotas.get(entity, &op.key).is_some();
    if !ops.is_empty() && ops.iter().all(is_removal) {
        let removals = ops.iter().map(|op| record(entity, &op.key, None).into());
        return Ok(removals.collect());
    }
    let keys = keys_of(entity)?;
    let mut records = Vec::new();
    for op in ops {
        let current = state.quotas.get(entity, &op.key);
        let value = (!op.remove).then_some(op.value);
        if let Some(value) = value {
            check_value(keys, &op.key, value)?;
        }
        if current != value {
            records.push(record(entity, &op.key, value).into());
        }
    }
    Ok(records)
}

/// The type of a quota's value, which limits it.
#[derive(Clone, Copy)]
enum Kind {
    Int,
    Long,
    Double,
}

type Keys = &'static [(&'static str, Kind)];

const KEYS_OF_CLIENTS: Keys = &[
    ("producer_byte_rate", Kind::Long),
    ("consumer_byte_rate", Kind::Long),
    ("request_percentage", Kind::Double),
    ("controller_mutation_rate", Kind::Double),
];
const KEYS_OF_ADDRESSES: Keys = &[("connection_creation_rate", Kind::Int)];

/// Checks an entity, and returns the quotas that it can have.
fn keys_of(entity: &Entity) -> Result<Keys, String> {
    for (entity_type, name) in entity.iter() {
        if !["user", "client-id", "ip"].contains(&entity_type.as_str()) {
            return Err(format!("Unhandled client quota entity type: {entity_type}"));
        }
        if name.as_deref() == Some("") {
            return Err(format!("Empty {entity_type} not supported"));
        }
    }
    let address = entity.iter().find(|(entity_type, _)| entity_type == "ip");
    match address {
        _ if entity.is_empty() => Err("Invalid empty client quota entity".to_owned()),
        None => Ok(KEYS_OF_CLIENTS),
        Some(_) if entity.len() > 1 => Err("Invalid quota entity combination, IP entity \
                                            shouldnot be combined with User or ClientId"
            .to_owned()),
        // Kafka also accepts names of hosts, which it looks up. Then every broker has to do that, too.
        Some((_, Some(text))) if text.parse::<IpAddr>().is_err() => {
            Err(format!("{text} is not a valid IP or resolvable host."))
        }
        Some(_) => Ok(KEYS_OF_ADDRESSES),
    }
}

fn check_value(keys: Keys, key: &str, value: f64) -> Result<(), String> {
    let known = keys.iter().find(|(known, _)| *known == key);
    let (_, kind) = known.ok_or_else(|| format!("Invalid configuration key {key}"))?;
    if !value.is_finite() {
        return Err(format!("Quota {key} must be a finite number"));
    }
    if value <= 0.0 {
        return Err(format!("Quota {key} must be greater than 0"));
    }
    let (name, max) = match kind {
        Kind::Double => return Ok(()),
        Kind::Int => ("an INT", f64::from(i32::MAX)),
        Kind::Long => ("a LONG", i64::MAX as f64),
    };
    match value {
        _ if value > max => Err(format!("Proposed value for {key} is too large for {name}.")),
        _ if value % 1.0 > 1e-6 => Err(format!("{key} cannot be a fractional value.")),
        _ => Ok(()),
    }
}
