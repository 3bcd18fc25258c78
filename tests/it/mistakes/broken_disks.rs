//! Tests disks that fail while a node is running. strace makes one system call of the node fail, and for each
//! new node the next call. Meanwhile a client writes records. Each time, the node must exit and report what
//! failed, where, and what to do. After a restart it must have every record that it had acknowledged.
//!
//! `KRAFTD_BROKEN_DISKS=60 cargo test --test it broken_disks` tests up to 60 calls of each kind.

use std::{
    collections::BTreeSet,
    env, fs,
    path::PathBuf,
    process::{Command, ExitStatus},
    thread,
    time::{Duration, Instant},
};

use kraftd::protocol::api::Response;

use super::site::{Site, TIMEOUT};
use testing::{
    client::Client,
    needs,
    process::{Process, wait_for, wait_for_text},
    requests,
};

/// The number of calls of each kind to test, each with a new node.
const CALLS: usize = 8;
/// The number and size of further settings that are written with each acknowledged one, so that the log needs a
/// second file.
const FILLERS: usize = 32;
const FILLER_BYTES: usize = 32_000;
/// A node that has acknowledged this many writes will not reach the failing call any more.
const WRITES: usize = 25;
/// The end offsets of the snapshots written meanwhile are less than this.
const OFFSETS: usize = 100;
/// The pause before the next attempt if the node does not answer.
const PAUSE: Duration = Duration::from_millis(5);

/// The error of a system call, and the end of the message with which the node exits.
struct Failure {
    name: &'static str,
    words: &'static str,
}

const BROKEN: Failure = Failure {
    name: "EIO",
    words: "Input/output error (os error 5). The disk failed: see the system log. If the disk works again, restart \
        this node. If not, give this node a directory on another disk: format an empty one with the same cluster id, \
        and start while the other voters are up. If the voters are in the log, then remove the old voter and add \
        this one. If this is the only voter, or no leader is elected without it, \
         keep the directory and run `kraftd recover FILE` instead",
};
const FULL: Failure = Failure {
    name: "ENOSPC",
    words: "No space left on device (os error 28). Free space on this disk and start again: nothing that was \
            acknowledged is lost",
};

/// System calls that fail, either for certain files or for all.
struct Fault {
    calls: &'static str,
    failure: Failure,
    files: Vec<PathBuf>,
    fillers: usize,
    after_a_kill: bool,
}

impl Fault {
    fn any(calls: &'static str, failure: Failure) -> Fault {
        Fault::of(calls, failure, &[])
    }

    /// `files` are relative to the metadata directory.
    fn of(calls: &'static str, failure: Failure, files: &[&str]) -> Fault {
        Fault {
            calls,
            failure,
            files: files.iter().map(PathBuf::from).collect(),
            fillers: 0,
            after_a_kill: false,
        }
    }

    /// Calls that concern a snapshot, complete or partial, with any end offset.
    fn of_a_snapshot(calls: &'static str, failure: Failure) -> Fault {
        let names = (0..OFFSETS).flat_map(|offset| {
            let name = format!("{offset:020}-0000000001.checkpoint");
            [format!("{name}.part"), name]
        });
        Fault {
            files: names.map(PathBuf::from).collect(),
            ..Fault::any(calls, failure)
        }
    }

    /// A node needs every file but its history, which a thread of its own writes.
    fn is_of_history(&self) -> bool {
        self.files.iter().any(|file| file.starts_with("history"))
    }

    /// Makes the log so long that it needs a second file.
    fn with_a_long_log(mut self) -> Fault {
        self.fillers = FILLERS;
        self
    }

    /// Makes the calls fail only after the node was killed and started again.
    fn after_a_kill(mut self) -> Fault {
        self.after_a_kill = true;
        self
    }

    /// Returns the command that starts a node in which call `number` of a thread fails. The node is the parent
    /// of strace (`-D`), so that its end also ends strace. Each thread has its own trace (`-ff`): in a shared one,
    /// another thread's call, signal or exit can separate the file of a call from its result.
    fn node(&self, site: &Site, number: usize) -> Command {
        let mut command = needs::strace();
        command.args(["-D", "-ff", "-y", "-Z", "--seccomp-bpf", "-o"]);
        command.arg(traces(site).join("thread"));
        for file in &self.files {
            command.arg("-P").arg(site.metadata().join(file));
        }
        let (calls, name) = (self.calls, self.failure.name);
        command.args(["-e", &format!("trace={calls}"), "-e"]);
        command.arg(format!("inject={calls}:error={name}:when={number}"));
        command.arg(env!("CARGO_BIN_EXE_kraftd")).arg("server");
        command.arg(site.file()).env("KRAFTD_LOG", "off");
        command
    }
}

/// Returns the folder in which strace writes a file `thread.ID` for each thread.
fn traces(site: &Site) -> PathBuf {
    site.folder().join("traces")
}

/// Returns the calls of all threads that strace has made fail so far.
fn failed_calls(site: &Site) -> Vec<String> {
    let mut calls = Vec::new();
    for file in fs::read_dir(traces(site)).expect("the traces") {
        let trace = fs::read_to_string(file.expect("a trace").path()).expect("reads");
        let failed = trace.lines().filter(|call| call.contains("(INJECTED)"));
        calls.extend(failed.map(str::to_owned));
    }
    calls
}

/// One run of a node on a failing disk.
#[derive(Debug)]
struct Life {
    /// The call that failed, in strace's format.
    struck: Option<String>,
    acknowledged: BTreeSet<String>,
    /// Its exit status. If no call failed, it was asked to stop.
    ended: ExitStatus,
    said: String,
}

impl Life {
    fn new(site: &Site, fault: &Fault, number: usize) -> Life {
        let log = site.folder().join("broken.log");
        fs::create_dir(traces(site)).expect("a new folder");
        let mut node = Process::start("strace kraftd", fault.node(site, number), &log);
        let acknowledged = write_until_the_end(site, &mut node, fault.fillers);
        if fault.is_of_history() && number == 1 {
            // The history is written in the background, and a stop waits only a second for it.
            wait_for("the first failed call", TIMEOUT, || {
                failed_calls(site).pop().ok_or("none so far".to_owned())
            });
        }
        if node.ended().is_none() {
            node.signal_to_end();
        }
        let ended = node.wait_for_end(TIMEOUT);
        // strace learns the exit of the main thread last.
        let main_thread = traces(site).join(format!("thread.{}", node.child().id()));
        wait_for_text(&main_thread, "+++", TIMEOUT);
        Life {
            struck: failed_calls(site)
                .into_iter()
                .find(|call| call.contains("/history") == fault.is_of_history()),
            acknowledged,
            ended,
            said: fs::read_to_string(&log).expect("what it said"),
        }
    }
}

/// Writes settings until there are enough or the node has exited. Returns those that were acknowledged.
fn write_until_the_end(site: &Site, node: &mut Process, fillers: usize) -> BTreeSet<String> {
    let (mut client, mut acknowledged) = (None, BTreeSet::new());
    let began = Instant::now();
    let filler = "v".repeat(FILLER_BYTES);
    let fillers: Vec<String> = (0..fillers)
        .map(|number| format!("filler.{number}"))
        .collect();
    while node.ended().is_none() && acknowledged.len() < WRITES {
        assert!(began.elapsed() < TIMEOUT, "it neither works nor ends");
        let name = format!("kraftd.{}", acknowledged.len());
        let mut changes = vec![(name.as_str(), requests::SET, Some("1"))];
        changes.extend(
            fillers
                .iter()
                .map(|name| (name.as_str(), requests::SET, Some(filler.as_str()))),
        );
        let request = requests::alter((requests::BROKER, ""), &changes, false);
        let connected = client.take().or_else(|| Client::connect(site.port).ok());
        let answer = connected.and_then(|mut connected| {
            let answer = connected.exchange(1, &request).ok()?;
            client = Some(connected);
            Some(answer)
        });
        match answer {
            Some(Response::IncrementalAlterConfigs(answer))
                if answer.responses[0].error_code.is_ok() =>
            {
                acknowledged.insert(name);
            }
            _ => thread::sleep(PAUSE),
        }
    }
    acknowledged
}

/// Starts the node again on a working disk, and checks that it has all acknowledged settings.
fn assert_has(site: &Site, acknowledged: &BTreeSet<String>, what: &str) {
    let _running = site.start();
    site.wait_until_it_leads();
    let names: Vec<&str> = acknowledged.iter().map(String::as_str).collect();
    let request = requests::describe((requests::BROKER, ""), Some(&names), false, false);
    let mut client = Client::connect(site.port).expect("a connection");
    let answer = client.exchange(4, &request).expect("an answer");
    let Response::DescribeConfigs(answer) = answer else {
        panic!("{answer:?}");
    };
    let found = answer.results[0].configs.iter();
    let found: BTreeSet<String> = found.map(|config| config.name.clone()).collect();
    let missing: Vec<_> = acknowledged.difference(&found).collect();
    assert!(
        missing.is_empty(),
        "{what}: acknowledged, and gone: {missing:?}"
    );
    assert!(site.lines("this voter has lost").is_empty(), "{what}");
}

/// Makes the first call fail, then the second, and so on, each with a new node, until a node makes fewer calls.
fn run_each_failure(fault: &Fault, mut check: impl FnMut(&str, &Site, &Life)) {
    let calls =
        env::var("KRAFTD_BROKEN_DISKS").map_or(CALLS, |calls| calls.parse().expect("a number"));
    for number in 1..=calls {
        let site = Site::formatted();
        site.set("metadata.log.max.record.bytes.between.snapshots", "1000");
        if fault.after_a_kill {
            drop(site.start());
        }
        let life = Life::new(&site, fault, number);
        let Some(struck) = &life.struck else {
            assert!(number > 1, "no {} fails: {life:?}", fault.calls);
            println!(
                "{} of {} fail with {}",
                number - 1,
                fault.calls,
                fault.failure.name
            );
            return;
        };
        let what = format!(
            "{struck}; {} acknowledged, {:?}: {}",
            life.acknowledged.len(),
            life.ended,
            life.said
        );
        check(&what, &site, &life);
        assert_has(&site, &life.acknowledged, &what);
    }
    println!(
        "{calls} of {} fail with {}",
        fault.calls, fault.failure.name
    );
}

/// Checks that each failure ends the node with a helpful message.
fn assert_ends(fault: &Fault) {
    run_each_failure(fault, |what, site, life| {
        // The exit code would be 0 if the node had to be asked to stop.
        assert_eq!(life.ended.code(), Some(1), "{what}");
        let last = life.said.lines().last().unwrap_or_default();
        // The prefix is missing if the call fails during the start.
        let cannot = last.strip_prefix("kraftd stops: ").unwrap_or(last);
        let place = site.data().display().to_string();
        let tells = cannot.starts_with("cannot ") && cannot.contains(&place);
        assert!(tells && last.ends_with(fault.failure.words), "{what}");
        assert!(!life.said.contains("panicked"), "{what}");
    });
}

const LOG: &str = "00000000000000000000.log";
const FIRST: &str = "00000000000000000000.log/0000000000000001.raftlog";
const SECOND: &str = "00000000000000000000.log/0000000000000002.raftlog";

#[test]
fn a_failed_sync_stops_the_node() {
    needs!(Strace);
    assert_ends(&Fault::any("fdatasync", BROKEN));
    assert_ends(&Fault::any("fsync", BROKEN));
    assert_ends(&Fault::of_a_snapshot("fsync", BROKEN));
    // raft-engine itself syncs the directory when it adds a file to the log.
    assert_ends(&Fault::of("fsync", BROKEN, &[LOG]).with_a_long_log());
    assert_ends(&Fault::of("fdatasync", BROKEN, &[SECOND]).with_a_long_log());
}

#[test]
fn a_failed_write_stops_the_node() {
    needs!(Strace);
    for failure in [BROKEN, FULL] {
        assert_ends(&Fault::any("pwrite64", failure));
    }
    for failure in [BROKEN, FULL] {
        assert_ends(&Fault::of("write", failure, &["voter-state.tmp"]));
    }
    assert_ends(&Fault::of_a_snapshot("pwrite64", BROKEN));
    assert_ends(&Fault::of("pwrite64", FULL, &[SECOND]).with_a_long_log());
    // Preallocated space is released at the start after a kill.
    assert_ends(&Fault::any("ftruncate", BROKEN).after_a_kill());
}

#[test]
fn a_file_that_cannot_be_created_stops_the_node() {
    needs!(Strace);
    assert_ends(&Fault::any("mkdir", BROKEN));
    assert_ends(&Fault::any("mkdir", FULL));
    let files = ["voter-state", "voter-state.tmp", LOG, FIRST];
    assert_ends(&Fault::of("openat", BROKEN, &files));
    assert_ends(&Fault::of("openat", FULL, &[SECOND]).with_a_long_log());
    assert_ends(&Fault::of(
        "rename",
        FULL,
        &["voter-state", "voter-state.tmp"],
    ));
    assert_ends(&Fault::of_a_snapshot("rename", BROKEN));
}

#[test]
fn a_history_that_cannot_be_written_does_not_stop_the_node() {
    needs!(Strace);
    for (call, file) in [("mkdir", "history"), ("pwrite64", "history/end")] {
        run_each_failure(&Fault::of(call, BROKEN, &[file]), |what, _, life| {
            assert!(
                life.ended.success() && life.acknowledged.len() == WRITES,
                "{what}"
            );
        });
    }
}

/// The log is whole without the snapshot.
#[test]
fn a_disk_too_full_for_a_snapshot_does_not_stop_the_node() {
    needs!(Strace);
    for call in ["openat", "pwrite64"] {
        run_each_failure(&Fault::of_a_snapshot(call, FULL), |what, _, life| {
            assert!(life.ended.success() && life.said.is_empty(), "{what}");
        });
    }
}

/// If space cannot be preallocated, it is allocated by each write. A write that fails for lack of space is
/// another test.
#[test]
fn a_failed_preallocation_does_not_stop_the_node() {
    needs!(Strace);
    run_each_failure(&Fault::any("fallocate", FULL), |what, _, life| {
        assert!(life.ended.success() && life.said.is_empty(), "{what}");
    });
}
