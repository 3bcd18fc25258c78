//! Starts and ends the Java process that serves the JMX port.

use std::{
    env, fs,
    io::{self, BufRead, BufReader, ErrorKind, Read, Write},
    os::{
        fd::OwnedFd,
        unix::{fs::PermissionsExt, net::UnixStream, process::CommandExt},
    },
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus},
    thread,
    time::Duration,
};

use base64::{Engine, prelude::BASE64_STANDARD};
use kraftd_node::config::JmxPort;
use thiserror::Error;
use tracing::warn;

use crate::supervisor::child_process::killed_with_parent;

const CLASS: &str = "KraftdJmx";
const SOURCE: &str = include_str!("KraftdJmx.java");
/// The line that the child prints when its port is open.
const READY: &str = "ready";

const SMALL_JVM: &[&str] = &[
    "-XX:+IgnoreUnrecognizedVMOptions",
    "-Xms4m",
    "-Xmn2m",
    "-Xmx64m",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-XX:CICompilerCount=1",
    "-XX:-UsePerfData",
    "-XX:+ExitOnOutOfMemoryError",
];
/// Java would take the heap and the agents of a whole Kafka from these variables.
const OPTION_VARIABLES: [&str; 3] = ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"];

const START_TIMEOUT: Duration = Duration::from_secs(120);
/// How long the child may leave a full socket unread.
const SEND_TIMEOUT: Duration = Duration::from_secs(10);
/// A small buffer fills within seconds if the child hangs.
const BUFFER_BYTES: usize = 8 << 10;
const MAX_LINE_BYTES: u64 = 500;

#[derive(Debug, Error)]
pub(crate) enum ChildError {
    #[error("cannot write to {}: {}. Name a writable folder in TMPDIR", .0.display(), .1)]
    Folder(PathBuf, io::Error),
    #[error(
        "this build of kraftd must compile a class, and Java cannot: {0}. Install JDK 11 or later, \
         or use a package of kraftd"
    )]
    Compiler(String),
    #[error("cannot run Java: {0}")]
    Spawn(#[from] io::Error),
    #[error("the Java child has ended with {0}")]
    Ended(ExitStatus),
    #[error("Java did not respond, so kraftd has killed it")]
    Hung,
}

pub(crate) struct JavaChild {
    process: Child,
    /// Its standard input and output.
    socket: UnixStream,
}

/// Returns the class that scripts/build-static.sh has compiled, so that packages need only a JRE.
pub(crate) fn packaged_class() -> Option<Vec<u8>> {
    BASE64_STANDARD
        .decode(option_env!("JMX_CLASS_BASE64")?)
        .ok()
}

impl JavaChild {
    /// Returns when the port is open. It compiles `class` if that is missing. The kernel kills the child when the
    /// calling thread ends.
    pub(super) fn start(
        port: &JmxPort,
        class: &mut Option<Vec<u8>>,
    ) -> Result<JavaChild, ChildError> {
        let parent = port
            .properties
            .get("java.io.tmpdir")
            .map_or_else(env::temp_dir, PathBuf::from);
        let unwritable = |error| ChildError::Folder(parent.clone(), error);
        // Options may have passwords, so they go into a private file, and not on the command line.
        let folder = tempfile::Builder::new()
            .prefix("kraftd-jmx-")
            .permissions(PermissionsExt::from_mode(0o700))
            .tempdir_in(&parent)
            .map_err(unwritable)?;
        let options = folder.path().join("options");
        fs::write(&options, argument_file(port)).map_err(unwritable)?;

        let file = folder.path().join(CLASS).with_extension("class");
        match class {
            Some(bytes) => fs::write(file, bytes).map_err(unwritable)?,
            None => *class = Some(compile(port, &file)?),
        }

        let mut command = java(port);
        command
            .arg(format!("@{}", options.display()))
            .arg("-cp")
            .arg(folder.path())
            .arg(CLASS);
        let mut child = JavaChild::spawn(command)?;
        match child.wait_until_ready() {
            Ok(()) => Ok(child),
            Err(error) => Err(child.end(&error)),
        }
    }

    pub(super) fn id(&self) -> u32 {
        self.process.id()
    }

    pub(super) fn send(&mut self, update: &str) -> io::Result<()> {
        self.socket.write_all(update.as_bytes())
    }

    /// Ends the child after an error on its socket, and returns what has happened.
    pub(super) fn end(mut self, error: &io::Error) -> ChildError {
        let _has_ended = self.process.kill();
        match self.process.wait() {
            _ if error.kind() == ErrorKind::WouldBlock => ChildError::Hung,
            Ok(status) => ChildError::Ended(status),
            Err(error) => error.into(),
        }
    }

    fn spawn(mut command: Command) -> io::Result<JavaChild> {
        let (socket, theirs) = UnixStream::pair()?;
        socket.set_read_timeout(Some(START_TIMEOUT))?;
        socket.set_write_timeout(Some(SEND_TIMEOUT))?;
        rustix::net::sockopt::set_socket_send_buffer_size(&socket, BUFFER_BYTES)?;
        let theirs = OwnedFd::from(theirs);
        command
            .stdin(theirs.try_clone()?)
            .stdout(theirs.try_clone()?)
            .stderr(theirs);
        Ok(JavaChild {
            process: command.spawn()?,
            socket,
        })
    }

    /// Logs the child's output until it is ready. From then on, a thread does that.
    fn wait_until_ready(&mut self) -> io::Result<()> {
        let mut output = BufReader::new(self.socket.try_clone()?);
        log_until_ready(&mut output)?;
        self.socket.set_read_timeout(None)?;
        let thread = thread::Builder::new().name("jmx output".to_owned());
        thread.spawn(move || log_until_ready(&mut output)).map(drop)
    }
}

/// Fails at the end of the output.
fn log_until_ready(output: &mut impl BufRead) -> io::Result<()> {
    loop {
        let mut line = Vec::new();
        if output.take(MAX_LINE_BYTES).read_until(b'\n', &mut line)? == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        match String::from_utf8_lossy(&line).trim() {
            READY => return Ok(()),
            // A stack trace would bury the cause.
            line if line.is_empty() || line.starts_with("at ") || line.starts_with("... ") => {}
            line => warn!("Java, for the JMX port: {line}"),
        }
    }
}

fn java(port: &JmxPort) -> Command {
    let mut command = killed_with_parent(&port.java.command(SMALL_JVM));
    for name in OPTION_VARIABLES {
        command.env_remove(name);
    }
    // Ctrl-C is meant for the node.
    command.env("MALLOC_ARENA_MAX", "1").process_group(0);
    command
}

/// Returns the system properties in the syntax of Java's `@FILE`.
fn argument_file(port: &JmxPort) -> String {
    let options = port.properties.iter().map(|(name, value)| {
        let option = format!("-D{name}={value}")
            .replace('\\', r"\\")
            .replace('"', "\\\"");
        format!("\"{}\"\n", option.replace('\n', r"\n").replace('\r', r"\r"))
    });
    options.collect()
}

/// Writes the class to this file, and returns it. In the child itself, the compiler would double the memory.
fn compile(port: &JmxPort, class: &Path) -> Result<Vec<u8>, ChildError> {
    let source = class.with_extension("java");
    fs::write(&source, SOURCE)?;
    let mut command = java(port);
    command.args([
        "-m",
        "jdk.compiler/com.sun.tools.javac.Main",
        "-proc:none",
        "-cp",
    ]);
    let output = command.args(class.parent()).arg(source).output()?;
    fs::read(class).map_err(|_| {
        let printed = [output.stdout, output.stderr].concat();
        let lines = String::from_utf8_lossy(&printed);
        ChildError::Compiler(Vec::from_iter(lines.lines().take(2)).join(": "))
    })
}
