//! Sends messages through the brokers while a test changes the cluster. There is a producer, and a consumer group
//! that must get every acknowledged message once.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::Write,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant},
};

use crate::{
    cluster::{Cluster, SMALL_JVM},
    helpers,
    kafka::{self, RELEASE},
    process::{Process, new_command, wait_for},
};

/// Timeout, on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(300);

/// The producer and the consumer group.
pub struct Load {
    messages: usize,
    producer: Process,
    consumer: Process,
    acknowledged: PathBuf,
    consumed: PathBuf,
    producer_log: PathBuf,
}

impl Load {
    /// Starts both. The producer sends at least `messages` messages, at this pace until [`Load::finish`].
    pub fn start(cluster: &Cluster, topic: &str, messages: usize, per_second: usize) -> Load {
        let servers = cluster.bootstrap_servers();
        let place = |name: &str| cluster.folder().join(name);
        let (acknowledged, consumed) = (place("acknowledged"), place("consumed"));
        let (count, pace) = (messages.to_string(), per_second.to_string());
        let file = acknowledged.display().to_string();
        let command = helper("Produce", &[&servers, topic, &count, &pace, &file]);
        let producer = Process::start("the producer", command, &place("producer.log"));
        let file = consumed.display().to_string();
        let command = helper("Consume", &[&servers, topic, "readers", &file]);
        let consumer = Process::start("the consumer", command, &place("consumer.log"));
        Load {
            messages,
            producer,
            consumer,
            acknowledged,
            consumed,
            producer_log: place("producer.log"),
        }
    }

    /// Waits until the group has consumed this many more messages than it has now.
    ///
    /// A rare race in Kafka can fail this under any controller. A broker that is applying a fencing can answer Metadata
    /// with the old leaders and the new list of brokers. If the consumer then rejoins its group, it logs
    /// `leader=Optional.empty` with the old leader epochs, and reads nothing for `metadata.max.age.ms`.
    pub fn wait_until_consumed_more(&mut self, more: usize) {
        let before = lines(&self.consumed).len();
        wait_for("messages to flow", TIMEOUT, || {
            let now = lines(&self.consumed).len();
            if now >= before + more {
                Ok(())
            } else {
                Err(format!("{before} before, {now} now"))
            }
        });
    }

    /// Lets the producer send the rest, and checks that the group gets every acknowledged message once. Returns their
    /// number.
    pub fn finish(mut self) -> usize {
        let mut input = self
            .producer
            .child()
            .stdin
            .take()
            .expect("the producer's input");
        input.write_all(b"\n").expect("a word to the producer");
        let status = self.producer.wait_for_end(TIMEOUT);
        let said = fs::read_to_string(&self.producer_log).expect("the producer's log");
        assert!(
            status.success() && said.contains("failures 0"),
            "the producer failed:\n{said}"
        );
        let acknowledged: BTreeSet<String> = lines(&self.acknowledged).into_iter().collect();
        assert!(
            acknowledged.len() >= self.messages,
            "only {} acknowledged",
            acknowledged.len()
        );
        let start = Instant::now();
        let consumed = loop {
            let consumed = positions(&self.consumed);
            let missing = acknowledged
                .iter()
                .filter(|id| !consumed.contains_key(*id))
                .count();
            if missing == 0 {
                break consumed;
            }
            let patient = start.elapsed() < TIMEOUT;
            assert!(
                patient,
                "{missing} acknowledged messages never reached the group"
            );
            thread::sleep(Duration::from_millis(200));
        };
        let doubled = consumed.iter().find(|(_, positions)| positions.len() > 1);
        assert!(
            doubled.is_none(),
            "an idempotent producer's message is there twice: {doubled:?}"
        );
        let mut input = self
            .consumer
            .child()
            .stdin
            .take()
            .expect("the consumer's input");
        input.write_all(b"\n").expect("a word to the consumer");
        self.consumer.wait_for_end(TIMEOUT);
        acknowledged.len()
    }
}

fn lines(path: &Path) -> Vec<String> {
    let text = fs::read_to_string(path).unwrap_or_default();
    let whole = text.rfind('\n').map_or("", |end| &text[..end]);
    whole.lines().map(str::to_owned).collect()
}

/// Returns every partition and offset that each message was read from, by the id of the message.
fn positions(path: &Path) -> BTreeMap<String, BTreeSet<String>> {
    let mut positions: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for line in lines(path) {
        let (id, position) = line.split_once(' ').expect("id and position");
        positions
            .entry(id.to_owned())
            .or_default()
            .insert(position.to_owned());
    }
    positions
}

/// Returns a command that runs one of our Java programs.
pub fn helper(main: &str, arguments: &[&str]) -> Command {
    let mut command = new_command("java");
    command.args(kafka::QUIET_JVM).args(SMALL_JVM).arg("-cp");
    command
        .arg(helpers::classpath_with_helpers(RELEASE))
        .arg(main)
        .args(arguments);
    command
}
