//! Changes of ACLs, quotas and credentials.

use kraftd_base::words::{escaped, listed};
use kraftd_protocol::records::*;
use kraftd_security::{Acl, PatternType, Permission, ResourceType, scram::Mechanism};

use super::{Kind, Setting, What, difference};
use crate::{
    State,
    access::{acls, quotas},
};

pub(super) fn acl_added(record: &AccessControlEntryRecord) -> What {
    acl(&acls::entry(record.clone()), "added")
}

pub(super) fn acl_removed(state: &State, record: &RemoveAccessControlEntryRecord) -> Option<What> {
    Some(acl(state.acls.get(record.id)?, "removed"))
}

fn acl(acl: &Acl, event: &str) -> What {
    let is_prefix = acl.pattern_type == PatternType::PREFIXED;
    let text = format!(
        "an ACL was {event}: {} {} on {} {}{} for {} from {}",
        match acl.permission {
            Permission::ALLOW => "allow",
            Permission(_) => "deny",
        },
        acl.operation,
        acl.resource_type.name().to_lowercase(),
        if is_prefix { "prefix " } else { "" },
        escaped(&acl.resource_name),
        escaped(&acl.principal),
        match acl.host.as_str() {
            "*" => "any host".to_owned(),
            host => format!("host {}", escaped(host)),
        },
    );
    let is_of_topic = acl.resource_type == ResourceType::TOPIC && !is_prefix;
    What {
        topic: is_of_topic.then(|| acl.resource_name.clone()),
        ..What::new(Kind::Acl, text)
    }
}

pub(super) fn quota(state: &State, record: &ClientQuotaRecord) -> Option<What> {
    let entity = quotas::entity_of(record);
    let old = state.quotas.get(&entity, &record.key);
    let setting = Setting {
        key: record.key.clone(),
        old: old.map(|value| value.to_string()),
        new: (!record.remove).then(|| record.value.to_string()),
    };
    let difference = difference(setting.old.clone(), setting.new.clone())?;
    let parts = entity.iter().map(|(kind, name)| match name {
        Some(name) => format!("{} {}", escaped(kind), escaped(name)),
        None => format!("the default {}", escaped(kind)),
    });
    let key = escaped(&record.key);
    let text = format!("quota {key} of {} {difference}", listed(parts));
    Some(What {
        setting: Some(setting),
        ..What::new(Kind::Quota, text)
    })
}

pub(super) fn password_set(state: &State, record: &UserScramCredentialRecord) -> Option<What> {
    let event = match state.scram.get(record.mechanism, &record.name) {
        Some(old) if old == record => return None,
        Some(_) => "changed",
        None => "set",
    };
    Some(password(record.mechanism, &record.name, event))
}

pub(super) fn password_removed(record: &RemoveUserScramCredentialRecord) -> What {
    password(record.mechanism, &record.name, "removed")
}

fn password(mechanism: i8, user: &str, event: &str) -> What {
    let mechanism = Mechanism::of_id(mechanism).map_or("SCRAM", Mechanism::name);
    let user = escaped(user);
    let text = format!("the {mechanism} password of user {user} was {event}");
    What::new(Kind::Credential, text)
}

pub(super) fn token_set(state: &State, record: &DelegationTokenRecord) -> Option<What> {
    let event = match state.tokens.get(&record.token_id) {
        Some(old) if old == record => return None,
        Some(_) => "got a new expiry time",
        None => "was created",
    };
    Some(token(record, event))
}

pub(super) fn token_removed(state: &State, record: &RemoveDelegationTokenRecord) -> Option<What> {
    Some(token(state.tokens.get(&record.token_id)?, "was removed"))
}

/// Leaves out the id, from which the password of the token is derived.
fn token(token: &DelegationTokenRecord, event: &str) -> What {
    let text = format!("a delegation token of {} {event}", escaped(&token.owner));
    What::new(Kind::Credential, text)
}
