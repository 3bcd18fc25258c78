//! Several hosts on this machine. Each has its own network, processes, name and `/opt`, and they reach each other by
//! name and by ssh. The kernel ends all of it when the test ends.

use std::{
    collections::BTreeMap,
    fs,
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    time::Duration,
};

use tempfile::TempDir;
use testing::{
    limit::{RunInTime, WaitInTime, in_time},
    namespaces,
    process::new_command,
    users::is_root,
};

use super::process::{run_to_end, tail, wait_for};

/// Addresses are 10.77.0.N, where N is the number at the end of the host's name.
const NETWORK: &str = "10.77.0";

/// The file in `/opt` with the output of a server. The manual has samples that read it.
const SERVER_OUTPUT: &str = "kafka/logs/kafkaServer.out";

/// Timeout. Three JVMs and whatever else runs on the machine share two cores.
pub const TIMEOUT: Duration = Duration::from_secs(300);

/// Replaces ssh. The command runs in a shell on the host, with the environment from the user's profile. As with ssh,
/// the caller waits until no process has the outputs open any more.
const SSH: &str = "#!/bin/sh
site=$(dirname \"$(dirname \"$0\")\")
while [ \"$1\" = -o ]; do shift 2; done
host=$1
shift
pid=$(cat \"$site/$host/pid\") || exit 255
exec nsenter --target \"$pid\" --mount --net --uts --pid \\
    env -i PATH=\"$PATH\" HOME=/root sh -c \". '$site/profile'; cd /; $*\"
";

/// Keeps namespaces alive. When it ends, the processes in them end too.
struct Holder {
    process: Child,
    /// Id of a process inside the namespaces.
    pid: u32,
}

pub struct Hosts {
    site: Option<TempDir>,
    lan: Holder,
    hosts: BTreeMap<&'static str, Holder>,
}

impl Hosts {
    /// Sets up the hosts. `profile` is the script that a login shell reads.
    pub fn start(names: &[&'static str], profile: &str) -> Hosts {
        let site = tempfile::Builder::new().prefix("kraftd-hosts-").tempdir();
        let site = site.expect("a temporary folder");
        let folder = site.path();
        let addresses = names
            .iter()
            .map(|name| format!("{} {name}\n", address(name)));
        let addresses = format!("127.0.0.1 localhost\n{}", addresses.collect::<String>());
        fs::write(folder.join("hosts"), addresses).expect("writes");
        fs::write(folder.join("profile"), profile).expect("writes");
        write_script(&folder.join("bin/ssh"), SSH);
        let etc_hosts = format!("mount --bind {}/hosts /etc/hosts", folder.display());
        let bridge = format!("ip link add lan type bridge && ip addr add {NETWORK}.254/24 dev lan");
        let setup = format!("{bridge} && ip link set lan up && ip link set lo up && {etc_hosts}");
        let mut hosts = Hosts {
            lan: Holder::start(namespaces::as_root(&["--net", "--mount"]), &setup),
            hosts: BTreeMap::new(),
            site: Some(site),
        };
        for name in names {
            hosts.add(name, &etc_hosts);
        }
        hosts
    }

    fn add(&mut self, name: &'static str, etc_hosts: &str) {
        let (folder, opt) = (self.folder().join(name), self.opt(name));
        fs::create_dir_all(&opt).expect("creates");
        let setup = format!(
            "hostname {name} && mount --bind {} /opt && {etc_hosts} && ip link set lo up",
            opt.display()
        );
        let mut enter = command("setpriv", &["--pdeathsig", "KILL"]);
        enter.args(self.enter_lan());
        let unshare = "unshare --net --mount --uts --pid --mount-proc --fork --kill-child=KILL";
        enter.args(unshare.split(' '));
        let mut holder = Holder::start(enter, &setup);
        // The first process inside is a child of `unshare`.
        let children = format!("/proc/{0}/task/{0}/children", holder.process.id());
        let children = fs::read_to_string(children).expect("the children of a process");
        holder.pid = children.trim().parse().expect("one child");
        fs::write(folder.join("pid"), holder.pid.to_string()).expect("writes");
        let pid = holder.pid;
        self.hosts.insert(name, holder);
        let plug = format!(
            "ip link add {name} type veth peer name eth0 netns {pid} && ip link set {name} master lan up"
        );
        run_to_end("ip link", self.admin(&["sh", "-c", &plug]));
        let up = format!(
            "ip addr add {}/24 dev eth0 && ip link set eth0 up",
            address(name)
        );
        self.ssh(name, &up);
    }

    fn folder(&self) -> &Path {
        self.site.as_ref().expect("kept until the end").path()
    }

    /// Returns the folder that is `/opt` on the host.
    pub fn opt(&self, host: &str) -> PathBuf {
        self.folder().join(host).join("opt")
    }

    fn enter_lan(&self) -> Vec<String> {
        let pid = self.lan.pid.to_string();
        let mut words = vec!["nsenter", "--target", &pid, "--net", "--mount"];
        if !is_root() {
            words.extend(["--user", "--preserve-credentials"]);
        }
        words.into_iter().map(str::to_owned).collect()
    }

    /// Returns a command that runs in the network of the hosts, with `ssh` on the path, as their administrator would
    /// run it.
    pub fn admin(&self, words: &[&str]) -> Command {
        let entered = self.enter_lan();
        let mut all = new_command(&entered[0]);
        let path = std::env::var("PATH").unwrap_or_default();
        let path = format!("{}/bin:{path}:/usr/sbin:/sbin", self.folder().display());
        all.args(&entered[1..]).args(words).env("PATH", path);
        all
    }

    /// Runs a command line on a host and returns its output and status.
    pub fn typed(&self, host: &str, line: &str) -> Output {
        self.admin(&["ssh", host, line])
            .output_in_time()
            .expect("nsenter runs")
    }

    /// Runs a command line on a host and returns what it printed. Panics if it failed.
    #[track_caller]
    pub fn ssh(&self, host: &str, line: &str) -> String {
        run_to_end(
            &format!("`{line}` on {host}"),
            self.admin(&["ssh", host, line]),
        )
    }

    /// Starts a command that runs a Kafka server, and does not wait for it. Variables may precede the command.
    pub fn start_server(&self, host: &str, command: &str) {
        let output = format!("/opt/{SERVER_OUTPUT}");
        let start = format!("setsid env {command} >{output} 2>&1 </dev/null &");
        self.ssh(
            host,
            &format!("mkdir -p $(dirname {output}); rm -f {output}; {start}"),
        );
    }

    pub fn server_output(&self, host: &str) -> PathBuf {
        self.opt(host).join(SERVER_OUTPUT)
    }

    #[track_caller]
    pub fn wait_for_server(&self, host: &str) {
        let log = self.server_output(host);
        wait_for(&format!("the server on {host}"), TIMEOUT, || {
            let text = fs::read_to_string(&log).unwrap_or_default();
            text.contains("Kafka Server started")
                .then_some(())
                .ok_or_else(|| tail(&log))
        });
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        self.hosts.clear();
        if std::thread::panicking()
            && let Some(site) = self.site.take()
        {
            eprintln!("the hosts' folder is kept: {}", site.keep().display());
        }
    }
}

impl Holder {
    /// Runs a command that creates namespaces, and then a line of shell that sets them up.
    fn start(mut command: Command, setup: &str) -> Holder {
        let line = format!("{setup} && echo ready && exec sleep infinity");
        command.args(["sh", "-c", &line]);
        let started = command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn();
        let mut process = started.unwrap_or_else(|error| panic!("cannot run {command:?}: {error}"));
        let mut said = String::new();
        let output = process.stdout.take().expect("a pipe");
        in_time(|| BufReader::new(output).read_line(&mut said)).expect("reads");
        let pid = process.id();
        let holder = Holder { process, pid };
        assert_eq!(said, "ready\n", "{command:?} has failed");
        holder
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait_in_time();
    }
}

/// Returns the number at the end of a host's name.
pub fn number(host: &str) -> &str {
    host.trim_start_matches(|char: char| !char.is_ascii_digit())
}

fn address(host: &str) -> String {
    format!("{NETWORK}.{}", number(host))
}

fn command(program: &str, arguments: &[&str]) -> Command {
    let mut command = new_command(program);
    command.args(arguments);
    command
}

/// Writes an executable script, and creates its folder.
pub fn write_script(path: &Path, text: &str) {
    use std::os::unix::fs::PermissionsExt;
    fs::create_dir_all(path.parent().expect("a folder")).expect("creates");
    fs::write(path, text).expect("writes");
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).expect("sets");
}
