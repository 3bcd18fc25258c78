//! Starting a node whose file has both roles. Without a Java Kafka, the start is refused. With one, a controller
//! process and a broker process start and stop together. Here a shell script replaces Java; tests/java/tutorial.rs uses
//! the real one.

mod edits;
mod one_life;
mod slow_names;

use std::{
    fs,
    net::TcpListener,
    ops::Deref,
    os::unix::{fs::symlink, process::ExitStatusExt},
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
};

use kraftd::{log::bootstrap, protocol::features::MetadataVersion};
use rustix::process::{Pid, Signal, kill_process};
use testing::{
    limit::{RunInTime, WaitInTime},
    process::new_command,
};

use crate::cli::home::{self, CLUSTER_ID, JavaServer, Node, START, STOP, text};

const FILE: &str = "config/kraft/server.properties";

/// A start script that replaces itself with the broker, like Kafka's own.
const START_BROKER: &str =
    "#!/bin/sh\nexec \"${0%/*}/java\" \"${0%/*}/broker.sh\" kafka.Kafka \"$@\"\n";

/// A start script that runs the broker as a child process.
const START_BROKER_BELOW: &str =
    "#!/bin/sh\n\"${0%/*}/java\" \"${0%/*}/broker.sh\" kafka.Kafka \"$@\"\nexit $?\n";

/// A fake broker. It takes a while to stop, as real brokers do, and exits by itself if there is a file `end`.
const BROKER: &str = "\
    # Where Java's ends in kafka-run-class.sh.\n\
    trap 'sleep 0.3; echo the broker ended; exit 143' TERM\n\
    trap 'echo threads of the broker' QUIT\n\
    echo \"broker $(sed -n 's/^node.id=//p' \"$2\") of $(sed -n 's/^cluster.id=//p' data/broker/meta.properties)\"\n\
    while [ ! -e end ]; do sleep 0.05; done\n\
    echo it is out of heap; exit 7\n";

/// A node with both roles.
struct CombinedNode {
    node: Node,
}

impl Deref for CombinedNode {
    type Target = Node;

    fn deref(&self) -> &Node {
        &self.node
    }
}

impl CombinedNode {
    fn new(id: usize) -> CombinedNode {
        let (roles, listeners) = ("broker, controller", "PLAINTEXT://localhost:0,");
        CombinedNode {
            node: Node::new(id, FILE, roles, listeners),
        }
    }

    fn formatted(id: usize) -> CombinedNode {
        CombinedNode::new(id).format()
    }

    fn format(self) -> CombinedNode {
        CombinedNode {
            node: self.node.formatted(),
        }
    }

    fn kafka(&self, release: &str) -> PathBuf {
        self.kafka_with(release, START_BROKER)
    }

    fn kafka_with(&self, release: &str, start: &str) -> PathBuf {
        let kafka = home::fake_kafka(self.home(), release, start);
        fs::write(kafka.join("bin/broker.sh"), BROKER).expect("writes");
        let java = kafka.join("bin/java");
        if !java.exists() {
            symlink("/bin/sh", java).expect("links");
        }
        kafka
    }

    fn command(&self, words: &[&str], kafka_home: Option<&Path>) -> Command {
        let mut command = self.node.command(words);
        command.envs(kafka_home.map(|home| ("KAFKA_HOME", home)));
        command
    }

    fn typed(&self, words: &[&str], kafka_home: Option<&Path>) -> Output {
        self.command(words, kafka_home)
            .output_in_time()
            .expect("runs")
    }

    #[track_caller]
    fn wait_for(&self, line: &str) {
        self.wait_until(line, || self.log().contains(line));
    }

    /// Starts both processes in the foreground, and writes their output where a daemon's would go.
    fn foreground(&self) -> Child {
        let child = self.start();
        self.wait_for(&self.hello());
        child
    }

    fn start(&self) -> Child {
        self.start_with(START_BROKER)
    }

    fn start_with(&self, start_broker: &str) -> Child {
        let kafka = self.kafka_with("4.3.1", start_broker);
        self.spawn(self.command(&[START, FILE], Some(&kafka)))
    }

    fn spawn(&self, mut command: Command) -> Child {
        fs::create_dir_all(self.home().join("logs")).expect("creates");
        let output = fs::File::create(self.home().join("logs/kafkaServer.out")).expect("creates");
        let errors = output.try_clone().expect("twice");
        let command = command.stdin(Stdio::null()).stdout(output).stderr(errors);
        command.spawn().expect("starts")
    }

    /// Starts both processes with this command, and stops them when the broker has started.
    fn start_and_stop(&self, command: Command) {
        let mut running = self.spawn(command);
        self.wait_for(&self.hello());
        assert_eq!(self.stop().status.code(), Some(0));
        assert_eq!(running.wait_in_time().expect("ends").code(), Some(0));
    }

    /// Calls Kafka's stop script so that it can only select the broker.
    fn stop_broker(&self, options: &[&str]) -> Output {
        let words = [STOP, "--of-file=data/broker.properties"];
        self.typed(&[&words, options].concat(), None)
    }

    /// Returns the line that the broker prints when it starts.
    fn hello(&self) -> String {
        format!("broker {} of {CLUSTER_ID}\n", self.id + 100)
    }

    /// Checks that both ways of starting fail with this message, and that nothing is started or written.
    #[track_caller]
    fn refused(&self, kafka_home: Option<&Path>, reason: &str) {
        for words in [&[START, "-daemon", FILE][..], &[START, FILE]] {
            let output = self.typed(words, kafka_home);
            assert_eq!(text(&output.stderr), reason, "{words:?}");
            assert_eq!(output.status.code(), Some(1), "{words:?}");
        }
        assert!(!self.home().join("logs").exists());
        assert!(!self.home().join("data/broker").exists());
    }

    #[track_caller]
    fn all_ended(&self) {
        assert!(!self.serves());
        let nothing = self.typed(&["bin/kraftd", "stop", FILE], None);
        assert_eq!(text(&nothing.stdout), "No kafka server to stop\n");
    }
}

/// Returns the children of a process, the oldest first.
fn children(pid: u32) -> Vec<u32> {
    let pids = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).expect("a process");
    Vec::from_iter(pids.split_whitespace().map(|it| it.parse().expect("an id")))
}

fn kill(pid: u32) {
    let pid = Pid::from_raw(pid as i32).expect("a process id");
    kill_process(pid, Signal::KILL).expect("it runs");
}

fn refusal(why: &str) -> String {
    format!(
        "{FILE} has process.roles=broker, controller. kraftd runs the controller of such a node, and needs Java's Kafka for the broker. {why}\n\
         Either set KAFKA_HOME to the folder of Kafka 3.3 or later (or add --with-java-broker DIR): the \
         same command then runs both.\n\
         Or run `kraftd split {FILE}` once: it writes controller.properties for kraftd and broker.properties for \
         Java's Kafka.\n"
    )
}

#[test]
fn a_start_without_java_reports_the_alternatives() {
    let combined = CombinedNode::formatted(40);
    combined.refused(None, &refusal("No Kafka installation was specified."));
    combined.refused(
        Some(Path::new("")),
        &refusal("No Kafka installation was specified."),
    );
    // In the tutorial (tests/java/tutorial.rs), KAFKA_HOME is the folder in which kraftd is installed.
    let ours = combined.home().to_owned();
    let why = format!(
        "KAFKA_HOME: {} is not a Kafka installation: it has no libs/kafka_*.jar. Unpack Kafka and specify its folder.",
        ours.display()
    );
    combined.refused(Some(&ours), &refusal(&why));
    // The release that the tutorial uses.
    let old = combined.kafka("3.0.0");
    let why = format!(
        "KAFKA_HOME: {} is Kafka 3.0.0, whose brokers kraftd does not support. Use Kafka 3.3 or \
         later.",
        old.display()
    );
    combined.refused(Some(&old), &refusal(&why));
    let checked = new_command(env!("CARGO_BIN_EXE_kraftd"))
        .args(["check", FILE])
        .current_dir(combined.home())
        .env("KAFKA_HOME", &old)
        .output_in_time();
    let checked = text(&checked.expect("runs").stdout);
    assert!(
        checked.contains(&format!("{FILE}: error: {why}\n")),
        "{checked}"
    );
}

#[test]
fn a_broker_that_is_too_old_for_the_cluster_is_refused() {
    let combined = CombinedNode::formatted(720);
    let old = combined.kafka("3.9.2");
    let start = format!(
        "KAFKA_HOME: {} is Kafka 3.9.2, whose broker supports metadata.version 3.9-IV0 at most",
        old.display()
    );
    let data = combined.home().join("data");
    let reason = format!(
        "{start}, but {} was formatted for 4.3-IV0. Nothing was changed. Use a newer Kafka. If that directory holds no \
         partitions, you can instead delete it, and format it again with --release-version 3.9-IV0.\n",
        data.display()
    );
    combined.refused(Some(&old), &reason);
    fs::remove_dir_all(&old).expect("deletes");
    combined.start_and_stop(combined.command(&[START, FILE], Some(&combined.kafka("4.3.1"))));
    fs::remove_dir_all(&old).expect("deletes");
    let old = combined.kafka("3.9.2");
    let reason = format!(
        "{start}, but the cluster in {} has 4.3-IV0.",
        data.display()
    );
    for words in [&[START, FILE][..], &["bin/kraftd", "check", FILE]] {
        let output = combined.typed(words, Some(&old));
        let said = text(&output.stdout) + &text(&output.stderr);
        assert!(!output.status.success() && said.contains(&reason), "{said}");
    }
}

#[test]
fn the_cluster_and_the_brokers_directory_suit_the_installed_kafka() {
    let combined = CombinedNode::new(721);
    let kafka = combined.kafka("3.9.2");
    let format = ["bin/kafka-storage.sh", "format", "-t", CLUSTER_ID, "-c"];
    let said = text(
        &combined
            .typed(&[&format[..], &[FILE]].concat(), Some(&kafka))
            .stdout,
    );
    assert!(
        said.contains("is Kafka 3.9.2, so the cluster gets metadata.version 3.9-IV0."),
        "{said}"
    );
    combined.start_and_stop(combined.command(&[START, FILE], Some(&kafka)));
    // The broker's own directory may be formatted for a later Kafka. It takes its features from the quorum.
    let of_broker = combined.home().join("data/broker");
    fs::remove_dir_all(&of_broker).expect("deletes");
    combined.typed(&[&format[..], &["data/broker.properties"]].concat(), None);
    assert_eq!(
        bootstrap::metadata_version(&of_broker),
        Some(MetadataVersion::DEFAULT)
    );
    combined.start_and_stop(combined.command(&[START, FILE], Some(&kafka)));
    assert_eq!(
        bootstrap::metadata_version(&of_broker),
        Some(MetadataVersion::MINIMUM)
    );
}

#[test]
fn an_unformatted_directory_is_reported() {
    let combined = CombinedNode::new(41);
    let kafka = combined.kafka("4.3.1");
    for words in [&[START, "-daemon", FILE][..], &[START, FILE]] {
        let output = combined.typed(words, Some(&kafka));
        let said = text(&output.stderr);
        let data = combined.home().join("data");
        let missing = format!(
            "No readable meta.properties files found. {} is not formatted: ",
            data.display()
        );
        assert!(said.starts_with(&missing), "{said}");
        assert!(said.contains("-t CLUSTER_ID -c FILE"), "{said}");
        assert_eq!(output.status.code(), Some(1));
    }
    assert!(!combined.home().join("data").exists());
    let combined = CombinedNode::formatted(42);
    let kafka = combined.kafka("4.3.1");
    fs::create_dir(combined.home().join("data/broker")).expect("creates");
    let other = format!(
        "version=1\ncluster.id=AAAAAAAAAAAAAAAAAAAAXQ\nnode.id={}\n",
        combined.id + 100
    );
    fs::write(combined.home().join("data/broker/meta.properties"), other).expect("writes");
    let output = combined.typed(&[START, "-daemon", FILE], Some(&kafka));
    let said = text(&output.stderr);
    let other = combined.home().join("data/broker/meta.properties");
    let invalid = format!("Invalid cluster.id in: {}. Expected ", other.display());
    assert!(said.starts_with(&invalid), "{said}");
    assert_eq!(output.status.code(), Some(1));
}

/// The metadata log of a Java node with both roles was moved away. If its broker started, it would lose its
/// partitions.
#[test]
fn a_directory_with_partitions_of_a_java_node_is_rejected() {
    let combined = CombinedNode::formatted(53);
    let kafka = combined.kafka("4.3.1");
    let data = combined.home().join("data");
    let partition = data.join("topic-0");
    fs::create_dir(&partition).expect("a partition");
    fs::write(partition.join("00000000000000000000.log"), "").expect("a segment");
    let before = listing(&data);
    let reason = "/data/topic-0 holds messages, but";
    let output = combined.typed(&[START, FILE], Some(&kafka));
    let said = text(&output.stderr);
    assert!(!output.status.success() && said.contains(reason), "{said}");
    assert_eq!(listing(&data), before, "nothing was written");
}

/// After a reboot, a disk may be missing. Its mount point is an empty folder then.
#[test]
fn an_empty_mount_point_is_rejected_and_unchanged() {
    let combined = CombinedNode::new(57);
    let (data, disk) = (combined.home().join("data"), combined.home().join("disk"));
    combined.write(&format!("log.dirs={},{}\n", data.display(), disk.display()));
    let combined = combined.format();
    let kafka = combined.kafka("4.3.1");
    fs::remove_dir_all(&disk).expect("unmounts");
    fs::create_dir(&disk).expect("a mount point");
    let reason = format!(
        "No `meta.properties` found in {} (have you run `kafka-storage.sh` to format the directory?). If a disk \
         should be mounted there, mount it. If the directory is new, run that command with --ignore-formatted and \
         the cluster.id of the others, or remove the directory from log.dirs.\n",
        disk.display()
    );
    combined.refused(Some(&kafka), &reason);
    assert_eq!(listing(&disk), Vec::<PathBuf>::new());
}

#[test]
fn server_check_writes_nothing() {
    let combined = CombinedNode::formatted(58);
    let kafka = combined.kafka("4.3.1");
    let data = combined.home().join("data");
    let before = listing(&data);
    let check = ["bin/kraftd.sh", "server", "--check", FILE];
    let checked = combined.typed(&check, Some(&kafka));
    assert_eq!(checked.status.code(), Some(0), "{checked:?}");
    assert_eq!(listing(&data), before);
}

fn listing(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).expect("lists");
    let mut paths: Vec<PathBuf> = entries
        .map(|entry| entry.expect("an entry").path())
        .collect();
    paths.sort();
    paths
}

/// Java would only log this error, after the controller has started.
#[test]
fn a_broker_port_that_is_in_use_is_reported() {
    let combined = CombinedNode::formatted(48);
    let kafka = combined.kafka("4.3.1");
    let taken = TcpListener::bind("localhost:0").expect("binds");
    let port = taken.local_addr().expect("is bound").port();
    let listeners = format!(
        "listeners=PLAINTEXT://localhost:{port},CONTROLLER://localhost:{}",
        combined.port
    );
    let output = combined.typed(
        &[START, "-daemon", FILE, "--override", &listeners],
        Some(&kafka),
    );
    let said = text(&output.stderr);
    let reason =
        format!("the broker's listener: Socket server failed to bind to localhost:{port}: ");
    assert!(said.starts_with(&reason), "{said}");
    assert_eq!(output.status.code(), Some(1));
    assert!(!combined.serves());
}

/// Overrides count like lines at the end of the file, for both processes. So do the keys of a container's
/// environment.
#[test]
fn overrides_apply_to_controller_and_broker() {
    let combined = CombinedNode::formatted(47);
    let [port] = home::free_ports();
    let kafka = combined.kafka("4.3.1");
    let listeners = format!(
        "listeners=PLAINTEXT://localhost:{port},CONTROLLER://localhost:{}",
        combined.port
    );
    let words = ["bin/kraftd.sh", "server", FILE];
    let overrides = ["--override", r"broker.rack=a\b", "--override", &listeners];
    combined.start_and_stop(combined.command(&[&words[..], &overrides].concat(), Some(&kafka)));
    let half = |name: &str| {
        let text =
            fs::read_to_string(combined.home().join("data").join(name)).expect("was written");
        text.lines()
            .filter(|line| !line.starts_with('#'))
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let (controller, broker) = (half("controller.properties"), half("broker.properties"));
    let own = format!("listeners=CONTROLLER://localhost:{}", combined.port);
    assert!(controller.contains(&own), "{controller:?}");
    assert!(
        broker.contains(&format!("listeners=PLAINTEXT://localhost:{port}")),
        "{broker:?}"
    );
    for half in [&controller, &broker] {
        assert!(half.contains(&r"broker.rack=a\\b".to_owned()), "{half:?}");
        let listeners = half.iter().filter(|line| line.starts_with("listeners"));
        assert_eq!(listeners.count(), 1, "{half:?}");
    }
    let mut command = combined.command(&words, Some(&kafka));
    command
        .env("KRAFTD_CONTAINER", "1")
        .env("KAFKA_PROCESS_ROLES", "controller,broker")
        .env("KAFKA_NUM_PARTITIONS", "9");
    combined.start_and_stop(command);
    for (name, role) in [
        ("controller.properties", "controller"),
        ("broker.properties", "broker"),
    ] {
        let half = half(name);
        assert!(half.contains(&"num.partitions=9".to_owned()), "{half:?}");
        assert!(half.contains(&format!("process.roles={role}")), "{half:?}");
    }
}

#[test]
fn controller_and_broker_start_and_stop_in_order() {
    let combined = CombinedNode::formatted(43);
    let kafka = combined.kafka("4.3.1");
    let directory = kafka.display().to_string();
    for (words, kafka_home) in [
        (&[START, "-daemon", FILE][..], Some(kafka.as_path())),
        (
            &[START, "-daemon", FILE, "--with-java-broker", &directory],
            None,
        ),
    ] {
        let started = combined.typed(words, kafka_home);
        assert_eq!(started.status.code(), Some(0), "{started:?}");
        combined.wait_for(&combined.hello());
        assert!(combined.serves());
        // The broker is part of a node with both roles, and cannot be stopped on its own.
        let output = combined.stop_broker(&["--process-role=broker"]);
        assert_eq!(text(&output.stdout), "No kafka server to stop\n");
        let output = combined.stop_with(&["--process-role=broker"]);
        assert_eq!(text(&output.stdout), "No kafka server to stop\n");
        assert_eq!(combined.stop().status.code(), Some(0));
        combined.wait_for("shut down completed");
        let log = combined.log();
        let (broker, controller) = (
            log.find("the broker ended"),
            log.find("shut down completed"),
        );
        assert!(broker.is_some() && broker < controller, "{log}");
        combined.wait_until("ends", || {
            text(&combined.stop().stdout).starts_with("No kafka server")
        });
        fs::remove_file(combined.home().join("logs/kafkaServer.out")).expect("removes");
    }
    let mut running = combined.foreground();
    assert_eq!(combined.stop().status.code(), Some(0));
    assert_eq!(
        running.wait_in_time().expect("ends").code(),
        Some(0),
        "SIGTERM is no failure"
    );
}

/// The file now has the id of a node that is to be started next.
#[test]
fn stop_finds_a_node_with_both_roles_whose_file_has_changed() {
    let combined = CombinedNode::formatted(59);
    let mut running = combined.foreground();
    let next = 97;
    let port = combined.port;
    combined.write(&format!(
        "node.id={next}\ncontroller.quorum.voters={next}@localhost:{port}\n"
    ));
    let stop = |id: usize| combined.stop_with(&[&format!("--node-id={id}")]);
    assert_eq!(stop(next).status.code(), Some(1), "it does not run");
    assert!(combined.serves());
    assert_eq!(stop(combined.id).status.code(), Some(0));
    assert_eq!(running.wait_in_time().expect("ends").code(), Some(0));
}

#[test]
fn sigquit_logs_the_status_of_controller_and_broker() {
    let combined = CombinedNode::formatted(49);
    let mut running = combined.foreground();
    let mut command = combined.stop_command(&[&format!("--node-id={}", combined.id)]);
    command
        .env("SIGNAL", "QUIT")
        .output_in_time()
        .expect("runs");
    combined.wait_for("SIGQUIT: status ");
    combined.wait_for("threads of the broker");
    assert!(combined.serves());
    assert_eq!(combined.stop().status.code(), Some(0));
    assert_eq!(running.wait_in_time().expect("ends").code(), Some(0));
}

#[test]
fn if_controller_or_broker_ends_the_other_is_stopped() {
    let combined = CombinedNode::formatted(44);
    let mut running = combined.foreground();
    fs::write(combined.home().join("end"), "").expect("writes");
    assert_eq!(running.wait_in_time().expect("ends").code(), Some(7));
    let log = combined.log();
    let reason = format!("ERROR broker {} exited (exit status: 7)", combined.id + 100);
    let (words, ended) = (log.find("it is out of heap"), log.find(&reason));
    assert!(
        words.is_some() && words < ended && ended < log.find("shut down completed"),
        "{log}"
    );
    combined.all_ended();

    let combined = CombinedNode::formatted(45);
    let mut running = combined.foreground();
    kill(children(running.id())[0]);
    assert_eq!(running.wait_in_time().expect("ends").signal(), Some(9));
    let log = combined.log();
    let reason = format!("controller {} exited (signal: 9 (SIGKILL))", combined.id);
    assert!(
        log.find(&reason)
            .is_some_and(|at| Some(at) < log.find("the broker ended")),
        "{log}"
    );
    combined.all_ended();
}

#[test]
fn sigkill_ends_controller_and_broker() {
    let combined = CombinedNode::formatted(46);
    let mut running = combined.foreground();
    let mut command = combined.stop_command(&["--node-id", &combined.id.to_string()]);
    let killed = command
        .env("SIGNAL", "KILL")
        .output_in_time()
        .expect("runs");
    assert_eq!(killed.status.code(), Some(0), "{killed:?}");
    running.wait_in_time().expect("ends");
    combined.wait_until("ends", || !combined.serves());
    combined.all_ended();
    let log = combined.log();
    assert!(!log.contains("the broker ended"), "{log}");
}

/// The supervisor may be killed by the kernel, for example, when memory is short.
#[test]
fn a_killed_supervisor_leaves_no_process_running() {
    let combined = CombinedNode::formatted(39);
    let mut running = combined.foreground();
    running.kill().expect("kills");
    running.wait_in_time().expect("ends");
    combined.wait_for("shut down completed");
    let log = combined.log();
    let broker = log.find("the broker ended");
    assert!(
        broker.is_some() && broker < log.find("shutting down"),
        "{log}"
    );
    combined.wait_until("ends", || !combined.serves());
    combined.all_ended();
}

/// Some distributions have start scripts that wait for Java.
#[test]
fn a_broker_run_by_a_waiting_script_ends_before_the_controller() {
    for (id, is_killed) in [(54, false), (55, true)] {
        let combined = CombinedNode::formatted(id);
        let mut running = combined.start_with(START_BROKER_BELOW);
        combined.wait_for(&combined.hello());
        match is_killed {
            true => running.kill().expect("kills"),
            false => assert_eq!(combined.stop().status.code(), Some(0)),
        }
        running.wait_in_time().expect("ends");
        combined.wait_for("shut down completed");
        let log = combined.log();
        let broker = log.find("the broker ended");
        assert!(
            broker.is_some() && broker < log.find("shutting down"),
            "{log}"
        );
        combined.wait_until("ends", || !combined.serves());
        combined.all_ended();
    }
}

/// A start script that puts the broker into the background exits at once. That counts as the end of the broker, and
/// the broker is stopped.
#[test]
fn a_broker_that_goes_to_the_background_is_stopped() {
    let combined = CombinedNode::formatted(56);
    let start = START_BROKER_BELOW
        .replace("\"${0%/*}/java\"", "setsid \"${0%/*}/java\"")
        .replace("\nexit $?", " &\nsleep 1");
    let mut running = combined.start_with(&start);
    assert_eq!(running.wait_in_time().expect("ends").code(), Some(1));
    let log = combined.log();
    let broker = log.find("the broker ended");
    let reason = format!("broker {} exited (exit status: 0)", combined.id + 100);
    assert!(broker.is_some() && broker < log.find(&reason), "{log}");
    combined.all_ended();
}

/// A broker normally stops with its supervisor. If one is left over, `stop` finds it by its id.
#[test]
fn stop_finds_a_broker_without_its_supervisor() {
    let combined = CombinedNode::formatted(50);
    let kafka = combined.kafka("4.3.1");
    combined.start_and_stop(combined.command(&[START, FILE], Some(&kafka)));
    let mut broker = JavaServer::start(combined.home(), "data/broker.properties");
    let id = format!("--node-id={}", combined.id + 100);
    let stopped = combined.stop_broker(&[&id, "--wait"]);
    assert_eq!(stopped.status.code(), Some(0), "{stopped:?}");
    assert_eq!(broker.exit_code(), Some(143));
}

#[test]
fn a_start_logs_that_its_broker_waits_for_a_leader() {
    let combined = CombinedNode::formatted(51);
    let other = Node::new(52, "config/controller.properties", "controller", "").formatted();
    let voters = format!(
        "controller.quorum.voters={}@localhost:{},{}@localhost:{}\n",
        combined.id, combined.port, other.id, other.port
    );
    combined.write(&voters);
    other.write(&voters);
    let mut running = combined.start();
    let broker = combined.id + 100;
    combined.wait_for(&format!(
        "broker {broker} will start when the quorum has a leader. It has none yet (see kraftd \
         status {FILE})\n"
    ));
    let first = format!(
        "starts controller {} from {FILE} (through the generated {}/data/controller.properties): ",
        combined.id,
        combined.home().display()
    );
    assert!(combined.log().contains(&first), "{}", combined.log());
    let mut second = other.command(&[START, "config/controller.properties"]);
    let mut second = second.stdout(Stdio::null()).spawn().expect("starts");
    combined.wait_for(&format!(
        "the quorum has a leader: starting broker {broker}\n"
    ));
    combined.wait_for(&combined.hello());
    // Stop both at once. A single one would wait half a second for a successor.
    for node in [&combined.node, &other] {
        assert_eq!(node.stop().status.code(), Some(0));
    }
    assert_eq!(running.wait_in_time().expect("ends").code(), Some(0));
    assert_eq!(second.wait_in_time().expect("ends").code(), Some(0));
}
