//! Follows the remedies for the obstacles, warnings and mistakes that ordinary clusters meet.

use std::fs;

use testing::{
    cluster::shared_turn,
    kafka::RELEASE,
    process::{new_command, run_to_end},
    zookeeper::LAST_RELEASE,
};

use super::old_cluster::{BACKUP, OldCluster, from_manual, new_file, old_file};

const CHECK: &str = "import-zookeeper --check old-1.properties";

#[test]
#[ignore = "takes a minute"]
fn each_remedy_removes_its_obstacle() {
    let _turn = shared_turn();
    let mut cluster = OldCluster::start(LAST_RELEASE, 4);
    cluster.tell(&[
        "create orders 1,2 segment.bytes=1000",
        "create doomed 4,1",
        "create bare 1",
        "send orders doomed",
    ]);
    for id in [3, 4] {
        let file = cluster.path(&old_file(id));
        let text = fs::read_to_string(&file).expect("the file");
        fs::write(file, text.replace("for-passwords", &format!("only-{id}"))).expect("writes");
        cluster.stop(&old_file(id));
    }
    cluster.start_old(&[3, 4]);
    cluster.tell(&[
        "set BROKER 3 listener.name.internal.ssl.key.password=a",
        "set BROKER 4 listener.name.internal.ssl.key.password=b",
    ]);
    // ZooKeeper lists a killed broker for some seconds, so a move to it begins.
    cluster.kill(&old_file(4));
    cluster.tell(&["move orders 1,4", "delete doomed"]);
    let address = format!("127.0.0.1:{}/kafka", cluster.zookeeper.port);
    cluster.zookeeper_shell(&format!("{address} delete /config/topics/bare"));

    let stranger = format!("{CHECK} --override broker.id=9 --override log.dirs=other");
    fs::create_dir(cluster.path("other")).expect("creates");
    let ids = "version=0\nbroker.id=9\ncluster.id=second";
    fs::write(cluster.path("other/meta.properties"), ids).expect("writes");
    assert!(
        cluster
            .refusal(&stranger)
            .contains("belongs to cluster second")
    );
    fs::remove_dir_all(cluster.path("other")).expect("removes");

    let report = cluster.refusal(CHECK);
    assert!(report.contains("Found 5 obstacles"), "{report}");
    cluster.tell(&["cancel orders", "set TOPIC orders segment.bytes=1048576"]);
    [1, 2, 3]
        .into_iter()
        .for_each(|id| cluster.stop(&old_file(id)));
    let commands = report
        .lines()
        .filter_map(|it| it.trim().strip_prefix("zookeeper-shell.sh "));
    for command in commands {
        let topic = if command.contains("/config/") {
            "bare"
        } else {
            "doomed"
        };
        cluster.zookeeper_shell(&command.replace("TOPIC", topic).replace("/ID", "/4"));
    }
    let import = format!("import-zookeeper old-1.properties --output {BACKUP}");
    assert!(
        cluster
            .refusal(&import)
            .contains("broker 3: listener.name.internal.ssl.key.password")
    );
    cluster.kraftd(&format!("{import} old-3.properties"));
    cluster.kraftd(&format!("{CHECK} old-3.properties"));
    assert!(
        cluster
            .refusal(&stranger)
            .contains("Broker 9 is not running")
    );
}

#[test]
#[ignore = "takes a minute"]
fn an_unprepared_start_and_unclean_elections_lose_no_message() {
    const STARTED: &str = "Kafka Server started";
    let _turn = shared_turn();
    let mut cluster = OldCluster::start(LAST_RELEASE, 3);
    cluster.tell(&[
        "create orders 1,3 unclean.leader.election.enable=true",
        "send orders",
    ]);
    let controller = cluster.write_new_files(&[1, 2, 3], &[3001]).remove(0);
    cluster.stop(&old_file(1));
    cluster.tell(&["send orders"]);
    [2, 3]
        .into_iter()
        .for_each(|id| cluster.stop(&old_file(id)));
    let report = cluster.import();

    // A start script formats the controller, and starts the only broker that has all messages.
    let cluster_id = report.split(' ').nth(1).expect("the id");
    cluster.kraftd(&format!(
        "storage format -t {cluster_id} -c {controller} -S \
         SCRAM-SHA-256=[name=admin,password=admin-secret]"
    ));
    cluster.launch_kraftd(RELEASE, &controller);
    cluster.launch_java(RELEASE, &new_file(3));
    cluster.wait_for_log(&new_file(3), "No `meta.properties` found");
    cluster.kill(&new_file(3));
    // A file that the operator has written lacks that protection.
    let text = fs::read_to_string(cluster.path(&new_file(3))).expect("the file");
    fs::write(
        cluster.path(&new_file(3)),
        text.replace("\nmetadata.log.dir", "\n#"),
    )
    .expect("writes");
    cluster.launch_java(RELEASE, &new_file(3));
    cluster.wait_for_log(&new_file(3), STARTED);
    [&new_file(3), &controller]
        .into_iter()
        .for_each(|it| cluster.stop(it));
    let prepare = |file: &str| format!("import-zookeeper {file} --prepare {BACKUP}");
    assert!(
        cluster
            .refusal(&prepare(&new_file(3)))
            .contains("A broker has started unprepared")
    );
    for (disk, steps) in [
        ("a", &["for stray", "mv __cluster_metadata-0"][..]),
        ("b", &["for stray"]),
    ] {
        for step in steps {
            let mut shell = new_command("sh");
            shell.args(["-ec", &from_manual(step).replace("ELSEWHERE", "../../..")]);
            shell.current_dir(cluster.path(&format!("disks/3/{disk}")));
            run_to_end(step, shell);
        }
    }
    for file in [&controller, &new_file(1), &new_file(2), &new_file(3)] {
        cluster.kraftd(&prepare(file));
    }

    cluster.launch_kraftd(RELEASE, &controller);
    let remedy = report
        .lines()
        .map(str::trim)
        .find(|it| it.starts_with("kafka-configs.sh"))
        .expect("a remedy");
    for owner in ["--topic orders", "--broker-defaults"] {
        let typed = remedy.replace("--topic TOPIC", owner);
        cluster.tool(RELEASE, &typed, &cluster.address_in(&controller));
    }
    for id in [1, 2, 3] {
        cluster.launch_java(RELEASE, &new_file(id));
        cluster.wait_for_log(&new_file(id), STARTED);
    }
    cluster.wait_for_answer("out-of-sync", "[]");
    assert_eq!(cluster.ask("differences"), "[]");
}
