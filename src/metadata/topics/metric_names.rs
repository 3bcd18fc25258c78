//! The index of the topic names that may collide in metrics, which show each `.` as `_` (`Topic.hasCollision`).

use std::{cmp::Ordering, sync::Arc};

use imbl::OrdSet;

/// The names that contain `.` or `_`.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct MetricNames(OrdSet<ByMetricName>);

impl MetricNames {
    pub(super) fn insert(&mut self, name: &Arc<str>) {
        if name.contains(['.', '_']) {
            self.0.insert(ByMetricName(name.clone()));
        }
    }

    pub(super) fn remove(&mut self, name: &Arc<str>) {
        self.0.remove(&ByMetricName(name.clone()));
    }

    /// Returns another topic with the same metric name.
    pub(crate) fn colliding(&self, name: &str) -> Option<&Arc<str>> {
        // A dot sorts before an underscore.
        let first = ByMetricName(name.replace('_', ".").into());
        let ByMetricName(topic) = self.0.range(first..).next()?;
        (metric_name(topic).eq(metric_name(name)) && **topic != *name).then_some(topic)
    }
}

/// The name of a topic. Those with the same metric name are adjacent.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ByMetricName(Arc<str>);

impl Ord for ByMetricName {
    fn cmp(&self, other: &Self) -> Ordering {
        metric_name(&self.0)
            .cmp(metric_name(&other.0))
            .then_with(|| self.0.cmp(&other.0))
    }
}

impl PartialOrd for ByMetricName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

fn metric_name(name: &str) -> impl Iterator<Item = u8> {
    name.bytes().map(|it| if it == b'.' { b'_' } else { it })
}
