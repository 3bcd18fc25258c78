//! Runs Kafka's tools, many times in one JVM (`tests/java/helpers/Tools.java`).

use std::{
    fmt,
    io::{BufRead, BufReader, Write},
    process::{Child, ChildStdout, Stdio},
};

use testing::{
    cluster::SMALL_JVM,
    limit::{WaitInTime, in_time},
    process::new_command,
};

use super::{
    helpers::classpath_with_helpers,
    kafka::{METADATA_SHELL, QUIET_JVM, main_class},
};

/// The result of one run of a tool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Said {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

/// A JVM with the tools of one release.
pub struct ToolRunner {
    release: String,
    child: Child,
    answers: BufReader<ChildStdout>,
}

impl ToolRunner {
    pub fn start(release: &str) -> ToolRunner {
        let mut child = new_command("java")
            .args(QUIET_JVM)
            .args(SMALL_JVM)
            .args([
                "-Dorg.slf4j.simpleLogger.defaultLogLevel=off",
                "-cp",
                &classpath_with_helpers(release),
                "Tools",
            ])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("java runs: scripts/setup.sh --java installs it");
        let answers = BufReader::new(child.stdout.take().expect("a pipe"));
        ToolRunner {
            release: release.to_owned(),
            child,
            answers,
        }
    }

    /// Runs one of Kafka's scripts, which is named without `.sh`. Blanks separate the arguments.
    pub fn run_script(&mut self, script: &str, arguments: &str) -> Said {
        let arguments: Vec<String> = arguments.split(' ').map(str::to_owned).collect();
        self.run(main_class(script, &self.release), &arguments)
    }

    /// Runs the tool with this main class, and waits until it ends.
    pub fn run<'a>(&mut self, main: &str, arguments: impl IntoIterator<Item = &'a String>) -> Said {
        let mut line = main.to_owned();
        for argument in arguments {
            line = line + "\t" + argument;
        }
        let input = self.child.stdin.as_mut().expect("a pipe");
        writeln!(input, "{line}").expect("java reads");
        let mut answer = String::new();
        let answered = in_time(|| self.answers.read_line(&mut answer));
        answered.expect("java answers");
        assert!(!answer.is_empty(), "the JVM of the tools ended in: {line}");
        let mut parts = answer.trim_end_matches('\n').split('\t');
        let mut part = || plain(parts.next().expect("three parts"));
        let (code, stdout, stderr) = (part(), part(), part());
        let code = match code.as_str() {
            "exited" => self.restart(),
            code => code.parse().expect("a number"),
        };
        Said {
            code,
            stdout,
            stderr,
        }
    }

    /// Runs Kafka's metadata shell until its output contains `expected`, which must be in the snapshot. The shell
    /// begins as soon as it has read the snapshot, but its commands may see the content up to 100 ms later
    /// (`MetadataShell.waitUntilCaughtUp`, `MetadataLoader.initializeNewPublishers`). It also hangs now and then,
    /// with Kafka's own snapshots too.
    pub fn ask_shell(&mut self, arguments: &[String], expected: &str) -> Said {
        const ATTEMPTS: usize = 20;
        let mut said = self.run(METADATA_SHELL, arguments);
        for _ in 1..ATTEMPTS {
            if said.stdout.contains(expected) {
                break;
            }
            said = self.run(METADATA_SHELL, arguments);
        }
        said
    }

    /// Starts another JVM after a tool has ended the last one. Returns its exit code.
    fn restart(&mut self) -> i32 {
        let status = self.child.wait_in_time().expect("the end of the JVM");
        *self = ToolRunner::start(&self.release);
        status.code().expect("an exit code")
    }
}

impl Drop for ToolRunner {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait_in_time();
    }
}

/// Undoes the escaping that keeps a response on one line.
fn plain(text: &str) -> String {
    let text = text.replace("\\n", "\n").replace("\\t", "\t");
    text.replace("\\\\", "\\")
}

impl fmt::Display for Said {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Said {
            code,
            stdout,
            stderr,
        } = self;
        write!(
            to,
            "exit code {code}\n--stdout\n{stdout}\n--stderr\n{stderr}"
        )
    }
}
