//! Quorums whose controllers and clients use TLS, in real processes. `tests/certificates` has the certificates.

use std::{
    fs::{self, File},
    io::Write,
    net::TcpStream,
    path::PathBuf,
    time::Duration,
};

use kraftd::{
    client::connection::Connector,
    config::{Config, Voter},
    metadata::configs::ResourceType,
    protocol::{
        api::{ApiKey, Request, Response},
        messages::incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
        },
    },
};
use testing::issuer::{CA, Issuer, NODE, by};
use testing::monitors::scrape;

use super::{controllers::Controllers, sasl::PLAIN};
use crate::cli::home::{free_ports, text, wait_until};

fn certificate(name: &str) -> PathBuf {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/certificates");
    folder.join(name)
}

fn pem(name: &str) -> String {
    let text = fs::read_to_string(certificate(name)).expect("a certificate");
    text.replace('\n', " ")
}

fn stores(store_type: &str, keystore: &str, truststore: &str) -> String {
    let (keystore, truststore) = (certificate(keystore), certificate(truststore));
    format!(
        "ssl.keystore.type={store_type}\nssl.keystore.location={}\nssl.keystore.password=secret\n\
         ssl.truststore.type={store_type}\nssl.truststore.location={}\nssl.truststore.password=secret\n",
        keystore.display(),
        truststore.display()
    )
}

/// One controller has its certificates as JKS, one as PKCS12, and one as PEM in its file. Only nodes may do everything.
fn settings(at: usize) -> String {
    let stores = match at {
        0 => stores("JKS", "node.jks", "trust.jks"),
        1 => stores("PKCS12", "node.keytool.p12", "trust.p12"),
        _ => {
            let node = pem("node.pem");
            let (key, chain) = node.split_once("-----BEGIN CERTIFICATE").expect("a chain");
            format!(
                "ssl.keystore.type=PEM\nssl.keystore.key={key}\n\
                 ssl.keystore.certificate.chain=-----BEGIN CERTIFICATE{chain}\n\
                 ssl.truststore.type=PEM\nssl.truststore.certificates={}\n",
                pem("authority.pem")
            )
        }
    };
    format!(
        "listener.security.protocol.map=CONTROLLER:SSL\nlistener.name.controller.ssl.client.auth=required\n\
         ssl.principal.mapping.rules=RULE:^CN=(.*?),.*$/$1/L,DEFAULT\nsuper.users=User:node\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n{stores}"
    )
}

/// Returns a connector that uses another keystore than the controllers.
fn connector_with(controllers: &Controllers, keystore: &str) -> Connector {
    let location = match keystore {
        "" => String::new(),
        keystore => certificate(keystore).display().to_string(),
    };
    let identity = controllers.identity(
        0,
        &[
            "ssl.keystore.type=PEM".to_owned(),
            "ssl.keystore.password=".to_owned(),
            format!("ssl.keystore.location={location}"),
        ],
    );
    Connector::of(&identity, Duration::from_secs(2))
}

#[test]
fn controllers_and_tools_use_certificates() {
    let controllers = Controllers::start(settings, &[], "");
    let said = controllers.status();
    assert_eq!(said.status.code(), Some(0), "{}", text(&said.stdout));

    for (keystore, client, server) in [
        (
            "foreign.pem",
            "the peer does not trust the issuer of this node's certificate",
            "the peer's certificate is not signed by an authority in the truststore of this node",
        ),
        (
            "",
            "the peer requires a certificate, but this node has none",
            "the peer sent no certificate, but ssl.client.auth is set to required",
        ),
    ] {
        let refusal = controllers.refusal(&connector_with(&controllers, keystore));
        assert_eq!(refusal, client);
        controllers.wait_for_log(server);
    }
    // The certificate is accepted, but its owner has no rights.
    let refusal = controllers.refusal(&connector_with(&controllers, "admin.pem"));
    assert!(
        refusal.contains("CLUSTER_AUTHORIZATION_FAILED"),
        "{refusal}"
    );

    let port = controllers.identity(0, &[]).voters[0].port;
    let mut client = TcpStream::connect(("localhost", port)).expect("connects");
    let describe_cluster = [0, 0, 0, 14, 0, 60, 0, 1, 0, 0, 0, 1, 0xff, 0xff, 0, 0, 2, 0];
    client.write_all(&describe_cluster).expect("sends");
    controllers.wait_for_log("the peer does not use TLS");
    assert!(!controllers.log().contains("secret"));
}

/// Clients that log in need a certificate only if the key of the listener itself demands it, as on all but the first of
/// these controllers. The rules for the names in certificates do not matter, because clients have the name of their
/// log-in.
#[test]
fn controllers_log_in_over_tls() {
    let settings = |at| {
        let stores = stores("JKS", "node.jks", "trust.jks");
        let key = match at {
            0 => "ssl.client.auth",
            _ => "listener.name.controller.ssl.client.auth",
        };
        format!(
            "listener.security.protocol.map=CONTROLLER:SASL_SSL\n{key}=required\n\
             ssl.principal.mapping.rules=RULE:^CN=broker.*$/broker/\n{stores}{PLAIN}"
        )
    };
    let controllers = Controllers::start(settings, &[], "");
    assert!(controllers.answers(&connector_with(&controllers, "")));
}

#[test]
fn a_replaced_keystore_is_reloaded() {
    let dir = tempfile::tempdir().expect("a folder");
    let keystore = dir.path().join("node.pem");
    // A replacement is a file of its own, so that no half of it is ever seen.
    let replace = |name: &str| {
        let new = dir.path().join("new");
        fs::copy(certificate(name), &new).expect("copies");
        fs::rename(new, &keystore).expect("replaces");
    };
    replace("node.pem");
    let settings = |at| {
        let location = match at {
            0 => keystore.clone(),
            _ => certificate("node.pem"),
        };
        format!(
            "listener.security.protocol.map=CONTROLLER:SSL\nssl.keystore.type=PEM\nssl.keystore.location={}\n\
             ssl.truststore.type=PEM\nssl.truststore.location={}\n",
            location.display(),
            certificate("authority.pem").display()
        )
    };
    let controllers = Controllers::start(settings, &[], "");
    for (name, reason) in [
        ("make.sh", "it has 0 private keys instead of one"),
        (
            "elsewhere.pem",
            "the new certificate does not have the name DNS:localhost",
        ),
    ] {
        replace(name);
        controllers.wait_for_log(reason);
    }
    let client = connector_with(&controllers, "admin.pem");
    let refusal = || controllers.refusal(&client);
    // If only the owner or the permissions are corrected, the time of the last write stays the same. Root can read
    // every file, so this test corrects the content instead.
    let foreign = fs::read(certificate("foreign.pem")).expect("a keystore");
    let written = fs::metadata(&keystore).and_then(|file| file.modified());
    fs::write(&keystore, foreign).expect("writes");
    let file = File::options().write(true).open(&keystore);
    let kept = file.and_then(|file| file.set_modified(written?));
    kept.expect("the same time");
    wait_until("the new certificate", || {
        !controllers.answers(&client)
            && refusal().contains("the peer's certificate is not signed by an authority")
    });
    replace("renewed.pem");
    wait_until("the next certificate", || controllers.answers(&client));
}

#[test]
fn stores_that_are_set_with_kafka_configs_take_effect() {
    let issuer = Issuer::with_authority();
    issuer.issue("old", by("", CA));
    issuer.issue("client", by("old", NODE));
    let stores = issuer.stores("node", &["ca", "old"]);
    let settings = |_| {
        format!("listener.security.protocol.map=CONTROLLER:SSL\nssl.client.auth=required\n{stores}")
    };
    let mut controllers = Controllers::start(settings, &[], "");
    let keystore = format!(
        "ssl.keystore.location={}",
        issuer.path("client.pem").display()
    );
    let client = Connector::of(
        &controllers.identity(0, &[keystore]),
        Duration::from_secs(2),
    );
    assert!(controllers.answers(&client));

    let set = |key: &str, value: &str| {
        set_for_first(
            &controllers,
            &format!("listener.name.controller.{key}"),
            value,
        )
    };
    set("ssl.truststore.location", "/missing.pem");
    controllers
        .wait_for_log("so the old ones stay in use: Failed to load SSL keystore /missing.pem");
    assert!(controllers.answers(&client));
    // The files in use are still watched.
    issuer.stores("node", &["ca", "old"]);
    controllers.wait_for_log("reloaded the TLS keystore and truststore");
    set(
        "ssl.truststore.location",
        &issuer.path("ca.crt").to_string_lossy(),
    );
    wait_until("the end of the old authority", || {
        !controllers.answers(&client)
    });
    assert!(controllers.answers(&controllers.connector(0)));
    set("ssl.client.auth", "none");
    controllers.wait_for_log(
        "listener.name.controller.ssl.client.auth was set with kafka-configs.sh, and has no effect",
    );

    controllers.stop();
    controllers.run();
    wait_until("the same after a restart", || {
        controllers.answers(&controllers.connector(0)) && !controllers.answers(&client)
    });
}

/// After a renewal, the store that the node has started with may be gone.
#[test]
fn the_verdict_of_a_node_does_not_need_its_first_keystore() {
    let (issuer, ports) = (Issuer::with_authority(), free_ports::<3>());
    let stores = issuer.stores("node", &["ca"]);
    let _running = Controllers::start(
        |at| {
            format!(
                "listener.security.protocol.map=CONTROLLER:SSL\nssl.client.auth=required\n\
                 kraftd.http.listener=127.0.0.1:{}\n{stores}",
                ports[at]
            )
        },
        &[],
        "",
    );
    fs::remove_file(issuer.path("node.pem")).expect("removes");
    wait_until("the warning of a cluster that only lacks brokers", || {
        scrape(ports[0]).contains("kraftd_verdict{code=\"\",level=\"warning\"}")
    });
}

#[test]
fn a_store_from_a_config_provider_follows_its_file() {
    let issuer = Issuer::with_authority();
    issuer.issue("new", by("", CA));
    issuer.issue("client", by("new", NODE));
    let folder = issuer.write("trusted", &issuer.read("ca.crt"));
    let folder = folder.parent().expect("a folder").display();
    let settings = |_| {
        format!(
            "listener.security.protocol.map=CONTROLLER:SSL\nssl.client.auth=required\nconfig.providers=dir\n\
             config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider\n\
             ssl.keystore.type=PEM\nssl.keystore.location={folder}/node.pem\n\
             ssl.truststore.type=PEM\nssl.truststore.certificates=${{dir:{folder}:trusted}}\n"
        )
    };
    let controllers = Controllers::start(settings, &[], "");
    let keystore = format!("ssl.keystore.location={folder}/client.pem");
    let client = Connector::of(
        &controllers.identity(0, &[keystore]),
        Duration::from_secs(2),
    );
    assert!(!controllers.answers(&client));

    issuer.write(
        "trusted",
        &(issuer.read("ca.crt") + &issuer.read("new.crt")),
    );
    wait_until("the new authority", || controllers.answers(&client));
    fs::remove_file(issuer.path("trusted")).expect("removes");
    controllers.wait_for_log("so the old ones stay in use");
    assert!(controllers.answers(&client));
    issuer.write("trusted", &issuer.read("ca.crt"));
    wait_until("the end of the new authority", || {
        !controllers.answers(&client)
    });
}

/// Sets a key of the first controller, as `kafka-configs.sh --entity-type brokers` does.
fn set_for_first(controllers: &Controllers, key: &str, value: &str) {
    let identity = controllers.identity(0, &[]);
    let config = AlterableConfig {
        name: key.to_owned(),
        value: Some(value.to_owned()),
        ..Default::default()
    };
    let resource = AlterConfigsResource {
        resource_type: ResourceType::BROKER.0,
        resource_name: identity.node_id.to_string(),
        configs: vec![config],
        ..Default::default()
    };
    let request = Request::from(IncrementalAlterConfigsRequest {
        resources: vec![resource],
        ..Default::default()
    });
    let accepts = |voter: &Voter| {
        let mut connection = controllers
            .connector(0)
            .connect((&voter.host, voter.port))
            .expect("connects");
        connection.send(&request, 1).expect("sends");
        match connection.receive(ApiKey::INCREMENTAL_ALTER_CONFIGS, 1) {
            Ok(Response::IncrementalAlterConfigs(response)) => {
                response.responses[0].error_code.is_ok()
            }
            other => panic!("{other:?}"),
        }
    };
    wait_until("the active controller", || {
        identity.voters.iter().any(accepts)
    });
}

#[test]
fn invalid_tls_settings_are_reported() {
    let refused = |lines: &str| {
        let dir = tempfile::tempdir().expect("a folder");
        let file = dir.path().join("server.properties");
        let properties = format!(
            "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@localhost:9093\n\
             controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://localhost:9093\n\
             listener.security.protocol.map=CONTROLLER:SSL\nlog.dirs=/data\n{lines}"
        );
        fs::write(&file, properties).expect("writes");
        let error = Config::load(&file, &[]).expect_err("a problem");
        error.to_string()
    };
    let stores = stores("JKS", "node.jks", "trust.jks");
    for (lines, expected) in [
        (
            "ssl.truststore.location=\nssl.truststore.password=",
            "ssl.truststore.location or ssl.truststore.certificates is empty.",
        ),
        (
            "ssl.truststore.password=secret",
            "SSL trust store is not specified, but trust store password is specified.",
        ),
        (
            "ssl.keystore.location=/node.p12",
            "SSL key store is specified, but key store password is not specified.",
        ),
        (
            "ssl.keystore.type=PEM",
            "SSL key store password cannot be specified with PEM format, only key password may be specified.",
        ),
        (
            "listener.name.controller.ssl.keystore.type=BCFKS",
            "Invalid value BCFKS for configuration ssl.keystore.type\nhint: kraftd supports JKS, PKCS12 and PEM",
        ),
        (
            "ssl.enabled.protocols=TLSv1.1",
            "Invalid value TLSv1.1 for configuration ssl.enabled.protocols\nhint: kraftd supports TLSv1.2 and TLSv1.3",
        ),
        (
            "ssl.cipher.suites=TLS_RSA_WITH_AES_128_CBC_SHA",
            "hint: kraftd supports TLS_AES_256_GCM_SHA384, ",
        ),
        (
            "ssl.provider=BCFIPS",
            "ssl.provider=BCFIPS selects a Java component, which kraftd cannot run",
        ),
        (
            "ssl.principal.mapping.rules=RULE:a",
            "Invalid rule: `RULE:a`, unmatched substring: `RULE:a`",
        ),
    ] {
        let lines = match lines {
            "ssl.keystore.location=/node.p12" | "ssl.truststore.password=secret" => {
                lines.to_owned()
            }
            _ => format!("{stores}{lines}\n"),
        };
        let error = refused(&lines);
        assert!(error.contains(expected), "{lines}: {error}");
    }
}
