//! The first start of a broker in KRaft mode goes wrong.

use testing::{
    cluster::{START_TIMEOUT, shared_turn},
    kafka::{self, RELEASE},
    process::{run_to_end, wait_for},
    zookeeper::LAST_RELEASE,
};

use super::old_cluster::{BACKUP, OldCluster, new_file, old_file};

const BROKERS: [i32; 3] = [1, 2, 3];
const STARTED: &str = "Kafka Server started";

#[test]
#[ignore = "takes two minutes"]
fn a_broker_that_was_formatted_instead_of_prepared_empties_no_replica() {
    let _turn = shared_turn();
    let mut cluster = OldCluster::start(LAST_RELEASE, 3);
    cluster.tell(&["create orders 1,2,3", "send orders"]);
    let controller = cluster.write_new_files(&BROKERS, &[3001]).remove(0);
    // Broker 3 is the last one in sync.
    BROKERS.iter().for_each(|id| cluster.stop(&old_file(*id)));
    let imported = cluster.import();
    let prepare = |cluster: &OldCluster, file: &str| {
        cluster.kraftd(&format!("import-zookeeper {file} --prepare {BACKUP}"));
    };
    for file in [&new_file(1), &new_file(2), &controller] {
        prepare(&cluster, file);
    }
    // The start script of an image does this.
    let mut format = kafka::jvm(RELEASE, &[], kafka::main_class("kafka-storage", RELEASE));
    let cluster_id = imported.split(' ').nth(1).expect("an id");
    format.args(["format", "-g", &format!("--cluster-id={cluster_id}"), "-c"]);
    format.arg(cluster.path(&new_file(3)));
    run_to_end("kafka-storage.sh", format);

    cluster.launch_kraftd(RELEASE, &controller);
    for id in BROKERS {
        cluster.launch_java(RELEASE, &new_file(id));
    }
    for (id, line) in [(1, STARTED), (2, STARTED), (3, "INVALID_REGISTRATION")] {
        cluster.wait_for_log(&new_file(id), line);
    }
    wait_for("the remedy", START_TIMEOUT, || {
        let (_, text) = cluster.try_kraftd(&format!("status {controller}"));
        text.contains("--prepare").then_some(()).ok_or(text)
    });

    cluster.stop(&new_file(3));
    prepare(&cluster, &new_file(3));
    cluster.launch_java(RELEASE, &new_file(3));
    cluster.wait_for_log(&new_file(3), STARTED);
    cluster.wait_for_answer("out-of-sync", "[]");
    assert_eq!(cluster.ask("differences"), "[]");
}
