//! Shows where the point of no return is, with brokers that keep Kafka 3.9.

use std::fs;

use kraftd::log::zookeeper::Directories;
use testing::{cluster::shared_turn, zookeeper::LAST_RELEASE};

use super::site::{BACKUP, Site, new_file, old_file};

const BROKERS: [i32; 3] = [1, 2, 3];
const STARTED: &str = "Kafka Server started";

#[test]
#[ignore = "takes two minutes"]
fn the_way_back_ends_when_a_broker_reads_the_metadata() {
    let _turn = shared_turn();
    let mut site = Site::start(LAST_RELEASE, 3);
    site.tell(&["create orders 1,2,3", "send orders"]);
    let controller = site.write_new_files(&BROKERS, &[3001]).remove(0);
    let prepare = |site: &mut Site| {
        // Broker 3 is the last one in sync.
        BROKERS.into_iter().for_each(|id| site.stop(&old_file(id)));
        site.import();
        BROKERS
            .map(new_file)
            .iter()
            .for_each(|it| _ = site.kraftd(&format!("import-zookeeper {it} --prepare {BACKUP}")));
    };

    // The operator follows a tutorial, and starts an empty controller.
    prepare(&mut site);
    let meta = fs::read_to_string(site.path("disks/1/a/meta.properties")).expect("the file");
    let cluster_id = meta
        .lines()
        .find_map(|it| it.strip_prefix("cluster.id="))
        .expect("an id");
    site.kraftd(&format!(
        "storage format -t {cluster_id} -c {controller} --release-version 3.9"
    ));
    site.launch_kraftd(LAST_RELEASE, &controller);
    let file = site.path(&new_file(3));
    let text = fs::read_to_string(&file).expect("the file");
    fs::write(
        &file,
        format!(
            "{text}initial.broker.registration.timeout.ms=10000\nserver.max.startup.time.ms=15000\n"
        ),
    )
    .expect("writes");
    site.launch_java(LAST_RELEASE, &new_file(3));
    site.wait_for_log(&new_file(3), "Exiting Kafka|fatal fault");
    site.kill(&new_file(3));
    fs::write(&file, text).expect("writes");
    site.try_kraftd(&format!("status {controller}"));
    site.stop(&controller);
    BROKERS
        .map(new_file)
        .iter()
        .for_each(|it| _ = site.kraftd(&format!("import-zookeeper {it} --undo")));
    site.start_old(&BROKERS);
    site.wait_for_answer("out-of-sync", "[]");
    assert_eq!(site.ask("differences"), "[]");

    // The brokers start, and no client writes.
    prepare(&mut site);
    run_on_kraftd(&mut site, &controller, &[]);
    assert_eq!(site.ask("differences"), "[]");

    // Clients write while broker 3 is down. ZooKeeper still takes it for the only one in sync.
    fs::remove_dir_all(site.path("controllers")).expect("deletes");
    prepare(&mut site);
    run_on_kraftd(&mut site, &controller, &["send orders"]);
    assert_eq!(site.ask("differences"), "[orders-0 has 10 of 20]");
}

/// Runs the cluster on kraftd. Then returns to ZooKeeper, although `--undo` refuses that.
fn run_on_kraftd(site: &mut Site, controller: &str, without_broker_3: &[&str]) {
    site.kraftd(&format!("import-zookeeper {controller} --prepare {BACKUP}"));
    site.launch_kraftd(LAST_RELEASE, controller);
    BROKERS
        .map(new_file)
        .iter()
        .for_each(|it| site.launch_java(LAST_RELEASE, it));
    BROKERS
        .map(new_file)
        .iter()
        .for_each(|it| site.wait_for_log(it, STARTED));
    site.wait_for_answer("out-of-sync", "[]");
    site.stop(&new_file(3));
    site.tell(without_broker_3);
    for file in [&new_file(2), &new_file(1), controller] {
        site.stop(file);
    }
    let refusal = site.refusal(&format!("import-zookeeper {controller} --prepare {BACKUP}"));
    assert!(refusal.contains("past the point of no return"), "{refusal}");
    for id in BROKERS {
        let refusal = site.refusal(&format!("import-zookeeper {} --undo", new_file(id)));
        assert!(refusal.contains("past the point of no return"), "{refusal}");
        let dirs = ["a/__cluster_metadata-1", "a", "b"]
            .map(|disk| site.path(&format!("disks/{id}/{disk}")));
        assert!(
            Directories::lock(dirs.into())
                .and_then(|it| it.undo())
                .expect("undoes")
        );
    }
    site.start_old(&BROKERS);
    site.wait_for_answer("out-of-sync", "[]");
}
