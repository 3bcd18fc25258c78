//! Reads the folder of a run that has ended, in whatever way.

use std::{
    fs::{self, File, TryLockError},
    io::{self, BufRead, BufReader},
    path::Path,
};

use kraftd_node::{files, log::snapshot_file};

use super::{
    checks::{self, COMMITTED_LOG},
    error::{ChaosError, Result, cannot},
    history::{self, Event, Injected},
    report,
    verdict::{self, Verdict},
};

const MAX_VERDICT_BYTES: u64 = 16 << 20;

/// Runs the checkers of the history again, and prints the verdict. What only the running cluster could show is taken
/// from the old verdict. It changes no file, unless the run has left no report.
pub fn check(dir: &Path) -> Result<Verdict> {
    let refuse = |reason| {
        Err(ChaosError::Impossible(format!(
            "{} {reason}",
            dir.display()
        )))
    };
    if dir.join(verdict::FILE).try_exists().is_ok_and(|it| !it) {
        return refuse("has no verdict. Name the folder of one run, such as chaos-data/seed-7.");
    }
    if let Ok(Err(TryLockError::WouldBlock)) = File::open(dir).map(|it| it.try_lock_shared()) {
        return refuse("belongs to a run that has not ended. Wait for it, or interrupt it.");
    }
    let (mut verdict, events) = read(dir)?;
    if !dir.join(report::PAGE).exists() && verdict.has_not_ended() {
        return report::write(dir, &events, &mut verdict).map(|()| verdict);
    }
    if verdict.has_all_messages() {
        verdict.violations.retain(|it, _| !it.is_of_messages());
        super::messages::checker::check(&events, &mut verdict);
    }
    match snapshot_file::batches_of(&dir.join(COMMITTED_LOG))
        .and_then(Iterator::collect::<std::result::Result<Vec<_>, _>>)
    {
        Ok(log) => {
            verdict.violations.retain(|it, _| !it.is_of_metadata());
            checks::check_metadata(&events, &log, &mut verdict);
        }
        Err(error) => verdict
            .unchecked
            .push(format!("The metadata was not checked again: {error}")),
    }
    report::print(&events, &mut verdict);
    Ok(verdict)
}

/// Writes the report of a run that has ended before its checks, for this reason.
pub fn report_early_end(dir: &Path, reason: String) -> Result<()> {
    let (mut verdict, events) = read(dir)?;
    verdict.unchecked.insert(0, reason);
    report::write(dir, &events, &mut verdict)
}

fn read(dir: &Path) -> Result<(Verdict, Vec<Event>)> {
    let (verdict, history) = (dir.join(verdict::FILE), dir.join(history::FILE));
    Ok((
        files::read_json(&verdict, MAX_VERDICT_BYTES).map_err(cannot("read", &verdict))?,
        events(&history).map_err(cannot("read", &history))?,
    ))
}

/// Creates the files that say what a run is, before it begins. Returns a lock that keeps [`check`] away, if the file
/// system has locks.
pub fn create(dir: &Path, verdict: Verdict) -> Result<File> {
    let written = fs::write(
        dir.join(verdict::FILE),
        format!("{:#}", serde_json::json!(verdict.before_the_end())),
    );
    written
        .and_then(|()| fs::write(dir.join(history::FILE), ""))
        .and_then(|()| File::open(dir))
        .inspect(|it| _ = it.lock())
        .map_err(cannot("write in", dir))
}

/// A fault that has not ended counts as lasting until the last request.
fn events(path: &Path) -> io::Result<Vec<Event>> {
    let (mut events, mut open, mut last_us) = (Vec::new(), Vec::<Injected>::new(), 0);
    let mut lines = BufReader::new(File::open(path)?)
        .lines()
        .zip(1..)
        .peekable();
    while let Some((line, number)) = lines.next() {
        let event = match serde_json::from_str(&line?) {
            Ok(event) => event,
            // The run was killed while it wrote this line.
            Err(error) if error.is_eof() && lines.peek().is_none() => break,
            Err(error) => {
                return Err(io::Error::other(format!(
                    "line {number} is no event: {error}"
                )));
            }
        };
        match &event {
            Event::Begin(it) => open.push(it.clone()),
            Event::Fault(it) => open.retain(|begun| begun.start_us != it.start_us),
            Event::Send(it) => last_us = it.call.end_us.max(last_us),
            Event::Metadata(it) => last_us = it.call.end_us.max(last_us),
            _ => {}
        }
        events.push(event);
    }
    events.extend(open.into_iter().map(|it| {
        Event::Fault(Injected {
            end_us: last_us.max(it.start_us),
            ..it
        })
    }));
    Ok(events)
}
