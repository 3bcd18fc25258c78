//! A producer and a consumer group with default settings, which measure how long partitions do not serve them
//! (`helpers/Pulse.java`).

use std::{fs, io::Write, path::PathBuf, time::Duration};

use crate::{
    cluster::{Cluster, START_TIMEOUT},
    load::helper,
    process::{Process, wait_for},
};

/// The time between two messages to a partition, and so the shortest gap.
const PAUSE_MS: u64 = 50;

pub struct Pulse {
    process: Process,
    answers: PathBuf,
    asked: usize,
}

/// The longest times in which a partition acknowledged nothing, and in which the group read nothing from one.
#[derive(Clone, Copy)]
pub struct Gaps {
    pub producer: Duration,
    pub group: Duration,
}

impl Pulse {
    /// Starts the producer, and returns when every partition has acknowledged a message. `settings` are `key=value`.
    pub fn start(cluster: &Cluster, topic: &str, partitions: usize, settings: &[&str]) -> Pulse {
        let answers = cluster.folder().join("pulse.answers");
        let (servers, file) = (cluster.bootstrap_servers(), answers.display().to_string());
        let (partitions, pause) = (partitions.to_string(), PAUSE_MS.to_string());
        let arguments = [&[&*servers, topic, &partitions, &pause, &file], settings].concat();
        let log = cluster.folder().join("pulse.log");
        let process = Process::start("the producer", helper("Pulse", &arguments), &log);
        let mut pulse = Pulse {
            process,
            answers,
            asked: 0,
        };
        pulse.gap();
        pulse
    }

    /// Waits until the group has read a new message from every partition. Returns the longest gaps since the previous
    /// call.
    pub fn gap(&mut self) -> Gaps {
        let answer = self.ask("gap");
        let [producer, group] = [0, 1].map(|index| Duration::from_micros(answer[index]));
        Gaps { producer, group }
    }

    /// Stops the producer, and checks that no message was refused or lost. Returns the number of messages.
    pub fn finish(mut self) -> u64 {
        let answer = self.ask("end");
        assert_eq!(answer[1..], [0, 0], "lost and refused, of {}", answer[0]);
        answer[0]
    }

    fn ask(&mut self, command: &str) -> Vec<u64> {
        let input = self.process.child().stdin.as_mut();
        writeln!(input.expect("the producer's input"), "{command}").expect("the producer runs");
        self.asked += 1;
        let line = wait_for("an answer of the producer", START_TIMEOUT, || {
            let text = fs::read_to_string(&self.answers).unwrap_or_default();
            let line = text.split_inclusive('\n').nth(self.asked - 1);
            let line = line.filter(|line| line.ends_with('\n'));
            line.map(str::to_owned).ok_or(format!("none to {command}"))
        });
        let numbers = line.split_whitespace().map(str::parse);
        numbers.collect::<Result<_, _>>().expect("numbers")
    }
}
