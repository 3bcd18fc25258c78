//! Names Kafka's metrics as the common exporters do.
//!
//! Dashboards depend on the rules of the JMX exporter with which they were made. The rules differ in names, in labels,
//! and in how they show histograms ([`Dialect`]).

use super::{
    kafka::{CHANNEL, Metric, RAFT, Reading, SOCKETS},
    text::{Labels, Text, Value},
};
use crate::{
    beans::Datum,
    config::Dialect::{self, Confluent, JmxExporter, Strimzi, StrimziReporter},
    server::load::{Durations, QUANTILES},
};

pub(super) fn add(text: &mut Text, dialect: Dialect, metrics: &[Metric]) {
    for metric in metrics {
        let mut writer = Writer {
            text,
            dialect,
            metric,
        };
        match &metric.reading {
            Reading::Attribute(Datum::Text(role)) if metric.kind == RAFT => writer.role(role),
            Reading::Attribute(value) => writer.attribute(value),
            Reading::Gauge(value) => writer.gauge(value),
            Reading::Meter(count) => writer.meter(*count),
            Reading::Histogram(durations) => writer.histogram(durations),
            Reading::Timer(syncs) => writer.count(syncs.count),
        }
    }
}

/// Writes one metric.
struct Writer<'a> {
    text: &'a mut Text,
    dialect: Dialect,
    metric: &'a Metric,
}

impl<'a> Writer<'a> {
    fn gauge(&mut self, value: &Datum) {
        if let Some(value) = value.number() {
            self.write_bean(self.metric.name, "", &self.labels(), Value::Gauge(value));
        }
    }

    fn meter(&mut self, count: u64) {
        let name = self.metric.name;
        let (name, suffix) = match self.dialect {
            Strimzi | JmxExporter => (name.trim_end_matches("PerSec"), "_total"),
            StrimziReporter => (name, "_total"),
            Confluent => (name, ""),
        };
        self.write_bean(name, suffix, &[], Value::Counter(count as f64));
    }

    /// A histogram of Kafka has quantiles instead of buckets.
    fn histogram(&mut self, durations: &Durations) {
        const LABELS: [&str; QUANTILES.len()] = ["0.50", "0.75", "0.95", "0.98", "0.99", "0.999"];
        for (label, value) in LABELS.into_iter().zip(durations.quantiles_ms) {
            let label = match self.dialect {
                Strimzi | JmxExporter => label,
                StrimziReporter => label.trim_end_matches('0'),
                Confluent => break,
            };
            self.write_bean(
                self.metric.name,
                "",
                &[("quantile", label)],
                Value::Gauge(value),
            );
        }
        self.count(durations.count);
    }

    /// Writes the number of values in a histogram.
    fn count(&mut self, count: u64) {
        let suffix = match self.dialect {
            Strimzi | JmxExporter => "_count_total",
            StrimziReporter => "_count",
            Confluent => "",
        };
        self.write_bean(self.metric.name, suffix, &[], Value::Counter(count as f64));
    }

    fn attribute(&mut self, value: &Datum) {
        let Metric { kind, name, .. } = *self.metric;
        let is_shown =
            kind == RAFT || kind == SOCKETS || kind == CHANNEL && self.dialect != Confluent;
        let Some(value) = value.number().filter(|_| is_shown) else {
            return;
        };
        let (suffix, value) = match self.dialect {
            // Strimzi's rules take a maximum for a counter.
            Strimzi if name.ends_with("-max") => ("_total", Value::Counter(value)),
            _ if name.ends_with("-total") => ("", Value::Counter(value)),
            _ => ("", Value::Gauge(value)),
        };
        self.write_attribute(suffix, &self.labels(), value);
    }

    /// Writes the role of the voter, which is text in the MBean and a label here.
    fn role(&mut self, role: &str) {
        let (label, suffix) = match self.dialect {
            Strimzi => ("current_state", ""),
            StrimziReporter => ("current_state", "_info"),
            JmxExporter => ("state", ""),
            // Its rules drop text.
            Confluent => return,
        };
        self.write_attribute(suffix, &[(label, role)], Value::Gauge(1.0));
    }

    fn labels(&self) -> Vec<(&'a str, &'a str)> {
        let mut labels = Vec::from_iter(self.metric.tags.iter().map(|(key, value)| {
            match (self.dialect, *key) {
                (Confluent, "featureName") => ("featurename", value.as_str()),
                (_, key) => (key, value.as_str()),
            }
        }));
        labels.sort_unstable();
        labels
    }

    fn write_bean(&mut self, stem: &str, suffix: &str, labels: Labels, value: Value) {
        let ((domain, kind), name) = (self.metric.kind, self.metric.name);
        let mut series = format!("{domain}_{kind}_{stem}{suffix}").replace('.', "_");
        series.make_ascii_lowercase();
        let help = format_args!("{domain}:type={kind},name={name}");
        self.text.add(&series, help, labels, value);
    }

    fn write_attribute(&mut self, suffix: &str, labels: Labels, value: Value) {
        let ((domain, kind), name) = (self.metric.kind, self.metric.name);
        let stem = match self.dialect {
            Strimzi if self.metric.kind != SOCKETS => format!("{}_{name}", kind.replace('-', "")),
            Strimzi | JmxExporter | Confluent => format!("{kind}_{name}"),
            StrimziReporter => format!("{kind}_{}", name.trim_end_matches("-total")),
        };
        let series = format!("{domain}_{stem}{suffix}").replace(['.', '-'], "_");
        let help = format_args!("{domain}:type={kind}, {name}");
        self.text.add(&series, help, labels, value);
    }
}
