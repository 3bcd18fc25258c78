//! `kraftd partition list`

use std::{
    io::{self, Write},
    iter,
};

use kraftd::{
    console::complain,
    failure::{Outcome, fail},
    inspect::{
        Replica, Since, Start,
        partitions::{Filter, PartitionRow},
    },
    machine::now_ms,
    metadata::{State, overview::Condition},
    protocol::NodeId,
    status::text::assumed_minimum,
    words::{escaped, joined},
};
use serde_json::json;

use crate::cli::{
    broker_ids,
    output::{self},
    target,
};

const TITLES: [&str; 8] = [
    "TOPIC",
    "PARTITION",
    "STATE",
    "SINCE",
    "LEADER",
    "REPLICAS",
    "ISR",
    "NOTE",
];
/// On a terminal, the titles are repeated after this many rows.
const ROWS_PER_PAGE: usize = 50;

#[derive(clap::Args)]
pub struct Arguments {
    /// Partitions without a leader.
    #[arg(long)]
    offline: bool,
    /// Partitions that have fewer replicas in sync than min.insync.replicas, or are offline.
    #[arg(long)]
    under_min_isr: bool,
    /// Partitions that have a replica out of sync, or are offline.
    #[arg(long)]
    under_replicated: bool,
    /// Partitions that move to other brokers.
    #[arg(long)]
    reassigning: bool,
    /// Only partitions of these topics.
    #[arg(long = "topic", value_name = "NAME", value_delimiter = ',')]
    topics: Vec<String>,
    /// Only partitions with a replica on one of these brokers.
    #[arg(long = "broker", value_name = "ID", value_delimiter = ',', value_parser = broker_ids::parse)]
    brokers: Vec<NodeId>,
    /// Print one JSON object instead of a table.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: target::Arguments,
}

pub fn run(arguments: &Arguments) -> Outcome {
    let cluster = arguments.target.cluster("partition list")?;
    let mut replica = cluster.read::<Since>(Start::Oldest)?;
    let options = cluster.options_with(&mut replica.leader);
    let state = replica.state();
    broker_ids::check_known(state, &arguments.brokers)?;
    check_topics(state, &arguments.topics)?;
    let conditions = [
        arguments.offline.then_some(Condition::Offline),
        arguments.under_min_isr.then_some(Condition::UnderMinIsr),
        arguments
            .under_replicated
            .then_some(Condition::UnderReplicated),
        arguments.reassigning.then_some(Condition::Reassigning),
    ];
    let filter = Filter {
        conditions: conditions.into_iter().flatten().collect(),
        topics: &arguments.topics,
        brokers: &arguments.brokers,
        minimum: state.minimum(Some(&options), None),
    };
    if arguments.json {
        let head = json!({"nowMs": now_ms(), "knownSinceMs": replica.snapshot_ms});
        return output::print_json(head, "partitions", filter.rows(state, &replica.hook));
    }
    output::print(|out| match output::terminal_width() {
        Some(_) => write_pages(out, &filter, &replica),
        None => write_table(out, &filter, &replica),
    })?;
    if let Some(note) = assumed_minimum(filter.minimum, &state.totals(&options)) {
        complain!("{note}");
    }
    if filter.select(state).next().is_none() {
        complain!("No partition matches.");
    } else if filter.select(state).any(|(_, _, it)| it.leader.is_none()) {
        complain!("`kraftd status` says how offline partitions get a leader.");
    }
    Ok(())
}

pub(super) fn check_topics(state: &State, topics: &[String]) -> Outcome {
    match topics
        .iter()
        .find(|it| !state.topics.contains(it))
        .map(|it| escaped(it))
    {
        None => Ok(()),
        Some(topic) => fail!(
            "There is no topic {topic}. `kraftd history --topic {topic}` shows whether it was deleted."
        ),
    }
}

/// Writes short tables that fit the terminal, so that columns which continue below stay near their rows.
fn write_pages(out: &mut dyn Write, filter: &Filter, replica: &Replica<Since>) -> io::Result<()> {
    let (state, now_ms) = (replica.state(), now_ms());
    let ids = |ids: &[NodeId]| {
        if ids.is_empty() {
            "-".to_owned()
        } else {
            joined(ids)
        }
    };
    let cells = |row: PartitionRow| {
        let view = &row.view;
        [
            view.topic.clone(),
            view.partition.to_string(),
            view.state.to_string(),
            output::age(now_ms, row.since_ms, replica.snapshot_ms),
            ids(view.leader.as_slice()),
            ids(&view.replicas),
            ids(&view.isr),
            note(row, state),
        ]
    };

    let mut rows = filter.rows(state, &replica.hook).map(cells).peekable();
    loop {
        let page = iter::once(TITLES.map(str::to_owned)).chain(rows.by_ref().take(ROWS_PER_PAGE));
        write!(out, "{}", output::columns(&Vec::from_iter(page)))?;
        if rows.peek().is_none() {
            return Ok(());
        }
        writeln!(out)?;
    }
}

/// Measures the columns first, so that a million rows need not be in memory.
fn write_table(out: &mut dyn Write, filter: &Filter, replica: &Replica<Since>) -> io::Result<()> {
    let (state, now_ms) = (replica.state(), now_ms());
    let mut widths = [5, 9, "under-replicated".len(), ">119 min".len(), 6, 8, 3, 0];
    let digits = |id: &NodeId| id.0.max(1).ilog10() as usize + 1;
    let width =
        |ids: &[NodeId]| ids.iter().map(digits).sum::<usize>() + ids.len().saturating_sub(1);
    for (topic, _, partition) in filter.select(state) {
        widths[0] = widths[0].max(topic.len());
        widths[4] = widths[4].max(width(partition.leader.as_slice()));
        widths[5] = widths[5].max(width(partition.replicas));
        widths[6] = widths[6].max(width(partition.isr));
    }
    let mut line = Line {
        text: String::new(),
        cell: 0,
        widths,
    };
    TITLES.iter().for_each(|title| line.text(title));
    line.end(out)?;
    // Neighbours have usually changed at the same time.
    let mut since = (None, output::age(now_ms, None, replica.snapshot_ms));
    for row in filter.rows(state, &replica.hook) {
        if since.0 != row.since_ms {
            since = (
                row.since_ms,
                output::age(now_ms, row.since_ms, replica.snapshot_ms),
            );
        }
        let view = &row.view;
        line.text(&view.topic);
        line.text(itoa::Buffer::new().format(view.partition));
        line.text(view.state.name());
        line.text(&since.1);
        for ids in [view.leader.as_slice(), &view.replicas, &view.isr] {
            line.ids(ids);
        }
        line.text(&note(row, state));
        line.end(out)?;
    }
    Ok(())
}

/// A line of the table. It formats its cells without allocations.
struct Line {
    text: String,
    cell: usize,
    widths: [usize; 8],
}

impl Line {
    fn text(&mut self, text: &str) {
        self.add(|line| line.push_str(text));
    }

    fn ids(&mut self, ids: &[NodeId]) {
        self.add(|line| {
            for (index, id) in ids.iter().enumerate() {
                line.extend((index > 0).then_some(','));
                line.push_str(itoa::Buffer::new().format(id.0));
            }
            line.extend(ids.is_empty().then_some('-'));
        });
    }

    fn add(&mut self, write: impl FnOnce(&mut String)) {
        let end = self.text.len() + self.widths[self.cell];
        write(&mut self.text);
        self.text
            .extend(iter::repeat_n(' ', end.saturating_sub(self.text.len()) + 2));
        self.cell += 1;
    }

    fn end(&mut self, out: &mut dyn Write) -> io::Result<()> {
        self.text.truncate(self.text.trim_end().len());
        self.text.push('\n');
        out.write_all(self.text.as_bytes())?;
        self.text.clear();
        self.cell = 0;
        Ok(())
    }
}

fn note(PartitionRow { view, reason, .. }: PartitionRow, state: &State) -> String {
    let moves = [
        ("adds", &view.adding_replicas),
        ("removes", &view.removing_replicas),
    ];
    let moves = moves.into_iter().filter(|(_, ids)| !ids.is_empty());
    let moves = moves.map(|(verb, ids)| format!("{verb} {}", joined(ids)));
    let minimum =
        (view.state == Condition::UnderMinIsr).then(|| format!("needs {} in sync", view.min_isr));
    let preferred = view
        .replicas
        .first()
        .filter(|id| state.operator_requests().maintains(**id));
    let maintenance = preferred.map(|id| format!("preferred leader {id} is in maintenance"));
    let notes = reason
        .into_iter()
        .chain(minimum)
        .chain(moves)
        .chain(maintenance);
    Vec::from_iter(notes).join("; ")
}
