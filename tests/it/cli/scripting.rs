//! What scripts rely on: `status --wait`, the ways to name a cluster, and commands that work at every metadata.version.

use std::{
    fs,
    os::unix::process::CommandExt,
    process::{Output, Stdio},
    thread,
};

use kraftd::{procfs, supervisor::as_owner};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use testing::{
    cluster::{Cluster, Kind, Settings},
    isolate,
    kafka::NEWEST_VERSION,
    limit::{RunInTime, WaitInTime},
    needs,
    process::{Process, new_command},
    requests,
    users::{NOBODY, copy_kraftd, give_to_plain_user},
};

use super::{
    home::{Node, kraftd, wait_until},
    inspect::{create, fence, remote, send, start},
    moves::{says, with_brokers},
};

fn run(words: &[&str], variables: &[(&str, &str)]) -> Output {
    let output = kraftd(words)
        .envs(variables.iter().copied())
        .output_in_time();
    output.expect("runs")
}

#[test]
fn status_waits_until_every_voter_has_caught_up() {
    let (mut cluster, _) = start(3, &[]);
    says(
        &remote(&cluster, "status --wait --timeout 60s"),
        0,
        "3 of 3 voters",
    );
    let file = cluster.controllers[1].properties().display().to_string();
    cluster.controllers[1].kill();
    // The leader still shows a lag of 0 for that voter.
    says(
        &run(&["status", &file, "--wait", "--timeout", "1s"], &[]),
        1,
        "Timed out",
    );
    says(
        &remote(&cluster, "status --wait --timeout 1s"),
        1,
        "Timed out",
    );
    thread::scope(|scope| {
        let waiting = scope.spawn(|| run(&["status", &file, "--wait", "--timeout", "60s"], &[]));
        cluster.write("log.retention.ms", "86400000");
        assert!(!waiting.is_finished());
        cluster.controllers[1].start();
        says(&waiting.join().expect("ends"), 0, "3 of 3 voters");
    });
}

#[test]
fn variables_and_both_forms_of_the_file_name_a_cluster() {
    let (cluster, _) = start(1, &[]);
    let (address, file) = (
        cluster.controllers[0].address().to_string(),
        cluster.controllers[0].properties(),
    );
    let [file, backup, login] = [
        file,
        cluster.folder().join("backup"),
        cluster.folder().join("login"),
    ]
    .map(|it| it.display().to_string());
    let (here, nowhere) = (
        [("KRAFTD_BOOTSTRAP_CONTROLLER", &*format!("\"{address}\"\r"))],
        [("KRAFTD_BOOTSTRAP_CONTROLLER", "127.0.0.1:1")],
    );
    let _fetching = cluster.keep_fetching(&[101, 102, 103]);
    let commands: [&[&str]; 9] = [
        &["status"],
        &["broker", "list"],
        &["broker", "can-stop", "101"],
        &["broker", "drain", "101"],
        &["broker", "unregister", "7"],
        &["partition", "list"],
        &["history"],
        &["rebalance"],
        &["backup", &backup],
    ];
    for words in commands {
        says(&run(words, &here), 0, "");
        says(&run(&[words, &[&file]].concat(), &nowhere), 0, "");
        says(&run(&[words, &["-c", &file]].concat(), &nowhere), 0, "");
    }
    says(&run(&["check"], &here), 0, "can replace");
    says(&run(&["dump"], &here), 0, "REGISTER_BROKER");
    says(&run(&["config", &file], &[]), 0, "node.id=1");
    says(
        &run(&["recover", "-c", &file], &[]),
        0,
        "No recovery is needed",
    );
    says(&run(&["backup", "-c", &file], &[]), 1, "required");
    says(
        &run(&["status"], &[("KRAFTD_BOOTSTRAP_CONTROLLER", "host")]),
        1,
        "KRAFTD_BOOTSTRAP_CONTROLLER=host: expected",
    );
    says(
        &run(&["status"], &[here[0], ("KRAFTD_COMMAND_CONFIG", &login)]),
        1,
        &login,
    );
}

#[test]
fn each_command_works_at_the_oldest_and_the_newest_metadata_version() {
    for version in ["3.3-IV3", NEWEST_VERSION] {
        let settings = Settings::new(Kind::Kraftd, 1, 0).at_version(version);
        let cluster = Cluster::start(&settings.with("broker.session.timeout.ms=3600000"));
        (101..=103).for_each(|id| _ = cluster.fake_broker(id));
        create(&cluster, "orders", &[&[101, 102], &[102, 101]], "1");
        let _fetching = cluster.keep_fetching(&[101, 102, 103]);
        for words in [
            "status --wait",
            "broker list",
            "broker can-stop 101",
            "partition list",
            "history",
            "backup backup",
            "dump",
            "check",
            "broker maintain 101",
            "broker resume 101",
            "broker drain 101 --save plan --export moves",
        ] {
            says(&remote(&cluster, words), 0, "");
        }
        let moves = fs::read(cluster.folder().join("moves")).expect("the export");
        let moves: Value = serde_json::from_slice(&moves).expect("JSON");
        let moved = |partition, replicas| json!({"topic": "orders", "partition": partition, "replicas": replicas});
        assert_eq!(
            moves,
            json!({"version": 1, "partitions": [moved(0, [103, 102]), moved(1, [102, 103])]})
        );
        says(
            &with_brokers(&cluster, "broker drain 101 --plan plan --execute"),
            0,
            "No replica is left",
        );
        says(
            &remote(&cluster, "broker drain 101 --cancel"),
            0,
            "is cancelled",
        );
        says(
            &with_brokers(&cluster, "rebalance --execute"),
            0,
            "has ended",
        );
    }
}

#[test]
fn only_a_stopped_broker_without_replicas_is_unregistered() {
    let (cluster, epochs) = start(1, &[]);
    create(&cluster, "orders", &[&[101]], "1");
    fence(&cluster, (101, epochs[0]));
    fence(&cluster, (103, epochs[2]));
    for (id, code, part) in [
        (101, 1, "has replicas"),
        (102, 1, "is running"),
        (103, 0, "no longer registered"),
        (103, 0, "nothing was changed"),
    ] {
        says(
            &remote(&cluster, &format!("broker unregister {id}")),
            code,
            part,
        );
    }
}

#[test]
fn the_exit_code_for_a_monitor_says_whether_clients_are_served() {
    let (mut cluster, epochs) = start(1, &[]);
    create(&cluster, "orders", &[&[101, 102]], "1");
    says(&remote(&cluster, "status --monitor"), 0, "OK: ");
    fence(&cluster, (101, epochs[0]));
    says(
        &remote(&cluster, "status --monitor"),
        1,
        "WARNING: [brokers-down]",
    );
    fence(&cluster, (102, epochs[1]));
    says(
        &remote(&cluster, "status --monitor"),
        2,
        "CRITICAL: [brokers-down]",
    );
    cluster.controllers[0].kill();
    says(
        &remote(&cluster, "status --monitor"),
        2,
        "CRITICAL: [controllers-unreachable]",
    );
    says(
        &run(&["status", "--monitor", "--timeout=x"], &[]),
        3,
        "--timeout",
    );
    says(
        &run(&["status", "--monitor", "missing"], &[]),
        3,
        "UNKNOWN: [not-checked]",
    );
}

#[test]
fn a_monitor_warns_of_a_cluster_without_brokers() {
    let cluster = Cluster::start(&Settings::new(Kind::Kraftd, 1, 0));
    says(
        &remote(&cluster, "status --monitor"),
        1,
        "WARNING: No broker",
    );
}

#[test]
fn wait_includes_the_broker_of_a_node_with_both_roles() {
    let (cluster, epochs) = start(1, &["kraftd.colocated.broker.id=101"]);
    create(&cluster, "orders", &[&[102, 101]], "1");
    let wait = |seconds: u32| remote(&cluster, &format!("status --wait --timeout {seconds}s"));
    // It is active, but does not fetch, as if it had just been killed.
    says(&wait(1), 1, "broker 101 is not running");
    let _fetching = cluster.keep_fetching(&[101]);
    says(&wait(60), 0, "1 of 1 voter available");
    fence(&cluster, (101, epochs[0]));
    says(&wait(1), 1, "broker 101 is not running");
    send(
        &cluster,
        1,
        &requests::heartbeat((101, epochs[0]), i64::MAX, false, false).into(),
    );
    says(&wait(1), 1, "or is not in sync");
}

#[test]
fn wait_does_not_take_a_new_broker_process_for_its_killed_predecessor() {
    let (mut cluster, epochs) = start(1, &["kraftd.colocated.broker.id=101"]);
    cluster.controllers[0].kill();
    cluster.controllers[0].start();
    let wait = |seconds: u32| remote(&cluster, &format!("status --wait --timeout {seconds}s"));
    let _fetching = cluster.keep_fetching(&[101]);
    says(&wait(2), 1, "broker 101 is not running");
    let heartbeat = requests::heartbeat((101, epochs[0]), i64::MAX, false, false);
    send(&cluster, 1, &heartbeat.into());
    says(&wait(60), 0, "1 of 1 voter available");
}

/// Without a file, root's command runs as the user of the node.
#[test]
fn a_command_of_root_keeps_its_directory_and_ends_with_ctrl_c() {
    needs!(Root);
    isolate!();
    let node = Node::new(83, "config/controller.properties", "controller", "").formatted();
    let home = node.home();
    give_to_plain_user(home);
    let program = copy_kraftd(home);
    let mut server = new_command(&program);
    server
        .args(["server", "config/controller.properties"])
        .current_dir(home)
        .uid(NOBODY);
    let _server = Process::start("the node", server, &home.join("log"));
    node.wait_until("serves", || node.serves());
    let typed = |words: &[&str]| {
        let mut command = kraftd(words);
        command.current_dir(home);
        command
    };
    says(
        &typed(&["backup", "relative"])
            .output_in_time()
            .expect("runs"),
        0,
        "Wrote",
    );
    assert!(home.join("relative").exists());

    // The second voter never comes.
    let voters = format!(
        "controller.quorum.voters={}@localhost:{},1@127.0.0.1:1",
        node.id, node.port
    );
    let monitor = typed(&["status", "--monitor", "--override", &voters]).output_in_time();
    says(&monitor.expect("runs"), 2, "CRITICAL");
    let mut waiting = new_command("sh");
    waiting
        .args(["-c", "exec \"$0\" \"$@\" 9<log"])
        .arg(testing::kraftd());
    waiting
        .args(["status", "--wait", "--override", &voters])
        .current_dir(home);
    let mut waiting = waiting.stdout(Stdio::null()).spawn().expect("starts");
    let mut below = Vec::new();
    wait_until("the command of the node's user", || {
        below = procfs::running_descendants(Pid::from_child(&waiting))
            .into_iter()
            .collect();
        // Until its first exec, a child of root has root's command line and files.
        below.iter().any(|it| {
            as_owner::user(*it) == Some(NOBODY)
                && procfs::command_line(*it)
                    .get(1)
                    .is_some_and(|word| word == "status")
        })
    });
    let has_file = |pid: &Pid| {
        let file = fs::read_link(format!("/proc/{}/fd/9", pid.as_raw_nonzero()));
        file.is_ok_and(|it| it.ends_with("log"))
    };
    assert!(has_file(&Pid::from_child(&waiting)) && !below.iter().any(has_file));
    kill_process(Pid::from_child(&waiting), Signal::INT).expect("signals");
    waiting.wait_in_time().expect("ends");
    wait_until("its end", || {
        below
            .iter()
            .all(|it| procfs::stat(*it).is_none_or(|it| !it.runs()))
    });
}
