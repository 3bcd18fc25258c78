//! Tells the controller which brokers have connections for heartbeats or fetches, and which side closes them.

use std::{io::ErrorKind, sync::Arc};

use kraftd_metadata::brokers::{Session, processes::ConnectionEvent};
use kraftd_protocol::api::Request;

use super::{Acceptor, Connection, end::End};
use crate::server::{inbox::Inbox, input::Input};

/// A connection that counts for a broker until this is dropped.
pub(crate) struct BrokerLink {
    inbox: Arc<Inbox>,
    session: Session,
    /// What to report at the end.
    end: ConnectionEvent,
}

impl BrokerLink {
    /// Must be called for each request of a connection, before it is handled. The sender must have the right to send
    /// heartbeats. Otherwise any client could vouch for a broker.
    pub(super) fn follow(connection: &mut Connection, request: &Request) {
        let (link, sender) = (&mut connection.broker, &connection.sender);
        let Acceptor { shared, inbox, .. } = &*connection.acceptor;
        if let Some(session) = shared.members.session_named(request)
            && link.as_ref().is_none_or(|link| link.session != session)
            && shared.rules.refuse_heartbeat(sender).is_none()
            && let Some(event) = shared.members.opening(session, sender, request)
        {
            inbox.push(Input::BrokerConnection(session, event));
            if connection.is_within_host && event == ConnectionEvent::Heartbeats {
                let event = ConnectionEvent::ComesFromThisHost;
                inbox.push(Input::BrokerConnection(session, event));
            }
            *link = Some(BrokerLink {
                inbox: inbox.clone(),
                session,
                end: ConnectionEvent::ClosedHere,
            });
        }
    }

    pub(super) fn ends_with(&mut self, end: &End) {
        let is_reset = |kind| matches!(kind, ErrorKind::ConnectionReset | ErrorKind::BrokenPipe);
        if matches!(end, End::Closed) || matches!(end, End::Io(error) if is_reset(error.kind())) {
            self.end = ConnectionEvent::ClosedByPeer;
        }
    }
}

impl Drop for BrokerLink {
    fn drop(&mut self) {
        self.inbox
            .push(Input::BrokerConnection(self.session, self.end));
    }
}
