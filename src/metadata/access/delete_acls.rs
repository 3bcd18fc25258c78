//! DeleteAcls (31): deletes the access control entries that filters select (`AclControlManager.deleteAcls`).

use std::{collections::BTreeSet, sync::Arc};

use kraftd_protocol::{
    ErrorCode, Uuid, messages::delete_acls::*, records::RemoveAccessControlEntryRecord,
};
use kraftd_security::{Acl, AclFilter, Operation, PatternType, Permission, ResourceType};

use crate::{ApiError, Cx, MAX_RECORDS_PER_USER_OP, Outcome, State};

/// How many entries the filters of one request may examine, and how many they may select. An entry counts for each
/// filter.
const MAX_EXAMINED: usize = 2_000_000;
const MAX_SELECTED: usize = 100_000;

pub fn delete_acls(
    state: &State,
    _: &mut Cx,
    request: &DeleteAclsRequest,
) -> Result<Outcome<DeleteAclsResponse>, ApiError> {
    let mut deleted: BTreeSet<Uuid> = BTreeSet::new();
    let (mut filter_results, mut examined, mut selected) = (Vec::new(), 0, 0);
    for wanted in &request.filters {
        let filter = filter(wanted);
        if let Err(message) = check(&filter) {
            filter_results.push(DeleteAclsFilterResult {
                error_code: ErrorCode::INVALID_REQUEST,
                error_message: Some(message.to_owned()),
                ..Default::default()
            });
            continue;
        }
        let mut found = Vec::new();
        for (acl, id) in state.acls.candidates(&filter) {
            examined += 1;
            if filter.matches(acl) {
                selected += 1;
                deleted.insert(id);
                found.push(acl);
            }
            check_limits(examined, selected, deleted.len())?;
        }
        filter_results.push(DeleteAclsFilterResult {
            error_message: None,
            matching_acls: found.into_iter().map(matching_acl).collect(),
            ..Default::default()
        });
    }
    let remove = |id| RemoveAccessControlEntryRecord {
        id,
        ..Default::default()
    };
    let records = deleted.into_iter().map(|id| remove(id).into());
    let response = DeleteAclsResponse {
        filter_results,
        ..Default::default()
    };
    Ok(Outcome::atomic(records.collect(), response))
}

fn check_limits(examined: usize, selected: usize, deleted: usize) -> Result<(), ApiError> {
    if deleted > MAX_RECORDS_PER_USER_OP {
        let message = format!(
            "Cannot remove more than {MAX_RECORDS_PER_USER_OP} acls in a single delete operation."
        );
        return Err(ApiError::new(ErrorCode::INVALID_REQUEST, message));
    }
    if examined > MAX_EXAMINED || selected > MAX_SELECTED {
        let message = "The request has too many broad filters. Send fewer at once, or name a principal or a resource in each.";
        return Err(ApiError::new(ErrorCode::POLICY_VIOLATION, message));
    }
    Ok(())
}

fn filter(wanted: &DeleteAclsFilter) -> AclFilter {
    AclFilter {
        resource_type: ResourceType(wanted.resource_type_filter),
        pattern_type: PatternType(wanted.pattern_type_filter),
        resource_name: wanted.resource_name_filter.clone(),
        principal: wanted.principal_filter.clone(),
        host: wanted.host_filter.clone(),
        operation: Operation(wanted.operation),
        permission: Permission(wanted.permission_type),
    }
}

fn check(filter: &AclFilter) -> Result<(), &'static str> {
    if !filter.resource_type.is_known() || !filter.pattern_type.is_known() {
        return Err("Unknown patternFilter.");
    }
    match filter.operation.is_known() && filter.permission.is_known() {
        true => Ok(()),
        false => Err("Unknown entryFilter."),
    }
}

fn matching_acl(acl: &Arc<Acl>) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl {
        error_message: None,
        resource_type: acl.resource_type.0,
        resource_name: acl.resource_name.clone(),
        pattern_type: acl.pattern_type.0,
        principal: acl.principal.clone(),
        host: acl.host.clone(),
        operation: acl.operation.0,
        permission_type: acl.permission.0,
        ..Default::default()
    }
}
