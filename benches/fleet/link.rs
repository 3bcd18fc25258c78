//! A connection to one controller at a time. It behaves like Java's client: it begins with ApiVersions, and closes
//! after a timeout.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use bytes::BytesMut;
use kraftd::protocol::{
    api::{Request, Response},
    frame,
    header::ResponseHeader,
    messages::api_versions::ApiVersionsRequest,
    schema::Message,
    wire::Reader,
};
use rustls::ClientConfig;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::TlsConnector;

/// `socket.connection.setup.timeout.ms`.
const SETUP_TIMEOUT: Duration = Duration::from_secs(10);

trait Stream: AsyncRead + AsyncWrite + Unpin {}
impl<T: AsyncRead + AsyncWrite + Unpin> Stream for T {}

pub struct Link {
    client_id: String,
    request_timeout: Duration,
    tls: Option<Arc<ClientConfig>>,
    open: Option<(SocketAddr, Box<dyn Stream>)>,
}

impl Link {
    pub fn new(
        client_id: String,
        request_timeout: Duration,
        tls: Option<Arc<ClientConfig>>,
    ) -> Link {
        Link {
            client_id,
            request_timeout,
            tls,
            open: None,
        }
    }

    pub async fn call(
        &mut self,
        to: SocketAddr,
        version: i16,
        request: &Request,
    ) -> io::Result<Response> {
        let mut stream = match self.open.take().filter(|(address, _)| *address == to) {
            Some((_, stream)) => stream,
            None => timeout(SETUP_TIMEOUT, self.connect(to)).await??,
        };
        let response = timeout(
            self.request_timeout,
            self.exchange(&mut stream, version, request),
        )
        .await??;
        self.open = Some((to, stream));
        Ok(response)
    }

    async fn connect(&self, to: SocketAddr) -> io::Result<Box<dyn Stream>> {
        let socket = TcpStream::connect(to).await?;
        socket.set_nodelay(true)?;
        let mut stream: Box<dyn Stream> = match self.tls.clone() {
            Some(tls) => Box::new(
                TlsConnector::from(tls)
                    .connect(to.ip().into(), socket)
                    .await?,
            ),
            None => Box::new(socket),
        };
        self.exchange(&mut stream, 0, &ApiVersionsRequest::default().into())
            .await?;
        Ok(stream)
    }

    async fn exchange(
        &self,
        stream: &mut impl Stream,
        version: i16,
        request: &Request,
    ) -> io::Result<Response> {
        let message = request
            .encode_with_header(version, 0, &self.client_id)
            .expect("a valid request");
        stream.write_all(&frame::frame(&message)).await?;
        stream.flush().await?;
        let mut received = BytesMut::new();
        let message = loop {
            if let Some(message) = frame::split(&mut received, usize::MAX).expect("a frame") {
                break message;
            }
            frame::make_room(&mut received);
            if stream.read_buf(&mut received).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        };
        let (key, mut reader) = (request.api_key(), Reader::new(&message));
        ResponseHeader::decode(&mut reader, key.response_header_version(version))
            .expect("a header");
        Ok(Response::decode(key, version, &mut reader).expect("a response"))
    }
}
