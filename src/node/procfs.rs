//! Reads the state of this machine's processes from `/proc`.

use std::{
    fs,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};

use rustix::process::Pid;

/// Returns the running processes of a process group.
pub fn running_members(group: Pid) -> Vec<Pid> {
    running(|stat| stat.group == Some(group))
}

/// Returns the running children of a process that are outside the process group that it leads.
pub fn running_strays(parent: Pid) -> Vec<Pid> {
    running(|stat| stat.parent == Some(parent) && stat.group != Some(parent))
}

/// Returns the running processes below a process, in any process group: its children, their children, and so on.
pub fn running_descendants(ancestor: Pid) -> Vec<Pid> {
    let all: Vec<(Pid, Stat)> = pids().filter_map(|pid| Some((pid, stat(pid)?))).collect();
    let mut tree = vec![ancestor];
    let mut at = 0;
    while let Some(parent) = tree.get(at).copied() {
        // The list is not a consistent snapshot, so the parents could form a cycle.
        let is_new = |pid: &Pid| !tree.contains(pid);
        let children = all.iter().filter(|(_, stat)| stat.parent == Some(parent));
        let children: Vec<Pid> = children.map(|(pid, _)| *pid).filter(is_new).collect();
        tree.extend(children);
        at += 1;
    }
    let below = all
        .into_iter()
        .filter(|(pid, stat)| stat.runs() && *pid != ancestor && tree.contains(pid));
    below.map(|(pid, _)| pid).collect()
}

fn running(is_wanted: impl Fn(&Stat) -> bool) -> Vec<Pid> {
    let stats = pids().filter_map(|pid| Some((pid, stat(pid)?)));
    let wanted = stats.filter(|(_, stat)| stat.runs() && is_wanted(stat));
    wanted.map(|(pid, _)| pid).collect()
}

/// Returns the ids of all processes.
pub fn pids() -> impl Iterator<Item = Pid> {
    let processes = fs::read_dir("/proc").into_iter().flatten().flatten();
    processes.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?))
}

/// Returns the program and the arguments of a process, or nothing if it has exited.
pub fn command_line(pid: Pid) -> Vec<String> {
    let bytes = fs::read(format!("/proc/{}/cmdline", pid.as_raw_nonzero())).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    text.split_terminator('\0').map(str::to_owned).collect()
}

/// Returns the working directory of a process, if this user may see it.
pub fn working_directory(pid: Pid) -> Option<PathBuf> {
    fs::read_link(format!("/proc/{}/cwd", pid.as_raw_nonzero())).ok()
}

/// Whether a process has opened a file below a directory, as far as this user may see. Links in `dir` are followed.
pub fn has_open_file_in(pid: Pid, dir: &Path) -> bool {
    let descriptors = fs::read_dir(format!("/proc/{}/fd", pid.as_raw_nonzero()));
    let mut files = descriptors
        .into_iter()
        .flatten()
        .flatten()
        .filter_map(|it| fs::read_link(it.path()).ok());
    dir.canonicalize()
        .is_ok_and(|dir| files.any(|file| file.starts_with(&dir)))
}

/// Whether a process has another root directory, so that its paths name other files. If this user may not see its root
/// directory, returns whether it has its own PID namespace.
pub fn is_in_container(pid: Pid) -> bool {
    let root = |path: &str| fs::metadata(path).map(|root| (root.dev(), root.ino())).ok();
    match root(&format!("/proc/{}/root", pid.as_raw_nonzero())) {
        Some(its_root) => Some(its_root) != root("/"),
        None => has_own_pid_namespace(pid),
    }
}

/// Whether a process is in a PID namespace below that of this process.
fn has_own_pid_namespace(pid: Pid) -> bool {
    let status = fs::read_to_string(format!("/proc/{}/status", pid.as_raw_nonzero()));
    let status = status.unwrap_or_default();
    let ids = status.lines().find_map(|line| line.strip_prefix("NSpid:"));
    ids.is_some_and(|ids| ids.split_whitespace().count() > 1)
}

/// Some fields of `/proc/PID/stat`.
pub struct Stat {
    state: char,
    pub parent: Option<Pid>,
    group: Option<Pid>,
    threads: u32,
    /// The start time, in ticks since the system started.
    pub started: u64,
}

/// Whether a process has exited. Its parent learns that only when the last thread has ended, which may wait for a disk.
pub fn has_exited(pid: Pid) -> bool {
    stat(pid).is_some_and(|stat| matches!(stat.state, 'Z' | 'X'))
}

/// Returns the state of a process, or `None` if it does not exist.
pub fn stat(pid: Pid) -> Option<Stat> {
    let path = format!("/proc/{}/stat", pid.as_raw_nonzero());
    parse_stat(&fs::read_to_string(path).ok()?)
}

fn parse_stat(stat: &str) -> Option<Stat> {
    // Skip the name in parentheses, which may contain any character.
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace();
    let state = fields.next()?.chars().next()?;
    let mut next_pid = || Some(Pid::from_raw(fields.next()?.parse().ok()?));
    let (parent, group) = (next_pid()?, next_pid()?);
    // These are fields 20 and 22. Five were taken before: the id, the name, the state, the parent and the
    // group.
    let threads = fields.nth(14)?.parse().ok()?;
    let started = fields.nth(1)?.parse().ok()?;
    Some(Stat {
        state,
        parent,
        group,
        threads,
        started,
    })
}

impl Stat {
    /// Whether the process is still running. While a process ends, its first thread can be a zombie (Z) before
    /// its other threads have released ports and files.
    pub fn runs(&self) -> bool {
        !matches!(self.state, 'Z' | 'X') || self.threads > 1
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_runs_until_its_last_thread_has_ended() {
        let runs = |state: &str, threads: u32| {
            let stat =
                format!("7 (a) b) {state} 5 6 7 0 -1 4 0 0 0 0 0 0 0 0 20 0 {threads} 0 99 0 0");
            let stat = parse_stat(&stat).expect("a line of /proc");
            assert_eq!((stat.parent, stat.started), (Pid::from_raw(5), 99));
            stat.runs()
        };
        assert!(runs("S", 1) && runs("Z", 2));
        assert!(!runs("Z", 1));
    }
}
