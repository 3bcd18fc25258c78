//! The most expensive request of each administrative API.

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
    ($Api:ident.$list:ident, $count:expr, $one:expr) => {{
        let mut bodies = (0..$count)
            .map(topic_name)
            .map(|name| match $one(name.as_str()) {
                Request::$Api(body) => body,
                other => unreachable!("{other:?}"),
            });
        let mut first = bodies.next().expect("a request");
        first.$list.extend(bodies.flat_map(|it| it.$list));
        Request::from(first)
    }};
}

/// Returns each request with its description.
pub fn all(topics: usize) -> Vec<(&'static str, Request)> {
    let set = |name: &str, key, value| alter((TOPIC, name), &[(key, SET, Some(value))], false);
    let unset = TOPIC_KEYS
        .iter()
        .filter(|key| SETTINGS.iter().all(|(name, _)| *name != key.name));
    let unset = Vec::from_iter(unset.take(32).map(|key| (key.name, DELETE, None)));
    let names = Vec::from_iter((0..topics).map(topic_name));
    let partitions = Vec::from_iter(names.iter().map(|name| (name.as_str(), &[0, 1, 2][..])));
    let of_topics = |count| {
        delete_states(&Vec::from_iter(
            names
                .iter()
                .take(count)
                .map(|it| (Some(it.as_str()), Default::default())),
        ))
    };
    vec![
        (
            "CreateTopics, new",
            joined!(CreateTopics.topics, MAX_RECORDS / 2, |it| create(
                vec![topic(&format!("new-{it}"), 1, 3)],
                false
            )),
        ),
        (
            "CreateTopics, refused",
            joined!(CreateTopics.topics, topics, |it| create(
                vec![topic(it, 1, 3)],
                false
            )),
        ),
        (
            "CreateTopics, 500 replicas",
            create(vec![topic("wide", 400, 500)], false),
        ),
        (
            "CreatePartitions",
            joined!(CreatePartitions.topics, MAX_RECORDS, |it| grow(
                it, 4, None, false
            )),
        ),
        (
            "DescribeConfigs",
            joined!(DescribeConfigs.resources, MAX_ITEMS, |it| describe(
                (TOPIC, it),
                None,
                true,
                true
            )),
        ),
        (
            "IncrementalAlterConfigs, all keys",
            joined!(IncrementalAlterConfigs.resources, MAX_ITEMS, |it| alter(
                (TOPIC, it),
                &unset,
                false
            )),
        ),
        (
            "IncrementalAlterConfigs, minimums",
            joined!(
                IncrementalAlterConfigs.resources,
                MAX_RECORDS / 2,
                |it| set(it, "min.insync.replicas", "1")
            ),
        ),
        (
            "IncrementalAlterConfigs, default minimum",
            alter(
                (BROKER, ""),
                &[("min.insync.replicas", SET, Some("2"))],
                false,
            ),
        ),
        (
            "AlterConfigs",
            joined!(AlterConfigs.resources, MAX_ITEMS, |it| replace(
                (TOPIC, it),
                &[]
            )),
        ),
        ("ElectLeaders, all", elect(0, None)),
        (
            "ElectLeaders, by name",
            elect(0, Some(&partitions[..MAX_CHEAP_ITEMS / 3])),
        ),
        (
            "AlterPartitionReassignments",
            joined!(
                AlterPartitionReassignments.topics,
                MAX_ITEMS,
                |it| reassign(it, 0, Some(&[100, 101, 102]), true)
            ),
        ),
        (
            "ListPartitionReassignments",
            list_reassignments(Some(&partitions)),
        ),
        (
            "AlterClientQuotas",
            joined!(AlterClientQuotas.entries, MAX_ITEMS, |it| quota(
                &[("user", Some(it))],
                &[("producer_byte_rate", Some(1e6))],
                false
            )),
        ),
        (
            "AlterUserScramCredentials",
            joined!(AlterUserScramCredentials.upsertions, MAX_ITEMS, |it| {
                upsert_scram(it, 1, 4096)
            }),
        ),
        (
            "CreateAcls, existing",
            create_acls(&Vec::from_iter(0..MAX_CHEAP_ITEMS)),
        ),
        ("DescribeAcls", describe_all_acls()),
        (
            "DeleteAcls, by host",
            delete_acls(MAX_ITEMS, |filter, _| {
                filter.host_filter = Some("192.0.2.1".to_owned())
            }),
        ),
        (
            "DeleteAcls, by user",
            delete_acls(MAX_RECORDS, |filter, it| {
                filter.principal_filter = Some(format!("User:user-{it}"))
            }),
        ),
        ("DeleteTopics, too many", of_topics(MAX_ITEMS)),
        ("DeleteTopics", of_topics(MAX_RECORDS)),
    ]
}

fn describe_all_acls() -> Request {
    let request = DescribeAclsRequest {
        resource_type_filter: ANY,
        pattern_type_filter: ANY,
        operation: ANY,
        permission_type: ANY,
        resource_name_filter: None,
        principal_filter: None,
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
