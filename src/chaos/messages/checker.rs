//! Checks what the producer and the consumer group were told against what the partitions have at the end.
//!
//! A message whose outcome is unknown may be missing or late. The group may read a message twice.

use std::collections::{BTreeMap, BTreeSet};

use super::NAME;
use crate::chaos::{
    history::{Event, Message, Outcome, Sent, seconds},
    verdict::{Verdict, Violation},
};

/// A partition and an offset.
type Place = (usize, i64);

pub fn check(events: &[Event], verdict: &mut Verdict) {
    let (mut sent, mut read, mut kept) = (BTreeMap::new(), BTreeSet::new(), BTreeMap::new());
    let place = |it: &Message| (it.partition, it.offset);
    for event in events {
        match event {
            Event::Send(it) => drop(sent.insert(it.value, it)),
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
            Some(place) if kept.get(&place) == Some(&it.value) => {
                if !read.contains(&(it.value, place)) {
                    verdict.add(
                        Violation::SkippedMessage,
                        format!("Message {} is {}.", it.value, at(place)),
                    );
                }
            }
            _ => {
                let (value, time) = (it.value, seconds(it.call.end_us));
                let place = promised.map_or(format!("in {NAME}-{}", it.partition), at);
                verdict.add(
                    Violation::LostMessage,
                    format!("Message {value} was acknowledged at {time:.3} s, but is not {place}."),
                );
                lost.insert(value);
            }
        }
    }
    for (value, place) in &read {
        if kept.get(place) != Some(value) && lost.insert(*value) {
            verdict.add(
                Violation::LostMessage,
                format!(
                    "The group read message {value} {}, but it is not there now.",
                    at(*place)
                ),
            );
        }
    }
    let seen: BTreeSet<(i64, Place)> = kept
        .iter()
        .map(|(place, value)| (*value, *place))
        .chain(read)
        .collect();
    for (value, place) in seen {
        let reason = match sent.get(&value).filter(|it| it.partition == place.0) {
            None => "was never sent to this partition",
            Some(it) if it.call.outcome == Outcome::Failed => "was refused",
            Some(_) => continue,
        };
        verdict.add(
            Violation::UnexpectedMessage,
            format!("Message {value} was read {}, but {reason}.", at(place)),
        );
    }
    check_offsets(events, verdict);
}

/// Finds duplicates, and acknowledged messages out of order. Returns the first place of each message.
fn check_kept(
    sent: &BTreeMap<i64, &Sent>,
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
        } else if sent
            .get(&value)
            .is_some_and(|it| it.call.outcome == Outcome::Done)
        {
            let newest = newest.entry(place.0).or_insert(value);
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

/// The group has one member, so its requests are in the history in the order in which it made them.
fn check_offsets(events: &[Event], verdict: &mut Verdict) {
    let mut known: BTreeMap<usize, i64> = BTreeMap::new();
    for event in events {
        let (Event::Commit(it) | Event::Lookup(it)) = event else {
            continue;
        };
        if it.call.outcome == Outcome::Done
            && let Some(before) = known.insert(it.partition, it.offset)
            && it.offset < before
        {
            let (partition, offset, time) = (it.partition, it.offset, seconds(it.call.end_us));
            verdict.add(Violation::OffsetWentBack, format!("The offset of {NAME}-{partition} went from {before} to {offset} at {time:.3} s."));
        }
    }
}

fn at((partition, offset): Place) -> String {
    format!("at offset {offset} of {NAME}-{partition}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the history of one partition. `log` is its content at the end, and `reads` what the group got at each offset.
    /// `requests` are words: `5@0` is message 5 acknowledged at offset 0, `5?` has an unknown outcome, and `5!` was refused.
    /// `c3` commits offset 3, and `l3` finds it.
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
}
