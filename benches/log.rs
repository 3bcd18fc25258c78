//! Benchmarks the log alone, on the disk that it will be on: `cargo bench --bench log -- [DIRECTORY]`.
//!
//! The first part measures the time from an append until it is durable, with one writer, and compares it with one
//! `fdatasync` of a preallocated file. The log should take at most one and a half times as long. Rounds of both
//! alternate, because the speed of disks and machines varies.
//!
//! The second part lets a log age: the controller of an idle cluster runs in fast motion, for a week and until it has
//! shortened its log a hundred times. It writes a batch every half second and a snapshot every hour, and drops the
//! old part of its log when it decides to.

use std::{
    fs::{self, File},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use kraftd::{
    controller::{Controller, LogEvent, RequestId, Restored, SnapshotBatches},
    driver::{self, Disk, Done, Io, Task},
    log::{Log, Recovered, directory::MetadataDirectory, engine::EngineLog, snapshot_file},
    protocol::{
        Epoch, NodeId, Offset, OffsetAndEpoch, Uuid,
        api::{Request, Response},
        record_batch::RecordBatch,
        records::{ConfigRecord, MetadataRecord},
    },
    raft::{DiskJob, Peer, SnapshotRead, Token},
    time::Now,
};

use testing::quorum_of_one;

const ROUNDS: usize = 20;
const APPENDS: usize = 100;
const BATCH_BYTES: [usize; 3] = [200, 4 << 10, 64 << 10];
const MAX_RECORD_BYTES: usize = 16 << 10;
const IDLE_INTERVAL_MS: u64 = 500;
const WEEK_MS: u64 = 7 * 24 * 3_600_000;
const DROPS: usize = 100;

fn main() {
    // Cargo adds its own arguments.
    let directory = std::env::args()
        .skip(1)
        .find(|argument| !argument.starts_with('-'));
    let parent = directory.map_or_else(std::env::temp_dir, PathBuf::from);
    let dir = tempfile::tempdir_in(parent).expect("a directory");
    println!(
        "{:>8} {:>14} {:>14} {:>14} {:>14} {:>6}",
        "bytes", "file p50", "p99", "log p50", "p99", "ratio"
    );
    for bytes in BATCH_BYTES {
        compare(dir.path(), bytes);
    }
    age(&dir.path().join("aged"));
}

/// Lets a log age, and then measures a start on it.
fn age(dir: &Path) {
    fs::create_dir(dir).expect("a directory");
    let mut idle = Idle::start(dir);
    while idle.now.time.ms_since(Now::default().time) < WEEK_MS || idle.drops < DROPS {
        idle.step();
    }
    let Idle {
        commits,
        drops,
        disk,
        ..
    } = idle;
    let made = commits.len();
    let slowest = commits.iter().max().copied().unwrap_or_default();
    let (p50, p99) = percentiles(commits);
    println!("\n{made} commits of an idle cluster, {drops} times the log was shortened");
    println!("commit p50 {p50:.1?}, p99 {p99:.1?}, slowest {slowest:.1?}");
    println!("memory {:.1} MiB", resident_mib());
    drop(disk);
    // raft-engine caches in each thread what it has read. Another thread must read the files.
    let start = || time(|| drop(open(dir)));
    let started = std::thread::scope(|scope| scope.spawn(start).join()).expect("starts");
    println!("next start: the log is open after {started:.1?}");
}

fn open(dir: &Path) -> (EngineLog, Recovered) {
    let directory = MetadataDirectory::open(dir).expect("opens");
    EngineLog::open_only(directory, NodeId(1), Uuid::ONE).expect("opens")
}

fn resident_mib() -> f64 {
    let status = fs::read_to_string("/proc/self/status").expect("a running process");
    let mut words = status.split_whitespace().skip_while(|it| *it != "VmRSS:");
    let kib: f64 = words
        .nth(1)
        .and_then(|kib| kib.parse().ok())
        .expect("VmRSS in KiB");
    kib / 1024.0
}

/// The only voter of a quorum that gets no requests.
struct Idle {
    controller: Controller,
    disk: Disk<EngineLog>,
    /// `__cluster_metadata-0`
    directory: PathBuf,
    now: Now,
    /// How long the log needed for each commit, including everything else that it had to do before.
    commits: Vec<Duration>,
    /// How long the log was busy since the last commit.
    busy: Duration,
    drops: usize,
}

impl Idle {
    fn start(dir: &Path) -> Idle {
        let now = Now::default();
        let mut options = quorum_of_one::options();
        options.periodic.max_idle_interval_ms = IDLE_INTERVAL_MS;
        options.snapshots = Default::default();
        let (log, _) = open(dir);
        let mut idle = Idle {
            controller: Controller::new(options, Restored::default(), 7, now),
            disk: Disk::new(log, |_, _| unreachable!("it fetches no snapshot"), now.time),
            directory: dir.join("__cluster_metadata-0"),
            now,
            commits: Vec::new(),
            busy: Duration::ZERO,
            drops: 0,
        };
        idle.perform();
        idle
    }

    /// Advances to the next moment at which the controller has something to do.
    fn step(&mut self) {
        let next = self.controller.deadline().expect("it never rests");
        self.now.wall_clock_ms += next.ms_since(self.now.time) as i64;
        self.now.time = next;
        self.controller.on_timeout(self.now);
        self.perform();
    }

    fn perform(&mut self) {
        while let Some(effect) = self.controller.next_effect() {
            driver::perform(effect, self);
        }
    }
}

impl Io for Idle {
    fn disk(&mut self, job: DiskJob) {
        let appends = matches!(job, DiskJob::Append(_));
        self.drops += usize::from(matches!(job, DiskJob::DropPrefix { .. }));
        let counts = !matches!(job, DiskJob::SaveQuorumState(_));
        let mut done = None;
        let took = time(|| {
            done = self.disk.perform(job).expect("a disk");
            if appends {
                done = self.disk.run(Task::Sync).expect("syncs");
            }
        });
        if counts {
            self.busy += took;
        }
        if appends {
            self.commits.push(std::mem::take(&mut self.busy));
        }
        if let Some(Done::Event(event)) = done {
            self.controller.on_log(self.now, event);
        }
    }

    fn read_snapshot(&mut self, _: SnapshotRead) {}

    /// A node does this in another thread, so no commit waits for it.
    fn write_snapshot(&mut self, id: OffsetAndEpoch, batches: SnapshotBatches) {
        let written = snapshot_file::write(&self.directory, id, batches);
        let bytes = written.expect("writes");
        let event = LogEvent::SnapshotWritten { id, bytes };
        self.controller.on_log(self.now, event);
    }

    fn send(&mut self, _: Peer, _: RequestId, _: Request) {}

    fn reply(&mut self, _: Token, _: Response) {}

    fn fail(&mut self, reason: String) {
        panic!("{reason}");
    }
}

fn compare(dir: &Path, bytes: usize) {
    let own = dir.join(bytes.to_string());
    std::fs::create_dir(&own).expect("a directory");
    let directory = MetadataDirectory::open(&own).expect("opens");
    let (mut log, _) = EngineLog::open(directory, NodeId(1), Uuid::ONE).expect("opens");
    let file = File::create(own.join("file")).expect("creates");
    // The file is filled with zeros and synced, so that the measured syncs write only data.
    let capacity = ROUNDS * APPENDS * (bytes + 512);
    file.write_all_at(&vec![0; capacity], 0).expect("writes");
    file.sync_all().expect("syncs");
    let (mut of_file, mut of_log, mut position) = (Vec::new(), Vec::new(), 0);
    let mut end = Offset(0);
    for _ in 0..ROUNDS {
        for _ in 0..APPENDS {
            let batch = batch(end, bytes);
            of_file.push(time(|| {
                file.write_all_at(batch.bytes(), position).expect("writes");
                file.sync_data().expect("syncs");
            }));
            position += batch.bytes().len() as u64;
        }
        for _ in 0..APPENDS {
            let batch = batch(end, bytes);
            of_log.push(time(|| {
                log.append(&batch).expect("appends");
                end = log.sync().expect("syncs");
            }));
        }
    }
    let (file_p50, file_p99) = percentiles(of_file);
    let (log_p50, log_p99) = percentiles(of_log);
    let ratio = log_p50.as_secs_f64() / file_p50.as_secs_f64();
    println!(
        "{bytes:>8} {file_p50:>14.1?} {file_p99:>14.1?} {log_p50:>14.1?} {log_p99:>14.1?} {ratio:>6.2}"
    );
}

fn batch(base_offset: Offset, bytes: usize) -> RecordBatch {
    let length = bytes.min(MAX_RECORD_BYTES);
    let record = MetadataRecord::from(ConfigRecord {
        value: Some("v".repeat(length)),
        ..Default::default()
    });
    let records = (0..bytes / length).map(|_| (&record, 0));
    RecordBatch::of_records(base_offset, Epoch(1), 0, records).expect("encodes")
}

fn time(action: impl FnOnce()) -> Duration {
    let begun = Instant::now();
    action();
    begun.elapsed()
}

fn percentiles(mut times: Vec<Duration>) -> (Duration, Duration) {
    times.sort();
    (times[times.len() / 2], times[times.len() * 99 / 100])
}
