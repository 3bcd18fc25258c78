//! The brokers and controllers of the cluster. The server reserves connections for these nodes, and tells the
//! controller which brokers have one.

use std::{collections::BTreeMap, sync::Mutex};

use kraftd_metadata::{
    State,
    brokers::{Brokers, Session, processes::ConnectionEvent},
    controllers::Controllers,
};
use kraftd_protocol::{NodeId, Uuid, api::Request, messages::fetch::FetchRequest};
use kraftd_raft::VoterSet;
use kraftd_security::{Principal, Sender};

use super::lock;

/// A sender for which connections are reserved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Member {
    Controller(NodeId),
    Broker(NodeId),
    /// All commands of kraftd together.
    Operator,
}

/// The nodes of the cluster, whether or not this controller is active.
#[derive(Debug, Default)]
pub struct Members {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    brokers: Brokers,
    voters: Vec<NodeId>,
    /// Some of these may want to become voters.
    controllers: Controllers,
    /// The directory id and the principal with which each broker fetches.
    fetchers: BTreeMap<Session, (Uuid, Option<Principal>)>,
}

impl Members {
    pub fn get(&self, id: NodeId) -> Option<Member> {
        let inner = lock(&self.inner);
        match inner.voters.contains(&id) || inner.controllers.contains(id) {
            true => Some(Member::Controller(id)),
            false => inner.brokers.contains(id).then_some(Member::Broker(id)),
        }
    }

    /// Returns the session of a registered broker, if this is a heartbeat or a Fetch in its name. A Fetch names no
    /// broker epoch, and counts for the current one.
    pub fn session_named(&self, request: &Request) -> Option<Session> {
        let (id, named) = match request {
            Request::BrokerHeartbeat(it) => (it.broker_id, Some(it.broker_epoch)),
            Request::Fetch(it) => (it.replica(), None),
            _ => return None,
        };
        let epoch = lock(&self.inner).brokers.get(id)?.epoch;
        named
            .is_none_or(|named| named == epoch)
            .then_some((id, epoch))
    }

    /// Returns the event for a connection that begins with this request of an authorized sender, if it is the broker's.
    pub(crate) fn opening(
        &self,
        session: Session,
        sender: &Sender,
        request: &Request,
    ) -> Option<ConnectionEvent> {
        match request {
            Request::Fetch(fetch) => {
                let is_broker = lock(&self.inner).is_fetcher(session, sender, fetch);
                is_broker.then_some(ConnectionEvent::Fetches)
            }
            _ => Some(ConnectionEvent::Heartbeats),
        }
    }

    pub(super) fn publish_voters(&self, voters: &VoterSet) {
        lock(&self.inner).voters.splice(.., voters.ids());
    }

    pub(super) fn publish(
        &self,
        State {
            brokers,
            controllers,
            ..
        }: &State,
    ) {
        let mut inner = lock(&self.inner);
        if !inner.brokers.is_same(brokers) {
            inner.brokers = brokers.clone();
            let is_current =
                |(id, epoch): &Session| brokers.get(*id).is_some_and(|it| it.epoch == *epoch);
            inner.fetchers.retain(|session, _| is_current(session));
        }
        inner.controllers = controllers.clone();
    }
}

impl Inner {
    /// Whether a Fetch comes from the broker, and not from a tool or a second process with its id. A separate
    /// `metadata.log.dir` is not among the registered directories. So the first sender counts, until one names a
    /// registered directory.
    fn is_fetcher(&mut self, session: Session, sender: &Sender, fetch: &FetchRequest) -> bool {
        let partition = fetch.topics.iter().flat_map(|it| &it.partitions).next();
        let directory = partition.map_or(Uuid::ZERO, |it| it.replica_directory_id);
        let fetcher = (directory, sender.principal.clone());
        let known = self.fetchers.entry(session).or_insert(fetcher.clone());
        if self.brokers.owner(directory) == Some(session.0) && known.0 != directory {
            *known = fetcher.clone();
        }
        *known == fetcher
    }
}

#[cfg(test)]
mod tests {
    use kraftd_protocol::{
        BrokerEpoch, Offset,
        messages::fetch::{FetchPartition, FetchTopic},
        records::RegisterBrokerRecord,
    };

    use super::*;

    #[test]
    fn only_one_sender_fetches_as_a_broker() {
        let [registered, first, other] = [1, 2, 3].map(|byte| Uuid([byte; 16]));
        let (members, mut state) = (Members::default(), State::default());
        let record = RegisterBrokerRecord {
            broker_id: NodeId(1),
            broker_epoch: BrokerEpoch(7),
            log_dirs: vec![registered],
            ..Default::default()
        };
        state
            .replay(Offset(7), &record.into())
            .expect("a registration");
        members.publish(&state);
        let counts = |replica_directory_id: Uuid, sender: &Sender| {
            let partitions = vec![FetchPartition {
                replica_directory_id,
                ..Default::default()
            }];
            let topics = vec![FetchTopic {
                partitions,
                ..Default::default()
            }];
            let request = FetchRequest {
                topics,
                ..Default::default()
            }
            .into();
            members
                .opening((NodeId(1), BrokerEpoch(7)), sender, &request)
                .is_some()
        };
        let (broker, tool) = (
            Sender::default(),
            Sender {
                principal: None,
                ..Sender::default()
            },
        );
        assert!(counts(first, &broker) && !counts(other, &broker));
        assert!(counts(registered, &broker) && !counts(first, &broker));
        assert!(!counts(registered, &tool) && counts(registered, &broker));
    }
}
