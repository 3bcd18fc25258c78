//! Handles broker heartbeats on the network thread, before they wait in any queue.
//!
//! - It records when each broker was last heard from, so that a busy controller never mistakes a live broker
//!   for a dead one (Kafka's `BrokerHeartbeatTracker`, KAFKA-15019). A broker also counts as alive while its
//!   heartbeat waits for an answer, for which the controller may have to commit records: the broker sends one
//!   heartbeat at a time.
//! - It answers heartbeats that change nothing. Brokers then need not wait while the controller moves the
//!   leaderships of another broker.
//!
//! The connection first checks that the sender is authorized ([`super::AccessRules`]).

use std::{
    collections::{BTreeMap, btree_map::Entry},
    mem,
    sync::Mutex,
    time::Duration,
};

use kraftd_base::time::Time;
use kraftd_metadata::brokers::{
    Session,
    heartbeats::{self, KnownBrokers},
};
use kraftd_protocol::{
    Offset,
    messages::broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse},
};

use super::lock;

/// When a broker was last heard from.
#[derive(Clone, Copy, Debug)]
pub struct Contact {
    /// When the heartbeat arrived, or when it was last found waiting for an answer.
    pub at: Time,
    /// The metadata offset that the broker has reached. `None` if the controller will receive the heartbeat
    /// itself.
    pub progress: Option<Offset>,
}

/// The heartbeats of all brokers. Shared by the connections and the controller thread.
#[derive(Debug, Default)]
pub struct Heartbeats {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    /// The latest contact of each session since the controller last took them.
    contacts: BTreeMap<Session, Contact>,
    /// The number of heartbeats of each session that wait for an answer of the controller. Each connection has at
    /// most one.
    waiting: BTreeMap<Session, usize>,
    /// When the waiting heartbeats count as new contacts again.
    next_renewal: Time,
    /// The brokers after the controller's last change. `None` while this controller is not active.
    brokers: Option<KnownBrokers>,
    /// When the controller began with its current input. `None` while it is idle.
    busy_since: Option<Time>,
}

/// Limits the table of contacts, in case a client invents broker ids. No cluster has this many brokers.
const MAX_CONTACTS: usize = 100_000;

/// Heartbeats are answered here only if the controller has been busy for less than this. If it is stalled,
/// another controller may have become active. Brokers look for that one only if this one stops answering.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);

/// Hundreds of heartbeats may wait, so their contacts are renewed only this often, and not for each input.
const RENEWAL_INTERVAL_MS: u64 = 10;

impl Heartbeats {
    /// Records a heartbeat, and returns its answer if nothing changes. If this returns `None`, the controller
    /// has to answer, and the caller passes the heartbeat on to it. The controller thread then calls
    /// [`Heartbeats::on_answered`].
    pub fn on_heartbeat(
        &self,
        heartbeat: &BrokerHeartbeatRequest,
        at: Time,
    ) -> Option<BrokerHeartbeatResponse> {
        let mut inner = lock(&self.inner);
        let in_time = inner
            .busy_since
            .is_none_or(|since| at - since < STALL_TIMEOUT);
        let brokers = inner.brokers.as_ref().filter(|_| in_time);
        let answer = brokers.and_then(|brokers| heartbeats::steady(brokers, heartbeat));
        let session = session_of(heartbeat);
        if answer.is_none() {
            *inner.waiting.entry(session).or_default() += 1;
        }
        if inner.contacts.len() < MAX_CONTACTS || inner.contacts.contains_key(&session) {
            let progress = answer.as_ref().map(|_| heartbeat.current_metadata_offset);
            inner.contacts.insert(session, Contact { at, progress });
        }
        answer
    }

    /// Records that the controller has answered a heartbeat.
    pub fn on_answered(&self, session: Session) {
        let mut inner = lock(&self.inner);
        if let Entry::Occupied(mut waiting) = inner.waiting.entry(session) {
            *waiting.get_mut() -= 1;
            if *waiting.get() == 0 {
                waiting.remove();
            }
        }
    }

    /// Records that the controller began to process an input at `now`.
    pub(crate) fn on_busy(&self, now: Time) {
        lock(&self.inner).busy_since = Some(now);
    }

    /// Takes the contacts recorded since the last call. Brokers whose heartbeats still wait count as heard from
    /// at most [`RENEWAL_INTERVAL_MS`] before `now`.
    pub(crate) fn take_contacts(&self, now: Time) -> BTreeMap<Session, Contact> {
        let mut inner = lock(&self.inner);
        let mut contacts = mem::take(&mut inner.contacts);
        if now < inner.next_renewal {
            return contacts;
        }
        inner.next_renewal = now.plus_ms(RENEWAL_INTERVAL_MS);
        for session in inner.waiting.keys() {
            let contact = contacts.entry(*session).or_insert(Contact {
                at: now,
                progress: None,
            });
            contact.at = now;
        }
        contacts
    }

    /// Updates the brokers from which heartbeats are answered. `None` if this controller is not active.
    pub(super) fn publish(&self, brokers: Option<KnownBrokers>) {
        let mut inner = lock(&self.inner);
        let same = match (&inner.brokers, &brokers) {
            (Some(known), Some(brokers)) => known.is_same(brokers),
            (known, brokers) => known.is_none() && brokers.is_none(),
        };
        if !same {
            inner.brokers = brokers;
        }
    }

    /// Records that the controller is idle.
    pub fn on_idle(&self) {
        lock(&self.inner).busy_since = None;
    }
}

pub fn session_of(heartbeat: &BrokerHeartbeatRequest) -> Session {
    (heartbeat.broker_id, heartbeat.broker_epoch)
}

#[cfg(test)]
mod tests {
    use kraftd_metadata::State;
    use kraftd_protocol::{
        BrokerEpoch, NodeId,
        records::{MetadataRecord, RegisterBrokerRecord},
    };

    use super::*;

    fn beat() -> BrokerHeartbeatRequest {
        BrokerHeartbeatRequest {
            broker_id: NodeId(1),
            broker_epoch: BrokerEpoch(7),
            current_metadata_offset: Offset(9),
            ..Default::default()
        }
    }

    /// Broker 1 with epoch 7, not fenced.
    fn brokers() -> Option<KnownBrokers> {
        let mut state = State::default();
        let registration = MetadataRecord::from(RegisterBrokerRecord {
            broker_id: NodeId(1),
            broker_epoch: BrokerEpoch(7),
            fenced: false,
            ..Default::default()
        });
        state
            .replay(Offset(7), &registration)
            .expect("a registration");
        Some(KnownBrokers {
            committed: state.brokers.clone(),
            newest: state.brokers,
        })
    }

    #[test]
    fn routine_heartbeats_are_answered_while_the_controller_is_busy() {
        let heartbeats = Heartbeats::default();
        assert!(
            heartbeats.on_heartbeat(&beat(), Time(0)).is_none(),
            "no controller is active"
        );
        heartbeats.publish(brokers());
        heartbeats.on_busy(Time(5));
        let answer = heartbeats
            .on_heartbeat(&beat(), Time(6))
            .expect("an answer");
        assert!(answer.is_caught_up && !answer.is_fenced);
        let leaves = BrokerHeartbeatRequest {
            want_shut_down: true,
            ..beat()
        };
        assert!(heartbeats.on_heartbeat(&leaves, Time(6)).is_none());
        let stale = BrokerHeartbeatRequest {
            broker_epoch: BrokerEpoch(6),
            ..beat()
        };
        assert!(heartbeats.on_heartbeat(&stale, Time(6)).is_none());

        heartbeats.on_heartbeat(&beat(), Time(8));
        let contacts = heartbeats.take_contacts(Time(9));
        let contact = contacts[&(NodeId(1), BrokerEpoch(7))];
        assert_eq!((contact.at, contact.progress), (Time(9), Some(Offset(9))));
    }

    #[test]
    fn a_broker_counts_as_alive_until_its_heartbeat_is_answered() {
        let heartbeats = Heartbeats::default();
        let session = (NodeId(1), BrokerEpoch(7));
        assert!(
            heartbeats.on_heartbeat(&beat(), Time(10_000)).is_none(),
            "no controller is active"
        );
        assert_eq!(
            heartbeats.take_contacts(Time(20_000))[&session].at,
            Time(20_000)
        );
        heartbeats.publish(brokers());
        heartbeats.on_heartbeat(&beat(), Time(30_000));
        let both = heartbeats.take_contacts(Time(40_000))[&session];
        assert_eq!((both.at, both.progress), (Time(40_000), Some(Offset(9))));

        heartbeats.on_heartbeat(&beat(), Time(50_000));
        heartbeats.on_answered(session);
        assert_eq!(
            heartbeats.take_contacts(Time(60_000))[&session].at,
            Time(50_000)
        );
        assert!(heartbeats.take_contacts(Time(70_000)).is_empty());
    }

    #[test]
    fn no_heartbeat_is_answered_while_the_controller_hangs() {
        let heartbeats = Heartbeats::default();
        heartbeats.publish(brokers());
        heartbeats.on_busy(Time(0));
        let limit = Time(0) + STALL_TIMEOUT;
        assert!(heartbeats.on_heartbeat(&beat(), limit).is_none());
        heartbeats.on_idle();
        assert!(
            heartbeats.on_heartbeat(&beat(), limit).is_some(),
            "it is idle"
        );
        heartbeats.publish(None);
        assert!(
            heartbeats.on_heartbeat(&beat(), limit).is_none(),
            "another is active"
        );
    }
}
