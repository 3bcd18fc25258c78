//! The quotas that connections enforce: `connection_creation_rate` for an address (`ConnectionQuotas`), and
//! `request_percentage` for a user or a client id (`ClientRequestQuotaManager`).

// `core` has only the addresses, not the sockets.
use std::{sync::Mutex, time::Duration};

use core::net::IpAddr;
use kraftd_base::time::Time;
use kraftd_metadata::access::{
    quotas::{Quotas, SharedBy},
    token_bucket::{Buckets, Rate},
};
use kraftd_security::Sender;

use super::lock;

/// How long a client pauses at most after a request.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

/// The quotas in the metadata, and how much of them each client has used.
#[derive(Debug)]
pub struct ClientQuotas {
    burst_seconds: f64,
    limits_requests: bool,
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    quotas: Quotas,
    connections: Buckets<IpAddr>,
    /// Processor time, in seconds.
    requests: Buckets<SharedBy>,
}

/// With the defaults of the keys.
impl Default for ClientQuotas {
    fn default() -> ClientQuotas {
        ClientQuotas::new(11.0, true)
    }
}

impl ClientQuotas {
    /// `burst_seconds` is `quota.window.num` times `quota.window.size.seconds`. A client that has been idle may use its
    /// quota for this time at once.
    pub fn new(burst_seconds: f64, limits_requests: bool) -> ClientQuotas {
        ClientQuotas {
            burst_seconds,
            limits_requests,
            inner: Mutex::default(),
        }
    }

    /// Counts a new connection. If its address opens too many, returns how many are allowed per second.
    pub fn on_connection(&self, address: IpAddr, now: Time) -> Result<(), f64> {
        let mut inner = lock(&self.inner);
        let Some(per_second) = inner.quotas.connection_rate(address) else {
            return Ok(());
        };
        let rate = self.rate(per_second);
        let bucket = inner.connections.of(address, rate, now);
        if bucket.pause_ms(rate, now) > 0 {
            return Err(per_second);
        }
        bucket.take(rate, 1.0, now);
        Ok(())
    }

    /// Counts the processor time of a request. Returns for how long the client must pause.
    pub fn on_request(&self, sender: &Sender, busy: Duration, now: Time) -> Duration {
        let mut inner = lock(&self.inner);
        let quota = inner.quotas.of_sender(sender, "request_percentage");
        let Some((client, percentage)) = quota.filter(|_| self.limits_requests) else {
            return Duration::ZERO;
        };
        let rate = self.rate(percentage / 100.0);
        let bucket = inner.requests.of(client, rate, now);
        bucket.take(rate, busy.as_secs_f64(), now);
        let pause_ms = u64::try_from(bucket.pause_ms(rate, now)).unwrap_or(0);
        Duration::from_millis(pause_ms).min(LONGEST_PAUSE)
    }

    pub(super) fn publish(&self, quotas: &Quotas) {
        lock(&self.inner).quotas = quotas.clone();
    }

    fn rate(&self, per_second: f64) -> Rate {
        Rate {
            per_second,
            burst_seconds: self.burst_seconds,
        }
    }
}

#[cfg(test)]
mod tests {
    use core::net::Ipv4Addr;
    use kraftd_metadata::State;
    use kraftd_protocol::{
        Offset,
        records::{ClientQuotaRecord, EntityData, MetadataRecord},
    };

    use super::*;

    /// Returns quotas with this one as the default for all entities of a type.
    fn default_quota(entity_type: &str, key: &str, value: f64) -> ClientQuotas {
        let record = MetadataRecord::from(ClientQuotaRecord {
            entity: vec![EntityData {
                entity_type: entity_type.to_owned(),
                entity_name: None,
                ..Default::default()
            }],
            key: key.to_owned(),
            value,
            ..Default::default()
        });
        let mut state = State::default();
        state.replay(Offset(0), &record).expect("a quota");
        let quotas = ClientQuotas::default();
        quotas.publish(&state.quotas);
        quotas
    }

    #[test]
    fn an_address_can_open_only_so_many_connections_per_second() {
        let quotas = default_quota("ip", "connection_creation_rate", 2.0);
        let address = IpAddr::from(Ipv4Addr::LOCALHOST);
        let attempts = (0..100).map(|_| quotas.on_connection(address, Time(0)));
        let accepted = attempts.filter(Result::is_ok).count();
        assert_eq!(accepted, 23, "those of eleven seconds, and one more");
        let later = Time(0).plus_ms(1_000);
        assert_eq!(quotas.on_connection(address, later), Ok(()));
        let other = IpAddr::from(Ipv4Addr::UNSPECIFIED);
        assert_eq!(quotas.on_connection(other, Time(0)), Ok(()));
        assert_eq!(
            ClientQuotas::default().on_connection(address, later),
            Ok(())
        );
    }

    #[test]
    fn a_client_that_uses_too_much_processor_time_pauses() {
        let quotas = default_quota("user", "request_percentage", 10.0);
        let sender = Sender::default();
        let pause = |busy_ms| {
            let busy = Duration::from_millis(busy_ms);
            quotas.on_request(&sender, busy, Time(0))
        };
        assert_eq!(pause(1_100), Duration::ZERO);
        assert_eq!(pause(50), Duration::from_millis(500));
        assert_eq!(pause(50_000), LONGEST_PAUSE);
        let replaced = ClientQuotas {
            limits_requests: false,
            ..quotas
        };
        assert_eq!(
            replaced.on_request(&sender, LONGEST_PAUSE, Time(0)),
            Duration::ZERO
        );
    }
}
