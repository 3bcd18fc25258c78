//! A single voter that gets its messages from the test: which address it gives for the leader, when it stands for
//! election, and which messages it rejects.

use std::collections::BTreeMap;

use kraftd::{
    controller::{RequestId, SnapshotBatches},
    driver::{self, Io},
    protocol::{
        Epoch, ErrorCode, NodeId, Offset, OffsetAndEpoch, Uuid,
        api::{Request, Response},
        messages::{
            begin_quorum_epoch as begin, fetch, fetch_snapshot, update_raft_voter as update,
            vote::{self, VoteRequest},
        },
    },
    raft::{
        self, DiskJob, Endpoint, Options, Peer, Raft, SendError, SnapshotRead, Token, VoterSet,
    },
    stored::{QuorumState, Recovered},
    time::{Now, Time},
};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

const CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAXQ";
const OWN: NodeId = NodeId(1);
const LEADER: NodeId = NodeId(2);

fn endpoint(host: &str) -> Endpoint {
    Endpoint {
        listener_name: "CONTROLLER".to_owned(),
        host: host.to_owned(),
        port: 9093,
    }
}

fn secure_endpoint(host: &str) -> Endpoint {
    Endpoint {
        listener_name: "SECURE".to_owned(),
        host: host.to_owned(),
        port: 9094,
    }
}

/// Returns a voter with two listeners. It advertises another address than the voter set has for it.
fn raft(ids: &[NodeId], recovered: Recovered) -> Raft {
    let voters: BTreeMap<NodeId, Endpoint> = ids
        .iter()
        .map(|id| (*id, endpoint(&format!("voter-{id}"))))
        .collect();
    let options = Options {
        node_id: OWN,
        directory_id: Uuid([1; 16]),
        cluster_id: CLUSTER_ID.to_owned(),
        advertised: endpoint("advertised"),
        further_endpoints: vec![secure_endpoint("advertised")],
        election_timeout_ms: 1_000,
        fetch_timeout_ms: 2_000,
        election_backoff_max_ms: 1_000,
        retry_backoff_ms: 20,
        fetch_max_bytes: 1 << 20,
        fetch_snapshot_max_bytes: 1 << 20,
        request_timeout_ms: 2_000,
        high_watermark_delay_ms: 0,
        bootstrap_servers: Vec::new(),
        auto_join: false,
    };
    let rng = ChaCha8Rng::seed_from_u64(1);
    Raft::new(options, VoterSet::new(voters), recovered, rng, at(0))
}

fn at(ms: u64) -> Now {
    Now {
        time: Time(0).plus_ms(ms),
        wall_clock_ms: ms as i64,
    }
}

/// What a voter has done since the test last looked. Its disk does nothing.
#[derive(Default)]
struct Outbox {
    requests: Vec<(Peer, RequestId, Request)>,
    responses: Vec<Response>,
    appended: Vec<Offset>,
    failure: Option<String>,
}

impl Outbox {
    fn of(raft: &mut Raft) -> Outbox {
        let mut outbox = Outbox::default();
        while let Some(effect) = raft.next_effect() {
            driver::perform(effect, &mut outbox);
        }
        outbox
    }
}

impl Io for Outbox {
    fn disk(&mut self, job: DiskJob) {
        if let DiskJob::Append(batch) = job {
            self.appended.push(batch.end_offset());
        }
    }

    fn read_snapshot(&mut self, _: SnapshotRead) {}

    fn write_snapshot(&mut self, _: OffsetAndEpoch, _: SnapshotBatches) {}

    fn send(&mut self, to: Peer, id: RequestId, request: Request) {
        self.requests.push((to, id, request));
    }

    fn reply(&mut self, _: Token, response: Response) {
        self.responses.push(response);
    }

    fn fail(&mut self, reason: String) {
        self.failure = Some(reason);
    }
}

fn ask(raft: &mut Raft, version: i16, request: Request) -> Response {
    ask_on("CONTROLLER", raft, version, request)
}

fn ask_on(listener: &str, raft: &mut Raft, version: i16, request: Request) -> Response {
    Outbox::of(raft);
    raft.on_request(at(0), Token(7), version, listener, request);
    raft.append_next_voters(at(0));
    let responses = Outbox::of(raft).responses;
    responses.into_iter().next().expect("an answer")
}

/// Returns the vote request of a voter with an empty log.
fn vote_request(epoch: Epoch) -> Request {
    VoteRequest {
        cluster_id: Some(CLUSTER_ID.to_owned()),
        topics: vec![vote::RequestTopicData {
            topic_name: "__cluster_metadata".to_owned(),
            partitions: vec![vote::RequestPartitionData {
                replica_epoch: epoch,
                replica_id: NodeId(3),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
    .into()
}

/// Returns the leader's endpoints, as a node that is no voter learns them.
fn leader_endpoints(raft: &mut Raft) -> Vec<(NodeId, String, u16)> {
    leader_endpoints_on("CONTROLLER", raft)
}

fn leader_endpoints_on(listener: &str, raft: &mut Raft) -> Vec<(NodeId, String, u16)> {
    let request = vote_request(Epoch(1));
    let Response::Vote(answer) = ask_on(listener, raft, 1, request) else {
        panic!("another answer");
    };
    let endpoints = answer.node_endpoints.into_iter();
    endpoints.map(|it| (it.node_id, it.host, it.port)).collect()
}

fn begin(epoch: i32, host: Option<&str>) -> Request {
    begin_of(LEADER, epoch, host)
}

fn begin_of(leader_id: NodeId, epoch: i32, host: Option<&str>) -> Request {
    let told = host.map(|host| Endpoint {
        port: 1,
        ..endpoint(host)
    });
    begin_with(leader_id, epoch, told.as_slice())
}

fn begin_with(leader_id: NodeId, epoch: i32, endpoints: &[Endpoint]) -> Request {
    let told = endpoints.iter().map(|endpoint| begin::LeaderEndpoint {
        name: endpoint.listener_name.clone(),
        host: endpoint.host.clone(),
        port: endpoint.port,
        ..Default::default()
    });
    begin::BeginQuorumEpochRequest {
        cluster_id: Some(CLUSTER_ID.to_owned()),
        topics: vec![begin::RequestTopicData {
            topic_name: "__cluster_metadata".to_owned(),
            partitions: vec![begin::RequestPartitionData {
                leader_id,
                leader_epoch: Epoch(epoch),
                ..Default::default()
            }],
            ..Default::default()
        }],
        leader_endpoints: told.collect(),
        ..Default::default()
    }
    .into()
}

#[test]
fn the_address_that_a_leader_sends_is_used_for_its_epoch() {
    let mut raft = raft(&[OWN, LEADER, NodeId(3)], Recovered::default());
    ask(&mut raft, 1, begin(1, None));
    let of_the_file = (LEADER, "voter-2".to_owned(), 9093);
    assert_eq!(
        leader_endpoints(&mut raft),
        std::slice::from_ref(&of_the_file)
    );
    ask(&mut raft, 1, begin(1, Some("elsewhere")));
    assert_eq!(
        leader_endpoints(&mut raft),
        [(LEADER, "elsewhere".to_owned(), 1)]
    );
    // This leader is from a cluster with other voters.
    ask(&mut raft, 1, begin_of(NodeId(9), 1, Some("a stranger's")));
    assert_eq!(
        leader_endpoints(&mut raft),
        [(LEADER, "elsewhere".to_owned(), 1)]
    );
    ask(&mut raft, 1, begin(2, None));
    assert_eq!(leader_endpoints(&mut raft), [of_the_file]);
}

#[test]
fn a_leader_reports_its_advertised_address() {
    let mut raft = raft(&[OWN], Recovered::default());
    assert_eq!(
        leader_endpoints(&mut raft),
        [(OWN, "advertised".to_owned(), 9093)]
    );
    let request = update::UpdateRaftVoterRequest {
        cluster_id: Some(CLUSTER_ID.to_owned()),
        ..Default::default()
    };
    let Response::UpdateRaftVoter(answer) = ask(&mut raft, 0, request.into()) else {
        panic!("another answer");
    };
    assert_eq!(answer.error_code, ErrorCode::FENCED_LEADER_EPOCH);
    let leader = answer.current_leader;
    assert_eq!(
        (leader.leader_id, leader.host.as_str(), leader.port),
        (OWN, "advertised", 9093)
    );
}

/// A node connects to the leader with the security protocol of the listener that it has asked.
#[test]
fn a_response_has_the_leaders_endpoint_for_the_same_listener() {
    let mut leader = raft(&[OWN], Recovered::default());
    let own = (OWN, "advertised".to_owned(), 9094);
    assert_eq!(leader_endpoints_on("SECURE", &mut leader), [own]);
    assert_eq!(leader_endpoints_on("OTHER", &mut leader), []);

    let mut follower = raft(&[OWN, LEADER, NodeId(3)], Recovered::default());
    // A static quorum knows one address of each voter.
    ask(&mut follower, 1, begin(1, Some("a")));
    assert_eq!(leader_endpoints_on("SECURE", &mut follower), []);
    let both = [endpoint("b"), secure_endpoint("c")];
    ask(&mut follower, 1, begin_with(LEADER, 1, &both));
    let of = |host: &str, port| [(LEADER, host.to_owned(), port)];
    assert_eq!(leader_endpoints(&mut follower), of("b", 9093));
    assert_eq!(leader_endpoints_on("SECURE", &mut follower), of("c", 9094));
}

/// The configuration has only one of its endpoints.
#[test]
fn a_leader_that_moves_the_voters_into_the_log_adds_all_its_endpoints() {
    let mut raft = raft(&[OWN], Recovered::default());
    for end in Outbox::of(&mut raft).appended {
        raft.on_durable(at(0), end);
    }
    let voters = raft.voters_for_log(at(0)).expect("it leads");
    let endpoints = voters.get(OWN).map(|own| own.endpoints.clone());
    assert_eq!(
        endpoints,
        Some(vec![endpoint("advertised"), secure_endpoint("advertised")])
    );
}

/// Java's voters repeat this request until the response has no error.
#[test]
fn a_voter_can_update_its_listeners() {
    let mut raft = raft(&[OWN], Recovered::default());
    for end in Outbox::of(&mut raft).appended {
        raft.on_durable(at(0), end);
    }
    let request = |id: NodeId, listener: &str| update::UpdateRaftVoterRequest {
        cluster_id: Some(CLUSTER_ID.to_owned()),
        current_leader_epoch: Epoch(1),
        voter_id: id,
        voter_directory_id: Uuid([1; 16]),
        listeners: vec![update::Listener {
            name: listener.to_owned(),
            ..Default::default()
        }],
        kraft_version_feature: update::KRaftVersionFeature {
            max_supported_version: 1,
            ..Default::default()
        },
        ..Default::default()
    };
    let mut told = |request: update::UpdateRaftVoterRequest| {
        let Response::UpdateRaftVoter(answer) = ask(&mut raft, 0, request.into()) else {
            panic!("another answer");
        };
        answer.error_code
    };
    assert_eq!(told(request(OWN, "CONTROLLER")), ErrorCode::NONE);
    assert_eq!(
        told(request(LEADER, "CONTROLLER")),
        ErrorCode::VOTER_NOT_FOUND
    );
    assert_eq!(told(request(OWN, "OTHER")), ErrorCode::INVALID_REQUEST);
}

/// Voters of Kafka 3.9 have no pre-votes: one whose log is too short opens one epoch after the other.
#[test]
fn a_voter_stands_for_election_although_others_raise_the_epoch() {
    const TWO_TIMEOUTS_MS: u64 = 2_000;
    let recovered = Recovered {
        end: Offset(5),
        epochs: vec![(Epoch(1), Offset(0))],
        ..Default::default()
    };
    let mut raft = raft(&[OWN, LEADER, NodeId(3)], recovered);
    let mut stood = false;
    for (epoch, ms) in (2..).zip((0..=TWO_TIMEOUTS_MS).step_by(400)) {
        raft.on_timeout(at(ms));
        let requests = Outbox::of(&mut raft).requests;
        let mut requests = requests.iter().map(|(_, _, request)| request);
        stood |= requests.any(|request| matches!(request, Request::Vote(_)));
        let request = vote_request(Epoch(epoch));
        raft.on_request(at(ms), Token(7), 1, "CONTROLLER", request);
    }
    assert!(stood, "it waits anew with every epoch");
}

/// Its log may end before the record that made the leader a voter.
#[test]
fn a_voter_does_not_vote_again_in_the_epoch_of_an_unknown_leader() {
    let votes = |leader| {
        let recovered = Recovered {
            quorum_state: QuorumState {
                epoch: Epoch(6),
                leader,
                ..Default::default()
            },
            ..Default::default()
        };
        let mut raft = raft(&[OWN, LEADER, NodeId(3)], recovered);
        let Response::Vote(answer) = ask(&mut raft, 1, vote_request(Epoch(6))) else {
            panic!("another answer");
        };
        answer.topics[0].partitions[0].vote_granted
    };
    assert!(votes(None));
    assert!(!votes(Some(NodeId(4))));
}

#[test]
fn a_voter_stops_with_an_error_after_the_highest_epoch() {
    let recovered = Recovered {
        quorum_state: QuorumState {
            epoch: Epoch(i32::MAX),
            ..Default::default()
        },
        ..Default::default()
    };
    let mut raft = raft(&[OWN], recovered);
    let why = Outbox::of(&mut raft).failure.expect("its end");
    assert!(why.starts_with("epoch 2147483647 is the highest"), "{why}");
}

/// Returns the next request that a follower sends to its leader, with its id.
fn asked(raft: &mut Raft) -> Option<(raft::RequestId, Request)> {
    let requests = Outbox::of(raft).requests.into_iter();
    let mut to_leader = requests.filter(|(to, _, _)| *to == LEADER.into());
    to_leader.find_map(|(_, id, request)| match id {
        RequestId::Raft(id) => Some((id, request)),
        RequestId::Registration(_) => None,
    })
}

/// Returns a follower whose first Fetch has got this response.
fn follower_after(ms: u64, partition: fetch::PartitionData) -> Raft {
    let mut raft = raft(&[OWN, LEADER, NodeId(3)], Recovered::default());
    raft.on_request(at(0), Token(7), 1, "CONTROLLER", begin(1, None));
    let (id, request) = asked(&mut raft).expect("a Fetch");
    assert!(matches!(request, Request::Fetch(_)));
    let partition = fetch::PartitionData {
        current_leader: fetch::LeaderIdAndEpoch {
            leader_id: LEADER,
            leader_epoch: Epoch(1),
            ..Default::default()
        },
        ..partition
    };
    let answer = fetch::FetchResponse {
        responses: vec![fetch::FetchableTopicResponse {
            topic_id: Uuid::ONE,
            partitions: vec![partition],
            ..Default::default()
        }],
        ..Default::default()
    };
    raft.on_response(at(ms), LEADER.into(), id, Ok(answer.into()));
    raft
}

/// A restart of the timeout would keep a leader that can send only small responses.
#[test]
fn an_update_of_a_voter_extends_the_fetch_timeout_only_by_its_round_trip() {
    let mut raft = follower_after(1_000, fetch::PartitionData::default());
    let (id, _) = asked(&mut raft).expect("a Fetch");
    raft.on_response(at(2_000), LEADER.into(), id, Err(SendError::TimedOut));

    raft.on_timeout(at(2_100));
    let (id, request) = asked(&mut raft).expect("an update");
    assert!(matches!(request, Request::UpdateRaftVoter(_)));
    let answer = update::UpdateRaftVoterResponse::default();
    raft.on_response(at(2_400), LEADER.into(), id, Ok(answer.into()));

    let mut stands_at = |ms| {
        raft.on_timeout(at(ms));
        let mut requests = Outbox::of(&mut raft).requests.into_iter();
        requests.any(|(_, _, request)| matches!(request, Request::Vote(_)))
    };
    assert!(!stands_at(3_299));
    assert!(stands_at(3_300));
}

/// Answers the Fetch of a follower with a snapshot. Returns the follower and its next request.
fn offered(snapshot: OffsetAndEpoch) -> (Raft, Option<(raft::RequestId, Request)>) {
    let partition = fetch::PartitionData {
        high_watermark: Offset(200),
        snapshot_id: fetch::SnapshotId {
            epoch: snapshot.epoch,
            end_offset: snapshot.offset,
            ..Default::default()
        },
        ..Default::default()
    };
    let mut raft = follower_after(1, partition);
    raft.on_timeout(at(100));
    let next = asked(&mut raft);
    (raft, next)
}

#[test]
fn a_snapshot_of_a_future_epoch_is_not_fetched() {
    let (_, next) = offered(OffsetAndEpoch {
        epoch: Epoch(9),
        offset: Offset(100),
    });
    assert!(matches!(next, Some((_, Request::Fetch(_)))), "{next:?}");
}

#[test]
fn the_next_snapshot_chunk_is_fetched_after_the_disk_write() {
    let id = OffsetAndEpoch {
        epoch: Epoch(1),
        offset: Offset(100),
    };
    let (mut raft, next) = offered(id);
    let Some((request_id, Request::FetchSnapshot(_))) = next else {
        panic!("no FetchSnapshot, but {next:?}");
    };
    let chunk = fetch_snapshot::ResponsePartitionSnapshot {
        current_leader: fetch_snapshot::LeaderIdAndEpoch {
            leader_id: LEADER,
            leader_epoch: Epoch(1),
            ..Default::default()
        },
        snapshot_id: fetch_snapshot::ResponseSnapshotId {
            epoch: id.epoch,
            end_offset: id.offset,
            ..Default::default()
        },
        size: 20,
        unaligned_records: vec![7; 10].into(),
        ..Default::default()
    };
    let answer = fetch_snapshot::FetchSnapshotResponse {
        topics: vec![fetch_snapshot::ResponseTopicSnapshot {
            name: "__cluster_metadata".to_owned(),
            partitions: vec![chunk],
            ..Default::default()
        }],
        ..Default::default()
    };
    raft.on_response(at(101), LEADER.into(), request_id, Ok(answer.into()));
    raft.on_timeout(at(200));
    assert!(
        asked(&mut raft).is_none(),
        "the disk has yet to take the first"
    );
    raft.on_snapshot_chunk_written(at(201));
    let next = asked(&mut raft);
    assert!(
        matches!(next, Some((_, Request::FetchSnapshot(_)))),
        "{next:?}"
    );
}
