//! Three nodes with both roles, which Kafka's `KafkaDockerWrapper` configures from variables.

use super::{Container, STARTED, switch_all};
use crate::{cluster::turn, kafka, process::free_port};

const SCRIPT: &str = "mkdir -p default mounted final
    touch final/server.properties
    for name in log4j2 tools-log4j2; do echo 'Configuration: {Loggers: {Root: {level: INFO}, Logger: []}}' >default/$name.yaml; done
    $JAVA kafka.docker.KafkaDockerWrapper setup --default-configs-dir default --mounted-configs-dir mounted \
        --final-configs-dir final >setup 2>&1 || grep 'already formatted' setup || { cat setup; exit 1; }
    exec $JAVA kafka.Kafka final/server.properties";

#[test]
fn nodes_with_both_roles_switch_to_kraftd_and_back() {
    let _turn = turn();
    let addresses = [1, 2, 3].map(|id| (id, free_port(), free_port()));
    let voters = addresses
        .map(|(id, port, _)| format!("{id}@127.0.0.1:{port}"))
        .join(",");
    let mut nodes = addresses.map(|(id, controller, broker)| {
        let mut node = Container::new(SCRIPT, &kafka::classpath(kafka::RELEASE));
        for (name, value) in [
            ("NODE_ID", id.to_string().as_str()),
            ("PROCESS_ROLES", "broker,controller"),
            ("CONTROLLER_QUORUM_VOTERS", &voters),
            ("CONTROLLER_LISTENER_NAMES", "CONTROLLER"),
            (
                "LISTENERS",
                &format!("PLAINTEXT://127.0.0.1:{broker},CONTROLLER://127.0.0.1:{controller}"),
            ),
            ("LOG_DIRS", &node.path("data").to_string_lossy()),
            ("LOG_CLEANER_DEDUPE_BUFFER_SIZE", "2097152"),
            ("OFFSETS_TOPIC_NUM_PARTITIONS", "1"),
            ("GROUP_INITIAL_REBALANCE_DELAY_MS", "0"),
        ] {
            node.variables
                .insert(format!("KAFKA_{name}"), value.to_owned());
        }
        node
    });
    let mut application = nodes[0].application(
        &addresses
            .map(|(_, _, port)| format!("127.0.0.1:{port}"))
            .join(","),
    );
    for (switch, topic) in [
        ("off", "java 1 2 3"),
        ("on", "kraftd 2"),
        ("off", "returned 3 1"),
    ] {
        switch_all(&mut nodes, switch);
        application.tell(&format!("create {topic}"));
        application.tell("write");
        application.tell("read old");
        assert!(
            nodes
                .iter()
                .all(|it| it.log().matches(STARTED).count() == 1)
        );
    }
    application.tell("read new");
}
