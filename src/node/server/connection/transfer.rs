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
    in_flight::{Direction, InFlightBytes, Permit},
};
use crate::driver::shared::Member;

/// What a connection may hold outside the budget: a small request, or those that its client sends before it has the
/// answer to an earlier one.
const SMALL_BYTES: usize = 16 << 10;

/// A decoded request is about this many times as large as its frame, ...
const DECODED_FACTOR: usize = 15;
/// ... up to the usual limit for its lists.
const MAX_DECODED_BYTES: usize = 24 << 20;

/// A transfer has stalled if a piece of this size ...
const PIECE_BYTES: usize = 64 << 10;
/// ... takes this long. Java's brokers give up a Fetch after the same time.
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
        self.request_permit = Some(self.room(Direction::Request, length + decoded).await?);
        let (in_flight, limit) = (self.acceptor.in_flight.clone(), self.acceptor.frame_timeout);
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

    /// Waits for room in the budget. Controllers and brokers do not wait.
    pub(super) fn room(
        &self,
        direction: Direction,
        bytes: usize,
    ) -> impl Future<Output = Result<Permit, End>> + use<> {
        let (acceptor, is_node) = (self.acceptor.clone(), self.is_node());
        async move {
            let (in_flight, limit) = (&acceptor.in_flight, acceptor.frame_timeout);
            if is_node {
                return Ok(in_flight.take(direction, bytes));
            }
            let permit = timeout(limit, in_flight.wait_and_take(direction, bytes)).await;
            permit.map_err(|_| End::NoRoom(limit))
        }
    }

    /// Returns whether the last request had the client id of a node, and its sender has the permission of one.
    fn is_node(&self) -> bool {
        let shared = &self.acceptor.shared;
        let member = member_of(self.sender.client_id.as_deref(), shared);
        member.is_some_and(|it| it != Member::Operator)
            && shared.rules.refuse_heartbeat(&self.sender).is_none()
    }
}

/// Transfers a piece of a message. Fails if that stalls while other connections need the memory.
async fn unless_stalled<T>(
    in_flight: &InFlightBytes,
    piece: impl Future<Output = T>,
) -> Result<T, End> {
    let mut piece = pin!(piece);
    loop {
        match timeout(STALL, &mut piece).await {
            Ok(done) => return Ok(done),
            Err(_) if in_flight.is_short() => return Err(End::TooSlow),
            Err(_) => {}
        }
    }
}
