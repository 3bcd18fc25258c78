//! Follows the remedies for the obstacles that ordinary clusters have.

use std::fs;

use testing::{cluster::shared_turn, zookeeper::LAST_RELEASE};

use super::site::{BACKUP, Site, old_file};

const CHECK: &str = "import-zookeeper --check old-1.properties";

#[test]
#[ignore = "takes a minute"]
fn each_remedy_removes_its_obstacle() {
    let _turn = shared_turn();
    let mut site = Site::start(LAST_RELEASE, 4);
    site.tell(&[
        "create orders 1,2 segment.bytes=1000",
        "create doomed 4,1",
        "create bare 1",
        "send orders doomed",
    ]);
    for id in [3, 4] {
        let file = site.path(&old_file(id));
        let text = fs::read_to_string(&file).expect("the file");
        fs::write(file, text.replace("for-passwords", &format!("only-{id}"))).expect("writes");
        site.stop(&old_file(id));
    }
    site.start_old(&[3, 4]);
    site.tell(&[
        "set BROKER 3 listener.name.internal.ssl.key.password=a",
        "set BROKER 4 listener.name.internal.ssl.key.password=b",
    ]);
    // ZooKeeper lists a killed broker for some seconds, so a move to it begins.
    site.kill(&old_file(4));
    site.tell(&["move orders 1,4", "delete doomed"]);
    let address = format!("127.0.0.1:{}/kafka", site.zookeeper.port);
    site.zookeeper_shell(&format!("{address} delete /config/topics/bare"));

    let report = site.refusal(CHECK);
    assert!(report.contains("Found 5 obstacles"), "{report}");
    site.tell(&["cancel orders", "set TOPIC orders segment.bytes=1048576"]);
    [1, 2, 3]
        .into_iter()
        .for_each(|id| site.stop(&old_file(id)));
    let commands = report
        .lines()
        .filter_map(|it| it.trim().strip_prefix("zookeeper-shell.sh "));
    for command in commands {
        let topic = if command.contains("/config/") {
            "bare"
        } else {
            "doomed"
        };
        site.zookeeper_shell(&command.replace("TOPIC", topic).replace("/ID", "/4"));
    }
    let import = format!("import-zookeeper old-1.properties --output {BACKUP}");
    assert!(
        site.refusal(&import)
            .contains("broker 3: listener.name.internal.ssl.key.password")
    );
    site.kraftd(&format!("{import} old-3.properties"));
    site.kraftd(&format!("{CHECK} old-3.properties"));
}
