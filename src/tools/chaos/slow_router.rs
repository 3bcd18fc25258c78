//! A router that forwards TCP packets late. It works without the kernel's netem, which many machines lack. Whole
//! packets wait, so a new connection and a refusal cost their round trips, too.

use std::{
    collections::BTreeMap,
    io,
    net::{Ipv4Addr, SocketAddrV4},
    os::fd::OwnedFd,
    sync::{Arc, Mutex, PoisonError, mpsc},
    thread,
    time::{Duration, Instant},
};

use rustix::{
    io::{read, retry_on_intr},
    net::{
        AddressFamily, SendFlags, SocketFlags, SocketType, eth, ipproto, sendto, socket_with,
        sockopt::set_socket_recv_buffer_size,
    },
};

/// The MTU of the links.
const MAX_PACKET_BYTES: usize = 1_500;
/// Further packets of a host are lost, as in any router.
const MAX_HELD_PACKETS: usize = 4_096;
/// An IPv4 header without options.
const IP_HEADER_BYTES: usize = 20;
const TCP_CHECKSUM_AT: usize = IP_HEADER_BYTES + 16;
const TCP: u8 = 6;

/// The queue of each source address.
type Queues = Mutex<BTreeMap<Ipv4Addr, mpsc::SyncSender<Packet>>>;

/// Its threads run until this process ends.
pub(crate) struct SlowRouter(Arc<Queues>);

struct Packet {
    arrived: Instant,
    bytes: Vec<u8>,
}

impl SlowRouter {
    /// Takes the packets that reach this network namespace for another address than `own`.
    pub(super) fn start(own: Ipv4Addr) -> io::Result<SlowRouter> {
        let input = socket_with(
            AddressFamily::PACKET,
            SocketType::DGRAM,
            SocketFlags::CLOEXEC,
            Some(eth::IP),
        )?;
        set_socket_recv_buffer_size(&input, MAX_HELD_PACKETS * MAX_PACKET_BYTES)?;
        let queues = Arc::<Queues>::default();
        let router = SlowRouter(queues.clone());
        thread::Builder::new().spawn(move || receive(&input, own, &queues))?;
        Ok(router)
    }

    /// Forwards the packets of a host with this delay from now on.
    pub(crate) fn set_delay(&self, source: Ipv4Addr, delay: Duration) -> io::Result<()> {
        let output = socket_with(
            AddressFamily::INET,
            SocketType::RAW,
            SocketFlags::CLOEXEC,
            Some(ipproto::RAW),
        )?;
        let (queue, held) = mpsc::sync_channel::<Packet>(MAX_HELD_PACKETS);
        thread::Builder::new().spawn(move || {
            for mut packet in held {
                packet.set_checksum();
                thread::sleep(delay.saturating_sub(packet.arrived.elapsed()));
                let target = SocketAddrV4::new(packet.target(), 0);
                let _lost = sendto(&output, &packet.bytes, SendFlags::empty(), &target);
            }
        })?;
        let mut queues = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        queues.insert(source, queue);
        Ok(())
    }
}

fn receive(input: &OwnedFd, own: Ipv4Addr, queues: &Queues) {
    let mut buffer = [0; MAX_PACKET_BYTES];
    while let Ok(length) = retry_on_intr(|| read(input, &mut buffer)) {
        let queues = queues.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(packet) = Packet::of_tcp(&buffer[..length]).filter(|it| it.target() != own)
            && let Some(queue) = queues.get(&packet.source())
        {
            let _lost = queue.try_send(packet);
        }
    }
}

impl Packet {
    fn of_tcp(bytes: &[u8]) -> Option<Packet> {
        (bytes.len() >= TCP_CHECKSUM_AT + 2 && bytes[9] == TCP).then(|| Packet {
            arrived: Instant::now(),
            bytes: bytes.to_vec(),
        })
    }

    fn source(&self) -> Ipv4Addr {
        [12, 13, 14, 15].map(|at| self.bytes[at]).into()
    }

    fn target(&self) -> Ipv4Addr {
        [16, 17, 18, 19].map(|at| self.bytes[at]).into()
    }

    /// Virtual links leave TCP's checksum out. It covers the protocol, the length, both addresses and the segment
    /// (RFC 9293, section 3.1).
    fn set_checksum(&mut self) {
        self.bytes[TCP_CHECKSUM_AT..][..2].fill(0);
        let word = |it: &[u8]| usize::from(u16::from_be_bytes([it[0], *it.get(1).unwrap_or(&0)]));
        let words: usize = self.bytes[12..].chunks(2).map(word).sum();
        let mut sum = usize::from(TCP) + (self.bytes.len() - IP_HEADER_BYTES) + words;
        while sum > 0xffff {
            sum = (sum & 0xffff) + (sum >> 16);
        }
        self.bytes[TCP_CHECKSUM_AT..][..2].copy_from_slice(&(!sum as u16).to_be_bytes());
    }
}
