//! Runs kraftd with the rights of the user who owns a process, through `kraftd as-owner-of PID ARGUMENTS...`.
//!
//! Any user can start a process that is called `kraftd server FILE`. If root asks which node that process runs,
//! root must neither read the file nor run the config providers that it names.

use std::{
    env, fs,
    io::{self, Read},
    os::unix::{fs::MetadataExt, process::CommandExt},
    process::{Command, ExitCode, Stdio},
    sync::mpsc,
    thread,
    time::Duration,
};

use kraftd_node::{config::ENVIRONMENT_OF, console};
use nix::unistd::{Gid, Uid, close, setgid, setgroups, setuid};
use rustix::process::{Pid, Signal, geteuid, getppid, setsid};

use super::{
    SupervisorError,
    child_process::{OWN_EXECUTABLE, end_with_parent},
};

/// How long a command may take if its output is read, and how much of the output is read.
const TIMEOUT: Duration = Duration::from_secs(5);
const MAX_OUTPUT_BYTES: u64 = 64 << 10;

/// Whether this process runs as root, and the other one belongs to another user.
pub fn is_needed(pid: Pid) -> bool {
    geteuid().is_root() && user(pid).is_some_and(|uid| uid != 0)
}

/// Returns the command that runs `kraftd ARGUMENTS...` as the owner of a process. It does not get the environment of
/// this process, which the owner could read, but uses that of the other one ([`ENVIRONMENT_OF`]).
fn command(pid: Pid, arguments: &[&str]) -> Command {
    let mut command = Command::new(OWN_EXECUTABLE);
    let pid = pid.as_raw_nonzero().to_string();
    command.args(["as-owner-of", &pid]).args(arguments);
    command.env_clear().stdin(Stdio::null());
    command
}

/// Runs kraftd as the owner of a process, and returns its output. Fails if the command does not finish in time.
pub fn output(pid: Pid, arguments: &[&str]) -> io::Result<String> {
    let mut command = command(pid, arguments);
    let mut child = command
        .current_dir("/")
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()?;
    let stdout = child.stdout.take().map(|pipe| pipe.take(MAX_OUTPUT_BYTES));
    let (done, read) = mpsc::channel();
    thread::spawn(move || done.send(stdout.map(io::read_to_string)));
    let printed = read.recv_timeout(TIMEOUT);
    let _ended = child.kill();
    match printed {
        Ok(Some(text)) => {
            child.wait()?;
            text
        }
        // Do not wait for the child: if a disk hangs, it ends only when the disk works again.
        Ok(None) | Err(_) => Err(io::ErrorKind::TimedOut.into()),
    }
}

/// Runs kraftd as the owner of a process, and copies its output. The command does not get root's terminal, because the
/// owner could then read what root types.
pub fn show(pid: Pid, arguments: &[&str]) -> Result<ExitCode, SupervisorError> {
    let failed = |error| SupervisorError::io("run kraftd as the owner of the node", error);
    let mut command = command(pid, arguments);
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(failed)?;
    let errors = child.stderr.take();
    let errors = thread::spawn(|| errors.map(|mut pipe| io::copy(&mut pipe, &mut io::stderr())));
    let shown = child
        .stdout
        .take()
        .map_or(Ok(0), |mut pipe| io::copy(&mut pipe, &mut console::Relay));
    let _shown = errors.join();
    let code = child.wait().map_err(failed)?.code();
    match shown {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(SupervisorError::io("write to standard output", error))
        }
        // The reader of our output may have exited.
        Ok(_) | Err(_) => Ok(code.map_or(ExitCode::FAILURE, |it| ExitCode::from(it as u8))),
    }
}

/// Implements `kraftd as-owner-of`: replaces this process with kraftd, run as the owner of process `pid`. Returns only
/// if that fails.
pub fn exec(pid: i32, arguments: &[String]) -> SupervisorError {
    // The process belonged to another user when root checked. If it belongs to root now, a new process has its id.
    let owner = Pid::from_raw(pid).and_then(Owner::of);
    let Some(owner) = owner.filter(|owner| owner.uid != 0) else {
        return SupervisorError::NoSuchProcess(pid);
    };
    let (uid, parent, dir) = (owner.uid, Pid::as_raw(getppid()), env::current_dir());
    // Detach from the terminal. The owner can control processes that run with the same rights, and could type
    // commands into root's terminal through this one.
    if let Err(error) = setsid() {
        return SupervisorError::io("detach from the terminal", error);
    }
    if let Err(error) = close_inherited_files() {
        return SupervisorError::io("close root's files", error);
    }
    if let Err(error) = env::set_current_dir("/").and_then(|()| Ok(owner.take_rights()?)) {
        return SupervisorError::io(format!("become user {uid}"), error);
    }
    // The owner gets root's working directory only if it may enter that by itself.
    let _stays_outside = dir.and_then(env::set_current_dir);
    // Ctrl-C now reaches only the parent. The kernel forgets this signal when the user changes.
    if let Err(error) = end_with_parent(parent, Signal::KILL) {
        return SupervisorError::io(format!("run as user {uid}"), error);
    }
    let mut command = Command::new(OWN_EXECUTABLE);
    command.args(arguments).env(ENVIRONMENT_OF, pid.to_string());
    SupervisorError::io(format!("run as user {uid}"), command.exec())
}

/// Closes every descriptor that root's shell has left open, apart from the three standard ones.
fn close_inherited_files() -> io::Result<()> {
    const CLOSED_BY_EXEC: u32 = rustix::fs::OFlags::CLOEXEC.bits();
    let entries = fs::read_dir("/proc/self/fdinfo")?.collect::<io::Result<Vec<_>>>()?;
    for entry in entries {
        let info = fs::read_to_string(entry.path()).unwrap_or_default();
        let flags = info
            .lines()
            .find_map(|it| u32::from_str_radix(it.strip_prefix("flags:")?.trim(), 8).ok());
        // Each descriptor of this program has that flag.
        let is_inherited = flags.is_some_and(|it| it & CLOSED_BY_EXEC == 0);
        match entry.file_name().to_string_lossy().parse() {
            Ok(descriptor @ 3..) if is_inherited => close(descriptor)?,
            Ok(_) | Err(_) => {}
        }
    }
    Ok(())
}

/// Returns the user of a process.
pub fn user(pid: Pid) -> Option<u32> {
    Owner::of(pid).map(|owner| owner.uid)
}

/// Returns the name of a user, or the user's number if there is no name for it.
pub fn user_name(uid: u32) -> String {
    let uid = uid.to_string();
    let users = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let name = users.lines().find_map(|user| {
        let mut fields = user.split(':');
        let name = fields.next()?;
        (fields.nth(1)? == uid).then(|| name.to_owned())
    });
    name.unwrap_or_else(|| format!("user {uid}"))
}

/// User and groups of a process.
struct Owner {
    uid: u32,
    gid: u32,
    groups: Vec<u32>,
}

impl Owner {
    /// Any user can start a setuid program, which runs with root's rights, and give it any name. The effective user of
    /// such a process is root, so the real user counts first. The program may have changed that one, too, as `sudo`
    /// does. In that case, this returns the unprivileged user 65534.
    fn of(pid: Pid) -> Option<Owner> {
        const NOBODY: u32 = 65_534;
        const SETUID: u32 = 0o4000;
        let process = format!("/proc/{}", pid.as_raw_nonzero());
        let status = fs::read_to_string(format!("{process}/status")).ok()?;
        let ids = |name: &str| -> Option<Vec<u32>> {
            let mut lines = status.lines();
            let ids = lines.find_map(|line| line.strip_prefix(name))?;
            ids.split_whitespace().map(|id| id.parse().ok()).collect()
        };
        // The real, effective, saved and file system id.
        let users = ids("Uid:")?;
        let mut pairs = users.iter().copied().zip(ids("Gid:")?);
        let first = pairs.clone().next()?;
        let program = fs::metadata(format!("{process}/exe"));
        let is_setuid = program.is_ok_and(|program| program.mode() & SETUID != 0);
        let nobody = is_setuid.then_some((NOBODY, NOBODY));
        let (uid, gid) = pairs.find(|(uid, _)| *uid != 0).or(nobody).unwrap_or(first);
        // A setuid program may have taken root's groups.
        let groups = if users.iter().all(|user| *user == uid) {
            ids("Groups:")?
        } else {
            Vec::new()
        };
        Some(Owner { uid, gid, groups })
    }

    /// Gives up the rights of root for those of this user.
    fn take_rights(&self) -> nix::Result<()> {
        let groups: Vec<Gid> = self.groups.iter().copied().map(Gid::from_raw).collect();
        setgroups(&groups)?;
        setgid(Gid::from_raw(self.gid))?;
        setuid(Uid::from_raw(self.uid))
    }
}
