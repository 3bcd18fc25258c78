//! `kraftd history`: prints the changes that the local controller has stored, or else those in the leader's log.

use std::io::ErrorKind;

use jiff::{Timestamp, civil::DateTime, tz::TimeZone};
use kraftd::{
    console::complain,
    failure::{Outcome, fail},
    history,
    inspect::Start,
    log::reader::metadata_directory,
    machine::now_ms,
    metadata::{
        ReplayHook, State,
        changes::{Change, Kind, Narrator},
        moves::command,
    },
    protocol::{NodeId, Offset, record_batch::RecordBatch, records::MetadataRecord},
    supervisor::layout::Layout,
};
use serde_json::json;

use super::{
    broker_ids, duration,
    output::{self},
    target::{self, Cluster},
};

#[derive(clap::Args)]
pub struct Arguments {
    /// Only changes of these topics, which may have been deleted. A * stands for any text.
    #[arg(long = "topic", value_name = "NAME", value_delimiter = ',')]
    topics: Vec<String>,
    /// Only changes that concern these brokers.
    #[arg(long = "broker", value_name = "ID", value_delimiter = ',', value_parser = broker_ids::parse)]
    brokers: Vec<NodeId>,
    /// Only changes that these users have made, such as alice or User:alice. Repeat the option for each. It needs the
    /// host of a controller.
    #[arg(long = "user", value_name = "NAME")]
    users: Vec<String>,
    /// Only changes of these kinds, such as topicDeleted, setting, acl or credential.
    /// The error for an unknown kind names all kinds.
    #[arg(long = "kind", value_name = "KIND", value_delimiter = ',', value_parser = kind)]
    kinds: Vec<Kind>,
    /// Only changes of the last 90m, 12h or 2d, or since a time in UTC: 2026-03-01 or "2026-03-01 14:30".
    #[arg(long, value_name = "TIME", value_parser = since_ms)]
    since: Option<i64>,
    /// Print one JSON object instead of text.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: target::Arguments,
}

/// The changes that the arguments select. The others are dropped while they are read.
struct Selection<'a> {
    arguments: &'a Arguments,
    changes: Vec<Change>,
    /// `controller` or `log`.
    source: &'static str,
    /// Older changes are unknown.
    since_ms: Option<i64>,
}

impl Selection<'_> {
    fn new<'a>(arguments: &'a Arguments, source: &'static str) -> Selection<'a> {
        Selection {
            arguments,
            changes: Vec::new(),
            source,
            since_ms: None,
        }
    }

    fn offer(&mut self, change: Change) {
        self.since_ms.get_or_insert(change.origin.time_ms);
        if self.arguments.selects(&change) {
            self.changes.push(change);
        }
    }
}

/// Selects changes during a replay of the log.
struct Selector<'a>(Narrator, Selection<'a>);

impl ReplayHook for Selector<'_> {
    fn before(&mut self, state: &State, batch: &RecordBatch, at: Offset, record: &MetadataRecord) {
        self.0.before(state, batch, at, record);
    }

    fn after(&mut self, state: &State, batch: &RecordBatch) {
        let Selector(narrator, selection) = self;
        narrator.after(state, batch);
        narrator
            .take()
            .into_iter()
            .for_each(|it| selection.offer(it));
    }
}

pub fn run(arguments: &Arguments) -> Outcome {
    let cluster = arguments.target.cluster("history")?;
    let known = match stored(&cluster, arguments)? {
        Some(known) => known,
        None if !arguments.users.is_empty() => {
            return fail!(
                "The leader's log does not name users. Run the command with --user on the host of a kraftd \
                 controller, and without --bootstrap-controller."
            );
        }
        None => in_log(&cluster, arguments)?,
    };
    let mut selected = known.changes.iter();
    if arguments.json {
        let head = json!({"source": known.source, "knownSinceMs": known.since_ms});
        return output::print_json(head, "changes", selected);
    }
    if known.changes.is_empty() {
        complain!("No change matches.");
    }
    output::print(|out| {
        selected.try_for_each(|Change { origin, what }| {
            let time = output::time(origin.time_ms).unwrap_or_default();
            match &origin.author {
                Some(author) => writeln!(out, "{time}  {}  (by {author})", what.text),
                None => writeln!(out, "{time}  {}", what.text),
            }
        })
    })?;
    let since = known.since_ms.and_then(output::time).unwrap_or_default();
    match known.source {
        LOG if since.is_empty() => {}
        _ if since.is_empty() => complain!(
            "This controller has recorded no change yet. The other controllers may have a longer history."
        ),
        LOG => complain!(
            "The leader's log goes back to {since}, and does not name users. On the host of a kraftd controller, \
             `kraftd history` also shows older changes and users."
        ),
        _ => complain!(
            "The history of this controller goes back to {since}. It lacks the changes after a stop of this controller. \
             Only the controller that was active knows the user of a change. If a line has no user, ask the others."
        ),
    }
    Ok(())
}

const LOG: &str = "log";

impl Arguments {
    fn selects(&self, Change { origin, what }: &Change) -> bool {
        let is_of_topic = what.topic.as_ref().is_some_and(|it| {
            self.topics
                .iter()
                .any(|pattern| command::matches(pattern, it))
        });
        let is_of_broker = what.brokers.iter().any(|id| self.brokers.contains(id));
        let is_by_user = origin.author.as_ref().is_some_and(|author| {
            let names = [Some(&*author.user), author.user.strip_prefix("User:")];
            self.users.iter().any(|it| names.contains(&Some(it)))
        });
        let matches = (self.topics.is_empty() || is_of_topic)
            && (self.brokers.is_empty() || is_of_broker)
            && (self.users.is_empty() || is_by_user)
            && (self.kinds.is_empty() || self.kinds.contains(&what.kind));
        (matches || what.kind == Kind::Gap) && self.since.is_none_or(|ms| origin.time_ms >= ms)
    }
}

/// Returns the history in the directory of the node, if there is one. The node need not be running.
fn stored<'a>(cluster: &Cluster, arguments: &'a Arguments) -> Outcome<Option<Selection<'a>>> {
    let Some((_, identity)) = cluster.node.as_ref().filter(|it| it.1.is_controller) else {
        return Ok(None);
    };
    let controller = Layout::read(identity)?.controller(identity);
    let dir = metadata_directory(&controller.metadata_log_dir).join(history::DIRECTORY);
    let mut selection = Selection::new(arguments, "controller");
    match history::read_each(&dir, |change| selection.offer(change)) {
        Ok(()) => Ok(Some(selection)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => {
            let remedy = match error.kind() {
                ErrorKind::PermissionDenied => "as the user that runs the node",
                _ => "on another controller",
            };
            fail!(
                "cannot read {}: {error}. Run the command {remedy}, or use --bootstrap-controller.",
                dir.display()
            )
        }
    }
}

fn in_log<'a>(cluster: &Cluster, arguments: &'a Arguments) -> Outcome<Selection<'a>> {
    let new_hook = || Selector(Narrator::default(), Selection::new(arguments, LOG));
    let replica = cluster.read_with(Start::Oldest, &new_hook)?;
    let Selector(_, mut selection) = replica.hook;
    selection.since_ms = replica.snapshot_ms.or(selection.since_ms);
    // The changes of a transaction come only at its end.
    selection.changes.sort_by_key(|it| it.origin.offset);
    Ok(selection)
}

/// Parses a kind as the JSON has it. The error lists all kinds.
fn kind(text: &str) -> Result<Kind, String> {
    serde_json::from_value(json!(text))
        .map_err(|error| error.to_string().replace("variant", "kind"))
}

/// Parses the value of `--since` into milliseconds since 1970.
fn since_ms(text: &str) -> Result<i64, &'static str> {
    if let Ok(ago) = duration::with_unit(text) {
        return Ok(now_ms().saturating_sub(i64::try_from(ago.as_millis()).unwrap_or(i64::MAX)));
    }
    if let Ok(time) = text.parse::<Timestamp>() {
        return Ok(time.as_millisecond());
    }
    let text = text.trim_end_matches(" UTC").replace('T', " ");
    let parse = |rest| {
        let time = DateTime::strptime("%Y-%m-%d %H:%M:%S", format!("{text}{rest}"));
        TimeZone::UTC.to_timestamp(time.ok()?).ok()
    };
    let time = ["", ":00", " 00:00:00"].into_iter().find_map(parse);
    let time = time.ok_or(
        "expected a duration such as 90m, 12h or 2d, or a time such as \"2026-03-01 14:30\"",
    )?;
    Ok(time.as_millisecond())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn since_takes_durations_and_the_times_that_people_type() {
        const NOON_MS: i64 = 1_772_366_400_000;
        for text in [
            "2026-03-01 12:00",
            "2026-3-1 12:00",
            "2026-03-01T12:00:00",
            "2026-03-01T12:00:00.000Z",
            "2026-03-01 12:00:00 UTC",
            "2026-03-01T13:00:00+01:00",
        ] {
            assert_eq!(since_ms(text), Ok(NOON_MS), "{text}");
        }
        assert_eq!(since_ms("2026-03-01"), Ok(NOON_MS - 12 * 3_600_000));
        let ago_ms = now_ms() - since_ms("2d").expect("a duration");
        assert!((ago_ms - 2 * 86_400_000).abs() < 60_000);
        assert!(since_ms("yesterday").is_err());
    }
}
