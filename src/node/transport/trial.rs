//! Tries a connection between two nodes in memory: the TLS handshake and the SASL exchange, with the code that the
//! nodes run.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
};

use kraftd_protocol::api::{Request, Response};
use kraftd_security::{
    Principal,
    sasl::{
        Accounts, Authentication, LogIn, Login,
        server::{Context, Settings},
    },
};
use rustls::{
    ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection,
    pki_types::CertificateDer,
};

use super::{random_text, tls::server_name, tls_error};

/// Which side ends a connection, with the reason that it would log.
#[derive(Debug, PartialEq, Eq)]
pub enum Refused {
    ByClient(String),
    ByServer(String),
}

/// Performs a handshake with a server under this name. Returns the certificate of the client, if the server has got
/// one.
pub fn handshake(
    client: &Arc<ClientConfig>,
    server: &Arc<ServerConfig>,
    host: &str,
) -> Result<Option<CertificateDer<'static>>, Refused> {
    let by_client = |error| Refused::ByClient(tls_error::words(&error));
    let by_server = |error| Refused::ByServer(tls_error::words(&error));
    let name = server_name(host, || Ok(SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0))));
    let name = name.map_err(|error| Refused::ByClient(error.to_string()))?;
    let mut client =
        Connection::from(ClientConnection::new(client.clone(), name).map_err(by_client)?);
    let mut server = Connection::from(ServerConnection::new(server.clone()).map_err(by_server)?);
    while client.wants_write() || server.wants_write() {
        deliver(&mut client, &mut server).map_err(by_server)?;
        deliver(&mut server, &mut client).map_err(by_client)?;
    }
    Ok(server.peer_certificates().and_then(<[_]>::first).cloned())
}

fn deliver(from: &mut Connection, to: &mut Connection) -> Result<(), rustls::Error> {
    let failed = |error: std::io::Error| rustls::Error::General(error.to_string());
    let mut bytes = Vec::new();
    while from.wants_write() {
        from.write_tls(&mut bytes).map_err(failed)?;
    }
    let mut rest = bytes.as_slice();
    while !rest.is_empty() && to.read_tls(&mut rest).map_err(failed)? > 0 {
        to.process_new_packets()?;
    }
    Ok(())
}

/// Authenticates a node with SASL. Returns its principal.
pub fn log_in(
    login: &Arc<Login>,
    server: &Settings,
    accounts: &dyn Accounts,
) -> Result<Principal, Refused> {
    let mut client = LogIn::new(login.clone(), random_text());
    let mut authentication = Authentication::new(server, None);
    let context = Context {
        accounts,
        // Only tokens depend on the time.
        now_ms: 0,
        nonce: &random_text(),
    };
    let (mut response, mut principal) = (None, None);
    while let Some((request, version)) = client.next(response.take()).map_err(Refused::ByClient)? {
        response = Some(match request {
            Request::SaslHandshake(request) => {
                Response::from(authentication.on_handshake(&request, version).0)
            }
            Request::SaslAuthenticate(request) => {
                let (response, outcome) = authentication.on_request(&request, &context);
                let session = outcome.map_err(|refusal| Refused::ByServer(refusal.reason))?;
                principal = session.map(|session| session.identity.principal);
                response.into()
            }
            _ => break,
        });
    }
    principal.ok_or_else(|| Refused::ByServer("the exchange has ended early".to_owned()))
}
