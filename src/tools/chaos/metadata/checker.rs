//! Checks the clients' responses against the committed log. The log must contain every acknowledged change once,
//! nothing that was refused, and nothing that was not requested. If one change was requested after another had been
//! acknowledged, they must be in that order.

use std::collections::BTreeMap;

use kraftd_base::words::listed;
use kraftd_protocol::{Offset, Uuid, record_batch::RecordBatch, records::MetadataRecord};

use super::{
    requests::PHANTOM,
    workload::{COUNTER, REGISTERS},
};
use crate::chaos::{
    history::{Action, Operation, Outcome, seconds},
    observer::PHANTOM_TOPICS,
    verdict::{Verdict, Violation},
};

/// Number of producer ids in a block.
const BLOCK: i64 = 1_000;

/// The trace of a change in the log, which no other change leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Mark {
    Wrote(i64),
    Created(Uuid),
    Deleted(Uuid),
    Allocated(i64),
}

/// Where each mark is in the log: the name of the object and the offset of the record.
pub(crate) type Marks = BTreeMap<Mark, Vec<(String, Offset)>>;

/// Returns the changes that the workload has made in a log, and ignores all others.
pub(crate) fn marks(batches: &[RecordBatch]) -> Marks {
    let (mut marks, mut topics) = (Marks::new(), BTreeMap::new());
    let data = batches.iter().filter(|batch| !batch.is_control());
    for (offset, record) in data.flat_map(RecordBatch::each_metadata_record).flatten() {
        let (mark, object) = match record {
            MetadataRecord::Config(it) if it.resource_name.starts_with(REGISTERS) => {
                // No client writes a negative number.
                let value = it.value.and_then(|value| value.parse().ok());
                (Mark::Wrote(value.unwrap_or(-1)), it.resource_name)
            }
            MetadataRecord::Topic(it) if it.name.starts_with(PHANTOM_TOPICS) => {
                topics.insert(it.topic_id, it.name.clone());
                (Mark::Created(it.topic_id), it.name)
            }
            MetadataRecord::RemoveTopic(it) if topics.contains_key(&it.topic_id) => {
                (Mark::Deleted(it.topic_id), topics[&it.topic_id].clone())
            }
            MetadataRecord::ProducerIds(it) if it.broker_id == PHANTOM => (
                Mark::Allocated(it.next_producer_id - BLOCK),
                COUNTER.to_owned(),
            ),
            _ => continue,
        };
        marks.entry(mark).or_default().push((object, offset));
    }
    marks
}

pub(crate) fn check(history: &[&Operation], marks: &Marks, verdict: &mut Verdict) {
    // Changes that are in the log, with their offsets.
    let mut placed: Vec<(&Operation, Offset)> = Vec::new();
    for operation in history {
        let Some(mark) = mark_of(operation) else {
            continue;
        };
        let places = marks.get(&mark).map_or(&[][..], Vec::as_slice);
        match (operation.call.outcome, places) {
            (Outcome::Done | Outcome::Unknown, [(object, offset)])
                if *object == operation.object =>
            {
                placed.push((operation, *offset))
            }
            (Outcome::Unknown | Outcome::Failed | Outcome::Refused, []) => {}
            (Outcome::Done, []) => {
                let case = format!(
                    "{} was acknowledged, but is not in the log.",
                    in_words(operation)
                );
                verdict.add(Violation::LostChange, case);
            }
            (_, places) => {
                let offsets = listed(places.iter().map(|(_, offset)| offset));
                let case = format!(
                    "{} was refused or made once, but is in the log at offset {offsets}.",
                    in_words(operation)
                );
                verdict.add(Violation::UnexpectedChange, case);
            }
        }
    }
    check_requested(history, marks, verdict);
    check_reads(history, &placed, verdict);
    check_order(placed, verdict);
}

/// Returns the mark that an operation should leave, as far as its client knows.
fn mark_of(operation: &Operation) -> Option<Mark> {
    match operation.action {
        Action::Read => None,
        Action::Write => operation.value.map(Mark::Wrote),
        Action::Create => operation.topic_id.map(Mark::Created),
        Action::Delete => operation.topic_id.map(Mark::Deleted),
        Action::Allocate => operation.value.map(Mark::Allocated),
    }
}

fn in_words(operation: &Operation) -> String {
    let (object, at) = (&operation.object, seconds(operation.call.start_us));
    format!(
        "The {:?} request for {object} at {at:.3} s",
        operation.action
    )
}

/// Finds objects that were changed more often than was requested.
fn check_requested(history: &[&Operation], marks: &Marks, verdict: &mut Verdict) {
    let mut excess: BTreeMap<(&str, Action), i64> = BTreeMap::new();
    for operation in history
        .iter()
        .filter(|it| matches!(it.call.outcome, Outcome::Done | Outcome::Unknown))
    {
        *excess
            .entry((&operation.object, operation.action))
            .or_default() -= 1;
    }
    for (mark, places) in marks {
        let action = match mark {
            Mark::Wrote(_) => Action::Write,
            Mark::Created(_) => Action::Create,
            Mark::Deleted(_) => Action::Delete,
            Mark::Allocated(_) => Action::Allocate,
        };
        for (object, _) in places {
            *excess.entry((object, action)).or_default() += 1;
        }
    }
    for ((object, action), count) in excess.into_iter().filter(|(_, count)| *count > 0) {
        let case = format!("{action:?} of {object} is in the log {count} times too often.");
        verdict.add(Violation::UnexpectedChange, case);
    }
}

/// Finds reads that return a value that is not in the log, or an older one than a write or a read that had ended
/// before.
fn check_reads(history: &[&Operation], placed: &[(&Operation, Offset)], verdict: &mut Verdict) {
    let mut changes: BTreeMap<&str, Vec<(&Operation, Offset)>> = BTreeMap::new();
    for (change, offset) in placed {
        changes
            .entry(&change.object)
            .or_default()
            .push((change, *offset));
    }
    let mut reads = Vec::from_iter(
        history
            .iter()
            .filter(|it| it.action == Action::Read && it.call.outcome == Outcome::Done),
    );
    reads.sort_by_key(|it| it.call.end_us);
    for read in reads {
        let writes = changes.get(&*read.object).map_or(&[][..], Vec::as_slice);
        let earlier = writes.iter().filter(|(it, _)| {
            it.call.outcome == Outcome::Done && it.call.end_us < read.call.start_us
        });
        let seen = writes
            .iter()
            .find(|(it, _)| it.value == read.value)
            .map(|(_, offset)| offset);
        if seen < earlier.map(|(_, offset)| offset).max() || seen.is_some() != read.value.is_some()
        {
            verdict.add(
                Violation::StaleRead,
                format!("{} did not return the newest value.", in_words(read)),
            );
        } else if let Some(offset) = seen.copied() {
            changes
                .entry(&read.object)
                .or_default()
                .push((read, offset));
        }
    }
}

/// Finds changes that were requested after another one was acknowledged, but precede it in the log.
fn check_order(mut placed: Vec<(&Operation, Offset)>, verdict: &mut Verdict) {
    let done = placed
        .iter()
        .filter(|(it, _)| it.call.outcome == Outcome::Done);
    let mut ends: Vec<(u64, Offset)> = done.map(|(it, offset)| (it.call.end_us, *offset)).collect();
    ends.sort_unstable();
    placed.sort_by_key(|(operation, _)| operation.call.start_us);
    let (mut ended, mut highest) = (ends.into_iter().peekable(), Offset(-1));
    for (operation, offset) in placed {
        while let Some((_, end)) = ended.next_if(|(end_us, _)| *end_us < operation.call.start_us) {
            highest = highest.max(end);
        }
        if offset < highest {
            let case = format!(
                "{} is at offset {offset}, but the change at {highest} was acknowledged before.",
                in_words(operation)
            );
            verdict.add(Violation::ReorderedChange, case);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chaos::history::Call;

    fn check(history: &[Operation], marks: &Marks) -> Vec<String> {
        let mut verdict = Verdict::default();
        super::check(&history.iter().collect::<Vec<_>>(), marks, &mut verdict);
        verdict
            .violations
            .into_values()
            .flat_map(|it| it.examples)
            .collect()
    }

    /// A write with its value, outcome, start and end.
    fn write(value: i64, outcome: Outcome, start_us: u64, end_us: u64) -> Operation {
        Operation {
            client: 0,
            object: "register".to_owned(),
            era: 0,
            action: Action::Write,
            value: Some(value),
            topic_id: None,
            call: Call {
                start_us,
                end_us,
                outcome,
                error: None,
            },
        }
    }

    /// A log with these values at offsets 0, 1, 2 and so on.
    fn log(values: &[i64]) -> Marks {
        let mut marks = Marks::new();
        for (offset, value) in (0..).zip(values) {
            let place = ("register".to_owned(), Offset(offset));
            marks.entry(Mark::Wrote(*value)).or_default().push(place);
        }
        marks
    }

    #[test]
    fn correct_histories_pass() {
        use Outcome::*;
        let history = [
            write(1, Done, 0, 5),
            write(2, Done, 3, 4),
            write(3, Unknown, 6, 7),
            write(4, Unknown, 6, 7),
            write(5, Failed, 6, 7),
            write(6, Done, 8, 9),
        ];
        for values in [&[1, 2, 6][..], &[2, 1, 3, 6], &[1, 2, 6, 4]] {
            assert_eq!(check(&history, &log(values)), Vec::<String>::new());
        }
    }

    #[test]
    fn a_read_must_return_the_newest_value() {
        let is_found = |value: Option<i64>| {
            let read = Operation {
                action: Action::Read,
                value,
                ..write(0, Outcome::Done, 4, 6)
            };
            let writes = [(1, 0, 1), (2, 2, 3), (3, 4, 5)]
                .map(|(value, start, end)| write(value, Outcome::Done, start, end));
            !check(&[&writes[..], &[read]].concat(), &log(&[1, 2, 3])).is_empty()
        };
        assert_eq!(
            [None, Some(1), Some(2), Some(3), Some(9)].map(is_found),
            [true, true, false, false, true]
        );
    }

    #[test]
    fn a_read_must_not_return_an_older_value_than_another_read() {
        let read = |value, at| Operation {
            action: Action::Read,
            ..write(value, Outcome::Done, at, at + 1)
        };
        let history = [
            write(1, Outcome::Done, 0, 1),
            write(2, Outcome::Unknown, 2, 3),
            read(2, 4),
            read(1, 6),
        ];
        assert_eq!(
            [3, 4].map(|count| check(&history[..count], &log(&[1, 2])).len()),
            [0, 1]
        );
    }

    #[test]
    fn incorrect_histories_are_reported() {
        use Outcome::*;
        let history = [
            write(1, Done, 0, 1),
            write(2, Done, 2, 3),
            write(3, Failed, 4, 5),
            write(4, Unknown, 4, 5),
        ];
        let cases: &[(&[i64], &str)] = &[
            (&[1], "acknowledged, but is not in the log"),
            (&[1, 2, 2], "in the log at"),
            (&[1, 2, 3], "in the log at"),
            (&[2, 1], "was acknowledged before"),
            (&[4, 1, 2], "was acknowledged before"),
            (&[1, 2, 4, 9], "too often"),
        ];
        for (values, complaint) in cases {
            let wrong = check(&history, &log(values));
            let seen = wrong.iter().any(|wrong| wrong.contains(complaint));
            assert!(seen, "{values:?}: {wrong:?}");
        }
    }
}
