//! CreateAcls (30): adds access control entries (`AclApis.handleCreateAcls`, `AclControlManager.createAcls`).

use std::collections::BTreeSet;

use kraftd_protocol::{
    ErrorCode, Uuid, features::MetadataVersion, messages::create_acls::*, records::MetadataRecord,
};
use kraftd_security::{
    Acl, Operation, PatternType, Permission, ResourceType, Subnet, acl::CLUSTER_NAME,
};

use super::acls::record;
use crate::{ApiError, Cx, MAX_RECORDS_PER_USER_OP, Outcome, State};

/// An entry that exists already counts as created.
pub fn create_acls(
    state: &State,
    cx: &mut Cx,
    request: &CreateAclsRequest,
) -> Result<Outcome<CreateAclsResponse>, ApiError> {
    let (mut records, mut results) = (Vec::<MetadataRecord>::new(), Vec::new());
    let mut created = BTreeSet::new();
    for creation in &request.creations {
        let acl = acl(creation);
        let checked = check(&acl)
            .map_err(|message| ApiError::new(ErrorCode::INVALID_REQUEST, message))
            .and_then(|()| check_host(state, &acl.host));
        if checked.is_ok() && !state.acls.contains(&acl) && created.insert(acl.clone()) {
            records.push(record(new_id(state, cx), &acl).into());
        }
        if records.len() > MAX_RECORDS_PER_USER_OP {
            return Err(ApiError::excessive());
        }
        results.push(match checked {
            Ok(()) => AclCreationResult::default(),
            Err(error) => AclCreationResult {
                error_code: error.code,
                error_message: Some(error.message),
                ..Default::default()
            },
        });
    }
    let response = CreateAclsResponse {
        results,
        ..Default::default()
    };
    Ok(Outcome::atomic(records, response))
}

fn acl(creation: &AclCreation) -> Acl {
    Acl {
        resource_type: ResourceType(creation.resource_type),
        pattern_type: PatternType(creation.resource_pattern_type),
        resource_name: creation.resource_name.clone(),
        principal: creation.principal.clone(),
        host: creation.host.clone(),
        operation: Operation(creation.operation),
        permission: Permission(creation.permission_type),
    }
}

fn new_id(state: &State, cx: &mut Cx) -> Uuid {
    loop {
        let id = cx.random_uuid();
        if !state.acls.has_id(id) {
            return id;
        }
    }
}

/// Returns Kafka's message if an entry is invalid.
fn check(acl: &Acl) -> Result<(), String> {
    let Acl {
        resource_type,
        pattern_type,
        operation,
        permission,
        principal,
        ..
    } = acl;
    match () {
        () if *resource_type == ResourceType::CLUSTER && acl.resource_name != CLUSTER_NAME => Err(
            format!("The only valid name for the CLUSTER resource is {CLUSTER_NAME}"),
        ),
        () if acl.resource_name.is_empty() => Err("Invalid empty resource name".to_owned()),
        () if !resource_type.is_known() || *resource_type == ResourceType::ANY => {
            Err(format!("Invalid resourceType {resource_type}"))
        }
        () if ![PatternType::LITERAL, PatternType::PREFIXED].contains(pattern_type) => {
            Err(format!("Invalid patternType {pattern_type}"))
        }
        () if !operation.is_known() || *operation == Operation::ANY => {
            Err(format!("Invalid operation {operation}"))
        }
        () if ![Permission::ALLOW, Permission::DENY].contains(permission) => {
            Err(format!("Invalid permissionType {permission}"))
        }
        () if !principal.contains(':') => Err(format!(
            "Could not parse principal from `{principal}` (no colon is present separating the principal type from \
             the principal name)"
        )),
        () => Ok(()),
    }
}

/// Checks the host of an entry: an address, a subnet, or all hosts (`AclControlManager.validateHostPattern`).
fn check_host(state: &State, host: &str) -> Result<(), ApiError> {
    let invalid = |message: String| Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
    if host.is_empty() {
        return invalid("Host pattern cannot be null or empty".to_owned());
    }
    if !host.contains('/') {
        return Ok(());
    }
    let version = state.metadata_version();
    if !version.is_some_and(|version| version.is_subnet_acl_supported()) {
        let message = format!(
            "CIDR-based ACL host patterns require metadata version {} or higher.",
            MetadataVersion::V4_4_IV1
        );
        return Err(ApiError::new(ErrorCode::UNSUPPORTED_VERSION, message));
    }
    match Subnet::parse(host) {
        Ok(_) => Ok(()),
        Err(reason) => invalid(format!("Invalid CIDR notation '{host}': {reason}")),
    }
}
