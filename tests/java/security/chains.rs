//! Certificates of clients, with the authorities above them.

use testing::issuer::{CA, NODE, Order, by};

use super::{
    Table,
    Verdict::{self, Accepted, OnlyJava, Refused},
};

const LEAF: &str = "basicConstraints=CA:FALSE";
const P384: &str = "ec -pkeyopt ec_paramgen_curve:P-384";
const P521: &str = "ec -pkeyopt ec_paramgen_curve:P-521";
const PSS: &str = "-sigopt rsa_padding_mode:pss";

pub fn add(table: &mut Table) {
    algorithms(table);
    extensions(table);
    intermediates(table);
    constraints(table);
    truststores(table);
}

/// Issues a certificate, and shows it to a server that trusts these certificates.
fn show(table: &mut Table, name: &str, verdict: Verdict, order: Order, trusted: &[&str]) {
    let file = format!("client{}", table.cases.len());
    let subject = Some(order.subject)
        .filter(|it| !it.is_empty())
        .unwrap_or("/O=Team/CN=client");
    table.issuer.issue(&file, Order { subject, ..order });
    show_issued(table, name, verdict, &file, trusted);
}

fn show_issued(table: &mut Table, name: &str, verdict: Verdict, file: &str, trusted: &[&str]) {
    let (client, server) = (
        table.issuer.stores(file, &["ca"]),
        table.issuer.stores("node", trusted),
    );
    table.connect(name, verdict, [&client, &server, "localhost"]);
}

fn algorithms(table: &mut Table) {
    for (name, key) in [
        ("p384", P384),
        ("p521", P521),
        ("rsa", "rsa:2048"),
        ("rsa1024", "rsa:1024"),
        ("rsa512", "rsa:512"),
        ("pss", "rsa-pss -pkeyopt rsa_keygen_bits:2048"),
        ("ed25519", "ed25519"),
        ("ed448", "ed448"),
        ("koblitz", "ec -pkeyopt ec_paramgen_curve:secp256k1"),
    ] {
        table.issuer.issue(name, Order { key, ..by("", CA) });
    }
    for (authority, sign, verdict) in [
        ("ca", "-sha512", Accepted),
        ("ca", "-sha1", Accepted),
        ("p384", "-sha512", Accepted),
        ("p521", "-sha512", Accepted),
        ("rsa", "-sha384", Accepted),
        ("rsa", "-sha1", Accepted),
        ("rsa", "-md5", Refused("is signed with md5")),
        ("rsa", PSS, Accepted),
        (
            "rsa",
            &format!("{PSS} -sigopt rsa_pss_saltlen:digest -sha512"),
            Accepted,
        ),
        ("rsa1024", "", Accepted),
        ("rsa512", "", Refused("an RSA key of 512 bits")),
        ("pss", "", Accepted),
        ("ed25519", "", Accepted),
        ("ed448", "", OnlyJava("is signed with ed448")),
        ("koblitz", "", Refused("a key on the curve")),
    ] {
        let order = Order {
            sign,
            ..by(authority, LEAF)
        };
        show(
            table,
            &format!("signed by {authority} {sign}"),
            verdict,
            order,
            &[authority],
        );
    }
    for (key, verdict) in [
        (P384, Accepted),
        (P521, Accepted),
        ("rsa:2048", Accepted),
        ("rsa:1024", OnlyJava("an RSA key of 1024 bits")),
    ] {
        show(
            table,
            &format!("a key {key}"),
            verdict,
            Order {
                key,
                ..by("ca", LEAF)
            },
            &["ca"],
        );
    }
}

fn extensions(table: &mut Table) {
    for (extensions, verdict) in [
        ("", Accepted),
        ("basicConstraints=CA:TRUE", Accepted),
        ("keyUsage=critical,digitalSignature", Accepted),
        (
            "keyUsage=critical,keyEncipherment",
            Refused("lacks digitalSignature"),
        ),
        ("keyUsage=nonRepudiation", Refused("lacks digitalSignature")),
        ("extendedKeyUsage=critical,clientAuth", Accepted),
        ("extendedKeyUsage=anyExtendedKeyUsage", Accepted),
        ("extendedKeyUsage=serverAuth", Refused("lacks clientAuth")),
        ("nsCertType=client", Accepted),
        ("nsCertType=server", Refused("nsCertType lacks client")),
        ("nsCertType=critical,client", Refused("critical extension")),
        ("certificatePolicies=critical,1.2.3.4", Accepted),
        (
            "certificatePolicies=critical,@own\n[own]\npolicyIdentifier=1.2.3.4\nCPS.1=http://example.com/",
            Refused("critical extension"),
        ),
        ("crlDistributionPoints=URI:http://example.com/crl", Accepted),
        (
            "crlDistributionPoints=critical,URI:http://example.com/crl",
            Refused("critical extension"),
        ),
        ("1.2.3.4=ASN1:UTF8String:x", Accepted),
        (
            "1.2.3.4=critical,ASN1:UTF8String:x",
            Refused("critical extension"),
        ),
        (
            "subjectAltName=URI:spiffe://example.com/kafka,otherName:1.3.6.1.4.1.311.20.2.3;UTF8:a@b",
            Accepted,
        ),
    ] {
        show(
            table,
            &format!("with {extensions:?}"),
            verdict,
            by("ca", extensions),
            &["ca"],
        );
    }
    for (subject, extensions, verdict) in [
        ("/", "subjectAltName=critical,DNS:a.example", Accepted),
        (
            "/",
            "subjectAltName=DNS:a.example",
            Refused("has no subject"),
        ),
        (
            "/DC=com/O=Müller, Inc./CN=a+OU=b/emailAddress=a@b.c",
            LEAF,
            Accepted,
        ),
        ("/CN=ca", "", Accepted),
        ("/CN=ca", LEAF, Accepted),
    ] {
        let order = Order {
            subject,
            ..by("ca", extensions)
        };
        show(
            table,
            &format!("{subject} with {extensions:?}"),
            verdict,
            order,
            &["ca"],
        );
    }
    show(
        table,
        "expired",
        Refused("has expired"),
        expired(by("ca", LEAF)),
        &["ca"],
    );
    table.issuer.issue("early", by("ca", LEAF));
    table.issuer.shell(
        "printf '[ca]\\ndefault_ca=own\\n[own]\\ndatabase=index\\nserial=serial\\nnew_certs_dir=.\\npolicy=any\\n[any]\\nCN=supplied\\n' >ca.cnf; : >index
         openssl ca -config ca.cnf -batch -notext -rand_serial -md sha256 -cert ca.crt -keyfile ca.key -in early.csr \
             -startdate 21000101000000Z -enddate 21010101000000Z -out early.crt
         cat early.key early.crt >early.pem",
    );
    show_issued(
        table,
        "not valid yet",
        Refused("is not valid yet"),
        "early",
        &["ca"],
    );
}

fn expired(order: Order) -> Order {
    Order {
        sign: "-days -1",
        ..order
    }
}

fn intermediates(table: &mut Table) {
    let with = |more: &str| format!("{CA}\n{more}");
    for (extensions, verdict) in [
        (CA, Accepted),
        ("basicConstraints=CA:TRUE,pathlen:0", Accepted),
        (&with("extendedKeyUsage=serverAuth"), Accepted),
        (
            &with("certificatePolicies=1.2.3.4\npolicyConstraints=critical,inhibitPolicyMapping:0"),
            Accepted,
        ),
        (
            &with("certificatePolicies=1.2.3.4\ninhibitAnyPolicy=critical,0"),
            Accepted,
        ),
        (
            &with("certificatePolicies=1.2.3.4\npolicyConstraints=requireExplicitPolicy:0"),
            Refused("explicit policy"),
        ),
        (
            &with("1.2.3.4=critical,ASN1:UTF8String:x"),
            Refused("critical extension"),
        ),
        (
            "basicConstraints=CA:TRUE\nkeyUsage=cRLSign",
            Refused("may not sign"),
        ),
        ("keyUsage=keyCertSign", Refused("may not sign")),
        (LEAF, Refused("may not sign")),
        ("", Refused("may not sign")),
    ] {
        table.issuer.issue("middle", by("ca", extensions));
        show(
            table,
            &format!("below {extensions:?}"),
            verdict,
            by("middle", LEAF),
            &["ca"],
        );
    }
    table.issuer.issue("middle", expired(by("ca", CA)));
    show(
        table,
        "below an expired issuer",
        Refused("CN=middle, whose certificate has expired"),
        by("middle", LEAF),
        &["ca"],
    );
    table.issuer.issue(
        "middle",
        Order {
            sign: "-md5",
            ..by("rsa", CA)
        },
    );
    show(
        table,
        "below an issuer with MD5",
        Refused(""),
        by("middle", LEAF),
        &["rsa"],
    );
    for (length, verdict) in [(0, Refused("may not sign")), (1, Accepted)] {
        table.issuer.issue(
            "upper",
            by("ca", &format!("basicConstraints=CA:TRUE,pathlen:{length}")),
        );
        table.issuer.issue("middle", by("upper", CA));
        show(
            table,
            &format!("two levels below pathlen {length}"),
            verdict,
            by("middle", LEAF),
            &["ca"],
        );
    }
    show(
        table,
        "only the issuer is trusted",
        Accepted,
        by("middle", LEAF),
        &["middle"],
    );
    table.issuer.issue(
        "pinned",
        by("middle", "authorityKeyIdentifier=keyid,issuer:always"),
    );
    table.issuer.shell(
        "openssl x509 -req -in middle.csr -CA upper.crt -CAkey upper.key -extfile middle.ext -out renewed.crt
         cat pinned.key pinned.crt renewed.crt upper.crt >pinned.pem",
    );
    let name = "the serial number of an issuer that was renewed";
    show_issued(table, name, OnlyJava("key identifiers"), "pinned", &["ca"]);
    table.issuer.shell(": >middle.chain");
    show(
        table,
        "the issuer is not sent",
        Refused("not signed by an authority"),
        by("middle", LEAF),
        &["ca"],
    );
    table.issuer.issue("level0", by("ca", CA));
    for level in 1..10 {
        table.issuer.issue(
            &format!("level{level}"),
            by(&format!("level{}", level - 1), CA),
        );
    }
    show(
        table,
        "seven issuers",
        Accepted,
        by("level6", LEAF),
        &["ca"],
    );
    show(
        table,
        "ten issuers",
        Refused("more than 10 certificates"),
        by("level9", LEAF),
        &["ca"],
    );
}

fn constraints(table: &mut Table) {
    const FORBIDDEN: Verdict = Refused("name constraints");
    let (domain, directory) = (
        "permitted;DNS:team.example",
        "permitted;dirName:own\n[own]\nO=Team",
    );
    let network = "permitted;IP:10.0.0.0/255.0.0.0";
    for (constraint, subject, names, verdict) in [
        (domain, "/CN=admin", "DNS:a.team.example", Accepted),
        (
            domain,
            "/CN=admin",
            "DNS:a.team.example,DNS:b.example",
            FORBIDDEN,
        ),
        (domain, "/CN=a.team.example", "", Accepted),
        (domain, "/CN=a.other.example", "", FORBIDDEN),
        (domain, "/CN=a.myteam.example", "", FORBIDDEN),
        (domain, "/CN=admin", "", FORBIDDEN),
        (domain, "/CN=admin", "IP:10.0.0.1", FORBIDDEN),
        (domain, "/CN=Jane Doe", "", Accepted),
        ("excluded;DNS:admin", "/CN=admin", "", FORBIDDEN),
        (
            "excluded;DNS:secret.example",
            "/CN=admin",
            "DNS:a.secret.example",
            FORBIDDEN,
        ),
        (
            "excluded;DNS:secret.example",
            "/CN=admin",
            "DNS:a.example",
            Accepted,
        ),
        (network, "/CN=admin", "IP:10.1.2.3", Accepted),
        (network, "/CN=admin", "IP:11.1.2.3", FORBIDDEN),
        (network, "/CN=11.1.2.3", "", FORBIDDEN),
        (directory, "/O=Team/CN=admin", "", Accepted),
        (directory, "/O=Other/CN=admin", "", FORBIDDEN),
        (
            "permitted;URI:.team.example",
            "/CN=admin",
            "URI:spiffe://a.team.example/kafka",
            Accepted,
        ),
        (
            "permitted;URI:.team.example",
            "/CN=admin",
            "URI:spiffe://other.example/kafka",
            FORBIDDEN,
        ),
        (
            "permitted;email:team.example",
            "/CN=admin",
            "email:a@team.example",
            Accepted,
        ),
        (
            "permitted;email:team.example",
            "/CN=admin/emailAddress=a@other.example",
            "",
            FORBIDDEN,
        ),
    ] {
        table.issuer.issue(
            "middle",
            by(
                "ca",
                &format!("{CA}\nnameConstraints=critical,{constraint}"),
            ),
        );
        let extensions = match names {
            "" => LEAF.to_owned(),
            names => format!("subjectAltName={names}"),
        };
        let order = Order {
            subject,
            ..by("middle", &extensions)
        };
        show(
            table,
            &format!("{subject} {names} below {constraint:?}"),
            verdict,
            order,
            &["ca"],
        );
    }
}

fn truststores(table: &mut Table) {
    const NO_AUTHORITY: Verdict = Refused("whose certificate may not sign others");
    for (name, order, verdict) in [
        ("a client", by("", LEAF), NO_AUTHORITY),
        ("an issued client", by("p384", NODE), NO_AUTHORITY),
        (
            "an authority that may not sign",
            by("", "basicConstraints=CA:TRUE\nkeyUsage=cRLSign"),
            NO_AUTHORITY,
        ),
        ("an authority of version 1", by("", ""), Accepted),
        ("an expired authority", expired(by("", CA)), Accepted),
    ] {
        table
            .issuer
            .issue(&format!("entry{}", table.cases.len()), order);
        let entry = format!("entry{}", table.cases.len());
        show(
            table,
            &format!("signed by {name} in the truststore"),
            verdict,
            by(&entry, LEAF),
            &[&entry],
        );
    }
    for (name, order) in [
        ("alice", by("", LEAF)),
        ("old", expired(by("", LEAF))),
        ("plain", by("", "")),
    ] {
        table.issuer.issue(name, order);
        show_issued(
            table,
            &format!("{name} itself in the truststore"),
            Accepted,
            name,
            &[name],
        );
    }
    let namesake = |subject, order| Order { subject, ..order };
    let name = "another key under a trusted name";
    show(
        table,
        name,
        Refused("may not sign others"),
        namesake("/CN=alice", by("", LEAF)),
        &["alice"],
    );
    let name = "self-signed under the name of the authority";
    show(
        table,
        name,
        Refused("is not signed by"),
        namesake("/CN=ca", by("", "")),
        &["ca"],
    );
    table.issuer.issue("next", namesake("/CN=ca", by("", CA)));
    for extensions in ["", LEAF] {
        let order = by("next", extensions);
        show(
            table,
            "an authority of the same name",
            Refused("is not signed by"),
            order,
            &["ca"],
        );
        show(
            table,
            "two authorities of one name",
            Accepted,
            order,
            &["ca", "next"],
        );
    }
    show(
        table,
        "an unknown authority",
        Refused("not signed by an authority"),
        by("p384", LEAF),
        &["ca"],
    );
    // The same key and name, with the name in another type of string.
    table.issuer.shell(
        "printf '[req]\\nstring_mask=default\\ndistinguished_name=name\\n[name]\\n' >printable.cnf; cp ca.key printable.key
         openssl req -x509 -config printable.cnf -key ca.key -subj /CN=CA -addext basicConstraints=CA:TRUE -out printable.crt",
    );
    let order = by("ca", "authorityKeyIdentifier=none");
    show(
        table,
        "the issuer's name in another form",
        Accepted,
        order,
        &["printable"],
    );
}
