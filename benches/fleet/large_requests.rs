//! The most expensive request of each administrative API, for a given number of items.

use std::ops::Range;

use kraftd::{
    controller::limits::{MAX_CHEAP_ITEMS, MAX_ITEMS},
    keys::config_defs::TOPIC_KEYS,
    metadata::MAX_RECORDS_PER_USER_OP as MAX_RECORDS,
    protocol::{
        api::Request,
        messages::{
            delete_acls::{DeleteAclsFilter, DeleteAclsRequest},
            describe_acls::DescribeAclsRequest,
        },
    },
};
use testing::requests::*;

use crate::fleet::{SETTINGS, create_acls, topic_name};

/// Joins the lists of many requests into one request.
macro_rules! joined {
    ($Api:ident.$list:ident, $names:expr, $one:expr) => {{
        let mut bodies = $names.iter().map(|name| match $one(name.as_str()) {
            Request::$Api(body) => body,
            other => unreachable!("{other:?}"),
        });
        let mut first = bodies.next().expect("a request");
        first.$list.extend(bodies.flat_map(|it| it.$list));
        Request::from(first)
    }};
}

/// Returns each request with its description. It names these topics, or as many of them as its limit allows.
pub fn all(topics: Range<usize>) -> Vec<(&'static str, Request)> {
    let set = |name: &str, key, value| alter((TOPIC, name), &[(key, SET, Some(value))], false);
    let unset = TOPIC_KEYS
        .iter()
        .filter(|key| SETTINGS.iter().all(|(name, _)| *name != key.name));
    let unset = Vec::from_iter(unset.take(32).map(|key| (key.name, DELETE, None)));
    let names = Vec::from_iter(topics.clone().map(topic_name));
    let first = |most: usize| &names[..most.min(names.len())];
    let acls =
        |first: usize, most| Vec::from_iter((first + topics.start..).take(names.len().min(most)));
    let minimum = (2 + topics.start % 2).to_string();
    let partitions = Vec::from_iter(names.iter().map(|name| (name.as_str(), &[0, 1, 2][..])));
    let of_topics = |count| {
        delete_states(&Vec::from_iter(
            names
                .iter()
                .take(count)
                .map(|it| (Some(it.as_str()), Default::default())),
        ))
    };
    let mut all = vec![
        (
            "CreateTopics, new",
            joined!(CreateTopics.topics, first(MAX_RECORDS / 2), |it| create(
                vec![topic(&format!("new-{it}"), 1, 3)],
                false
            )),
        ),
        (
            "CreateTopics, refused",
            joined!(CreateTopics.topics, names, |it| create(
                vec![topic(it, 1, 3)],
                false
            )),
        ),
        (
            "CreatePartitions",
            joined!(CreatePartitions.topics, first(MAX_RECORDS), |it| grow(
                it, 4, None, false
            )),
        ),
        ("DescribeConfigs", describe_topics(first(MAX_ITEMS))),
        (
            "IncrementalAlterConfigs, all keys",
            joined!(IncrementalAlterConfigs.resources, first(MAX_ITEMS), |it| {
                alter((TOPIC, it), &unset, false)
            }),
        ),
        (
            "IncrementalAlterConfigs, minimums",
            joined!(
                IncrementalAlterConfigs.resources,
                first(MAX_RECORDS / 2),
                |it| set(it, "min.insync.replicas", "1")
            ),
        ),
        (
            "IncrementalAlterConfigs, default minimum",
            alter(
                (BROKER, ""),
                &[("min.insync.replicas", SET, Some(&minimum))],
                false,
            ),
        ),
        (
            "AlterConfigs",
            joined!(AlterConfigs.resources, first(MAX_ITEMS), |it| replace(
                (TOPIC, it),
                &[]
            )),
        ),
        ("ElectLeaders, all", elect(0, None)),
        (
            "ElectLeaders, by name",
            elect(0, Some(&partitions[..first(MAX_CHEAP_ITEMS / 3).len()])),
        ),
        (
            "AlterPartitionReassignments",
            joined!(AlterPartitionReassignments.topics, first(MAX_ITEMS), |it| {
                reassign(it, 0, Some(&[100, 101, 102]), true)
            }),
        ),
        (
            "ListPartitionReassignments",
            list_reassignments(Some(&partitions)),
        ),
        (
            "AlterClientQuotas",
            joined!(AlterClientQuotas.entries, first(MAX_ITEMS), |it| quota(
                &[("user", Some(it))],
                &[("producer_byte_rate", Some(1e6))],
                false
            )),
        ),
        (
            "AlterUserScramCredentials",
            joined!(
                AlterUserScramCredentials.upsertions,
                first(MAX_ITEMS),
                |it| { upsert_scram(it, 1, 4096) }
            ),
        ),
        (
            "CreateAcls, existing",
            create_acls(&acls(0, MAX_CHEAP_ITEMS)),
        ),
        ("CreateAcls, new", create_acls(&acls(1 << 30, MAX_RECORDS))),
        ("DescribeAcls, all", describe_acls(None)),
        ("DescribeAcls, by user", describe_acls(Some("User:user-1"))),
        ("DeleteAcls, all", delete_acls(1, |_, _| ())),
        (
            "DeleteAcls, by host",
            delete_acls(names.len().div_ceil(100), |filter, _| {
                filter.host_filter = Some("192.0.2.1".to_owned())
            }),
        ),
        (
            "DeleteAcls, by user",
            delete_acls(first(MAX_RECORDS).len(), |filter, it| {
                filter.principal_filter = Some(format!("User:user-{}", topics.start + it))
            }),
        ),
    ];
    if names.len() >= MAX_ITEMS {
        let wide = create(vec![topic("wide", 400, 500)], false);
        all.push(("CreateTopics, 500 replicas", wide));
        all.push(("DeleteTopics, too many", of_topics(MAX_ITEMS)));
    }
    all.push(("DeleteTopics", of_topics(MAX_RECORDS)));
    all
}

fn describe_acls(principal: Option<&str>) -> Request {
    let request = DescribeAclsRequest {
        resource_type_filter: ANY,
        pattern_type_filter: ANY,
        operation: ANY,
        permission_type: ANY,
        resource_name_filter: None,
        principal_filter: principal.map(str::to_owned),
        host_filter: None,
        ..Default::default()
    };
    request.into()
}

fn delete_acls(count: usize, narrow: impl Fn(&mut DeleteAclsFilter, usize)) -> Request {
    let mut filters = vec![any_acl(); count];
    filters
        .iter_mut()
        .enumerate()
        .for_each(|(number, filter)| narrow(filter, number));
    DeleteAclsRequest {
        filters,
        ..Default::default()
    }
    .into()
}
