//! Renders the report: one HTML file with a time line, and without scripts or links.

use std::collections::BTreeMap;

use super::outages::Outage;
use crate::chaos::{
    history::{Call, Event, LeaderChange, QUORUM, seconds},
    verdict::Verdict,
};

/// The widths of the labels and of the plot, and the heights of a lane and of a chart, in units of the SVG.
const LABELS: f64 = 200.0;
const PLOT: f64 = 1000.0;
const LANE: f64 = 18.0;
const CHART: f64 = 100.0;
/// A chart has this many bars.
const BARS: usize = 500;
/// The charts go from one millisecond to a hundred seconds.
const DECADES: [&str; 5] = ["1 ms", "10 ms", "100 ms", "1 s", "10 s"];

pub(super) fn render(
    events: &[Event],
    verdict: &Verdict,
    summary: &[String],
    outages: &[Outage],
) -> String {
    let (headline, mood) = (
        verdict.headline(),
        if verdict.has_passed() { "good" } else { "bad" },
    );
    let mut findings = String::new();
    for (violation, cases) in &verdict.violations {
        let examples: String = cases
            .examples
            .iter()
            .map(|it| format!("<li>{}</li>", escape(it)))
            .collect();
        findings += &format!(
            "<details open><summary>{} ({})</summary><ul>{examples}</ul></details>",
            violation.title(),
            cases.count
        );
    }
    findings.extend(
        verdict
            .unchecked
            .iter()
            .chain(summary)
            .map(|it| format!("<p>{}</p>", escape(it))),
    );
    let row = |outage: &Outage| {
        let Outage {
            fault,
            messages_us,
            metadata_us,
            ..
        } = outage;
        let synced = match outage.over_us() {
            u64::MAX => "never".to_owned(),
            at_us => format!("{:.1} s later", seconds(at_us - fault.end_us)),
        };
        let times = [
            fault.start_us,
            fault.end_us - fault.start_us,
            *messages_us,
            *metadata_us,
        ];
        let [start, lasted, messages, metadata] = times.map(seconds);
        let (kind, nodes) = (fault.fault, escape(&fault.description));
        format!(
            "<tr><td>{start:.1} s<td>{kind}<td>{nodes}<td>{lasted:.1} s<td>{synced}<td>{messages:.2} s<td>{metadata:.2} s\n"
        )
    };
    format!(
        "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>kraftd chaos: {headline}</title><style>{}</style>\n\
         <section class=\"{mood}\"><h1>kraftd chaos: {headline}</h1>{findings}<p>Repeat the plan: <code>{}</code></p></section>\n\
         <section><h2>Time line</h2><p class=\"soft\">Orange marks faults, and pale orange the time until the node is in sync. \
         Red marks errors and partitions without a leader. The charts show the built-in clients, not your program. \
         Each bar is the slowest request that began then. Point at anything for details.</p>{}</section>\n\
         <section><h2>Longest time without service, for the built-in clients</h2>\
         <table><tr><th>at<th>fault<th>nodes<th>lasted<th>in sync<th>messages<th>metadata\n{}</table></section>\n",
        include_str!("page.css"),
        escape(&verdict.repeat),
        time_line(events, outages),
        outages.iter().map(row).collect::<String>(),
    )
}

fn time_line(events: &[Event], outages: &[Outage]) -> String {
    let [mut messages, mut transactions, mut metadata] = [const { Vec::new() }; 3];
    let mut leaders: BTreeMap<(bool, &str), Vec<&LeaderChange>> = BTreeMap::new();
    for event in events {
        match event {
            Event::Send(it) => messages.push(&it.call),
            Event::Transaction(it) => transactions.push(&it.call),
            Event::Metadata(it) => metadata.push(&it.call),
            Event::Leader(it) => leaders
                .entry((it.of != QUORUM, &it.of))
                .or_default()
                .push(it),
            _ => {}
        }
    }
    let from_us = messages.iter().map(|it| it.start_us).min().unwrap_or(0);
    let ends = messages
        .iter()
        .chain(&metadata)
        .map(|it| it.end_us)
        .chain(outages.iter().map(|it| it.fault.end_us));
    let to_us = ends.max().unwrap_or(0).max(from_us + 1);
    let mut svg = Svg {
        text: String::new(),
        y: LANE + 4.0,
        from_us,
        to_us,
    };
    let mut lanes: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for Outage {
        fault, synced_us, ..
    } in outages
    {
        let span = (
            fault.start_us,
            fault.end_us,
            "fault".to_owned(),
            fault.fault.to_string(),
        );
        for (node, synced_us) in fault.nodes.iter().zip(synced_us) {
            let behind = (
                fault.end_us,
                to_us.min(*synced_us),
                "behind".to_owned(),
                "not in sync".to_owned(),
            );
            lanes
                .entry(Some(node))
                .or_default()
                .extend([behind, span.clone()]);
        }
        if fault.nodes.is_empty() {
            lanes.entry(None).or_default().push(span);
        }
    }
    for (node, spans) in lanes {
        svg.lane(
            &node.map_or("faults of clients".to_owned(), |it| {
                format!("faults of node {it}")
            }),
            spans.into_iter(),
        );
    }
    svg.y += LANE / 2.0;
    for ((_, name), changes) in leaders {
        let ends = changes.iter().skip(1).map(|it| it.at_us).chain([to_us]);
        svg.lane(
            name,
            changes
                .iter()
                .zip(ends)
                .map(|(change, end_us)| match change.leader {
                    Some(id) => (
                        change.at_us,
                        end_us,
                        format!("node{}", id.0 % 5),
                        id.to_string(),
                    ),
                    None => (
                        change.at_us,
                        end_us,
                        "leaderless".to_owned(),
                        "no leader".to_owned(),
                    ),
                }),
        );
    }
    svg.chart("messages", &messages);
    svg.chart("transactions", &transactions);
    svg.chart("metadata", &metadata);
    svg.finish(outages)
}

/// A picture that grows downwards.
struct Svg {
    text: String,
    y: f64,
    from_us: u64,
    to_us: u64,
}

impl Svg {
    fn x(&self, time_us: u64) -> f64 {
        let passed = time_us.clamp(self.from_us, self.to_us) - self.from_us;
        LABELS + PLOT * passed as f64 / (self.to_us - self.from_us) as f64
    }

    fn label(&mut self, text: &str) {
        let text: String = text.chars().take(30).collect();
        self.text += &format!(
            "<text x=\"0\" y=\"{}\">{}</text>",
            self.y + 12.0,
            escape(&text)
        );
    }

    fn rectangle(&mut self, class: &str, [x, y, width, height]: [f64; 4], title: &str) {
        self.text += &format!(
            "<rect class=\"{class}\" x=\"{x:.1}\" y=\"{y:.1}\" width=\"{width:.1}\" height=\"{height:.1}\"><title>{}</title></rect>",
            escape(title)
        );
    }

    /// Each span has a start, an end, a class and a name.
    fn lane(&mut self, label: &str, spans: impl Iterator<Item = (u64, u64, String, String)>) {
        self.label(label);
        for (start_us, end_us, class, name) in spans
            .filter(|(_, end_us, ..)| *end_us >= self.from_us)
            .collect::<Vec<_>>()
        {
            let (x, width) = (
                self.x(start_us),
                (self.x(end_us) - self.x(start_us)).max(2.0),
            );
            let title = format!(
                "{label}: {name}, from {:.1} to {:.1} s",
                seconds(start_us),
                seconds(end_us)
            );
            self.rectangle(&class, [x, self.y, width, LANE - 2.0], &title);
            if width > 6.0 * name.len() as f64 + 6.0 {
                self.text += &format!(
                    "<text class=\"inside\" x=\"{:.1}\" y=\"{}\">{name}</text>",
                    x + 3.0,
                    self.y + 12.0
                );
            }
        }
        self.y += LANE;
    }

    /// Draws the latency of requests on a logarithmic scale, and their errors below it.
    fn chart(&mut self, label: &str, calls: &[&Call]) {
        self.y += LANE;
        self.label(&format!("latency of {label}"));
        let (bottom, decade, width) = (
            self.y + CHART,
            CHART / DECADES.len() as f64,
            PLOT / BARS as f64,
        );
        for (index, name) in DECADES.iter().enumerate() {
            let (y, right) = (bottom - index as f64 * decade, LABELS + PLOT);
            self.text += &format!(
                "<line x1=\"{LABELS}\" x2=\"{right}\" y1=\"{y}\" y2=\"{y}\"/><text x=\"{}\" y=\"{}\" text-anchor=\"end\">{name}</text>",
                LABELS - 6.0,
                y + 4.0
            );
        }
        let mut bars: Vec<(u64, BTreeMap<&str, usize>)> = vec![Default::default(); BARS + 1];
        for call in calls {
            let (slowest, errors) = &mut bars[((self.x(call.start_us) - LABELS) / width) as usize];
            *slowest = (call.end_us - call.start_us).max(*slowest);
            if let Some(error) = call.error.as_ref().filter(|_| !call.is_served()) {
                *errors.entry(error).or_default() += 1;
            }
        }
        self.y = bottom + 8.0;
        self.label(&format!("errors of {label}"));
        for (index, (slowest_us, errors)) in bars
            .iter()
            .enumerate()
            .filter(|(_, (slowest_us, _))| *slowest_us > 0)
        {
            let (x, ms) = (LABELS + index as f64 * width, *slowest_us as f64 / 1e3);
            let height = (ms.log10() * decade).clamp(1.0, CHART);
            self.rectangle(
                "latency",
                [x, bottom - height, width, height],
                &format!("{ms:.1} ms"),
            );
            if !errors.is_empty() {
                let errors: Vec<String> = errors
                    .iter()
                    .map(|(name, count)| format!("{name}: {count}"))
                    .collect();
                self.rectangle(
                    "error",
                    [x, self.y + 2.0, width, LANE - 6.0],
                    &errors.join(", "),
                );
            }
        }
        self.y += LANE;
    }

    /// Puts the axis of time and the shades of the faults behind everything else.
    fn finish(mut self, outages: &[Outage]) -> String {
        let (front, height) = (std::mem::take(&mut self.text), self.y);
        let (from, to) = (self.from_us / 1_000_000, self.to_us / 1_000_000);
        let step = [1, 2, 5, 10, 30, 60, 300, 600]
            .into_iter()
            .find(|step| (to - from) / step <= 15)
            .unwrap_or(3600);
        for second in (from + 1..=to).filter(|second| second % step == 0) {
            let x = self.x(second * 1_000_000);
            self.text += &format!(
                "<line x1=\"{x:.1}\" x2=\"{x:.1}\" y1=\"{LANE}\" y2=\"{height}\"/><text x=\"{x:.1}\" y=\"12\" text-anchor=\"middle\">{second} s</text>"
            );
        }
        for fault in outages.iter().map(|it| it.fault) {
            let (x, title) = (
                self.x(fault.start_us),
                format!("{}: {}", fault.fault, fault.description),
            );
            self.rectangle(
                "shade",
                [x, LANE, self.x(fault.end_us) - x, height - LANE],
                &title,
            );
        }
        let (width, back) = (LABELS + PLOT + 20.0, self.text);
        format!(
            "<svg viewBox=\"0 0 {width} {height}\" role=\"img\" aria-label=\"Faults, leaders, latency and errors over time\">{back}{front}</svg>"
        )
    }
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}
