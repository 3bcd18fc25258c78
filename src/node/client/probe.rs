//! Asks all voters at once, with a short timeout, which leader they follow, to which cluster they belong, and, if
//! they lead, how far each replica has caught up. Java's controllers answer as well.

use std::{
    collections::BTreeMap,
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use kraftd_metadata::{brokers::colocated, configs::effective_configs::ConfigSource};
use kraftd_protocol::{
    Epoch, ErrorCode, NodeId, OffsetAndEpoch,
    api::{ApiKey, Request, Response},
    messages::{
        describe_cluster::{DescribeClusterRequest, DescribeClusterResponse},
        describe_configs::{DescribeConfigsRequest, DescribeConfigsResource},
        describe_quorum::ResponsePartitionData,
        fetch::FetchResponse,
    },
    node_remarks::NodeRemarks,
    program::Program,
    quorum_answer::{LOST_RECORDS, NO_VOTER},
};
use kraftd_raft::{Claim, RefusedLog, RefusedLogs};
use kraftd_security::certificate::Lifetime;

use super::{
    connection::{self, Client, Connector, RequestError},
    quorum::{self, FETCH_VERSION},
};
use crate::{config::Voter, transport::PeerError};

/// Supported by kraftd, and by Kafka since version 3.9.
const DESCRIBE_CLUSTER_VERSION: i16 = 1;
const DESCRIBE_CONFIGS_VERSION: i16 = 4;
/// The `ConfigResource.Type` of a node's settings.
const BROKER_RESOURCE: i8 = 4;
/// The `EndpointType` of controllers.
const CONTROLLERS: i8 = 2;

/// With its defaults, the C library gives up a name lookup after this long.
const MAX_LOOKUP: Duration = Duration::from_secs(30);

/// A voter's view of the quorum.
#[derive(Clone, Debug, Default)]
pub struct Probe {
    /// `None` if the node has no metadata yet.
    pub cluster_id: Option<String>,
    /// The id of the node that answers, if it is not the voter that was asked for.
    pub other_node: Option<NodeId>,
    /// Whether the node has confirmed that it is that voter.
    pub has_confirmed_id: bool,
    /// Whether the node says that it belongs to another cluster than ours.
    pub is_foreign: bool,
    /// The leader and its epoch, as far as this voter knows.
    pub leader: Option<NodeId>,
    pub epoch: Option<Epoch>,
    /// Whether the node says that it has lost records. Only kraftd does.
    pub has_lost_records: bool,
    /// The directory id of the node, if it says that it is no voter. Only kraftd does.
    pub observer_directory_id: Option<String>,
    /// What the node says about its history. Only kraftd does.
    pub claim: Option<Claim>,
    /// The nodes that it refuses for their logs, if it is the leader.
    pub refused: RefusedLogs,
    /// The state of the quorum, if this voter is the leader.
    pub quorum: Option<ResponsePartitionData>,
    pub program: Option<Program>,
    /// The broker that runs beside it, if the node has both roles. Only kraftd says that.
    pub colocated_broker: Option<NodeId>,
    pub remarks: NodeRemarks,
    /// Whether the node has refused to tell its leader, because this user lacks the permission.
    pub(crate) is_denied: bool,
    /// The lifetime of that certificate of its chain which expires first.
    pub(crate) certificate: Option<Lifetime>,
}

pub type Probed = Result<Probe, RequestError>;

/// Asks all voters. Takes no longer than the timeout of the connector.
pub fn all(voters: &[Voter], cluster_id: Option<&str>, connector: &Connector) -> Vec<Probed> {
    all_within(connector.timeout, voters, cluster_id, connector)
}

/// Asks all voters, for a decision that must not take a slow voter for a stopped one. The timeout of the connector
/// applies to each round trip, and not to name lookups.
pub fn all_patiently(
    voters: &[Voter],
    cluster_id: Option<&str>,
    connector: &Connector,
) -> Vec<Probed> {
    all_within(
        MAX_LOOKUP + connector.timeout,
        voters,
        cluster_id,
        connector,
    )
}

fn all_within(
    timeout: Duration,
    voters: &[Voter],
    cluster_id: Option<&str>,
    connector: &Connector,
) -> Vec<Probed> {
    enum Step {
        Resolved,
        Done(Box<Probed>),
    }
    let started = Instant::now();
    let (sender, steps) = mpsc::channel();
    for (index, voter) in voters.iter().cloned().enumerate() {
        let (sender, cluster_id) = (sender.clone(), cluster_id.map(str::to_owned));
        let connector = connector.clone();
        // The thread is abandoned if it takes too long, because the operating system sets no
        // time limit for looking up names.
        let on_failure = sender.clone();
        let ask = move || {
            let addresses = connection::resolve((&voter.host, voter.port));
            let _ignored = sender.send((index, Step::Resolved));
            let probed = addresses.and_then(|addresses| {
                connector
                    .connect_any(&voter.host, &addresses)
                    .and_then(|mut client| probe(&mut client, voter.id, cluster_id))
                    .map_err(|error| connector.explain(error, &voter.host, &addresses))
            });
            let _ignored = sender.send((index, Step::Done(Box::new(probed))));
        };
        if let Err(error) = thread::Builder::new().spawn(ask) {
            let reason = format!("cannot start a thread for the request: {error}");
            let failed = Err(RequestError::new(PeerError::Other, reason));
            let _ignored = on_failure.send((index, Step::Done(Box::new(failed))));
        }
    }
    let timeout_ms = timeout.as_millis();
    let unresolved = RequestError {
        slow_lookup: true,
        ..RequestError::new(
            PeerError::TimedOut,
            format!("the name lookup took longer than {timeout_ms} ms"),
        )
    };
    let mut probed: Vec<Probed> = voters.iter().map(|_| Err(unresolved.clone())).collect();
    let mut waiting = voters.len();
    while waiting > 0 {
        let left = timeout.saturating_sub(started.elapsed());
        match steps.recv_timeout(left) {
            Ok((index, Step::Resolved)) => {
                let reason = format!("no response within {timeout_ms} ms");
                probed[index] = Err(RequestError::new(PeerError::TimedOut, reason));
            }
            Ok((index, Step::Done(done))) => {
                probed[index] = *done;
                waiting -= 1;
            }
            Err(_timed_out) => break,
        }
    }
    probed
}

/// Sends all requests that the node serves at once, so that they take only one round trip.
fn probe(client: &mut Client, id: NodeId, cluster_id: Option<String>) -> Probed {
    // There is never a leader in epoch 0. So the response to a Fetch in this epoch contains
    // only the current leader and its epoch.
    let mut find_leader =
        quorum::fetch_request(Epoch(0), OffsetAndEpoch::default(), cluster_id).into();
    let empty = Claim {
        node: NodeId::NONE,
        ..Default::default()
    };
    Claim::put(Some(&empty), &mut find_leader);
    let wanted: [(Request, i16); 3] = [
        (find_leader, FETCH_VERSION),
        (quorum::describe_request().into(), quorum::VERSION),
        (describe_cluster_request().into(), DESCRIBE_CLUSTER_VERSION),
    ];
    let mut requests = Vec::new();
    for (request, newest) in wanted {
        if let Some(version) = client.version_up_to(request.api_key(), newest)? {
            client.send(&request, version)?;
            requests.push((request, version));
        }
    }
    // No other request makes a follower tell its id.
    let ask_for_id = settings_request(id, Some(vec!["node.id".to_owned()]));
    let id_version = client.version_up_to(ApiKey::DESCRIBE_CONFIGS, DESCRIBE_CONFIGS_VERSION)?;
    if let Some(version) = id_version {
        client.send(&ask_for_id.into(), version)?;
    }
    let mut probe = Probe::default();
    for (request, version) in &requests {
        match client.receive(request.api_key(), *version)? {
            Response::Fetch(response) => probe.take_leader(response),
            Response::DescribeQuorum(response) => {
                probe.program = Program::read(&response);
                probe.colocated_broker = colocated::read(&response);
                probe.remarks = NodeRemarks::read(&response);
                if let Some(topic) = response.topics.first() {
                    probe.refused = RefusedLog::read(&topic.unknown_tagged_fields);
                }
                let mut partitions = response.topics.into_iter().flat_map(|it| it.partitions);
                partitions
                    .next()
                    .into_iter()
                    .for_each(|it| probe.take_quorum(it));
            }
            Response::DescribeCluster(response) if response.error_code.is_ok() => {
                probe.cluster_id = Some(response.cluster_id);
            }
            // A controller does not return the cluster id before the metadata has a version
            // in which controllers register.
            _ => {}
        }
    }
    let by_versions = match probe.claim {
        Some(_) => Some(Program::Kraftd(None)),
        // A refusal of kraftd looks like one of Java.
        None if probe.is_denied && probe.quorum.is_none() => None,
        None => Some(Program::java(client.versions()?)),
    };
    probe.program = probe.program.or(by_versions);
    probe.certificate = Lifetime::of_chain(client.certificates());
    if let Some(version) = id_version
        && let Ok(Response::DescribeConfigs(response)) =
            client.receive(ApiKey::DESCRIBE_CONFIGS, version)
    {
        let refusal = response
            .results
            .first()
            .and_then(|it| it.error_message.as_deref());
        probe.has_confirmed_id = response
            .results
            .first()
            .is_some_and(|it| it.error_code.is_ok());
        probe.other_node = refusal.and_then(own_id_in);
    }
    Ok(probe)
}

fn describe_cluster_request() -> DescribeClusterRequest {
    DescribeClusterRequest {
        endpoint_type: CONTROLLERS,
        ..Default::default()
    }
}

/// Asks for the id of the cluster and for its controllers. This needs the permission ALTER.
pub(super) fn describe_cluster(
    client: &mut Client,
) -> Result<DescribeClusterResponse, RequestError> {
    let answer = client.call_up_to(describe_cluster_request(), DESCRIBE_CLUSTER_VERSION)?;
    RequestError::check(answer.error_code).map(|()| answer)
}

/// Returns the controllers that are registered in the metadata of this one. It needs no leader.
pub(super) fn registered_controllers(
    address: (&str, u16),
    connector: &Connector,
) -> Result<Vec<Voter>, RequestError> {
    let nodes = describe_cluster(&mut connector.connect(address)?)?.brokers;
    let voters = nodes.into_iter().map(|node| Voter {
        id: node.broker_id,
        host: node.host,
        port: u16::try_from(node.port).unwrap_or_default(),
    });
    Ok(voters.collect())
}

/// Returns the settings that a node has set. With a `key`, it asks only for that one.
pub fn settings(
    node: &Voter,
    key: Option<&str>,
    connector: &Connector,
) -> Result<BTreeMap<String, String>, RequestError> {
    let request = settings_request(node.id, key.map(|it| vec![it.to_owned()]));
    let answer = connector.ask((&node.host, node.port), request, DESCRIBE_CONFIGS_VERSION)?;
    let mut set = BTreeMap::new();
    for result in answer.results {
        if !result.error_code.is_ok() {
            let reason = format!("it returned {}", result.error_code.name());
            return Err(RequestError::refused(result.error_code, reason));
        }
        let configs = result.configs.into_iter();
        let configs = configs.filter(|config| config.config_source != ConfigSource::Default as i8);
        set.extend(configs.filter_map(|config| Some((config.name, config.value?))));
    }
    Ok(set)
}

/// Returns a request for these settings of a node, or for all. Only the node with this id serves it.
fn settings_request(id: NodeId, keys: Option<Vec<String>>) -> DescribeConfigsRequest {
    let resource = DescribeConfigsResource {
        resource_type: BROKER_RESOURCE,
        resource_name: id.to_string(),
        configuration_keys: keys,
        ..Default::default()
    };
    DescribeConfigsRequest {
        resources: vec![resource],
        ..Default::default()
    }
}

/// Returns the id with which another node refuses that request (`ConfigHelper.describeConfigs`).
fn own_id_in(refusal: &str) -> Option<NodeId> {
    let id = refusal
        .strip_prefix("Unexpected broker id, expected ")?
        .split(' ')
        .next()?;
    id.parse().ok().map(NodeId)
}

/// Returns by how much an adoption has raised the ids of static voters. Each pair has the id in a file, and the id of
/// the node that answers at that address. All must agree.
pub fn id_offset(
    ids: impl IntoIterator<Item = (NodeId, NodeId)>,
    voters: &[NodeId],
) -> Option<i32> {
    let offset = |(listed, actual): (NodeId, NodeId)| {
        // Otherwise the file has mixed up the addresses.
        let offset = actual.0.checked_sub(listed.0)?;
        (offset > 0 && !voters.contains(&actual)).then_some(offset)
    };
    let mut offsets = ids.into_iter().map(offset);
    let first = offsets.next()??;
    offsets.all(|it| it == Some(first)).then_some(first)
}

impl Probe {
    /// Returns the id of the node, if it is a kraftd of the same cluster.
    pub fn kraftd_id(&self) -> Option<NodeId> {
        let claim = self.claim.as_ref().filter(|_| !self.is_foreign)?;
        claim.node.known()
    }

    fn take_quorum(&mut self, partition: ResponsePartitionData) {
        let message = partition.error_message.as_deref().unwrap_or_default();
        self.has_lost_records = message.ends_with(LOST_RECORDS);
        self.observer_directory_id = message.split_once(NO_VOTER).map(|(_, id)| id.to_owned());
        self.quorum = partition.error_code.is_ok().then_some(partition);
    }

    fn take_leader(&mut self, response: FetchResponse) {
        self.claim = Claim::read(&response.unknown_tagged_fields);
        // A node that has not read the ACLs yet gives the second code.
        let refusals = [
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
            ErrorCode::UNKNOWN_SERVER_ERROR,
        ];
        self.is_denied = refusals.contains(&response.error_code);
        self.is_foreign = response.error_code == ErrorCode::INCONSISTENT_CLUSTER_ID;
        let mut partitions = response.responses.into_iter().flat_map(|it| it.partitions);
        if let Some(partition) = partitions.next() {
            self.leader = partition.current_leader.leader_id.known();
            self.epoch = partition.current_leader.leader_epoch.known();
        }
    }
}
