//! Places the replicas of new partitions on brokers. They are spread over racks, then over brokers, so that leaders
//! and followers are balanced (`StripedReplicaPlacer`, KIP-36).

use std::{cell::Cell, collections::BTreeMap};

use kraftd_base::words::{brokers, joined};
use kraftd_protocol::{ErrorCode, NodeId};
use rand::{RngExt, seq::SliceRandom};
use rand_chacha::ChaCha8Rng;

use crate::{ApiError, State, brokers::Broker};

/// The replicas that one request may place: 10,000 partitions with twenty each.
const MAX_REPLICAS: usize = 200_000;

/// What all topics of one request share: the brokers that may get replicas, and the number of replicas so far.
pub(super) struct Placement {
    racks: Vec<Rack>,
    count: usize,
    unfenced: usize,
    /// The brokers that get no replicas because they are drained.
    drained: Vec<NodeId>,
    placed_replicas: Cell<usize>,
}

/// Chooses the replicas of one partition after the other.
pub(super) struct Placer<'a> {
    rng: &'a mut ChaCha8Rng,
    placement: &'a Placement,
    racks: Vec<Rack>,
    /// Number of partitions placed since the last shuffle.
    round: usize,
    /// The rack where the search for the next partition's leader begins.
    first_rack: usize,
}

#[derive(Clone, Default)]
struct Rack {
    unfenced: Ring,
    fenced: Ring,
}

/// A circular list of brokers. Each partition goes through it at most once, starting one broker later than the last
/// one.
#[derive(Clone, Default)]
struct Ring {
    brokers: Vec<NodeId>,
    start: usize,
    taken: usize,
    round: usize,
}

impl Ring {
    fn next(&mut self, round: usize) -> Option<NodeId> {
        let count = self.brokers.len();
        if self.round != round {
            self.round = round;
            self.taken = 0;
            self.start = (self.start + 1) % count.max(1);
        }
        if self.taken >= count {
            return None;
        }
        self.taken += 1;
        Some(self.brokers[(self.taken - 1 + self.start) % count])
    }
}

impl Rack {
    fn next(&mut self, round: usize) -> Option<NodeId> {
        self.unfenced
            .next(round)
            .or_else(|| self.fenced.next(round))
    }

    fn rings(&mut self) -> [&mut Ring; 2] {
        [&mut self.fenced, &mut self.unfenced]
    }
}

impl Placement {
    pub(super) fn of(state: &State) -> Placement {
        let mut racks: BTreeMap<Option<&str>, Rack> = BTreeMap::new();
        let (mut count, mut unfenced) = (0, 0);
        // A broker in controlled shutdown gets no replicas. A fenced broker does, since it is expected to return.
        let usable = |broker: &Broker| broker.fenced || !broker.in_controlled_shutdown;
        for (id, broker) in state
            .brokers
            .iter()
            .filter(|(id, broker)| usable(broker) && !is_avoided(state, *id, broker))
        {
            let rack = racks.entry(broker.rack.as_deref()).or_default();
            count += 1;
            if broker.fenced {
                rack.fenced.brokers.push(id);
            } else {
                unfenced += 1;
                rack.unfenced.brokers.push(id);
            }
        }
        let ids = state.brokers.iter().map(|(id, _)| id);
        Placement {
            racks: racks.into_values().collect(),
            count,
            placed_replicas: Cell::new(0),
            unfenced,
            drained: ids
                .filter(|id| state.operator_requests().avoids(*id))
                .collect(),
        }
    }
}

/// Returns whether the operator keeps new replicas away from a broker.
pub(super) fn is_avoided(state: &State, id: NodeId, broker: &Broker) -> bool {
    state.operator_requests().avoids(id) || !broker.has_uncordoned_directory()
}

impl<'a> Placer<'a> {
    pub(super) fn new(placement: &'a Placement, rng: &'a mut ChaCha8Rng) -> Placer<'a> {
        let mut racks = placement.racks.clone();
        for ring in racks.iter_mut().flat_map(Rack::rings) {
            if !ring.brokers.is_empty() {
                ring.start = rng.random_range(0..ring.brokers.len());
            }
        }
        let first_rack = if racks.is_empty() {
            0
        } else {
            rng.random_range(0..racks.len())
        };
        Placer {
            rng,
            placement,
            racks,
            round: 0,
            first_rack,
        }
    }

    /// Returns the replicas of the next partition, with the leader first.
    pub(super) fn place(&mut self, replication_factor: i16) -> Result<Vec<NodeId>, ApiError> {
        self.check(replication_factor)?;
        self.placement
            .placed_replicas
            .update(|it| it + replication_factor as usize);
        if self.placement.placed_replicas.get() > MAX_REPLICAS {
            let message = format!(
                "One request may create at most {MAX_REPLICAS} replicas. Create fewer partitions at once."
            );
            return Err(ApiError::new(ErrorCode::POLICY_VIOLATION, message));
        }
        if self.round == self.placement.unfenced && self.placement.unfenced > 1 {
            self.shuffle();
            self.round = 0;
        }
        self.first_rack %= self.racks.len();
        let (leader_rack, leader) = self.next_leader();
        let mut replicas = vec![leader];
        let mut skip = Some(leader_rack);
        let mut rack = self.first_rack;
        while replicas.len() < replication_factor as usize {
            // The leader's rack already had its turn in the first pass.
            if skip == Some(rack) {
                skip = None;
            } else {
                replicas.extend(self.racks[rack].next(self.round));
            }
            rack = (rack + 1) % self.racks.len();
        }
        self.round += 1;
        self.first_rack += 1;
        Ok(replicas)
    }

    fn next_leader(&mut self) -> (usize, NodeId) {
        let count = self.racks.len();
        let mut racks = (0..count).map(|step| (self.first_rack + step) % count);
        let round = self.round;
        let found = racks.find_map(|rack| {
            self.racks[rack]
                .unfenced
                .next(round)
                .map(|leader| (rack, leader))
        });
        found.expect("a round is as long as there are unfenced brokers, and there is one")
    }

    fn shuffle(&mut self) {
        self.racks.shuffle(self.rng);
        for ring in self.racks.iter_mut().flat_map(Rack::rings) {
            ring.brokers.shuffle(self.rng);
        }
    }

    fn check(&self, replication_factor: i16) -> Result<(), ApiError> {
        let refuse = |message: String| {
            Err(ApiError::new(
                ErrorCode::INVALID_REPLICATION_FACTOR,
                message,
            ))
        };
        if replication_factor <= 0 {
            return refuse(format!(
                "Invalid replication factor {replication_factor}: the replication factor must be \
                 positive."
            ));
        }
        let drained = match &self.placement.drained[..] {
            [] => String::new(),
            ids => format!(
                " A drain keeps {} empty. To end it, run: kraftd broker drain {} --cancel",
                brokers(ids),
                joined(ids)
            ),
        };
        if self.placement.unfenced == 0 {
            return refuse(format!(
                "All brokers are currently fenced, or have all their log directories cordoned.{drained}"
            ));
        }
        if replication_factor as usize > self.placement.count {
            return refuse(format!(
                "The target replication factor of {replication_factor} cannot be reached because \
                 only {} broker(s) are registered or some brokers have all their log directories \
                 cordoned.{drained}",
                self.placement.count
            ));
        }
        Ok(())
    }
}
