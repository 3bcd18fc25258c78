//! Whether a listener of a broker answers this node, and at which address. Only the refusal of such an address is
//! evidence of a death (see [`processes`](super::processes)).

use core::net::SocketAddr;
use kraftd_base::time::Time;
use kraftd_protocol::records::BrokerEndpoint;

use super::{Session, unreachable::Reach};

/// The first and the longest pause after a greeting has failed. A broker opens its listeners some time after it is
/// unfenced.
const RETRY_MS: (u64, u64) = (100, 300_000);
/// How often an address that has answered is visited. The addresses of load balancers change.
const VISIT_EVERY_MS: u64 = 10_000;
/// An address is forgotten once the pause between retries exceeds this: the first value if it refuses, else the second.
/// That is after about three seconds, which is longer than a failover, and after about twenty, which is longer than a
/// session.
const FORGET_AFTER_RETRY_MS: (u64, u64) = (1_500, 10_000);
/// A listener counts as silent once the pause between retries exceeds this, after about eleven seconds. By then a
/// starting broker has opened its ports, and a dead one is fenced.
const SILENT_AFTER_RETRY_MS: u64 = 8_000;
/// The longest pause between retries if the listener has answered before.
const MAX_RETRY_OF_KNOWN_MS: u64 = 15_000;
/// SSL and SASL_SSL (`SecurityProtocol`).
const TLS_PROTOCOLS: [i16; 2] = [1, 3];

/// A request to connect to a listener of a broker, and to report the [`ProbeResult`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    pub session: Session,
    pub host: String,
    pub port: u16,
    pub uses_tls: bool,
    pub kind: ProbeKind,
    /// The index of the listener, or the number of the check.
    pub(super) number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeKind {
    /// Looks up the host, and asks for an answer.
    Greeting,
    /// Only connects to an address that has answered. It counts as an answer if the address accepts.
    Visit(SocketAddr),
    /// Asks that address for an answer, because the broker may be dead.
    Check(SocketAddr),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProbeResult {
    /// This address has sent at least one byte.
    Answered(SocketAddr),
    /// The address refuses connections. A check has this result only if the address has also closed an idle connection
    /// with a FIN, which no firewall does.
    Refused,
    /// The other side has accepted the connection, and has closed it without an answer. A proxy does that for a dead
    /// broker.
    Closed,
    /// Anything else, such as a timeout. The broker may be paused, out of reach, or behind a firewall.
    Nothing,
}

#[derive(Debug)]
pub(super) struct Listener {
    endpoint: BrokerEndpoint,
    /// The last address that has answered.
    pub last_address: Option<SocketAddr>,
    /// Whether that address has not been forgotten.
    is_current: bool,
    /// When to greet or visit it. `None` while such a probe is in flight.
    pub due: Option<Time>,
    retry_ms: u64,
    /// When the newest greeting or visit began, and when the newest one with a result did.
    asked_at: Time,
    concluded_at: Option<Time>,
}

impl Listener {
    pub(super) fn new(endpoint: &BrokerEndpoint) -> Listener {
        Listener {
            endpoint: endpoint.clone(),
            last_address: None,
            is_current: false,
            due: Some(Time(0)),
            retry_ms: RETRY_MS.0,
            asked_at: Time(0),
            concluded_at: None,
        }
    }

    /// Returns the address whose refusal is evidence.
    pub(super) fn address(&self) -> Option<SocketAddr> {
        self.last_address.filter(|_| self.is_current)
    }

    pub(super) fn reach(&self) -> Reach {
        match self.is_current {
            _ if self.retry_ms > SILENT_AFTER_RETRY_MS => Reach::Silent,
            true => Reach::Answers,
            false => Reach::Unknown,
        }
    }

    /// Whether it has answered, or has failed a probe that began at `since` or later.
    pub(crate) fn is_known_since(&self, since: Time) -> bool {
        self.is_current || self.concluded_at >= Some(since)
    }

    /// Brings the next greeting forward if the listener is not [known](Listener::is_known_since), and none is in
    /// flight.
    pub(crate) fn greet_unless_known(&mut self, now: Time, since: Time) {
        if !self.is_known_since(since) {
            self.due = self.due.map(|due| due.min(now));
        }
    }

    pub(super) fn probe(&self, session: Session, kind: ProbeKind, number: u64) -> Probe {
        Probe {
            session,
            host: self.endpoint.host.clone(),
            port: self.endpoint.port,
            uses_tls: TLS_PROTOCOLS.contains(&self.endpoint.security_protocol),
            kind,
            number,
        }
    }

    /// Returns the greeting or the visit that is due. `index` is that of this listener.
    pub(crate) fn take_due(&mut self, now: Time, session: Session, index: usize) -> Option<Probe> {
        self.due.take_if(|due| *due <= now)?;
        self.asked_at = now;
        let kind = self.address().map_or(ProbeKind::Greeting, ProbeKind::Visit);
        Some(self.probe(session, kind, index as u64))
    }

    /// Handles the result of a greeting or a visit. If the broker `may_be_dead`, a failure says nothing about the
    /// address.
    pub(crate) fn on_result(
        &mut self,
        now: Time,
        probe: &Probe,
        result: ProbeResult,
        may_be_dead: bool,
    ) {
        self.concluded_at = Some(self.asked_at);
        let (name, id) = (&self.endpoint.name, probe.session.0);
        if let ProbeResult::Answered(address) = result {
            if self.last_address.replace(address) != Some(address) {
                tracing::info!("Listener {name:?} of broker {id} answers at {address}.");
            }
            (self.is_current, self.retry_ms) = (true, RETRY_MS.0);
            self.due = Some(now.plus_ms(VISIT_EVERY_MS));
            return;
        }
        let was_long = self.retry_ms > FORGET_AFTER_RETRY_MS.1;
        self.due = Some(now.plus_ms(self.retry_ms));
        let longest = self
            .last_address
            .map_or(RETRY_MS.1, |_| MAX_RETRY_OF_KNOWN_MS);
        self.retry_ms = (self.retry_ms * 3 / 2).min(longest);
        let is_long = self.retry_ms > FORGET_AFTER_RETRY_MS.1;
        if is_long && !was_long {
            tracing::info!(
                "Listener {name:?} of broker {id} does not answer this controller at {:?}, port {}.",
                probe.host,
                probe.port
            );
        }
        let keeps_refusing =
            result == ProbeResult::Refused && self.retry_ms > FORGET_AFTER_RETRY_MS.0;
        self.is_current &= may_be_dead || !(keeps_refusing || is_long);
    }
}
