//! Configurations: compares every error and every response with Kafka's recorded answers, and sequences of changes
//! with a simple model.

use std::{collections::BTreeMap, sync::Arc};

use kraftd::{
    metadata::{
        Options,
        configs::{
            self, ConfigResource, ResourceType, alter_configs, describe_configs::describe_configs,
            incremental_alter_configs,
        },
    },
    protocol::{
        ErrorCode, NodeId,
        messages::{
            alter_configs as legacy,
            describe_configs::{
                DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResult,
            },
            incremental_alter_configs::{
                AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
            },
        },
        records::{ClearElrRecord, MetadataRecord},
    },
};
use proptest::prelude::*;

use crate::{
    metadata::support::{Cluster, config, feature, is_separator, topic},
    metadata_world::World,
    script::Command,
};

const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;

fn request(
    resource_type: i8,
    name: &str,
    ops: &[(&str, i8, Option<&str>)],
) -> IncrementalAlterConfigsRequest {
    let configs = ops
        .iter()
        .map(|(name, config_operation, value)| AlterableConfig {
            name: (*name).to_owned(),
            config_operation: *config_operation,
            value: value.map(str::to_owned),
            ..Default::default()
        });
    IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type,
            resource_name: name.to_owned(),
            configs: configs.collect(),
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// Returns the records and the error for the only resource of a request.
fn alter(
    cluster: &mut Cluster,
    request: &IncrementalAlterConfigsRequest,
) -> (Vec<MetadataRecord>, ErrorCode, Option<String>) {
    let outcome = match cluster.call(1, |state, cx| incremental_alter_configs(state, cx, request)) {
        Ok(outcome) => outcome,
        Err(error) => return (Vec::new(), error.code, Some(error.message)),
    };
    assert!(outcome.atomic);
    let [response] = &outcome.response.responses[..] else {
        panic!("one response, not {:?}", outcome.response);
    };
    (
        outcome.records,
        response.error_code,
        response.error_message.clone(),
    )
}

fn static_options(configs: &[(&str, &str)]) -> Options {
    let configs = configs
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Options {
        static_configs: Arc::new(configs.collect()),
        ..Options::default()
    }
}

fn pairs(text: &str) -> BTreeMap<String, String> {
    let pairs = text.split(';').filter_map(|pair| pair.split_once('='));
    pairs
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

/// Returns the error code for a Java exception.
fn code_of(exception: &str) -> ErrorCode {
    match exception {
        "ConfigException" | "InvalidConfigurationException" => ErrorCode::INVALID_CONFIG,
        "InvalidRequestException" => ErrorCode::INVALID_REQUEST,
        "InvalidTopicException" => ErrorCode::INVALID_TOPIC_EXCEPTION,
        other => panic!("{other}"),
    }
}

/// Returns the error that kraftd reports for a line of the file.
fn judge(tiered: bool, resource_type: i8, name: &str, new: &str, old: &str) -> (ErrorCode, String) {
    let mut cluster = Cluster::at(30);
    if tiered {
        cluster.options = static_options(&[("remote.log.storage.system.enable", "true")]);
    }
    cluster.options.voter_ids.insert(NodeId(5));
    if resource_type == TOPIC && old.is_empty() {
        let (state, options) = (&cluster.state, &cluster.options);
        let result = configs::validate_topic_configs(state, options, name, &pairs(new));
        return result.map_or_else(
            |error| (error.code, error.message),
            |_| (ErrorCode::NONE, String::new()),
        );
    }
    if resource_type == TOPIC {
        cluster.replay([topic(name, 1)]);
    }
    for (key, value) in pairs(old) {
        cluster.replay([config(resource_type, name, &key, Some(&value))]);
    }
    let new = pairs(new);
    let ops: Vec<_> = new
        .iter()
        .map(|(name, value)| (name.as_str(), SET, Some(value.as_str())))
        .collect();
    let (_, code, message) = alter(&mut cluster, &request(resource_type, name, &ops));
    (code, message.unwrap_or_default())
}

#[test]
fn config_values_are_validated_as_by_kafka() {
    let mut checked = 0;
    for line in include_str!("data/config_rules.txt").lines() {
        if line.starts_with('#') {
            continue;
        }
        let (case, outcome) = line.split_once(" => ").expect(line);
        let (tiered, case) = match case.strip_prefix("tiered:") {
            Some(case) => (true, case),
            None => (false, case),
        };
        let mut parts = case.splitn(3, ':');
        let resource_type: i8 = parts.next().and_then(|text| text.parse().ok()).expect(line);
        let name = parts.next().expect(line);
        let (new, old) = parts
            .next()
            .map(|values| values.split_once('|').unwrap_or((values, "")))
            .expect(line);
        // The file has the answers of Kafka's validator alone. In a request, these types are refused earlier.
        if !ResourceType(resource_type).is_known() || resource_type == 8 {
            continue;
        }
        let expected = match outcome.split_once(": ") {
            None => (ErrorCode::NONE, String::new()),
            Some((exception, message)) if message.starts_with("Tiered Storage functionality") => {
                let key =
                    "The files of the controllers need remote.log.storage.system.enable=true, too.";
                (code_of(exception), format!("{message} {key}"))
            }
            Some((exception, message)) => (code_of(exception), message.to_owned()),
        };
        assert_eq!(
            judge(tiered, resource_type, name, new, old),
            expected,
            "{line}"
        );
        checked += 1;
    }
    assert!(checked > 100, "{checked} lines");
}

/// Returns the cluster that the first lines of describe_configs.txt describe.
fn described_cluster(lines: &str) -> Cluster {
    let (mut cluster, mut file) = (Cluster::at(30), BTreeMap::new());
    for (number, line) in (1..).zip(lines.lines()) {
        match line.split_once(' ').expect(line) {
            ("#", _) => {}
            ("node", values) => file.extend(pairs(values)),
            ("topic", name) => cluster.replay([topic(name, number)]),
            ("set", rest) => {
                let (kind, rest) = rest.split_once(' ').expect(line);
                let (name, values) = rest.split_once(' ').expect(line);
                for (key, value) in pairs(values) {
                    cluster.replay([config(kind.parse().expect(line), name, &key, Some(&value))]);
                }
            }
            _ => panic!("{line}"),
        }
    }
    cluster.options = Options {
        node_id: NodeId(file["node.id"].parse().expect("an id")),
        static_configs: Arc::new(file),
        ..Options::default()
    };
    cluster
}

#[test]
fn describe_configs_returns_the_same_as_kafka() {
    let mut blocks = include_str!("data/describe_configs.txt").split("## ");
    let cluster = described_cluster(blocks.next().expect("the first lines"));
    let mut entries = 0;
    for block in blocks {
        let (head, body) = block.split_once('\n').expect(block);
        let (asked, answer) = head.split_once(" -> ").expect(head);
        let (resource_type, name) = asked.split_once(' ').expect(head);
        let resource_type: i8 = resource_type.parse().expect(head);
        let request = DescribeConfigsRequest {
            resources: vec![DescribeConfigsResource {
                resource_type,
                resource_name: name.to_owned(),
                ..Default::default()
            }],
            include_synonyms: true,
            ..Default::default()
        };
        let response = describe_configs(&cluster.state, &cluster.options, &request);
        // An error of the whole request is that of its only resource.
        let result = match response {
            Ok(response) => response.results[0].clone(),
            Err(error) => DescribeConfigsResult {
                error_code: error.code,
                error_message: Some(error.message),
                ..Default::default()
            },
        };
        let message = result.error_message.clone().unwrap_or_default();
        let count = result.configs.len();
        assert_eq!(
            format!("{} {message} n={count}", result.error_code.0),
            answer,
            "{head}"
        );
        let mut shown: Vec<_> = result
            .configs
            .iter()
            .map(|config| {
                let null = |value: &Option<String>| value.clone().unwrap_or("null".to_owned());
                let synonyms = config.synonyms.iter();
                let synonyms: String = synonyms
                    .map(|synonym| {
                        format!(
                            "{}={}@{};",
                            synonym.name,
                            null(&synonym.value),
                            synonym.source
                        )
                    })
                    .collect();
                format!(
                    "  {} = {} src={} ro={} sens={} type={} [{synonyms}]",
                    config.name,
                    null(&config.value),
                    config.config_source,
                    config.read_only,
                    config.is_sensitive,
                    config.config_type,
                )
            })
            .collect();
        let mut expected: Vec<_> = body.lines().map(str::to_owned).collect();
        shown.sort();
        expected.sort();
        for (ours, theirs) in shown.iter().zip(&expected) {
            assert_eq!(ours, theirs, "{head}");
        }
        entries += shown.len();
    }
    assert!(entries > 300, "{entries} entries");
}

#[test]
fn describe_configs_filters_keys_and_documents_them() {
    let cluster = Cluster::at(30);
    let request = DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            resource_type: 16,
            resource_name: "m".to_owned(),
            configuration_keys: Some(vec!["metrics".to_owned()]),
            ..Default::default()
        }],
        include_documentation: true,
        ..Default::default()
    };
    let response = describe_configs(&cluster.state, &cluster.options, &request);
    let response = response.expect("a known type");
    let [metrics] = &response.results[0].configs[..] else {
        panic!("one entry, not {response:?}");
    };
    assert!(metrics.documentation.is_some());
    assert!(metrics.synonyms.is_empty());
}

#[test]
fn list_values_can_be_appended_and_subtracted() {
    let mut cluster = Cluster::at(30);
    let mut edit = |op, value| {
        let request = request(BROKER, "", &[("log.cleanup.policy", op, Some(value))]);
        let (records, code, message) = alter(&mut cluster, &request);
        assert_eq!(code, ErrorCode::NONE, "{message:?}");
        let [MetadataRecord::Config(record)] = &records[..] else {
            panic!("one record, not {records:?}");
        };
        record.value.clone().expect("a value")
    };
    assert_eq!(
        edit(APPEND, "compact"),
        "delete,compact",
        "starts from the default"
    );
    assert_eq!(edit(APPEND, "compact,delete"), "delete,compact");
    assert_eq!(edit(SUBTRACT, "delete,nothing"), "compact");
    assert_eq!(edit(SUBTRACT, "compact"), "");
    let (_, code, message) = alter(
        &mut cluster,
        &request(BROKER, "", &[("num.io.threads", APPEND, Some("1"))]),
    );
    assert_eq!(code, ErrorCode::INVALID_CONFIG);
    let text = "Can't APPEND to key num.io.threads because its type is not LIST.";
    assert_eq!(message.as_deref(), Some(text));
}

#[test]
fn unknown_and_duplicate_config_resources_are_rejected() {
    let mut cluster = Cluster::at(30);
    let cases = [
        (
            BROKER,
            "9",
            ErrorCode::BROKER_ID_NOT_REGISTERED,
            "No node with id 9 found.",
        ),
        (
            TOPIC,
            "absent",
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            "The topic 'absent' does not exist.",
        ),
        (
            77,
            "x",
            ErrorCode::UNSUPPORTED_VERSION,
            "Unknown resource type 77.",
        ),
    ];
    for (resource_type, name, expected, text) in cases {
        let request = request(resource_type, name, &[("retention.ms", SET, Some("1"))]);
        let (records, code, message) = alter(&mut cluster, &request);
        assert_eq!((code, message.as_deref()), (expected, Some(text)));
        assert!(records.is_empty());
    }
    let mut twice = request(BROKER, "", &[("num.io.threads", SET, Some("1"))]);
    twice.resources.extend(twice.resources.clone());
    let (records, code, message) = alter(&mut cluster, &twice);
    assert_eq!(
        (code, message.as_deref()),
        (ErrorCode::INVALID_REQUEST, Some("Duplicate resource."))
    );
    assert!(records.is_empty());
}

#[test]
fn validate_only_writes_nothing() {
    let mut cluster = Cluster::at(30);
    let mut request = request(BROKER, "", &[("num.io.threads", SET, Some("1"))]);
    request.validate_only = true;
    let (records, code, message) = alter(&mut cluster, &request);
    assert_eq!((records.len(), code, message), (0, ErrorCode::NONE, None));
}

#[test]
fn a_change_of_too_many_configs_is_rejected_as_a_whole() {
    let mut cluster = Cluster::at(30);
    let names: Vec<String> = (0..10_001).map(|number| format!("x{number}")).collect();
    let ops: Vec<_> = names
        .iter()
        .map(|name| (name.as_str(), SET, Some("1")))
        .collect();
    let (records, code, message) = alter(&mut cluster, &request(BROKER, "", &ops));
    assert_eq!(code, ErrorCode::POLICY_VIOLATION);
    assert_eq!(
        message.as_deref(),
        Some("Unable to perform excessively large batch operation.")
    );
    assert!(records.is_empty());
    let (records, code, _) = alter(&mut cluster, &request(BROKER, "", &ops[1..]));
    assert_eq!((records.len(), code), (10_000, ErrorCode::NONE));
}

#[test]
fn config_values_over_32_767_bytes_are_rejected() {
    let mut cluster = Cluster::at(30);
    for (length, expected) in [
        (32_767, ErrorCode::NONE),
        (32_768, ErrorCode::INVALID_CONFIG),
    ] {
        let value = "x".repeat(length);
        let (_, code, _) = alter(
            &mut cluster,
            &request(BROKER, "", &[("a", SET, Some(&value))]),
        );
        assert_eq!(code, expected, "{length}");
    }
}

#[test]
fn min_insync_replicas_is_restricted_while_elr_is_enabled() {
    let mut cluster = Cluster::at(30);
    cluster.replay([
        feature("eligible.leader.replicas.version", 1),
        config(BROKER, "", "min.insync.replicas", Some("2")),
    ]);
    cluster.options.voter_ids.insert(NodeId(0));
    let (_, code, message) = alter(
        &mut cluster,
        &request(BROKER, "0", &[("min.insync.replicas", SET, Some("1"))]),
    );
    let text = "Broker-level min.insync.replicas cannot be altered while ELR is enabled.";
    assert_eq!(
        (code, message.as_deref()),
        (ErrorCode::INVALID_CONFIG, Some(text))
    );
    let (_, code, message) = alter(
        &mut cluster,
        &request(BROKER, "", &[("min.insync.replicas", DELETE, None)]),
    );
    let text = "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.";
    assert_eq!(
        (code, message.as_deref()),
        (ErrorCode::INVALID_CONFIG, Some(text))
    );
    let (records, code, _) = alter(
        &mut cluster,
        &request(BROKER, "", &[("min.insync.replicas", SET, Some("3"))]),
    );
    assert_eq!(code, ErrorCode::NONE);
    let set = config(BROKER, "", "min.insync.replicas", Some("3"));
    assert_eq!(records[..2], [set, ClearElrRecord::default().into()]);
    assert!(is_separator(&records[2..]));
    assert_eq!(
        cluster
            .state
            .replication_of(&cluster.options, "t")
            .min_insync_replicas,
        3
    );
}

#[test]
fn a_controller_can_only_remove_cordoned_log_dirs() {
    let key = "cordoned.log.dirs";
    let mut cluster = Cluster::at(29);
    let (_, code, message) = alter(
        &mut cluster,
        &request(BROKER, "0", &[(key, SET, Some("/a"))]),
    );
    assert_eq!(code, ErrorCode::INVALID_CONFIG);
    assert!(message.is_some_and(|text| text.ends_with("requires metadata.version >= 4.3-IV0")));
    let mut cluster = Cluster::at(30);
    cluster.replay([config(BROKER, "0", key, Some("/a, /b"))]);
    for (value, expected) in [
        ("/a,/c", ErrorCode::INVALID_CONFIG),
        ("/b", ErrorCode::NONE),
        ("/a", ErrorCode::INVALID_CONFIG),
        ("", ErrorCode::NONE),
    ] {
        let (_, code, _) = alter(
            &mut cluster,
            &request(BROKER, "0", &[(key, SET, Some(value))]),
        );
        assert_eq!(code, expected, "{value}");
    }
}

#[test]
fn a_topic_config_inherits_broker_and_static_values() {
    let mut cluster = Cluster::at(30);
    let shown = |cluster: &Cluster, own: &[(&str, &str)]| {
        let own = own
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        let all = cluster
            .state
            .effective_topic_configs(&cluster.options, &own.collect());
        let found = all
            .into_iter()
            .find(|config| config.name == "retention.ms")
            .expect("the key");
        (found.value.expect("a value"), found.source as i8)
    };
    assert_eq!(shown(&cluster, &[]), ("604800000".to_owned(), 5));
    cluster.options = static_options(&[("log.retention.hours", "2")]);
    assert_eq!(shown(&cluster, &[]), ("7200000".to_owned(), 4));
    cluster.replay([config(BROKER, "", "log.retention.ms", Some("3"))]);
    assert_eq!(shown(&cluster, &[]), ("3".to_owned(), 3));
    cluster.replay([config(BROKER, "0", "log.retention.ms", Some("2"))]);
    assert_eq!(shown(&cluster, &[]), ("2".to_owned(), 2));
    assert_eq!(
        shown(&cluster, &[("retention.ms", "1")]),
        ("1".to_owned(), 1)
    );
}

#[test]
fn the_legacy_alter_configs_replaces_all_values() {
    let mut cluster = Cluster::at(30);
    cluster.replay([
        config(BROKER, "", "a", Some("1")),
        config(BROKER, "", "b", Some("2")),
    ]);
    let request = legacy::AlterConfigsRequest {
        resources: vec![legacy::AlterConfigsResource {
            resource_type: BROKER,
            configs: vec![legacy::AlterableConfig {
                name: "b".to_owned(),
                value: Some("3".to_owned()),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let outcome = cluster.call(2, |state, cx| alter_configs(state, cx, &request));
    let outcome = outcome.expect("no refusal");
    assert_eq!(
        outcome.records,
        [
            config(BROKER, "", "b", Some("3")),
            config(BROKER, "", "a", None)
        ]
    );
}

proptest! {
    /// After any sequence of changes, the values equal those of a map that was changed in the same way.
    #[test]
    fn any_sequence_of_config_changes_matches_a_map(ops in prop::collection::vec(
        (0..3_usize, prop::sample::select(vec![SET, DELETE]), "[a-c]{0,2}"),
        0..40,
    )) {
        let mut cluster = Cluster::at(30);
        let mut model = BTreeMap::new();
        let keys = ["x", "y", "z"];
        for (key, op, value) in &ops {
            let request = request(BROKER, "", &[(keys[*key], *op, Some(value))]);
            let (_, code, _) = alter(&mut cluster, &request);
            prop_assert_eq!(code, ErrorCode::NONE);
            match *op {
                SET => model.insert(keys[*key].to_owned(), value.clone()),
                _ => model.remove(keys[*key]),
            };
        }
        let values = cluster.state.configs.of(&ConfigResource::all_brokers());
        let values: BTreeMap<_, _> = values.into_iter().collect();
        prop_assert_eq!(values, model);
    }
}

#[test]
fn obsolete_config_keys_do_not_block_other_changes() {
    let mut cluster = Cluster::at(30);
    let stale = "message.format.version";
    cluster.replay([topic("t", 1), config(TOPIC, "t", stale, Some("2.8"))]);
    let (_, code, message) = alter(
        &mut cluster,
        &request(TOPIC, "t", &[("retention.ms", SET, Some("1"))]),
    );
    assert_eq!(code, ErrorCode::NONE, "{message:?}");
    let (_, code, message) = alter(
        &mut cluster,
        &request(TOPIC, "t", &[(stale, SET, Some("3"))]),
    );
    assert_eq!(code, ErrorCode::INVALID_CONFIG);
    assert_eq!(
        message.as_deref(),
        Some("Unknown topic config name: message.format.version")
    );
    let (records, code, _) = alter(&mut cluster, &request(TOPIC, "t", &[(stale, DELETE, None)]));
    assert_eq!(
        (records, code),
        (vec![config(TOPIC, "t", stale, None)], ErrorCode::NONE)
    );
}

#[test]
fn unchanged_config_values_are_written_only_for_brokers() {
    let mut cluster = Cluster::at(30);
    cluster.replay([
        topic("t", 1),
        config(TOPIC, "t", "retention.ms", Some("1")),
        config(BROKER, "", "num.io.threads", Some("1")),
    ]);
    let (records, ..) = alter(
        &mut cluster,
        &request(TOPIC, "t", &[("retention.ms", SET, Some("1"))]),
    );
    assert!(records.is_empty());
    let (records, ..) = alter(
        &mut cluster,
        &request(BROKER, "", &[("num.io.threads", SET, Some("1"))]),
    );
    assert_eq!(records.len(), 1);
}

/// A request that is too large may also change `min.insync.replicas`. No leader has to read that, since it is not in
/// the log.
#[test]
fn leaders_do_not_wait_for_a_refused_minimum() {
    let mut world = World::default();
    let mut play = |line: &str| world.play(&mut Command::parse(line)).expect("a command");
    play("start 1 2");
    play("create-topic t replicas=1,2 min.insync.replicas=2");
    play("heartbeat 1");
    let long = "x".repeat(32_000);
    let others: Vec<String> = (0..300).map(|at| format!("plugin.{at}={long}")).collect();
    let refused = play(&format!(
        "alter-config broker/ min.insync.replicas=2 {}",
        others.join(" ")
    ));
    assert!(refused.contains("POLICY_VIOLATION"), "{refused:.200}");
    let accepted = play("alter-partition t-0 isr=1");
    assert!(accepted.starts_with("leader=1"), "{accepted}");
}

#[test]
fn values_are_described_as_a_node_applies_them() {
    let described = |resource_type, name: &str, key: &str, value| {
        let mut cluster = Cluster::at(30);
        cluster.replay([topic("t", 1), config(resource_type, name, key, Some(value))]);
        let request = DescribeConfigsRequest {
            resources: vec![DescribeConfigsResource {
                resource_type,
                resource_name: name.to_owned(),
                configuration_keys: Some(vec![key.to_owned()]),
                ..Default::default()
            }],
            ..Default::default()
        };
        let response = describe_configs(&cluster.state, &Options::default(), &request);
        response.expect("a response").results[0]
            .configs
            .pop()?
            .value
    };
    let policy = described(TOPIC, "t", "cleanup.policy", "delete,delete");
    assert_eq!(policy.as_deref(), Some("delete"));
    let rate = |value| described(BROKER, "", "leader.replication.throttled.rate", value);
    assert_eq!((rate("-1"), rate("0").as_deref()), (None, Some("0")));
}
