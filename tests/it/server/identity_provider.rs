//! Clients with the tokens of an identity provider, and the ways on which controllers get its keys.

use std::{
    fs,
    io::{self, BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
    time::Duration,
};

use kraftd::{
    client::connection::Connector,
    protocol::{
        api::{ApiKey, Response},
        messages::{
            sasl_authenticate::SaslAuthenticateRequest, sasl_handshake::SaslHandshakeRequest,
        },
    },
};
use rustls::{ServerConnection, StreamOwned};
use serde_json::json;
use testing::{issuer::Issuer, repository, secrets_api::server_config, tokens::Signer};

use super::{
    controllers::Controllers,
    sasl::{PLAIN, start_with},
};
use crate::cli::home::{free_ports, wait_until};

/// Starts controllers that take the keys from this URL. `lines` are more settings, and `options` those for Java.
fn start(url: &str, lines: &str, options: &str) -> Controllers {
    let lines = format!(
        "{PLAIN}sasl.enabled.mechanisms=PLAIN,OAUTHBEARER\nsasl.oauthbearer.jwks.endpoint.url={url}\n\
         sasl.oauthbearer.expected.issuer=idp\nsasl.oauthbearer.expected.audience=kafka\n\
         listener.name.controller.oauthbearer.sasl.server.callback.handler.class=\
         org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler\n{lines}"
    );
    let options = format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={url} {options}");
    start_with(&lines, &[], &options)
}

/// Returns whether the first controller accepts a token of this key. Hangs up at once if it does not.
fn accepts(controllers: &Controllers, signer: &Signer) -> bool {
    let voter = controllers.identity(0, &[]).voters[0].clone();
    let connector = Connector::new(Duration::from_secs(30));
    let mut client = connector
        .connect((&voter.host, voter.port))
        .expect("connects");
    let handshake = SaslHandshakeRequest {
        mechanism: "OAUTHBEARER".to_owned(),
        ..Default::default()
    };
    let token = signer.token(
        "ES256",
        &json!({"sub": "alice", "iss": "idp", "aud": "kafka", "iat": 1, "exp": 4_000_000_000_u64}),
    );
    let authenticate = SaslAuthenticateRequest {
        auth_bytes: format!("n,,\x01auth=Bearer {token}\x01\x01").into(),
        ..Default::default()
    };
    client.send(&handshake.into(), 1).expect("sends");
    client
        .receive(ApiKey::SASL_HANDSHAKE, 1)
        .expect("an answer");
    client.send(&authenticate.into(), 2).expect("sends");
    let Ok(Response::SaslAuthenticate(response)) = client.receive(ApiKey::SASL_AUTHENTICATE, 2)
    else {
        panic!("no answer to the token");
    };
    let is_accepted = response.session_lifetime_ms > 0;
    assert!(is_accepted || response.auth_bytes == "{\"status\":\"invalid_token\"}");
    is_accepted
}

fn signer(id: &str) -> Signer {
    Signer::on_curve(id, "P-256")
}

fn key_set(signer: &Signer) -> String {
    json!({"keys": [signer.public]}).to_string()
}

/// A web server on loopback. It is also a proxy that opens tunnels to itself.
struct Web {
    port: u16,
    /// The whole response. While there is none, requests wait.
    response: Arc<Mutex<Option<String>>>,
    /// The first line of each request.
    requests: Arc<Mutex<Vec<String>>>,
}

impl Web {
    /// If a client begins a TLS handshake, the server uses the certificate for localhost in `tests/certificates`.
    fn start() -> Web {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let web = Web {
            port: listener.local_addr().expect("an address").port(),
            response: Arc::default(),
            requests: Arc::default(),
        };
        let shared = Arc::new(Web {
            response: web.response.clone(),
            requests: web.requests.clone(),
            ..web
        });
        thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let shared = shared.clone();
                thread::spawn(move || shared.serve(socket));
            }
        });
        web
    }

    fn publish(&self, signer: &Signer) {
        self.respond(&format!("200 OK\r\n\r\n{}", key_set(signer)));
    }

    fn respond(&self, response: &str) {
        *self.response.lock().expect("a lock") = Some(format!("HTTP/1.0 {response}"));
    }

    fn has_got(&self, request: &str) -> bool {
        let requests = self.requests.lock().expect("a lock");
        requests.iter().any(|line| line.starts_with(request))
    }

    fn serve(&self, mut socket: TcpStream) -> io::Result<()> {
        let mut first = [0];
        socket.peek(&mut first)?;
        if first != *b"G" && first != *b"C" {
            let store = fs::read(repository("tests/certificates/node.pem"))?;
            let session = ServerConnection::new(server_config(&store));
            let mut stream = StreamOwned::new(session.expect("a session"), socket);
            self.read_request(&mut stream)?;
            self.answer(&mut stream)?;
            stream.conn.send_close_notify();
            return stream.flush();
        }
        self.read_request(&mut socket)?;
        if first == *b"G" {
            return self.answer(&mut socket);
        }
        socket.write_all(b"HTTP/1.1 200 Connection established\r\n\r\n")?;
        self.serve(socket)
    }

    fn read_request(&self, stream: &mut impl Read) -> io::Result<()> {
        let lines = BufReader::new(stream).lines();
        let lines: io::Result<Vec<String>> = lines
            .take_while(|it| !it.as_ref().is_ok_and(String::is_empty))
            .take(20)
            .collect();
        self.requests
            .lock()
            .expect("a lock")
            .extend(lines?.into_iter().next());
        Ok(())
    }

    fn answer(&self, stream: &mut impl Write) -> io::Result<()> {
        let response = || self.response.lock().expect("a lock").clone();
        wait_until("a response to send", || response().is_some());
        stream.write_all(response().unwrap_or_default().as_bytes())
    }
}

fn trust_option() -> String {
    format!(
        "-Djavax.net.ssl.trustStore={}",
        repository("tests/certificates/trust.jks").display()
    )
}

#[test]
fn keys_end_when_they_leave_their_file_and_failures_are_counted() {
    let (folder, old, new) = (Issuer::with_authority(), signer("old"), signer("new"));
    let url = format!(
        "file://{}",
        folder.write("keys.json", &key_set(&old)).display()
    );
    let mut controllers = start(&url, "", "");
    let [port] = free_ports();
    controllers.stop();
    let first = fs::read_to_string(&controllers.files[0]).expect("a file");
    fs::write(
        &controllers.files[0],
        format!("{first}\nkraftd.http.listener=127.0.0.1:{port}"),
    )
    .expect("writes");
    controllers.run();
    wait_until("the first controller", || {
        controllers.answers(&controllers.connector(0))
    });

    assert!(accepts(&controllers, &old));
    folder.write("keys.json", &key_set(&new));
    assert!(accepts(&controllers, &new));
    assert!(!accepts(&controllers, &old));
    controllers.wait_for_log("(the identity provider has no key \"old\" for signatures");
    let mut page = TcpStream::connect(("127.0.0.1", port)).expect("connects");
    page.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")
        .expect("asks");
    let metrics = io::read_to_string(page).expect("an answer");
    let failures = "kafka_server_socket_server_metrics_failed_authentication_total\
                    {listener=\"CONTROLLER\",networkProcessor=\"0\"} 1\n";
    assert!(metrics.contains(failures), "{metrics}");
}

#[test]
fn a_token_waits_for_the_first_keys_and_for_a_new_one() {
    let (web, old, new) = (Web::start(), signer("old"), signer("new"));
    let url = format!("https://localhost:{}/keys", web.port);
    // The quorum elects a leader while the provider is silent.
    let controllers = start(&url, "", &trust_option());
    wait_until("the first controller", || {
        controllers.answers(&controllers.connector(0))
    });
    thread::scope(|scope| {
        let client = scope.spawn(|| accepts(&controllers, &old));
        thread::sleep(Duration::from_millis(300));
        web.publish(&old);
        assert!(client.join().expect("an answer"));
    });
    web.publish(&new);
    assert!(accepts(&controllers, &new));
    assert!(!accepts(&controllers, &old));
}

#[test]
fn keys_come_through_a_proxy() {
    let (web, key) = (Web::start(), signer("one"));
    web.publish(&key);
    // Nothing listens on this port, so only the proxy has the keys.
    let [closed] = free_ports();
    let truststore = repository("tests/certificates/trust.jks");
    let module = format!(
        "listener.name.controller.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.\
         OAuthBearerLoginModule required ssl.truststore.location=\"{}\";",
        truststore.display()
    );
    for (scheme, request) in [
        ("http", "GET http://localhost"),
        ("https", "CONNECT localhost"),
    ] {
        let url = format!("{scheme}://localhost:{closed}/keys");
        let options = format!(
            "-D{scheme}.proxyHost=127.0.0.1 -D{scheme}.proxyPort={} -Dhttp.nonProxyHosts=",
            web.port
        );
        let controllers = start(&url, &module, &options);
        wait_until("the first controller", || {
            controllers.answers(&controllers.connector(0))
        });
        assert!(accepts(&controllers, &key), "{scheme}");
        assert!(web.has_got(request), "{request}");
    }
}

#[test]
fn keys_do_not_come_from_an_unprotected_or_unknown_server() {
    let (web, plain) = (Web::start(), Web::start());
    plain.publish(&signer("one"));
    web.respond(&format!(
        "302 Found\r\nLocation: http://localhost:{}/keys\r\n\r\n",
        plain.port
    ));
    let url = format!("https://localhost:{}/keys?password=open-sesame", web.port);
    let folder = Issuer::with_authority();
    let secrets = folder.write("secrets.properties", &format!("url={url}"));
    let lines = format!(
        "config.providers=file\nconfig.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider\n\
         sasl.oauthbearer.jwks.endpoint.url=${{file:{}:url}}\n",
        secrets.display()
    );
    let controllers = start(&url, &lines, &trust_option());
    controllers
        .wait_for_log("refresh of [hidden] encountered an error: it redirects from https to http");
    assert!(!plain.has_got("GET") && !controllers.log().contains("open-sesame"));

    let controllers = start(&url, "", "");
    controllers
        .wait_for_log("encountered an error: the peer's certificate is not signed by an authority");
}

#[test]
fn no_token_is_accepted_until_the_file_names_an_issuer() {
    let (folder, key) = (Issuer::with_authority(), signer("one"));
    let url = format!(
        "file:{}",
        folder.write("keys.json", &key_set(&key)).display()
    );
    let controllers = start(&url, "sasl.oauthbearer.expected.issuer=\n", "");
    assert!(!accepts(&controllers, &key));
    controllers.wait_for_log(
        "(no token is accepted, because sasl.oauthbearer.expected.issuer has no value",
    );
}
