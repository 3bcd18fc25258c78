//! Follows the committed log, as a broker does. The nemesis finds the leaders here, and the checker the committed
//! records.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard, PoisonError},
};

use bytes::Bytes;
use kraftd_controller::replay;
use kraftd_metadata::{State, topics::Mark};
use kraftd_node::client::quorum::{FETCH_VERSION, fetch_request};
use kraftd_protocol::{
    BrokerEpoch, ErrorCode, NodeId, Offset, OffsetAndEpoch, record_batch::RecordBatch,
};

use super::{
    finder::Active,
    history::{Event, History, LeaderChange, QUORUM},
};

/// The beginning of the names of the topics that the metadata workload creates.
pub(crate) const PHANTOM_TOPICS: &str = "kraftd-chaos-member";
/// The history has the leaders of at most this many partitions.
const MAX_WATCHED: usize = 24;

/// Whether a topic is on real brokers.
pub(crate) fn is_real(topic: &str) -> bool {
    !topic.starts_with(PHANTOM_TOPICS)
}

/// A copy of the committed log, without a gap.
#[derive(Default)]
pub(crate) struct LogCopy {
    pub batches: Vec<RecordBatch>,
    end: OffsetAndEpoch,
}

/// Why a copy could not be brought up to date.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Interruption {
    /// The node does not answer, or no longer leads.
    NoLeader,
    /// The leader lacks the records from this offset on. They were removed from the copy.
    Diverged(Offset),
    /// The leader has deleted the next records.
    Deleted,
    /// The response is one that no leader may give. The text says what the node has done.
    Malformed(String),
}

impl LogCopy {
    /// Fetches everything that this leader knows to be committed. An empty copy begins after the leader's snapshot.
    pub(super) fn catch_up(&mut self, active: &mut Active) -> Result<(), Interruption> {
        let epoch = active.quorum.leader_epoch;
        if epoch < self.end.epoch {
            return Err(Interruption::NoLeader);
        }
        loop {
            let response = active
                .client
                .call(fetch_request(epoch, self.end, None), FETCH_VERSION)
                .map_err(|_| Interruption::NoLeader)?;
            let mut partitions = response.responses.into_iter().flat_map(|it| it.partitions);
            let answer = partitions.next().ok_or(Interruption::NoLeader)?;
            check_error(answer.error_code)?;
            if answer.high_watermark.known().is_none() {
                return Err(Interruption::NoLeader);
            }
            if let Some(end) = answer.diverging_epoch.end_offset.known() {
                let epoch = answer.diverging_epoch.epoch;
                self.batches
                    .retain(|it| it.end_offset() <= end && it.epoch() <= epoch);
                self.end = self
                    .batches
                    .last()
                    .map(RecordBatch::end)
                    .unwrap_or_default();
                return Err(Interruption::Diverged(self.end.offset));
            }
            if let Some(offset) = answer.snapshot_id.end_offset.known() {
                if !self.batches.is_empty() {
                    return Err(Interruption::Deleted);
                }
                self.end = OffsetAndEpoch {
                    offset,
                    epoch: answer.snapshot_id.epoch,
                };
                continue;
            }
            // Otherwise each small batch would keep the whole buffer of its connection.
            let mut records = Bytes::copy_from_slice(&answer.records.unwrap_or_default());
            let before = self.end;
            let corrupt = |error| Interruption::Malformed(format!("sent a corrupt batch: {error}"));
            while let Some(batch) = RecordBatch::split_off(&mut records).map_err(corrupt)? {
                if batch.end_offset() > answer.high_watermark {
                    break;
                }
                if batch.base_offset() != self.end.offset || batch.epoch() < self.end.epoch {
                    return Err(Interruption::Malformed(format!(
                        "sent a batch that does not follow offset {}",
                        self.end.offset
                    )));
                }
                self.end = batch.end();
                self.batches.push(batch);
            }
            if self.end.offset >= answer.high_watermark {
                return Ok(());
            } else if self.end == before {
                return Err(Interruption::NoLeader);
            }
        }
    }

    /// Returns the offset of the first batch that differs, in the part of the log that both copies have.
    pub(super) fn difference(&self, other: &LogCopy) -> Option<Offset> {
        let from = self
            .batches
            .first()?
            .base_offset()
            .max(other.batches.first()?.base_offset());
        let [ours, theirs] = [self, other].map(|it| {
            it.batches
                .iter()
                .skip_while(move |it| it.base_offset() < from)
        });
        let differing = ours
            .zip(theirs)
            .find(|(one, two)| one.bytes() != two.bytes());
        differing.map(|(batch, _)| batch.base_offset())
    }
}

fn check_error(code: ErrorCode) -> Result<(), Interruption> {
    match code {
        ErrorCode::NONE => Ok(()),
        code if code.is_leader_change() => Err(Interruption::NoLeader),
        code => Err(Interruption::Malformed(format!(
            "answered a Fetch with {code}"
        ))),
    }
}

/// The copy that is kept up to date during the whole run.
#[derive(Default)]
pub(super) struct Observer {
    /// Locked during a Fetch.
    log: Mutex<LogCopy>,
    seen: Mutex<Seen>,
}

#[derive(Default)]
pub(super) struct Seen {
    pub state: State,
    /// How leaders have contradicted the committed log.
    pub divergences: BTreeSet<String>,
    /// Whether the leader has deleted records that the observer lacks.
    pub has_fallen_behind: bool,
    /// The number of batches in `state`.
    replayed: usize,
    leaders: BTreeMap<String, Option<NodeId>>,
}

impl Observer {
    pub(super) fn log(&self) -> MutexGuard<'_, LogCopy> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether the observer has everything that this leader has committed.
    pub(super) fn catch_up(&self, active: &mut Active, history: &History) -> bool {
        let mut log = self.log();
        let (before, fetched) = (log.end.offset, log.catch_up(active));
        let (mut seen, id) = (self.seen(), active.id());
        match &fetched {
            Ok(()) | Err(Interruption::NoLeader) => {}
            Err(Interruption::Deleted) => seen.has_fallen_behind = true,
            Err(Interruption::Malformed(what)) => {
                seen.divergences.insert(format!("Controller {id} {what}."));
            }
            Err(Interruption::Diverged(end)) => {
                let case = format!(
                    "Controller {id} leads without the committed records from offset {end} to {before}."
                );
                history.tell(&case);
                seen.divergences.insert(case);
                (seen.state, seen.replayed) = (State::default(), 0);
            }
        }
        for batch in &log.batches[seen.replayed..] {
            if let Err(reason) = replay(&mut seen.state, batch) {
                seen.divergences.insert(format!(
                    "The log of controller {id} cannot be replayed: {reason}."
                ));
            }
        }
        seen.replayed = log.batches.len();
        if fetched.is_ok() {
            seen.note_leaders(id, history);
        }
        fetched.is_ok()
    }
}

impl Seen {
    pub(super) fn is_in_sync(&self, broker: NodeId) -> bool {
        self.state.brokers.is_active(broker)
            && self
                .state
                .topics
                .with(Mark::OutOfSync(broker))
                .next()
                .is_none()
    }

    pub(super) fn epoch(&self, broker: NodeId) -> Option<BrokerEpoch> {
        self.state.brokers.get(broker).map(|it| it.epoch)
    }

    /// Returns the name and the leader of each partition that is on real brokers.
    pub(super) fn partitions(&self) -> impl Iterator<Item = (String, Option<NodeId>)> {
        let topics = &self.state.topics;
        let real = topics.iter().filter(|(name, _)| is_real(name));
        real.flat_map(|(name, id)| {
            topics
                .partitions(id)
                .map(move |(index, it)| (format!("{name}-{index}"), it.leader))
        })
    }

    fn note_leaders(&mut self, active: NodeId, history: &History) {
        let mut leaders = vec![(QUORUM.to_owned(), Some(active))];
        // Partitions that were seen earlier keep their place if the user's program creates many.
        leaders.extend(self.partitions().take(10 * MAX_WATCHED));
        for (of, leader) in leaders {
            let is_watched = self.leaders.len() <= MAX_WATCHED || self.leaders.contains_key(&of);
            if is_watched && self.leaders.insert(of.clone(), leader) != Some(leader) {
                let at_us = history.now_us();
                history.push(Event::Leader(LeaderChange { of, leader, at_us }));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_java_leader_that_shuts_down_violates_nothing() {
        assert_eq!(
            check_error(ErrorCode::BROKER_NOT_AVAILABLE),
            Err(Interruption::NoLeader)
        );
    }

    #[test]
    fn an_unexpected_error_is_a_violation() {
        let what = "answered a Fetch with CORRUPT_MESSAGE".to_owned();
        assert_eq!(
            check_error(ErrorCode::CORRUPT_MESSAGE),
            Err(Interruption::Malformed(what))
        );
    }
}
