//! The plan that the controller carries out, as dynamic settings. Later releases read it, so the format must not
//! change.
//!
//! `kraftd.plan` is a header in JSON. `kraftd.plan.0` and the following keys are the pieces of one text, which has a
//! word for each move: `TOPIC_ID:PARTITION:FROM:TO:BYTES`. An empty topic id repeats the previous one.
//!
//! A command sends these keys as settings of all brokers. The controller checks them, and stores them under its own
//! node id, so that no broker reconfigures itself for them.

use std::collections::BTreeSet;

use kraftd_base::words::{counted, joined};
use kraftd_protocol::{ErrorCode, NodeId, Uuid, records::ConfigRecord};
use serde::{Deserialize, Serialize};

use super::{
    command::Command,
    operator_requests::{self, DRAIN, Mode, ON, REBALANCE, RUNNING},
    planned_move::{Move, Staleness, Status},
};
use crate::{
    ApiError, State,
    configs::{Values, minimum::Minimum},
    partitions::Replicas,
    topics::TopicIdPartition,
};

pub const PLAN: &str = "kraftd.plan";

pub(crate) const MAX_MOVES: usize = 100_000;
/// A setting has at most 32,767 bytes, and all pieces must fit into one batch of 8 MiB.
const PIECE_BYTES: usize = 32_000;
const MAX_PIECES: usize = 250;
/// The ledger must have room for each move.
const MAX_REPLICAS: usize = 100;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Header {
    /// The CRC-32C of the text of the moves.
    pub id: u32,
    /// The plan that was stored when this one was made.
    pub replaces: Option<u32>,
    /// The command that has made the plan. `None` if the controller has, for a request that came without a plan.
    pub command: Option<Command>,
    /// The brokers that the plan empties. Without any, it is a rebalance.
    pub drains: BTreeSet<NodeId>,
    pub moves: usize,
    /// The number of moves that did not fit.
    pub postponed: usize,
}

#[derive(Clone, Debug)]
pub struct StoredPlan {
    pub header: Header,
    text: String,
}

/// Why the controller does not accept a plan.
#[derive(Debug, thiserror::Error)]
pub enum Refusal {
    #[error(
        "The plan is malformed, or has more than {MAX_MOVES} moves. Make it with `kraftd broker drain` or `kraftd rebalance`."
    )]
    Malformed,
    #[error(
        "The names of the topics and brokers have more than {PIECE_BYTES} bytes. Name fewer at a time."
    )]
    LongCommand,
    #[error(
        "The plan is stale, because another drain or rebalance has begun or ended. Run the command again."
    )]
    Replaced,
    #[error(
        "The plan is invalid for {0}. Each partition needs one move, to between 1 and {MAX_REPLICAS} different brokers that stay."
    )]
    InvalidMove(String),
    #[error("The plan is stale for {0}: {1}. Make a new plan.")]
    Stale(String, Staleness),
}

impl Header {
    /// Whether the plan is for all these drains, or without any, for a rebalance.
    pub(super) fn covers(&self, drains: &BTreeSet<NodeId>) -> bool {
        self.drains.is_empty() == drains.is_empty() && self.drains.is_superset(drains)
    }

    fn json(&self) -> String {
        serde_json::to_string(self).expect("a header has no maps")
    }
}

impl StoredPlan {
    /// Encodes the first moves, as many as fit.
    pub fn new(
        state: &State,
        command: Option<Command>,
        drains: BTreeSet<NodeId>,
        moves: &[Move],
    ) -> StoredPlan {
        let (mut text, mut count, mut last_topic) = (String::new(), 0, None);
        for it in moves.iter().take(MAX_MOVES) {
            let word = encode(it, last_topic.replace(it.key.topic_id));
            if text.len() + word.len() > MAX_PIECES * PIECE_BYTES {
                break;
            }
            text += &word;
            count += 1;
        }
        let header = Header {
            id: crc32c::crc32c(text.as_bytes()),
            replaces: state.operator_requests().plan().map(|it| it.id),
            command,
            drains,
            moves: count,
            postponed: moves.len() - count,
        };
        StoredPlan { header, text }
    }

    pub fn read(state: &State) -> Option<StoredPlan> {
        StoredPlan::of(&state.configs.of(&operator_requests::resource(Some(
            state.operator_requests().plan_owner()?,
        ))))
    }

    fn of(values: &Values) -> Option<StoredPlan> {
        let pieces = (0..MAX_PIECES).map_while(|index| values.get(&piece_key(index)));
        Some(StoredPlan {
            header: serde_json::from_str(values.get(PLAN)?).ok()?,
            text: pieces.map(String::as_str).collect(),
        })
    }

    /// Returns the moves, unless they are malformed. Any client could write them under a Java controller.
    pub fn moves(&self, state: &State) -> Result<Vec<Move>, Refusal> {
        let is_whole = self.text.is_ascii()
            && self.text.len() <= MAX_PIECES * PIECE_BYTES
            && self.header.id == crc32c::crc32c(self.text.as_bytes());
        let mut topic_id = None;
        let words = self.text.split_ascii_whitespace().take(MAX_MOVES + 1);
        let moves: Option<Vec<Move>> = words.map(|word| decode(word, &mut topic_id)).collect();
        let moves = moves.filter(|it| is_whole && it.len() <= MAX_MOVES);
        let (moves, mut keys) = (moves.ok_or(Refusal::Malformed)?, BTreeSet::new());
        for it in &moves {
            let stays = it.new_brokers().all(|id| !self.header.drains.contains(&id));
            if !(keys.insert(it.key) && is_valid(&it.from) && is_valid(&it.to) && stays) {
                return Err(Refusal::InvalidMove(state.topics.partition_name(it.key)));
            }
        }
        Ok(moves)
    }

    /// Checks that the plan fits the cluster as it is now. It may be the stored one, or be partly done.
    pub fn check(&self, state: &State) -> Result<(), Refusal> {
        let (header, moves) = (&self.header, self.moves(state)?);
        if header.command.is_none() || header.drains.iter().any(|id| state.is_gone(*id)) {
            return Err(Refusal::Malformed);
        }
        if header.json().len() > PIECE_BYTES {
            return Err(Refusal::LongCommand);
        }
        let stored = state.operator_requests().plan().map(|it| it.id);
        let knows_drains = state
            .operator_requests()
            .draining()
            .all(|id| header.drains.contains(&id));
        if !knows_drains || ![header.replaces, Some(header.id)].contains(&stored) {
            return Err(Refusal::Replaced);
        }
        let minimum = Minimum::stored(state);
        moves
            .iter()
            .try_for_each(|it| match it.status(state, minimum) {
                // The running plan has begun more moves since this one was made. Only these partitions are left for
                // another run.
                Status::Stale(Staleness::Reassigned) if stored.is_some() => Ok(()),
                Status::Stale(why) => Err(Refusal::Stale(state.topics.partition_name(it.key), why)),
                Status::Pending | Status::UnderWay | Status::Done => Ok(()),
            })
    }

    pub fn settings(&self) -> Values {
        let pieces = self.text.as_bytes().chunks(PIECE_BYTES).enumerate();
        let pieces =
            pieces.map(|(index, it)| (piece_key(index), String::from_utf8_lossy(it).into_owned()));
        pieces
            .chain([(PLAN.to_owned(), self.header.json())])
            .collect()
    }

    /// Returns the records that replace the stored plan with this one, and begin its requests. `own` is the id of this
    /// controller.
    pub(super) fn records(&self, state: &State, own: NodeId) -> Vec<ConfigRecord> {
        let (drains, requests) = (&self.header.drains, state.operator_requests());
        let begun = drains
            .iter()
            .filter(|id| requests.stored_mode(**id) != Some(Mode::Draining));
        let mut records = Vec::from_iter(
            begun.map(|id| operator_requests::record(Some(*id), DRAIN, Some(RUNNING))),
        );
        // The operator's rebalance ends with its plan, because the controller cannot make that one again.
        let is_planned = requests
            .plan()
            .is_some_and(|it| it.drains.is_empty() && it.command.is_some());
        match (drains.is_empty(), requests.rebalance) {
            (true, false) => records.push(operator_requests::record(None, REBALANCE, Some(ON))),
            (false, true) if is_planned => {
                records.push(operator_requests::record(None, REBALANCE, None))
            }
            _ => {}
        }
        records.extend(removal(state));
        let owner = operator_requests::resource(Some(own));
        records.extend(
            self.settings()
                .into_iter()
                .map(|(key, value)| owner.record(&key, Some(value))),
        );
        records
    }
}

/// If a client's changes contain a plan, checks it, and replaces its keys with the records that store it.
pub(crate) fn accept(
    state: &State,
    own: NodeId,
    altered: &mut Vec<ConfigRecord>,
) -> Result<(), ApiError> {
    let sent = altered.extract_if(.., |it| {
        is_key(&it.name) && operator_requests::scope(it) == Some(None)
    });
    let values: Values = sent.filter_map(|it| Some((it.name, it.value?))).collect();
    if values.is_empty() {
        return Ok(());
    }
    let refuse = |refusal: Refusal| ApiError::new(ErrorCode::INVALID_CONFIG, refusal.to_string());
    let plan = StoredPlan::of(&values).ok_or_else(|| refuse(Refusal::Malformed))?;
    plan.check(state).map_err(refuse)?;
    altered.extend(plan.records(state, own));
    Ok(())
}

/// Returns the records that remove the stored plan.
pub(super) fn removal(state: &State) -> Vec<ConfigRecord> {
    let Some(owner) = state
        .operator_requests()
        .plan_owner()
        .map(|id| operator_requests::resource(Some(id)))
    else {
        return Vec::new();
    };
    let values = state.configs.of(&owner);
    values
        .keys()
        .filter(|key| is_key(key))
        .map(|key| owner.record(key, None))
        .collect()
}

pub(crate) fn is_key(key: &str) -> bool {
    key.strip_prefix(PLAN)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Puts the record of a new header into words.
pub(crate) fn describe(record: &ConfigRecord) -> Option<String> {
    let header: Header =
        serde_json::from_str(record.value.as_deref().filter(|_| record.name == PLAN)?).ok()?;
    let planner = header
        .command
        .map_or("the controller".to_owned(), |it| format!("`{it}`"));
    Some(format!(
        "{planner} planned {}",
        counted(header.moves, "move")
    ))
}

fn piece_key(index: usize) -> String {
    format!("{PLAN}.{index}")
}

fn encode(it: &Move, last_topic: Option<Uuid>) -> String {
    let topic = joined(Some(it.key.topic_id).filter(|id| last_topic != Some(*id)));
    let (from, to, bytes) = (joined(&it.from), joined(&it.to), joined(it.bytes));
    format!("{topic}:{}:{from}:{to}:{bytes} ", it.key.partition_id)
}

fn decode(word: &str, topic_id: &mut Option<Uuid>) -> Option<Move> {
    let mut fields = word.splitn(5, ':');
    let [topic, partition, from, to, bytes] = [(); 5].map(|()| fields.next());
    if !topic?.is_empty() {
        *topic_id = topic?.parse().ok();
    }
    let ids = |list: &str| -> Option<Replicas> {
        let ids = list.split_terminator(',').take(MAX_REPLICAS + 1);
        ids.map(|id| id.parse().ok().map(NodeId)).collect()
    };
    Some(Move {
        key: TopicIdPartition {
            topic_id: (*topic_id)?,
            partition_id: partition?.parse().ok()?,
        },
        from: ids(from?)?,
        to: ids(to?)?,
        bytes: bytes?.parse().ok(),
    })
}

fn is_valid(ids: &[NodeId]) -> bool {
    (1..=MAX_REPLICAS).contains(&ids.len())
        && (1..ids.len()).all(|at| !ids[..at].contains(&ids[at]))
}
