//! Formats a record of the metadata log for `kraftd dump`: type, version and fields as JSON, like
//! `kafka-dump-log.sh --cluster-metadata-decoder`, but with secrets hidden.

use bytes::Bytes;
use kraftd::{
    keys::broker_keys::BrokerKey,
    metadata::configs::ResourceType,
    protocol::{
        control_records::ControlRecord,
        json,
        records::MetadataRecord,
        wire::{Malformed, Reader, Result},
    },
    words::without_credentials,
};
use serde_json::{Value, json};

/// Replaces a secret value, as in Kafka's own logs.
const HIDDEN: &str = "[hidden]";

/// The secret fields of each type of record (KIP-554).
const SECRETS: &[(&str, &[&str])] = &[(
    "USER_SCRAM_CREDENTIAL_RECORD",
    &["salt", "storedKey", "serverKey"],
)];

/// Describes the value of a metadata record.
pub fn metadata(value: &Bytes) -> Result<Value> {
    let mut reader = Reader::new(value);
    let (_frame_version, key) = (reader.uvarint()?, reader.uvarint()?);
    let version = i16::try_from(reader.uvarint()?)
        .map_err(|_| Malformed::new("the record version does not fit in 16 bits"))?;
    let kind = MetadataRecord::ALL.iter().find(|kind| kind.key == key);
    let kind = kind.ok_or_else(|| Malformed::new(format!("unknown metadata record key {key}")))?;
    if !(kind.min_version..=kind.max_version).contains(&version) {
        let (min, max) = (kind.min_version, kind.max_version);
        return Err(Malformed::unsupported_version(version, min, max).within(kind.schema.name));
    }
    let mut data = json::record(kind.schema, &mut reader, version)?;
    reader.finish()?;
    let name = json::type_name(kind.schema.name);
    hide(&name, &mut data);
    Ok(json!({"type": name, "version": version, "data": data}))
}

/// Describes a record of a control batch.
pub fn control(key: &Bytes, value: &Bytes) -> Result<Value> {
    let mut key = Reader::new(key);
    let (_version, number) = (key.i16()?, key.i16()?);
    let kind = ControlRecord::ALL
        .iter()
        .find(|(kind, _, _)| *kind == number);
    let (_, name, schema) =
        kind.ok_or_else(|| Malformed::new(format!("unknown control record type {number}")))?;
    let mut reader = Reader::new(value);
    let version = reader.clone().i16()?;
    let data = json::record(schema, &mut reader, version)?;
    reader.finish()?;
    Ok(json!({"type": json::type_name(name), "version": version, "data": data}))
}

fn hide(name: &str, data: &mut Value) {
    let secrets = SECRETS.iter().find(|(secret, _)| *secret == name);
    for field in secrets.map_or(&[][..], |(_, fields)| fields) {
        data[field] = HIDDEN.into();
    }
    // The value of an unknown broker key may be a password. DescribeConfigs hides it as well.
    let of_a_broker = data["resourceType"] == ResourceType::BROKER.0 && !data["value"].is_null();
    if name == "CONFIG_RECORD" && of_a_broker {
        let known = data["name"].as_str().and_then(BrokerKey::named);
        if known.is_none_or(|known| known.key.config_type.is_sensitive()) {
            data["value"] = HIDDEN.into();
        } else if let Some((key, value)) = data["name"].as_str().zip(data["value"].as_str()) {
            data["value"] = without_credentials(key, value).into();
        }
    }
}
