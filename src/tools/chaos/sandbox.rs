//! Puts a run into namespaces of its own for network, mounts and process ids. However it ends, even by kill -9, the
//! kernel then removes everything in them: processes, links, rules and disks in memory.

use std::{env, ffi::OsStr, process::Command};

use rustix::process::geteuid;
use serde::{Deserialize, Serialize};

use super::{
    error::{Result, cannot},
    fault::{Action, Kind, Means},
};
use crate::supervisor::SupervisorError;

/// Queues that make a link slow, best first. Not every kernel has all of them.
pub(super) const SLOW_QUEUES: [&str; 2] = [
    "netem delay 40ms 20ms",
    "tbf rate 400kbit burst 4kb latency 400ms",
];
pub(super) const THROTTLE: &str = "tbf rate 1mbit burst 4kb latency 200ms";
pub(super) const RANDOMLY: &str = "numgen random mod 100 lt";
pub(super) const REJECT: &str = "meta l4proto tcp reject with tcp reset";

/// What this machine allows. Each field says why something does not work, or is `None` if it does.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sandbox {
    no_namespaces: Option<String>,
    no_filter: Option<String>,
    no_queue: Option<String>,
    no_throttle: Option<String>,
    no_reject: Option<String>,
    no_reset: Option<String>,
    pub has_netem: bool,
}

impl Default for Sandbox {
    fn default() -> Sandbox {
        Sandbox::without("they were not tried")
    }
}

impl Sandbox {
    /// Tries out what the faults need, in namespaces that vanish at once.
    pub fn probe() -> Sandbox {
        let mut sandbox = Sandbox::default();
        let link = "ip link add one type veth peer name two";
        let script =
            format!("ip link add hub type bridge; {link}; mount -t tmpfs none /tmp; nsenter -V");
        sandbox.no_namespaces = failure(&script)
            .map(|why| format!("they need user namespaces, util-linux 2.35 and iproute2 ({why})"));
        let filter = |rule: &str| {
            failure(&format!(
                "nft 'add table ip t; add chain ip t c {{ type filter hook input priority 0; }}; \
                 add rule ip t c {rule}'"
            ))
            .map(|why| format!("they need nftables ({why})"))
        };
        sandbox.no_filter = filter(&format!("{RANDOMLY} 5 drop"));
        sandbox.no_reject = filter(REJECT);
        // `ss` lists the sockets that it has closed, and succeeds even if the kernel cannot close any.
        let script = "ip link set lo up; bash -c 'ss -KHu 3<>/dev/udp/127.0.0.1/9' | grep -q .";
        sandbox.no_reset = failure(script)
            .map(|_| "they need bash, and a kernel that supports `ss --kill`".to_owned());
        let queues = SLOW_QUEUES.map(|queue| format!("tc qdisc add dev one root {queue}"));
        sandbox.no_queue = failure(&format!("{link}; {}", queues.join(" || ")))
            .map(|why| format!("they need tc and the kernel's netem or tbf ({why})"));
        sandbox.no_throttle = failure(&format!("{link}; tc qdisc add dev one root {THROTTLE}"))
            .map(|why| format!("they need tc and the kernel's tbf ({why})"));
        sandbox.has_netem = failure(&format!("{link}; {}", queues[0])).is_none();
        sandbox
    }

    /// Returns a sandbox that uses no namespaces, for this reason.
    pub fn without(reason: &str) -> Sandbox {
        Sandbox {
            no_namespaces: Some(reason.to_owned()),
            no_filter: None,
            no_queue: None,
            no_throttle: None,
            no_reject: None,
            no_reset: None,
            has_netem: false,
        }
    }

    pub fn has_namespaces(&self) -> bool {
        self.no_namespaces.is_none()
    }

    /// Returns why this machine cannot inject a fault, or `None` if it can.
    pub fn obstacle(&self, kind: Kind) -> Option<&String> {
        let further = match kind.action {
            Action::FillDisk | Action::DelayPackets => &None,
            Action::Reject => &self.no_reject,
            Action::Reset => &self.no_reset,
            Action::Throttle => &self.no_throttle,
            Action::Slow => &self.no_queue,
            _ if kind.means() == Means::Network => &self.no_filter,
            _ => return None,
        };
        self.no_namespaces.as_ref().or(further.as_ref())
    }

    /// Returns a command that runs `program` in the sandbox. If the command is killed, everything in there ends.
    pub fn enclose(&self, program: impl AsRef<OsStr>) -> Command {
        match self.has_namespaces() {
            true => in_namespaces(program),
            false => Command::new(program),
        }
    }
}

/// Returns a command that runs `program` in new namespaces, with the rights of root in them.
pub fn in_namespaces(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("unshare");
    command.args([
        "--net",
        "--mount",
        "--pid",
        "--fork",
        "--kill-child",
        "--mount-proc",
    ]);
    if !geteuid().is_root() {
        command.arg("--map-root-user");
    }
    command.arg(program);
    command
}

/// Runs a script in new namespaces. Returns the first line of its error, if it fails.
fn failure(script: &str) -> Option<String> {
    let mut command = in_namespaces("sh");
    let error = tool(command.args(["-ec", script])).err()?.to_string();
    Some(error.lines().next().unwrap_or_default().to_owned())
}

/// Runs a system tool, which may be in the folders that only root has in its `PATH`.
pub(super) fn tool(command: &mut Command) -> Result<()> {
    let mut path = env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into());
    path.push(":/usr/sbin:/sbin");
    let (program, command) = (command.get_program().to_owned(), command.env("PATH", path));
    let output = command.output().map_err(cannot("run", program.as_ref()))?;
    let said = format!(
        "{}: {}",
        program.display(),
        String::from_utf8_lossy(&output.stderr).trim()
    );
    output
        .status
        .success()
        .then_some(())
        .ok_or_else(|| SupervisorError::CommandFailed(said).into())
}
