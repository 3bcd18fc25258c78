//! Three controllers whose disks a test can lose, copy and recover.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Output},
    time::Duration,
};

use kraftd::{
    client::connection::Connector,
    log::lost_majority::Survivor,
    protocol::messages::incremental_alter_configs::{
        AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
    },
};
use testing::{
    limit::{RunInTime, WaitInTime},
    process::new_command,
};

use crate::cli::home::{CLUSTER_ID, free_ports, text, wait_until};

/// Committed before the disks are lost.
pub const VALUE: &str = "86400123";

pub struct Quorum {
    pub dir: tempfile::TempDir,
    pub ports: [u16; 3],
    running: [Option<Child>; 3],
    pub is_dynamic: bool,
}

impl Quorum {
    /// Formats three controllers, starts them, and commits something.
    pub fn start(is_dynamic: bool) -> Quorum {
        Quorum::start_with(is_dynamic, "")
    }

    /// The same, with further lines in the files.
    pub fn start_with(is_dynamic: bool, lines: &str) -> Quorum {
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
                 listeners=CONTROLLER://{}\nlog.dirs={}\n{lines}",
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

    pub fn data(&self, at: usize) -> PathBuf {
        self.dir.path().join(format!("data-{}", at + 1))
    }

    pub fn file(&self, at: usize) -> PathBuf {
        self.dir.path().join(format!("{}.properties", at + 1))
    }

    /// Runs a command with the file of a node.
    pub fn kraftd(&self, command: &[&str], at: usize, further: &[&str]) -> Output {
        let mut kraftd = new_command(env!("CARGO_BIN_EXE_kraftd"));
        kraftd.args(command).arg(self.file(at)).args(further);
        kraftd.output_in_time().expect("kraftd runs")
    }

    pub fn format(&self, at: usize, options: &[&str]) {
        let format = ["storage", "format", "-t", CLUSTER_ID, "-c"];
        let formatted = self.kraftd(&format, at, options);
        assert!(formatted.status.success(), "{formatted:?}");
    }

    pub fn start_node(&mut self, at: usize) {
        let log = File::create(self.log_file(at)).expect("a log");
        let mut kraftd = new_command(env!("CARGO_BIN_EXE_kraftd"));
        kraftd.arg("server").arg(self.file(at));
        kraftd.stdout(log.try_clone().expect("a log")).stderr(log);
        self.running[at] = Some(kraftd.spawn().expect("starts"));
    }

    fn log_file(&self, at: usize) -> PathBuf {
        self.dir.path().join(format!("{}.log", at + 1))
    }

    /// Returns the log of a node's newest process.
    pub fn log(&self, at: usize) -> String {
        fs::read_to_string(self.log_file(at)).unwrap_or_default()
    }

    pub fn is_started(&self, at: usize) -> bool {
        self.running[at].is_some()
    }

    /// Returns whether a node has exited by itself since this was last asked.
    pub fn has_exited(&mut self, at: usize) -> bool {
        let has_exited = |node: &mut Child| node.try_wait().expect("our child").is_some();
        self.running[at].take_if(has_exited).is_some()
    }

    pub fn kill_all(&mut self) {
        (0..3).for_each(|at| self.kill(at));
    }

    pub fn kill(&mut self, at: usize) {
        if let Some(mut node) = self.running[at].take() {
            node.kill().expect("our child");
            node.wait_in_time().expect("our child");
        }
    }

    /// Replaces the disk of a node by an empty one.
    pub fn lose_disk(&self, at: usize) {
        fs::remove_dir_all(self.data(at)).expect("deletes");
        let options: &[&str] = match self.is_dynamic {
            true => &["--no-initial-controllers"],
            false => &[],
        };
        self.format(at, options);
    }

    /// Commits a configuration. Returns whether one of the controllers leads and has done so.
    pub fn write(&self) -> bool {
        self.write_value(VALUE)
    }

    pub fn write_value(&self, value: &str) -> bool {
        let value = AlterableConfig {
            name: "log.retention.ms".to_owned(),
            value: Some(value.to_owned()),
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
        let connector = Connector::new(Duration::from_secs(2));
        self.ports.iter().any(|port| {
            let answer = connector.ask(("localhost", *port), request.clone(), 1);
            answer.is_ok_and(|it| matches!(&it.responses[..], [only] if only.error_code.is_ok()))
        })
    }

    pub fn is_leading(&self, at: usize) -> bool {
        self.kraftd(&["status"], at, &["--timeout", "1000"])
            .status
            .success()
    }

    pub fn has_value(&self, at: usize) -> bool {
        self.records(at).contains(VALUE)
    }

    pub fn records(&self, at: usize) -> String {
        let dump = new_command(env!("CARGO_BIN_EXE_kraftd"))
            .args(["dump", "--records"])
            .arg(self.data(at))
            .output_in_time();
        text(&dump.expect("kraftd runs").stdout)
    }

    /// Returns the first producer id that a node's log has not given out.
    pub fn next_producer_id(&self, at: usize) -> i64 {
        Survivor::read(&self.data(at)).map_or(0, |log| log.next_producer_id)
    }

    /// Runs `recover` without and then with the decision that it names. Returns what it says to do next.
    #[track_caller]
    pub fn recover(&self, at: usize, copies: &[&str]) -> String {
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
    pub fn assert_refused(&self, at: usize, further: &[&str], why: &str) {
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

pub fn copy(from: &Path, to: &Path) {
    let copied = new_command("cp")
        .arg("-r")
        .args([from, to])
        .status_in_time();
    assert!(copied.expect("cp runs").success());
}
