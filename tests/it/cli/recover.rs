//! `kraftd recover` with three controllers, of which two lose their disks.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Output, Stdio},
    time::Duration,
};

use kraftd::{
    client::connection::Connector,
    protocol::{
        api::Response,
        messages::incremental_alter_configs::{
            AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
        },
    },
};
use testing::{
    limit::{RunInTime, WaitInTime},
    process::new_command,
};

use crate::cli::home::{CLUSTER_ID, free_ports, text, wait_until};

/// Committed before the disks are lost.
const VALUE: &str = "86400123";

struct Quorum {
    dir: tempfile::TempDir,
    ports: [u16; 3],
    running: [Option<Child>; 3],
    is_dynamic: bool,
}

impl Quorum {
    /// Formats three controllers, starts them, and commits something.
    fn start(is_dynamic: bool) -> Quorum {
        let mut quorum = Quorum {
            dir: tempfile::tempdir().expect("a folder"),
            ports: free_ports(),
            running: [None, None, None],
            is_dynamic,
        };
        let ids = ["B", "C", "D"].map(|letter| letter.repeat(21) + "A");
        let address = |at: usize| format!("localhost:{}", quorum.ports[at]);
        let voter = |at: usize| format!("{}@{}", at + 1, address(at));
        let all = |each: &dyn Fn(usize) -> String| [0, 1, 2].map(each).join(",");
        let voters = match is_dynamic {
            true => format!(
                "controller.quorum.bootstrap.servers={}\ncontroller.quorum.auto.join.enable=true",
                all(&address)
            ),
            false => format!("controller.quorum.voters={}", all(&voter)),
        };
        let first = all(&|at| format!("{}:{}", voter(at), ids[at]));
        for at in 0..3 {
            let properties = format!(
                "process.roles=controller\nnode.id={}\n{voters}\ncontroller.listener.names=CONTROLLER\n\
                 listeners=CONTROLLER://{}\nlog.dirs={}\n",
                at + 1,
                address(at),
                quorum.data(at).display()
            );
            fs::write(quorum.file(at), properties).expect("writes");
            match is_dynamic {
                true => quorum.format(at, &["--initial-controllers", &first]),
                false => quorum.format(at, &[]),
            }
        }
        for at in 0..3 {
            quorum.start_node(at);
        }
        wait_until("a write", || quorum.write());
        wait_until("three equal logs", || {
            let status = text(&quorum.kraftd(&["status", "--json"], 0, &[]).stdout);
            status.matches("\"lag\": 0").count() == 3
        });
        // The nodes save this when their disks have time.
        wait_until("a note of what is committed", || {
            let report = text(&quorum.kraftd(&["recover"], 0, &[]).stdout);
            report.contains("committed: at least up to offset ")
        });
        quorum
    }

    fn data(&self, at: usize) -> PathBuf {
        self.dir.path().join(format!("data-{}", at + 1))
    }

    fn file(&self, at: usize) -> PathBuf {
        self.dir.path().join(format!("{}.properties", at + 1))
    }

    /// Runs a command with the file of a node.
    fn kraftd(&self, command: &[&str], at: usize, further: &[&str]) -> Output {
        let mut kraftd = new_command(env!("CARGO_BIN_EXE_kraftd"));
        kraftd.args(command).arg(self.file(at)).args(further);
        kraftd.output_in_time().expect("kraftd runs")
    }

    fn format(&self, at: usize, options: &[&str]) {
        let format = ["storage", "format", "-t", CLUSTER_ID, "-c"];
        let formatted = self.kraftd(&format, at, options);
        assert!(formatted.status.success(), "{formatted:?}");
    }

    fn start_node(&mut self, at: usize) {
        let log = File::create(self.dir.path().join(format!("{}.log", at + 1)));
        let mut kraftd = new_command(env!("CARGO_BIN_EXE_kraftd"));
        kraftd.arg("server").arg(self.file(at));
        kraftd.stdout(log.expect("a log")).stderr(Stdio::null());
        self.running[at] = Some(kraftd.spawn().expect("starts"));
    }

    fn kill_all(&mut self) {
        for mut node in self.running.iter_mut().filter_map(Option::take) {
            node.kill().expect("our child");
            node.wait_in_time().expect("our child");
        }
    }

    /// Replaces the disk of a node by an empty one.
    fn lose_disk(&self, at: usize) {
        fs::remove_dir_all(self.data(at)).expect("deletes");
        let options: &[&str] = match self.is_dynamic {
            true => &["--no-initial-controllers"],
            false => &[],
        };
        self.format(at, options);
    }

    /// Commits a configuration. Returns whether one of the controllers leads and has done so.
    fn write(&self) -> bool {
        let value = AlterableConfig {
            name: "log.retention.ms".to_owned(),
            value: Some(VALUE.to_owned()),
            ..Default::default()
        };
        const OF_BROKERS: i8 = 4;
        let resource = AlterConfigsResource {
            resource_type: OF_BROKERS,
            configs: vec![value],
            ..Default::default()
        };
        let request = IncrementalAlterConfigsRequest {
            resources: vec![resource],
            ..Default::default()
        };
        let request = request.into();
        let connector = Connector::new(Duration::from_secs(2));
        self.ports.iter().any(|port| {
            let answer = connector.ask(("localhost", *port), &request, 1);
            match answer {
                Ok(Response::IncrementalAlterConfigs(answer)) => {
                    answer.responses.iter().all(|it| it.error_code.is_ok())
                        && !answer.responses.is_empty()
                }
                _ => false,
            }
        })
    }

    fn is_leading(&self, at: usize) -> bool {
        self.kraftd(&["status"], at, &["--timeout", "1000"])
            .status
            .success()
    }

    fn has_value(&self, at: usize) -> bool {
        let dump = new_command(env!("CARGO_BIN_EXE_kraftd"))
            .args(["dump", "--records"])
            .arg(self.data(at))
            .output_in_time();
        text(&dump.expect("kraftd runs").stdout).contains(VALUE)
    }

    /// Runs `recover` without and then with the decision that it names. Returns what it says to do next.
    #[track_caller]
    fn recover(&self, at: usize, copies: &[&str]) -> String {
        let report = self.kraftd(&["recover"], at, copies);
        let told = text(&report.stdout);
        assert!(report.status.success(), "{report:?}");
        assert!(told.contains("committed: at least up to offset "), "{told}");
        let (_, offset) = told
            .rsplit_once("--accept-loss-from ")
            .unwrap_or_else(|| panic!("{told}"));
        let decision = format!("--accept-loss-from={}", offset.trim());
        let done = self.kraftd(&["recover"], at, &[copies, &[&decision[..]]].concat());
        assert!(done.status.success(), "{done:?}");
        text(&done.stdout)
    }

    #[track_caller]
    fn assert_refused(&self, at: usize, further: &[&str], why: &str) {
        let refused = self.kraftd(&["recover"], at, further);
        assert_eq!(refused.status.code(), Some(1), "{refused:?}");
        let told = text(&refused.stderr);
        assert!(
            told.contains("Nothing was changed") && told.contains(why),
            "{told}"
        );
    }
}

impl Drop for Quorum {
    fn drop(&mut self) {
        self.kill_all();
    }
}

fn copy(from: &Path, to: &Path) {
    let copied = new_command("cp")
        .arg("-r")
        .args([from, to])
        .status_in_time();
    assert!(copied.expect("cp runs").success());
}

#[test]
fn static_voters_recover_from_one_log() {
    let mut quorum = Quorum::start(false);
    quorum.assert_refused(0, &["--accept-loss-from=1"], "Node 1 is running on");
    quorum.kill_all();
    let other = quorum.data(1).display().to_string();
    let whole = "No recovery is needed: enough voters have intact logs to elect a leader (1 and 2)";
    quorum.assert_refused(0, &[&other[..], "--accept-loss-from=1"], whole);
    quorum.lose_disk(1);
    quorum.lose_disk(2);
    quorum.start_node(2);
    wait_until("the other controller", || {
        let report = quorum.kraftd(&["recover"], 0, &[]);
        text(&report.stdout).contains("Other controllers are running: 3")
    });
    quorum.kill_all();
    quorum.assert_refused(0, &["--accept-loss-from=1"], "The best log ends at offset ");

    let partition = quorum.data(0).join("orders-0");
    fs::create_dir(&partition).expect("creates");
    fs::write(partition.join("00000000000000000000.log"), "").expect("writes");
    let reason = "orders-0 belongs to a Java broker";
    quorum.assert_refused(0, &["--accept-loss-from=1"], reason);
    fs::remove_dir_all(partition).expect("deletes");

    let next = quorum.recover(0, &[]);
    assert!(
        next.contains("copy this log to 1 more of these voters: 2 and 3"),
        "{next}"
    );
    let copied = quorum.dir.path().join("copied");
    copy(&quorum.data(0).join("__cluster_metadata-0"), &copied);
    let next = quorum.recover(1, &[&copied.display().to_string()[..]]);
    assert!(
        next.contains("\n1. Start the controllers that have the log"),
        "{next}"
    );
    quorum.start_node(0);
    quorum.start_node(1);
    wait_until("a leader", || quorum.is_leading(0));
    quorum.start_node(2);
    wait_until("the copy of the third voter", || quorum.has_value(2));
    wait_until("a write", || quorum.write());
}

#[test]
fn a_voter_in_the_log_recovers_as_the_only_voter() {
    let mut quorum = Quorum::start(true);
    quorum.kill_all();
    quorum.lose_disk(1);
    quorum.lose_disk(2);
    let next = quorum.recover(0, &[]);
    assert!(next.contains("It is now the only voter"), "{next}");
    quorum.start_node(0);
    wait_until("a leader", || quorum.is_leading(0));
    assert!(quorum.has_value(0));
    // It joins by itself, because of its configuration.
    quorum.start_node(1);
    wait_until("two voters", || {
        let status = quorum.kraftd(&["status"], 0, &["--timeout", "1000"]);
        text(&status.stdout).contains("2 of 2 voters available")
    });
    assert!(quorum.has_value(1));
}
