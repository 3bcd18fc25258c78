//! Shows where the point of no return is, with brokers that keep Kafka 3.9.

use std::fs;

use kraftd::log::zookeeper::Directories;
use testing::{cluster::shared_turn, zookeeper::LAST_RELEASE};

use super::old_cluster::{BACKUP, OldCluster, new_file, old_file};

const BROKERS: [i32; 3] = [1, 2, 3];
const STARTED: &str = "Kafka Server started";

#[test]
#[ignore = "takes two minutes"]
fn the_way_back_ends_when_a_broker_reads_the_metadata() {
    let _turn = shared_turn();
    let mut cluster = OldCluster::start(LAST_RELEASE, 3);
    cluster.tell(&["create orders 1,2,3", "send orders"]);
    let controller = cluster.write_new_files(&BROKERS, &[3001]).remove(0);
    let prepare = |cluster: &mut OldCluster| {
        // Broker 3 is the last one in sync.
        BROKERS
            .into_iter()
            .for_each(|id| cluster.stop(&old_file(id)));
        cluster.import();
        BROKERS.map(new_file).iter().for_each(|it| {
            _ = cluster.kraftd(&format!("import-zookeeper {it} --prepare {BACKUP}"))
        });
    };

    // The operator follows a tutorial, and starts an empty controller.
    prepare(&mut cluster);
    let meta = fs::read_to_string(cluster.path("disks/1/a/meta.properties")).expect("the file");
    let cluster_id = meta
        .lines()
        .find_map(|it| it.strip_prefix("cluster.id="))
        .expect("an id");
    cluster.kraftd(&format!(
        "storage format -t {cluster_id} -c {controller} --release-version 3.9"
    ));
    cluster.launch_kraftd(LAST_RELEASE, &controller);
    let file = cluster.path(&new_file(3));
    let text = fs::read_to_string(&file).expect("the file");
    fs::write(
        &file,
        format!(
            "{text}initial.broker.registration.timeout.ms=10000\nserver.max.startup.time.ms=15000\n"
        ),
    )
    .expect("writes");
    cluster.launch_java(LAST_RELEASE, &new_file(3));
    cluster.wait_for_log(&new_file(3), "Exiting Kafka|fatal fault");
    cluster.kill(&new_file(3));
    fs::write(&file, text).expect("writes");
    cluster.try_kraftd(&format!("status {controller}"));
    cluster.stop(&controller);
    BROKERS
        .map(new_file)
        .iter()
        .for_each(|it| _ = cluster.kraftd(&format!("import-zookeeper {it} --undo")));
    cluster.start_old(&BROKERS);
    cluster.wait_for_answer("out-of-sync", "[]");
    assert_eq!(cluster.ask("differences"), "[]");

    // The brokers start, and no client writes.
    prepare(&mut cluster);
    run_on_kraftd(&mut cluster, &controller, &[]);
    assert_eq!(cluster.ask("differences"), "[]");

    // Clients write while broker 3 is down. ZooKeeper still takes it for the only one in sync.
    fs::remove_dir_all(cluster.path("controllers")).expect("deletes");
    prepare(&mut cluster);
    run_on_kraftd(&mut cluster, &controller, &["send orders"]);
    assert_eq!(cluster.ask("differences"), "[orders-0 has 10 of 20]");
}

/// Runs the cluster on kraftd. Then returns to ZooKeeper, although `--undo` refuses that.
fn run_on_kraftd(cluster: &mut OldCluster, controller: &str, without_broker_3: &[&str]) {
    cluster.kraftd(&format!("import-zookeeper {controller} --prepare {BACKUP}"));
    cluster.launch_kraftd(LAST_RELEASE, controller);
    BROKERS
        .map(new_file)
        .iter()
        .for_each(|it| cluster.launch_java(LAST_RELEASE, it));
    BROKERS
        .map(new_file)
        .iter()
        .for_each(|it| cluster.wait_for_log(it, STARTED));
    cluster.wait_for_answer("out-of-sync", "[]");
    cluster.stop(&new_file(3));
    cluster.tell(without_broker_3);
    for file in [&new_file(2), &new_file(1), controller] {
        cluster.stop(file);
    }
    let refusal = cluster.refusal(&format!("import-zookeeper {controller} --prepare {BACKUP}"));
    assert!(refusal.contains("past the point of no return"), "{refusal}");
    for id in BROKERS {
        let refusal = cluster.refusal(&format!("import-zookeeper {} --undo", new_file(id)));
        assert!(refusal.contains("past the point of no return"), "{refusal}");
        let dirs = ["a/__cluster_metadata-1", "a", "b"]
            .map(|disk| cluster.path(&format!("disks/{id}/{disk}")));
        assert!(
            Directories::lock(dirs.into())
                .and_then(|it| it.undo())
                .expect("undoes")
        );
    }
    cluster.start_old(&BROKERS);
    cluster.wait_for_answer("out-of-sync", "[]");
}
