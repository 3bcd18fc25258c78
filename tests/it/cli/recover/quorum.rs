//! Three controllers whose disks a test can lose, copy and recover.

use std::{
    fs::{self},
    path::{Path, PathBuf},
    process::Output,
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
    cluster::{Cluster, Kind, Settings},
    limit::RunInTime,
    process::new_command,
};

use crate::cli::home::{CLUSTER_ID, text, wait_until};

/// Committed before the disks are lost.
pub const VALUE: &str = "86400123";

pub struct Quorum {
    pub cluster: Cluster,
    pub ports: [u16; 3],

    pub is_dynamic: bool,
}

impl Quorum {
    /// Formats three controllers, starts them, and commits something.
    pub fn start(is_dynamic: bool) -> Quorum {
        Quorum::start_with(is_dynamic, "")
    }

    /// The same, with further lines in the files.
    pub fn start_with(is_dynamic: bool, lines: &str) -> Quorum {
        let settings = Settings {
            cluster_id: CLUSTER_ID.to_owned(),
            host: Some("localhost"),
            voters_in_log: is_dynamic,
            format_arguments: Vec::new(),
            ..Settings::new(Kind::Kraftd, 3, 0)
        };
        let joins = format!("controller.quorum.auto.join.enable={is_dynamic}");
        let cluster = Cluster::format(&settings.with(&joins).with(lines));
        let ports = [0, 1, 2].map(|at| cluster.controllers[at].port);
        let mut quorum = Quorum {
            cluster,
            ports,
            is_dynamic,
        };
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
        self.cluster.controllers[at].data()
    }

    pub fn file(&self, at: usize) -> PathBuf {
        self.cluster.controllers[at].properties()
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
        let node = &mut self.cluster.controllers[at];
        fs::write(node.log(), "").expect("an empty log");
        node.start();
    }

    /// Returns the log of a node's newest process.
    pub fn log(&self, at: usize) -> String {
        self.cluster.controllers[at].log_text()
    }

    pub fn is_started(&self, at: usize) -> bool {
        self.cluster.controllers[at].is_started()
    }

    /// Returns whether a node has exited by itself since this was last asked.
    pub fn has_exited(&mut self, at: usize) -> bool {
        let node = &mut self.cluster.controllers[at];
        let has_exited = node.is_started() && node.process().ended().is_some();
        if has_exited {
            node.kill();
        }
        has_exited
    }

    pub fn kill_all(&mut self) {
        (0..3).for_each(|at| self.kill(at));
    }

    pub fn kill(&mut self, at: usize) {
        self.cluster.controllers[at].kill_if_running();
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
        self.kraftd(&["status"], at, &["--timeout", "1s"])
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

pub fn copy(from: &Path, to: &Path) {
    let copied = new_command("cp")
        .arg("-r")
        .args([from, to])
        .status_in_time();
    assert!(copied.expect("cp runs").success());
}
