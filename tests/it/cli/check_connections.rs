//! `kraftd check` tries the handshakes and the authentications of the nodes.

use testing::{
    issuer::{CA, Issuer, NODE, Order, by},
    limit::RunInTime,
};

use super::home::{free_ports, text};
use crate::{cli::home::kraftd, server::sasl::PLAIN};

const TLS: &str = "listener.security.protocol.map=CONTROLLER:SSL\nssl.client.auth=required\n";
const SASL: &str = "listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT\n";

/// Checks the files of the first voters of a quorum of two. Returns whether they pass, and what is said.
fn check(issuer: &Issuer, settings: &[String]) -> (bool, String) {
    let ports: [u16; 2] = free_ports();
    let mut command = kraftd(&["check"]);
    for (at, settings) in settings.iter().enumerate() {
        let file = format!(
            "process.roles=controller\nnode.id={at}\ncontroller.quorum.voters=0@localhost:{},1@localhost:{}\n\
             controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://localhost:{}\nlog.dirs={}\n{settings}",
            ports[0],
            ports[1],
            ports[at],
            issuer.path(&format!("data {at}")).display()
        );
        command.arg(issuer.write(&format!("node {at}.properties"), &file));
    }
    let said = command.output_in_time().expect("runs");
    (said.status.success(), text(&said.stdout))
}

#[track_caller]
fn assert_said(found: (bool, String), passes: bool, expected: &str) {
    assert!(
        found.0 == passes && found.1.contains(expected),
        "{expected}: {found:?}"
    );
}

#[test]
fn a_node_must_accept_its_own_certificate() {
    let issuer = Issuer::with_authority();
    issuer.issue("other", by("", CA));
    let servers_only = format!("{NODE}\nextendedKeyUsage=serverAuth");
    let with_key = |key| Order {
        key,
        ..by("ca", NODE)
    };
    for (order, more, expected) in [
        (
            by("other", NODE),
            "",
            "is not signed by an authority in the truststore",
        ),
        (
            by("ca", "subjectAltName=DNS:elsewhere"),
            "",
            "is not valid for localhost, only for DNS:elsewhere",
        ),
        (
            by("ca", &servers_only),
            "",
            "its extended key usage lacks clientAuth",
        ),
        (
            Order {
                sign: "-days -1",
                ..by("ca", NODE)
            },
            "",
            "has expired",
        ),
        (
            with_key("rsa:1024"),
            "",
            "has an RSA key of 1024 bits, which kraftd does not support",
        ),
        (
            with_key("rsa-pss"),
            "",
            "has an RSASSA-PSS key of 2048 bits, which kraftd does not support",
        ),
        (
            with_key("ed448"),
            "",
            "has a key of the type ed448, which kraftd does not support",
        ),
        (
            by("ca", NODE),
            "ssl.principal.mapping.rules=RULE:x/y/",
            "matches the certificate name CN=own",
        ),
        (
            by("ca", NODE),
            "ssl.cipher.suites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384",
            "cipher suite in common",
        ),
    ] {
        issuer.issue("own", order);
        let settings = format!("{TLS}{}{more}", issuer.stores("own", &["ca"]));
        assert_said(check(&issuer, &[settings]), false, expected);
    }
    // The command in the warning about the unformatted directory has a path with a blank.
    let settings = format!("{TLS}{}", issuer.stores("node", &["ca"]));
    let command = format!("-c '{}'", issuer.path("node 0.properties").display());
    assert_said(check(&issuer, &[settings]), true, &command);
}

#[test]
fn the_nodes_must_accept_each_other() {
    let issuer = Issuer::with_authority();
    issuer.issue("other", by("", CA));
    issuer.issue("second", by("other", NODE));
    let both = |first: &[&str], second: &[&str]| {
        [
            issuer.stores("node", first),
            issuer.stores("second", second),
        ]
        .map(|stores| format!("{TLS}{stores}"))
    };
    let apart = check(&issuer, &both(&["ca"], &["other"]));
    assert_said(
        apart,
        false,
        "error: This node cannot connect to the controller of",
    );
    let crosswise = check(&issuer, &both(&["other"], &["ca"]));
    assert_said(
        crosswise,
        true,
        "warning: Commands such as kraftd status cannot connect",
    );
    let rights = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:CN=node";
    let [first, second] = both(&["ca", "other"], &["ca", "other"]);
    let found = check(&issuer, &[first + rights, second]);
    assert_said(found, true, "super.users does not include User:CN=second");
}

#[test]
fn stores_and_names_that_may_differ_elsewhere_hide_no_error_and_cause_none() {
    let issuer = Issuer::with_authority();
    issuer.issue(
        "old",
        Order {
            sign: "-days -1",
            ..by("ca", NODE)
        },
    );
    let [port] = free_ports();
    let apart = format!(
        "{TLS}{}controller.quorum.voters=0@localhost:{port},1@192.0.2.1:9093\n",
        issuer.stores("old", &["ca"])
    );
    let files = [
        format!("{apart}listeners=CONTROLLER://:{port}"),
        format!("{apart}listeners=CONTROLLER://:9093"),
    ];
    assert_said(
        check(&issuer, &files),
        false,
        "error: Nodes with these settings cannot connect",
    );

    issuer.issue("pinned", by("", NODE));
    let pinned = format!("{TLS}{}", issuer.stores("pinned", &["node"]));
    assert_said(
        check(&issuer, &[pinned]),
        true,
        "warning: Commands such as kraftd status",
    );

    issuer.issue("named", by("ca", "subjectAltName=DNS:localhost"));
    let dynamic = |host: &str| {
        let stores = issuer.stores("named", &["ca"]);
        format!(
            "{TLS}{stores}controller.quorum.voters=\ncontroller.quorum.bootstrap.servers={host}:{port}\nlisteners=CONTROLLER://localhost:{port}\n"
        )
    };
    assert_said(
        check(&issuer, &[dynamic("127.0.0.1")]),
        false,
        "has 127.0.0.1, but the certificate",
    );
    let guessed = format!("{}listeners=CONTROLLER://:{port}", dynamic("localhost"));
    assert_said(
        check(&issuer, &[guessed]),
        true,
        "if it runs on this machine",
    );
    let expired = format!(
        "{}{}listeners=CONTROLLER://:{port}",
        dynamic("localhost"),
        issuer.stores("old", &["ca"])
    );
    assert_said(check(&issuer, &[expired]), false, "has expired");
}

#[test]
fn the_nodes_must_know_each_others_passwords() {
    let issuer = Issuer::with_authority();
    let plain = format!("{SASL}{PLAIN}");
    assert_said(
        check(&issuer, &[plain.clone(), plain.clone()]),
        true,
        "Found 0 errors",
    );
    let other = plain.replace("admin-secret", "other");
    assert_said(
        check(&issuer, &[plain.clone(), other]),
        false,
        "Invalid username or password",
    );
    let scram = |user: &str| {
        format!(
            "{SASL}sasl.enabled.mechanisms=SCRAM-SHA-256\nsasl.mechanism.controller.protocol=SCRAM-SHA-256\n\
             listener.name.controller.scram-sha-256.sasl.jaas.config=\
             org.apache.kafka.common.security.scram.ScramLoginModule required username={user} password=secret;"
        )
    };
    assert_said(
        check(&issuer, &[plain, scram("a")]),
        false,
        "not enabled in the server",
    );
    // A user that is only in the files does not count, even if all have the same.
    for other in ["a", "b"] {
        assert_said(
            check(&issuer, &[scram("a"), scram(other)]),
            true,
            "format every controller with --add-scram",
        );
    }
}

/// Returns what `check` says about the files of brokers, whose controllers are on other machines.
fn check_brokers(issuer: &Issuer, settings: &[&str]) -> String {
    let mut command = kraftd(&["check"]);
    for (id, settings) in (101..).zip(settings) {
        let file = format!(
            "process.roles=broker\nnode.id={id}\ncontroller.listener.names=CONTROLLER\n\
             controller.quorum.bootstrap.servers=192.0.2.1:9093,192.0.2.2:9093\n\
             listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CLIENT:SSL\n\
             log.dirs={}\n{}{}",
            issuer.path(&format!("data {id}")).display(),
            issuer.stores("node", &["ca"]),
            settings.replace("HOST", &format!("192.0.2.{id}"))
        );
        command.arg(issuer.write(&format!("{id}.properties"), &file));
    }
    text(&command.output_in_time().expect("runs").stdout)
}

#[test]
fn only_a_listener_for_local_tools_may_advertise_localhost() {
    let issuer = Issuer::with_authority();
    let for_tools = "listeners=CLIENT://localhost:9094,PLAINTEXT://HOST:9092";
    let for_all = "listeners=PLAINTEXT://HOST:9092,CLIENT://:9094\n\
                   advertised.listeners=PLAINTEXT://HOST:9092,CLIENT://localhost:9094";
    for (lines, expected) in [
        (for_tools, "No problems"),
        (for_all, "has the same address"),
        (
            "listeners=PLAINTEXT://localhost:0",
            "runs on several machines",
        ),
    ] {
        let said = check_brokers(&issuer, &[lines; 2]);
        assert!(said.contains(expected), "{said}");
    }
}

#[test]
fn the_certificate_of_a_broker_is_checked_where_its_directory_is() {
    let issuer = Issuer::with_authority();
    let assert_says = |expected| {
        let said = check_brokers(
            &issuer,
            &["listeners=PLAINTEXT://HOST:9092,CLIENT://HOST:9094"],
        );
        assert!(said.contains(expected), "{said}");
    };
    assert_says("The certificates of other hosts were not checked");
    issuer.shell("mkdir 'data 101'");
    issuer.write(
        "data 101/meta.properties",
        "version=1\nnode.id=101\ncluster.id=a",
    );
    assert_says("is not valid for 192.0.2.101");
    let order = by("ca", "subjectAltName=IP:192.0.2.101");
    issuer.issue("node", order);
    assert_says("No problems");
    issuer.issue(
        "node",
        Order {
            sign: "-days -1",
            ..order
        },
    );
    assert_says("Renew it");
}
