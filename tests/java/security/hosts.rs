//! Certificates of servers, and the names under which a client reaches them.

use testing::issuer::{Order, by};

use super::{
    Table,
    Verdict::{self, Accepted, AcceptedByJava17, Refused},
};

const OTHER_HOST: Verdict = Refused("is not valid for");

pub fn add(table: &mut Table) {
    for (host, subject, names, verdict) in [
        (
            "a.example.com",
            "/CN=x",
            "DNS:b.example.com,DNS:A.Example.com",
            Accepted,
        ),
        ("a.example.com.", "/CN=x", "DNS:a.example.com", Accepted),
        ("a.example.com", "/CN=x", "DNS:a.example.com.", OTHER_HOST),
        ("a.example.com", "/CN=x", "DNS:example.com", OTHER_HOST),
        ("a.example.com", "/CN=x", "DNS:*.example.com", Accepted),
        ("a.b.example.com", "/CN=x", "DNS:*.example.com", OTHER_HOST),
        ("example.com", "/CN=x", "DNS:*.example.com", OTHER_HOST),
        ("kafka-0.kafka", "/CN=x", "DNS:*.kafka", Accepted),
        ("kafka", "/CN=x", "DNS:*", OTHER_HOST),
        ("kafka-0", "/CN=x", "DNS:kafka-*", OTHER_HOST),
        (
            "kafka-0.example.com",
            "/CN=x",
            "DNS:kafka-*.example.com",
            Accepted,
        ),
        (
            "other-0.example.com",
            "/CN=x",
            "DNS:kafka-*.example.com",
            OTHER_HOST,
        ),
        (
            "a-ctl-1.example.com",
            "/CN=x",
            "DNS:*-ctl-*.example.com",
            Accepted,
        ),
        (
            "aba.example.com",
            "/CN=x",
            "DNS:ab*ba.example.com",
            OTHER_HOST,
        ),
        (
            "a.b.example.com",
            "/CN=x",
            "DNS:*.*.example.com",
            AcceptedByJava17,
        ),
        (
            "a.b.example.com",
            "/CN=x",
            "DNS:a.*.example.com",
            AcceptedByJava17,
        ),
        ("a.example.com", "/CN=x", "DNS:a.example.*", OTHER_HOST),
        (
            "a.example.com",
            "/CN=x",
            "DNS:bad_name,DNS:a.example.com",
            Accepted,
        ),
        (
            "kafka_1",
            "/CN=x",
            "DNS:kafka_1",
            Refused("Java accepts only letters"),
        ),
        (
            "xn--mller-kva.example",
            "/CN=x",
            "DNS:xn--mller-kva.example",
            Accepted,
        ),
        ("a.example.com", "/CN=a.example.com", "", Accepted),
        ("a.example.com", "/CN=*.example.com", "", Accepted),
        (
            "a.example.com",
            "/CN=a.example.com",
            "IP:10.0.0.1",
            Accepted,
        ),
        (
            "a.example.com",
            "/CN=a.example.com",
            "DNS:b.example.com",
            OTHER_HOST,
        ),
        (
            "a.example.com",
            "/CN=b.example.com/CN=a.example.com",
            "",
            Accepted,
        ),
        (
            "a.example.com",
            "/CN=a.example.com/CN=b.example.com",
            "",
            OTHER_HOST,
        ),
        ("10.0.0.1", "/CN=x", "IP:10.0.0.1", Accepted),
        ("10.0.0.1", "/CN=x", "IP:10.0.0.2", OTHER_HOST),
        ("10.0.0.1", "/CN=10.0.0.1", "", OTHER_HOST),
        ("10.0.0.1", "/CN=x", "DNS:10.0.0.1", OTHER_HOST),
        ("fd00::1", "/CN=x", "IP:fd00:0:0:0:0:0:0:1", Accepted),
    ] {
        let extensions = match names {
            "" => String::new(),
            names => format!("subjectAltName={names}"),
        };
        let order = Order {
            subject,
            ..by("ca", &extensions)
        };
        serve(
            table,
            &format!("{host} for {subject} {names}"),
            verdict,
            order,
            [host, ""],
        );
    }
    let unverified = "ssl.endpoint.identification.algorithm=";
    serve(
        table,
        "any host, if none is verified",
        Accepted,
        by("ca", ""),
        ["a.example.com", unverified],
    );
    for (extensions, verdict) in [
        ("extendedKeyUsage=serverAuth", Accepted),
        ("extendedKeyUsage=clientAuth", Refused("lacks serverAuth")),
        (
            "keyUsage=keyEncipherment",
            Refused("lacks digitalSignature"),
        ),
        ("nsCertType=client", Refused("nsCertType lacks server")),
    ] {
        let name = format!("a server with {extensions}");
        serve(
            table,
            &name,
            verdict,
            by("ca", extensions),
            ["localhost", unverified],
        );
    }
}

/// `more` are settings of the client.
fn serve(table: &mut Table, name: &str, verdict: Verdict, order: Order, [host, more]: [&str; 2]) {
    let file = format!("server{}", table.cases.len());
    table.issuer.issue(&file, order);
    let (client, server) = (
        table.issuer.stores("node", &["ca"]) + more,
        table.issuer.stores(&file, &["ca"]),
    );
    table.connect(name, verdict, [&client, &server, host]);
}
