//! Names metrics as the common exporters name Java's MBeans.
//!
//! Dashboards depend on the rules of the JMX exporter with which they were made. The rules differ in names, in labels,
//! and in how they show histograms ([`Dialect`]).

use kraftd_base::meters::Histogram;

use super::text::{Labels, Text, Value};
use crate::{config::Dialect, server::load::QUANTILES};

/// The domain and the type of an MBean, such as `kafka.controller` and `KafkaController`.
pub type Kind = (&'static str, &'static str);

/// The type of the MBean with Raft's own metrics.
pub const RAFT: &str = "raft-metrics";

/// The metrics of one scrape. All values of a metric must be added in a row.
pub struct Families {
    dialect: Dialect,
    text: Text,
    /// The buffer in which names are built.
    name: String,
}

impl Families {
    pub fn new(dialect: Dialect) -> Families {
        Families {
            dialect,
            text: Text::new(),
            name: String::new(),
        }
    }

    /// Returns all metrics in the text format of Prometheus.
    pub fn text(self) -> String {
        self.text.finish()
    }

    /// Adds a gauge of the broker-wide registry.
    pub fn gauge(&mut self, kind: Kind, name: &str, value: f64) {
        self.labelled_gauge(kind, name, &[], value);
    }

    pub fn labelled_gauge(&mut self, kind: Kind, name: &str, labels: Labels, value: f64) {
        self.add_bean(kind, name, [name, ""], labels, Value::Gauge(value));
    }

    /// Adds the level of a feature.
    pub fn feature_gauge(&mut self, kind: Kind, name: &str, feature: &str, level: f64) {
        let label = match self.dialect {
            Dialect::Strimzi | Dialect::JmxExporter | Dialect::StrimziReporter => "featureName",
            Dialect::Confluent => "featurename",
        };
        self.labelled_gauge(kind, name, &[(label, feature)], level);
    }

    /// Adds the count of a meter, whose name ends with `PerSec`.
    pub fn meter(&mut self, kind: Kind, name: &str, count: u64) {
        let ending = match (self.dialect, name.strip_suffix("PerSec")) {
            (Dialect::Strimzi | Dialect::JmxExporter, Some(base)) => [base, "_total"],
            (Dialect::StrimziReporter, _) => [name, "_total"],
            (_, _) => [name, ""],
        };
        self.add_bean(kind, name, ending, &[], Value::Counter(count as f64));
    }

    /// Adds a histogram of Kafka, which has quantiles instead of buckets.
    pub fn quantiles(
        &mut self,
        kind: Kind,
        name: &str,
        count: u64,
        values: [f64; QUANTILES.len()],
    ) {
        const LABELS: [&str; QUANTILES.len()] = ["0.50", "0.75", "0.95", "0.98", "0.99", "0.999"];
        if self.dialect != Dialect::Confluent {
            for (label, value) in LABELS.into_iter().zip(values) {
                let label = match self.dialect {
                    Dialect::StrimziReporter => label.trim_end_matches('0'),
                    _ => label,
                };
                self.labelled_gauge(kind, name, &[("quantile", label)], value);
            }
        }
        self.count(kind, name, count);
    }

    /// Adds the number of values in a histogram of Kafka.
    pub fn count(&mut self, kind: Kind, name: &str, count: u64) {
        let ending = match self.dialect {
            Dialect::Strimzi | Dialect::JmxExporter => [name, "_count_total"],
            Dialect::StrimziReporter => [name, "_count"],
            Dialect::Confluent => [name, ""],
        };
        self.add_bean(kind, name, ending, &[], Value::Counter(count as f64));
    }

    /// Adds a value of the MBean `name`. The name of the metric ends with the two parts of `ending`.
    fn add_bean(
        &mut self,
        (domain, kind): Kind,
        name: &str,
        ending: [&str; 2],
        labels: Labels,
        value: Value,
    ) {
        self.name.clear();
        push_joined(&mut self.name, domain, '.', "_");
        self.name.extend(["_", kind, "_", ending[0], ending[1]]);
        self.name.make_ascii_lowercase();
        let help = format_args!("{domain}:type={kind},name={name}");
        self.text.add(&self.name, help, labels, value);
    }

    /// Adds an attribute of an MBean of the `kafka.server` domain, such as `commit-latency-avg` of `raft-metrics`.
    pub fn attribute(&mut self, kind: &str, name: &str, value: f64) {
        let is_shown = self.dialect != Dialect::Confluent || kind == RAFT;
        if !is_shown {
            return;
        }
        // Strimzi's rules take a maximum for a counter.
        let (suffix, value) = match self.dialect {
            Dialect::Strimzi if name.ends_with("-max") => ("_total", Value::Counter(value)),
            _ if name.ends_with("-total") => ("", Value::Counter(value)),
            _ => ("", Value::Gauge(value)),
        };
        self.add_attribute(kind, name, suffix, &[], value);
    }

    /// Adds a counter of the `socket-server-metrics` of a listener. Java has one for each network thread, and kraftd
    /// has one such thread. Only Strimzi's rules export these, so all dialects have its names.
    pub fn listener_total(&mut self, listener: &str, name: &str, count: u64) {
        const KIND: &str = "socket_server_metrics";
        let labels = [("listener", listener), ("networkProcessor", "0")];
        self.add_attribute(KIND, name, "", &labels, Value::Counter(count as f64));
    }

    /// Adds the role of the voter, which is text in the MBean and a label here.
    pub fn current_state(&mut self, role: &str) {
        let (label, suffix) = match self.dialect {
            Dialect::Strimzi => ("current_state", ""),
            Dialect::StrimziReporter => ("current_state", "_info"),
            Dialect::JmxExporter => ("state", ""),
            // Its rules drop text.
            Dialect::Confluent => return,
        };
        let labels = [(label, role)];
        self.add_attribute(RAFT, "current-state", suffix, &labels, Value::Gauge(1.0));
    }

    fn add_attribute(
        &mut self,
        kind: &str,
        name: &str,
        suffix: &str,
        labels: Labels,
        value: Value,
    ) {
        let hyphen = match self.dialect {
            Dialect::Strimzi => "",
            Dialect::JmxExporter | Dialect::Confluent | Dialect::StrimziReporter => "_",
        };
        let short = match self.dialect {
            Dialect::StrimziReporter => name.trim_end_matches("-total"),
            _ => name,
        };
        "kafka_server_".clone_into(&mut self.name);
        push_joined(&mut self.name, kind, '-', hyphen);
        self.name.push('_');
        push_joined(&mut self.name, short, '-', "_");
        self.name.push_str(suffix);
        let help = format_args!("kafka.server:type={kind}, {name}");
        self.text.add(&self.name, help, labels, value);
    }

    /// Adds a metric that Java does not have. Its name is the same in all dialects.
    pub fn own(&mut self, name: &str, help: &str, labels: Labels, value: Value) {
        self.text.add(name, help, labels, value);
    }

    pub fn own_gauge(&mut self, name: &str, help: &str, labels: Labels, value: f64) {
        self.own(name, help, labels, Value::Gauge(value));
    }

    pub fn own_counter(&mut self, name: &str, help: &str, labels: Labels, value: f64) {
        self.own(name, help, labels, Value::Counter(value));
    }

    pub fn own_histogram(&mut self, name: &str, help: &str, labels: Labels, histogram: &Histogram) {
        let buckets = histogram.cumulative();
        let value = Value::Histogram {
            buckets: &mut buckets.map(|(bound, count)| (bound.as_secs_f64(), count)),
            sum: histogram.sum.as_secs_f64(),
            count: histogram.count,
        };
        self.own(name, help, labels, value);
    }
}

/// Appends `words` to `name`, with `joint` in place of each `separator`.
fn push_joined(name: &mut String, words: &str, separator: char, joint: &str) {
    for letter in words.chars() {
        if letter == separator {
            name.push_str(joint)
        } else {
            name.push(letter)
        }
    }
}
