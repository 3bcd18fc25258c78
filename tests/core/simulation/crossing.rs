//! Crosses the features of a controller. Some of its states last only for moments, and an input that is rare, too,
//! could miss them in thousands of seeds. These runs stretch such moments, and count which [`Input`] has met which
//! [`Situation`]. Every pair that can occur must occur.

use std::fs;

use kraftd::{
    controller::{LogEvent, RequestId, apis::APIS},
    protocol::{NodeId, api::Request, messages::*},
    raft::{Purpose, Token},
    time::Now,
};
use rand::{RngExt, seq::IteratorRandom};
use testing::{repository, requests};

use crate::simulation::{
    core::Core,
    must_reach_rare_cases,
    nemesis::Fault,
    plan::Plan,
    run_seeds, seeds,
    watch::MAX_SUMMED_BYTES,
    world::{Event, World, run},
};

pub const SEEDS: u64 = 100;
pub const POSTPONED_US: u64 = 20_000;
/// In this time, the leader usually deletes the log that a follower needs.
const PAUSE_MS: u64 = 4_000;
/// The mean time between two visits.
const VISIT_EVERY_US: u64 = 15_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Situation {
    StagedWrites,
    BetweenSteps,
    ChangeOfVoters,
}

/// A kind of input for the core. The names are those of the server's inputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Input {
    /// The name of its API.
    Request(&'static str),
    /// One of [`LEADER_ASKS`] or [`OTHERS_ASK`], or [`LATE`].
    Response(&'static str),
    /// A request got no response.
    ResponseMissing,
    Disconnected,
    BrokerConnection,
    Probed,
    /// One of [`LEADER_LOGS`] or [`FOLLOWER_LOGS`].
    Log(&'static str),
    Planned,
    Resume,
    Status,
    Measure,
    Metadata,
    Journal,
    Shutdown,
    Timeout,
}

const LEADER_ASKS: [&str; 3] = ["Announce", "AskVersions", "TryAddress"];
const OTHERS_ASK: [&str; 6] = [
    "Replicate",
    "Membership",
    "Ballot",
    "Resign",
    "Search",
    "Registration",
];
/// The response to a request of an earlier role.
const LATE: &str = "Late";
const LEADER_LOGS: [&str; 4] = ["Durable", "SnapshotWritten", "SnapshotFailed", "LogStart"];
const FOLLOWER_LOGS: [&str; 2] = ["SnapshotChunkWritten", "SnapshotInstalled"];

#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn every_input_meets_every_situation() {
    let seeds = seeds(SEEDS);
    let test = "every_input_meets_every_situation";
    let met = run_seeds(test, seeds.clone(), Plan::crossed).crossings;
    let situations = [
        Situation::StagedWrites,
        Situation::BetweenSteps,
        Situation::ChangeOfVoters,
    ];
    let mut missed = Vec::new();
    for input in Input::all() {
        let counts = situations.map(|it| met.get(&(input, it)).copied().unwrap_or(0));
        println!("{input:?}: {counts:?}");
        for (situation, count) in situations.into_iter().zip(counts) {
            let can_occur = input.can_meet(situation);
            assert!(can_occur || count == 0, "{input:?} can meet {situation:?}");
            missed.extend((can_occur && count == 0).then_some((input, situation)));
        }
    }
    assert!(
        missed.is_empty() || !must_reach_rare_cases(&seeds, SEEDS),
        "these never met: {missed:?}"
    );
}

/// A broker with an empty log waited a minute for a snapshot, because the leader's disk had been full for a moment.
#[test]
#[cfg_attr(not(optimised), ignore = "use cargo test-optimised")]
fn a_snapshot_that_failed_does_not_hold_up_a_broker() {
    run(Plan::crossed(7_400_025));
}

#[test]
fn every_input_of_the_server_is_crossed() {
    let source = fs::read_to_string(repository("src/node/server/input.rs"));
    let source = source.expect("the source");
    let lines = source.lines().skip_while(|it| *it != "pub enum Input {");
    let lines = lines.take_while(|it| *it != "}");
    let names = lines.filter_map(|it| it.strip_prefix("    ")?.split([' ', '(', ',']).next());
    let names = Vec::from_iter(names.filter(|it| it.starts_with(char::is_uppercase)));
    assert!(names.contains(&"Request"), "{names:?}");
    for name in names {
        let is_it = |input: Input| format!("{input:?}").split('(').next() == Some(name);
        assert!(
            Input::all().any(is_it),
            "the simulation lacks the input {name}"
        );
    }
}

impl Plan {
    /// The plan of a seed with all features at once, and with slow steps.
    pub fn crossed(seed: u64) -> Plan {
        let plan = Plan::with_processes(seed).with_voters_in_log().mixed();
        let plan = Plan {
            is_crossed: true,
            nodes: plan.nodes.max(3),
            new_addresses: true,
            moves: true,
            many_shutdowns: seed.is_multiple_of(2),
            partitions_per_step: 2,
            // With less, no snapshot could fail.
            snapshot_bytes: MAX_SUMMED_BYTES as u64 + 1,
            // With one batch for each round trip, the quorum could not keep up with the visits.
            fetch_max_bytes: 1 << 20,
            propose_every_ms: 50,
            faults_until_ms: 30_000,
            ends_at_ms: 55_000,
            ..plan
                .with(Fault::Resign, 3_000)
                .with(Fault::Reset, 300)
                .with(Fault::Blackout, 10_000)
                .with(Fault::Partition, 4_000)
        };
        if plan.nodes < 5 {
            return plan;
        }
        // One of five voters can fall behind the log while the others go on. The leader would keep its log for a slow
        // broker.
        Plan {
            faults: [(Fault::Kill, 4_000)].into(),
            down_ms: 500,
            snapshot_bytes: 1_000,
            observer_pause_ms: 20,
            ..plan
        }
    }
}

impl Situation {
    pub fn of(core: &Core) -> Vec<Situation> {
        let Some(controller) = core.controller() else {
            return Vec::new();
        };
        let all = [
            (controller.has_staged_writes(), Situation::StagedWrites),
            (controller.is_between_steps(), Situation::BetweenSteps),
            (core.raft().is_changing_voters(), Situation::ChangeOfVoters),
        ];
        all.into_iter()
            .filter_map(|(holds, it)| holds.then_some(it))
            .collect()
    }
}

impl Input {
    fn all() -> impl Iterator<Item = Input> {
        use Input::*;
        let requests = APIS.iter().map(|api| Request(api.key.name()));
        let responses = LEADER_ASKS.into_iter().chain(OTHERS_ASK).chain([LATE]);
        let logs = LEADER_LOGS.into_iter().chain(FOLLOWER_LOGS);
        let others = [
            ResponseMissing,
            Disconnected,
            BrokerConnection,
            Probed,
            Planned,
            Resume,
            Status,
            Measure,
            Metadata,
            Journal,
            Shutdown,
            Timeout,
        ];
        requests
            .chain(responses.map(Response))
            .chain(logs.map(Log))
            .chain(others)
    }

    /// Only a leader stages writes and takes steps.
    fn can_meet(self, situation: Situation) -> bool {
        let needs_other_role = match self {
            Input::Response(asked) => OTHERS_ASK.contains(&asked),
            Input::Log(event) => FOLLOWER_LOGS.contains(&event),
            _ => false,
        };
        !needs_other_role || situation == Situation::ChangeOfVoters
    }

    /// Returns the kind of a response. It is `awaited` unless the role that asked for it has ended.
    pub fn of_response(id: RequestId, awaited: bool) -> Input {
        use Purpose::*;
        let RequestId::Raft(id) = id else {
            return Input::Response(if awaited { "Registration" } else { LATE });
        };
        Input::Response(match id.purpose {
            _ if !awaited => LATE,
            Announce(_) => "Announce",
            AskVersions => "AskVersions",
            TryAddress(_) => "TryAddress",
            Replicate => "Replicate",
            Membership => "Membership",
            Ballot | CheckLeader => "Ballot",
            Resign => "Resign",
            AskEpoch | FindVoter(_) | FindOriginal | FindLeader => "Search",
        })
    }

    pub fn of_log(event: &LogEvent) -> Input {
        Input::Log(match event {
            LogEvent::Durable { .. } => "Durable",
            LogEvent::SnapshotChunkWritten => "SnapshotChunkWritten",
            LogEvent::SnapshotWritten { .. } => "SnapshotWritten",
            LogEvent::SnapshotFailed { .. } => "SnapshotFailed",
            LogEvent::SnapshotInstalled { .. } => "SnapshotInstalled",
            LogEvent::LogStart { .. } => "LogStart",
        })
    }
}

impl World {
    /// Gives a running node an input, and counts the situations in which that finds it.
    pub fn give(
        &mut self,
        id: NodeId,
        life: u64,
        input: Input,
        handle: impl FnOnce(&mut Core, Now),
    ) {
        let mut situations = Vec::new();
        self.with(id, life, |core, now| {
            situations = Situation::of(core);
            handle(core, now);
        });
        // This follower has just got new voters. It will need a snapshot before it learns of their commit.
        let has_begun = !situations.contains(&Situation::ChangeOfVoters)
            && self.nodes[&id]
                .raft()
                .is_some_and(|it| it.is_changing_voters() && !it.is_leader());
        let may_pause = self.plan.is_crossed && !self.healed && self.nodes.len() == 5;
        let now = self.now;
        if has_begun && may_pause && !self.nodes.values().any(|it| it.is_stalled(now)) {
            self.node(id).pause(now.plus_ms(PAUSE_MS));
        }
        self.coverage.cross(input, situations);
    }

    /// Whether an event arrives a little later. The rarest inputs of a leader often wait like that until it takes
    /// steps.
    pub fn postpones(&mut self, event: &Event) -> bool {
        let id = match event {
            _ if !self.plan.is_crossed || self.healed => return false,
            Event::Answer {
                to, outcome: Ok(_), ..
            } => to.node,
            Event::Planned { node, .. } | Event::SnapshotDone { node, .. } => *node,
            _ => return false,
        };
        let Some(core) = self.nodes.get(&id).and_then(|it| it.core.as_ref()) else {
            return false;
        };
        let is_usual = matches!(event, Event::Answer { to, from, .. } if core.awaits(*from, to.id));
        let takes_steps = Situation::of(core).contains(&Situation::BetweenSteps);
        core.raft().is_leader() && !is_usual && !takes_steps && self.rng.random_ratio(49, 50)
    }

    /// Gives a node one of the inputs that the brokers, administrators and voters of the simulation cause seldom or
    /// never.
    pub fn visit(&mut self) {
        if self.healed {
            return;
        }
        let us = self.rng.random_range(0..2 * VISIT_EVERY_US);
        self.after(us, Event::Visit);
        let now = self.now;
        let free = self
            .nodes
            .values()
            .filter(|it| !it.is_stalled(now) && it.busy_until <= now);
        let Some((id, life)) = free.map(|it| (it.id, it.life)).choose(&mut self.rng) else {
            return;
        };
        match self.rng.random_range(0..20) {
            0 => self.give(id, life, Input::Status, |core, now| {
                drop((core.raft().status(), core.controller_mut().health(now)));
            }),
            // Another draw would change the runs of all known seeds.
            1 if now.0.is_multiple_of(2) => self.give(id, life, Input::Metadata, |core, _| {
                drop(core.controller_mut().stable_state().shares());
            }),
            1 => self.give(id, life, Input::Measure, |core, now| {
                drop(core.controller_mut().measurements(now));
            }),
            2 => self.give(id, life, Input::Journal, |core, _| {
                drop(core.controller_mut().take_journal());
            }),
            _ => {
                let request = rare_requests(&now.0.to_string())
                    .into_iter()
                    .choose(&mut self.rng);
                let request = request.expect("some requests");
                let api = request.api_key().api().expect("a known API");
                let token = Token(self.node(id).next_token);
                self.node(id).next_token += 1;
                self.give(id, life, Input::Request(api.name), |core, now| {
                    core.on_request(now, now.time, token, api.max_version, request);
                });
            }
        }
    }
}

/// The simulated controllers have no authorizer and no key for tokens, so they refuse those requests.
fn rare_requests(user: &str) -> Vec<Request> {
    let quota = requests::quota(
        &[("user", Some("a"))],
        &[("producer_byte_rate", user.parse().ok())],
        false,
    );
    vec![
        requests::envelope(1, &quota).into(),
        quota,
        requests::upsert_scram("a", 1, 4_096),
        requests::allow_reading(user, "topic"),
        requests::describe((4, ""), None, true, false),
        requests::list_reassignments(None),
        requests::unregister_controller(99),
        requests::unregister(99),
        requests::elect(0, Some(&[("unknown", &[0])])),
        requests::grow("unknown", 2, None, false),
        requests::reassign("unknown", 0, None, false),
        requests::replace((2, "unknown"), &[]),
        requests::update_features(&[("group.version", 1, 1)], true),
        begin_quorum_epoch::BeginQuorumEpochRequest::default().into(),
        end_quorum_epoch::EndQuorumEpochRequest::default().into(),
        api_versions::ApiVersionsRequest::of_kraftd().into(),
        create_delegation_token::CreateDelegationTokenRequest::default().into(),
        delete_acls::DeleteAclsRequest::default().into(),
        describe_acls::DescribeAclsRequest::default().into(),
        describe_cluster::DescribeClusterRequest::default().into(),
        describe_delegation_token::DescribeDelegationTokenRequest::default().into(),
        describe_quorum::DescribeQuorumRequest::default().into(),
        describe_user_scram_credentials::DescribeUserScramCredentialsRequest::default().into(),
        expire_delegation_token::ExpireDelegationTokenRequest::default().into(),
        renew_delegation_token::RenewDelegationTokenRequest::default().into(),
        sasl_authenticate::SaslAuthenticateRequest::default().into(),
        sasl_handshake::SaslHandshakeRequest::default().into(),
    ]
}
