//! Writes the results of a run: a few lines for the terminal, the history in two forms, and a web page.

mod edn;
mod outages;
mod page;

use std::{
    fs::File,
    io::{self, BufWriter, Write},
    path::Path,
};

use self::outages::Outage;
use super::{
    error::{Result, cannot},
    history::{Event, Outcome, seconds},
    options::Options,
    verdict::Verdict,
};
use crate::{console::say, words::counted};

pub fn write(options: &Options, events: &[Event], verdict: &Verdict) -> Result<()> {
    let outages = outages::of_faults(events);
    let (summary, dir) = (summary(options, events, &outages), &options.dir);
    say!("\n{}", verdict.headline());
    for (violation, cases) in &verdict.violations {
        say!(
            "  {} ({}). {}",
            violation.title(),
            cases.count,
            cases.examples[0]
        );
    }
    verdict
        .unchecked
        .iter()
        .chain(&summary)
        .for_each(|line| say!("  {line}"));
    say!("Repeat the plan: {}", options.repeat);
    create(&dir.join("verdict.json"), |file| {
        Ok(serde_json::to_writer_pretty(file, verdict)?)
    })?;
    create(&dir.join("history.jsonl"), |file| {
        events
            .iter()
            .try_for_each(|event| writeln!(file, "{}", serde_json::to_string(event)?))
    })?;
    create(&dir.join("history.edn"), |file| edn::write(events, file))?;
    let page = page::render(options, events, verdict, &summary, &outages);
    create(&dir.join("report.html"), |file| {
        file.write_all(page.as_bytes())
    })?;
    say!(
        "Report, history and logs: {}",
        dir.join("report.html").display()
    );
    Ok(())
}

fn create(path: &Path, fill: impl FnOnce(&mut BufWriter<File>) -> io::Result<()>) -> Result<()> {
    let written = File::create(path)
        .map(BufWriter::new)
        .and_then(|mut file| fill(&mut file).and_then(|()| file.flush()));
    written.map_err(cannot("write", path))
}

/// Returns the nodes of a run in words.
pub fn nodes(options: &Options) -> String {
    let controller = if options.has_java_controllers {
        "Java controller"
    } else {
        "kraftd controller"
    };
    format!(
        "{} and {}",
        counted(options.voters, controller),
        counted(options.brokers, "broker")
    )
}

fn summary(options: &Options, events: &[Event], outages: &[Outage]) -> Vec<String> {
    let (mut messages, mut requests) = (0, 0);
    for event in events {
        match event {
            Event::Send(it) => messages += usize::from(it.call.outcome == Outcome::Done),
            Event::Metadata(it) => requests += usize::from(it.call.is_served()),
            _ => {}
        }
    }
    let mut lines = vec![
        format!(
            "Seed {}: {} on {}.",
            options.seed,
            counted(outages.len(), "fault"),
            nodes(options)
        ),
        format!(
            "{} and {} were acknowledged.",
            counted(messages, "message"),
            counted(requests, "metadata request")
        ),
    ];
    let longest = |service: &str, time: fn(&Outage) -> u64| {
        let worst = outages.iter().max_by_key(|it| time(it))?;
        Some(format!(
            "Longest time without {service}: {:.1} s, after {}.",
            seconds(time(worst)),
            worst.fault.fault
        ))
    };
    lines.extend(longest("messages to a partition", |it| it.messages_us));
    lines.extend(longest("metadata changes", |it| it.metadata_us));
    lines
}
