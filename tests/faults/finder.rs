//! How clients find the active controller: they ask one controller after the other, starting with the last active
//! one.

use std::{
    net::SocketAddr,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use kraftd::protocol::ids::NodeId;

use testing::{
    client::Client,
    cluster::{Node, describe_quorum},
};

/// Timeout for connecting, and for each response.
const TIMEOUT: Duration = Duration::from_millis(500);

pub struct Finder {
    controllers: Vec<(NodeId, SocketAddr)>,
    /// Index of the controller that was active last.
    last: AtomicUsize,
}

impl Finder {
    pub fn new<'a>(controllers: impl IntoIterator<Item = &'a Node>) -> Finder {
        let place = |node: &Node| (NodeId(node.id), node.address());
        Finder {
            controllers: controllers.into_iter().map(place).collect(),
            last: AtomicUsize::new(0),
        }
    }

    /// Returns a connection to the controller that considers itself active, and its index.
    pub fn find(&self) -> Option<(usize, Client)> {
        let count = self.controllers.len();
        let last = self.last.load(Ordering::Relaxed);
        (0..count).find_map(|step| {
            let index = (last + step) % count;
            let (id, address) = self.controllers[index];
            let mut client = Client::connect_to(address, TIMEOUT).ok()?;
            describe_quorum(&mut client, id)?;
            self.last.store(index, Ordering::Relaxed);
            Some((index, client))
        })
    }
}
