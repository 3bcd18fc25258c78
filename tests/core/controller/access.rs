//! Access control: ACLs, quotas, SCRAM credentials and delegation tokens. `tests/java/differential` compares all of
//! this with a Java controller.

use std::{sync::Arc, time::Instant};

use kraftd::{
    metadata::{
        State,
        access::{
            Rules, alter_quotas::alter_client_quotas, create_acls::create_acls,
            delete_acls::delete_acls,
        },
    },
    protocol::{
        ErrorCode, NodeId, Offset, Uuid,
        api::{ApiKey, Request, Response},
        messages::{
            alter_client_quotas::{
                AlterClientQuotasRequest, OpData, RequestEntityData, RequestEntryData,
            },
            create_acls::{AclCreation, CreateAclsRequest, CreateAclsResponse},
            create_delegation_token::{
                CreatableRenewers, CreateDelegationTokenRequest, CreateDelegationTokenResponse,
            },
            create_topics::CreateTopicsResponse,
            delete_acls::{DeleteAclsFilter, DeleteAclsRequest, DeleteAclsResponse},
            envelope::EnvelopeRequest,
            expire_delegation_token::{
                ExpireDelegationTokenRequest, ExpireDelegationTokenResponse,
            },
            renew_delegation_token::{RenewDelegationTokenRequest, RenewDelegationTokenResponse},
        },
        records::{AccessControlEntryRecord, ClientQuotaRecord, EntityData, MetadataRecord},
    },
    security::{
        Authorizer, Operation, PatternType, Permission, Principal, ResourceType, Sender,
        TokenOptions,
    },
};
use testing::requests::describe_topics;

use crate::{
    broker::{Broker, topic},
    controller::envelope::{ask, envelope, inner},
    metadata::support::Cluster,
    quorum::Quorum,
};

/// An entry as text: permission, principal, host, operation, resource type, name. A name that ends with `..` is a
/// prefix.
fn entry(text: &str) -> AclCreation {
    let words: Vec<&str> = text.split(' ').collect();
    let [permission, principal, host, operation, resource_type, name] = words[..] else {
        panic!("an entry has six words: {text}");
    };
    let code = |known: &dyn Fn(i8) -> &'static str, name: &str| {
        let mut codes = 1..20;
        let code = codes.find(|code| known(*code) == name);
        code.unwrap_or_else(|| panic!("{name} is unknown"))
    };
    let prefix = name.strip_suffix("..");
    AclCreation {
        resource_type: code(&|code| ResourceType(code).name(), resource_type),
        resource_name: prefix.unwrap_or(name).to_owned(),
        resource_pattern_type: match prefix {
            Some(_) => PatternType::PREFIXED.0,
            None => PatternType::LITERAL.0,
        },
        principal: principal.to_owned(),
        host: host.to_owned(),
        operation: code(&|code| Operation(code).name(), operation),
        permission_type: code(&|code| Permission(code).name(), permission),
        ..Default::default()
    }
}

fn creation(entries: &[&str]) -> CreateAclsRequest {
    CreateAclsRequest {
        creations: entries.iter().map(|text| entry(text)).collect(),
        ..Default::default()
    }
}

fn rules(state: &State, allows_without_acl: bool) -> Rules {
    let mut rules = Rules::new(Some(Arc::new(Authorizer {
        super_users: [Principal::user("root")].into(),
        allows_without_acl,
    })));
    rules.load(&state.acls);
    rules
}

fn sender(user: &str, host: &str) -> Sender {
    Sender {
        principal: Some(Principal::user(user)),
        ..Sender::anonymous(host.parse().expect("an address"))
    }
}

#[test]
fn acls_are_evaluated_as_by_kafkas_standard_authorizer() {
    let mut cluster = Cluster::at(30);
    let entries = [
        "ALLOW User:alice * READ TOPIC orders",
        "DENY User:alice 10.0.0.9 READ TOPIC orders",
        "ALLOW User:alice * ALTER_CONFIGS TOPIC orders",
        "ALLOW User:bob 10.0.0.1 ALL TOPIC or..",
        "DENY User:bob * WRITE TOPIC orders",
        "DENY User:* * DELETE TOPIC *",
        "ALLOW User:* * DESCRIBE GROUP g..",
        "DENY User:carol * READ GROUP group",
    ];
    cluster
        .call(3, |state, cx| create_acls(state, cx, &creation(&entries)))
        .expect("created");
    let rules = rules(&cluster.state, false);
    let open = self::rules(&cluster.state, true);
    let (orders, group) = (
        (ResourceType::TOPIC, "orders"),
        (ResourceType::GROUP, "group"),
    );
    let other = (ResourceType::TRANSACTIONAL_ID, "other");
    let cases = [
        ("alice", "10.0.0.1", Operation::READ, orders, true),
        // An entry that denies counts more.
        ("alice", "10.0.0.9", Operation::READ, orders, false),
        // The right to read implies the right to describe, even where reading is denied.
        ("alice", "10.0.0.9", Operation::DESCRIBE, orders, true),
        (
            "alice",
            "10.0.0.1",
            Operation::DESCRIBE_CONFIGS,
            orders,
            true,
        ),
        ("alice", "10.0.0.1", Operation::WRITE, orders, false),
        ("bob", "10.0.0.1", Operation::READ, orders, true),
        ("bob", "10.0.0.2", Operation::READ, orders, false),
        ("bob", "10.0.0.1", Operation::WRITE, orders, false),
        ("bob", "10.0.0.1", Operation::DELETE, orders, false),
        ("carol", "::1", Operation::DESCRIBE, group, true),
        ("carol", "::1", Operation::READ, group, false),
        ("root", "::1", Operation::DELETE, orders, true),
        ("alice", "::1", Operation::WRITE, other, false),
    ];
    for (user, host, operation, (resource_type, name), expected) in cases {
        let sender = sender(user, host);
        let allows = |rules: &Rules| {
            let access = rules.access(ApiKey::CREATE_TOPICS, &sender);
            access.allows(operation, resource_type, name)
        };
        assert_eq!(allows(&rules), expected, "{user} {host} {operation} {name}");
        let without_acl = resource_type == ResourceType::TRANSACTIONAL_ID;
        assert_eq!(
            allows(&open),
            expected || without_acl,
            "{user} {operation} {name}"
        );
    }
}

/// Returns the rules of a cluster with this many ACLs: a third each for many topics, for many prefixes, and for many
/// users of one topic.
fn many_acls(count: usize) -> Rules {
    let mut state = State::default();
    for number in 0..count {
        let (resource_name, pattern_type, principal) = match number % 3 {
            0 => (format!("topic-{number}"), PatternType::LITERAL, 7),
            1 => (format!("prefix-{number}-"), PatternType::PREFIXED, 7),
            _ => ("shared".to_owned(), PatternType::LITERAL, number),
        };
        let record = AccessControlEntryRecord {
            id: Uuid((number as u128 + 1).to_be_bytes()),
            resource_type: ResourceType::TOPIC.0,
            resource_name,
            pattern_type: pattern_type.0,
            principal: format!("User:{principal}"),
            host: "*".to_owned(),
            operation: Operation::READ.0,
            permission_type: Permission::ALLOW.0,
            ..Default::default()
        };
        let replayed = state.replay(Offset(0), &MetadataRecord::from(record));
        replayed.expect("an entry");
    }
    rules(&state, false)
}

/// An examination of all entries would take a thousand times as long.
#[test]
fn authorization_is_as_fast_with_100_000_acls_as_with_100() {
    let (few, many) = (many_acls(100), many_acls(100_000));
    for (user, topic) in [("7", "topic-30"), ("7", "prefix-31-a"), ("32", "shared")] {
        let sender = sender(user, "10.0.0.1");
        let shortest = |rules: &Rules| {
            let decide = |_| {
                let begun = Instant::now();
                let access = rules.access(ApiKey::FETCH, &sender);
                assert!(access.allows(Operation::READ, ResourceType::TOPIC, topic));
                begun.elapsed()
            };
            (0..1_000).map(decide).min().expect("a thousand")
        };
        let (few, many) = (shortest(&few), shortest(&many));
        assert!(
            many < few * 20,
            "{topic}: {many:?}, and {few:?} with 100 ACLs"
        );
    }
}

/// Java's controllers accept the name of a host and both spellings of an IPv6 address.
#[test]
fn quotas_of_addresses_that_java_has_accepted_are_known() {
    const KEY: &str = "connection_creation_rate";
    let quota = |name: &str| ClientQuotaRecord {
        entity: vec![EntityData {
            entity_type: "ip".to_owned(),
            entity_name: Some(name.to_owned()),
            ..Default::default()
        }],
        key: KEY.to_owned(),
        value: 5.0,
        ..Default::default()
    };
    let mut state = State::default();
    for name in ["gateway.example.com", "2001:db8:0:0:0:0:0:5"] {
        let record = quota(name).into();
        state.replay(Offset(1), &record).expect("a quota");
    }
    let address = "2001:db8::5".parse().expect("an address");
    assert_eq!(state.quotas.connection_rate(address), Some(5.0));

    let removal = AlterClientQuotasRequest {
        entries: vec![RequestEntryData {
            entity: vec![RequestEntityData {
                entity_type: "ip".to_owned(),
                entity_name: Some("gateway.example.com".to_owned()),
                ..Default::default()
            }],
            ops: vec![OpData {
                key: KEY.to_owned(),
                remove: true,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let mut cluster = Cluster::at(30);
    cluster.state = state;
    let response = cluster.call(1, |state, cx| alter_client_quotas(state, cx, &removal));
    let entry = response.expect("a response").response.entries.remove(0);
    assert!(entry.error_code.is_ok(), "{entry:?}");
}

#[test]
fn invalid_quota_and_acl_requests_are_rejected() {
    let mut cluster = Cluster::at(30);
    let quota = AlterClientQuotasRequest {
        entries: vec![RequestEntryData {
            entity: vec![RequestEntityData {
                entity_type: "ip".to_owned(),
                entity_name: Some("localhost".to_owned()),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    };
    let refused = cluster.call(1, |state, cx| alter_client_quotas(state, cx, &quota));
    let refused = refused.expect("a response").response.entries.remove(0);
    assert_eq!(refused.error_code, ErrorCode::INVALID_REQUEST);

    let mut unknown = creation(&["ALLOW User:alice * READ TOPIC orders"]);
    unknown.creations[0].operation = 0;
    let refused = cluster.call(3, |state, cx| create_acls(state, cx, &unknown));
    let refused = refused.expect("a response").response.results.remove(0);
    assert_eq!(refused.error_code, ErrorCode::INVALID_REQUEST);
}

/// Returns what a broker sends for a client.
fn from(user: &str, request: &Request, version: i16) -> EnvelopeRequest {
    let length = |text: &str| text.len() as u8 + 1;
    let mut principal = vec![0, 0, length("User")];
    principal.extend(b"User");
    principal.push(length(user));
    principal.extend(user.as_bytes());
    principal.extend([0, 0]);
    EnvelopeRequest {
        request_principal: Some(principal.into()),
        ..envelope(request, version)
    }
}

/// Brokers connect as User:ANONYMOUS, and forward requests of users.
pub(super) fn quorum_with_authorizer(size: i32) -> Quorum {
    Quorum::with(size, |settings| {
        settings.metadata.authorizer = Some(Arc::new(Authorizer {
            super_users: [Principal::anonymous()].into(),
            allows_without_acl: false,
        }));
        settings.metadata.tokens = Some(TokenOptions {
            secret_key: "secret".to_owned(),
            max_lifetime_ms: 10_000,
            expiry_time_ms: 4_000,
        });
        settings.periodic.token_expiry_check_interval_ms = 1_000;
    })
}

#[test]
fn clients_may_do_only_what_acls_allow() {
    let mut quorum = quorum_with_authorizer(3);
    Broker::start(1, &mut quorum);
    let active = quorum.active();
    let create = |quorum: &mut Quorum, name: &str| {
        let request = from("alice", &topic(name, 1, 1).into(), 7);
        let response = ask(quorum, active, request);
        let mut created: CreateTopicsResponse = inner(response, ApiKey::CREATE_TOPICS, 7);
        created.topics.remove(0)
    };
    let refused = create(&mut quorum, "orders");
    assert_eq!(refused.error_code, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    let acls = creation(&["ALLOW User:alice * CREATE TOPIC ord.."]);
    let request = from("alice", &acls.clone().into(), 3);
    let response: CreateAclsResponse =
        inner(ask(&mut quorum, active, request), ApiKey::CREATE_ACLS, 3);
    let code = response.results[0].error_code;
    assert_eq!(code, ErrorCode::CLUSTER_AUTHORIZATION_FAILED);

    let created = quorum.call(3, acls);
    assert!(format!("{created:?}").contains("NONE(0)"), "{created:?}");
    let created = create(&mut quorum, "orders");
    assert_eq!(created.error_code, ErrorCode::NONE);
    let hidden = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
    assert_eq!(created.topic_config_error_code, hidden);
    assert_eq!(create(&mut quorum, "other").error_code, hidden);

    let filter = DeleteAclsFilter {
        resource_type_filter: ResourceType::TOPIC.0,
        resource_name_filter: Some("orders".to_owned()),
        pattern_type_filter: PatternType::MATCH.0,
        principal_filter: None,
        host_filter: None,
        operation: Operation::ANY.0,
        permission_type: Permission::ANY.0,
        ..Default::default()
    };
    let delete = DeleteAclsRequest {
        filters: vec![filter],
        ..Default::default()
    };
    let Response::DeleteAcls(DeleteAclsResponse { filter_results, .. }) = quorum.call(3, delete)
    else {
        panic!("another API");
    };
    assert_eq!(filter_results[0].matching_acls.len(), 1);
    assert_eq!(create(&mut quorum, "orders-2").error_code, hidden);
}

/// A large read works on a copy of the state, and needs a copy of the rules, too.
#[test]
fn a_large_read_shows_only_what_acls_allow() {
    let mut quorum = Quorum::with(1, |settings| {
        settings.metadata.authorizer = Some(Arc::new(Authorizer {
            super_users: Default::default(),
            allows_without_acl: true,
        }));
    });
    let active = quorum.active();
    quorum.run_until("the ACLs are read", |it| {
        it.node(active).has_caught_up().then_some(())
    });
    quorum.call(3, creation(&["DENY User:* * DESCRIBE_CONFIGS TOPIC t7.."]));
    let names = Vec::from_iter((0..100).map(|it| format!("t{it}")));
    let Response::DescribeConfigs(response) = quorum.call(4, describe_topics(&names)) else {
        panic!("another API");
    };
    let codes = response.results.iter().map(|it| it.error_code);
    let hidden = codes.filter(|it| *it == ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    assert_eq!((response.results.len(), hidden.count()), (100, 11));
}

#[test]
fn a_client_can_change_only_as_many_partitions_as_its_quota_allows() {
    let mut quorum = Quorum::of(1);
    let broker = Broker::start(1, &mut quorum);
    let active = quorum.active();
    let quota = RequestEntryData {
        entity: vec![RequestEntityData {
            entity_type: "user".to_owned(),
            entity_name: Some("alice".to_owned()),
            ..Default::default()
        }],
        ops: vec![OpData {
            key: "controller_mutation_rate".to_owned(),
            value: 1.0,
            ..Default::default()
        }],
        ..Default::default()
    };
    quorum.call(
        1,
        AlterClientQuotasRequest {
            entries: vec![quota],
            ..Default::default()
        },
    );
    let create = |quorum: &mut Quorum, user: &str, name: &str, version: i16| {
        let request = from(user, &topic(name, 12, 1).into(), version);
        let response = ask(quorum, active, request);
        let response: CreateTopicsResponse = inner(response, ApiKey::CREATE_TOPICS, version);
        (response.topics[0].error_code, response.throttle_time_ms)
    };
    let (done, refused) = (ErrorCode::NONE, ErrorCode::THROTTLING_QUOTA_EXCEEDED);
    // A client that has been idle may do at once what is allowed in eleven seconds. One more partition takes a second.
    assert_eq!(create(&mut quorum, "alice", "a", 7), (done, 0));
    let (error, pause_ms) = create(&mut quorum, "alice", "b", 7);
    assert!(
        error == refused && (1..=1_000).contains(&pause_ms),
        "{error:?}, {pause_ms}"
    );
    assert_eq!(create(&mut quorum, "bob", "b", 7), (done, 0));
    // Clients with old versions do not know the error.
    let (error, pause_ms) = create(&mut quorum, "alice", "c", 5);
    assert!(error == done && pause_ms > 11_000, "{error:?}, {pause_ms}");
    quorum.run_for(14_000);
    broker.unfence(&mut quorum);
    assert_eq!(create(&mut quorum, "alice", "d", 7), (done, 0));
}

#[test]
fn a_quota_class_replaces_the_mutation_quota() {
    for has_quotas in [true, false] {
        let mut quorum = Quorum::with(1, |it| it.metadata.has_client_quotas = has_quotas);
        Broker::start(1, &mut quorum);
        let active = quorum.active();
        let limit = [("controller_mutation_rate", Some(1.0))];
        let token = quorum.send(
            active,
            1,
            testing::requests::quota(&[("user", None)], &limit, false),
        );
        quorum.answer(token);
        let response = ask(
            &mut quorum,
            active,
            from("alice", &topic("a", 20, 1).into(), 5),
        );
        let response: CreateTopicsResponse = inner(response, ApiKey::CREATE_TOPICS, 5);
        assert_eq!(response.throttle_time_ms > 0, has_quotas);
    }
}

/// Its disk stalls, so it replays its own log, but not what the leader has committed since.
#[test]
fn a_restarted_controller_applies_no_acl_until_it_has_caught_up() {
    let mut quorum = quorum_with_authorizer(3);
    let active = quorum.active();
    let standby = quorum
        .ids()
        .into_iter()
        .find(|id| *id != active)
        .expect("a standby");
    quorum.call(3, creation(&["ALLOW User:alice * CREATE TOPIC ord.."]));
    quorum.run_for(1_000);
    let old_end = quorum.node(standby).stable_end();
    quorum.kill(standby);
    quorum.call(3, creation(&["DENY User:alice * CREATE TOPIC ord.."]));
    quorum.start(standby);
    quorum.node_mut(standby).disk_stalls = true;
    quorum.run_for(1_000);
    assert_eq!(quorum.node(standby).stable_end(), old_end);
    assert!(!quorum.node(standby).rules().is_loaded());
    quorum.node_mut(standby).disk_stalls = false;
    quorum.run_for(1_000);
    assert!(quorum.node(standby).rules().is_loaded());
}

/// Without this right, the controllers refuse each other's votes.
#[test]
fn controllers_that_reject_each_others_votes_elect_no_leader() {
    let mut quorum = quorum_with_authorizer(3);
    quorum.active();
    for node in quorum.ids() {
        quorum.kill(node);
    }
    quorum.settings.metadata.authorizer = Some(Arc::default());
    let ids = quorum.ids();
    ids.iter().for_each(|id| quorum.start(*id));
    quorum.run_for(20_000);
    assert!(ids.iter().all(|id| !quorum.node(*id).is_active()));
}

fn create_token(quorum: &mut Quorum, node: NodeId, user: &str) -> CreateDelegationTokenResponse {
    let request = CreateDelegationTokenRequest {
        renewers: vec![CreatableRenewers {
            principal_type: "User".to_owned(),
            principal_name: "renewer".to_owned(),
            ..Default::default()
        }],
        max_lifetime_ms: -1,
        ..Default::default()
    };
    let request = from(user, &request.into(), 3);
    inner(
        ask(quorum, node, request),
        ApiKey::CREATE_DELEGATION_TOKEN,
        3,
    )
}

#[test]
fn delegation_tokens_expire_unless_they_are_renewed() {
    let mut quorum = quorum_with_authorizer(1);
    let active = quorum.active();
    // Until the first metadata is committed, only super users are served.
    quorum.run_for(100);
    let (kept, lost) = (
        create_token(&mut quorum, active, "alice"),
        create_token(&mut quorum, active, "bob"),
    );
    assert_eq!(
        (kept.error_code, lost.error_code),
        (ErrorCode::NONE, ErrorCode::NONE)
    );
    assert_eq!(kept.hmac.len(), 64);
    let renew = |quorum: &mut Quorum, user: &str, token: &CreateDelegationTokenResponse| {
        let request = RenewDelegationTokenRequest {
            hmac: token.hmac.clone(),
            renew_period_ms: -1,
            ..Default::default()
        };
        let response = ask(quorum, active, from(user, &request.into(), 2));
        let key = ApiKey::RENEW_DELEGATION_TOKEN;
        let renewed: RenewDelegationTokenResponse = inner(response, key, 2);
        (
            renewed.error_code,
            renewed.expiry_timestamp_ms - token.issue_timestamp_ms,
        )
    };
    quorum.run_for(3_000);
    let mismatch = ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH;
    assert_eq!(renew(&mut quorum, "bob", &kept).0, mismatch);
    let (code, lifetime_ms) = renew(&mut quorum, "renewer", &kept);
    assert!(
        code.is_ok() && (7_000..8_000).contains(&lifetime_ms),
        "{code} {lifetime_ms}"
    );
    quorum.run_for(3_000);
    let not_found = ErrorCode::DELEGATION_TOKEN_NOT_FOUND;
    assert_eq!(renew(&mut quorum, "bob", &lost).0, not_found);
    assert_eq!(
        renew(&mut quorum, "alice", &kept),
        (ErrorCode::NONE, 10_000)
    );
    let request = ExpireDelegationTokenRequest {
        hmac: kept.hmac.clone(),
        expiry_time_period_ms: -1,
        ..Default::default()
    };
    let response = ask(&mut quorum, active, from("alice", &request.into(), 2));
    let key = ApiKey::EXPIRE_DELEGATION_TOKEN;
    let expired: ExpireDelegationTokenResponse = inner(response, key, 2);
    assert_eq!(expired.error_code, ErrorCode::NONE);
    assert_eq!(renew(&mut quorum, "alice", &kept).0, not_found);
}

#[test]
fn an_acl_filter_with_zero_gets_an_error() {
    let request = DeleteAclsRequest {
        filters: vec![DeleteAclsFilter::default()],
        ..Default::default()
    };
    let outcome = Cluster::at(30).call(3, |state, cx| delete_acls(state, cx, &request));
    let results = outcome.expect("a response").response.filter_results;
    assert_eq!(results[0].error_code, ErrorCode::INVALID_REQUEST);
}
