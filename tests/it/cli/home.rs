//! A folder laid out like the tarball, with `bin`, `config`, and the program in `libexec`, where tests run commands.
//! Also a node in such a folder, from its formatting to its end.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    os::unix::{fs::symlink, process::CommandExt},
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    thread,
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, kill_process};
use testing::{
    daemons::Daemons,
    limit::{RunInTime, WaitInTime, in_time},
    namespaces::is_isolated,
    process::{free_port, new_command},
};

pub use crate::programs::{copy_program, write_program};

pub const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qk";
pub const START: &str = "bin/kafka-server-start.sh";
pub const STOP: &str = "bin/kafka-server-stop.sh";
pub const TIMEOUT: Duration = Duration::from_secs(20);

/// Copies our scripts into the folder, and links this build's program there.
pub fn install(home: &Path) {
    for dir in ["bin", "libexec", "config/kraft"] {
        fs::create_dir_all(home.join(dir)).expect("creates");
    }
    let scripts = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("bin"));
    for script in scripts.expect("our scripts") {
        let script = script.expect("a script");
        copy_program(&script.path(), &home.join("bin").join(script.file_name()));
    }
    symlink(env!("CARGO_BIN_EXE_kraftd"), home.join("libexec/kraftd")).expect("links");
}

/// A node in its own folder. It ends with the test.
pub struct Node {
    /// It comes first, so that the processes end before their folder is deleted.
    daemons: Daemons,
    dir: tempfile::TempDir,
    pub id: usize,
    pub port: u16,
    /// Path of its configuration, relative to the folder.
    file: &'static str,
    properties: String,
}

impl Node {
    /// Creates a node that is not formatted yet. `listeners` come before that of the controller.
    pub fn new(id: usize, file: &'static str, roles: &str, listeners: &str) -> Node {
        let [port] = free_ports();
        let dir = tempfile::tempdir().expect("a folder");
        let properties = format!(
            "process.roles={roles}\nnode.id={id}\n\
             controller.quorum.voters={id}@localhost:{port}\n\
             controller.listener.names=CONTROLLER\n\
             listeners={listeners}CONTROLLER://localhost:{port}\nlog.dirs={}\n",
            dir.path().join("data").display()
        );
        let node = Node {
            daemons: Daemons::watch(),
            dir,
            id,
            port,
            file,
            properties,
        };
        install(node.home());
        node.write("");
        node
    }

    /// Writes its configuration, followed by these lines.
    pub fn write(&self, lines: &str) {
        let text = format!("{}{lines}", self.properties);
        fs::write(self.home().join(self.file), text).expect("writes");
    }

    pub fn formatted(self) -> Node {
        let format = ["bin/kafka-storage.sh", "format", "-t", CLUSTER_ID, "-c"];
        let formatted = self.typed(&[&format[..], &[self.file]].concat());
        assert_eq!(formatted.status.code(), Some(0), "{formatted:?}");
        self
    }

    pub fn home(&self) -> &Path {
        self.dir.path()
    }

    /// Returns a command that runs in the folder.
    pub fn command(&self, words: &[&str]) -> Command {
        assert_stops_only_own_nodes(words);
        let (script, arguments) = words.split_first().expect("a command");
        let mut command = new_command(self.home().join(script));
        command.args(arguments).current_dir(self.home());
        self.daemons.mark(&mut command);
        command
    }

    pub fn typed(&self, words: &[&str]) -> Output {
        self.command(words)
            .output_in_time()
            .expect("the script runs")
    }

    /// Returns a call of Kafka's stop script that can only select this node.
    pub fn stop_command(&self, options: &[&str]) -> Command {
        self.command(&[&[STOP, "--of-file", self.file], options].concat())
    }

    pub fn stop_with(&self, options: &[&str]) -> Output {
        let output = self.stop_command(options).output_in_time();
        output.expect("the script runs")
    }

    pub fn stop(&self) -> Output {
        self.stop_with(&[&format!("--node-id={}", self.id)])
    }

    /// Whether it responds to an ApiVersions request. Before that, it does not handle signals.
    pub fn serves(&self) -> bool {
        const REQUEST: &[u8] = b"\0\0\0\x0a\0\x12\0\0\0\0\0\x01\xff\xff";
        let ask = || {
            let mut stream = TcpStream::connect(("localhost", self.port))?;
            stream.set_read_timeout(Some(TIMEOUT))?;
            stream.write_all(REQUEST)?;
            stream.read_exact(&mut [0; 4])
        };
        ask().is_ok()
    }

    /// Returns what it wrote in the background.
    pub fn log(&self) -> String {
        fs::read_to_string(self.home().join("logs/kafkaServer.out")).unwrap_or_default()
    }

    #[track_caller]
    pub fn wait_until(&self, what: &str, probe: impl FnMut() -> bool) {
        assert!(becomes_true(probe), "timed out: {what}; {}", self.log());
    }
}

/// Panics if a command could stop a node of the user, or of another test.
#[track_caller]
pub fn assert_stops_only_own_nodes(words: &[&str]) {
    let names_file = |word: &&str| word.ends_with(".properties");
    let is_harmless = match words {
        // Kafka's script ignores a plain file.
        [script, rest @ ..] if script.ends_with("kafka-server-stop.sh") => {
            rest.iter().any(|word| word.starts_with("--of-file"))
        }
        [_, "stop", rest @ ..] => rest.iter().any(names_file),
        _ => true,
    };
    assert!(
        is_harmless || is_isolated(),
        "{words:?} must name the node's file, or the test must begin with `isolate!()`"
    );
}

#[track_caller]
pub fn wait_until(what: &str, probe: impl FnMut() -> bool) {
    assert!(becomes_true(probe), "timed out: {what}");
}

pub fn becomes_true(mut probe: impl FnMut() -> bool) -> bool {
    let started = Instant::now();
    while started.elapsed() < TIMEOUT {
        if probe() {
            return true;
        }
        thread::sleep(Duration::from_millis(20));
    }
    false
}

pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Returns the body of a page on this machine. The request ignores the user's `http_proxy`.
pub fn http_get(port: u16, path: &str) -> Result<String, ureq::Error> {
    let request = ureq::get(format!("http://127.0.0.1:{port}{path}"));
    let mut response = request.config().proxy(None).build().call()?;
    response.body_mut().read_to_string()
}

pub fn free_ports<const N: usize>() -> [u16; N] {
    [(); N].map(|()| free_port())
}

/// Creates a folder that looks like Java's Kafka of a release, with this script as its start command.
pub fn fake_kafka(dir: &Path, release: &str, start: &str) -> PathBuf {
    let home = dir.join("java-kafka");
    fs::create_dir_all(home.join("bin")).expect("creates");
    fs::create_dir_all(home.join("libs")).expect("creates");
    fs::write(home.join(format!("libs/kafka_2.13-{release}.jar")), "").expect("writes");
    write_program(&home.join("bin/kafka-server-start.sh"), start);
    home
}

/// A process that looks like a server of Java's Kafka. It takes a moment to stop.
pub struct JavaServer(Child);

impl JavaServer {
    /// Starts it in the folder, with a configuration file from there.
    pub fn start(dir: &Path, file: &str) -> JavaServer {
        const SERVER: &str = "trap 'sleep 1; exit 143' TERM; echo; while :; do sleep 0.05; done";
        let mut command = new_command("sh");
        command.arg0("/opt/jdk/bin/java").current_dir(dir);
        command.args(["-c", SERVER, "kafka.Kafka", file]);
        let mut child = command.stdout(Stdio::piped()).spawn().expect("starts");
        let mut output = child.stdout.take().expect("a pipe");
        in_time(|| output.read_exact(&mut [0])).expect("it handles signals now");
        JavaServer(child)
    }

    pub fn id(&self) -> u32 {
        self.0.id()
    }

    /// Pauses the process, so that it cannot follow a request to stop.
    pub fn hang(&self) {
        kill_process(Pid::from_child(&self.0), Signal::STOP).expect("it runs");
    }

    pub fn exit_code(&mut self) -> Option<i32> {
        self.0.try_wait().expect("our child")?.code()
    }
}

impl Drop for JavaServer {
    fn drop(&mut self) {
        let _ended = self.0.kill();
        let _ended = self.0.wait_in_time();
    }
}

pub fn kraftd(words: &[&str]) -> Command {
    let mut command = new_command(testing::kraftd());
    command.args(words);
    command
}
