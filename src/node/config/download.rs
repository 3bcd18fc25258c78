//! Downloads what a configuration names, directly or through an HTTP proxy: the keys of an identity provider, and
//! Secrets.

use std::{io, net::SocketAddr, pin::pin, sync::Arc};

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::{
    Method, Request, Response, StatusCode, Uri,
    body::Incoming,
    client::conn::http1,
    header::{ACCEPT, AUTHORIZATION, HOST, HeaderValue, LOCATION, PROXY_AUTHORIZATION, USER_AGENT},
    upgrade,
};
use hyper_util::{client::proxy::matcher::Matcher, rt::TokioIo};
use rustls::{ClientConfig, pki_types::ServerName};
use thiserror::Error;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::TlsConnector;

use super::Proxies;

const MAX_REDIRECTS: usize = 10;

/// No message shows the URL, because it may be a secret.
#[derive(Debug, Error)]
pub(crate) enum DownloadError {
    #[error("the URL, or one to which it redirects, is malformed")]
    Malformed,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Http(#[from] hyper::Error),
    #[error("cannot connect to the proxy {0}: {1}")]
    NoProxy(String, io::Error),
    #[error(
        "kraftd supports only proxies whose URL begins with http://. Correct https_proxy or http_proxy"
    )]
    OtherProxy,
    #[error("the proxy answered with {0}")]
    NoTunnel(StatusCode),
    #[error("the answer is {0}")]
    Status(StatusCode),
    #[error("the answer is incomplete, or larger than {} MiB", .0 >> 20)]
    Body(usize),
    #[error("the token is malformed")]
    Token,
    #[error(
        "it redirects from https to http, or from http to https. Name the https URL of the keys itself"
    )]
    OtherScheme,
    #[error("it redirects more than {MAX_REDIRECTS} times")]
    Redirects,
}

pub(crate) struct Downloader {
    /// `None` for an http URL. As in Java, that cannot redirect to https.
    pub tls: Option<Arc<ClientConfig>>,
    /// `None` if the usual variables count, such as `https_proxy`.
    pub proxies: Option<Proxies>,
    pub max_bytes: usize,
}

struct Proxy {
    host: String,
    port: u16,
    authorization: Option<HeaderValue>,
}

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

impl Downloader {
    pub(crate) async fn get(&self, url: &str) -> Result<Bytes, DownloadError> {
        let mut url: Uri = url.parse().map_err(|_| DownloadError::Malformed)?;
        for _ in 0..=MAX_REDIRECTS {
            let response = self.request(&url, None).await?;
            let location = response
                .headers()
                .get(LOCATION)
                .and_then(|it| it.to_str().ok());
            match (response.status(), location) {
                (StatusCode::OK, _) => return Ok(response.into_body()),
                (status, Some(location)) if status.is_redirection() => {
                    let next = resolve(&url, location).ok_or(DownloadError::Malformed)?;
                    if is_https(&url) != is_https(&next) {
                        return Err(DownloadError::OtherScheme);
                    }
                    url = next;
                }
                (status, _) => return Err(DownloadError::Status(status)),
            }
        }
        Err(DownloadError::Redirects)
    }

    /// Follows no redirect, so only this server gets the token.
    pub(crate) async fn get_with_token(
        &self,
        url: &str,
        token: &str,
    ) -> Result<Bytes, DownloadError> {
        let url = url.parse().map_err(|_| DownloadError::Malformed)?;
        let token = format!("Bearer {token}")
            .parse()
            .map_err(|_| DownloadError::Token)?;
        let response = self.request(&url, Some(token)).await?;
        match response.status() {
            StatusCode::OK => Ok(response.into_body()),
            status => Err(DownloadError::Status(status)),
        }
    }

    async fn request(
        &self,
        url: &Uri,
        token: Option<HeaderValue>,
    ) -> Result<Response<Bytes>, DownloadError> {
        let (host, port) = address(url).ok_or(DownloadError::Malformed)?;
        let authority = url.authority().map_or("", |it| it.as_str());
        let authority = authority.rsplit('@').next().unwrap_or_default();
        let path = url.path_and_query().map_or("/", |it| it.as_str());
        let proxy = self.proxy(url)?;
        let mut socket: Box<dyn Socket> = Box::new(match &proxy {
            None => TcpStream::connect((host, port)).await?,
            Some(Proxy { host, port, .. }) => {
                let connected = TcpStream::connect((host.as_str(), *port)).await;
                connected
                    .map_err(|error| DownloadError::NoProxy(format!("{host}:{port}"), error))?
            }
        });
        let mut request = match &proxy {
            None => request(Method::GET, path, authority, None)?,
            Some(_) if !is_https(url) => request(
                Method::GET,
                &format!("http://{authority}{path}"),
                authority,
                proxy,
            )?,
            Some(_) => {
                let target = format!("{}:{port}", url.host().unwrap_or_default());
                socket = exchange(
                    socket,
                    request(Method::CONNECT, &target, &target, proxy)?,
                    tunnel,
                )
                .await?;
                request(Method::GET, path, authority, None)?
            }
        };
        if let Some(tls) = &self.tls {
            let name =
                ServerName::try_from(host.to_owned()).map_err(|_| DownloadError::Malformed)?;
            socket = Box::new(
                TlsConnector::from(tls.clone())
                    .connect(name, socket)
                    .await?,
            );
        }
        request
            .headers_mut()
            .extend(token.map(|it| (AUTHORIZATION, it)));
        exchange(socket, request, |it| with_body(it, self.max_bytes)).await
    }

    fn proxy(&self, url: &Uri) -> Result<Option<Proxy>, DownloadError> {
        if let Some(proxies) = &self.proxies {
            let named = proxies
                .of_host(url.host().unwrap_or_default(), is_https(url))
                .cloned();
            return Ok(named.map(|(host, port)| Proxy {
                host,
                port,
                authorization: None,
            }));
        }
        let Some(found) = Matcher::from_env().intercept(url) else {
            return Ok(None);
        };
        let plain = address(found.uri()).filter(|_| found.uri().scheme_str() == Some("http"));
        let (host, port) = plain.ok_or(DownloadError::OtherProxy)?;
        Ok(Some(Proxy {
            host: host.to_owned(),
            port,
            authorization: found.basic_auth().cloned(),
        }))
    }
}

fn request(
    method: Method,
    target: &str,
    host: &str,
    proxy: Option<Proxy>,
) -> Result<Request<Empty<Bytes>>, DownloadError> {
    let mut request = Request::builder()
        .method(method)
        .uri(target)
        .header(HOST, host);
    if let Some(authorization) = proxy.and_then(|proxy| proxy.authorization) {
        request = request.header(PROXY_AUTHORIZATION, authorization);
    }
    let request = request.header(USER_AGENT, "kraftd").header(ACCEPT, "*/*");
    request
        .body(Empty::new())
        .map_err(|_| DownloadError::Malformed)
}

/// Asks a server of this machine, without TLS or a proxy.
pub(crate) async fn get_local(
    address: SocketAddr,
    path: &str,
    max_bytes: usize,
) -> Result<Response<Bytes>, DownloadError> {
    let socket = Box::new(TcpStream::connect(address).await?);
    let request = request(Method::GET, path, &address.to_string(), None)?;
    exchange(socket, request, |it| with_body(it, max_bytes)).await
}

/// Sends a request, and drives the connection while `read` reads the response.
async fn exchange<T, F: Future<Output = Result<T, DownloadError>>>(
    socket: Box<dyn Socket>,
    request: Request<Empty<Bytes>>,
    read: impl FnOnce(Response<Incoming>) -> F,
) -> Result<T, DownloadError> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(socket)).await?;
    let mut answer = pin!(async { read(sender.send_request(request).await?).await });
    tokio::select! {
        answer = &mut answer => answer,
        // What the connection has received is still there, and so is its error.
        _ended = connection.with_upgrades() => answer.await,
    }
}

async fn tunnel(response: Response<Incoming>) -> Result<Box<dyn Socket>, DownloadError> {
    match response.status() {
        status if status.is_success() => Ok(Box::new(TokioIo::new(upgrade::on(response).await?))),
        status => Err(DownloadError::NoTunnel(status)),
    }
}

async fn with_body(
    response: Response<Incoming>,
    max_bytes: usize,
) -> Result<Response<Bytes>, DownloadError> {
    let (head, body) = response.into_parts();
    let body = Limited::new(body, max_bytes)
        .collect()
        .await
        .map_err(|_| DownloadError::Body(max_bytes))?;
    Ok(Response::from_parts(head, body.to_bytes()))
}

fn is_https(url: &Uri) -> bool {
    url.scheme_str() == Some("https")
}

fn address(url: &Uri) -> Option<(&str, u16)> {
    let usual_port = if is_https(url) { 443 } else { 80 };
    Some((
        url.host()?.trim_matches(['[', ']']),
        url.port_u16().unwrap_or(usual_port),
    ))
}

/// Returns the URL to which a redirect leads.
fn resolve(url: &Uri, location: &str) -> Option<Uri> {
    let (scheme, authority) = (url.scheme_str()?, url.authority()?);
    let (folder, _) = url.path().rsplit_once('/')?;
    let next = match location {
        _ if location.starts_with("http://") || location.starts_with("https://") => {
            location.to_owned()
        }
        _ if location.starts_with("//") => format!("{scheme}:{location}"),
        _ if location.starts_with('/') => format!("{scheme}://{authority}{location}"),
        _ => format!("{scheme}://{authority}{folder}/{location}"),
    };
    next.parse().ok()
}
