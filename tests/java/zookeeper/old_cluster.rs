//! A secured cluster on ZooKeeper, its clients, and the nodes that it has later.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
    thread,
};

use tempfile::TempDir;
use testing::{
    cluster::{LOG4J, SMALL_JVM, START_TIMEOUT, java, kraftd},
    kafka,
    limit::RunInTime,
    process::{Process, free_port, run_to_end, tail, wait_for},
    programs::write_program,
    samples,
    zookeeper::Server,
};

use crate::oracle::Oracle;

pub const BACKUP: &str = "cluster.backup";

pub struct OldCluster {
    /// The release that runs on ZooKeeper.
    pub release: &'static str,
    /// By the name of their file.
    processes: BTreeMap<String, Process>,
    clients: Oracle,
    pub zookeeper: Server,
    folder: TempDir,
    /// The commands of kraftd that have succeeded, each with its output.
    transcript: RefCell<Vec<(String, String)>>,
}

impl OldCluster {
    /// Starts ZooKeeper and the brokers 1 to `brokers`. Each has two disks, and the file `old-ID.properties`.
    pub fn start(release: &'static str, brokers: i32) -> OldCluster {
        let folder = tempfile::Builder::new()
            .prefix("kraftd-test-")
            .tempdir()
            .expect("a folder");
        let clients = Oracle::of_applications();
        let zookeeper = Server::start(release, folder.path(), SMALL_JVM);
        zookeeper.create("", &[("/kafka".to_owned(), String::new())].into(), false);
        let mut cluster = OldCluster {
            release,
            processes: BTreeMap::new(),
            clients,
            zookeeper,
            folder,
            transcript: RefCell::default(),
        };
        fs::write(cluster.path("log4j.properties"), LOG4J).expect("writes");
        for user in ["admin", "alice"] {
            let credentials =
                format!("SCRAM-SHA-256=[password={user}-secret],SCRAM-SHA-512=[password=other]");
            cluster.configure(&[
                "--entity-type",
                "users",
                "--entity-name",
                user,
                "--add-config",
                &credentials,
            ]);
        }
        let ports = Vec::from_iter((1..=brokers).map(|id| cluster.write_broker(id)));
        cluster.start_old(&Vec::from_iter(1..=brokers));
        let servers = ports.iter().take(3).map(|port| format!("127.0.0.1:{port}"));
        cluster.ask(&Vec::from_iter(servers).join(","));
        cluster
    }

    fn write_broker(&self, id: i32) -> u16 {
        let (port, dir, zookeeper) = (
            free_port(),
            self.path(&format!("disks/{id}")),
            self.address(),
        );
        let dir = dir.display();
        let text = format!(
            "# Broker {id}\nbroker.id={id}\nzookeeper.connect={zookeeper}\nzookeeper.set.acl=true\n\
             zookeeper.session.timeout.ms=10000\nzookeeper.connection.timeout.ms=60000\nlog.dirs={dir}/a,{dir}/b\n\
             listeners=INTERNAL://127.0.0.1:{port}\ninter.broker.listener.name=INTERNAL\n\
             listener.security.protocol.map=INTERNAL:SASL_PLAINTEXT\n\
             sasl.enabled.mechanisms=SCRAM-SHA-256\nsasl.mechanism.inter.broker.protocol=SCRAM-SHA-256\n\
             listener.name.internal.scram-sha-256.sasl.jaas.config=\\\n  \
             org.apache.kafka.common.security.scram.ScramLoginModule required username=admin password=admin-secret;\n\
             authorizer.class.name=kafka.security.authorizer.AclAuthorizer\nsuper.users=User:admin\n\
             delegation.token.master.key=for-tokens\npassword.encoder.secret=for-passwords\n\
             offsets.topic.num.partitions=2\noffsets.topic.replication.factor=3\n\
             transaction.state.log.num.partitions=2\ntransaction.state.log.replication.factor=3\n\
             transaction.state.log.min.isr=1\nauto.create.topics.enable=false\nauto.leader.rebalance.enable=false\n\
             log.cleaner.dedupe.buffer.size=3000000\nreplica.fetch.backoff.ms=100\n"
        );
        fs::write(self.path(&old_file(id)), text).expect("writes");
        port
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn address(&self) -> String {
        format!("127.0.0.1:{}/kafka", self.zookeeper.port)
    }

    fn java(&self, release: &str, main: &str) -> Command {
        let log4j = format!(
            "-Dlog4j.configuration=file:{}",
            self.path("log4j.properties").display()
        );
        let login = self.zookeeper.login_option();
        let options = [SMALL_JVM, &[&log4j, &login]].concat();
        if !release.starts_with("2.") {
            return java(release, &options, main);
        }
        // Kafka 2 cannot write an archive of its classes, because that needs KRaft. Its SASL fails from Java 24 on.
        let jvms = fs::read_dir("/usr/lib/jvm").into_iter().flatten().flatten();
        let old = jvms
            .map(|it| it.path())
            .find(|it| it.to_string_lossy().contains("/java-17-"))
            .expect("Java 17: scripts/setup.sh --old-java installs it");
        let mut command = kafka::jvm(release, &options, main);
        command.env("PATH", format!("{}/bin:/usr/bin:/bin", old.display()));
        command
    }

    /// Runs `kafka-configs.sh --zookeeper --alter`.
    pub fn configure(&self, arguments: &[&str]) {
        let mut command = self.java(
            self.release,
            kafka::main_class("kafka-configs", self.release),
        );
        command
            .args(["--zookeeper", &self.address(), "--alter"])
            .args(arguments);
        run_to_end("kafka-configs.sh", command);
    }

    /// Runs a command of one of Kafka's tools as the admin. `address` stands for HOST:PORT in it.
    pub fn tool(&self, release: &str, typed: &str, address: &str) {
        let login = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config=\
                     org.apache.kafka.common.security.scram.ScramLoginModule required username=admin password=admin-secret;";
        fs::write(self.path("login"), login).expect("writes");
        let (script, _) = typed.split_once(".sh ").expect("a script");
        let mut command = self.java(release, kafka::main_class(script, release));
        let bootstrap = format!(
            "{address} --command-config {}",
            self.path("login").display()
        );
        command.args(typed.replace("HOST:PORT", &bootstrap).split(' ').skip(1));
        run_to_end(typed, command);
    }

    /// Returns the address of the first listener in a file.
    pub fn address_in(&self, file: &str) -> String {
        let text = fs::read_to_string(self.path(file)).expect("the file");
        let listeners = text
            .lines()
            .find_map(|it| it.strip_prefix("listeners="))
            .expect("listeners");
        listeners
            .split([',', '/'])
            .nth(2)
            .expect("an address")
            .to_owned()
    }

    /// Runs `zookeeper-shell.sh` with the words that kraftd has printed after that name.
    pub fn zookeeper_shell(&self, words: &str) {
        let mut command = self.java(self.release, "org.apache.zookeeper.ZooKeeperMain");
        command.arg("-server").args(words.split(' '));
        run_to_end("zookeeper-shell.sh", command);
    }

    /// Returns the answer of the clients to a command of Applications.java.
    pub fn ask(&mut self, command: &str) -> String {
        self.clients.ask(&[command.to_owned()]).remove(0)
    }

    #[track_caller]
    pub fn tell(&mut self, commands: &[&str]) {
        for command in commands {
            assert_eq!(self.ask(command), "done", "{command}");
        }
    }

    #[track_caller]
    pub fn wait_for_answer(&mut self, command: &str, expected: &str) {
        wait_for(&format!("{expected} from {command}"), START_TIMEOUT, || {
            let answer = self.ask(command);
            if answer == expected {
                Ok(())
            } else {
                Err(answer)
            }
        });
    }

    /// Returns whether a command of kraftd has succeeded, and all its output.
    pub fn try_kraftd(&self, words: &str) -> (bool, String) {
        let output = self.command(words).output_in_time().expect("kraftd runs");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        println!("$ kraftd {words}\n{text}");
        if output.status.success() {
            self.transcript
                .borrow_mut()
                .push((words.to_owned(), text.clone()));
        }
        (output.status.success(), text)
    }

    #[track_caller]
    pub fn kraftd(&self, words: &str) -> String {
        let (succeeded, text) = self.try_kraftd(words);
        assert!(succeeded, "{words}: {text}");
        text
    }

    #[track_caller]
    pub fn refusal(&self, words: &str) -> String {
        let (succeeded, text) = self.try_kraftd(words);
        assert!(!succeeded, "{words}: {text}");
        text
    }

    /// Compares each sample of the manual with the first run of such a command.
    pub fn assert_samples_are_true(&self) {
        let without_digits = |line: &str| line.replace(|it: char| it.is_ascii_digit(), "");
        let transcript = self.transcript.borrow();
        for sample in samples::of_page("ZOOKEEPER.md") {
            let is_same =
                |words: &str| without_digits(&sample.command).contains(&without_digits(words));
            let run = transcript.iter().find(|(words, _)| is_same(words));
            sample.assert_shows(&run.expect(&sample.command).1);
        }
    }

    fn command(&self, words: &str) -> Command {
        let mut words = words.split(' ');
        let mut command = kraftd(words.next().expect("a command"));
        command.args(words).current_dir(self.folder.path());
        command.env("KAFKA_OPTS", self.zookeeper.login_option());
        command
    }

    /// Writes the new files of these brokers, and those of the controllers. Returns the latter.
    pub fn write_new_files(&self, brokers: &[i32], voters: &[i32]) -> Vec<String> {
        let listed = Vec::from_iter(
            voters
                .iter()
                .map(|id| format!("{id}@127.0.0.1:{}", free_port())),
        )
        .join(",");
        for id in brokers {
            self.kraftd(&format!(
                "import-zookeeper --check {} --voters {listed} --new-files .",
                old_file(*id)
            ));
        }
        let own = voters.iter().filter(|id| !brokers.contains(id));
        let edit = |id| {
            let (name, dir) = (
                format!("controller-{id}.properties"),
                self.path(&format!("controllers/{id}")),
            );
            let text = fs::read_to_string(self.path(&name)).expect("the new file");
            fs::write(
                self.path(&name),
                text.replace("/var/lib/kraftd", &dir.display().to_string()),
            )
            .expect("writes");
            name
        };
        own.map(edit).collect()
    }

    /// Imports as soon as ZooKeeper has forgotten the killed brokers.
    pub fn import(&self) -> String {
        wait_for("an import", START_TIMEOUT, || {
            let (succeeded, text) = self.try_kraftd(&format!(
                "import-zookeeper old-1.properties --output {BACKUP}"
            ));
            if succeeded {
                return Ok(text);
            }
            assert!(text.contains("These brokers are running"), "{text}");
            thread::sleep(std::time::Duration::from_secs(1));
            Err(text)
        })
    }

    pub fn start_old(&mut self, ids: &[i32]) {
        let files = Vec::from_iter(ids.iter().copied().map(old_file));
        files
            .iter()
            .for_each(|file| self.launch_java(self.release, file));
        files
            .iter()
            .for_each(|file| self.wait_for_log(file, r"KafkaServer id=\d+\] started"));
    }

    pub fn launch_java(&mut self, release: &str, file: &str) {
        let mut command = self.java(release, "kafka.Kafka");
        command.arg(self.path(file));
        self.launch(file, command);
    }

    /// `release` is that of the broker, if the node has both roles.
    pub fn launch_kraftd(&mut self, release: &str, file: &str) {
        let home = self.path("kafka");
        if !home.exists() {
            fs::create_dir_all(home.join("bin")).expect("creates");
            symlink(
                kafka::classpath(release).trim_end_matches("/*"),
                home.join("libs"),
            )
            .expect("a link");
            let command = self.java(release, "kafka.Kafka");
            let words = Vec::from_iter(command.get_args().map(|it| format!("'{}'", it.display())));
            let script = format!("#!/bin/sh\nexec java {} \"$@\"\n", words.join(" "));
            write_program(&home.join("bin/kafka-server-start.sh"), &script);
        }
        let mut command = self.command(&format!("server {file}"));
        command.env("KAFKA_HOME", home);
        self.launch(file, command);
    }

    fn launch(&mut self, file: &str, command: Command) {
        let log = self.log(file);
        let _first_start = fs::rename(&log, log.with_extension("earlier"));
        self.processes
            .insert(file.to_owned(), Process::start(file, command, &log));
    }

    fn log(&self, file: &str) -> PathBuf {
        self.path(file).with_extension("log")
    }

    #[track_caller]
    pub fn wait_for_log(&mut self, file: &str, pattern: &str) {
        let (log, pattern) = (
            self.log(file),
            regex::Regex::new(pattern).expect("a pattern"),
        );
        let process = self.processes.get_mut(file).expect("it was started");
        wait_for(&format!("{pattern} from {file}"), START_TIMEOUT, || {
            let ended = process.ended();
            if pattern.is_match(&String::from_utf8_lossy(
                &fs::read(&log).unwrap_or_default(),
            )) {
                return Ok(());
            }
            assert_eq!(ended, None, "{}", tail(&log));
            Err(tail(&log))
        });
    }

    pub fn stop(&mut self, file: &str) {
        self.processes
            .remove(file)
            .expect("it runs")
            .terminate(START_TIMEOUT);
    }

    pub fn kill(&mut self, file: &str) {
        self.processes.remove(file).expect("it runs");
    }

    /// Returns the files on the brokers' disks, with their content.
    pub fn disks(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        fn add(dir: &Path, files: &mut BTreeMap<PathBuf, Vec<u8>>) {
            for path in kraftd::files::list(dir)
                .into_iter()
                .filter(|it| !it.ends_with(".lock"))
            {
                add(&path, files);
                // A killed broker leaves indexes of 10 MiB.
                let is_index = path.to_string_lossy().ends_with("index");
                let content = (!is_index).then(|| fs::read(&path).ok()).flatten();
                files.insert(path, content.unwrap_or_default());
            }
        }
        let mut files = BTreeMap::new();
        add(&self.path("disks"), &mut files);
        files
    }
}

impl Drop for OldCluster {
    fn drop(&mut self) {
        if thread::panicking() {
            self.folder.disable_cleanup(true);
            eprintln!("the files are kept in {}", self.folder.path().display());
        }
    }
}

pub fn old_file(id: i32) -> String {
    format!("old-{id}.properties")
}

pub fn new_file(id: i32) -> String {
    format!("broker-{id}.properties")
}

/// Returns the first command in docs/ZOOKEEPER.md that begins like this.
pub fn from_manual(start: &str) -> String {
    let page = fs::read_to_string(testing::repository("docs/ZOOKEEPER.md")).expect("the manual");
    let mut code = page.split('`').skip(1).step_by(2).map(str::trim);
    code.find(|it| it.starts_with(start))
        .expect(start)
        .to_owned()
}
