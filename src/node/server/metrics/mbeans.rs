//! Gives Kafka's metrics the form that they have in JMX.

use std::{collections::BTreeMap, time::Instant};

use super::{
    kafka::{Metric, Reading},
    rates::{Rate, Rates},
    syncs::Syncs,
};
use crate::{
    beans::{
        Bean, BeanName,
        Datum::{self, Double, Long, Text},
    },
    server::load::{Durations, QUANTILES},
};

const PERCENTILES: [&str; QUANTILES.len()] = [
    "50thPercentile",
    "75thPercentile",
    "95thPercentile",
    "98thPercentile",
    "99thPercentile",
    "999thPercentile",
];

type Attributes = Vec<(&'static str, Datum)>;

pub(super) fn of(metrics: &[Metric], rates: &mut Rates, now: Instant) -> Vec<Bean> {
    let mut beans: BTreeMap<BeanName, Vec<(String, Datum)>> = BTreeMap::new();
    for metric in metrics {
        let bean = bean_name(metric);
        let all = beans.entry(bean.clone()).or_default();
        let mut rate =
            |counter: &str, count: f64| rates.update(format!("{bean} {counter}"), count, now);

        let attributes = match &metric.reading {
            Reading::Attribute(value) => {
                // Kafka has a rate beside each total.
                if let (Some(stem), Double(count)) = (metric.name.strip_suffix("-total"), value) {
                    all.push((format!("{stem}-rate"), Double(rate(stem, *count).recent[0])));
                }
                vec![(metric.name, value.clone())]
            }
            Reading::Gauge(value) => vec![("Value", value.clone())],
            Reading::Meter(count) => meter(*count, "elections", rate("", *count as f64)),
            Reading::Histogram(durations) => histogram(durations),
            Reading::Timer(syncs) => timer(syncs, rate),
        };
        all.extend(
            attributes
                .into_iter()
                .map(|(name, value)| (name.to_owned(), value)),
        );
    }
    beans
        .into_iter()
        .map(|(name, attributes)| Bean { name, attributes })
        .collect()
}

fn bean_name(metric: &Metric) -> BeanName {
    let (domain, kind) = metric.kind;
    let mut properties = vec![("type", kind.to_owned())];
    if !matches!(metric.reading, Reading::Attribute(_)) {
        properties.push(("name", metric.name.to_owned()));
    }
    properties.extend_from_slice(&metric.tags);
    BeanName { domain, properties }
}

fn meter(count: u64, events: &str, rate: Rate) -> Attributes {
    let [one, five, fifteen] = rate.recent.map(Double);
    vec![
        ("Count", Long(count as i64)),
        ("EventType", Text(events.to_owned())),
        ("RateUnit", Text("SECONDS".to_owned())),
        ("MeanRate", Double(rate.mean)),
        ("OneMinuteRate", one),
        ("FiveMinuteRate", five),
        ("FifteenMinuteRate", fifteen),
    ]
}

fn histogram(durations: &Durations) -> Attributes {
    let mut attributes = vec![
        ("Count", Long(durations.count as i64)),
        ("Min", Double(durations.min_ms)),
        ("Max", Double(durations.max_ms)),
        ("Mean", Double(durations.mean_ms)),
        ("StdDev", Double(durations.deviation_ms)),
    ];
    attributes.extend(
        PERCENTILES
            .into_iter()
            .zip(durations.quantiles_ms.map(Double)),
    );
    attributes
}

fn timer(syncs: &Syncs, mut rate: impl FnMut(&str, f64) -> Rate) -> Attributes {
    let mut attributes = meter(syncs.count, "calls", rate("", syncs.count as f64));
    attributes.push(("LatencyUnit", Text("MILLISECONDS".to_owned())));
    attributes.push((
        "Mean",
        Double(1e3 * syncs.seconds / syncs.count.max(1) as f64),
    ));

    // The buckets count since the start, but Kafka's percentiles are those of the last minutes.
    let recent = Vec::from_iter(syncs.buckets.iter().map(|(seconds, count)| {
        (
            1e3 * seconds,
            rate(&seconds.to_string(), *count as f64).recent[0],
        )
    }));
    let quantiles = QUANTILES.map(|fraction| Double(quantile(&recent, fraction)));
    attributes.extend(PERCENTILES.into_iter().zip(quantiles));
    attributes
}

/// Estimates a quantile as Prometheus does. A bucket is an upper bound, with the weight of all values up to it.
fn quantile(buckets: &[(f64, f64)], fraction: f64) -> f64 {
    let rank = fraction * buckets.last().map_or(0.0, |(_, all)| *all);
    let (mut lower, mut below) = (0.0, 0.0);
    for &(upper, weight) in buckets {
        if weight > rank {
            return lower + (upper - lower) * (rank - below) / (weight - below);
        }
        (lower, below) = (upper, weight);
    }
    0.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quantile_lies_within_its_bucket() {
        let buckets = [(1.0, 0.0), (2.0, 4.0), (4.0, 8.0), (8.0, 8.0)];
        assert_eq!([0.25, 0.75].map(|it| quantile(&buckets, it)), [1.5, 3.0]);
        assert_eq!(quantile(&[(1.0, 0.0)], 0.5), 0.0);
    }
}
