//! Decides which connections are served when there is no room for all. Each connection is accepted first, and
//! its first request shows whether it comes from a [`Member`] or from a client. Controllers and the operator always get
//! a slot, and registered brokers get all but a few. Clients share the slots that members leave free. Further clients
//! and brokers wait for a slot, as long as there are file descriptors for them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use tokio::{
    sync::{Notify, watch},
    time::timeout,
};

use crate::driver::shared::Member;

/// The most slots that one member can have. Java's brokers use five, voters two. If a node has more connections, the
/// oldest ones count as clients: either the node was restarted and has left them behind, or another program
/// uses its name.
const SLOTS_PER_MEMBER: usize = 8;

/// One in this many slots is reserved for connections that have not identified themselves yet, ...
const RESERVED_PART: usize = 4;
/// ... up to this many.
const MAX_RESERVED: usize = 1_000;
/// Brokers may take these slots, except for this many.
const MAX_KEPT_FROM_BROKERS: usize = 64;

/// How many more sockets than slots there may be.
const MAX_CLOSING: usize = 8;

/// How long a new connection keeps its slot without sending a request, or the next message of its TLS handshake or
/// SASL exchange. This is enough time for one from another host.
const SILENCE_TIMEOUT: Duration = Duration::from_millis(100);

/// The slots of all listeners. A connection is served only while it has a slot.
pub(crate) struct ConnectionSlots {
    /// The number of connections for which there are file descriptors.
    all: usize,
    /// `max.connections`.
    max_clients: usize,
    state: Mutex<State>,
    /// Notified when a connection has identified itself or closed.
    changed: Notify,
}

/// The open connections, in the order of their arrival.
#[derive(Default)]
struct State {
    next_ticket: u64,
    /// The sockets, including those that have lost their slot and are not closed yet.
    sockets: usize,
    /// Connections without a slot that have not sent a request yet, or have not authenticated.
    newcomers: BTreeMap<u64, OpenConnection>,
    /// Clients without a slot.
    waiting: BTreeMap<u64, OpenConnection>,
    /// Clients with a slot. Also connections that found a free slot on arrival and have not sent a request
    /// yet.
    clients: BTreeMap<u64, OpenConnection>,
    members: BTreeMap<u64, (Member, OpenConnection)>,
    tickets_by_member: BTreeSet<(Member, u64)>,
}

struct OpenConnection {
    last_used: Instant,
    /// Whether the connection is served. If this is dropped, the connection has to close.
    is_served: watch::Sender<bool>,
}

/// The registration of an open connection, which ends when this is dropped.
pub(super) struct Slot {
    slots: Arc<ConnectionSlots>,
    ticket: u64,
    is_served: watch::Receiver<bool>,
}

/// The connection has to close, because its slot is needed for another one.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Revoked;

impl ConnectionSlots {
    pub(super) fn new(all: usize, max_clients: usize) -> ConnectionSlots {
        ConnectionSlots {
            all,
            max_clients,
            state: Mutex::default(),
            changed: Notify::new(),
        }
    }

    /// Registers a new connection. If there is no room, this closes the client that has waited longest for a
    /// slot. If no client is waiting, it closes the connection that has been silent for longest, if that is
    /// [`SILENCE_TIMEOUT`] at least. Returns `None` if all connections are being served.
    pub(super) async fn enter(self: &Arc<ConnectionSlots>) -> Option<Slot> {
        loop {
            let changed = self.changed.notified();
            let wait = {
                let mut state = self.state();
                let wait = state.make_room(self.all)?;
                if wait.is_zero() {
                    return Some(self.admit(&mut state));
                }
                wait
            };
            let _elapsed = timeout(wait, changed).await;
        }
    }

    /// Waits until there is a file descriptor for another socket. One that has lost its slot may wait for the thread of
    /// logins to close it.
    pub(crate) async fn wait_for_descriptor(&self) {
        loop {
            let changed = self.changed.notified();
            if self.state().sockets < self.all + MAX_CLOSING {
                return;
            }
            changed.await;
        }
    }

    fn admit(self: &Arc<ConnectionSlots>, state: &mut State) -> Slot {
        let ticket = state.next_ticket;
        state.next_ticket += 1;
        state.sockets += 1;
        let has_slot = state.clients.len() < self.client_slots(state);
        let (sender, is_served) = watch::channel(has_slot);
        let connection = OpenConnection {
            last_used: Instant::now(),
            is_served: sender,
        };
        if has_slot {
            state.clients.insert(ticket, connection);
        } else {
            state.newcomers.insert(ticket, connection);
        }
        Slot {
            slots: self.clone(),
            ticket,
            is_served,
        }
    }

    /// The number of clients that are served, or that hold a slot for their first request.
    pub(super) fn clients(&self) -> usize {
        self.state().clients.len()
    }

    /// The number of slots for clients: those that are neither used by members nor reserved for new connections.
    fn client_slots(&self, state: &State) -> usize {
        let reserved = (self.all / RESERVED_PART).min(MAX_RESERVED);
        let left = self.all.saturating_sub(reserved + state.members.len());
        left.min(self.max_clients)
    }

    /// Gives a slot to a connection that has identified itself as a member. A client without a slot has to wait
    /// for one.
    fn identify(&self, ticket: u64, member: Option<Member>) -> Result<(), Revoked> {
        let mut state = self.state();
        let kept = (self.all / RESERVED_PART).min(MAX_KEPT_FROM_BROKERS);
        let fits =
            |it: &Member| !matches!(it, Member::Broker(_)) || state.members.len() + kept < self.all;
        match member.filter(fits) {
            Some(member) => {
                let State {
                    clients,
                    newcomers,
                    waiting,
                    ..
                } = &mut *state;
                let connection = clients.remove(&ticket);
                let connection = connection.or_else(|| newcomers.remove(&ticket));
                let connection = connection.or_else(|| waiting.remove(&ticket));
                state.add_member(member, ticket, connection.ok_or(Revoked)?);
            }
            None if state.has_client(ticket) => return Ok(()),
            None => {
                let connection = state.newcomers.remove(&ticket).ok_or(Revoked)?;
                state.waiting.insert(ticket, connection);
            }
        }
        self.rebalance(&mut state);
        Ok(())
    }

    /// Gives free slots to waiting clients. If clients have too many slots, closes those that have been idle
    /// for longest.
    fn rebalance(&self, state: &mut State) {
        let slots = self.client_slots(state);
        while state.clients.len() > slots {
            let clients = state.clients.iter();
            let idlest = clients.min_by_key(|(_, connection)| connection.last_used);
            if let Some(ticket) = idlest.map(|(ticket, _)| *ticket) {
                state.clients.remove(&ticket);
            }
        }
        while state.clients.len() < slots
            && let Some((ticket, connection)) = state.waiting.pop_first()
        {
            connection.is_served.send_replace(true);
            state.clients.insert(ticket, connection);
        }
        self.changed.notify_waiters();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Whether this connection is a client, with or without a slot.
    fn has_client(&self, ticket: u64) -> bool {
        self.clients.contains_key(&ticket) || self.waiting.contains_key(&ticket)
    }

    fn count(&self) -> usize {
        self.newcomers.len() + self.waiting.len() + self.clients.len() + self.members.len()
    }

    /// Makes room for one more connection, or returns how long to wait until that may be possible. Returns
    /// `None` if all connections are being served.
    fn make_room(&mut self, all: usize) -> Option<Duration> {
        if self.count() < all || self.waiting.pop_first().is_some() {
            return Some(Duration::ZERO);
        }
        let newcomers = self.newcomers.iter();
        let (ticket, silent) = newcomers.min_by_key(|(_, connection)| connection.last_used)?;
        let wait = SILENCE_TIMEOUT.saturating_sub(silent.last_used.elapsed());
        if wait.is_zero() {
            let ticket = *ticket;
            self.newcomers.remove(&ticket);
        }
        Some(wait)
    }

    fn add_member(&mut self, member: Member, ticket: u64, connection: OpenConnection) {
        let own = self
            .tickets_by_member
            .range((member, 0)..=(member, u64::MAX));
        if let Some(&(_, oldest)) = own.rev().nth(SLOTS_PER_MEMBER - 1)
            && let Some(connection) = self.remove_member(oldest)
        {
            self.clients.insert(oldest, connection);
        }
        connection.is_served.send_replace(true);
        self.members.insert(ticket, (member, connection));
        self.tickets_by_member.insert((member, ticket));
    }

    fn remove_member(&mut self, ticket: u64) -> Option<OpenConnection> {
        let (member, connection) = self.members.remove(&ticket)?;
        self.tickets_by_member.remove(&(member, ticket));
        Some(connection)
    }
}

impl Slot {
    /// Identifies the connection as a member or as a client, and waits until it may be served.
    pub(super) async fn take(&self, member: Option<Member>) -> Result<(), Revoked> {
        self.slots.identify(self.ticket, member)?;
        let mut is_served = self.is_served.clone();
        let served = is_served.wait_for(|is_served| *is_served).await;
        served.map(drop).map_err(|_| Revoked)
    }

    /// Records that the connection has sent a request, or a message of its TLS handshake or authentication.
    pub(super) fn touch(&self) {
        let mut state = self.slots.state();
        let State {
            clients, newcomers, ..
        } = &mut *state;
        let connection = clients.get_mut(&self.ticket);
        if let Some(connection) = connection.or_else(|| newcomers.get_mut(&self.ticket)) {
            connection.last_used = Instant::now();
        }
    }

    /// Waits until the connection has to close.
    pub(crate) async fn revoked(&self) -> Revoked {
        let mut is_served = self.is_served.clone();
        while is_served.changed().await.is_ok() {}
        Revoked
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut state = self.slots.state();
        let State {
            newcomers,
            waiting,
            clients,
            ..
        } = &mut *state;
        for connections in [newcomers, waiting, clients] {
            connections.remove(&self.ticket);
        }
        state.remove_member(self.ticket);
        state.sockets -= 1;
        self.slots.rebalance(&mut state);
    }
}

#[cfg(test)]
mod tests {
    use std::{
        future::Future,
        pin::pin,
        task::{Context, Poll, Waker},
    };

    use kraftd_protocol::NodeId;
    use tokio::runtime;

    use super::*;

    fn now<F: Future>(future: F) -> Poll<F::Output> {
        pin!(future).poll(&mut Context::from_waker(Waker::noop()))
    }

    fn enter(slots: &Arc<ConnectionSlots>) -> Slot {
        match now(slots.enter()) {
            Poll::Ready(slot) => slot.expect("room for a newcomer"),
            Poll::Pending => panic!("it has to wait for room"),
        }
    }

    /// Registers and identifies a connection. Returns whether it is served at once.
    fn connect(slots: &Arc<ConnectionSlots>, node: Option<i32>) -> (Slot, bool) {
        let slot = enter(slots);
        let served = now(slot.take(node.map(NodeId).map(Member::Broker))) == Poll::Ready(Ok(()));
        (slot, served)
    }

    fn is_revoked(slot: &Slot) -> bool {
        now(slot.revoked()).is_ready()
    }

    #[test]
    fn some_connections_are_reserved_for_nodes() {
        let slots = Arc::new(ConnectionSlots::new(8, usize::MAX));
        let clients: Vec<_> = (0..20).map(|_| connect(&slots, None)).collect();
        let served = clients.iter().filter(|(_, served)| *served).count();
        assert_eq!(served, 6, "two slots are reserved");
        let nodes: Vec<_> = (1..=3).map(|id| connect(&slots, Some(id))).collect();
        assert!(
            nodes
                .iter()
                .all(|(node, served)| *served && !is_revoked(node))
        );
        let revoked: Vec<bool> = clients[..6].iter().map(|(it, _)| is_revoked(it)).collect();
        assert_eq!(revoked, [true, true, true, false, false, false]);
    }

    #[test]
    fn too_many_brokers_keep_out_neither_voters_nor_the_operator() {
        let slots = Arc::new(ConnectionSlots::new(16, usize::MAX));
        let brokers: Vec<_> = (100..200).map(|id| connect(&slots, Some(id))).collect();
        assert_eq!(brokers.iter().filter(|(_, served)| *served).count(), 12);
        let others =
            [Member::Controller(NodeId(1)), Member::Operator].map(|it| (it, enter(&slots)));
        assert!(
            others
                .iter()
                .all(|(member, slot)| now(slot.take(Some(*member))) == Poll::Ready(Ok(())))
        );
    }

    #[test]
    fn a_socket_counts_until_it_is_closed() {
        let slots = Arc::new(ConnectionSlots::new(4, 1));
        let mut clients: Vec<_> = (0..4 + MAX_CLOSING)
            .map(|_| connect(&slots, None))
            .collect();
        assert!(now(slots.wait_for_descriptor()).is_pending());
        clients.retain(|(slot, _)| !is_revoked(slot));
        assert!(now(slots.wait_for_descriptor()).is_ready());
    }

    #[test]
    fn a_node_displaces_the_longest_idle_client() {
        let slots = Arc::new(ConnectionSlots::new(4, usize::MAX));
        let clients: Vec<_> = (0..3).map(|_| connect(&slots, None)).collect();
        clients[0].0.touch();
        let (_node, served) = connect(&slots, Some(1));
        assert!(served);
        assert!(!is_revoked(&clients[0].0) && is_revoked(&clients[1].0));
    }

    #[test]
    fn clients_over_the_limit_wait_for_a_free_connection() {
        let slots = Arc::new(ConnectionSlots::new(100, 1));
        let (first, served) = connect(&slots, None);
        assert!(served);
        let (second, served) = connect(&slots, None);
        assert!(!served);
        let (_third, served) = connect(&slots, None);
        assert!(!served);
        assert!(connect(&slots, Some(1)).1, "a node waits for nothing");
        drop(first);
        assert!(*second.is_served.borrow());
    }

    #[test]
    fn silent_connections_are_closed_after_waiting_ones() {
        let slots = Arc::new(ConnectionSlots::new(4, 1));
        let _client = connect(&slots, None);
        let before = Instant::now();
        let silent = [enter(&slots), enter(&slots)];
        let (waits, _) = connect(&slots, None);
        let _next = enter(&slots);
        assert!(is_revoked(&waits) && !is_revoked(&silent[0]));
        // It continues to authenticate.
        silent[0].touch();
        let runtime = runtime::Builder::new_current_thread().enable_time().build();
        let next = runtime.expect("a runtime").block_on(slots.enter());
        assert!(next.is_some() && before.elapsed() >= SILENCE_TIMEOUT);
        assert!(is_revoked(&silent[1]) && !is_revoked(&silent[0]));
        assert_eq!(
            now(silent[1].take(Some(Member::Operator))),
            Poll::Ready(Err(Revoked))
        );
    }

    #[test]
    fn one_node_cannot_take_all_connections() {
        let slots = Arc::new(ConnectionSlots::new(12, usize::MAX));
        let all: Vec<_> = (0..12).map(|_| connect(&slots, Some(1))).collect();
        assert!(all.iter().all(|(_, served)| *served));
        let (_other, served) = connect(&slots, Some(2));
        assert!(served);
        assert!(is_revoked(&all[0].0) && !is_revoked(&all[11].0));
    }
}
