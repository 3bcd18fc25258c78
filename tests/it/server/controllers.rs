//! Quorums of three controllers in real processes, with settings of their own for each.

use std::{
    fs::{self, File},
    path::PathBuf,
    process::{Child, Command, Output},
    thread,
    time::Duration,
};

use kraftd::{
    client::{connection::Connector, quorum},
    config::Identity,
};
use rustix::process::{Pid, Signal, kill_process};
use testing::{
    limit::{RunInTime, WaitInTime},
    process::new_command,
};

use crate::cli::home::{self, CLUSTER_ID, free_ports, wait_until};

/// Three controllers, each with a file of its own.
pub struct Controllers {
    pub dir: tempfile::TempDir,
    pub files: Vec<PathBuf>,
    pub running: Vec<Child>,
    /// `KAFKA_OPTS`.
    options: String,
}

impl Controllers {
    /// Formats and starts them. `first` is the offset of their ids from those of other tests. `lines` returns
    /// further settings for each controller, in which `NODE` becomes its id. `options` are the value of
    /// `KAFKA_OPTS`.
    pub fn start(
        first: usize,
        lines: impl Fn(usize) -> String,
        format: &[&str],
        options: &str,
    ) -> Controllers {
        let dir = tempfile::tempdir().expect("a folder");
        let ports: [u16; 3] = free_ports();
        let ids = [0, 1, 2].map(|at| home::first_id() + first + at);
        let voters = ids.iter().zip(ports);
        let voters: Vec<String> = voters
            .map(|(id, port)| format!("{id}@localhost:{port}"))
            .collect();
        let mut files = Vec::new();
        for (at, (id, port)) in ids.iter().zip(ports).enumerate() {
            let file = dir.path().join(format!("{id}.properties"));
            let properties = format!(
                "process.roles=controller\nnode.id={id}\ncontroller.quorum.voters={}\n\
                 controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://localhost:{port}\n\
                 log.dirs={}\n{}",
                voters.join(","),
                dir.path().join(format!("data-{id}")).display(),
                lines(at).replace("NODE", &id.to_string())
            );
            fs::write(&file, properties).expect("writes");
            let formatted = kraftd(&["storage", "format", "-t", CLUSTER_ID, "-c"])
                .arg(&file)
                .args(format)
                .env("KAFKA_OPTS", options)
                .output_in_time()
                .expect("formats");
            assert!(formatted.status.success(), "{formatted:?}");
            files.push(file);
        }
        let mut controllers = Controllers {
            dir,
            files,
            running: Vec::new(),
            options: options.to_owned(),
        };
        controllers.run();
        controllers
    }

    /// Starts all processes, and waits until they have a leader.
    pub fn run(&mut self) {
        for file in &self.files {
            let log = File::options()
                .create(true)
                .append(true)
                .open(self.dir.path().join("log"));
            let mut command = kraftd(&["server"]);
            command.arg(file).stdout(log.expect("a log"));
            command.env("KAFKA_OPTS", &self.options);
            self.running.push(command.spawn().expect("starts"));
        }
        wait_until("a leader", || self.has_leader(&self.connector(0)));
    }

    pub fn stop(&mut self) {
        for child in &self.running {
            let _ended = kill_process(Pid::from_child(child), Signal::TERM);
        }
        for mut child in self.running.drain(..) {
            child.wait_in_time().expect("it ends");
        }
    }

    pub fn identity(&self, at: usize, overrides: &[String]) -> Identity {
        Identity::load(&self.files[at], overrides).expect("a file")
    }

    pub fn connector(&self, at: usize) -> Connector {
        Connector::of(&self.identity(at, &[]), Duration::from_secs(2))
    }

    pub fn has_leader(&self, connector: &Connector) -> bool {
        quorum::has_leader(&self.identity(0, &[]).voters, connector)
    }

    /// Returns whether the first controller answers.
    pub fn answers(&self, connector: &Connector) -> bool {
        let voter = &self.identity(0, &[]).voters[0];
        quorum::describe((&voter.host, voter.port), connector).is_ok()
    }

    /// Asks the first controller for its quorum. Returns the reason if it does not answer.
    pub fn refusal(&self, connector: &Connector) -> String {
        let voter = &self.identity(0, &[]).voters[0];
        let answer = quorum::describe((&voter.host, voter.port), connector);
        answer.expect_err("a refusal").reason
    }

    /// Runs `kraftd status` with the file of the first controller.
    pub fn status(&self) -> Output {
        let mut command = kraftd(&["status", "--timeout", "2000"]);
        command.arg(&self.files[0]).output_in_time().expect("runs")
    }

    pub fn log(&self) -> String {
        fs::read_to_string(self.dir.path().join("log")).expect("a log")
    }

    #[track_caller]
    pub fn wait_for_log(&self, line: &str) {
        wait_until(line, || self.log().contains(line));
    }
}

impl Drop for Controllers {
    fn drop(&mut self) {
        for child in &mut self.running {
            let _ended = child.kill();
            let _ended = child.wait_in_time();
        }
        if thread::panicking() {
            eprintln!("{}", self.log());
        }
    }
}

pub fn kraftd(words: &[&str]) -> Command {
    let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
    command.args(words).env_remove("KAFKA_OPTS");
    command
}
