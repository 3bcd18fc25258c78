//! Requests that would keep the controller from the quorum are refused before the work begins.

use kraftd::{
    controller::limits::{self, MAX_CHEAP_ITEMS, MAX_ITEMS},
    protocol::{
        BrokerEpoch, ErrorCode, Uuid,
        api::{Request, Response},
        messages::{
            create_acls::CreateAclsRequest,
            delete_acls::{DeleteAclsFilter, DeleteAclsRequest},
            update_raft_voter::{Listener, UpdateRaftVoterRequest},
        },
        wire::{Reader, Writer},
    },
};
use testing::requests::*;

use super::access::quorum_with_authorizer;
use crate::quorum::Quorum;

fn decodes(version: i16, request: Request) -> bool {
    let mut writer = Writer::default();
    request.encode(&mut writer, version).expect("encodes");
    limits::decode(
        request.api_key(),
        version,
        &mut Reader::new(&writer.into_bytes()),
    )
    .is_ok()
}

#[test]
fn the_elements_of_all_lists_count_together() {
    let elections = |each| elect(0, Some(&[("a", &vec![0; each]), ("b", &vec![0; each])]));
    assert!(decodes(2, elections(1_000_000)));
    assert!(!decodes(2, elections(1_100_000)));
}

#[test]
fn each_election_may_be_in_another_topic() {
    assert!(decodes(
        2,
        elect(0, Some(&vec![("t", &[0][..]); MAX_CHEAP_ITEMS]))
    ));
}

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn mirror_maker_may_send_all_settings_of_all_topics() {
    let Request::IncrementalAlterConfigs(mut request) =
        alter((TOPIC, "t"), &[("", DELETE, None); 35], false)
    else {
        unreachable!()
    };
    request.resources = vec![request.resources[0].clone(); MAX_ITEMS];
    assert!(decodes(1, request.clone().into()));
    let response = Quorum::of(1).call(1, request);
    let is_examined = |message: Option<&str>| message == Some("Duplicate resource.");
    assert!(
        matches!(response, Response::IncrementalAlterConfigs(it) if is_examined(it.responses[0].error_message.as_deref()))
    );
}

/// The network thread compares these directories with the registered ones. They are in a tagged field.
#[test]
fn a_heartbeat_has_few_elements() {
    let with_offline = |count| {
        let mut request = heartbeat((1, BrokerEpoch(1)), 0, false, false);
        request.offline_log_dirs = vec![Uuid::ONE; count];
        request.into()
    };
    assert!(decodes(1, with_offline(4_096)) && !decodes(1, with_offline(4_097)));
}

#[test]
fn items_count_even_if_they_change_nothing() {
    let mut quorum = Quorum::of(1);
    let codes = [MAX_ITEMS, MAX_ITEMS + 1].map(|count| {
        match quorum.call(
            1,
            alter(
                (BROKER, ""),
                &vec![("log.retention.ms", SET, Some("1")); count],
                true,
            ),
        ) {
            Response::IncrementalAlterConfigs(it) => it.responses[0].error_code,
            other => panic!("{other:?}"),
        }
    });
    assert_eq!(codes, [ErrorCode::NONE, ErrorCode::POLICY_VIOLATION]);
}

#[test]
fn repeated_filters_do_not_multiply_the_response() {
    let mut quorum = quorum_with_authorizer(1);
    let creations = (0..1_000)
        .map(|it| right_to_read(&it.to_string(), "t"))
        .collect();
    quorum.call(
        3,
        CreateAclsRequest {
            creations,
            ..Default::default()
        },
    );
    let codes = [101, 2].map(|count| {
        let request = DeleteAclsRequest {
            filters: vec![
                DeleteAclsFilter {
                    host_filter: Some("*".to_owned()),
                    ..any_acl()
                };
                count
            ],
            ..Default::default()
        };
        match quorum.call(3, request) {
            Response::DeleteAcls(it) => (
                it.filter_results[0].error_code,
                it.filter_results[0].matching_acls.len(),
            ),
            other => panic!("{other:?}"),
        }
    });
    assert_eq!(
        codes,
        [(ErrorCode::POLICY_VIOLATION, 0), (ErrorCode::NONE, 1_000)]
    );
}

/// In upper case, this name is three times as long, and would not fit into a record.
#[test]
fn the_listeners_of_a_voter_are_short() {
    let mut quorum = Quorum::of(1);
    let codes = [1, 6_000].map(|length| {
        let listeners = vec![Listener {
            name: "\u{390}".repeat(length),
            ..Default::default()
        }];
        let request = UpdateRaftVoterRequest {
            cluster_id: Some("another".to_owned()),
            listeners,
            ..Default::default()
        };
        match quorum.call(0, request) {
            Response::UpdateRaftVoter(it) => it.error_code,
            other => panic!("{other:?}"),
        }
    });
    assert_eq!(
        codes,
        [
            ErrorCode::INCONSISTENT_CLUSTER_ID,
            ErrorCode::INVALID_REQUEST
        ],
        "raft sees only the first"
    );
}
