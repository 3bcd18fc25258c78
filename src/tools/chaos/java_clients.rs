//! A JVM that runs Kafka's own clients from a source file.
//!
//! The checks then see what Kafka's producer and consumer see. The price: `kraftd chaos` needs a JDK.

use std::{
    fs::{self, File},
    io::BufReader,
    path::PathBuf,
    process::{Child, ChildStdout, Stdio},
};

use super::{
    cluster,
    error::{ChaosError, Result, cannot},
    options::Options,
};
use crate::supervisor::child_process::killed_with_parent;

/// The JVM is killed when this is dropped.
pub(crate) struct JavaClients {
    pub child: Child,
    log: PathBuf,
}

impl JavaClients {
    /// Runs the file with this name and text. Also returns its standard output.
    pub(super) fn start(
        options: &Options,
        (name, text): (&str, &str),
        arguments: impl IntoIterator<Item = String>,
    ) -> Result<(JavaClients, BufReader<ChildStdout>)> {
        let source = options.dir.join("run").join(name);
        let log = options.dir.join("clients.log");
        cluster::write(&source, text)?;
        let mut java = options.jvm();
        let mut command = killed_with_parent(java.arg(&source).args(arguments));
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        command.stderr(File::create(&log).map_err(cannot("create", &log))?);
        let mut child = command.spawn().map_err(cannot("run", &source))?;
        let output = BufReader::new(child.stdout.take().expect("a pipe"));
        Ok((JavaClients { child, log }, output))
    }

    /// Returns why the clients have exited.
    pub(super) fn failure(&self) -> ChaosError {
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        let mut lines = log.lines().rev();
        let cause = lines.find_map(|line| line.strip_prefix("failed: "));
        let (cause, log) = (cause.unwrap_or("they exited"), self.log.display());
        ChaosError::Workload(format!(
            "The clients of the workload failed: {cause}. See {log}."
        ))
    }
}

impl Drop for JavaClients {
    fn drop(&mut self) {
        let _ended = self.child.kill();
        let _ended = self.child.wait();
    }
}
