//! The keystores, truststores and lists of a server.

use testing::{
    issuer::{NODE, Order, by},
    repository,
};

use super::{
    Table,
    Verdict::{self, Accepted, OnlyJava, Refused},
};

pub fn add(table: &mut Table) {
    keystores(table);
    truststores(table);
    lists(table);
}

fn serve(table: &mut Table, name: &str, verdict: Verdict, more: &str) {
    let stores = table.issuer.stores("node", &["ca"]);
    table.connect(
        name,
        verdict,
        [&stores, &format!("{stores}{more}"), "localhost"],
    );
}

/// Returns the settings for a store of the issuer. `None` leaves its password unset.
fn store(table: &Table, kind: &str, file: &str, password: Option<&str>) -> String {
    let password = password.map(|password| format!("ssl.{kind}.password={password}\n"));
    let file = table.issuer.path(file).display().to_string();
    format!(
        "ssl.{kind}.type=PKCS12\nssl.{kind}.location={file}\n{}",
        password.unwrap_or_default()
    )
}

fn keystores(table: &mut Table) {
    table.issuer.issue(
        "large",
        Order {
            key: "rsa:5120",
            ..by("ca", NODE)
        },
    );
    // Kafka reads such a key only from a store of Java.
    table.issuer.issue(
        "edwards",
        Order {
            key: "ed25519",
            ..by("ca", NODE)
        },
    );
    for (of, options, written, given, verdict) in [
        ("node", "", "secret", "secret", Accepted),
        (
            "node",
            "",
            "secret",
            "other",
            Refused("the password is wrong"),
        ),
        ("node", "", "", "", Accepted),
        ("node", "-legacy", "secret", "secret", Accepted),
        ("node", "-nomac", "secret", "secret", Accepted),
        (
            "node",
            "-certpbe NONE -macalg sha512",
            "secret",
            "secret",
            Accepted,
        ),
        (
            "node",
            "-certpbe aes-128-cbc -keypbe aes-128-cbc",
            "secret",
            "secret",
            Accepted,
        ),
        (
            "node",
            "-legacy -certpbe PBE-SHA1-RC2-128",
            "secret",
            "secret",
            OnlyJava("a cipher that kraftd does not"),
        ),
        ("edwards", "", "secret", "secret", Accepted),
        ("large", "", "secret", "secret", Accepted),
    ] {
        let file = format!("{}.p12", table.cases.len());
        let export = format!(
            "openssl pkcs12 -export -in {of}.pem {options} -passout pass:{written} -out {file}"
        );
        table.issuer.shell(&export);
        let name = format!("PKCS12 of {of} {options} with {written:?}, opened with {given:?}");
        serve(
            table,
            &name,
            verdict,
            &store(table, "keystore", &file, Some(given)),
        );
    }
    table
        .issuer
        .shell("cat ca.crt node.crt node.key >reversed.pem; cat ca.key node.crt >mismatched.pem");
    for file in ["reversed", "mismatched"] {
        let stores = table.issuer.stores(file, &["ca"]);
        serve(
            table,
            &format!("a {file} PEM"),
            Refused("does not match its certificate"),
            &stores,
        );
    }
    let folder = repository("tests/certificates").display().to_string();
    let stores = |keystore: &str| {
        format!(
            "ssl.keystore.location={folder}/{keystore}\nssl.keystore.password=secret\n\
             ssl.truststore.location={folder}/trust.jks\nssl.truststore.password=secret\n"
        )
    };
    for keystore in [
        "node.jks",
        "node.keytool.p12",
        "node.legacy.p12",
        "node.ber.p12",
    ] {
        table.connect(
            keystore,
            Accepted,
            [&stores("admin.jks"), &stores(keystore), "localhost"],
        );
    }
}

fn truststores(table: &mut Table) {
    table.issuer.shell(
        "import='-importcert -noprompt -file ca.crt -storepass secret -keystore'
         keytool $import trust.p12
         keytool -J-Dkeystore.pkcs12.certProtectionAlgorithm=NONE $import plain.p12
         openssl pkcs12 -export -nokeys -in ca.crt -passout pass:secret -out unmarked.p12",
    );
    for (file, password, verdict) in [
        ("trust.p12", Some("secret"), Accepted),
        ("trust.p12", None, Refused("set ssl.truststore.password")),
        ("plain.p12", None, Accepted),
        ("plain.p12", Some("other"), Refused("the password is wrong")),
        (
            "unmarked.p12",
            Some("secret"),
            Refused("no trusted certificate"),
        ),
    ] {
        let settings = store(table, "truststore", file, password);
        serve(
            table,
            &format!("the truststore {file} with {password:?}"),
            verdict,
            &settings,
        );
    }
    serve(
        table,
        "an empty location",
        Refused("is empty"),
        "ssl.truststore.location=",
    );
    let stores = table.issuer.stores("node", &["ca"]);
    let (keystore, truststore) = stores.split_at(stores.find("ssl.truststore").expect("both"));
    let refusal = Refused("");
    table.connect(
        "a server without a truststore",
        refusal,
        [&stores, keystore, "localhost"],
    );
    table.connect(
        "a client without a truststore",
        refusal,
        [keystore, &stores, "localhost"],
    );
    table.connect(
        "a client without a keystore",
        Refused("no certificate"),
        [truststore, &stores, "localhost"],
    );
    let requested = format!("{stores}ssl.client.auth=requested");
    table.connect(
        "a certificate is only requested",
        Accepted,
        [truststore, &requested, "localhost"],
    );
}

fn lists(table: &mut Table) {
    let usable = "TLS_AES_256_GCM_SHA384,TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384";
    for (line, verdict) in [
        (
            "ssl.enabled.protocols=TLSv1.3,TLSv1.2,TLSv1.1,TLSv1",
            Accepted,
        ),
        ("ssl.enabled.protocols=", Accepted),
        (
            "ssl.enabled.protocols=TLSv1.1",
            Refused("Invalid value TLSv1.1"),
        ),
        (
            "ssl.enabled.protocols=TLSv1.2,TLSv1.3,TLS13",
            Refused("Invalid value TLS13"),
        ),
        (
            &format!("ssl.cipher.suites={usable},TLS_DHE_RSA_WITH_AES_256_GCM_SHA384"),
            Accepted,
        ),
        (
            &format!("ssl.cipher.suites={usable},AES256-SHA"),
            Refused("Invalid value AES256-SHA"),
        ),
        ("ssl.secure.random.implementation=SHA1PRNG", Accepted),
    ] {
        serve(table, line, verdict, line);
    }
}
