//! Asks Kafka's own code: its serializers, and its parser for configurations. Each question is one line.

use std::{
    fs,
    io::{BufRead, BufReader, Write},
    process::{Child, ChildStdin, ChildStdout, Stdio},
};

use tempfile::NamedTempFile;
use testing::{
    cluster::SMALL_JVM,
    limit::{WaitInTime, in_time},
};

use crate::kafka;

/// A running program (`tests/java/oracles/*.java`) with the jars of one release.
pub struct Oracle {
    process: Child,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    /// Its standard error. With a new release, the compiler's errors are here.
    errors: NamedTempFile,
}

impl Oracle {
    /// Starts the oracle for serializers: oracles/Oracle.java.
    pub fn start(release: &str) -> Oracle {
        Oracle::running("Oracle", release)
    }

    /// Starts the oracle for configurations: oracles/Configs.java.
    pub fn of_configs(release: &str) -> Oracle {
        Oracle::running("Configs", release)
    }

    /// Starts the oracle for Kafka's lists of APIs, settings and more: oracles/Lists.java.
    pub fn of_lists(release: &str) -> Oracle {
        Oracle::running("Lists", release)
    }

    /// Starts the oracle for what brokers apply: oracles/Publisher.java.
    pub fn of_publishing(release: &str) -> Oracle {
        Oracle::running("Publisher", release)
    }

    /// Starts the oracle for certificates, tokens and mapping rules: oracles/Security.java.
    pub fn of_security(release: &str) -> Oracle {
        Oracle::running("Security", release)
    }

    /// Starts a client of a cluster: oracles/Operator.java.
    pub fn of_operating() -> Oracle {
        Oracle::running("Operator", kafka::RELEASE)
    }

    /// Starts the clients of a cluster that leaves ZooKeeper: oracles/Applications.java.
    pub fn of_applications() -> Oracle {
        Oracle::running("Applications", kafka::RELEASE)
    }

    fn running(name: &str, release: &str) -> Oracle {
        let oracles = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/java/oracles");
        let source = format!("{oracles}/{name}.java");
        let options = [SMALL_JVM, &["-Dfile.encoding=UTF-8"]].concat();
        let errors = NamedTempFile::new().expect("a file");
        let mut process = kafka::jvm(release, &options, &source)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(errors.reopen().expect("a file"))
            .spawn()
            .expect("java runs: scripts/setup.sh --java installs it");
        let input = process.stdin.take().expect("a pipe");
        let output = BufReader::new(process.stdout.take().expect("a pipe"));
        Oracle {
            process,
            input,
            output,
            errors,
        }
    }

    /// Asks many questions at once. The answers are in the same order.
    pub fn ask(&mut self, questions: &[String]) -> Vec<String> {
        let Oracle {
            input,
            output,
            errors,
            ..
        } = self;
        std::thread::scope(|scope| {
            scope.spawn(move || {
                let mut all = questions.join("\n");
                all.push('\n');
                input.write_all(all.as_bytes()).expect("the oracle listens");
                input.flush().expect("the oracle listens");
            });
            let lines = output.lines().take(questions.len());
            let answers = lines.map(|line| line.expect("the oracle speaks"));
            let answers: Vec<String> = in_time(|| answers.collect());
            assert_eq!(
                answers.len(),
                questions.len(),
                "the oracle ended early:\n{}",
                fs::read_to_string(errors).unwrap_or_default()
            );
            answers
        })
    }
}

impl Drop for Oracle {
    fn drop(&mut self) {
        let _ended = self.process.kill();
        let _ended = self.process.wait_in_time();
    }
}
