//! Runs other programs and waits for them, while the supervisor continues to handle signals.

use std::{
    fs::File,
    io::{self, Read, Seek, Write},
    process::{Child, Command, Output},
};

use kraftd::supervisor::{child_process::tethered, nodes::POLL};
use rustix::process::{Pid, Signal, kill_process_group};

/// A program and all processes that it has started. They are killed when this is dropped.
struct Tool(Child);

impl Drop for Tool {
    fn drop(&mut self) {
        if let Ok(None) = self.0.try_wait() {
            let _ended = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
            let _ended = self.0.wait();
        }
    }
}

/// Runs a command with `input` as its standard input, and returns its output. Must be called from the main
/// thread ([`tethered`]).
pub async fn output(command: &Command, input: &str) -> io::Result<Output> {
    let file = |text: &str| -> io::Result<File> {
        let mut file = tempfile::tempfile()?;
        file.write_all(text.as_bytes())?;
        file.rewind()?;
        Ok(file)
    };
    let (stdout, stderr) = (file("")?, file("")?);
    let mut command = tethered(command);
    command.stdin(file(input)?);
    command
        .stdout(stdout.try_clone()?)
        .stderr(stderr.try_clone()?);
    let mut tool = Tool(command.spawn()?);
    let status = loop {
        match tool.0.try_wait()? {
            Some(status) => break status,
            None => tokio::time::sleep(POLL).await,
        }
    };
    Ok(Output {
        status,
        stdout: written(stdout)?,
        stderr: written(stderr)?,
    })
}

fn written(mut file: File) -> io::Result<Vec<u8>> {
    let mut text = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut text)?;
    Ok(text)
}
