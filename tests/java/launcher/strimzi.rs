//! Three controllers and a broker, with files of the shape that Strimzi writes. Java's nodes run Strimzi's real
//! plugins.

use std::{fs, time::Duration};

use kraftd::{
    client::connection::Connector,
    config::{Environment, Identity, values::Values},
    protocol::api::Response,
};
use testing::{
    issuer::{Issuer, NODE, Order, by},
    secrets_api::{PROVIDER, SecretsApi},
};

use super::{Container, switch_all};
use crate::{
    cluster::turn,
    kafka,
    process::{free_port, new_command, run_to_end},
    requests,
};

const FILE: &str = "strimzi.properties";
const SCRIPT: &str =
    "$JAVA kafka.tools.StorageTool format -t=$CLUSTER_ID -r=4.3-IV0 -c=strimzi.properties -g
    rm -f data/__cluster_metadata-0/quorum-state
    exec $JAVA kafka.Kafka strimzi.properties";

const SHARED: &str = "controller.listener.names=CONTROLPLANE-9090
listener.security.protocol.map=CONTROLPLANE-9090:SSL,PLAIN-9092:PLAINTEXT
listener.name.controlplane-9090.ssl.keystore.type=PEM
listener.name.controlplane-9090.ssl.keystore.certificate.chain=${secrets:kafka/pod:pod.crt}
listener.name.controlplane-9090.ssl.keystore.key=${secrets:kafka/pod:pod.key}
listener.name.controlplane-9090.ssl.truststore.type=PEM
listener.name.controlplane-9090.ssl.truststore.certificates=${secrets:kafka/trust:*.crt}
listener.name.controlplane-9090.ssl.client.auth=required
sasl.enabled.mechanisms=
ssl.endpoint.identification.algorithm=HTTPS
principal.builder.class=io.strimzi.kafka.oauth.server.OAuthKafkaPrincipalBuilder
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:CN=shop-kafka,O=io.strimzi;User:ANONYMOUS
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
group.initial.rebalance.delay.ms=0
log.cleaner.dedupe.buffer.size=2097152
";

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn all_controller_pods_switch_at_once_to_kraftd_and_back() {
    let _turn = turn();
    let (api, issuer) = (SecretsApi::start("127.0.0.1"), Issuer::with_authority());
    issuer.issue(
        "pod",
        Order {
            subject: "/O=io.strimzi/CN=shop-kafka",
            ..by("ca", NODE)
        },
    );
    let key = issuer.read("pod.key");
    api.put(
        "pod",
        &[("pod.crt", &issuer.read("pod.crt")), ("pod.key", &key)],
    );
    api.put("trust", &[("ca.crt", &issuer.read("ca.crt"))]);
    let (addresses, port) = ([3, 4, 5].map(|id| (id, free_port())), free_port());
    let voters = addresses
        .map(|(id, port)| format!("{id}@localhost:{port}"))
        .join(",");
    let pod = |id: i32, own: String| {
        let mut pod = Container::new(SCRIPT, &kafka::classpath_with_strimzi());
        pod.variables.extend(api.variables.clone());
        pod.variables
            .insert("STRIMZI_BROKER_ID".to_owned(), id.to_string());
        let dir = pod.path("data").display().to_string();
        let text = format!(
            "node.id={id}\n{own}\ncontroller.quorum.voters={voters}\nlog.dirs={dir}\nmetadata.log.dir={dir}\n{PROVIDER}{SHARED}"
        );
        fs::write(pod.path(FILE), text).expect("writes");
        pod
    };
    let mut controllers = addresses.map(|(id, port)| {
        pod(
            id,
            format!("process.roles=controller\nlisteners=CONTROLPLANE-9090://localhost:{port}"),
        )
    });
    let mut broker = pod(
        0,
        format!(
            "process.roles=broker\nlisteners=PLAIN-9092://localhost:{port}\ninter.broker.listener.name=PLAIN-9092"
        ),
    );
    broker.start("on");
    let mut application = broker.application(&format!("localhost:{port}"));
    for (switch, topic) in [("off", "java"), ("on", "kraftd"), ("off", "returned")] {
        switch_all(&mut controllers, switch);
        broker.wait_until_started();
        application.tell(&format!("create {topic} 0"));
        application.tell("write");
        application.tell("read old");
        assert!(
            !controllers[0]
                .log()
                .contains(key.lines().nth(1).expect("a key"))
        );
        describes_its_file(&controllers[0]);
        if switch == "on" {
            controllers
                .iter()
                .for_each(|it| reports_without_the_api(it, &api));
        }
    }
    application.tell("read new");
}

/// The operator restarts a pod whose settings differ from its file.
fn describes_its_file(pod: &Container) {
    let values = Values::load(&pod.path(FILE), &[], &Environment(pod.variables.clone()));
    let node = values.and_then(Identity::of).expect("a node");
    let (own, request) = (
        node.own_voter().expect("a voter"),
        requests::describe((4, &node.node_id.to_string()), None, false, false),
    );
    let answer = Connector::of(&node, Duration::from_secs(30))
        .connect((&own.host, own.port))
        .and_then(|mut it| it.exchange(&request, 4));
    let Ok(Response::DescribeConfigs(answer)) = answer else {
        panic!("{answer:?}")
    };
    let configs = &answer.results[0].configs;
    assert!(
        configs
            .iter()
            .any(|it| it.name == "principal.builder.class" && !it.is_sensitive),
        "{answer:?}"
    );
    for config in configs
        .iter()
        .filter(|it| node.values.is_set(&it.name) && !it.is_sensitive)
    {
        assert_eq!(
            config.value.as_deref(),
            node.values.set_text(&config.name),
            "{}",
            config.name
        );
    }
    assert!(!format!("{answer:?}").contains("PRIVATE KEY"));
}

fn reports_without_the_api(pod: &Container, api: &SecretsApi) {
    api.state().failures.extend(["503 Service Unavailable"; 10]);
    let mut status = new_command(testing::kraftd());
    status.arg("status").arg(pod.path(FILE));
    let report = run_to_end("kraftd status", status);
    assert!(
        report.contains("according to node") && !report.contains("\n! "),
        "{report}"
    );
    api.state().failures.clear();
}
