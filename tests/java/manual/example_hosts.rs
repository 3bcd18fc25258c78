//! The hosts of the manual's example cluster, with kraftd in /opt/kraftd and Kafka in /opt/kafka.

use std::{
    fs, thread,
    time::{Duration, Instant},
};

use testing::samples::{self, Sample};

use crate::{
    hosts::{Hosts, TIMEOUT, number, write_script},
    kafka::{RELEASE, main_class},
    process::wait_for,
    tutorial::{install_kraftd, java_kafka, profile},
};

pub const CONTROLLERS: [&str; 3] = ["controller-1", "controller-2", "controller-3"];
pub const BROKERS: [&str; 4] = ["kafka-101", "kafka-102", "kafka-103", "kafka-104"];

/// The tools that the tutorial does not need.
const TOOLS: [&str; 3] = ["kafka-cluster", "kafka-configs", "kafka-features"];
/// Kafka's scripts give the tools a log configuration with this effect.
const QUIET: &str = "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn";
const FILE: &str = "kafka/config/server.properties";
const PLACEHOLDERS: [(&str, &str); 4] = [
    ("FILE", "/opt/kafka/config/server.properties"),
    ("KAFKA/", "/opt/kafka/"),
    ("CLUSTER_ID", "MkU3OEVBNTcwNTJENDM2Qg"),
    ("RELEASE", crate::kafka::RELEASE),
];
/// A host has only /opt for itself, so these folders are below that.
const OWN_FOLDERS: [&str; 2] = ["/backups", "/tmp/logs"];

pub struct ExampleHosts {
    hosts: Hosts,
    /// The samples that have not run yet.
    pub unused: Vec<Sample>,
}

impl ExampleHosts {
    pub fn start(samples: Vec<Sample>) -> ExampleHosts {
        let profile = profile(RELEASE) + "unset KAFKA_HOME\nPATH=/opt/kraftd/bin:$PATH\n";
        let names = [&CONTROLLERS[..], &BROKERS].concat();
        let hosts = Hosts::start(&names, &profile);
        for opt in names.iter().map(|host| hosts.opt(host)) {
            install_kraftd(&opt.join("kraftd"));
            java_kafka(&opt.join("kafka"), RELEASE);
            for name in TOOLS {
                let main = main_class(name, RELEASE);
                let script = format!(
                    "#!/bin/sh\nexec /opt/kafka/bin/kafka-run-class.sh {QUIET} {main} \"$@\"\n"
                );
                write_script(&opt.join(format!("kafka/bin/{name}.sh")), &script);
            }
            for folder in ["kafka/config", "backups", "tmp/logs"] {
                fs::create_dir_all(opt.join(folder)).expect("creates");
            }
        }
        ExampleHosts {
            hosts,
            unused: samples,
        }
    }

    /// Runs the next sample below a heading once. It must succeed.
    #[track_caller]
    pub fn perform(&mut self, host: &str, heading: &str) {
        let sample = self.take(heading);
        sample.assert_shows(&self.run(host, &sample.command));
    }

    /// Repeats the next sample below a heading until the cluster has reached its state. It must change nothing.
    #[track_caller]
    pub fn observe(&mut self, host: &str, heading: &str, code: i32) {
        let sample = self.take(heading);
        let patience = if samples::is_updating() {
            Duration::from_secs(4)
        } else {
            TIMEOUT / 3
        };
        let deadline = Instant::now() + patience;
        let (found, output) = loop {
            let (found, output) = self.try_run(host, &sample.command);
            if found == Some(code) && sample.shows(&output) || Instant::now() > deadline {
                break (found, output);
            }
            thread::sleep(Duration::from_millis(500));
        };
        assert_eq!(found, Some(code), "{}: {output}", sample.command);
        sample.assert_shows(&output);
    }

    #[track_caller]
    fn take(&mut self, heading: &str) -> Sample {
        let index = self.unused.iter().position(|it| it.heading == heading);
        self.unused
            .remove(index.unwrap_or_else(|| panic!("\"{heading}\" has no further sample")))
    }

    /// Runs a line that may have the manual's placeholders, and returns its output.
    #[track_caller]
    pub fn run(&self, host: &str, line: &str) -> String {
        let (code, output) = self.try_run(host, line);
        assert_eq!(code, Some(0), "{line}: {output}");
        output
    }

    fn try_run(&self, host: &str, line: &str) -> (Option<i32>, String) {
        let mut line = line.to_owned();
        for (placeholder, value) in PLACEHOLDERS {
            line = line.replace(placeholder, value);
        }
        for folder in OWN_FOLDERS {
            line = line.replace(folder, &format!("/opt{folder}"));
        }
        let output = self.hosts.typed(host, &format!("exec 2>&1; {line}"));
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let as_typed = |text: String, folder: &&str| text.replace(&format!("/opt{folder}"), folder);
        (
            output.status.code(),
            OWN_FOLDERS.iter().fold(text, as_typed),
        )
    }

    /// Waits until the output of a command that only reads has this text.
    #[track_caller]
    pub fn wait_until(&self, host: &str, line: &str, text: &str) {
        wait_for(text, TIMEOUT, || {
            let (_, output) = self.try_run(host, line);
            output.contains(text).then_some(()).ok_or(output)
        });
    }

    pub fn write_file(&self, host: &str, text: &str) {
        fs::write(self.hosts.opt(host).join(FILE), text).expect("writes");
    }

    /// Starts the node through Kafka's script, with these variables.
    pub fn start_node(&self, host: &str, variables: &str) {
        let start = format!("{variables} /opt/kafka/bin/kafka-server-start.sh /opt/{FILE}");
        self.hosts.start_server(host, &start);
    }

    #[track_caller]
    pub fn wait_until_started(&self, host: &str) {
        self.hosts.wait_for_server(host);
    }

    /// Stops a node that Kafka's script has started, and waits for its end.
    pub fn stop_node(&self, host: &str) {
        self.run(host, "KAFKA/bin/kafka-server-stop.sh");
        let count = "cat /proc/[0-9]*/cmdline | grep -ac 'kafka[.]Kafka'";
        self.wait_until(host, count, "0");
    }

    pub fn restart_node(&self, host: &str, variables: &str) {
        self.stop_node(host);
        self.start_node(host, variables);
        self.wait_until_started(host);
    }

    /// Copies the metadata log of a host to /tmp/logs on the first controller.
    pub fn collect_log(&self, host: &str) {
        let copy = self
            .hosts
            .opt(CONTROLLERS[0])
            .join("tmp/logs")
            .join(number(host));
        fs::create_dir(&copy).expect("creates");
        let files = "/opt/kafka/data/meta.properties /opt/kafka/data/__cluster_metadata-0";
        self.hosts
            .ssh(host, &format!("cp -r {files} {}", copy.display()));
    }
}
