//! A blocking connection with or without TLS.

use std::{
    io::{self, Read, Write},
    net::TcpStream,
    sync::Arc,
};

use rustls::{ClientConfig, ClientConnection, StreamOwned};

use crate::transport::tls::server_name;

/// An open connection to a controller.
pub enum Stream {
    Plain(TcpStream),
    Tls(Box<StreamOwned<ClientConnection, TcpStream>>),
}

impl Stream {
    /// Wraps a connection to this host in TLS. The first request performs the handshake.
    pub fn tls(socket: TcpStream, host: &str, config: &Arc<ClientConfig>) -> io::Result<Stream> {
        let name = server_name(host, || socket.peer_addr())?;
        let connection = ClientConnection::new(config.clone(), name).map_err(io::Error::other)?;
        Ok(Stream::Tls(Box::new(StreamOwned::new(connection, socket))))
    }
}

/// Returns the TLS alert that the controller sent before it closed the connection, if any, or else `error`. A failed
/// write hides the alert.
fn prefer_alert(
    error: io::Error,
    stream: &mut StreamOwned<ClientConnection, TcpStream>,
) -> io::Error {
    let is_closed = matches!(
        error.kind(),
        io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset
    );
    if !is_closed || stream.conn.read_tls(&mut stream.sock).is_err() {
        return error;
    }
    match stream.conn.process_new_packets() {
        Err(reason) => io::Error::other(reason),
        Ok(_) => error,
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Stream::Plain(stream) => stream.read(buffer),
            Stream::Tls(stream) => stream
                .read(buffer)
                .map_err(|error| prefer_alert(error, stream)),
        }
    }
}

impl Write for Stream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Stream::Plain(stream) => stream.write(bytes),
            Stream::Tls(stream) => stream
                .write(bytes)
                .map_err(|error| prefer_alert(error, stream)),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Stream::Plain(stream) => stream.flush(),
            Stream::Tls(stream) => stream.flush(),
        }
    }
}
