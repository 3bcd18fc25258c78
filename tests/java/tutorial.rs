//! Follows a popular tutorial for Kafka without ZooKeeper, with its commands exactly as typed: three hosts, each with
//! one file for both roles. The brokers are Java's, and Kafka's tools create, write and read topics.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Output,
};

use testing::{class_archive, needs, process::new_command};

use super::{
    cluster::{LOG4J, shared_turn},
    hosts::{Hosts, TIMEOUT, write_script},
    kafka,
    process::{run_to_end, tail, wait_for},
};

pub const HOSTS: [&str; 3] = ["hadoop102", "hadoop103", "hadoop104"];

/// Returns the user's profile on each host. The hosts share `/tmp`. With `UsePerfData`, two JVMs with the same process
/// id on two hosts would use the same file, and print warnings about it among the messages.
pub fn profile(release: &str) -> String {
    let archive = class_archive::option(release).unwrap_or_default();
    format!(
        "export KAFKA_HOME=/opt/module/kafka\n\
         export KAFKA_HEAP_OPTS=-Xmx256m\n\
         export KAFKA_JVM_PERFORMANCE_OPTS='-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData {archive}'\n"
    )
}

/// The tutorial's file, including its space after the comma and its capital L.
pub fn server_properties(host: &str) -> String {
    let id = HOSTS
        .iter()
        .position(|name| *name == host)
        .expect("one of them")
        + 2;
    format!(
        "process.roles=broker, controller\n\
         node.id={id}\n\
         controller.listener.names=CONTROLLER\n\
         controller.quorum.voters=2@hadoop102:9093,3@hadoop103:9093,4@hadoop104:9093\n\
         listeners=PLAINTEXT://:9092,CONTROLLER://:9093\n\
         inter.broker.listener.name=PLAINTEXT\n\
         advertised.Listeners=PLAINTEXT://{host}:9092\n\
         listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,\
         SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL\n\
         log.dirs=/opt/module/kafka2/data\n"
    )
}

/// The tutorial's script.
const KF2: &str = r#"#!/bin/bash
case $1 in
"start") {
    for i in hadoop102 hadoop103 hadoop104
    do
        echo " --------start $i Kafka2-------"
        ssh $i "/opt/module/kafka2/bin/kafka-server-start.sh -daemon /opt/module/kafka2/config/kraft/server.properties"
    done
};;
"stop") {
    for i in hadoop102 hadoop103 hadoop104
    do
        echo " --------stop $i Kafka2-------"
        ssh $i "/opt/module/kafka2/bin/kafka-server-stop.sh "
    done
};;
esac
"#;

/// The parts of Kafka's scripts that the tutorial needs: they use the jars and the options from the environment, and
/// leave no shell running.
const RUN_CLASS: &str = r#"#!/bin/sh
[ "$1" = kafka.Kafka ] && log4j=-Dlog4j.configuration=file:$(dirname "$0")/../log4j.properties
exec "${JAVA_HOME:+$JAVA_HOME/bin/}java" $KAFKA_HEAP_OPTS $KAFKA_JVM_PERFORMANCE_OPTS $log4j -cp "$(dirname "$0")/../libs/*" "$@"
"#;

/// Like Kafka's, it signals each process with these words, and does not wait.
const STOP_SERVERS: &str = r#"#!/bin/sh
for process in /proc/[0-9]*; do
    if tr '\0' ' ' <$process/cmdline | grep ' kafka\.Kafka ' | grep -q java; then kill ${process#/proc/}; fi
done 2>/dev/null
"#;

/// The other scripts of Kafka that the tutorial needs.
const JAVA_SCRIPTS: [&str; 5] = [
    "kafka-server-start",
    "kafka-storage",
    "kafka-topics",
    "kafka-console-producer",
    "kafka-console-consumer",
];

/// Looks like a Java broker to a stop script, but kraftd did not start it. Our stop scripts must not end it.
const UNRELATED_BROKER: &str = "#!/bin/sh\nwhile :; do sleep 1; done\n";

#[test]
fn the_tutorial_works_as_typed_with_kafka_3_9() {
    needs!(Namespaces);
    let _turn = shared_turn();
    follow("3.9.2", "3.9-IV0", |module, _| {
        install_kraftd(&module.join("kafka2"))
    });
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn the_tutorial_works_as_typed_with_the_oldest_kafka() {
    needs!(Namespaces);
    let _turn = shared_turn();
    follow("3.3.2", "3.3-IV3", |module, _| {
        install_kraftd(&module.join("kafka2"))
    });
}

#[test]
#[ignore = "scripts/test-long.sh runs it"]
fn the_tutorial_works_as_typed_with_the_newest_kafka() {
    needs!(Namespaces);
    let _turn = shared_turn();
    follow(kafka::RELEASE, kafka::NEWEST_VERSION, |module, _| {
        install_kraftd(&module.join("kafka2"))
    });
}

/// Puts the program of this build into a folder like the one in the tarball.
pub fn install_kraftd(home: &Path) {
    fs::create_dir_all(home.join("libexec")).expect("creates");
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut copy = new_command("cp");
    copy.arg("-R")
        .args(["bin", "config", "launcher"].map(|it| root.join(it)))
        .arg(home);
    run_to_end("cp", copy);
    symlink(env!("CARGO_BIN_EXE_kraftd"), home.join("libexec/kraftd")).expect("links");
}

#[test]
#[ignore = "needs the tarball; scripts/test-long.sh runs it"]
fn the_tutorial_works_with_the_tarball() {
    needs!(Namespaces);
    let _turn = shared_turn();
    follow(kafka::RELEASE, kafka::NEWEST_VERSION, unpack_tarball);
}

/// Installs the static program from the tarball, which `scripts/package.sh` builds if it does not exist.
pub fn unpack_tarball(module: &Path, host: &dyn Fn(&str)) {
    let name = concat!("kraftd-", env!("CARGO_PKG_VERSION"));
    let tarball = kafka::target_dir().join(format!("{name}.tgz"));
    let _lock = kafka::lock("tarball");
    if !tarball.exists() {
        let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/package.sh");
        let mut command = new_command(script);
        command.arg("tarball");
        run_to_end("scripts/package.sh", command);
    }
    fs::copy(&tarball, module.join("kraftd.tgz")).expect("copies");
    let unpack = "tar -zxf /opt/module/kraftd.tgz -C /opt/module/";
    host(&format!(
        "{unpack} && mv /opt/module/{name} /opt/module/kafka2"
    ));
}

/// Follows the tutorial with a release of Kafka, whose metadata.version is `version`. `unpack` installs our folder on a
/// host, given the host's `/opt/module` and a function that runs commands there.
fn follow(release: &str, version: &str, unpack: impl Fn(&Path, &dyn Fn(&str))) {
    kafka::classpath(release);
    let hosts = Hosts::start(&HOSTS, &profile(release));
    for host in HOSTS {
        let module = hosts.opt(host).join("module");
        java_kafka(&module.join("kafka"), release);
        unpack(&module, &|line| drop(hosts.ssh(host, line)));
        let file = module.join("kafka2/config/kraft/server.properties");
        fs::write(file, server_properties(host)).expect("writes");
    }
    let tutorial = Tutorial { hosts };
    tutorial.format_and_start(version);
    tutorial.write_and_read();
    tutorial.by_script();
    tutorial.by_cluster_command();
}

/// Creates a folder with Java's Kafka, laid out like its tarball.
pub fn java_kafka(home: &Path, release: &str) {
    write_script(&home.join("bin/kafka-run-class.sh"), RUN_CLASS);
    write_script(&home.join("bin/kafka-server-stop.sh"), STOP_SERVERS);
    fs::write(home.join("log4j.properties"), LOG4J).expect("writes");
    for name in JAVA_SCRIPTS {
        let main = kafka::main_class(name, release);
        let script =
            format!("#!/bin/sh\nexec \"$(dirname \"$0\")/kafka-run-class.sh\" {main} \"$@\"\n");
        write_script(&home.join(format!("bin/{name}.sh")), &script);
    }
    let jars = kafka::classpath(release);
    symlink(jars.trim_end_matches("/*"), home.join("libs")).expect("links");
}

struct Tutorial {
    hosts: Hosts,
}

impl Tutorial {
    /// Runs a command line in the tutorial's folder, and returns its output and status.
    fn typed(&self, host: &str, line: &str) -> Output {
        self.hosts
            .typed(host, &format!("cd /opt/module/kafka2; {line}"))
    }

    fn ssh(&self, host: &str, line: &str) -> String {
        self.hosts
            .ssh(host, &format!("cd /opt/module/kafka2; {line}"))
    }

    fn format_and_start(&self, version: &str) {
        let id = self.ssh("hadoop102", "bin/kafka-storage.sh random-uuid");
        let id = id.trim();
        assert_eq!(id.len(), 22, "{id}");
        for host in HOSTS {
            let format = format!(
                "bin/kafka-storage.sh format -t {id} -c /opt/module/kafka2/config/kraft/server.properties"
            );
            let said = self.ssh(host, &format);
            let last = format!(
                "Formatting metadata directory /opt/module/kafka2/data with metadata.version {version}.\n"
            );
            assert!(said.ends_with(&last), "{host}: {said}");
        }
        let two_words = self.typed(
            "hadoop102",
            "bin/kafka-server-start.sh - daemon config/kraft/server.properties",
        );
        let said = String::from_utf8_lossy(&two_words.stderr).into_owned();
        assert!(said.contains("write -daemon as one word"), "{said}");
        for host in HOSTS {
            let start = "bin/kafka-server-start.sh -daemon config/kraft/server.properties";
            let started = self.typed(host, start);
            let said = String::from_utf8_lossy(&started.stderr).into_owned();
            assert!(
                said.contains(
                    "advertised.Listeners is unknown and has no effect: did you mean \
                     advertised.listeners?"
                ),
                "{said}"
            );
            assert!(
                started.status.success() && started.stdout.is_empty(),
                "{host}: {started:?}"
            );
        }
        self.wait_until_all_serve(1);
    }

    /// Waits until each broker has started this many times.
    fn wait_until_all_serve(&self, times: usize) {
        for host in HOSTS {
            wait_for(&format!("the broker of {host}"), TIMEOUT, || {
                let log = self.log(host);
                let text = fs::read(&log).unwrap_or_default();
                let text = String::from_utf8_lossy(&text);
                // Only brokers log these brackets, kraftd does not.
                match text.matches("] Kafka Server started").count() >= times {
                    true => Ok(()),
                    false => Err(tail(&log)),
                }
            });
        }
    }

    fn log(&self, host: &str) -> PathBuf {
        self.hosts
            .opt(host)
            .join("module/kafka2/logs/kafkaServer.out")
    }

    fn write_and_read(&self) {
        let create = "/opt/module/kafka/bin/kafka-topics.sh --bootstrap-server hadoop102:9092 --create \
                      --topic first --partitions 3 --replication-factor 3";
        assert_eq!(self.ssh("hadoop102", create), "Created topic first.\n");
        let produce = "printf 'hello\\nhadoop\\n' | /opt/module/kafka/bin/kafka-console-producer.sh \
                       --bootstrap-server hadoop103:9092 --topic first";
        self.ssh("hadoop103", produce);
        self.read();
    }

    /// Reads the messages from the beginning.
    #[track_caller]
    fn read(&self) {
        let consume = "/opt/module/kafka/bin/kafka-console-consumer.sh --bootstrap-server hadoop104:9092 \
                       --topic first --from-beginning --max-messages 2 --timeout-ms 300000";
        let read = self.ssh("hadoop104", consume);
        let mut lines: Vec<&str> = read.lines().collect();
        lines.sort_unstable();
        assert_eq!(lines, ["hadoop", "hello"]);
    }

    /// Waits until kraftd and the brokers have ended on all hosts.
    #[track_caller]
    fn wait_until_nothing_runs(&self) {
        for host in HOSTS {
            wait_for(&format!("the end of what runs on {host}"), TIMEOUT, || {
                let said = self.typed(host, "cat /proc/[0-9]*/cmdline");
                let said = String::from_utf8_lossy(&said.stdout).into_owned();
                match said.contains("kraftd\0server\0") || said.contains("kafka.Kafka\0/opt") {
                    true => Err(tail(&self.log(host))),
                    false => Ok(()),
                }
            });
            let log = fs::read_to_string(self.log(host)).expect("a log");
            // Brokers are shut down gracefully, and before the controllers.
            let lines: Vec<&str> = log.lines().collect();
            let last = |words: &str, end: &str| {
                let mut lines = lines.iter();
                lines.rposition(|line| line.contains(words) && line.ends_with(end))
            };
            let broker = last("[BrokerServer id=10", "] shut down completed");
            let controller = last("shut down completed", "(kraftd.server.start)");
            assert!(broker.is_some() && broker < controller, "{host}: {log}");
            assert!(
                !log.contains("Timed out waiting for the controller"),
                "{host}: {log}"
            );
        }
        let said = self.typed("hadoop104", "bin/kafka-server-stop.sh");
        assert_eq!(
            String::from_utf8_lossy(&said.stdout),
            "No kafka server to stop\n"
        );
        assert_eq!(said.status.code(), Some(1));
    }

    fn by_script(&self) {
        let script = self.hosts.opt("hadoop102").join("kf2.sh");
        write_script(&script, KF2);
        let script = script.display().to_string();
        let other = self.hosts.opt("hadoop104").join("java");
        write_script(&other, UNRELATED_BROKER);
        self.ssh(
            "hadoop104",
            "setsid /opt/java kafka.Kafka x >/dev/null 2>&1 </dev/null &",
        );
        let part = self.typed(
            "hadoop102",
            "bin/kafka-server-stop.sh --process-role controller",
        );
        assert_eq!(
            String::from_utf8_lossy(&part.stdout),
            "No kafka server to stop\n"
        );
        let whole = "bin/kafka-server-stop.sh --process-role=controller,broker";
        assert_eq!(self.ssh("hadoop103", whole), "");
        run_to_end("kf2.sh stop", self.hosts.admin(&[&script, "stop"]));
        self.wait_until_nothing_runs();
        // `cat` may fail for a process that ends meanwhile.
        let left = self.ssh("hadoop104", "cat /proc/[0-9]*/cmdline; true");
        assert!(left.contains("/opt/java\0kafka.Kafka\0x"), "{left}");
        run_to_end("kf2.sh start", self.hosts.admin(&[&script, "start"]));
        self.wait_until_all_serve(2);
        self.read();
    }

    fn by_cluster_command(&self) {
        let status = self.cluster("status", &[]);
        assert_eq!(status.matches(" leader ").count(), 1, "{status}");
        assert_eq!(status.matches(" follower ").count(), 2, "{status}");
        assert_eq!(status.matches(" broker ").count(), 3, "{status}");
        let stopped = self.cluster("stop", &[]);
        assert_eq!(
            stopped,
            "hadoop102: node 2 is stopping\nhadoop103: node 3 is stopping\nhadoop104: node 4 is stopping\n"
        );
        self.wait_until_nothing_runs();
        let started = self.cluster("start", &["--with-java-broker", "/opt/module/kafka"]);
        assert!(
            started.starts_with("hadoop102: node 2 started\n"),
            "{started}"
        );
        assert_eq!(started.matches(" broker ").count(), 3, "{started}");
        self.wait_until_all_serve(3);
        self.read();
        self.cluster("stop", &[]);
        self.wait_until_nothing_runs();
    }

    #[track_caller]
    fn cluster(&self, action: &str, further: &[&str]) -> String {
        let kraftd = self
            .hosts
            .opt("hadoop102")
            .join("module/kafka2/bin/kraftd.sh");
        let kraftd = kraftd.display().to_string();
        let (hosts, timeout) = (HOSTS.join(","), TIMEOUT.as_secs().to_string());
        let words = [
            &kraftd,
            "cluster",
            action,
            "--hosts",
            &hosts,
            "--dir",
            "/opt/module/kafka2",
        ];
        let place = [
            "--config",
            "config/kraft/server.properties",
            "--timeout",
            &timeout,
        ];
        let words = [&words[..], &place, further].concat();
        run_to_end(
            &format!("kraftd cluster {action}"),
            self.hosts.admin(&words),
        )
    }
}
