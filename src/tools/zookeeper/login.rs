//! Logs in to ZooKeeper with DIGEST-MD5 (RFC 2831), as Java does.

use std::io::{self, ErrorKind::PermissionDenied};

use bytes::BufMut;
use kraftd_node::log::meta_properties::random_uuid;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// All servers have this realm and this service.
const REALM: &str = "zk-sasl-md5";
const URI: &str = "zookeeper/zk-sasl-md5";
const SASL_REQUEST: i32 = 102;
/// The limit for the messages that open a session.
const MAX_FRAME_BYTES: u32 = 1024;

/// Fails with [`PermissionDenied`] if the server refuses the password, or cannot prove that it knows it.
pub(super) async fn log_in(
    server: &mut (impl AsyncRead + AsyncWrite + Unpin),
    user: &str,
    password: &str,
) -> io::Result<()> {
    let challenge = exchange(server, "").await?;
    let nonce = challenge
        .split(',')
        .find_map(|it| it.strip_prefix("nonce="));
    let (nonce, own_nonce) = (
        nonce.ok_or(PermissionDenied)?.trim_matches('"'),
        random_uuid(),
    );

    let secret = md5::compute([user, REALM, password].map(encoded).join(&b':'));
    let key = md5::compute([&secret[..], format!(":{nonce}:{own_nonce}").as_bytes()].concat());
    let proof = |method: &str| {
        let service = md5::compute(format!("{method}:{URI}"));
        md5::compute(format!(
            "{key:x}:{nonce}:00000001:{own_nonce}:auth:{service:x}"
        ))
    };
    let response = format!(
        "charset=utf-8,username=\"{}\",realm=\"{REALM}\",nonce=\"{nonce}\",nc=00000001,\
         cnonce=\"{own_nonce}\",digest-uri=\"{URI}\",qop=auth,response={:x}",
        user.replace('\\', r"\\").replace('"', "\\\""),
        proof("AUTHENTICATE")
    );

    // After a wrong password, ZooKeeper 3.4 only closes the connection.
    match exchange(server, &response).await {
        Ok(answer) if answer == format!("rspauth={:x}", proof("")) => Ok(()),
        Ok(_) | Err(_) => Err(PermissionDenied.into()),
    }
}

/// A text is hashed in ISO 8859-1 if that has all its letters, and otherwise in UTF-8.
fn encoded(text: &str) -> Vec<u8> {
    let latin_1: Result<Vec<u8>, _> = text.chars().map(u8::try_from).collect();
    latin_1.unwrap_or_else(|_| text.into())
}

/// Sends a token of SASL, and returns that of the server. It is empty after an error.
async fn exchange(
    server: &mut (impl AsyncRead + AsyncWrite + Unpin),
    token: &str,
) -> io::Result<String> {
    /// The ids of the request and the transaction, the error code, and the length of the token.
    const HEADER_BYTES: usize = 20;
    let (mut request, id) = (Vec::new(), 0);
    for field in [id, SASL_REQUEST, token.len() as i32] {
        request.put_i32(field);
    }
    request.put_slice(token.as_bytes());
    write_frame(server, &request).await?;
    let response = read_frame(server).await?;
    Ok(String::from_utf8_lossy(response.get(HEADER_BYTES..).unwrap_or_default()).into_owned())
}

pub(crate) async fn read_frame(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = from.read_u32().await?;
    if length > MAX_FRAME_BYTES {
        return Err(io::Error::other(
            "it does not answer as ZooKeeper does. Check the port, and zookeeper.ssl.client.enable",
        ));
    }
    let mut frame = vec![0; length as usize];
    from.read_exact(&mut frame).await?;
    Ok(frame)
}

pub(crate) async fn write_frame(
    to: &mut (impl AsyncWrite + Unpin),
    frame: &[u8],
) -> io::Result<()> {
    to.write_all(&kraftd_protocol::frame::frame(frame)).await?;
    to.flush().await
}
