//! Which file `kraftd status` reads. It must say which one it was.

use std::{
    fs,
    net::TcpListener,
    path::Path,
    thread,
    time::{Duration, Instant},
};

use testing::{isolate, limit::RunInTime, process::new_command};

use crate::cli::home::{Node, START, text};

const FILE: &str = "config/kraft/server.properties";

/// Runs `kraftd status` in a folder. Returns its exit code and all of its output.
fn status(dir: &Path, arguments: &[&str]) -> (Option<i32>, String) {
    let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
    command.arg("status").args(arguments).current_dir(dir);
    let output = command.output_in_time().expect("kraftd runs");
    let said = text(&output.stdout) + &text(&output.stderr);
    (output.status.code(), said)
}

#[test]
fn status_names_its_configuration_file() {
    let node = Node::new(80, FILE, "controller", "");
    let read = node.home().join(FILE).display().to_string();
    let (code, said) = status(node.home(), &[FILE]);
    assert_eq!(code, Some(1), "it does not run");
    let told = format!("1 needed.\nThe voters are listed in {read}.\n");
    assert!(said.contains(&told), "{said}");
    let (_, said) = status(node.home(), &["--json", FILE]);
    let report: serde_json::Value = serde_json::from_str(&said).expect("a JSON object");
    assert_eq!(report["file"], read);
}

/// Without a file, it uses that of the server that runs on this machine. If several run, it lists them.
#[test]
fn status_uses_the_file_of_the_running_server_by_default() {
    isolate!();
    let node = Node::new(81, FILE, "controller", "").formatted();
    let sample = node.home().join("config/controller.properties");
    fs::write(sample, "process.roles=controller\n").expect("writes");
    let started = node.typed(&[START, "-daemon", FILE]);
    assert!(started.status.success(), "{started:?}");
    node.wait_until("serves", || node.serves());
    let read = node.home().join(FILE).display().to_string();
    for dir in [node.home(), Path::new("/")] {
        let (_, said) = status(dir, &["--timeout", "5s"]);
        let told = format!("The voters are listed in {read}.\n");
        assert!(said.contains(&told), "{said}");
    }
    let other = Node::new(82, FILE, "controller", "").formatted();
    other.typed(&[START, "-daemon", FILE]);
    other.wait_until("serves", || other.serves());
    let (_, said) = status(Path::new("/"), &[]);
    let several = "several controllers are running on this machine";
    assert!(said.starts_with(several) && said.contains(&read), "{said}");
}

/// Java may run a healthy node from another file.
#[test]
fn status_does_not_describe_a_sample_that_has_never_run() {
    isolate!();
    let node = Node::new(82, "config/controller.properties", "controller", "");
    let (_, said) = status(node.home(), &[]);
    assert!(!said.contains(&format!(":{}", node.port)), "{said}");
}

#[test]
fn status_waits_for_a_slow_voter_but_not_for_the_whole_timeout() {
    let dir = tempfile::tempdir().expect("a folder");
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address");
    let file = format!(
        "process.roles=controller\nnode.id=7400\ncontroller.quorum.voters=7400@{address}\n\
         listeners=CONTROLLER://{address}\ncontroller.listener.names=CONTROLLER\nlog.dirs=data\n"
    );
    fs::write(dir.path().join("file"), file).expect("writes");
    // This voter closes each of the two connections after 300 ms.
    thread::spawn(move || {
        for _connection in listener.incoming().take(2) {
            thread::sleep(Duration::from_millis(300));
        }
    });
    let (_, said) = status(dir.path(), &["file"]);
    assert!(said.contains("0 of 1 voter available"), "{said}");
    assert!(!said.contains("no answer in time"), "{said}");
    let started = Instant::now();
    status(dir.path(), &["--timeout", "60s", "file"]);
    assert!(started.elapsed() < Duration::from_secs(20));
}
