//! What the commands that print lists have in common.

use std::io::{self, BufWriter, ErrorKind, Write};

use jiff::Timestamp;
use kraftd::{
    console,
    failure::{Outcome, fail},
    status::{table, text::span},
};
use serde::Serialize;
use terminal_size::{Width, terminal_size_of};

/// Maximum number of partitions in the table of a verdict or a plan.
pub const MAX_ROWS: usize = 20;

/// Runs a function that writes to standard output. It is no error if the reader closes the output, as `| head` does.
pub fn print(write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> Outcome {
    let mut out = BufWriter::with_capacity(1 << 16, console::Output);
    match write(&mut out).and_then(|()| out.flush()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            fail!("cannot write: {error}")
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Prints one JSON object: the fields of `head`, and a list with one item on each line. The list is never in memory.
pub fn print_json<T: Serialize>(
    head: serde_json::Value,
    name: &str,
    items: impl Iterator<Item = T>,
) -> Outcome {
    print(|out| {
        write!(out, "{{")?;
        for (key, value) in head.as_object().into_iter().flatten() {
            write!(out, "\"{key}\":{value},")?;
        }
        write!(out, "\"{name}\":[")?;
        let mut line = Vec::new();
        for (index, item) in items.enumerate() {
            line.clear();
            line.extend_from_slice(if index == 0 { b"\n" } else { b",\n" });
            serde_json::to_writer(&mut line, &item)?;
            out.write_all(&line)?;
        }
        writeln!(out, "\n]}}")
    })
}

/// Returns `None` for a file or a pipe. Their lines are not wrapped, so that scripts can parse them.
pub fn terminal_width() -> Option<usize> {
    terminal_size_of(io::stdout()).map(|(Width(columns), _)| columns.into())
}

/// Lays out a table for standard output.
pub fn columns<const N: usize>(rows: &[[String; N]]) -> String {
    table::format(rows, terminal_width())
}

/// Writes a table with the first [`MAX_ROWS`] of `total` partitions, and says how many are missing.
pub fn write_first_rows<const N: usize>(
    out: &mut dyn Write,
    table: &[[String; N]],
    total: usize,
) -> io::Result<()> {
    write!(out, "{}", columns(table))?;
    if total > MAX_ROWS {
        writeln!(
            out,
            "... and {} more. --json lists all of them.",
            total - MAX_ROWS
        )?;
    }
    Ok(())
}

/// Formats how long something has lasted: `3 min`, or `>5 h` if it began before the snapshot of that time.
pub fn age(now_ms: i64, since_ms: Option<i64>, snapshot_ms: Option<i64>) -> String {
    match (since_ms, snapshot_ms) {
        (Some(ms), _) => span(now_ms - ms),
        (None, Some(ms)) => format!(">{}", span(now_ms - ms)),
        (None, None) => "-".to_owned(),
    }
}

/// Formats milliseconds since 1970.
pub fn time(ms: i64) -> Option<String> {
    let time = Timestamp::from_millisecond(ms).ok()?;
    Some(time.strftime("%Y-%m-%d %H:%M:%S UTC").to_string())
}
