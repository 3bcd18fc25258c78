//! A simple client that uses our codec over a socket, directly to one controller. Tests can compare the responses of
//! Java's controllers and of kraftd byte for byte.

use std::{
    io::{self, Read, Write},
    net::{SocketAddr, TcpStream},
    sync::Arc,
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use kraftd::{
    client::stream::Stream,
    protocol::{
        api::{ApiKey, Call, Request, Response},
        frame,
        header::ResponseHeader,
        schema::Message,
        wire::Reader,
    },
    security::sasl::{LogIn, Login},
};
use rustls::ClientConfig;

/// Timeout for one response.
pub const TIMEOUT: Duration = Duration::from_secs(15);

const MAX_FRAME_BYTES: usize = 64 << 20;

/// One connection to a controller.
pub struct Client {
    stream: Stream,
    received: BytesMut,
    correlation_id: i32,
}

impl Client {
    pub fn connect(port: u16) -> io::Result<Client> {
        Client::connect_to(([127, 0, 0, 1], port).into(), TIMEOUT)
    }

    /// Connects with `patience` as the timeout for the connection and for each response.
    pub fn connect_to(address: SocketAddr, patience: Duration) -> io::Result<Client> {
        let socket = TcpStream::connect_timeout(&address, patience)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(patience))?;
        Ok(Client {
            stream: Stream::Plain(socket),
            received: BytesMut::new(),
            correlation_id: 0,
        })
    }

    /// Protects a new connection by TLS.
    pub fn secured(self, config: &Arc<ClientConfig>) -> io::Result<Client> {
        let Stream::Plain(socket) = self.stream else {
            return Ok(self);
        };
        let host = socket.peer_addr()?.ip().to_string();
        let stream = Stream::tls(socket, &host, config)?;
        Ok(Client { stream, ..self })
    }

    pub fn log_in(&mut self, login: &Arc<Login>) -> io::Result<()> {
        let mut log_in = LogIn::new(login.clone(), "nonce-of-a-test".to_owned());
        let mut response = None;
        while let Some((request, version)) = log_in.next(response).map_err(io::Error::other)? {
            response = Some(self.exchange(version, &request)?);
        }
        Ok(())
    }

    /// Sends a request in this version and waits for the response.
    pub fn call<C: Call>(&mut self, version: i16, request: C) -> io::Result<C::Answer> {
        let response = self.exchange(version, &request.into())?;
        Ok(C::answer(response))
    }

    /// Does the same for requests of any API.
    pub fn exchange(&mut self, version: i16, request: &Request) -> io::Result<Response> {
        self.send(version, request)?;
        let (_, response) = self.receive(request.api_key(), version)?;
        Ok(response)
    }

    /// Sends a request without waiting for the response. Returns the correlation id.
    pub fn send(&mut self, version: i16, request: &Request) -> io::Result<i32> {
        self.correlation_id += 1;
        let message = request.encode_with_header(version, self.correlation_id, "test");
        let message = message.map_err(io::Error::other)?;
        self.send_frame(&message)?;
        Ok(self.correlation_id)
    }

    /// Sends any bytes as one frame.
    pub fn send_frame(&mut self, message: &[u8]) -> io::Result<()> {
        self.stream.write_all(&frame::frame(message))
    }

    /// Waits for the next response and decodes it as one of this API and version.
    pub fn receive(&mut self, key: ApiKey, version: i16) -> io::Result<(i32, Response)> {
        let frame = self.receive_frame()?;
        let mut reader = Reader::new(&frame);
        let header = ResponseHeader::decode(&mut reader, key.response_header_version(version));
        let header = header.map_err(io::Error::other)?;
        let response = Response::decode(key, version, &mut reader).map_err(io::Error::other)?;
        Ok((header.correlation_id, response))
    }

    /// Waits for the next frame, whatever it contains.
    pub fn receive_frame(&mut self) -> io::Result<Bytes> {
        let mut chunk = [0; 64 << 10];
        loop {
            let whole = frame::split(&mut self.received, MAX_FRAME_BYTES);
            if let Some(message) = whole.map_err(io::Error::other)? {
                return Ok(message);
            }
            match self.stream.read(&mut chunk) {
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                Ok(count) => self.received.extend_from_slice(&chunk[..count]),
                // If a timeout is set, the system does not resume a read after a signal.
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }
}
