//! Client quotas (`ClientQuotaControlManager`, `ClientQuotasImage`): limits per user, client id or IP address. kraftd
//! stores all of them, and enforces those that are a controller's task.

// `core` has only the addresses, not the sockets.
use std::{collections::BTreeMap, sync::Arc};

use core::net::IpAddr;
use imbl::OrdMap;
use kraftd_protocol::records::{ClientQuotaRecord, EntityData, MetadataRecord};
use kraftd_security::{Sender, sender};

/// The entity that a quota applies to: pairs of entity type and name. Without a name, the quota is the default for
/// that type.
pub(crate) type Entity = Arc<[(String, Option<String>)]>;

/// The clients that share a quota: those of a user, those with a client id, or those with both.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SharedBy {
    user: Option<String>,
    client_id: Option<String>,
}

/// Every quota, by entity and then by key (`producer_byte_rate`, ...).
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Quotas {
    by_entity: OrdMap<Entity, Arc<BTreeMap<String, f64>>>,
}

impl Quotas {
    pub(crate) fn replay(&mut self, record: &ClientQuotaRecord) -> Result<(), String> {
        let entity = entity_of(record);
        let values = Arc::make_mut(self.by_entity.entry(entity.clone()).or_default());
        match record.remove {
            true => values.remove(&record.key),
            false => values.insert(record.key.clone(), record.value),
        };
        if values.is_empty() {
            self.by_entity.remove(&entity);
        }
        Ok(())
    }

    /// Returns the value of one quota of an entity.
    pub fn get(&self, entity: &Entity, key: &str) -> Option<f64> {
        self.by_entity.get(entity)?.get(key).copied()
    }

    /// Returns a quota of the sender of a request, and which clients share it. The most specific quota counts
    /// (`DefaultQuotaCallback`).
    pub fn of_sender(&self, sender: &Sender, key: &str) -> Option<(SharedBy, f64)> {
        if self.by_entity.is_empty() {
            return None;
        }
        let user = sender.principal.as_ref();
        let user = Some(user.map_or("", |principal| &principal.name));
        let client_id = Some(sender.client_id.as_deref().unwrap_or_default());
        // The inner value is `None` for the default of a type, and the outer one if the entity does not have the type.
        let entities = [
            (Some(user), Some(client_id)),
            (Some(user), Some(None)),
            (Some(user), None),
            (Some(None), Some(client_id)),
            (Some(None), Some(None)),
            (Some(None), None),
            (None, Some(client_id)),
            (None, Some(None)),
        ];
        entities.into_iter().find_map(|(of_user, of_client)| {
            let part = |entity_type: &str, name: Option<&str>| {
                (entity_type.to_owned(), name.map(str::to_owned))
            };
            let parts = [
                of_client.map(|name| part("client-id", name)),
                of_user.map(|name| part("user", name)),
            ];
            let value = self.get(&parts.into_iter().flatten().collect(), key)?;
            let shared_by = SharedBy {
                user: of_user.and(user).map(str::to_owned),
                client_id: of_client.and(client_id).map(str::to_owned),
            };
            Some((shared_by, value))
        })
    }

    /// Returns how many connections per second an address may open, if there is a limit.
    pub fn connection_rate(&self, address: IpAddr) -> Option<f64> {
        const KEY: &str = "connection_creation_rate";
        let of = |name: Option<String>| self.get(&[("ip".to_owned(), name)].into(), KEY);
        match self.by_entity.is_empty() {
            true => None,
            false => of(Some(address.to_string()))
                .or_else(|| of(Some(sender::in_java(address))))
                .or_else(|| of(None)),
        }
    }

    /// Returns whether any entity has a quota with this key.
    pub fn has_key(&self, key: &str) -> bool {
        self.by_entity
            .values()
            .any(|values| values.contains_key(key))
    }

    /// Returns the records that recreate these quotas.
    pub(crate) fn records(&self) -> impl Iterator<Item = MetadataRecord> + Send + use<> {
        self.by_entity
            .clone()
            .into_iter()
            .flat_map(|(entity, values)| {
                Arc::unwrap_or_clone(values)
                    .into_iter()
                    .map(move |(key, value)| record(&entity, &key, Some(value)).into())
            })
    }
}

/// Returns the record that sets a quota, or removes it if `value` is `None`.
pub(super) fn record(entity: &Entity, key: &str, value: Option<f64>) -> ClientQuotaRecord {
    ClientQuotaRecord {
        entity: entity.iter().map(entity_data).collect(),
        key: key.to_owned(),
        value: value.unwrap_or_default(),
        remove: value.is_none(),
        ..Default::default()
    }
}

/// Returns the entity of a record. The parts are sorted, because records may list them in any order.
pub(crate) fn entity_of(record: &ClientQuotaRecord) -> Entity {
    let mut parts: Vec<_> = record
        .entity
        .iter()
        .map(|part| (part.entity_type.clone(), part.entity_name.clone()))
        .collect();
    parts.sort();
    parts.into()
}

fn entity_data((entity_type, entity_name): &(String, Option<String>)) -> EntityData {
    EntityData {
        entity_type: entity_type.clone(),
        entity_name: entity_name.clone(),
        ..Default::default()
    }
}
