//! What operators have asked for, and the dynamic broker settings that store it.

use std::{collections::BTreeSet, fmt, sync::Arc};

use imbl::{OrdMap, OrdSet};
use kraftd_protocol::{
    ErrorCode, NodeId,
    records::{ConfigRecord, MetadataRecord},
};
use kraftd_security::Operation;
use serde::{Deserialize, Serialize};

use super::{
    command::Command,
    ledger::LEDGER,
    plan::Goal,
    stored_plan::{self, Header, PLAN},
    throttle,
};
use crate::{
    ApiError, State,
    access::Access,
    configs::{ConfigResource, ResourceType},
};

/// A key of one broker: [`ON`] if it leads only what no other broker can.
pub const MAINTENANCE: &str = "kraftd.maintenance";
/// A key of one broker: [`RUNNING`] while its replicas move away, and then [`DONE`], or [`INCOMPLETE`] if its plan has
/// left some. It gets no new ones.
pub const DRAIN: &str = "kraftd.drain";
/// A key of all brokers: [`ON`] until the rebalance has ended. Unless it was cancelled, it is [`DONE`] just before it
/// is removed.
pub const REBALANCE: &str = "kraftd.rebalance";
/// A key of all brokers: bytes per second for each broker, or [`UNLIMITED`]. It is removed when the moves have ended.
pub const THROTTLE: &str = "kraftd.moves.throttle";

pub const ON: &str = "true";
pub const RUNNING: &str = "running";
pub const DONE: &str = "done";
pub const INCOMPLETE: &str = "incomplete";
pub const UNLIMITED: &str = "none";
/// Less than half of a gigabit link.
pub(crate) const DEFAULT_THROTTLE: u64 = 50_000_000;

/// A copy of those settings, because every election looks at them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OperatorRequests {
    maintained: OrdSet<NodeId>,
    drains: OrdMap<NodeId, Mode>,
    pub rebalance: bool,
    /// The value of [`THROTTLE`], if it is set.
    throttle: Option<Option<u64>>,
    /// The node among whose settings the ledger is.
    pub(super) ledger: Option<NodeId>,
    /// The same for the stored plan, with its header.
    plan: Option<(NodeId, Arc<Header>)>,
}

/// What an operator has asked of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Mode {
    Maintenance,
    Draining,
    PartlyDrained,
    Drained,
}

impl OperatorRequests {
    /// Ignores values that [`check`] refuses. A Java controller accepts them.
    pub(crate) fn replay(&mut self, record: &ConfigRecord) {
        let value = record.value.as_deref();
        match (record.name.as_str(), scope(record)) {
            (MAINTENANCE, Some(Some(id))) if value == Some(ON) => _ = self.maintained.insert(id),
            (MAINTENANCE, Some(Some(id))) => _ = self.maintained.remove(&id),
            (DRAIN, Some(Some(id))) => match value {
                Some(RUNNING) => _ = self.drains.insert(id, Mode::Draining),
                Some(INCOMPLETE) => _ = self.drains.insert(id, Mode::PartlyDrained),
                Some(DONE) => _ = self.drains.insert(id, Mode::Drained),
                _ => _ = self.drains.remove(&id),
            },
            (REBALANCE, Some(None)) => self.rebalance = value == Some(ON),
            (THROTTLE, Some(None)) => self.throttle = value.and_then(parse_throttle),
            (LEDGER, Some(Some(id))) => self.ledger = value.map(|_| id),
            (PLAN, Some(Some(id))) => {
                self.plan =
                    value.and_then(|it| Some((id, Arc::new(serde_json::from_str(it).ok()?))))
            }
            _ => {}
        }
    }

    pub fn plan(&self) -> Option<&Header> {
        self.plan.as_ref().map(|(_, header)| &**header)
    }

    /// Returns the command whose plan runs as a rebalance.
    pub fn running_rebalance(&self) -> Option<Command> {
        let header = self
            .plan()
            .filter(|it| self.rebalance && it.drains.is_empty())?;
        Some(
            header
                .command
                .clone()
                .unwrap_or(Command::of(Goal::Rebalance)),
        )
    }

    pub(super) fn plan_owner(&self) -> Option<NodeId> {
        self.plan.as_ref().map(|(id, _)| *id)
    }

    /// Returns the mode that the settings have. [`State::mode`] is the one to show.
    pub fn stored_mode(&self, id: NodeId) -> Option<Mode> {
        self.drains
            .get(&id)
            .copied()
            .or(self.maintains(id).then_some(Mode::Maintenance))
    }

    /// Whether a broker is in maintenance, and so leads only what no other broker can.
    #[inline]
    pub fn maintains(&self, id: NodeId) -> bool {
        self.maintained.contains(&id)
    }

    pub fn maintained(&self) -> impl Iterator<Item = NodeId> {
        self.maintained.iter().copied()
    }

    /// Whether the controller places no replicas on a broker.
    pub fn avoids(&self, id: NodeId) -> bool {
        self.drains.contains_key(&id)
    }

    pub fn draining(&self) -> impl Iterator<Item = NodeId> {
        self.drains
            .iter()
            .filter(|(_, mode)| **mode == Mode::Draining)
            .map(|(id, _)| *id)
    }

    /// Returns the bytes per second that each broker may copy for moves.
    pub fn throttle(&self) -> Option<u64> {
        self.throttle.unwrap_or(Some(DEFAULT_THROTTLE))
    }

    /// Whether moves are under way, or their throttles are not removed yet.
    pub(crate) fn has_ledger(&self) -> bool {
        self.ledger.is_some()
    }
}

impl State {
    #[inline]
    pub fn operator_requests(&self) -> &OperatorRequests {
        &self.operator_requests
    }

    /// Returns the mode of a broker. It is drained only while it is empty: a Java leader may have given it replicas.
    pub fn mode(&self, id: NodeId) -> Option<Mode> {
        match self.operator_requests().stored_mode(id)? {
            Mode::Drained if self.topics.has_replica_on(id) => Some(Mode::PartlyDrained),
            mode => Some(mode),
        }
    }

    /// Whether the controller may have something to do for an operator's request.
    pub fn has_open_operator_requests(&self) -> bool {
        let requests = self.operator_requests();
        let is_open = |(id, mode): (&NodeId, &Mode)| *mode != Mode::Drained || self.is_gone(*id);
        requests.rebalance
            || requests.throttle.is_some()
            || requests.has_ledger()
            || requests.plan.is_some()
            || !requests.maintained.is_empty()
            || requests.drains.iter().any(is_open)
    }

    /// Whether a move to a broker can begin. One in maintenance may stop at any time.
    pub fn can_take_replicas(&self, id: NodeId) -> bool {
        self.brokers.is_active(id) && !self.operator_requests().maintains(id)
    }

    /// Whether a broker may be the target of a move, now or when it is back.
    pub fn may_get_replicas(&self, id: NodeId) -> bool {
        self.brokers
            .get(id)
            .is_some_and(|it| it.has_uncordoned_directory())
            && !self.operator_requests().avoids(id)
    }

    /// Returns the drains that have not ended. A broker that was the target of moves is empty as soon as they get
    /// another target. Its drain lasts while they run, or they would count as cancelled.
    pub(super) fn open_drains(&self, has_moves: bool) -> BTreeSet<NodeId> {
        let draining = self.operator_requests().draining();
        let (full, mut empty): (BTreeSet<_>, _) =
            draining.partition(|id| self.topics.has_replica_on(*id));
        empty.retain(|id| {
            has_moves
                && self
                    .operator_requests()
                    .plan()
                    .is_some_and(|it| it.drains.contains(id))
        });
        if full.is_empty() { empty } else { full }
    }

    /// Returns the records that end all drains but the `open` ones, and remove requests that no longer apply.
    pub(super) fn fulfilled_requests(&self, open: &BTreeSet<NodeId>) -> Vec<MetadataRecord> {
        let (requests, mut records) = (self.operator_requests(), Vec::new());
        for (id, mode) in requests.drains.iter().filter(|(id, _)| !open.contains(id)) {
            if self.is_gone(*id) {
                records.push(set(Some(*id), DRAIN, None));
            } else if *mode != Mode::Drained && !self.topics.has_replica_on(*id) {
                tracing::info!("Broker {id} is drained: it has no replicas.");
                records.push(set(Some(*id), DRAIN, Some(DONE.to_owned())));
            }
        }
        let gone = requests.maintained.iter().filter(|id| self.is_gone(**id));
        records.extend(gone.map(|id| set(Some(*id), MAINTENANCE, None)));
        if requests.throttle.is_some() && open.is_empty() && !requests.rebalance {
            records.push(set(None, THROTTLE, None));
        }
        records
    }

    /// Whether the broker is unregistered and has no replicas. A new broker may get its id.
    pub fn is_gone(&self, id: NodeId) -> bool {
        !self.brokers.contains(id) && !self.topics.has_replica_on(id)
    }
}

/// Returns the resource of one broker, or of all.
pub fn resource(broker: Option<NodeId>) -> ConfigResource {
    let name = broker.map_or(String::new(), |id| id.to_string());
    ConfigResource::new(ResourceType::BROKER, name)
}

/// Returns the record that sets or removes a key of one broker, or of all.
pub(super) fn set(broker: Option<NodeId>, key: &str, value: Option<String>) -> MetadataRecord {
    resource(broker).record(key, value).into()
}

pub(super) fn record(broker: Option<NodeId>, key: &str, value: Option<&str>) -> ConfigRecord {
    resource(broker).record(key, value.map(str::to_owned))
}

/// Whether an operator sets this key. The controller stores its plan and its ledger under others.
pub fn is_key(key: &str) -> bool {
    [MAINTENANCE, DRAIN, REBALANCE, THROTTLE].contains(&key)
}

pub(crate) fn is_own_key(key: &str) -> bool {
    is_key(key) || key == LEDGER || stored_plan::is_key(key)
}

/// Whether a record without a known author is the ledger or a throttle of the mover.
pub(crate) fn is_of_mover(state: &State, record: &ConfigRecord) -> bool {
    let is_throttle = [throttle::LIST, throttle::RATE].contains(&record.name.as_str());
    record.name == LEDGER || (state.operator_requests().has_ledger() && is_throttle)
}

/// Checks a change that a client asks for. It may remove each of these keys, except those of the stored plan.
pub(crate) fn check(access: Access, record: &ConfigRecord) -> Result<(), ApiError> {
    let key = record.name.as_str();
    if ResourceType(record.resource_type) != ResourceType::BROKER || !is_own_key(key) {
        return Ok(());
    }
    if !access.allows_on_cluster(Operation::ALTER) {
        let message = format!(
            "{key} moves partitions or leaders, so it needs the permission ALTER on the cluster."
        );
        return Err(ApiError::new(
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
            message,
        ));
    }
    let (value, is_plan) = (
        record.value.as_deref().unwrap_or_default(),
        stored_plan::is_key(key),
    );
    let reason = match (key, scope(record)) {
        (_, Some(None)) if is_plan => return Ok(()),
        _ if is_plan => {
            "can only be changed by the controller. To remove it, cancel the drain or the rebalance"
        }
        _ if record.value.is_none() => return Ok(()),
        (MAINTENANCE, Some(Some(_))) | (REBALANCE, Some(None)) if value == ON => return Ok(()),
        (DRAIN, Some(Some(_))) if value == RUNNING => return Ok(()),
        (THROTTLE, Some(None)) if parse_throttle(value).is_some() => return Ok(()),
        (MAINTENANCE, _) => "can only be set to true, for one broker",
        (DRAIN, _) => "can only be set to running, for one broker",
        (REBALANCE, _) => "can only be set to true, for all brokers",
        (THROTTLE, _) => "can only be set to a positive number or none, for all brokers",
        _ => "can only be set by the controller",
    };
    Err(ApiError::new(
        ErrorCode::INVALID_CONFIG,
        format!("{key} {reason}."),
    ))
}

/// Puts the change of a request into words. `owner` names the broker.
pub(crate) fn describe(
    key: &str,
    owner: &str,
    old: Option<&str>,
    new: Option<&str>,
) -> Option<String> {
    Some(match (key, old, new) {
        _ if old == new => return None,
        (MAINTENANCE, _, Some(ON)) => format!("the maintenance of {owner} began"),
        (MAINTENANCE, Some(ON), _) => format!("the maintenance of {owner} ended"),
        (DRAIN, _, Some(RUNNING)) => format!("the drain of {owner} began"),
        (DRAIN, _, Some(DONE)) => format!("{owner} is drained"),
        (DRAIN, _, Some(INCOMPLETE)) => format!("the drain of {owner} has left some replicas"),
        (DRAIN, Some(RUNNING | INCOMPLETE), _) => format!("the drain of {owner} ended"),
        (DRAIN, Some(DONE), _) => format!("{owner} is no longer kept empty"),
        (REBALANCE, _, Some(ON)) => "a rebalance began".to_owned(),
        (REBALANCE, _, Some(DONE)) => "the rebalance ended".to_owned(),
        (REBALANCE, Some(ON), _) => "the rebalance was cancelled".to_owned(),
        (THROTTLE, _, Some(value)) => match parse_throttle(value)? {
            Some(rate) => format!("moves were limited to {rate} bytes per second"),
            None => "moves were set to run without a throttle".to_owned(),
        },
        _ => return None,
    })
}

/// Returns the broker of a record, or `Some(None)` for all brokers.
pub(super) fn scope(record: &ConfigRecord) -> Option<Option<NodeId>> {
    let name = &record.resource_name;
    let id = || {
        name.parse()
            .ok()
            .map(NodeId)
            .filter(|id| id.to_string() == *name)
    };
    match ResourceType(record.resource_type) {
        ResourceType::BROKER if name.is_empty() => Some(None),
        ResourceType::BROKER => id().map(Some),
        ResourceType(_) => None,
    }
}

/// Brokers read a rate as a positive `long`.
fn parse_throttle(text: &str) -> Option<Option<u64>> {
    match text {
        UNLIMITED => Some(None),
        _ => text
            .parse::<i64>()
            .ok()
            .filter(|rate| *rate > 0)
            .map(|rate| Some(rate as u64)),
    }
}

impl fmt::Display for Mode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Mode::Maintenance => "in maintenance",
            Mode::Draining => "draining",
            Mode::PartlyDrained => "partly drained",
            Mode::Drained => "drained",
        })
    }
}
