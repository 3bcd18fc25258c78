//! Checks what the producers and the consumer group were told against what the partitions have at the end.
//!
//! A message whose outcome is unknown may be missing or late. The group may read a message twice.

use std::collections::{BTreeMap, BTreeSet};

use super::{PARTITIONS, Place, at, partition_name, polls};
use crate::chaos::{
    history::{Event, Message, Outcome, Sent, Transaction, seconds},
    verdict::{Verdict, Violation},
};

pub(crate) fn check(events: &[Event], verdict: &mut Verdict) {
    let (mut sent, mut read, mut kept) = (BTreeMap::new(), BTreeSet::new(), BTreeMap::new());
    let place = |it: &Message| (it.partition, it.offset);
    for event in events {
        match event {
            Event::Send(it) => drop(sent.insert(it.value, it.clone())),
            Event::Transaction(it) => sent.extend(messages_of(it).map(|it| (it.value, it))),
            Event::Read(it) => drop(read.insert((it.value, place(it)))),
            Event::Kept(it) => drop(kept.insert(place(it), it.value)),
            _ => {}
        }
    }
    let places = check_kept(&sent, &kept, verdict);
    let mut lost = BTreeSet::new();
    for it in sent.values().filter(|it| it.call.outcome == Outcome::Done) {
        let promised = it.offset.map(|offset| (it.partition, offset));
        match promised.or(places.get(&it.value).copied()) {
            Some(place) if kept.get(&place) == Some(&it.value) => {}
            _ => {
                let (value, time) = (it.value, seconds(it.call.end_us));
                let place = promised.map_or(format!("in {}", partition_name(it.partition)), at);
                verdict.add(
                    Violation::LostMessage,
                    format!("Message {value} was acknowledged at {time:.3} s, but is not {place}."),
                );
                lost.insert(value);
            }
        }
    }
    for (value, place) in &read {
        let has_failed = sent
            .get(value)
            .is_some_and(|it| it.call.outcome == Outcome::Failed);
        if kept.get(place) != Some(value) && !has_failed && lost.insert(*value) {
            verdict.add(
                Violation::LostMessage,
                format!(
                    "The group read message {value} {}, but it is not there now.",
                    at(*place)
                ),
            );
        }
    }
    check_skipped(&sent, &read, &kept, verdict);
    let seen: BTreeSet<(i64, Place)> = kept
        .iter()
        .map(|(place, value)| (*value, *place))
        .chain(read)
        .collect();
    for (value, place) in seen {
        let outcome = sent
            .get(&value)
            .filter(|it| it.partition == place.0)
            .map(|it| it.call.outcome);
        let (violation, reason) = match outcome {
            None => (
                Violation::UnexpectedMessage,
                "was never sent to this partition",
            ),
            Some(Outcome::Failed) if place.0 >= PARTITIONS => {
                (Violation::AbortedRead, "its transaction was aborted")
            }
            Some(Outcome::Failed) => (Violation::UnexpectedMessage, "was refused"),
            Some(_) => continue,
        };
        verdict.add(
            violation,
            format!("Message {value} was read {}, but {reason}.", at(place)),
        );
    }
    check_transactions(events, &places, verdict);
    check_offsets(events, verdict);
    polls::check(events, &kept, verdict);
}

/// Each message has the outcome of its transaction.
fn messages_of(transaction: &Transaction) -> impl Iterator<Item = Sent> {
    let Transaction {
        client,
        messages,
        call,
    } = transaction;
    messages.iter().map(|it| Sent {
        client: *client,
        producer: *client,
        partition: it.partition,
        value: it.value,
        offset: it.offset,
        call: call.clone(),
    })
}

/// The group must read each acknowledged message, and each one before the last that it reads.
fn check_skipped(
    sent: &BTreeMap<i64, Sent>,
    read: &BTreeSet<(i64, Place)>,
    kept: &BTreeMap<Place, i64>,
    verdict: &mut Verdict,
) {
    let last_read: BTreeMap<usize, i64> = BTreeSet::from_iter(read.iter().map(|(_, place)| *place))
        .into_iter()
        .collect();
    for (&place, &value) in kept
        .iter()
        .filter(|(place, value)| !read.contains(&(**value, **place)))
    {
        let is_acknowledged = sent
            .get(&value)
            .is_some_and(|it| it.call.outcome == Outcome::Done);
        if is_acknowledged || last_read.get(&place.0) > Some(&place.1) {
            verdict.add(
                Violation::SkippedMessage,
                format!("Message {value} is {}.", at(place)),
            );
        }
    }
}

/// Whatever its outcome, the partitions must have all messages of a transaction, or none.
fn check_transactions(events: &[Event], places: &BTreeMap<i64, Place>, verdict: &mut Verdict) {
    for event in events {
        let Event::Transaction(it) = event else {
            continue;
        };
        let find = |is_kept| {
            it.messages
                .iter()
                .map(|it| it.value)
                .find(|value| places.contains_key(value) == is_kept)
        };
        if let (Some(kept), Some(missing)) = (find(true), find(false)) {
            let time = seconds(it.call.start_us);
            verdict.add(
                Violation::TornTransaction,
                format!(
                    "The transaction at {time:.3} s has committed message {kept}, but not \
                     {missing}."
                ),
            );
        }
    }
}

/// Finds duplicates, and acknowledged messages out of order. Returns the first place of each message.
fn check_kept(
    sent: &BTreeMap<i64, Sent>,
    kept: &BTreeMap<Place, i64>,
    verdict: &mut Verdict,
) -> BTreeMap<i64, Place> {
    let (mut places, mut newest) = (BTreeMap::new(), BTreeMap::new());
    for (&place, &value) in kept {
        let first = *places.entry(value).or_insert(place);
        if first != place {
            verdict.add(
                Violation::DuplicatedMessage,
                format!("Message {value} is {}, and {}.", at(first), at(place)),
            );
        } else if let Some(it) = sent
            .get(&value)
            .filter(|it| it.call.outcome == Outcome::Done)
        {
            let newest = newest.entry((it.producer, place.0)).or_insert(value);
            if value < *newest {
                verdict.add(
                    Violation::ReorderedMessage,
                    format!(
                        "Message {value} is {}, after the later message {newest}.",
                        at(place)
                    ),
                );
            }
            *newest = value.max(*newest);
        }
    }
    places
}

/// Compares only the requests of one member. Another one may still talk to a coordinator that was replaced.
fn check_offsets(events: &[Event], verdict: &mut Verdict) {
    let mut known: BTreeMap<(usize, usize), i64> = BTreeMap::new();
    for event in events {
        let (Event::Commit(it) | Event::Lookup(it)) = event else {
            continue;
        };
        if it.call.outcome == Outcome::Done
            && let Some(before) = known.insert((it.client, it.partition), it.offset)
            && it.offset < before
        {
            let (partition, offset, time) = (
                partition_name(it.partition),
                it.offset,
                seconds(it.call.end_us),
            );
            verdict.add(
                Violation::OffsetWentBack,
                format!("The offset of {partition} went from {before} to {offset} at {time:.3} s."),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the history of one partition. `log` is its content at the end, and `reads` what the group got at each
    /// offset. `requests` are words: `5@0` is message 5 acknowledged at offset 0, `5?` has an unknown outcome, and `5!`
    /// was refused. `c3` commits offset 3, and `l3` finds it.
    fn violations(requests: &str, reads: &[i64], log: &[i64]) -> Vec<Violation> {
        let request = |word: &str| {
            let numbers: Vec<&str> = word
                .split(|it: char| !it.is_ascii_digit())
                .filter(|it| !it.is_empty())
                .collect();
            let (kind, outcome, offset) = match word.chars().find(|it| !it.is_ascii_digit()) {
                Some('@') => ("send", "done", numbers[1]),
                Some('?') => ("send", "unknown", "null"),
                Some('!') => ("send", "failed", "null"),
                Some('c') => ("commit", "done", numbers[0]),
                _ => ("lookup", "done", numbers[0]),
            };
            format!(
                r#""{kind}","value":{},"offset":{offset},"outcome":"{outcome}""#,
                numbers[0]
            )
        };
        let messages = |kind: &str, values: &[i64]| -> Vec<String> {
            let line = |(offset, value)| format!(r#""{kind}","value":{value},"offset":{offset}"#);
            values.iter().enumerate().map(line).collect()
        };
        let lines = requests
            .split(' ')
            .map(request)
            .chain(messages("read", reads))
            .chain(messages("kept", log));
        let lines = lines.map(|it| {
            format!(r#"{{"type":{it},"partition":0,"start_us":0,"end_us":0,"at_us":0}}"#)
        });
        found(lines)
    }

    fn found(lines: impl Iterator<Item = String>) -> Vec<Violation> {
        let events: Vec<Event> = lines
            .map(|it| serde_json::from_str(&it).expect("an event"))
            .collect();
        let mut verdict = Verdict::default();
        check(&events, &mut verdict);
        verdict.violations.into_keys().collect()
    }

    #[test]
    fn a_message_of_unknown_outcome_may_be_missing_or_late() {
        assert_eq!(
            violations("1@0 2? 3? 4! 5@1 c1 l1 c2 l2", &[1, 5], &[1, 5, 2]),
            []
        );
    }

    #[test]
    fn each_planted_fault_is_found() {
        use Violation::*;
        assert_eq!(violations("1@0 2@1", &[1], &[1]), [LostMessage]);
        assert_eq!(violations("1@0 2@1 3@1", &[1, 3], &[1, 3]), [LostMessage]);
        assert_eq!(violations("1@0 2?", &[1, 2], &[1]), [LostMessage]);
        assert_eq!(violations("1@1", &[1, 1], &[1, 1]), [DuplicatedMessage]);
        assert_eq!(violations("1@1 2@0", &[2, 1], &[2, 1]), [ReorderedMessage]);
        assert_eq!(violations("1@0 2!", &[1, 2], &[1, 2]), [UnexpectedMessage]);
        assert_eq!(violations("1@0", &[1], &[1, 9]), [UnexpectedMessage]);
        assert_eq!(violations("1@0 2@1", &[1], &[1, 2]), [SkippedMessage]);
        assert_eq!(violations("1@0 c1 l0", &[1], &[1]), [OffsetWentBack]);
    }

    /// Checks a transaction with the messages 0 to 2, which are also their offsets. In `reads`, a `|` is an assignment.
    fn of_transaction(outcome: &str, reads: &str, kept: &str) -> Vec<Violation> {
        let messages = [0, 1, 2]
            .map(|it| format!(r#"{{"partition":6,"value":{it},"offset":{it}}}"#))
            .join(",");
        let event = |kind, letter| match letter {
            '|' => r#""assign""#.to_owned(),
            _ => format!(r#""{kind}","value":{letter},"offset":{letter}"#),
        };
        let lines = reads
            .chars()
            .map(|it| event("read", it))
            .chain(kept.chars().map(|it| event("kept", it)));
        let lines = lines.chain([format!(
            r#""transaction","messages":[{messages}],"outcome":"{outcome}""#
        )]);
        found(lines.map(|it| {
            format!(r#"{{"type":{it},"client":0,"partition":6,"start_us":0,"end_us":0,"at_us":0}}"#)
        }))
    }

    #[test]
    fn each_planted_fault_of_transactions_and_polls_is_found() {
        use Violation::*;
        for (outcome, reads, kept, expected) in [
            ("done", "|01|012", "012", &[][..]),
            ("unknown", "|", "", &[]),
            ("failed", "|", "", &[]),
            ("done", "|", "", &[LostMessage]),
            ("failed", "|1", "", &[AbortedRead]),
            ("unknown", "|02", "02", &[TornTransaction]),
            ("unknown", "|0|2", "012", &[SkippedMessage]),
            ("done", "|02|12", "012", &[PollSkipped]),
            ("done", "|01012", "012", &[PollWentBack]),
        ] {
            assert_eq!(
                of_transaction(outcome, reads, kept),
                expected,
                "{outcome} {reads} {kept}"
            );
        }
    }

    #[test]
    fn only_a_fault_excuses_a_stall() {
        let events = [
            r#""send","end_us":0"#,
            r#""read""#,
            r#""kept""#,
            r#""fault","end_us":20000000"#,
        ];
        let rest = r#""partition":0,"value":0,"offset":0,"outcome":"done","start_us":0,"at_us":100000000,"fault":"kill-leader","nodes":[],"description":"""#;
        let of_first = |count| {
            found(
                events
                    .iter()
                    .take(count)
                    .map(|it| format!(r#"{{"type":{it},{rest}}}"#)),
            )
        };
        assert_eq!([of_first(3), of_first(4)], [vec![Violation::Stall], vec![]]);
    }
}
