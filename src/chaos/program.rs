//! Runs the user's program.

use std::{
    env, fs,
    os::unix::fs::symlink,
    process::{Child, ExitStatus, Stdio},
};

use rustix::process::{Pid, Signal, kill_process};

use super::{
    cluster::Cluster,
    error::{Result, cannot},
    inject::RUN_VARIABLE,
};
use crate::supervisor::child_process::contained;

/// The program and everything that it has started are killed when this is dropped.
pub struct Program {
    child: Child,
    status: Option<ExitStatus>,
}

impl Program {
    /// Must be called from the main thread ([`contained`]).
    pub fn start(cluster: &Cluster) -> Result<Program> {
        let options = &cluster.shared.options;
        let bin = options.dir.join("run/bin");
        let linked =
            fs::create_dir(&bin).and_then(|()| symlink(env::current_exe()?, bin.join("kraftd")));
        linked.map_err(cannot("create", &bin))?;
        let mut path = bin.into_os_string();
        path.push(":");
        path.push(env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into()));
        let mut command = contained(&options.sandbox.as_owner(&options.program));
        command.env("KAFKA_BOOTSTRAP_SERVERS", cluster.bootstrap_servers());
        command
            .env("KAFKA_LIBS", &options.jars)
            .env(RUN_VARIABLE, &options.dir)
            .env("PATH", path);
        let child = command
            .stdin(Stdio::null())
            .spawn()
            .map_err(cannot("run", options.program[0].as_ref()))?;
        Ok(Program {
            child,
            status: None,
        })
    }

    /// Returns `None` while it runs.
    pub fn status(&mut self) -> Option<ExitStatus> {
        self.status = self.status.or_else(|| self.child.try_wait().ok().flatten());
        self.status
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        if self.status().is_none() {
            let _ended = kill_process(Pid::from_child(&self.child), Signal::TERM);
            let _ended = self.child.wait();
        }
    }
}
