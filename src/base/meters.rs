//! Statistics for metrics: a sliding window of the last five minutes, and a histogram since the start of the process.
//! The caller passes the time in, so that the pure core can use them, too.

use std::{collections::VecDeque, time::Duration};

use crate::time::Time;

/// The length of a [`Slot`].
pub(crate) const SLOT: Duration = Duration::from_secs(10);
/// The number of slots that are kept: five minutes.
const SLOTS: u64 = 30;
/// The number of slots in a minute.
const MINUTE: u64 = 6;

/// Each power of two is divided into 2^3 buckets, so the error of a quantile is at most 6.25 %.
const BUCKET_BITS: u32 = 3;

/// The samples of the last five minutes, such as durations in microseconds.
#[derive(Clone, Debug)]
pub struct Recent {
    since: Time,
    slots: VecDeque<Slot>,
}

/// The samples of one interval of ten seconds.
#[derive(Clone, Debug, Default)]
struct Slot {
    number: u64,
    count: u64,
    sum: u64,
    max: u64,
    /// The number of samples in each bucket, up to the highest bucket in use.
    buckets: Vec<u32>,
}

/// The count, sum and maximum of the samples in a period.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Totals {
    pub count: u64,
    pub sum: u64,
    pub max: u64,
    /// The length of the period.
    pub elapsed: Duration,
}

/// The summary of one slot, as a point in a chart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Point {
    /// How long ago the slot began.
    pub age: Duration,
    pub count: u64,
    pub median: u64,
    pub max: u64,
}

impl Recent {
    /// Creates an empty window. `since` is the time at which measuring starts.
    pub fn new(since: Time) -> Recent {
        Recent {
            since,
            slots: VecDeque::new(),
        }
    }

    pub fn record(&mut self, now: Time, value: u64) {
        let number = slot_of(now);
        if self.slots.back().is_none_or(|slot| slot.number < number) {
            self.slots.push_back(Slot {
                number,
                ..Slot::default()
            });
            self.slots.retain(|slot| slot.number + SLOTS > number);
        }
        let Some(slot) = self.slots.back_mut() else {
            return;
        };
        slot.count += 1;
        slot.sum += value;
        slot.max = slot.max.max(value);
        let bucket = bucket(value);
        if slot.buckets.len() <= bucket {
            slot.buckets.resize(bucket + 1, 0);
        }
        slot.buckets[bucket] += 1;
    }

    /// Returns the totals of the last minute, or of the time since the start if that is shorter.
    pub fn last_minute(&self, now: Time) -> Totals {
        let first = (slot_of(now) + 1).saturating_sub(MINUTE);
        let begin = Time(first * SLOT.as_micros() as u64).max(self.since);
        let mut totals = Totals {
            elapsed: now - begin,
            ..Totals::default()
        };
        for slot in self.slots.iter().filter(|slot| slot.number >= first) {
            totals.count += slot.count;
            totals.sum += slot.sum;
            totals.max = totals.max.max(slot.max);
        }
        totals
    }

    /// Returns the given quantiles (0.5 is the median). Each is 0 if there are no samples.
    pub fn quantiles<const N: usize>(&self, now: Time, fractions: [f64; N]) -> [u64; N] {
        let first = (slot_of(now) + 1).saturating_sub(SLOTS);
        let slots = self.slots.iter().filter(|slot| slot.number >= first);
        let (mut buckets, mut max) = (Vec::new(), 0);
        for slot in slots {
            if buckets.len() < slot.buckets.len() {
                buckets.resize(slot.buckets.len(), 0);
            }
            let counts = slot.buckets.iter().map(|count| u64::from(*count));
            buckets
                .iter_mut()
                .zip(counts)
                .for_each(|(all, more)| *all += more);
            max = max.max(slot.max);
        }
        fractions.map(|fraction| quantile(buckets.iter().copied(), max, fraction))
    }

    /// Returns a point for each slot that has samples, oldest first.
    pub fn points(&self, now: Time) -> Vec<Point> {
        let first = (slot_of(now) + 1).saturating_sub(SLOTS);
        let slots = self.slots.iter().filter(|slot| slot.number >= first);
        let point = |slot: &Slot| Point {
            age: now - Time(slot.number * SLOT.as_micros() as u64),
            count: slot.count,
            median: quantile(slot.buckets.iter().map(|it| u64::from(*it)), slot.max, 0.5),
            max: slot.max,
        };
        slots.map(point).collect()
    }
}

impl Totals {
    pub fn average(&self) -> Option<f64> {
        (self.count > 0).then(|| self.sum as f64 / self.count as f64)
    }

    /// Returns the sum per second.
    pub fn rate(&self) -> f64 {
        self.sum as f64 / self.elapsed.as_secs_f64().max(1.0)
    }
}

fn slot_of(time: Time) -> u64 {
    time.0 / SLOT.as_micros() as u64
}

/// Returns the index of the bucket that counts a value.
fn bucket(value: u64) -> usize {
    let exponent = value.checked_ilog2().unwrap_or(0);
    let Some(shift) = exponent.checked_sub(BUCKET_BITS) else {
        return value as usize;
    };
    // `value >> shift` has its highest bit at `BUCKET_BITS`, so the buckets of consecutive powers of two are adjacent.
    (u64::from(shift << BUCKET_BITS) + (value >> shift)) as usize
}

/// Returns the midpoint of the values in a bucket.
fn middle(bucket: usize) -> u64 {
    let per_power = 1 << BUCKET_BITS;
    let bucket = bucket as u64;
    if bucket < 2 * per_power {
        return bucket;
    }
    let shift = bucket / per_power - 1;
    let lowest = (bucket - shift * per_power) << shift;
    lowest + (1 << shift) / 2
}

fn quantile(buckets: impl Iterator<Item = u64> + Clone, max: u64, fraction: f64) -> u64 {
    let count: u64 = buckets.clone().sum();
    let rank = (fraction * count as f64).ceil() as u64;
    let mut seen = 0;
    let reaches = |(_, count): &(usize, u64)| {
        seen += count;
        seen >= rank.max(1)
    };
    let found = buckets.enumerate().find(reaches);
    found.map_or(0, |(bucket, _)| middle(bucket).min(max))
}

/// The upper bounds of the buckets of a [`Histogram`], in microseconds.
pub(crate) const BOUNDS_US: [u64; 16] = [
    100, 250, 500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000,
    1_000_000, 2_500_000, 5_000_000, 10_000_000,
];

/// A histogram of all durations since the start of the process.
#[derive(Clone, Debug, Default)]
pub struct Histogram {
    /// The number of durations in each bucket. The counts are not cumulative.
    counts: [u64; BOUNDS_US.len()],
    pub count: u64,
    pub sum: Duration,
}

impl Histogram {
    pub fn record(&mut self, duration: Duration) {
        let us = duration.as_micros() as u64;
        let bucket = BOUNDS_US.partition_point(|bound| *bound < us);
        if let Some(count) = self.counts.get_mut(bucket) {
            *count += 1;
        }
        self.count += 1;
        self.sum += duration;
    }

    /// Returns each bound with the number of durations that do not exceed it.
    pub fn cumulative(&self) -> impl Iterator<Item = (Duration, u64)> {
        let mut all = 0;
        BOUNDS_US
            .iter()
            .zip(self.counts)
            .map(move |(bound, count)| {
                all += count;
                (Duration::from_micros(*bound), all)
            })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Time {
        Time(seconds * 1_000_000)
    }

    #[test]
    fn every_value_is_close_to_the_middle_of_its_bucket() {
        let mut last = 0;
        for value in (0..2_000).chain([1 << 20, (1 << 40) + 12_345, u64::MAX]) {
            let bucket = bucket(value);
            assert!(bucket >= last, "{value} is in bucket {bucket}");
            last = bucket;
            let error = middle(bucket).abs_diff(value) as f64;
            assert!(error <= 0.0625 * value as f64, "{value}: {error}");
        }
    }

    #[test]
    fn old_measurements_expire() {
        let mut recent = Recent::new(at(5));
        for second in 5..400 {
            recent.record(at(second), 1_000);
        }
        recent.record(at(400), 50_000);
        let minute = recent.last_minute(at(401));
        assert_eq!((minute.count, minute.max), (51, 50_000));
        assert_eq!(minute.elapsed, Duration::from_secs(51));
        assert_eq!(recent.points(at(401)).len(), 30);
        let [median, highest] = recent.quantiles(at(401), [0.5, 0.999]);
        assert!(median.abs_diff(1_000) < 63, "{median}");
        assert!(highest.abs_diff(50_000) < 3_125, "{highest}");
        assert_eq!(recent.quantiles(at(1_000), [0.5]), [0]);
        assert_eq!(recent.last_minute(at(1_000)).average(), None);
    }

    #[test]
    fn rates_of_a_new_process_count_from_its_start() {
        let mut recent = Recent::new(at(100));
        recent.record(at(104), 30);
        assert_eq!(recent.last_minute(at(110)).rate(), 3.0);
        assert_eq!(recent.last_minute(at(100)).rate(), 30.0);
    }

    #[test]
    fn histogram_buckets_are_cumulative() {
        let mut histogram = Histogram::default();
        for us in [100, 101, 60_000_000] {
            histogram.record(Duration::from_micros(us));
        }
        let counts: Vec<u64> = histogram.cumulative().map(|(_, count)| count).collect();
        assert_eq!((counts[0], counts[1], counts[15]), (1, 2, 2));
        assert_eq!(histogram.count, 3);
    }
}
