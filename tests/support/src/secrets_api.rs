//! A mock of the Kubernetes API on loopback. It serves the Secrets of the namespace `kafka` to one token.

use std::{
    collections::{BTreeMap, VecDeque},
    io::{self, BufRead, BufReader, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex, MutexGuard},
    thread,
};

use base64::{Engine, prelude::BASE64_STANDARD};
use kraftd::security::keystore::{StoreType, key_entry};
use rustls::{ServerConfig, ServerConnection, StreamOwned, crypto::aws_lc_rs};
use serde_json::{Value, json};

use crate::issuer::{Issuer, by};

pub const TOKEN: &str = "token-of-the-pod";

/// The lines that make Secrets available as `${secrets:...}`.
pub const PROVIDER: &str = "config.providers=secrets\nconfig.providers.secrets.class=io.strimzi.kafka.KubernetesSecretConfigProvider\n";

pub struct SecretsApi {
    /// The environment of a pod.
    pub variables: BTreeMap<String, String>,
    state: Arc<Mutex<State>>,
    _files: Issuer,
}

#[derive(Default)]
pub struct State {
    secrets: BTreeMap<String, Value>,
    /// The status of the next responses, with any headers.
    pub failures: VecDeque<&'static str>,
    pub requests: usize,
}

impl SecretsApi {
    /// The certificate of the server names only this address.
    pub fn start(address: &str) -> SecretsApi {
        let files = Issuer::with_authority();
        files.issue("api", by("ca", &format!("subjectAltName=IP:{address}")));
        let listener = TcpListener::bind((address, 0)).expect("a port");
        let variables = [
            ("KUBERNETES_SERVICE_HOST", address.to_owned()),
            (
                "KUBERNETES_SERVICE_PORT",
                listener
                    .local_addr()
                    .expect("an address")
                    .port()
                    .to_string(),
            ),
            (
                "KUBERNETES_CERTS_CA_FILE",
                files.path("ca.crt").display().to_string(),
            ),
            (
                "KUBERNETES_AUTH_SERVICEACCOUNT_TOKEN",
                files.write("token", TOKEN).display().to_string(),
            ),
            (
                "KUBENAMESPACE",
                files.write("namespace", "kafka").display().to_string(),
            ),
            // Java's client would prefer the cluster of the user who runs the tests.
            ("KUBERNETES_AUTH_TRYKUBECONFIG", "false".to_owned()),
        ];
        let (config, state) = (
            server_config(files.read("api.pem").as_bytes()),
            Arc::default(),
        );
        let shared = Arc::clone(&state);
        thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                let (config, state) = (config.clone(), Arc::clone(&shared));
                thread::spawn(move || serve(socket, config, &state));
            }
        });
        SecretsApi {
            variables: variables
                .map(|(name, value)| (name.to_owned(), value))
                .into(),
            state,
            _files: files,
        }
    }

    pub fn put(&self, name: &str, data: &[(&str, &str)]) {
        let data = Value::from_iter(
            data.iter()
                .map(|(key, value)| (*key, BASE64_STANDARD.encode(value))),
        );
        let secret =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "data": data});
        self.state().secrets.insert(
            format!("GET /api/v1/namespaces/kafka/secrets/{name} HTTP/1.1"),
            secret,
        );
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("a lock")
    }
}

/// Returns the settings of a web server with the key and the certificates in this PEM text.
pub fn server_config(pem: &[u8]) -> Arc<ServerConfig> {
    let own = key_entry(pem, StoreType::Pem, "", None).expect("a key");
    let builder = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let builder = builder
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_no_client_auth();
    Arc::new(
        builder
            .with_single_cert(own.chain, own.key)
            .expect("a certificate"),
    )
}

fn serve(socket: TcpStream, config: Arc<ServerConfig>, state: &Mutex<State>) -> io::Result<()> {
    let mut stream = StreamOwned::new(ServerConnection::new(config).expect("a session"), socket);
    let lines = BufReader::new(&mut stream)
        .lines()
        .take_while(|it| !it.as_ref().is_ok_and(String::is_empty));
    let lines = lines.collect::<io::Result<Vec<String>>>()?;
    let has_token = lines
        .iter()
        .any(|it| it.eq_ignore_ascii_case(&format!("authorization: Bearer {TOKEN}")));
    let mut state = state.lock().expect("a lock");
    state.requests += 1;
    let (status, body) = match (
        state.failures.pop_front(),
        lines.first().and_then(|it| state.secrets.get(it)),
    ) {
        (Some(status), _) => (status, String::new()),
        _ if !has_token => ("401 Unauthorized", String::new()),
        (None, None) => ("404 Not Found", String::new()),
        (None, Some(secret)) => ("200 OK", secret.to_string()),
    };
    let length = body.len();
    write!(
        stream,
        "HTTP/1.1 {status}\r\nContent-Type: application/json\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
    )?;
    stream.conn.send_close_notify();
    stream.flush()
}
