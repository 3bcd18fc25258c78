//! Limits how often something may happen, but allows bursts (`TokenBucket`).

use std::collections::BTreeMap;

use kraftd_base::time::Time;

/// Full buckets are forgotten when there are this many, and then whenever their number has doubled.
const FIRST_PURGE: usize = 1_000;

/// What a client may still do. An unused bucket fills up to what the client may do within `burst_seconds`.
#[derive(Clone, Copy, Debug)]
pub struct TokenBucket {
    tokens: f64,
    updated: Time,
}

/// How fast a bucket fills, and how much it can hold.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Rate {
    pub per_second: f64,
    pub burst_seconds: f64,
}

impl TokenBucket {
    /// Returns a full bucket.
    pub fn full(rate: Rate, now: Time) -> TokenBucket {
        TokenBucket {
            tokens: rate.per_second * rate.burst_seconds,
            updated: now,
        }
    }

    /// Takes `tokens` out. There may be too few of them: then the bucket has to fill up again before
    /// [`TokenBucket::pause_ms`] is 0.
    pub fn take(&mut self, rate: Rate, tokens: f64, now: Time) {
        self.tokens = self.level(rate, now) - tokens;
        self.updated = now;
    }

    /// Returns how long to wait until the bucket owes nothing.
    pub fn pause_ms(&self, rate: Rate, now: Time) -> i32 {
        let owed = -self.level(rate, now);
        // If the rate is 0, this is the longest possible time.
        match owed > 0.0 {
            true => (owed / rate.per_second * 1000.0).round() as i32,
            false => 0,
        }
    }

    pub fn is_full(&self, rate: Rate, now: Time) -> bool {
        self.level(rate, now) >= rate.per_second * rate.burst_seconds
    }

    fn level(&self, rate: Rate, now: Time) -> f64 {
        let new = rate.per_second * now.ms_since(self.updated) as f64 / 1000.0;
        (self.tokens + new).min(rate.per_second * rate.burst_seconds)
    }
}

/// The bucket of each client.
#[derive(Clone, Debug)]
pub struct Buckets<K> {
    buckets: BTreeMap<K, (Rate, TokenBucket)>,
    next_purge: usize,
}

impl<K> Default for Buckets<K> {
    fn default() -> Buckets<K> {
        Buckets {
            buckets: BTreeMap::new(),
            next_purge: FIRST_PURGE,
        }
    }
}

impl<K: Ord> Buckets<K> {
    /// Returns the bucket of a client. A client without one gets a full one.
    pub fn of(&mut self, client: K, rate: Rate, now: Time) -> &mut TokenBucket {
        if self.buckets.len() >= self.next_purge {
            self.buckets
                .retain(|_, (rate, bucket)| !bucket.is_full(*rate, now));
            self.next_purge = FIRST_PURGE.max(2 * self.buckets.len());
        }
        let new = (rate, TokenBucket::full(rate, now));
        let (known, bucket) = self.buckets.entry(client).or_insert(new);
        *known = rate;
        bucket
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: Rate = Rate {
        per_second: 2.0,
        burst_seconds: 10.0,
    };

    #[test]
    fn a_client_may_do_more_at_once_after_a_pause() {
        let mut bucket = TokenBucket::full(RATE, Time(0));
        bucket.take(RATE, 20.0, Time(0));
        assert_eq!(bucket.pause_ms(RATE, Time(0)), 0);
        bucket.take(RATE, 3.0, Time(0));
        assert_eq!(bucket.pause_ms(RATE, Time(0)), 1_500);
        let later = Time(0).plus_ms(1_000);
        assert_eq!(bucket.pause_ms(RATE, later), 500);
        assert!(!bucket.is_full(RATE, later));
        assert!(bucket.is_full(RATE, Time(0).plus_ms(11_500)));
    }

    #[test]
    fn idle_clients_are_forgotten() {
        let mut buckets = Buckets::default();
        for client in 0..10 * FIRST_PURGE {
            let now = Time(0).plus_ms(client as u64 * 1_000);
            buckets.of(client, RATE, now).take(RATE, 1.0, now);
        }
        assert!(buckets.buckets.len() <= FIRST_PURGE);
    }
}
