//! The socket between a run in its sandbox and the [host](super::host), where the user's programs are. The host first
//! passes the listeners of the relay. Then the run sends orders, and gets a status for each. Both are lines of JSON.

use std::{
    io::{self, BufRead, BufReader, IoSlice, IoSliceMut, Write},
    mem::MaybeUninit,
    net::TcpListener,
    os::{fd::AsFd, unix::net::UnixStream},
};

use rustix::{
    cmsg_space,
    net::{
        RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
        SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
    },
};
use serde::{Deserialize, Serialize};

use super::error::{ChaosError, Result};

/// Room for more listeners than a run has brokers.
const SPACE: usize = cmsg_space!(ScmRights(64));

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Order {
    /// Only asks for the status.
    Look,
    /// Starts the program and the service.
    Start,
    /// Ends both.
    End,
    KillService,
    StopService,
    PauseService,
    /// Ends any of these three faults.
    RestoreService,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Status {
    /// `None` until the program has ended.
    pub exit: Option<Exit>,
    /// How often the service has exited by itself.
    pub service_exits: usize,
    /// Its last such exit code, unless it has stayed up at least once.
    pub service_failure: Option<i32>,
    pub service_runs: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Exit {
    Code(i32),
    TimedOut,
}

/// The end in the sandbox.
pub(super) struct Link(UnixStream);

impl Link {
    /// Opens the link on standard input. The listeners stay in the network of the host.
    pub(super) fn open() -> Result<(Link, Vec<TcpListener>)> {
        let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned().map_err(broken)?);
        let mut space = [MaybeUninit::uninit(); SPACE];
        let mut passed = RecvAncillaryBuffer::new(&mut space);
        recvmsg(
            &socket,
            &mut [IoSliceMut::new(&mut [0])],
            &mut passed,
            RecvFlags::CMSG_CLOEXEC,
        )
        .map_err(broken)?;
        let Some(RecvAncillaryMessage::ScmRights(listeners)) = passed.drain().next() else {
            return Err(broken(io::ErrorKind::UnexpectedEof));
        };
        Ok((Link(socket), listeners.map(TcpListener::from).collect()))
    }

    pub(super) fn ask(&self, order: Order) -> Result<Status> {
        let mut answer = String::new();
        (&self.0)
            .write_all(line(order).as_bytes())
            .map_err(broken)?;
        BufReader::new(&self.0)
            .read_line(&mut answer)
            .map_err(broken)?;
        serde_json::from_str(&answer).map_err(broken)
    }
}

/// Returns the end for the host, and the standard input for the sandbox.
pub(super) fn create(listeners: Vec<TcpListener>) -> io::Result<(UnixStream, UnixStream)> {
    let (host, sandbox) = UnixStream::pair()?;
    let (listeners, mut space) = (
        Vec::from_iter(listeners.iter().map(AsFd::as_fd)),
        [MaybeUninit::uninit(); SPACE],
    );
    let mut passed = SendAncillaryBuffer::new(&mut space);
    passed.push(SendAncillaryMessage::ScmRights(&listeners));
    sendmsg(
        &host,
        &[IoSlice::new(&[0])],
        &mut passed,
        SendFlags::empty(),
    )?;
    Ok((host, sandbox))
}

pub(super) fn line(message: impl Serialize) -> String {
    format!("{}\n", serde_json::json!(message))
}

fn broken(error: impl Into<io::Error>) -> ChaosError {
    ChaosError::Io {
        action: "reach the process outside the sandbox".to_owned(),
        source: error.into(),
    }
}
