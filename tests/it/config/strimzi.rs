//! Strimzi's classes in a file. scripts/try-kubernetes.sh reads Secrets from a real API server.

use std::{fs, net::TcpListener};

use kraftd::config::{Config, Environment, values::Values};
use testing::{
    issuer::Issuer,
    secrets_api::{PROVIDER, SecretsApi, TOKEN},
};

const KEY: &str = "ssl.key.password";

fn api(address: &str) -> SecretsApi {
    let api = SecretsApi::start(address);
    api.put(
        "node",
        &[
            ("b.crt", "sesame-b"),
            ("a.crt", "sesame-a"),
            ("axcrt", "sesame-x"),
            ("empty", ""),
        ],
    );
    api
}

fn load(lines: &str, environment: Environment) -> Result<Values, String> {
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&file, lines).expect("writes");
    Values::load(file.path(), &[], &environment).map_err(|it| it.to_string())
}

fn resolve(api: &SecretsApi, value: &str) -> Result<String, String> {
    let values = load(
        &format!("{PROVIDER}{KEY}={value}\n"),
        Environment(api.variables.clone()),
    )?;
    Ok(values.text(KEY).expect("a value").to_owned())
}

#[track_caller]
fn refuses(api: &SecretsApi, value: &str, reason: &str, requests: usize) {
    api.state().requests = 0;
    let error = resolve(api, value).expect_err("a problem");
    assert!(
        error.contains(reason) && !error.contains("sesame") && !error.contains(TOKEN),
        "{error}"
    );
    assert_eq!(api.state().requests, requests, "{error}");
}

#[test]
fn a_secret_is_read_once_and_its_keys_are_globs() {
    // Not every machine has IPv6.
    for address in ["127.0.0.1", "::1"]
        .into_iter()
        .filter(|it| TcpListener::bind((*it, 0)).is_ok())
    {
        let api = api(address);
        for (value, expected) in [
            (
                "${secrets:kafka/node:a.crt}+${secrets:kafka/node:b.crt}",
                "sesame-a+sesame-b",
            ),
            ("${secrets:node:*.crt}", "sesame-a\nsesame-b"),
            (
                "${secrets:node:[!b-z]?crt}\nconfig.providers.secrets.param.separator=,",
                "sesame-a,sesame-x",
            ),
        ] {
            assert_eq!(resolve(&api, value).as_deref(), Ok(expected));
        }
        assert_eq!(api.state().requests, 3);
    }
}

#[test]
fn only_failures_that_may_pass_are_retried() {
    let (api, value) = (api("127.0.0.1"), "${secrets:node:a.crt}");
    api.state()
        .failures
        .extend(["503 Service Unavailable", "429 Too Many Requests"]);
    assert_eq!(resolve(&api, value).as_deref(), Ok("sesame-a"));
    for (status, reason) in [
        ("403 Forbidden", "Bind a Role"),
        (
            "302 Found\r\nLocation: /api/v1/namespaces/kafka/secrets/node",
            "the answer is 302",
        ),
        ("200 OK", "is not a Secret"),
    ] {
        api.state().failures.push_back(status);
        refuses(&api, value, reason, 1);
    }
    refuses(
        &api,
        "${secrets:other:a.crt}",
        "Secret other: it does not exist",
        1,
    );
    refuses(
        &api,
        "${secrets:node:*.pem}",
        "no key that matches *.pem",
        1,
    );
    refuses(
        &api,
        "${secrets:node:empty}",
        "no key that matches empty",
        1,
    );
    refuses(
        &api,
        "${secrets:kafka/../pods:a}",
        "NAMESPACE/SECRET:KEY",
        0,
    );
}

#[test]
fn a_server_with_another_name_or_authority_does_not_get_the_token() {
    let other = Issuer::with_authority();
    for (name, value) in [
        ("KUBERNETES_SERVICE_HOST", "localhost".to_owned()),
        (
            "KUBERNETES_CERTS_CA_FILE",
            other.path("ca.crt").display().to_string(),
        ),
    ] {
        let mut api = api("127.0.0.1");
        api.variables.insert(name.to_owned(), value);
        refuses(&api, "${secrets:node:a.crt}", "invalid peer certificate", 0);
    }
}

#[test]
fn the_quota_class_replaces_the_quotas_of_clients() {
    const NODE: &str = "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@localhost:9093\n\
        controller.listener.names=C\nlisteners=C://:9093\n\
        principal.builder.class=io.strimzi.kafka.oauth.server.OAuthKafkaPrincipalBuilder\n";
    const CLASS: &str = "client.quota.callback.class=io.strimzi.kafka.quotas.StaticQuotaCallback\n";
    let has_quotas = |lines: &[&str]| {
        let values = load(&lines.concat(), Environment::default()).expect("values");
        Config::of(values)
            .map(|it| it.metadata.has_client_quotas)
            .map_err(|it| it.to_string())
    };
    assert_eq!(
        (has_quotas(&[NODE]), has_quotas(&[NODE, CLASS])),
        (Ok(true), Ok(false))
    );
    let error = has_quotas(&[NODE, CLASS, "client.quota.callback.static.request=5"])
        .expect_err("a problem");
    assert!(
        error.contains("does not support client.quota.callback.static.request"),
        "{error}"
    );
}
