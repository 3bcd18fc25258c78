//! What the operating system knows about this process, under the names that all Prometheus clients use.

use std::fs;

/// Unit of the CPU times in `/proc`: Linux reports them in hundredths of a second on all usual processors.
const TICKS_PER_SECOND: f64 = 100.0;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ProcessNumbers {
    pub cpu_seconds: Option<f64>,
    pub resident_bytes: Option<f64>,
    pub threads: Option<f64>,
    pub open_files: Option<f64>,
    pub max_files: Option<f64>,
}

impl ProcessNumbers {
    pub(super) fn read() -> ProcessNumbers {
        let read = |name: &str| fs::read_to_string(format!("/proc/self/{name}")).ok();
        let status = read("status").unwrap_or_default();
        let in_status = |name: &str| {
            let value = status.lines().find_map(|line| line.strip_prefix(name))?;
            value.split_whitespace().next()?.parse::<f64>().ok()
        };
        let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
        ProcessNumbers {
            cpu_seconds: read("stat").and_then(|stat| cpu_seconds(&stat)),
            resident_bytes: in_status("VmRSS:").map(|kib| kib * 1024.0),
            threads: in_status("Threads:"),
            open_files: open_files(),
            max_files: limit.current.map(|limit| limit as f64),
        }
    }
}

/// Returns the time in user mode and in the kernel. Fields are counted from the end of the process name, which may
/// contain blanks.
fn cpu_seconds(stat: &str) -> Option<f64> {
    const USER_TIME: usize = 11;
    let (_, fields) = stat.rsplit_once(')')?;
    let times = fields.split_whitespace().skip(USER_TIME).take(2);
    let times: Vec<f64> = times.filter_map(|ticks| ticks.parse().ok()).collect();
    (times.len() == 2).then(|| times.iter().sum::<f64>() / TICKS_PER_SECOND)
}

/// Returns the number of open files. Since version 6.2, Linux reports it as the size of the folder.
fn open_files() -> Option<f64> {
    const FOLDER: &str = "/proc/self/fd";
    match fs::metadata(FOLDER).ok()?.len() {
        0 => Some(fs::read_dir(FOLDER).ok()?.count() as f64),
        count => Some(count as f64),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_times_are_parsed_after_any_process_name() {
        let stat = "42 (a (b) c) S 1 42 42 0 -1 4194304 9 0 0 0 250 50 0 0 20 0 1 0 7 8";
        assert_eq!(cpu_seconds(stat), Some(3.0));
        assert_eq!(cpu_seconds("42 (kraftd) S 1"), None);
        let own = ProcessNumbers::read();
        assert!(own.resident_bytes > Some(0.0) && own.open_files > Some(0.0));
    }
}
