//! How clients find the active controller: they ask one controller after the other, starting with the last active one.

use std::{
    net::SocketAddr,
    sync::atomic::{AtomicBool, AtomicUsize, Ordering},
    thread,
    time::Duration,
};

use kraftd_node::client::{
    connection::{Client, Connector},
    quorum,
};
use kraftd_protocol::{NodeId, messages::describe_quorum::ResponsePartitionData};

/// Timeout for connecting, and for each response.
const TIMEOUT: Duration = Duration::from_millis(500);
const RETRY: Duration = Duration::from_millis(5);

pub struct Finder {
    controllers: Vec<SocketAddr>,
    /// Index of the controller that was active last.
    last: AtomicUsize,
}

/// A connection to a controller that considers itself active.
pub struct Active {
    pub client: Client,
    /// What it knew when it was found.
    pub quorum: ResponsePartitionData,
}

/// Sets the flag of [`Finder::repeat`] when it is dropped, so that the threads end however their scope is left.
pub struct Ending<'a>(pub &'a AtomicBool);

impl Drop for Ending<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Finder {
    pub fn new(controllers: impl IntoIterator<Item = SocketAddr>) -> Finder {
        Finder {
            controllers: controllers.into_iter().collect(),
            last: AtomicUsize::new(0),
        }
    }

    pub fn find(&self) -> Option<Active> {
        let (count, last) = (self.controllers.len(), self.last.load(Ordering::Relaxed));
        (last..last + count)
            .map(|index| index % count)
            .find_map(|index| {
                let active = Active::at(self.controllers[index])?;
                self.last.store(index, Ordering::Relaxed);
                Some(active)
            })
    }

    /// Calls `step` with a connection to the active controller until `is_over`. It returns the pause before the next
    /// call, or `None` if it needs a new connection.
    pub fn repeat(
        &self,
        is_over: &AtomicBool,
        mut step: impl FnMut(&mut Active) -> Option<Duration>,
    ) {
        let mut link = None;
        while !is_over.load(Ordering::Relaxed) {
            link = link.or_else(|| self.find());
            let pause = link.as_mut().and_then(&mut step);
            link = link.filter(|_| pause.is_some());
            thread::sleep(pause.unwrap_or(RETRY));
        }
    }
}

impl Active {
    fn at(address: SocketAddr) -> Option<Active> {
        let mut client = Connector::new(TIMEOUT).connect_any("", &[address]).ok()?;
        let response = client
            .call(quorum::describe_request(), quorum::VERSION)
            .ok()?;
        let quorum = response
            .topics
            .into_iter()
            .flat_map(|it| it.partitions)
            .next()?;
        quorum
            .error_code
            .is_ok()
            .then_some(Active { client, quorum })
    }

    pub fn id(&self) -> NodeId {
        self.quorum.leader_id
    }
}
