//! Writes the results of a run: a few lines for the terminal, the history in three forms, and a web page.

mod edn;
mod outages;
mod page;

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, BufWriter, Write},
    path::Path,
};

use kraftd_base::words::{counted, listed};
use kraftd_node::console::say;

use self::outages::Outage;
use super::{
    error::{Result, cannot},
    history::{self, Event, Outcome, seconds},
    messages::polls,
    options::Controllers,
    verdict::{self, Verdict, Violation},
};

pub(super) const PAGE: &str = "report.html";
/// The terminal names at most this many faults in a line.
const MAX_NAMES: usize = 8;

/// Completes the verdict, and prints it.
pub(super) fn print(events: &[Event], verdict: &mut Verdict) {
    verdict.conclude(events);
    let summary = summary(verdict, events, &outages::of_faults(events), MAX_NAMES);
    say!("\n{}", verdict.headline());
    for (violation, cases) in &verdict.violations {
        let count = match violation {
            Violation::ProgramFailed => String::new(),
            _ => format!(" ({})", cases.count),
        };
        say!("  {}{count}. {}", violation.title(), cases.examples[0]);
    }
    verdict
        .unchecked
        .iter()
        .chain(&summary)
        .for_each(|line| say!("  {line}"));
    say!("Repeat the plan: {}", verdict.repeat);
}

/// Prints the verdict, and writes all files.
pub(super) fn write(dir: &Path, events: &[Event], verdict: &mut Verdict) -> Result<()> {
    print(events, verdict);
    create(&dir.join(verdict::FILE), |file| {
        Ok(serde_json::to_writer_pretty(file, verdict)?)
    })?;
    create(&dir.join(history::FILE), |file| {
        events
            .iter()
            .try_for_each(|event| writeln!(file, "{}", serde_json::to_string(event)?))
    })?;
    create(&dir.join("history.edn"), |file| edn::write(events, file))?;
    create(&dir.join("messages.edn"), |file| {
        edn::write_messages(events, file)
    })?;
    let outages = outages::of_faults(events);
    let page = page::render(
        events,
        verdict,
        &summary(verdict, events, &outages, usize::MAX),
        &outages,
    );
    create(&dir.join(PAGE), |file| file.write_all(page.as_bytes()))?;
    say!("Report, history and logs: {}", dir.join(PAGE).display());
    Ok(())
}

/// Replaces a file in one step, because the run may be killed meanwhile.
fn create(path: &Path, fill: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>) -> Result<()> {
    let partial = path.with_added_extension("partial");
    let written = File::create(&partial)
        .map(BufWriter::new)
        .and_then(|mut file| fill(&mut file).and_then(|()| file.flush()));
    written
        .and_then(|()| fs::rename(&partial, path))
        .map_err(cannot("write", path))
}

/// Returns the nodes of a run in words.
pub(super) fn nodes(verdict: &Verdict) -> String {
    let controller = match verdict.controllers {
        Controllers::Kraftd => "kraftd controller",
        Controllers::Java => "Java controller",
        Controllers::Mixed => "mixed controller",
    };
    let (controllers, brokers) = (
        counted(verdict.voters, controller),
        counted(verdict.brokers, "broker"),
    );
    format!(
        "{controllers} and {brokers} (kraftd {}, Kafka {})",
        verdict.kraftd_version, verdict.kafka_version
    )
}

fn summary(
    verdict: &Verdict,
    events: &[Event],
    outages: &[Outage],
    max_names: usize,
) -> Vec<String> {
    let mut lines = verdict.remarks.clone();
    lines.push(format!(
        "Seed {}: {} on {}.",
        verdict.seed,
        counted(outages.len(), "fault"),
        nodes(verdict)
    ));
    let mut kinds: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let injected = verdict
        .faults_injected
        .keys()
        .map(|it| (it, "Injected".to_owned()));
    let left_out = verdict
        .faults_left_out
        .iter()
        .map(|(it, why)| (it, format!("Left out, because {why}")));
    for (kind, fate) in injected.chain(left_out) {
        kinds.entry(fate).or_default().push(kind.to_string());
    }
    lines.extend(kinds.iter().map(|(fate, names)| match names.len() {
        count if count > max_names => {
            format!("{fate}: {count} kinds of faults, which the report names.")
        }
        _ => format!("{fate}: {}.", listed(names)),
    }));
    lines.extend(figures(events, outages));
    lines
}

fn figures(events: &[Event], outages: &[Outage]) -> Vec<String> {
    let (mut messages, mut transactions, mut requests) = (0, 0, 0);
    for event in events {
        match event {
            Event::Send(it) => messages += usize::from(it.call.outcome == Outcome::Done),
            Event::Transaction(it) => transactions += usize::from(it.call.outcome == Outcome::Done),
            Event::Metadata(it) => requests += usize::from(it.call.is_served()),
            _ => {}
        }
    }
    let counts = [
        counted(messages, "message"),
        counted(transactions, "transaction"),
        counted(requests, "metadata request"),
    ];
    let mut lines = vec![format!(
        "The built-in clients completed {}.",
        listed(counts)
    )];
    let longest = |service: &str, time: fn(&Outage) -> u64| {
        let worst = outages.iter().max_by_key(|it| time(it))?;
        let overlapping = outages.iter().filter(|it| {
            it.fault.start_us <= worst.over_us() && worst.fault.start_us <= it.over_us()
        });
        Some(format!(
            "Their longest time without {service}: {:.1} s, around {}.",
            seconds(time(worst)),
            listed(overlapping.map(|it| it.fault.fault))
        ))
    };
    lines.extend(longest("messages to a partition", |it| it.messages_us));
    lines.extend(longest("metadata changes", |it| it.metadata_us));
    let delay = polls::delays(events).map(|(_, it)| it).max();
    lines.extend(delay.map(|it| {
        format!(
            "The longest delay of their consumer group: {:.1} s.",
            seconds(it)
        )
    }));
    lines
}
