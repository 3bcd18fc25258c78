//! `kraftd dump`: prints logs and snapshots, with one line per batch and per record. It reads the directories of kraftd
//! and Java controllers (even of running ones), `.checkpoint` files, Java's log segments, and the committed log of a
//! running quorum through any of its controllers.

mod record;

use std::{
    fs,
    io::{self, BufWriter, ErrorKind, Write},
    path::{Path, PathBuf},
    process::{self},
    sync::{Mutex, MutexGuard, PoisonError},
    thread,
};

use kraftd::{
    client::{
        connection::RequestError,
        remote_log::{self, RemoteLog},
    },
    config::listeners::host_port,
    console::{self, complain},
    failure::{Failure, Outcome, fail},
    log::{
        LogError,
        kafka::{self, segments},
        reader, snapshot_file,
    },
    protocol::{Offset, control_records::ControlRecord, record_batch::RecordBatch},
    server::signals::StopSignals,
    transport::PeerError,
};
use serde_json::{Value, json};

use super::target::Remote;

#[derive(clap::Args)]
pub struct Arguments {
    /// Metadata log directories of kraftd or a Java controller, .checkpoint files, log segments, or HOST:PORT of a
    /// running controller.
    #[arg(value_name = "PATH", conflicts_with = "bootstrap_controller")]
    paths: Vec<PathBuf>,
    /// Print only the records, without a line for each batch.
    #[arg(long)]
    records: bool,
    /// Print one JSON object per record. Implies --records.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    remote: Remote,
    /// The configuration file of a node, instead of --command-config.
    #[arg(
        short = 'c',
        long = "config",
        value_name = "FILE",
        conflicts_with = "command_config"
    )]
    config: Option<PathBuf>,
}

/// Why a dump ended early.
enum Ended {
    /// The reader has closed the output, as `| head` does.
    NotRead,
    Failed(String),
}

impl From<io::Error> for Ended {
    fn from(error: io::Error) -> Ended {
        match error.kind() {
            ErrorKind::BrokenPipe => Ended::NotRead,
            _ => Ended::Failed(format!("cannot write: {error}")),
        }
    }
}

impl From<LogError> for Ended {
    fn from(error: LogError) -> Ended {
        // Leave out the advice in the error: a voter may repair its log when it starts.
        if let LogError::Corrupt { path, reason, .. } = &error {
            let path = path.display();
            return Ended::Failed(format!(
                "{path}: {reason}. The records before that point are printed above."
            ));
        }
        Ended::Failed(error.to_string())
    }
}

/// Held while a log is being opened, which needs a temporary directory.
static OPENING: Mutex<()> = Mutex::new(());

fn while_opening() -> MutexGuard<'static, ()> {
    OPENING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Makes a signal end the process, as soon as that leaves no temporary directory behind.
fn exit_on_signal() -> io::Result<()> {
    /// Added to the number of the signal in the exit code, as in shells.
    const BY_A_SIGNAL: i32 = 128;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let mut signals = runtime.block_on(async { StopSignals::listen() })?;
    thread::Builder::new().spawn(move || {
        let signal = runtime.block_on(signals.first());
        let _nothing_is_left = while_opening();
        process::exit(BY_A_SIGNAL + signal.as_raw_value());
    })?;
    Ok(())
}

/// Returns the address of the quorum as a PATH would name it.
fn first_address(remote: &Remote) -> Outcome<PathBuf> {
    match remote.servers()?.first() {
        Some((host, port)) => Ok(host_port(host, *port).into()),
        None => fail!("specify a PATH, or --bootstrap-controller HOST:PORT"),
    }
}

pub fn run(arguments: &Arguments) -> Outcome {
    if let Err(error) = exit_on_signal() {
        return fail!("cannot listen for signals: {error}");
    }
    let quorum = match &arguments.paths[..] {
        [] => Some(first_address(&arguments.remote)?),
        [..] => None,
    };
    for path in arguments.paths.iter().chain(&quorum) {
        // raft-engine caches per thread whatever it reads: a thread reads one log.
        let dumped = thread::scope(|scope| scope.spawn(|| dump(path, arguments)).join());
        match dumped {
            Ok(Ok(())) => {}
            Ok(Err(Ended::NotRead)) => return Ok(()),
            Ok(Err(Ended::Failed(error))) => return Err(error.into()),
            Err(_panic) => return Err(Failure::REPORTED),
        }
    }
    Ok(())
}

fn dump(path: &Path, arguments: &Arguments) -> Result<(), Ended> {
    let mut out = BufWriter::new(console::Output);
    let address = path.to_str().and_then(remote_log::address);
    let dumped = match address.filter(|_| !path.exists()) {
        Some(address) => dump_quorum(path, address, arguments, &mut out),
        None if path.is_dir() => dump_directory(path, arguments, &mut out),
        None => dump_file(path, arguments, &mut out),
    };
    // Print what was read before an error, too.
    let flushed = out.flush();
    dumped?;
    Ok(flushed?)
}

/// Prints the snapshot at which the log of a node starts, and then the log.
fn dump_directory(path: &Path, arguments: &Arguments, out: &mut impl Write) -> Result<(), Ended> {
    let dir = reader::metadata_directory(path);
    let opened = {
        let _no_signal = while_opening();
        reader::open(&dir)?
    };
    let Some(log) = opened else {
        // Other files may end in `.log`, too, such as the output of a server.
        let has_segments = segments::list(&dir).is_ok_and(|segments| !segments.is_empty());
        if has_segments && kafka::is_java_log(&dir).unwrap_or_default() {
            return dump_java_log(path, &dir, arguments, out);
        }
        if let Err(error) = fs::read_dir(&dir) {
            return Err(Ended::Failed(format!(
                "cannot read {}: {error}. Run kraftd dump as the user that runs the node.",
                dir.display()
            )));
        }
        return Err(Ended::Failed(format!(
            "{} has no metadata log. Specify a directory from metadata.log.dir or log.dirs of a node that has been started.",
            path.display()
        )));
    };
    if let Some(id) = log.start() {
        note_snapshot(path, id.offset);
        let path = snapshot_file::path(&dir, id);
        dump_batches(&path, snapshot_file::batches_of(&path)?, arguments, out)?;
    }
    dump_batches(&dir, log, arguments, out)
}

/// Prints the log of a Java controller. If it does not start at offset zero, prints the oldest snapshot first.
fn dump_java_log(
    path: &Path,
    dir: &Path,
    arguments: &Arguments,
    out: &mut impl Write,
) -> Result<(), Ended> {
    let segments = segments::list(dir)?;
    let begin = segments.first().map_or(Offset(0), |segment| segment.base);
    let snapshots = snapshot_file::list(dir)?.into_keys();
    let snapshots = snapshots.filter(|id| id.offset >= begin && begin > Offset(0));
    let snapshot = snapshots.min_by_key(|id| id.offset);
    if let Some(id) = snapshot {
        note_snapshot(path, id.offset);
        let path = snapshot_file::path(dir, id);
        dump_batches(&path, snapshot_file::batches_of(&path)?, arguments, out)?;
    } else {
        note_start(path, begin);
    }
    let start = snapshot.map_or(begin, |id| id.offset);
    let is_in_snapshot = |batch: &RecordBatch| batch.end_offset() <= start;
    let batches = segments::batches(segments);
    let batches = batches.filter(|batch| !batch.as_ref().is_ok_and(is_in_snapshot));
    dump_batches(dir, batches, arguments, out)
}

fn dump_file(path: &Path, arguments: &Arguments, out: &mut impl Write) -> Result<(), Ended> {
    let mut batches = snapshot_file::batches_of(path)?.peekable();
    // If even the first batch is invalid, this is probably another kind of file.
    if let Some(LogError::Corrupt { reason, .. }) = batches.peek().and_then(|it| it.as_ref().err())
    {
        return Err(Ended::Failed(format!(
            "{} is neither a log nor a snapshot: it does not begin with a complete record batch ({reason}). Specify a \
             .checkpoint file, a log segment of a Java controller, or a directory from log.dirs.",
            path.display()
        )));
    }
    // A new segment of a Java log is empty.
    if batches.peek().is_none() && path.extension().is_none_or(|it| it != "log") {
        return Err(Ended::Failed(format!(
            "{} is empty. Use another copy.",
            path.display()
        )));
    }
    if let Some(Ok(first)) = batches.peek() {
        note_start(path, first.base_offset());
    }
    let mut awaits_footer = false;
    let batches = batches.inspect(|batch| {
        let control = batch.iter().filter(|it| it.is_control());
        for record in control.flat_map(RecordBatch::control_records).flatten() {
            awaits_footer |= matches!(record, ControlRecord::SnapshotHeader(_));
            awaits_footer &= !matches!(record, ControlRecord::SnapshotFooter(_));
        }
    });
    dump_batches(path, batches, arguments, out)?;
    match awaits_footer {
        true => Err(Ended::Failed(format!(
            "{} is incomplete: it ends before the footer of the snapshot. Use another copy.",
            path.display()
        ))),
        false => Ok(()),
    }
}

/// Prints the committed log of a running quorum. `path` is the address as the user typed it.
fn dump_quorum(
    path: &Path,
    address: (&str, u16),
    arguments: &Arguments,
    out: &mut impl Write,
) -> Result<(), Ended> {
    let file = arguments.config.as_deref();
    let failed = |error: RequestError| {
        let hint = match error.kind {
            PeerError::NotKafka | PeerError::Closed
                if file.is_none() && arguments.remote.command_config.is_none() =>
            {
                ". If this listener uses TLS or SASL, add --command-config FILE, or --config with the file of one of its controllers"
            }
            _ => "",
        };
        Ended::Failed(format!("{}: {error}{hint}", path.display()))
    };
    let target = arguments.remote.target(file, remote_log::TIMEOUT);
    let target = target.map_err(|error| Ended::Failed(error.to_string()))?;
    let opened = match target.servers.len() > 1 && arguments.paths.is_empty() {
        true => target.first(RemoteLog::open),
        false => RemoteLog::open(address, &target.connector),
    };
    let (mut log, snapshot) = opened.map_err(failed)?;
    if let Some(id) = snapshot {
        note_snapshot(path, id.offset);
        let batches = log.snapshot(id).map(|batch| batch.map_err(failed));
        dump_batches(&snapshot_file::path(path, id), batches, arguments, out)?;
    }
    dump_batches(path, log.map(|batch| batch.map_err(failed)), arguments, out)
}

/// Tells the user that a snapshot takes the place of the records before `end`.
fn note_snapshot(path: &Path, end: Offset) {
    complain!(
        "{}: the output begins with a snapshot of the state before offset {end}, whose records are numbered from 0. The log \
         follows from offset {end}. Earlier changes are not shown.",
        path.display()
    );
}

/// Tells the user if the output lacks the records before `start`.
fn note_start(path: &Path, start: Offset) {
    if start > Offset(0) {
        complain!(
            "{}: the output begins at offset {start}. Earlier records are not shown.",
            path.display()
        );
    }
}

fn dump_batches<E>(
    path: &Path,
    batches: impl Iterator<Item = Result<RecordBatch, E>>,
    arguments: &Arguments,
    out: &mut impl Write,
) -> Result<(), Ended>
where
    Ended: From<E>,
{
    if !arguments.json {
        writeln!(out, "Dumping {}", path.display())?;
    }
    for batch in batches {
        let batch = batch?;
        if !arguments.json && !arguments.records {
            write_batch(&batch, out)?;
        }
        let records = batch
            .records()
            .map_err(|error| Ended::Failed(format!("{}: {error}", path.display())))?;
        for record in records {
            let described = match &record.key {
                Some(key) => record::control(key, &record.value),
                None => record::metadata(&record.value),
            };
            // An unreadable record must not hide those after it.
            let payload = described.unwrap_or_else(|error| json!({"error": error.to_string()}));
            if arguments.json {
                write_json(path, &batch, record.offset, payload, out)?
            } else {
                writeln!(
                    out,
                    "| offset: {} epoch: {} payload: {payload}",
                    record.offset,
                    batch.epoch()
                )?
            }
        }
    }
    Ok(())
}

/// Prints the header of a batch, with the field names of `kafka-dump-log.sh`.
fn write_batch(batch: &RecordBatch, out: &mut impl Write) -> io::Result<()> {
    writeln!(
        out,
        "baseOffset: {} lastOffset: {} count: {} partitionLeaderEpoch: {} isControl: {} \
         CreateTime: {} size: {}",
        batch.base_offset(),
        batch.last_offset(),
        batch.count(),
        batch.epoch(),
        batch.is_control(),
        batch.timestamp_ms(),
        batch.bytes().len()
    )
}

fn write_json(
    path: &Path,
    batch: &RecordBatch,
    offset: Offset,
    payload: Value,
    out: &mut impl Write,
) -> io::Result<()> {
    let mut line = json!({
        "file": path.display().to_string(),
        "offset": offset.0,
        "epoch": batch.epoch().0,
        "timestampMs": batch.timestamp_ms(),
    });
    if let (Some(line), Value::Object(payload)) = (line.as_object_mut(), payload) {
        line.extend(payload);
    }
    writeln!(out, "{line}")
}
