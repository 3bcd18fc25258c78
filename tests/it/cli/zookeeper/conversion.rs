//! What the conversion refuses, and what it adds to Kafka's records. `tests/java/zookeeper` compares the others.

use kraftd::{
    controller::SnapshotBatches,
    metadata::configs::{ConfigResource, ResourceType},
    protocol::NodeId,
    security::Secret,
    zookeeper::{Kind, Options, convert},
};
use proptest::{prelude::*, sample::Index};
use testing::zookeeper::{settings, small_cluster, state};

use super::{import_with, tree};

const ORDERS: &str = "/brokers/topics/orders";
const STATE: &str = "/brokers/topics/orders/partitions/0/state";
const SETTINGS: &str = "/config/topics/orders";

#[test]
fn partitions_keep_their_epochs_and_wait_for_their_brokers() {
    let import = import_with(&[], &Options::default());
    let state = &import.content.state;
    assert_eq!(import.findings.text(""), "");
    let partition = state
        .topics
        .all_partitions()
        .find(|it| it.leader_epoch.0 == 7)
        .expect("old-0");
    assert_eq!(
        (partition.isr, partition.partition_epoch, partition.leader),
        (&[NodeId(1), NodeId(3)][..], 11, None)
    );
    assert!(state.brokers.count() == 3 && state.brokers.iter().all(|(_, it)| it.fenced));
    assert_eq!(state.producer_ids.next(), 5000);
}

#[test]
fn a_topic_without_an_id_gets_the_same_one_until_it_is_created_again() {
    let id = |zxid, created_zxid| {
        let mut tree = tree(small_cluster(), zxid);
        tree.znodes
            .get_mut("/brokers/topics/old")
            .expect("the topic")
            .created_zxid = created_zxid;
        convert(tree, &Options::default())
            .content
            .state
            .topics
            .id("old")
            .expect("an id")
    };
    assert_eq!(id(900, 5), id(1000, 5));
    assert_ne!(id(1000, 5), id(1000, 950));
}

#[test]
fn each_obstacle_is_found_once() {
    let topic = |rest: &str| format!(r#"{{"version":3,"partitions":{rest}}}"#);
    let acl = |principal: &str, operation: &str| {
        format!(
            r#"{{"version":1,"acls":[{{"principal":"{principal}","permissionType":"Allow","operation":"{operation}","host":"*"}}]}}"#
        )
    };
    let cases = [
        (
            Kind::Migration,
            "/migration",
            r#"{"version":0,"kraft_controller_id":-1}"#.to_owned(),
        ),
        (Kind::Moves, "/admin/reassign_partitions", "{}".to_owned()),
        (
            Kind::Moves,
            ORDERS,
            topic(r#"{"0":[1,2],"1":[2,3]},"removing_replicas":{"1":[2]}"#),
        ),
        (
            Kind::Deletions,
            "/admin/delete_topics/orders",
            String::new(),
        ),
        (
            Kind::NoState,
            ORDERS,
            topic(r#"{"0":[1,2],"1":[2,3],"2":[1]}"#),
        ),
        (Kind::Broken, ORDERS, String::new()),
        (Kind::Broken, ORDERS, topic(r#"{"0":[1,2],"2":[2,3]}"#)),
        (Kind::Broken, ORDERS, topic(r#"{"0":[1,1],"1":[2,3]}"#)),
        (Kind::Broken, ORDERS, topic(r#"{"0":[1,-2],"1":[2,3]}"#)),
        (
            Kind::Broken,
            ORDERS,
            topic(r#"{"0":[1,2],"1":[2,3]},"observers":{"0":[2]}"#),
        ),
        (
            Kind::Broken,
            ORDERS,
            topic(r#"{"0":[1,2],"1":[2,3]}"#).replace(":3,", ":4,"),
        ),
        (
            Kind::Broken,
            "/brokers/topics/twin",
            small_cluster()[ORDERS].clone(),
        ),
        (
            Kind::Broken,
            "/brokers/topics/__cluster_metadata",
            topic(r#"{"0":[1]}"#),
        ),
        (Kind::Broken, STATE, state(1, "3")),
        (Kind::Broken, STATE, state(1, "1,1")),
        (Kind::Broken, STATE, state(-1, "1")),
        (
            Kind::Broken,
            SETTINGS,
            settings(&format!(r#""x":"{}""#, "y".repeat(32_768))),
        ),
        (Kind::Broken, "/config/brokers/one", settings("")),
        (
            Kind::Broken,
            "/config/users/a",
            settings(
                r#""SCRAM-SHA-256":"salt=YQ==,stored_key=YQ==,server_key=YQ==,iterations=4096""#,
            ),
        ),
        (
            Kind::Broken,
            "/config/clients/a",
            settings(r#""producer_byte_rate":"NaN""#),
        ),
        (
            Kind::Broken,
            "/config/clients/%FF",
            settings(r#""producer_byte_rate":"1""#),
        ),
        (Kind::Broken, "/kafka-acl/Topic/a", acl("alice", "Read")),
        (Kind::Broken, "/kafka-acl/Topic/a", acl("User:a", "Any")),
        (Kind::Broken, "/kafka-acl/Queue/a", acl("User:a", "Read")),
        (
            Kind::Broken,
            "/latest_producer_id_block",
            small_cluster()["/latest_producer_id_block"].replace("4999", "-7"),
        ),
        (Kind::Unknown, "/kafka-acl/Topic/a/b", acl("User:a", "Read")),
        (
            Kind::Unknown,
            "/kafka-acl-extended/suffixed/Topic/a",
            acl("User:a", "Read"),
        ),
        (
            Kind::Unknown,
            "/brokers/topics/orders/partitions/2/state",
            state(1, "1"),
        ),
        (
            Kind::Passwords,
            "/config/brokers/1",
            settings(r#""listener.name.a.ssl.key.password":"plain""#),
        ),
        (
            Kind::DynamicListeners,
            "/config/brokers/1",
            settings(r#""advertised.listeners":"A://b:1""#),
        ),
        (
            Kind::RefusedByKafka4,
            SETTINGS,
            settings(r#""segment.bytes":"1000""#),
        ),
        (
            Kind::RefusedByKafka4,
            "/config/brokers/<default>",
            settings(r#""log.segment.bytes":"1000""#),
        ),
    ];
    for (kind, path, data) in cases {
        let findings = import_with(&[(path, &data)], &Options::default()).findings;
        assert!(
            findings.has(kind) && findings.obstacles() == 1,
            "{path} {data:.200}{}",
            findings.text("")
        );
    }
}

#[test]
fn znodes_of_other_applications_are_no_obstacle() {
    for (path, data) in [
        ("/config/shop/server.port", "8081"),
        ("/migration", "v7"),
        ("/migration", r#"{"schema":12}"#),
        ("/migration", ""),
    ] {
        let findings = import_with(&[(path, data)], &Options::default()).findings;
        assert_eq!(
            (findings.obstacles(), findings.has(Kind::OtherApplications)),
            (0, !data.is_empty())
        );
    }
}

#[test]
fn what_kafka_4_drops_is_a_warning_and_moves() {
    let options = Options {
        keeps_kafka_3: true,
        ..Default::default()
    };
    let cases = [
        (Kind::OnlyKafka3, "segment.bytes", "1000"),
        (Kind::IgnoredSettings, "message.format.version", "0.10.2"),
        (
            Kind::UncleanElections,
            "unclean.leader.election.enable",
            "TRUE",
        ),
    ];
    for (kind, key, value) in cases {
        let import = import_with(
            &[(SETTINGS, &settings(&format!(r#""{key}":"{value}""#)))],
            &options,
        );
        assert!(
            import.findings.has(kind) && import.findings.obstacles() == 0,
            "{key}"
        );
        assert_eq!(
            import.content.state.configs.of_topic("orders")(key),
            Some(value)
        );
    }
}

#[test]
fn findings_show_no_secret_and_no_control_character() {
    let changes = [
        ("/config/users/a", r#"{"version":1,"config":"hunter2"}"#),
        ("/config/users/b", &settings(r#""SCRAM-SHA-512":"hunter2""#)),
        (
            "/config/brokers/1",
            &settings(r#""listener.name.a.ssl.key.password":"hunter2""#),
        ),
        (ORDERS, r#"{"\u001b[2J":1}"#),
        (SETTINGS, &settings(r#""\u001b[2J":"1""#)),
    ];
    let text = import_with(&changes, &Options::default()).findings.text("");
    assert!(
        text.contains("/config/users/b") && !text.contains("hunter2") && !text.contains('\x1b'),
        "{text}"
    );
}

/// Kafka 3.9 has encrypted `päss` with the secret `sécret` (Passwords.java).
#[test]
fn passwords_are_decrypted_with_any_of_the_secrets() {
    const KEY: &str = "listener.name.a.plain.sasl.jaas.config";
    for encrypted in include_str!("passwords.txt").lines() {
        let znode = settings(&format!(r#""{KEY}":"{encrypted}""#));
        let import = |secrets: &[&str]| {
            let secrets = secrets.iter().copied().map(Secret::new).collect();
            import_with(
                &[("/config/brokers/1", &znode)],
                &Options {
                    secrets,
                    ..Default::default()
                },
            )
        };
        let broker = ConfigResource::new(ResourceType::BROKER, "1");
        assert_eq!(
            import(&["other", "sécret"])
                .content
                .state
                .configs
                .get(&broker, KEY),
            Some("päss")
        );
        assert!(import(&["other"]).findings.has(Kind::Passwords));
    }
}

proptest! {
    #[test]
    fn a_changed_znode_is_an_obstacle_or_gives_a_snapshot(which: Index, at: Index, cut in 0..4_usize, text in "[-0-9,:\"{}\\[\\]a]{0,3}|9{10}") {
        let mut znodes = small_cluster();
        let data = znodes.values_mut().nth(which.index(small_cluster().len())).expect("a znode");
        let at = at.index(data.len() + 1);
        data.replace_range(at..data.len().min(at + cut), &text);
        let import = convert(tree(znodes, 900), &Options::default());
        if import.findings.obstacles() == 0 {
            prop_assert_eq!(import.content.state.topics.counts().partitions, 3);
            prop_assert!(SnapshotBatches::new(import.content, Default::default()).count() > 2);
        }
    }
}
