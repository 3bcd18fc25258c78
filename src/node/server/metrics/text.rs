//! Writes metrics in the text format of Prometheus, straight into one buffer.

use std::{
    collections::BTreeSet,
    fmt::{self, Display, Write},
};

use kraftd_base::meters::Histogram;

use crate::beans::series::Series;

/// Holds a scrape of a cluster with some dozen brokers without growing.
const USUAL_BYTES: usize = 32 << 10;

/// The names and values of the labels of a sample.
pub(crate) type Labels<'a> = &'a [(&'a str, &'a str)];

pub(super) enum Value<'a> {
    Gauge(f64),
    Counter(f64),
    Histogram {
        /// Each upper bound, with the number of values up to it.
        buckets: &'a mut dyn Iterator<Item = (f64, u64)>,
        sum: f64,
        count: u64,
    },
}

pub(super) struct Text {
    text: String,
    /// The name of the metric that was added last.
    last_name: String,
    /// The names that the user's rules have taken.
    taken: BTreeSet<String>,
}

impl Text {
    /// Begins with the series of the user's rules. Later metrics with one of their names are left out.
    pub(super) fn after(Series { mut text, names }: Series) -> Text {
        text.reserve(USUAL_BYTES);
        Text {
            text,
            taken: names,
            last_name: String::new(),
        }
    }

    pub(super) fn finish(self) -> String {
        self.text
    }

    /// Adds a value of a metric. The format requires that all values of a metric are added in a row.
    pub(super) fn add(&mut self, name: &str, help: impl Display, labels: Labels, value: Value) {
        if !self.taken.contains(name) {
            let _infallible = self.write(name, &help, labels, value);
        }
    }

    pub(super) fn gauge(&mut self, name: &str, help: &str, labels: Labels, value: f64) {
        self.add(name, help, labels, Value::Gauge(value));
    }

    pub(super) fn counter(&mut self, name: &str, help: &str, labels: Labels, value: f64) {
        self.add(name, help, labels, Value::Counter(value));
    }

    pub(super) fn histogram(
        &mut self,
        name: &str,
        help: &str,
        labels: Labels,
        histogram: &Histogram,
    ) {
        let buckets = histogram.cumulative();
        let value = Value::Histogram {
            buckets: &mut buckets.map(|(bound, count)| (bound.as_secs_f64(), count)),
            sum: histogram.sum.as_secs_f64(),
            count: histogram.count,
        };
        self.add(name, help, labels, value);
    }

    fn write(
        &mut self,
        name: &str,
        help: &dyn Display,
        labels: Labels,
        value: Value,
    ) -> fmt::Result {
        if name != self.last_name {
            name.clone_into(&mut self.last_name);
            let kind = match value {
                Value::Gauge(_) => "gauge",
                Value::Counter(_) => "counter",
                Value::Histogram { .. } => "histogram",
            };
            writeln!(self.text, "# HELP {name} {help}\n# TYPE {name} {kind}")?;
        }
        match value {
            Value::Gauge(value) | Value::Counter(value) => self.sample("", labels, None, value),
            Value::Histogram {
                buckets,
                sum,
                count,
            } => {
                for (bound, count) in buckets.chain([(f64::INFINITY, count)]) {
                    self.sample("_bucket", labels, Some(bound), count as f64)?;
                }
                self.sample("_sum", labels, None, sum)?;
                self.sample("_count", labels, None, count as f64)
            }
        }
    }

    /// Writes one line of the current metric. `bound` is the upper bound of a bucket.
    fn sample(
        &mut self,
        suffix: &str,
        labels: Labels,
        bound: Option<f64>,
        value: f64,
    ) -> fmt::Result {
        let text = &mut self.text;
        text.extend([&self.last_name, suffix]);
        let mut separator = "{";
        for (name, value) in labels {
            text.extend([separator, name, "=\""]);
            for letter in value.chars() {
                match letter {
                    '"' | '\\' | '\n' => text.extend(letter.escape_default()),
                    _ => text.push(letter),
                }
            }
            text.push('"');
            separator = ",";
        }
        if let Some(bound) = bound {
            write!(text, "{separator}le=\"{}\"", Number(bound))?;
        }
        if bound.is_some() || !labels.is_empty() {
            text.push('}');
        }
        writeln!(text, " {}", Number(value))
    }
}

struct Number(f64);

impl Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = self.0 as i64;
        match self.0 {
            f64::INFINITY => f.write_str("+Inf"),
            // Most values are counts, and integers are much faster to format.
            value if value == whole as f64 => whole.fmt(f),
            value => value.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_a_metric_share_a_header_and_labels_are_escaped() {
        let mut text = Text::after(Series::default());
        text.add("a", "Help.", &[("x", "\"\\\n")], Value::Gauge(-1.0));
        text.add(
            "a",
            "Help.",
            &[("x", "é"), ("y", "")],
            Value::Gauge(f64::NAN),
        );
        let histogram = Value::Histogram {
            buckets: &mut [(0.5, 1)].into_iter(),
            sum: 2.25,
            count: 2,
        };
        text.add("b", "More.", &[("x", "1")], histogram);
        let expected = r#"# HELP a Help.
# TYPE a gauge
a{x="\"\\\n"} -1
a{x="é",y=""} NaN
# HELP b More.
# TYPE b histogram
b_bucket{x="1",le="0.5"} 1
b_bucket{x="1",le="+Inf"} 2
b_sum{x="1"} 2.25
b_count{x="1"} 2
"#;
        assert_eq!(text.finish(), expected);
    }
}
