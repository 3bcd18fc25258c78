//! Real clusters go from Java to kraftd and back through the launcher, under scripts like those of their images.

mod compose;
mod strimzi;

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::symlink,
    path::PathBuf,
    thread,
    time::{Duration, Instant},
};

use tempfile::TempDir;
use testing::{class_archive, repository};

use crate::{
    cluster::{SMALL_JVM, START_TIMEOUT},
    kafka::{self, QUIET_JVM, RELEASE},
    process::{Process, new_command, tail, wait_for},
    verifying_client::VerifyingClient,
};

const CLUSTER_ID: &str = "4L6g3nShT-eMCtK--X86sw";
const STARTED: &str = "Kafka Server started";
/// After this time, Docker kills a container that it has asked to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// A folder with a script that runs in it. The script calls Java as `$JAVA`.
struct Container {
    process: Option<Process>,
    dir: TempDir,
    script: &'static str,
    variables: BTreeMap<String, String>,
}

impl Container {
    fn new(script: &'static str, classpath: &str) -> Container {
        let dir = tempfile::tempdir().expect("a folder");
        symlink(testing::kraftd(), dir.path().join("java")).expect("links");
        let (options, archive) = (
            [QUIET_JVM, SMALL_JVM].concat().join(" "),
            class_archive::option(RELEASE).unwrap_or_default(),
        );
        let variables = [
            (
                "JAVA",
                format!("./java {options} {archive} -cp {classpath}"),
            ),
            ("CLUSTER_ID", CLUSTER_ID.to_owned()),
        ];
        Container {
            process: None,
            dir,
            script,
            variables: variables
                .map(|(name, value)| (name.to_owned(), value))
                .into(),
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// `switch` is the value of `KRAFTD`.
    fn start(&mut self, switch: &str) {
        let mut command = new_command("sh");
        command
            .args(["-efc", self.script])
            .current_dir(&self.dir)
            .envs(&self.variables)
            .env("KRAFTD", switch);
        fs::write(self.path("log"), "").expect("writes");
        self.process = Some(Process::start("a container", command, &self.path("log")));
    }

    fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.path("log")).unwrap_or_default()).into_owned()
    }

    fn has_ended(&mut self) -> bool {
        self.process.as_mut().is_none_or(|it| it.ended().is_some())
    }

    fn wait_until_started(&mut self) {
        wait_for("a start", START_TIMEOUT, || {
            assert!(!self.has_ended(), "a container has ended");
            self.log()
                .contains(STARTED)
                .then_some(())
                .ok_or_else(String::new)
        });
    }

    fn runs_kraftd(&mut self) -> bool {
        let pid = self.process.as_mut().expect("a process").child().id();
        fs::read_link(format!("/proc/{pid}/exe"))
            .expect("a program")
            .ends_with("kraftd")
    }

    /// Starts an application that writes its log into this folder.
    fn application(&self, servers: &str) -> VerifyingClient {
        let mut command = kafka::jvm(
            RELEASE,
            SMALL_JVM,
            &repository("tests/java/oracles/VerifyingClient.java").to_string_lossy(),
        );
        command.arg(servers);
        VerifyingClient::start(command, self.path("application.log"))
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("{}", tail(&self.path("log")));
        }
    }
}

/// Stops all containers at once, and starts them with this value of `KRAFTD`.
fn switch_all(containers: &mut [Container], switch: &str) {
    let began = Instant::now();
    containers
        .iter()
        .flat_map(|it| &it.process)
        .for_each(Process::signal_to_end);
    for container in &mut *containers {
        // Without a namespace, the broker would outlive a supervisor that is killed.
        let timeout = if container.log().contains("Java runs its broker") {
            START_TIMEOUT
        } else {
            STOP_TIMEOUT
        };
        while !container.has_ended() && began.elapsed() < timeout {
            thread::sleep(Duration::from_millis(20));
        }
        container.process = None;
    }
    containers.iter_mut().for_each(|it| it.start(switch));
    for container in containers {
        container.wait_until_started();
        assert_eq!(container.runs_kraftd(), switch == "on");
    }
    println!(
        "KRAFTD={switch}: all nodes have started after {} s",
        began.elapsed().as_secs()
    );
}
