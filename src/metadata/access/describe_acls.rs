//! DescribeAcls (29): returns the access control entries that a filter selects, by resource pattern
//! (`AclApis.handleDescribeAcls`).

use kraftd_protocol::messages::describe_acls::*;
use kraftd_security::{AclFilter, Operation, PatternType, Permission, ResourceType};

use crate::State;

/// Answers from the metadata of this node, which need not be the leader.
pub fn describe_acls(state: &State, request: &DescribeAclsRequest) -> DescribeAclsResponse {
    let filter = filter(request);
    let candidates = state.acls.candidates(&filter);
    let mut found = Vec::from_iter(candidates.filter(|(acl, _)| filter.matches(acl)));
    found.sort_unstable();
    // The entries of a pattern are adjacent.
    let of_one_pattern = found.chunk_by(|(one, _), (other, _)| {
        let pattern = |acl: &kraftd_security::Acl| (acl.resource_type, acl.pattern_type);
        pattern(one) == pattern(other) && one.resource_name == other.resource_name
    });
    let resources = of_one_pattern.map(|entries| {
        let (first, _) = &entries[0];
        let acls = entries.iter().map(|(acl, _)| AclDescription {
            principal: acl.principal.clone(),
            host: acl.host.clone(),
            operation: acl.operation.0,
            permission_type: acl.permission.0,
            ..Default::default()
        });
        DescribeAclsResource {
            resource_type: first.resource_type.0,
            resource_name: first.resource_name.clone(),
            pattern_type: first.pattern_type.0,
            acls: acls.collect(),
            ..Default::default()
        }
    });
    DescribeAclsResponse {
        resources: resources.collect(),
        ..Default::default()
    }
}

/// Returns whether a request examines more than this many entries.
pub fn examines_more_than(count: usize, state: &State, request: &DescribeAclsRequest) -> bool {
    let filter = filter(request);
    state.acls.candidates(&filter).nth(count).is_some()
}

fn filter(request: &DescribeAclsRequest) -> AclFilter {
    AclFilter {
        resource_type: ResourceType(request.resource_type_filter),
        pattern_type: PatternType(request.pattern_type_filter),
        resource_name: request.resource_name_filter.clone(),
        principal: request.principal_filter.clone(),
        host: request.host_filter.clone(),
        operation: Operation(request.operation),
        permission: Permission(request.permission_type),
    }
}
