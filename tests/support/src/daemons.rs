//! Ends the processes that a test has started, even if they have detached from it.

use std::{
    os::unix::process::CommandExt,
    process::{Child, Command, Stdio},
};

use uuid::Uuid;

use crate::{limit::WaitInTime, process::new_command};

/// The environment variable that marks the processes. Their children inherit it.
const MARK: &str = "STARTED_BY_TEST";

/// Waits for the end of its input, and then kills the processes that have `$0` in their environment. A process shows
/// no environment during an exec, so it looks until it has found none twice in a row.
const WATCHDOG: &str = r#"
read -r _
misses=0
while [ $misses -lt 2 ]; do
    pids=$(grep -lszxF "$0" /proc/[0-9]*/environ | cut -d / -f 3)
    if kill -KILL $pids; then misses=0; else misses=$((misses + 1)); fi
    sleep 0.02
done"#;

/// Kills the marked processes when it is dropped. A separate process does that, so it also happens after Ctrl-C.
pub struct Daemons {
    id: String,
    watchdog: Child,
}

impl Daemons {
    pub fn watch() -> Daemons {
        let id = Uuid::new_v4().to_string();
        let mut command = new_command("sh");
        command
            .args(["-c", WATCHDOG, &format!("{MARK}={id}")])
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let watchdog = command.spawn().expect("a shell");
        Daemons { id, watchdog }
    }

    /// Marks the process of a command, and all that it starts.
    pub fn mark(&self, command: &mut Command) {
        command.env(MARK, &self.id);
    }
}

impl Drop for Daemons {
    fn drop(&mut self) {
        // Waiting closes its input.
        let _ended = self.watchdog.wait_in_time();
    }
}
