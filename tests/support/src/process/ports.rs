//! Loopback ports for servers under test.
//!
//! A port looks free until its server has started, and again while that server restarts. So a test program reserves
//! ports in blocks, against other test programs on the machine. The reservation is a UDP socket on the first port of
//! the block: it does not disturb a TCP server, and it ends with the program.

use std::{
    collections::VecDeque,
    net::{Ipv4Addr, UdpSocket},
    ops::Range,
    process,
    sync::{LazyLock, Mutex},
};

use tokio::net::TcpSocket;

/// All blocks are below the range that the system uses for outgoing connections.
const FIRST_PORT: u16 = 20_000;
const BLOCKS: u16 = 120;
const PORTS_PER_BLOCK: u16 = 100;
/// A program that needs more blocks releases its oldest one.
const MAX_RESERVED_BLOCKS: usize = 20;

/// Returns a port that no server listens on, and that no other test gets.
pub fn free_port() -> u16 {
    static PORTS: LazyLock<Mutex<Ports>> =
        LazyLock::new(|| Mutex::new(Ports::after_block(process::id() as u16 % BLOCKS)));
    PORTS.lock().expect("no test ran out of ports").take()
}

/// The ports of one test program.
struct Ports {
    /// The latest block that was tried.
    block: u16,
    /// The ports of that block that no test has got yet.
    unused: Range<u16>,
    /// Oldest first.
    reservations: VecDeque<UdpSocket>,
}

impl Ports {
    fn after_block(block: u16) -> Ports {
        Ports {
            block,
            unused: 0..0,
            reservations: VecDeque::new(),
        }
    }

    fn take(&mut self) -> u16 {
        for _ in 0..BLOCKS {
            if let Some(port) = self.unused.find(|port| has_no_listener(*port)) {
                return port;
            }
            self.try_next_block();
        }
        panic!("other programs use all ports for tests, from {FIRST_PORT} on");
    }

    fn try_next_block(&mut self) {
        self.block = (self.block + 1) % BLOCKS;
        let first = FIRST_PORT + self.block * PORTS_PER_BLOCK;
        let Ok(reservation) = UdpSocket::bind((Ipv4Addr::LOCALHOST, first)) else {
            return;
        };
        if self.reservations.len() == MAX_RESERVED_BLOCKS {
            self.reservations.pop_front();
        }
        self.reservations.push_back(reservation);
        self.unused = first..first + PORTS_PER_BLOCK;
    }
}

/// Binds the port, but does not listen. A child that another thread starts at this moment inherits the socket until it
/// runs its program, and a listening socket would keep the server from binding the port.
fn has_no_listener(port: u16) -> bool {
    let socket = TcpSocket::new_v4().expect("a socket");
    socket.set_reuseaddr(true).expect("SO_REUSEADDR");
    socket.bind((Ipv4Addr::LOCALHOST, port).into()).is_ok()
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, net::TcpListener};

    use super::*;

    #[test]
    fn two_programs_that_start_at_the_same_block_get_different_ports() {
        let (mut one, mut other) = (Ports::after_block(0), Ports::after_block(0));
        let ports: BTreeSet<u16> = (0..250).flat_map(|_| [one.take(), other.take()]).collect();
        assert_eq!(ports.len(), 500);
    }

    #[test]
    fn a_port_with_a_listener_is_skipped() {
        let mut ports = Ports::after_block(0);
        let port = ports.take();
        let _server = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).expect("a free port");
        ports.unused.start = port;
        assert_ne!(ports.take(), port);
    }
}
