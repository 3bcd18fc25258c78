//! Drives `oracles/VerifyingClient.java`, an application that checks every message that it has written.

use std::{fs, io::Write, path::PathBuf, process::Command};

use crate::{
    hosts::TIMEOUT,
    process::{Process, tail, wait_for},
};

pub struct VerifyingClient {
    process: Process,
    log: PathBuf,
    commands: usize,
}

impl VerifyingClient {
    pub fn start(command: Command, log: PathBuf) -> VerifyingClient {
        VerifyingClient {
            process: Process::start("the application", command, &log),
            log,
            commands: 0,
        }
    }

    /// Gives the application a command, and waits until it has succeeded.
    pub fn tell(&mut self, command: &str) {
        writeln!(
            self.process.child().stdin.as_mut().expect("a pipe"),
            "{command}"
        )
        .expect("the application reads");
        self.commands += 1;
        wait_for(command, TIMEOUT, || {
            assert!(
                self.process.ended().is_none(),
                "`{command}` has failed: {}",
                tail(&self.log)
            );
            let done = fs::read_to_string(&self.log)
                .expect("reads")
                .matches("done: ")
                .count();
            (done == self.commands)
                .then_some(())
                .ok_or_else(|| self.log.display().to_string())
        });
    }
}
