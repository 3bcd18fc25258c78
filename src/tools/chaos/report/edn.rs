//! Writes the history in Jepsen's form: an invocation and a completion for each request, in the order of time. Sends,
//! polls and transactions have the values of `jepsen.tests.kafka`.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Write},
};

use crate::chaos::history::{Call, Event, Outcome, Written};

/// A request of a client, or a fault.
struct Entry<'a> {
    /// `None` for the nemesis.
    client: Option<Client>,
    function: String,
    /// The times and values of the invocation and of the completion.
    ends: [(u64, String); 2],
    call: Option<&'a Call>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Client {
    Metadata(usize),
    Producer(usize),
    Transactions(usize),
    Member(usize),
    FinalReader,
}

pub(super) fn write(events: &[Event], out: &mut impl Write) -> io::Result<()> {
    write_entries(&Vec::from_iter(entries(events)), out)
}

/// Writes only the operations that `jepsen.tests.kafka` knows, and the faults.
pub(super) fn write_messages(events: &[Event], out: &mut impl Write) -> io::Result<()> {
    let is_known =
        |it: &Entry| it.client.is_none() || ["send", "poll", "txn"].contains(&&*it.function);
    write_entries(&Vec::from_iter(entries(events).filter(is_known)), out)
}

fn entries(events: &[Event]) -> impl Iterator<Item = Entry<'_>> {
    polls(events)
        .chain(offsets(events))
        .chain(events.iter().filter_map(entry))
}

fn write_entries(entries: &[Entry], out: &mut impl Write) -> io::Result<()> {
    let ends = |(index, entry): (usize, &Entry)| [0, 1].map(|end| (entry.ends[end].0, index, end));
    let mut moments: Vec<(u64, usize, usize)> = entries.iter().enumerate().flat_map(ends).collect();
    moments.sort_unstable();
    // A process of Jepsen has one request in flight, and ends with a request of unknown outcome. Only then does a
    // client of messages get a new one. A client of metadata confirms a read while it is open, and so has two.
    let mut idle: BTreeMap<Option<Client>, BTreeSet<usize>> = BTreeMap::new();
    let (mut processes, mut new_processes) = (vec![0; entries.len()], 0..);
    for (line, (time_us, index, end)) in moments.into_iter().enumerate() {
        let entry = &entries[index];
        let idle = idle.entry(entry.client).or_default();
        let kind = match (end, entry.call.map(|it| it.outcome)) {
            _ if entry.client.is_none() => "info",
            (0, _) => {
                processes[index] = idle
                    .pop_first()
                    .or_else(|| new_processes.next())
                    .unwrap_or_default();
                "invoke"
            }
            (_, Some(Outcome::Unknown)) => "info",
            (_, outcome) => {
                idle.insert(processes[index]);
                if matches!(outcome, Some(Outcome::Failed | Outcome::Refused)) {
                    "fail"
                } else {
                    "ok"
                }
            }
        };
        let process = entry
            .client
            .map_or(":nemesis".to_owned(), |_| processes[index].to_string());
        let error = entry
            .call
            .and_then(|it| it.error.as_ref())
            .filter(|_| end == 1);
        let error = error.map_or(String::new(), |it| format!(", :error {}", quoted(it)));
        // Knossos demands that a failure repeats the value of its invocation.
        let value = &entry.ends[if kind == "fail" { 0 } else { end }].1;
        let (time, function) = (time_us * 1000, &entry.function);
        writeln!(
            out,
            "{{:index {line}, :time {time}, :type :{kind}, :process {process}, :f :{function}, :value {value}{error}}}"
        )?;
    }
    Ok(())
}

/// Clojure reads the escapes of JSON, but not those of Rust, such as `\u{1b}`.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// The history has an event for each message of a poll. This joins them again.
fn polls(events: &[Event]) -> impl Iterator<Item = Entry<'_>> {
    let mut polls: BTreeMap<_, BTreeMap<usize, Vec<String>>> = BTreeMap::new();
    for event in events {
        let (client, it) = match event {
            Event::Read(it) => (Client::Member(it.client), it),
            Event::Kept(it) => (Client::FinalReader, it),
            _ => continue,
        };
        let poll = polls.entry((client, it.start_us.unwrap_or(it.at_us), it.at_us));
        let messages = poll.or_default().entry(it.partition).or_default();
        messages.push(format!("[{} {}]", it.offset, it.value));
    }
    polls.into_iter().map(|((client, start_us, end_us), read)| {
        let each = read
            .iter()
            .map(|(partition, it)| format!("{partition} [{}]", it.join(" ")));
        let read = format!("[[:poll {{{}}}]]", Vec::from_iter(each).join(", "));
        Entry {
            client: Some(client),
            function: "poll".to_owned(),
            ends: [(start_us, "[[:poll]]".to_owned()), (end_us, read)],
            call: None,
        }
    })
}

/// Likewise, it has an event for each partition of a commit or a lookup.
fn offsets(events: &[Event]) -> impl Iterator<Item = Entry<'_>> {
    let mut requests = BTreeMap::new();
    for event in events {
        let (function, it) = match event {
            Event::Commit(it) => ("commit", it),
            Event::Lookup(it) => ("lookup", it),
            _ => continue,
        };
        let request = requests.entry((it.client, it.call.start_us, function));
        let (_, offsets) = request.or_insert((&it.call, Vec::new()));
        offsets.push(format!("{} {}", it.partition, it.offset));
    }
    requests
        .into_iter()
        .map(|((client, _, function), (call, offsets))| {
            let map = format!("{{{}}}", offsets.join(", "));
            let invoked = if function == "commit" { &map } else { "nil" };
            Entry {
                client: Some(Client::Member(client)),
                function: function.to_owned(),
                ends: [(call.start_us, invoked.to_owned()), (call.end_us, map)],
                call: Some(call),
            }
        })
}

/// Returns the values of the invocation and of the completion.
fn sends(messages: &[Written]) -> [String; 2] {
    [false, true].map(|is_completed| {
        let each = messages
            .iter()
            .map(|it| match it.offset.filter(|_| is_completed) {
                Some(offset) => format!("[:send {} [{offset} {}]]", it.partition, it.value),
                None => format!("[:send {} {}]", it.partition, it.value),
            });
        format!("[{}]", Vec::from_iter(each).join(" "))
    })
}

fn entry(event: &Event) -> Option<Entry<'_>> {
    let or_nil = |value: Option<i64>| value.map_or("nil".to_owned(), |it| it.to_string());
    let (client, function, call, values) = match event {
        Event::Fault(it) => {
            let nodes: Vec<String> = it.nodes.iter().map(ToString::to_string).collect();
            let value = |phase| format!("[:{phase} [{}]]", nodes.join(" "));
            let ends = [(it.start_us, value("start")), (it.end_us, value("stop"))];
            return Some(Entry {
                client: None,
                function: it.fault.to_string(),
                ends,
                call: None,
            });
        }
        Event::Send(it) => {
            let message = Written {
                partition: it.partition,
                value: it.value,
                offset: it.offset,
            };
            (
                Client::Producer(it.client),
                "send".to_owned(),
                &it.call,
                sends(&[message]),
            )
        }
        Event::Transaction(it) => (
            Client::Transactions(it.client),
            "txn".to_owned(),
            &it.call,
            sends(&it.messages),
        ),
        Event::Metadata(it) => {
            let function = format!("{:?}", it.action).to_lowercase();
            let values = [it.value.filter(|_| function == "write"), it.value];
            (
                Client::Metadata(it.client),
                function,
                &it.call,
                values.map(|value| format!("[{} {}]", quoted(&it.object), or_nil(value))),
            )
        }
        _ => return None,
    };
    let [invoked, completed] = values;
    Some(Entry {
        client: Some(client),
        function,
        ends: [(call.start_us, invoked), (call.end_us, completed)],
        call: Some(call),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_have_escapes_that_clojure_reads() {
        assert_eq!(quoted("\"a\"\0\x1b\n"), r#""\"a\"\u0000\u001b\n""#);
    }

    #[test]
    fn a_process_has_one_request_in_flight_and_ends_with_an_unknown_one() {
        let send = |(value, offset, outcome, start, end)| {
            let line = format!(
                r#"{{"type":"send","partition":4,"value":{value},"offset":{offset},"outcome":"{outcome}","start_us":{start},"end_us":{end}}}"#
            );
            serde_json::from_str(&line).expect("an event")
        };
        let events = [
            (7, "null", "unknown", 1, 3),
            (8, "0", "done", 2, 4),
            (9, "null", "failed", 5, 6),
        ]
        .map(send);
        let mut text = Vec::new();
        write(&events, &mut text).expect("memory");
        let expected = "\
            {:index 0, :time 1000, :type :invoke, :process 0, :f :send, :value [[:send 4 7]]}\n\
            {:index 1, :time 2000, :type :invoke, :process 1, :f :send, :value [[:send 4 8]]}\n\
            {:index 2, :time 3000, :type :info, :process 0, :f :send, :value [[:send 4 7]]}\n\
            {:index 3, :time 4000, :type :ok, :process 1, :f :send, :value [[:send 4 [0 8]]]}\n\
            {:index 4, :time 5000, :type :invoke, :process 1, :f :send, :value [[:send 4 9]]}\n\
            {:index 5, :time 6000, :type :fail, :process 1, :f :send, :value [[:send 4 9]]}\n";
        assert_eq!(String::from_utf8_lossy(&text), expected);
    }
}
