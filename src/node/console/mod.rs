//! Standard output and standard error. Unlike `println!`, nothing here panics if a write fails: the
//! reader may have exited (`| head`), or the output may go to a file on a full disk. A server does
//! not wait for slow readers either ([`unblock`]), and may copy its log to a file. Control characters are
//! escaped here, so that no message has to.

mod journal;
mod log_file;
mod unblocked;
mod visible;

use std::{
    fmt,
    io::{self, ErrorKind, Write},
    os::fd::{AsFd, BorrowedFd},
    path::PathBuf,
    process::{self, ExitCode},
    sync::{
        LazyLock, Mutex, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::Duration,
};

use journal::{is_journal, with_priority};
use log_file::LogFile;
use rustix::io::Errno;
use tracing::Level;
use unblocked::NonBlockingOutput;
use visible::visible;

/// Whether some output of a command was lost.
static OUTPUT_LOST: AtomicBool = AtomicBool::new(false);
/// Whether a failure of standard output has been reported.
static STDOUT_ERROR_REPORTED: AtomicBool = AtomicBool::new(false);

static LOGS_TO_JOURNAL: LazyLock<bool> = LazyLock::new(|| is_journal(io::stdout()));
static LOG: NonBlockingOutput = NonBlockingOutput::new("standard output", |lines| {
    print(lines);
});
static LOG_FILE: OnceLock<Mutex<LogFile>> = OnceLock::new();
static LOG_COPY: NonBlockingOutput = NonBlockingOutput::new("the log file", |lines| {
    if let Some(Ok(mut file)) = LOG_FILE.get().map(Mutex::lock) {
        let _lost = file.append(lines);
    }
});
/// What a command prints.
static RESULTS: NonBlockingOutput = NonBlockingOutput::new("standard output", |lines| {
    if !print(lines) {
        OUTPUT_LOST.store(true, Ordering::Relaxed);
    }
});
static COMPLAINTS: NonBlockingOutput = NonBlockingOutput::new("standard error", |lines| {
    let _lost = write_fully(io::stderr().as_fd(), lines);
});

/// Prints a line to standard output.
#[macro_export]
macro_rules! say {
    ($($text:tt)*) => {
        $crate::console::say_line(format_args!($($text)*))
    };
}

/// Prints a line to standard error.
#[macro_export]
macro_rules! complain {
    ($($text:tt)*) => {
        $crate::console::complain_line(format_args!($($text)*))
    };
}

pub use {complain, say};

pub fn say_line(text: fmt::Arguments) {
    RESULTS.write(&visible(format!("{text}\n").as_bytes()));
}

pub fn complain_line(text: fmt::Arguments) {
    complain_at(Level::WARN, text);
}

/// Prints a line to standard error. Only the journal shows its level.
pub fn complain_at(level: Level, text: fmt::Arguments) {
    // On a terminal, this line comes after the results so far.
    RESULTS.flush();
    let lines = format!("{text}\n");
    COMPLAINTS.write(&with_priority(
        &visible(lines.as_bytes()),
        level,
        is_journal(io::stderr()),
    ));
}

/// Stops the log and standard error from blocking when their readers are slow. A server needs this.
pub fn unblock() -> io::Result<()> {
    LOG.start()?;
    COMPLAINTS.start()
}

/// Also writes the log to a file. A process calls this at most once.
pub fn copy_log_to(path: PathBuf) -> io::Result<()> {
    const MAX_FILE_BYTES: u64 = 64 << 20;
    let file = LogFile::open(path, MAX_FILE_BYTES)?;
    LOG_COPY.start()?;
    LOG_FILE.get_or_init(|| Mutex::new(file));
    Ok(())
}

/// Like [`unblock`], also for what a command prints.
pub fn unblock_command() -> io::Result<()> {
    RESULTS.start()?;
    unblock()
}

/// Writes a line to the log of a server, without waiting for its reader.
pub fn log_line(text: &str) {
    log(Level::INFO, format!("{text}\n").as_bytes());
}

fn log(level: Level, lines: &[u8]) {
    let lines = visible(lines);
    LOG.write(&with_priority(&lines, level, *LOGS_TO_JOURNAL));
    LOG_COPY.write(&lines);
}

/// Waits for a short time until the output of a server has been written.
pub fn flush() {
    if !RESULTS.flush() {
        OUTPUT_LOST.store(true, Ordering::Relaxed);
    }
    LOG.flush();
    LOG_COPY.flush();
    COMPLAINTS.flush();
}

/// Aborts the process after a short time, even if writing its last output blocks. Does nothing if no thread can be
/// started: the output still says why the process ends.
pub fn abort_soon() {
    let _started = thread::Builder::new().spawn(|| {
        thread::sleep(unblocked::FLUSH_TIMEOUT);
        process::abort();
    });
}

/// Returns the exit code of a command that would otherwise end with `code`. Success becomes failure if output was
/// lost. Output that a reader did not wait for (`| head`) does not count as lost.
pub fn ended(code: ExitCode) -> ExitCode {
    flush();
    if code == ExitCode::SUCCESS && OUTPUT_LOST.load(Ordering::Relaxed) {
        ExitCode::FAILURE
    } else {
        code
    }
}

/// The log output of a server, for lines of one level. If a line cannot be written, it is lost.
pub struct Log(pub Level);

impl Write for Log {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        log(self.0, line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Standard output for a command that prints much, and handles errors itself. A write must not end inside a character.
pub struct Output;

impl Write for Output {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        Relay.write(&visible(text)).map(|_| text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Standard output for what another program has printed. It changes no byte.
pub struct Relay;

impl Write for Relay {
    fn write(&mut self, text: &[u8]) -> io::Result<usize> {
        write_fully(io::stdout().as_fd(), text)?;
        Ok(text.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Writes to standard output, and returns false if the text was lost. The first such error is reported on standard
/// error. If the reader has exited, the text does not count as lost.
fn print(text: &[u8]) -> bool {
    match write_fully(io::stdout().as_fd(), text) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            if !STDOUT_ERROR_REPORTED.swap(true, Ordering::Relaxed) {
                complain!("cannot write to standard output: {error}");
            }
            false
        }
        Ok(()) | Err(_) => true,
    }
}

/// Writes all of the text. Another program may have made the output non-blocking, for this process as well. It then
/// waits for the reader all the same.
fn write_fully(output: BorrowedFd, mut text: &[u8]) -> io::Result<()> {
    const PAUSE: Duration = Duration::from_millis(5);
    while !text.is_empty() {
        match rustix::io::write(output, text) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(written) => text = &text[written..],
            Err(Errno::INTR) => {}
            Err(Errno::AGAIN) => thread::sleep(PAUSE),
            // The output is closed. `println!` ignores this, too.
            Err(Errno::BADF) => return Ok(()),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use rustix::fs::{OFlags, fcntl_setfl};

    use super::*;

    #[test]
    fn text_for_a_slow_reader_of_a_non_blocking_pipe_is_complete() {
        const MORE_THAN_A_PIPE_HOLDS: usize = 1 << 20;
        let (mut reader, writer) = io::pipe().expect("a pipe");
        fcntl_setfl(&writer, OFlags::NONBLOCK).expect("sets");
        let text = vec![b'x'; MORE_THAN_A_PIPE_HOLDS];
        let expected = text.clone();
        let written = thread::spawn(move || write_fully(writer.as_fd(), &text));
        let mut read = Vec::new();
        reader.read_to_end(&mut read).expect("reads");
        assert!(read == expected, "{} bytes", read.len());
        assert!(written.join().expect("no panic").is_ok());
    }
}
