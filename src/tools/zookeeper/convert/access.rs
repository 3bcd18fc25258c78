//! Converts quotas, SCRAM users, ACLs and delegation tokens.

use std::collections::{BTreeMap, BTreeSet};

use base64::{Engine, prelude::BASE64_STANDARD};
use kraftd_protocol::records::{
    AccessControlEntryRecord, ClientQuotaRecord, DelegationTokenRecord, EntityData,
    UserScramCredentialRecord,
};
use kraftd_security::acl::{Operation, PatternType, Permission, ResourceType};
use percent_encoding::percent_decode_str;
use serde::Deserialize;

use super::{
    Converter, Flaw, Znode, check_version, json,
    settings::{self, DEFAULT},
};

const CLIENT_QUOTAS: &[&str] = &[
    "consumer_byte_rate",
    "controller_mutation_rate",
    "producer_byte_rate",
    "request_percentage",
];
const IP_QUOTAS: &[&str] = &["connection_creation_rate"];
/// Each with its number, and with the length of its keys in bytes.
const MECHANISMS: [(&str, i8, usize); 2] = [("SCRAM-SHA-256", 1, 32), ("SCRAM-SHA-512", 2, 64)];

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Acls {
    version: u32,
    acls: BTreeSet<Acl>,
}

#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Acl {
    principal: String,
    host: String,
    operation: String,
    permission_type: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Token {
    version: u32,
    token_id: String,
    owner: String,
    /// From version 3 on.
    token_requester: Option<String>,
    renewers: Vec<String>,
    issue_timestamp: i64,
    max_timestamp: i64,
    expiry_timestamp: i64,
}

impl Converter<'_> {
    pub(super) fn quotas_and_users(&mut self) {
        for user in self.tree.children("/config/users") {
            let path = format!("/config/users/{user}");
            self.take(&path, |this, znode| {
                let mut values = settings::parse(znode)?;
                for (key, mechanism, key_bytes) in MECHANISMS {
                    if let Some(text) = values.remove(key) {
                        let record = credential(decode(&user)?, mechanism, key_bytes, &text);
                        this.write(record.ok_or_else(|| format!("{key} is not a credential"))?)?;
                    }
                }
                this.quotas(&[("user", &user)], values, CLIENT_QUOTAS)
            });
            for client in self.tree.children(&format!("{path}/clients")) {
                self.take(&format!("{path}/clients/{client}"), |this, znode| {
                    this.quotas(
                        &[("user", &user), ("client-id", &client)],
                        settings::parse(znode)?,
                        CLIENT_QUOTAS,
                    )
                });
            }
        }
        for (path, entity_type, keys) in [
            ("/config/clients", "client-id", CLIENT_QUOTAS),
            ("/config/ips", "ip", IP_QUOTAS),
        ] {
            for name in self.tree.children(path) {
                self.take(&format!("{path}/{name}"), |this, znode| {
                    this.quotas(&[(entity_type, &name)], settings::parse(znode)?, keys)
                });
            }
        }
    }

    /// `entity` has types, and the names of their znodes.
    fn quotas(
        &mut self,
        entity: &[(&str, &str)],
        values: BTreeMap<String, String>,
        keys: &[&str],
    ) -> Result<(), Flaw> {
        let part = |(entity_type, name): &(&str, &str)| {
            Ok(EntityData {
                entity_type: entity_type.to_string(),
                entity_name: (*name != DEFAULT).then(|| decode(name)).transpose()?,
                ..Default::default()
            })
        };
        let entity: Vec<EntityData> = entity.iter().map(part).collect::<Result<_, Flaw>>()?;
        for (key, value) in values {
            let value = value
                .trim()
                .parse()
                .ok()
                .filter(|it: &f64| it.is_finite() && keys.contains(&key.as_str()));
            self.write(ClientQuotaRecord {
                entity: entity.clone(),
                value: value.ok_or_else(|| format!("{key:.100} is not a quota with a number"))?,
                key,
                ..Default::default()
            })?;
        }
        Ok(())
    }

    pub(super) fn acls(&mut self) {
        for (root, pattern) in [
            ("/kafka-acl", PatternType::LITERAL),
            ("/kafka-acl-extended/prefixed", PatternType::PREFIXED),
        ] {
            for folder in self.tree.children(root) {
                for name in self.tree.children(&format!("{root}/{folder}")) {
                    self.take(&format!("{root}/{folder}/{name}"), |this, znode| {
                        this.acls_of((&folder, pattern, &name), znode)
                    });
                }
            }
        }
    }

    fn acls_of(
        &mut self,
        (folder, pattern, name): (&str, PatternType, &str),
        znode: &Znode,
    ) -> Result<(), Flaw> {
        if znode.data.is_empty() {
            return Ok(());
        }
        let Acls { version, acls } = json(znode)?;
        check_version(version, 1)?;
        for acl in acls {
            let mut record = AccessControlEntryRecord {
                resource_type: code(folder, |it| ResourceType(it).name())?,
                resource_name: name.to_owned(),
                pattern_type: pattern.0,
                principal: principal(acl.principal)?,
                host: acl.host,
                operation: code(&acl.operation, |it| Operation(it).name())?,
                permission_type: code(&acl.permission_type, |it| Permission(it).name())?,
                ..Default::default()
            };
            let AccessControlEntryRecord {
                principal,
                host,
                operation,
                permission_type,
                ..
            } = &record;
            record.id = self.derived_id(&format!(
                "{folder} {pattern} {name:?} {principal:?} {host:?} {operation} {permission_type}"
            ));
            self.write(record)?;
        }
        Ok(())
    }

    pub(super) fn tokens(&mut self) {
        for id in self.tree.children("/delegation_token/tokens") {
            self.take(&format!("/delegation_token/tokens/{id}"), |this, znode| {
                let token: Token = json(znode)?;
                check_version(token.version, 3)?;
                let user = |text: &String| principal(decode(text)?);
                this.write(DelegationTokenRecord {
                    owner: user(&token.owner)?,
                    requester: user(token.token_requester.as_ref().unwrap_or(&token.owner))?,
                    renewers: token.renewers.iter().map(user).collect::<Result<_, _>>()?,
                    issue_timestamp: token.issue_timestamp,
                    max_timestamp: token.max_timestamp,
                    expiration_timestamp: token.expiry_timestamp,
                    token_id: token.token_id,
                    ..Default::default()
                })
            });
        }
    }
}

/// Parses `salt=…,stored_key=…,server_key=…,iterations=…` (`ScramCredentialUtils`).
fn credential(
    name: String,
    mechanism: i8,
    key_bytes: usize,
    text: &str,
) -> Option<UserScramCredentialRecord> {
    let fields: BTreeMap<&str, &str> = text
        .split(',')
        .map(|it| it.split_once('='))
        .collect::<Option<_>>()?;
    let bytes = |field| BASE64_STANDARD.decode(fields.get(field)?).ok();
    let key = |field| bytes(field).filter(|it| it.len() == key_bytes);
    Some(UserScramCredentialRecord {
        name,
        mechanism,
        salt: bytes("salt")?.into(),
        stored_key: key("stored_key")?.into(),
        server_key: key("server_key")?.into(),
        iterations: fields
            .get("iterations")?
            .parse()
            .ok()
            .filter(|it| *it > 0)?,
        ..Default::default()
    })
}

/// Returns the code with a name such as `ClusterAction`. The codes below 2 are only for filters.
fn code(name: &str, name_of: fn(i8) -> &'static str) -> Result<i8, Flaw> {
    let mut known = (2..).take_while(|it| name_of(*it) != "UNKNOWN");
    let found = known.find(|it| name_of(*it).replace('_', "").eq_ignore_ascii_case(name));
    found.ok_or_else(|| format!("ACLs have no {name:.100}"))
}

fn principal(text: String) -> Result<String, Flaw> {
    match text.contains(':') {
        true => Ok(text),
        false => Err(format!(
            "the principal {text:.100} lacks a type such as User:"
        )),
    }
}

/// Reverses Kafka's `Sanitizer`.
fn decode(name: &str) -> Result<String, Flaw> {
    let name = name.replace('+', " ");
    let decoded = percent_decode_str(&name).decode_utf8();
    decoded
        .map(String::from)
        .map_err(|_| "a name is not encoded in UTF-8".to_owned())
}
