//! Hosts that run Java nodes with both roles, as a tutorial sets them up, and have kraftd installed.

use std::{fs, path::Path, process::Command};

use testing::repository;

use super::{
    hosts::{Hosts, TIMEOUT},
    kafka,
    process::run_to_end,
    tutorial::{install_kraftd, java_kafka, profile, server_properties},
};

pub const CLUSTER_ID: &str = "MkU3OEVBNTcwNTJENDM2Qg";
pub const FILE: &str = "/opt/module/kafka2/config/kraft/server.properties";
pub const DATA: &str = "/opt/module/kafka2/data";
pub const KRAFTD: &str = "/opt/module/kafka2/bin/kraftd";
pub const FIRST_VOTERS: &str = "2@hadoop102:9093:AAAAAAAAAAAAAAAAAAACAA,3@hadoop103:9093:AAAAAAAAAAAAAAAAAAADAA,\
                            4@hadoop104:9093:AAAAAAAAAAAAAAAAAAAEAA";

pub struct JavaHosts {
    pub hosts: Hosts,
    pub names: &'static [&'static str],
}

impl JavaHosts {
    /// Starts Java nodes. The options of `format` decide whether the voters are in the log.
    pub fn start(release: &str, names: &'static [&'static str], format_options: &str) -> JavaHosts {
        JavaHosts::start_with(release, names, format_options, "")
    }

    /// The same, with further lines in the files.
    pub fn start_with(
        release: &str,
        names: &'static [&'static str],
        format_options: &str,
        lines: &str,
    ) -> JavaHosts {
        let is_dynamic = ["--standalone", "--initial-controllers"]
            .iter()
            .any(|it| format_options.contains(it));
        let site = JavaHosts::install(release, names, &[], is_dynamic, lines);
        for host in names {
            let format = format!(
                "/opt/module/kafka/bin/kafka-storage.sh format -t {CLUSTER_ID} -c {FILE} {format_options}"
            );
            site.hosts.ssh(host, &format);
        }
        site.start_java(names);
        let mut outputs = names.iter().map(|host| site.hosts.server_output(host));
        if outputs.any(|it| has_lost_bootstrap_records(&it)) {
            drop(site);
            return JavaHosts::start_with(release, names, format_options, lines);
        }
        site
    }

    /// Installs both programs, and writes the files of the nodes. The `spares` get no file.
    pub fn install(
        release: &str,
        names: &'static [&'static str],
        spares: &[&'static str],
        is_dynamic: bool,
        lines: &str,
    ) -> JavaHosts {
        let all = [names, spares].concat();
        let site = JavaHosts {
            hosts: Hosts::start(&all, &profile(release)),
            names,
        };
        for host in all {
            let module = site.hosts.opt(host).join("module");
            java_kafka(&module.join("kafka"), release);
            install_kraftd(&module.join("kafka2"));
        }
        for host in names {
            let module = site.hosts.opt(host).join("module");
            let mut file = server_properties(host);
            if is_dynamic {
                let lines = file
                    .lines()
                    .filter(|line| !line.starts_with("controller.quorum.voters"));
                file = lines.map(|line| format!("{line}\n")).collect();
                file += &format!(
                    "controller.quorum.bootstrap.servers={}\n\
                     advertised.listeners=PLAINTEXT://{host}:9092,CONTROLLER://{host}:9093\n",
                    site.addresses(9093)
                );
            }
            file += &format!(
                "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:ANONYMOUS\n\
                 offsets.topic.num.partitions=3\noffsets.topic.replication.factor={}\nlog.cleaner.enable=false\n{lines}",
                names.len()
            );
            fs::write(module.join("kafka2/config/kraft/server.properties"), file).expect("writes");
        }
        site
    }

    pub fn start_java(&self, hosts: &[&str]) {
        let start = format!("/opt/module/kafka/bin/kafka-server-start.sh {FILE}");
        for host in hosts {
            self.hosts.start_server(host, &start);
        }
        for host in hosts {
            self.hosts.wait_for_server(host);
        }
    }

    pub fn addresses(&self, port: u16) -> String {
        let each: Vec<String> = self
            .names
            .iter()
            .map(|host| format!("{host}:{port}"))
            .collect();
        each.join(",")
    }

    /// Returns the command for a program in `oracles`, with the brokers as its first argument.
    pub fn application(&self, name: &str) -> Command {
        let mut command =
            self.hosts
                .admin(&["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]);
        command
            .args(kafka::QUIET_JVM)
            .args(["-cp", &kafka::classpath(kafka::RELEASE)]);
        command
            .arg(repository(&format!("tests/java/oracles/{name}.java")))
            .arg(self.addresses(9092));
        command
    }

    #[track_caller]
    pub fn cluster(&self, action: &str) -> String {
        let kraftd = self
            .hosts
            .opt(self.names[0])
            .join("module/kafka2/bin/kraftd");
        let mut command = self.hosts.admin(&[&kraftd.to_string_lossy(), "cluster"]);
        command.args(action.split(' '));
        command.args([
            "--hosts",
            &self.names.join(","),
            "--dir",
            "/opt/module/kafka2",
            "--config",
            FILE,
        ]);
        command.args(["--timeout", &TIMEOUT.as_secs().to_string()]);
        run_to_end(&format!("kraftd cluster {action}"), command)
    }
}

/// Whether a Java node's output shows KAFKA-20839. If the first leader of Kafka 3 is deposed at once and then elected
/// again, it never writes the bootstrap records. That cluster has no metadata.version, so a test needs a new one.
pub fn has_lost_bootstrap_records(output: &Path) -> bool {
    let text = fs::read_to_string(output).expect("the node's output");
    text.contains("No metadata.version feature level record was found in the log")
}
