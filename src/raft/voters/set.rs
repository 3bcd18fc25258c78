//! A set of voters, and what is known of each.

use std::collections::BTreeMap;

use kraftd_protocol::{
    NodeId, ReplicaKey, Uuid,
    control_records::{self, ControlRecord, KRaftVersionFeature, KRaftVersionRecord, VotersRecord},
    features::VersionRange,
    hosts::{Spread, host_port, is_local},
};

/// The address at which brokers and the other voters reach a voter.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Endpoint {
    /// Name of the controller listener, as in `controller.listener.names`.
    pub listener_name: String,
    pub host: String,
    pub port: u16,
}

/// Returns the endpoints that a request names, each with the name of its listener, its host and its port. They have the
/// form and the order that they have in a voter set.
pub(crate) fn named_endpoints(
    listeners: impl Iterator<Item = (String, String, u16)>,
) -> Vec<Endpoint> {
    let endpoints = listeners.map(|(name, host, port)| Endpoint {
        listener_name: name.to_uppercase(),
        host,
        port,
    });
    let mut endpoints: Vec<Endpoint> = endpoints.collect();
    endpoints.sort();
    endpoints
}

/// What a voter set says of a voter, besides its node id.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Voter {
    /// Identifies the voter together with its node id. It is `Uuid::ZERO` in a static quorum, which does not know
    /// the directories of its voters.
    pub directory_id: Uuid,
    /// One endpoint for each controller listener, sorted by name.
    pub endpoints: Vec<Endpoint>,
    /// The levels of kraft.version that the voter supports.
    pub kraft_versions: VersionRange,
}

/// All voters, in the order of their ids.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct VoterSet {
    voters: BTreeMap<NodeId, Voter>,
}

impl VoterSet {
    /// Creates the voter set of a static quorum (`controller.quorum.voters`, kraft.version 0). It is empty if the
    /// voters are only in the log.
    pub fn new(voters: BTreeMap<NodeId, Endpoint>) -> VoterSet {
        let voter = |endpoint| Voter {
            directory_id: Uuid::ZERO,
            endpoints: vec![endpoint],
            kraft_versions: VersionRange::DISABLED,
        };
        let voters = voters.into_iter();
        VoterSet {
            voters: voters.map(|(id, endpoint)| (id, voter(endpoint))).collect(),
        }
    }

    pub fn of(voters: impl IntoIterator<Item = (NodeId, Voter)>) -> VoterSet {
        VoterSet {
            voters: voters.into_iter().collect(),
        }
    }

    pub(crate) fn of_record(record: &VotersRecord) -> VoterSet {
        let voters = record.voters.iter().map(|voter| {
            let endpoints = voter.endpoints.iter().map(|endpoint| Endpoint {
                listener_name: endpoint.name.clone(),
                host: endpoint.host.clone(),
                port: endpoint.port,
            });
            let mut endpoints: Vec<Endpoint> = endpoints.collect();
            endpoints.sort();
            let known = Voter {
                directory_id: voter.voter_directory_id,
                endpoints,
                kraft_versions: VersionRange {
                    min: voter.kraft_version_feature.min_supported_version,
                    max: voter.kraft_version_feature.max_supported_version,
                },
            };
            (voter.voter_id, known)
        });
        VoterSet {
            voters: voters.collect(),
        }
    }

    pub fn to_record(&self) -> VotersRecord {
        let voters = self.iter().map(|(voter_id, voter)| {
            let endpoints = voter.endpoints.iter();
            control_records::Voter {
                voter_id,
                voter_directory_id: voter.directory_id,
                endpoints: endpoints
                    .map(|endpoint| control_records::Endpoint {
                        name: endpoint.listener_name.clone(),
                        host: endpoint.host.clone(),
                        port: endpoint.port,
                        ..Default::default()
                    })
                    .collect(),
                kraft_version_feature: KRaftVersionFeature {
                    min_supported_version: voter.kraft_versions.min,
                    max_supported_version: voter.kraft_versions.max,
                    ..Default::default()
                },
                ..Default::default()
            }
        });
        VotersRecord {
            voters: voters.collect(),
            ..Default::default()
        }
    }

    /// Returns the records that put these voters into a log or a snapshot.
    pub fn records(&self, kraft_version: i16) -> [ControlRecord; 2] {
        let level = KRaftVersionRecord {
            kraft_version,
            ..Default::default()
        };
        [
            ControlRecord::KRaftVersion(level),
            ControlRecord::KRaftVoters(self.to_record()),
        ]
    }

    pub fn ids(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.voters.keys().copied()
    }

    /// Returns whether a node with this id is a voter, whatever its directory.
    pub fn contains(&self, id: NodeId) -> bool {
        self.voters.contains_key(&id)
    }

    /// Returns a voter other than `id` that has one of these addresses.
    pub(crate) fn other_at(&self, id: NodeId, endpoints: &[Endpoint]) -> Option<NodeId> {
        let is_same = |one: &Endpoint| {
            endpoints
                .iter()
                .any(|it| it.port == one.port && it.host.eq_ignore_ascii_case(&one.host))
        };
        let mut others = self.voters.iter().filter(|(other, _)| **other != id);
        others
            .find(|(_, voter)| voter.endpoints.iter().any(is_same))
            .map(|(other, _)| *other)
    }

    /// Describes the problem if a node asks for a local host, such as `localhost`, in a quorum that is not local. Only
    /// the listener on which voters reach each other matters, and only an address that the voter does not have yet.
    pub(crate) fn local_address(
        &self,
        id: NodeId,
        endpoints: &[Endpoint],
        listener_name: &str,
    ) -> Option<String> {
        let asked = endpoints
            .iter()
            .find(|it| it.listener_name == listener_name)?;
        let is_new = self.endpoint(id, listener_name) != Some(asked);
        (is_new && is_local(&asked.host) && self.spread(listener_name) != Spread::Local).then(
            || {
                format!(
                    "Other machines cannot reach controller {id} at {}. Set a host that they can \
                     reach in the advertised.listeners of that controller.",
                    host_port(&asked.host, asked.port)
                )
            },
        )
    }

    /// Refuses a [`VoterSet::local_address`] if the voters run on several machines. Otherwise only logs it.
    pub(crate) fn check_address(
        &self,
        id: NodeId,
        endpoints: &[Endpoint],
        listener_name: &str,
    ) -> Result<(), String> {
        let Some(problem) = self.local_address(id, endpoints, listener_name) else {
            return Ok(());
        };
        let is_refused = self.refuses_address(id, endpoints, listener_name);
        tracing::warn!(is_refused, "{problem}");
        if is_refused { Err(problem) } else { Ok(()) }
    }

    /// Returns whether an address is local, although the voters are on several machines.
    pub(crate) fn refuses_address(
        &self,
        id: NodeId,
        endpoints: &[Endpoint],
        listener_name: &str,
    ) -> bool {
        self.local_address(id, endpoints, listener_name).is_some()
            && self.spread(listener_name) == Spread::SeveralMachines
    }

    fn spread(&self, listener_name: &str) -> Spread {
        let endpoints = self.ids().filter_map(|id| self.endpoint(id, listener_name));
        Spread::of(endpoints.map(|endpoint| endpoint.host.as_str()))
    }

    /// Returns whether this replica is a voter.
    pub fn has(&self, replica: ReplicaKey) -> bool {
        self.key(replica.id).is_some_and(|key| key.matches(replica))
    }

    /// Returns whether this replica is a voter, and there is no other one.
    pub fn is_only(&self, replica: ReplicaKey) -> bool {
        self.size() == 1 && self.has(replica)
    }

    pub fn key(&self, id: NodeId) -> Option<ReplicaKey> {
        let directory_id = self.voters.get(&id)?.directory_id;
        Some(ReplicaKey { id, directory_id })
    }

    pub fn keys(&self) -> impl Iterator<Item = ReplicaKey> + '_ {
        self.iter().map(|(id, voter)| ReplicaKey {
            id,
            directory_id: voter.directory_id,
        })
    }

    pub fn get(&self, id: NodeId) -> Option<&Voter> {
        self.voters.get(&id)
    }

    /// Returns the endpoint of a voter for this listener. If it has none, returns the first one.
    pub fn endpoint(&self, id: NodeId, listener_name: &str) -> Option<&Endpoint> {
        let endpoints = &self.voters.get(&id)?.endpoints;
        let named = endpoints
            .iter()
            .find(|it| it.listener_name == listener_name);
        named.or(endpoints.first())
    }

    pub fn iter(&self) -> impl Iterator<Item = (NodeId, &Voter)> {
        self.voters.iter().map(|(id, voter)| (*id, voter))
    }

    /// Returns the number of voters.
    pub fn size(&self) -> usize {
        self.voters.len()
    }

    /// See [`majority`].
    pub fn majority(&self) -> usize {
        majority(self.voters.len())
    }

    /// Returns the set with this voter added, or changed if it is there already.
    pub(crate) fn with(&self, id: NodeId, voter: Voter) -> VoterSet {
        let mut set = self.clone();
        set.voters.insert(id, voter);
        set
    }

    pub(crate) fn without(&self, id: NodeId) -> VoterSet {
        let mut set = self.clone();
        set.voters.remove(&id);
        set
    }
}

/// Returns how many of `voters` form a majority: more than half.
pub fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// Returns how many voters must have a log before a leader can be elected. In a static quorum of two, every committed
/// record was on both disks. So a voter with a blank disk votes for the other one.
pub fn needed_logs(voters: usize, is_dynamic: bool) -> usize {
    if voters == 2 && !is_dynamic {
        1
    } else {
        majority(voters)
    }
}
