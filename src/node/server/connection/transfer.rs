//! Receives the frames of a connection and sends its responses, within the limits of time and of
//! [memory](super::in_flight).

use std::{future, pin::pin, time::Duration};

use bytes::Bytes;
use kraftd_protocol::frame;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{Instant, timeout},
};

use super::{
    Connection,
    accept::member_of,
    end::{End, foreign},
    in_flight::{Direction, InFlightBytes, Turn},
};

/// A connection may hold this many received bytes outside the budget.
const SMALL_BYTES: usize = 16 << 10;

/// A decoded request is about this many times as large as its frame.
const DECODED_FACTOR: usize = 15;
/// The usual limit for the decoded lists of a request.
const MAX_DECODED_BYTES: usize = 24 << 20;

/// Large messages are transferred in pieces of this size.
const PIECE_BYTES: usize = 64 << 10;
/// A transfer has stalled if one piece takes this long. Java's brokers give up a Fetch after the same time.
const STALL: Duration = Duration::from_secs(2);

impl Connection {
    /// Waits for a request.
    pub(super) async fn next_frame(&mut self, max_bytes: usize) -> Result<Bytes, End> {
        let max_idle = self.acceptor.max_idle;
        self.next_frame_within(max_bytes, max_idle).await
    }

    /// Waits for a request that begins within `max_idle`.
    pub(super) async fn next_frame_within(
        &mut self,
        max_bytes: usize,
        max_idle: Duration,
    ) -> Result<Bytes, End> {
        let frame_timeout = self.acceptor.frame_timeout;
        let mut begun: Option<Instant> = None;
        self.request_permit = None;
        loop {
            let length = frame::length(&self.received, max_bytes)
                .map_err(|error| foreign(&self.received).unwrap_or(error.into()))?;
            // A length alone reserves nothing. It may come from a port scanner.
            if let Some(length) = length.filter(|it| self.received.len().min(*it) > SMALL_BYTES) {
                Box::pin(self.receive_large(length)).await?;
            }
            if let Some(frame) = frame::split(&mut self.received, max_bytes)? {
                return Ok(frame);
            }
            let (limit, end) = if self.received.is_empty() {
                (max_idle, End::Idle(max_idle))
            } else {
                let begun = *begun.get_or_insert_with(Instant::now);
                let left = frame_timeout.saturating_sub(begun.elapsed());
                (left, End::Stalled(frame_timeout))
            };
            timeout(limit, self.receive()).await.map_err(|_| end)??;
        }
    }

    /// Waits for room, and then receives the rest of a large frame.
    async fn receive_large(&mut self, length: usize) -> Result<(), End> {
        let decoded = length.saturating_mul(DECODED_FACTOR).min(MAX_DECODED_BYTES);
        let (in_flight, limit) = (self.acceptor.in_flight.clone(), self.acceptor.frame_timeout);
        self.request_permit = Some(if self.is_member() {
            in_flight.take(Direction::Request, length + decoded)
        } else {
            let permit = timeout(limit, in_flight.wait_and_take(length + decoded)).await;
            permit.map_err(|_| End::NoRoom(limit))?
        });
        let end = frame::reserve(&mut self.received, length);
        let pieces = async {
            while self.received.len() < end {
                let piece = self.receive_up_to(end.min(self.received.len() + PIECE_BYTES));
                unless_stalled(&in_flight, piece).await??;
            }
            Ok(())
        };
        let received = timeout(limit, pieces).await;
        received.map_err(|_| End::Stalled(limit))?
    }

    /// Waits until the client disconnects. Never returns if the client sends much more before.
    pub(super) async fn hung_up(&mut self) -> End {
        match self.receive_up_to(SMALL_BYTES).await {
            Ok(()) => future::pending().await,
            Err(end) => end,
        }
    }

    async fn receive_up_to(&mut self, length: usize) -> Result<(), End> {
        while self.received.len() < length {
            self.receive().await?;
        }
        Ok(())
    }

    async fn receive(&mut self) -> Result<(), End> {
        frame::make_room(&mut self.received);
        match self.stream.read_buf(&mut self.received).await? {
            0 => Err(End::Closed),
            _ => Ok(()),
        }
    }

    pub(super) async fn send(&mut self, parts: Vec<Bytes>) -> Result<(), End> {
        let (in_flight, max_idle) = (&self.acceptor.in_flight, self.acceptor.max_idle);
        let pieces = async {
            for piece in parts.iter().flat_map(|part| part.chunks(PIECE_BYTES)) {
                unless_stalled(in_flight, self.stream.write_all(piece)).await??;
            }
            Ok(unless_stalled(in_flight, self.stream.flush()).await??)
        };
        let sent = timeout(max_idle, pieces).await;
        sent.map_err(|_| End::Unread(max_idle))?
    }

    /// Waits for the turn of a large read. Meanwhile, its request takes only the memory of its frame.
    pub(super) async fn turn_to_read(&mut self, frame_bytes: usize) -> Result<Turn, End> {
        if let Some(permit) = &mut self.request_permit {
            permit.set_actual_size(frame_bytes);
        }
        let (in_flight, is_member) = (self.acceptor.in_flight.clone(), self.is_member());
        tokio::select! {
            turn = in_flight.turn(), if is_member => Ok(turn),
            turn = in_flight.turn_with_room(), if !is_member => Ok(turn),
            end = self.hung_up() => Err(end),
        }
    }

    /// Returns whether the last request had the client id of a node or of a command, and its sender has the permission
    /// of a node. Such a connection does not wait for room.
    fn is_member(&self) -> bool {
        let shared = &self.acceptor.shared;
        member_of(self.sender.client_id.as_deref(), shared).is_some()
            && shared.rules.refuse_heartbeat(&self.sender).is_none()
    }
}

/// Transfers a piece of a message. Fails if that stalls while the budget is used up.
async fn unless_stalled<T>(
    in_flight: &InFlightBytes,
    piece: impl Future<Output = T>,
) -> Result<T, End> {
    let mut piece = pin!(piece);
    loop {
        match timeout(STALL, &mut piece).await {
            Ok(done) => return Ok(done),
            Err(_) if in_flight.on_stall() => return Err(End::TooSlow),
            Err(_) => {}
        }
    }
}
