//! No setting that guards is ignored. Each key of TLS, SASL and the authorizer has an effect, is refused, or is
//! harmless.

use std::fs::File;

use kraftd::{
    config::{Config, Environment, JmxPort, values::Values},
    keys::broker_keys::{BROKER_KEYS, Usage},
    server::security::{SigningKeys, Tls},
};
use testing::{issuer::Issuer, repository};

use crate::server::sasl::PLAIN;

const URL: &str = "https://localhost/keys";

/// A value of each key that a controller uses, which changes what it does.
const EFFECTIVE: &[(&str, &str)] = &[
    ("allow.everyone.if.no.acl.found", "true"),
    ("authorizer.class.name", ""),
    ("super.users", "User:other"),
    ("sasl.enabled.mechanisms", "PLAIN"),
    ("sasl.mechanism.controller.protocol", "GSSAPI"),
    ("sasl.oauthbearer.allow.unverified.audience", "false"),
    ("sasl.oauthbearer.allow.unverified.issuer", "false"),
    ("sasl.oauthbearer.clock.skew.seconds", "1"),
    ("sasl.oauthbearer.expected.audience", "kafka"),
    ("sasl.oauthbearer.expected.issuer", "idp"),
    ("sasl.oauthbearer.jwks.endpoint.refresh.ms", "1"),
    ("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", "1"),
    ("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", "1"),
    (
        "sasl.oauthbearer.jwks.endpoint.url",
        "https://localhost/other",
    ),
    ("sasl.oauthbearer.scope.claim.name", "roles"),
    ("sasl.oauthbearer.sub.claim.name", "email"),
    ("sasl.server.max.receive.size", "1"),
    ("ssl.allow.dn.changes", "true"),
    ("ssl.allow.san.changes", "true"),
    ("ssl.cipher.suites", "TLS_AES_256_GCM_SHA384"),
    ("ssl.client.auth", "required"),
    ("ssl.enabled.protocols", "TLSv1.3"),
    ("ssl.endpoint.identification.algorithm", ""),
    ("ssl.key.password", "other"),
    ("ssl.keystore.certificate.chain", "text"),
    ("ssl.keystore.key", "text"),
    ("ssl.keystore.location", "/other"),
    ("ssl.keystore.password", "other"),
    ("ssl.keystore.type", "PEM"),
    ("ssl.principal.mapping.rules", "RULE:a/b/"),
    ("ssl.truststore.certificates", "text"),
    ("ssl.truststore.location", "/other"),
    ("ssl.truststore.password", "other"),
    ("ssl.truststore.type", "PEM"),
];

/// The beginnings of the keys that have no effect. docs/CONFIGURATION.md says why they guard nothing.
const HARMLESS: &[&str] = &[
    "sasl.kerberos.",
    "sasl.login.connect.",
    "sasl.login.read.",
    "sasl.login.refresh.",
    "sasl.login.retry.",
    "sasl.mechanism.inter.broker.protocol",
    "sasl.oauthbearer.assertion.",
    "sasl.oauthbearer.client.credentials.",
    "sasl.oauthbearer.jwt.retriever.class",
    "sasl.oauthbearer.scope",
    "sasl.oauthbearer.token.endpoint.url",
    "security.inter.broker.protocol",
    "ssl.secure.random.implementation",
];

/// Starts a controller as far as its files go, with a listener for SSL and one for SASL_SSL. Returns its settings as
/// text, or why it does not start.
fn start(folder: &Issuer, lines: &str, variables: &[(&str, &str)]) -> Result<String, String> {
    let stores = testing::certificates::stores("node.jks").join("\n");
    let file = format!(
        "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@localhost:9093\nlog.dirs=/data\n\
         controller.listener.names=CONTROLLER,TLS\nlisteners=CONTROLLER://localhost:9093,TLS://localhost:9094\n\
         listener.security.protocol.map=CONTROLLER:SASL_SSL,TLS:SSL\n{stores}\n{PLAIN}\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:admin\n\
         sasl.enabled.mechanisms=PLAIN,OAUTHBEARER\nsasl.oauthbearer.jwks.endpoint.url={URL}\n\
         sasl.oauthbearer.allow.unverified.issuer=true\nsasl.oauthbearer.allow.unverified.audience=true\n\
         listener.name.controller.oauthbearer.sasl.server.callback.handler.class=\
         org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler\n{lines}\n"
    );
    let truststore = repository("tests/certificates/trust.jks")
        .display()
        .to_string();
    let usual = format!(
        "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={URL} -Djavax.net.ssl.trustStore={truststore}"
    );
    let variables = [("JAVA_TOOL_OPTIONS", usual.as_str())]
        .into_iter()
        .chain(variables.iter().copied());
    let mut environment = Environment::default();
    for (name, value) in variables {
        let all = environment.0.entry(name.to_owned()).or_default();
        *all = format!("{all} {value}").trim().to_owned();
    }
    let values = Values::load(&folder.write("node.properties", &file), &[], &environment);
    let config = values
        .and_then(Config::of)
        .map_err(|error| error.to_string())?;
    for listener in config.listeners() {
        let read = listener.tls.as_ref().map(Tls::new).transpose();
        let read = read.and_then(|_| {
            listener
                .identity_provider()
                .map(SigningKeys::new)
                .transpose()
        });
        read.map_err(|problem| problem.to_string())?;
    }
    let warnings: Vec<String> = config.warnings.iter().map(ToString::to_string).collect();
    Ok(format!(
        "{:?}\n{}",
        (
            config.listeners().collect::<Vec<_>>(),
            &config.metadata.authorizer
        ),
        warnings.join("\n")
    ))
}

fn is_guard(key: &str) -> bool {
    ["authorizer.", "principal.", "sasl.", "security.", "ssl."]
        .iter()
        .any(|it| key.starts_with(it))
}

#[test]
fn every_key_that_guards_has_an_effect_or_is_refused_or_harmless() {
    let folder = Issuer::with_authority();
    let usual = start(&folder, "", &[]);
    assert!(usual.is_ok(), "{usual:?}");
    let document =
        std::fs::read_to_string(repository("docs/CONFIGURATION.md")).expect("the document");
    for known in BROKER_KEYS.iter().filter(|known| is_guard(known.key.name)) {
        let key = known.key.name;
        match known.usage {
            // It counts only with the prefix of a mechanism, and all tests of SASL set it.
            Usage::Controller if key == "sasl.jaas.config" => {}
            Usage::Controller => assert!(
                EFFECTIVE.iter().any(|(it, _)| *it == key),
                "{key} needs a value here"
            ),
            Usage::JavaClass | Usage::JavaSecurity => {
                for prefix in ["", "listener.name.controller."] {
                    let refusal = start(&folder, &format!("{prefix}{key}=org.example.Own"), &[])
                        .expect_err(key);
                    assert!(
                        refusal.contains(&format!("{key}=org.example.Own")),
                        "{refusal}"
                    );
                }
            }
            Usage::JavaController | Usage::Broker | Usage::Unserved => {
                let group = HARMLESS
                    .iter()
                    .find(|it| it.ends_with('.') && key.starts_with(**it) || **it == key);
                let group = group.unwrap_or_else(|| panic!("{key} is ignored"));
                let shown = if group.ends_with('.') {
                    format!("`{group}*`")
                } else {
                    format!("`{group}`")
                };
                let (_, section) = document
                    .split_once("### Harmless keys")
                    .expect("the section");
                assert!(
                    section
                        .split("\n#")
                        .next()
                        .is_some_and(|it| it.contains(&shown)),
                    "{shown}"
                );
            }
        }
    }
    for (key, value) in EFFECTIVE {
        let changed = start(&folder, &format!("{key}={value}"), &[]);
        assert_ne!(changed, usual, "{key}");
        let variable = format!("KAFKA_{}", key.to_uppercase().replace('.', "_"));
        let in_container = start(
            &folder,
            "",
            &[("KRAFTD_CONTAINER", "1"), (&variable, value)],
        );
        assert_eq!(in_container, changed, "{variable}");
        // Java reads the mechanism of the controllers only without a prefix.
        if *key != "sasl.mechanism.controller.protocol" {
            let line = format!("listener.name.controller.{key}={value}");
            assert_ne!(start(&folder, &line, &[]), usual, "{line}");
        }
    }
}

#[test]
fn an_empty_or_misplaced_value_turns_no_guard_off() {
    let folder = Issuer::with_authority();
    let handler = "listener.name.controller.oauthbearer.sasl.server.callback.handler.class";
    let login_handler = format!(
        "{handler}=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler"
    );
    for (line, expected) in [
        (
            "ssl.client.auth=required\nlistener.name.tls.ssl.client.auth=",
            "listener.name.tls.ssl.client.auth: Invalid value",
        ),
        ("listener.name.controller.ssl.client.auth=", "Invalid value"),
        (
            "listener.name.tls.ssl.truststore.location=\nlistener.name.tls.ssl.truststore.password=",
            "is empty",
        ),
        (
            "listener.name.controller.plain.sasl.jaas.config=",
            "Login module not specified",
        ),
        ("sasl.oauthbearer.sub.claim.name=", "value is required"),
        (
            &format!("{handler}="),
            "names no class that kraftd has for this key",
        ),
        (
            &login_handler,
            "names no class that kraftd has for this key",
        ),
    ] {
        let refusal = start(&folder, line, &[]).expect_err(line);
        assert!(refusal.contains(expected), "{line}: {refusal}");
    }
    for (line, expected) in [
        (
            "listener.name.TLS.ssl.client.auth=required",
            "write it in lower case",
        ),
        (
            "listener.name.tls.ssl.client.aut=required",
            "did you mean ssl.client.auth?",
        ),
        (
            "listener.name.tls.super.users=User:a",
            "the same settings on all listeners",
        ),
        (
            "sasl.enabled.mechanisms=GSSAPI,PLAIN",
            "has GSSAPI, which is left out",
        ),
        (
            "ssl.enabled.protocols=TLSv1.2,TLSv1.1,TLSv1",
            "has TLSv1.1 and TLSv1, which kraftd does not support",
        ),
        (
            "listener.name.controller.plian.connections.max.reauth.ms=1",
            "only the name of a mechanism",
        ),
        (
            "sasl.oauthbearer.allow.unverified.issuer=false\nsasl.oauthbearer.expected.issuer=idp\n\
             listener.name.controller.oauthbearer.sasl.oauthbearer.expected.issuer=",
            "no token is accepted, because sasl.oauthbearer.expected.issuer has no value",
        ),
        (
            "sasl.oauthbearer.allow.unverified.audience=false",
            "no token is accepted, because sasl.oauthbearer.expected.audience has no value",
        ),
    ] {
        let said = start(&folder, line, &[]).expect(line);
        assert!(said.contains(expected), "{line}: {said}");
    }
}

#[test]
fn the_options_for_java_count_in_every_variable() {
    let folder = Issuer::with_authority();
    for variable in [
        "KAFKA_OPTS",
        "KAFKA_HEAP_OPTS",
        "KAFKA_JVM_PERFORMANCE_OPTS",
        "KAFKA_GC_LOG_OPTS",
        "KAFKA_JMX_OPTS",
        "KAFKA_LOG4J_OPTS",
        "EXTRA_ARGS",
        "JAVA_TOOL_OPTIONS",
        "JDK_JAVA_OPTIONS",
        "_JAVA_OPTIONS",
    ] {
        let option = "-Xmx1g -Dcom.sun.net.ssl.checkRevocation=true";
        let refusal = start(&folder, "", &[(variable, option)]).expect_err(variable);
        assert!(
            refusal.contains(&format!("checkRevocation in {variable}")),
            "{refusal}"
        );
        for option in ["@options", "-XX:VMOptionsFile=options"] {
            let refusal = start(&folder, "", &[(variable, option)]).expect_err(option);
            assert!(
                refusal.contains(&format!("does not read {option} in {variable}")),
                "{refusal}"
            );
        }
    }
    let in_file = |name: &str, line: &str| {
        format!(
            "-Djava.security.properties={}",
            folder.write(name, line).display()
        )
    };
    for (option, expected) in [
        ("-Dcom.sun.net.ssl.checkRevocation=false", None),
        (
            &in_file(
                "usual",
                "jdk.tls.disabledAlgorithms=SSLv3, TLSv1, RC4, DH keySize < 1024\nsecurity.provider.1=SUN",
            ),
            None,
        ),
        (&in_file("cache", "networkaddress.cache.ttl=30"), None),
        (
            &in_file("algorithms", "jdk.certpath.disabledAlgorithms=SHA1"),
            Some("jdk.certpath.disabledAlgorithms"),
        ),
        (
            &in_file("login", "login.config.url.1=file:/jaas.conf"),
            Some("login.config.url.1"),
        ),
        ("-Djdk.tls.namedGroups=secp384r1", Some("namedGroups")),
        ("-DsocksProxyHost=localhost", Some("only HTTP proxies")),
        (
            "-Dhttps.proxyHost=localhost -Dhttps.proxyPort=x",
            Some("-Dhttps.proxyPort in _JAVA_OPTIONS"),
        ),
        (
            "-Djavax.net.ssl.trustStore='/no such file'",
            Some("/no such file (-Djavax.net.ssl.trustStore in"),
        ),
        (
            "-Dorg.apache.kafka.allowed.login.modules=Other",
            Some("PlainLoginModule is not allowed"),
        ),
    ] {
        match (start(&folder, "", &[("_JAVA_OPTIONS", option)]), expected) {
            (Ok(_), None) => {}
            (Err(refusal), Some(expected)) if refusal.contains(expected) => {}
            (other, _) => panic!("{option}: {other:?}"),
        }
    }
}

#[test]
fn every_file_has_a_limit() {
    let folder = Issuer::with_authority();
    let path = folder.path("large");
    File::create(&path)
        .and_then(|file| file.set_len(1 << 40))
        .expect("a sparse file");
    let large = path.display();
    let provider = |class: &str, variable: String| {
        format!(
            "config.providers=p\nconfig.providers.p.class=org.apache.kafka.common.config.provider.{class}\nsuper.users={variable}"
        )
    };
    let directory = folder.path("").display().to_string();
    for (lines, option) in [
        (format!("ssl.keystore.location={large}"), String::new()),
        (format!("ssl.truststore.location={large}"), String::new()),
        (
            String::new(),
            format!("-Djava.security.auth.login.config={large}"),
        ),
        (String::new(), format!("-Djava.security.properties={large}")),
        (
            format!("sasl.oauthbearer.jwks.endpoint.url=file:{large}"),
            format!("-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls=file:{large}"),
        ),
        (
            provider("FileConfigProvider", format!("${{p:{large}:key}}")),
            String::new(),
        ),
        (
            provider(
                "DirectoryConfigProvider",
                format!("${{p:{directory}:large}}"),
            ),
            String::new(),
        ),
    ] {
        let refusal = start(&folder, &lines, &[("KAFKA_OPTS", &option)]).expect_err("too large");
        assert!(
            refusal.contains("larger than 1 MiB"),
            "{lines}{option}: {refusal}"
        );
    }
}

#[test]
fn the_jmx_port_stays_closed_if_options_are_in_a_file() {
    let folder = Issuer::with_authority();
    let file = folder.write("node.properties", "process.roles=controller");
    let variables = [("JMX_PORT", "9999"), ("KAFKA_OPTS", "@jmx.args")];
    let environment = Environment(
        variables
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
    );
    let values = Values::load(&file, &[], &environment).expect("values");
    let cause = JmxPort::of(&values).err().expect("no port").to_string();
    assert!(
        cause.contains("9999 stays closed, because kraftd does not read @jmx.args"),
        "{cause}"
    );
}
