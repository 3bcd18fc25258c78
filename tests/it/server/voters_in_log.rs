//! A quorum with its voters in the log, and a controller that is not one of them.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Child, Stdio},
};

use testing::{
    limit::{RunInTime, WaitInTime},
    process::new_command,
};

use crate::cli::home::{CLUSTER_ID, free_ports, text, wait_until};

struct Controller {
    file: PathBuf,
    running: Option<Child>,
}

impl Controller {
    fn format(dir: &Path, id: usize, bootstrap_port: u16, lines: &str, option: &str) -> Controller {
        let file = dir.join(format!("{id}.properties"));
        let controller = Controller {
            file,
            running: None,
        };
        controller.write(dir, id, bootstrap_port, lines);
        let format = ["storage", "format", "-t", CLUSTER_ID, option, "-c"];
        let formatted = controller.kraftd(&format);
        assert!(formatted.0, "{}", formatted.1);
        controller
    }

    fn write(&self, dir: &Path, id: usize, bootstrap_port: u16, lines: &str) {
        let data = dir.join(format!("data-{id}"));
        let properties = format!(
            "process.roles=controller\nnode.id={id}\ncontroller.quorum.bootstrap.servers=localhost:{bootstrap_port}\n\
             controller.listener.names=CONTROLLER\nlog.dirs={}\n{lines}",
            data.display()
        );
        fs::write(&self.file, properties).expect("writes");
    }

    /// Runs a command with the file of this controller. Returns whether it succeeded, and what it printed.
    fn kraftd(&self, words: &[&str]) -> (bool, String) {
        let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
        let output = command.args(words).arg(&self.file).output_in_time();
        let output = output.expect("kraftd runs");
        let printed = [output.stdout, output.stderr].concat();
        (output.status.success(), text(&printed))
    }

    fn start(&mut self) {
        let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
        command.arg("server").arg(&self.file).stdout(Stdio::null());
        self.running = Some(command.spawn().expect("starts"));
    }
}

impl Drop for Controller {
    fn drop(&mut self) {
        if let Some(running) = &mut self.running {
            running.kill().expect("our child");
            running.wait_in_time().expect("our child");
        }
    }
}

fn get(port: u16, path: &str) -> String {
    let mut answer = String::new();
    if let Ok(mut stream) = TcpStream::connect(("localhost", port)) {
        let asked = write!(stream, "GET {path} HTTP/1.0\r\n\r\n");
        asked.expect("sends");
        stream.read_to_string(&mut answer).expect("reads");
    }
    answer
}

/// The first controller no longer names its host. By the name of the machine, others may not find it.
#[test]
fn a_voter_keeps_the_host_that_the_log_has() {
    let dir = tempfile::tempdir().expect("a folder");
    let [port, other, http] = free_ports();
    let named = format!("listeners=CONTROLLER://localhost:{port}\n");
    let mut voter = Controller::format(dir.path(), 1, port, &named, "--standalone");
    voter.write(
        dir.path(),
        1,
        port,
        &format!("listeners=CONTROLLER://:{port}\n"),
    );
    voter.start();
    wait_until("a leader", || voter.kraftd(&["status"]).0);
    let (_, report) = voter.kraftd(&["status", "--json"]);
    let report: serde_json::Value = serde_json::from_str(&report).expect("JSON");
    assert_eq!(report["voters"][0]["host"], "localhost");

    let lines = format!(
        "listeners=CONTROLLER://localhost:{other}\nkraftd.http.listener=localhost:{http}\n"
    );
    let mut observer = Controller::format(dir.path(), 2, port, &lines, "--no-initial-controllers");
    observer.start();
    wait_until("a reason why it is not ready", || {
        let answer = get(http, "/readyz");
        answer.contains(" 503 ") && answer.contains("this controller is not a voter")
    });
}

/// The file of a broker may list only new controllers, while an old one still leads.
#[test]
fn status_finds_a_leader_that_the_file_does_not_list() {
    let (dir, [first, second, third]) = (tempfile::tempdir().expect("a folder"), free_ports());
    let [mut leader, mut observer, stopped] = [
        (1, first, first, "--standalone"),
        (2, second, first, "--no-initial-controllers"),
        (3, third, second, "--no-initial-controllers"),
    ]
    .map(|(id, port, bootstrap_port, option)| {
        let lines = format!("listeners=CONTROLLER://localhost:{port}\n");
        Controller::format(dir.path(), id, bootstrap_port, &lines, option)
    });
    leader.start();
    observer.start();
    wait_until("the leader", || {
        stopped.kraftd(&["status"]).1.contains("the leader is 1")
    });
}

#[test]
fn a_voter_that_would_join_again_is_not_removed() {
    let (dir, [first, second]) = (tempfile::tempdir().expect("a folder"), free_ports());
    let [mut leader, mut joining] = [
        (1, first, "--standalone"),
        (2, second, "--no-initial-controllers"),
    ]
    .map(|(id, port, option)| {
        let lines = format!(
            "listeners=CONTROLLER://localhost:{port}\ncontroller.quorum.auto.join.enable=true\n"
        );
        Controller::format(dir.path(), id, first, &lines, option)
    });
    leader.start();
    joining.start();
    wait_until("two voters", || {
        leader
            .kraftd(&["status", "--wait"])
            .1
            .contains("2 of 2 voters")
    });

    let (is_removed, said) = leader.kraftd(&["voter", "remove", "2", "-c"]);
    assert!(
        !is_removed && said.contains("auto.join.enable=true"),
        "{said}"
    );
    let (_, said) = leader.kraftd(&["voter", "remove", "102", "-c"]);
    assert!(
        said.ends_with("nothing was changed.\nThe ids of the voters are 1 and 2.\n"),
        "{said}"
    );
}
