//! Stories of controllers with SASL_SSL and an authorizer.

use std::{fs, sync::Arc};

use kraftd::{
    config::{Environment, tls::Tls, values::Values},
    protocol::messages::create_acls::{AclCreation, CreateAclsRequest},
    security::{Operation, PatternType, Permission, ResourceType},
    transport::tls::client_config,
};
use testing::{
    issuer::{Issuer, NODE, Order, by},
    process::wait_for,
};

use super::stage::{
    Quorum::{self, Dynamic, Static},
    Stage, TIMEOUT,
};
use crate::sasl::secured;

/// Starts three controllers that share one keystore. Their user is `admin`, and `monitor` has no permissions.
fn controllers(quorum: Quorum) -> (Stage, Arc<Issuer>) {
    let issuer = Arc::new(Issuer::with_authority());
    let stores = issuer.stores("node", &["ca"]);
    let users = "user_admin=\"admin-secret\" user_monitor=\"sesame\"";
    let mut settings = secured(
        Stage::settings(quorum, 3, 0),
        "PLAIN",
        "plain.PlainLoginModule",
        users,
    )
    .with(&stores)
    .with("listener.security.protocol.map=CONTROLLER:SASL_SSL\nsuper.users=User:admin")
    .with("authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer");
    let values = Values::read(
        &issuer.write("client", &stores),
        &[],
        &Environment::default(),
    );
    let tls = Tls::of(&values.expect("a file"), "", "SSL")
        .expect("settings")
        .expect("TLS");
    (settings.tls, settings.host) = (client_config(&tls).ok(), Some("localhost"));
    let mut stage = Stage::running(&settings);
    stage.issuer = Some(issuer.clone());
    stage.ask_on(1);
    (stage, issuer)
}

/// Returns the text of the operator's report.
fn report(stage: &Stage) -> String {
    stage.shell.run(stage.view.0, &stage.view.1).stdout
}

pub fn all_certificates_have_expired() -> Stage {
    let (mut stage, issuer) = controllers(Static);
    let (leader, follower) = (stage.leader(), stage.follower());
    issuer.issue(
        "node",
        Order {
            sign: "-days 0",
            ..by("ca", NODE)
        },
    );
    stage.ask_on(follower);
    wait_for("three refusals", TIMEOUT, || {
        let report = report(&stage);
        (report.matches("certificate has expired").count() >= 3)
            .then_some(())
            .ok_or(report)
    });
    stage.wait_for_verdict(1);
    assert!(report(&stage).contains(&format!("the leader is {leader}")));
    assert!(
        stage
            .node(follower)
            .log_text()
            .contains("Renew a certificate")
    );
    stage.at_step("Renew each such certificate", move |_| {
        issuer.issue("node", by("ca", NODE))
    });
    stage
}

pub fn a_new_controller_has_a_wrong_password() -> Stage {
    let (mut stage, _) = controllers(Dynamic);
    stage.format_again(3, "--no-initial-controllers");
    let passwords = (
        "password=\"admin-secret\"".to_owned(),
        "password=\"wrong\"".to_owned(),
    );
    stage.mistype(
        3,
        passwords,
        "Correct the security settings of the controllers",
    );
    stage.ask_on(3);
    stage.wait_for_verdict(3);
    assert!(report(&stage).contains("the leader is unknown"));
    stage
}

pub fn the_nodes_are_no_super_users() -> Stage {
    fn rename(stage: &mut Stage, old: &str, new: &str) {
        stage.kill(&[1, 2, 3]);
        (1..=3).for_each(|id| stage.edit(id, old, new));
        stage.start(&[1, 2, 3]);
    }
    let (mut stage, _) = controllers(Static);
    rename(&mut stage, "User:admin", "User:alice");
    let report = report(&stage);
    assert!(
        report.contains("permission denied") && !report.contains("java "),
        "{report}"
    );
    stage.at_step("super.users must have", |stage| {
        rename(stage, "User:alice", "User:admin")
    });
    stage
}

pub fn one_follower_has_other_super_users() -> Stage {
    let (mut stage, _) = controllers(Static);
    let users = ("User:admin".to_owned(), "User:alice".to_owned());
    stage.mistype(stage.follower(), users, "super.users must have");
    stage
}

#[test]
fn another_security_protocol_is_no_outage() {
    let (secured, issuer) = controllers(Dynamic);
    let assert_unknown = |mut stage: Stage, protocols: &[&str]| {
        let text = fs::read_to_string(stage.node(1).properties()).expect("a file")
            + &issuer.read("client");
        stage.view.1 = "kraftd status copy".to_owned();
        for protocol in protocols {
            let map = format!("listener.security.protocol.map=CONTROLLER:{protocol}");
            fs::write(
                stage.disk(1, "copy"),
                format!("{text}{map}\nlog.dirs=elsewhere"),
            )
            .expect("writes");
            stage.wait_for_verdict(3);
            assert!(
                report(&stage).contains("#security-mismatch"),
                "{}",
                report(&stage)
            );
        }
    };
    assert_unknown(secured, &["PLAINTEXT", "SASL_PLAINTEXT", "SSL"]);
    assert_unknown(Stage::controllers(Static), &["SSL"]);
}

pub fn the_monitor_may_only_describe() -> Stage {
    let (mut stage, issuer) = controllers(Static);
    let acl = AclCreation {
        resource_type: ResourceType::CLUSTER.0,
        resource_name: "kafka-cluster".to_owned(),
        resource_pattern_type: PatternType::LITERAL.0,
        principal: "User:monitor".to_owned(),
        host: "*".to_owned(),
        operation: Operation::DESCRIBE.0,
        permission_type: Permission::ALLOW.0,
        ..Default::default()
    };
    let request = CreateAclsRequest {
        creations: vec![acl],
        ..Default::default()
    };
    stage.cluster.ask_leader(2, &request.into(), |_| true);
    let login = "security.protocol=SASL_SSL\nsasl.mechanism=PLAIN\n\
                 sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
                 username=\"monitor\" password=\"sesame\";";
    fs::write(stage.disk(1, "monitor"), issuer.read("client") + login).expect("writes");

    // Without its file, the command cannot even connect.
    stage.view = stage.view_by_address();
    stage.wait_for_verdict(3);
    assert!(
        stage
            .shell
            .run(1, &format!("{} --json", stage.view.1))
            .stdout
            .contains("\"not-checked\"")
    );
    stage.view.1 += " --command-config monitor";
    stage.wait_for_verdict(3);
    assert_eq!(report(&stage).matches(" follower ").count(), 2);
    stage.at_step("on the host of a controller", |stage| stage.ask_on(1));
    stage
}

pub fn a_secured_voter_was_formatted() -> Stage {
    let (mut stage, _) = controllers(Dynamic);
    stage.format_again(2, "--no-initial-controllers");
    stage.leader();
    let said = stage
        .shell
        .run(1, &stage.fill_in(1, "kraftd voter remove 3 -c FILE"));
    assert!(
        !said.has_succeeded && said.stderr.contains("no majority"),
        "{}",
        said.stderr
    );
    stage.start(&[2]);
    stage
}
