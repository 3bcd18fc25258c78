//! `kraftd cluster`, with a script instead of ssh that uses folders as hosts.

use std::{
    fs,
    net::TcpListener,
    path::{Path, PathBuf},
    process::Output,
};

use rustix::process::{Pid, Signal, kill_process};
use testing::{daemons::Daemons, limit::RunInTime, process::new_command};

use crate::{
    cli::home::{self, text},
    cli::start_script::server_of,
};

const HOSTS: [&str; 3] = ["one", "two", "three"];

/// The id of the first host's node. The others have the next ids.
const FIRST_ID: usize = 1;

struct SshHosts {
    daemons: Daemons,
    dir: tempfile::TempDir,
    ports: [u16; 3],
}

impl SshHosts {
    fn new() -> SshHosts {
        SshHosts::of(false, "")
    }

    /// `is_dynamic` puts the voters into the log, and `further` are more lines for each file.
    fn of(is_dynamic: bool, further: &str) -> SshHosts {
        let ports = home::free_ports();
        let machines = SshHosts {
            daemons: Daemons::watch(),
            dir: tempfile::tempdir().expect("a folder"),
            ports,
        };
        let voter = |(at, port)| format!("{}@localhost:{port}", FIRST_ID + at);
        let voters: Vec<String> = ports.iter().enumerate().map(voter).collect();
        let servers = ports.map(|port| format!("localhost:{port}")).join(",");
        let voters = match is_dynamic {
            true => format!("controller.quorum.bootstrap.servers={servers}"),
            false => format!("controller.quorum.voters={}", voters.join(",")),
        };
        for (at, host) in HOSTS.iter().enumerate() {
            let home = machines.home(host);
            home::install(&home);
            let text = format!(
                "process.roles=controller\nnode.id={}\n{voters}\n\
                 controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://localhost:{}\n\
                 log.dirs=data\n{further}",
                FIRST_ID + at,
                ports[at]
            );
            fs::write(home.join("config/controller.properties"), text).expect("writes");
        }
        let ssh = format!(
            "#!/bin/sh\ncd '{}'/\"$1\" || exit\n\
             if [ -e unreachable ]; then echo \"ssh: connect to host $1: No route to host\" >&2; exit 255; fi\n\
             exec sh -c \"$2\"\n",
            machines.dir.path().display()
        );
        home::write_program(&machines.ssh(), &ssh);
        machines
    }

    /// The last node to learn of a new leader may do so after `start` has returned.
    fn wait_until_two_follow(&self) {
        home::wait_until("two followers", || {
            let status = self.cluster("status", &HOSTS.join(","));
            text(&status.stdout).matches(" follower ").count() == 2
        });
    }

    fn home(&self, host: &str) -> PathBuf {
        self.dir.path().join(host).join("kraftd")
    }

    fn ssh(&self) -> PathBuf {
        self.dir.path().join("ssh.sh")
    }

    fn cluster(&self, action: &str, hosts: &str) -> Output {
        self.cluster_with(action, hosts, &[])
    }

    fn cluster_with(&self, action: &str, hosts: &str, further: &[&str]) -> Output {
        let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
        self.daemons.mark(&mut command);
        command
            .args(["cluster", action, "--hosts", hosts])
            .args(further);
        command
            .arg("--ssh")
            .arg(self.ssh())
            .output_in_time()
            .expect("kraftd runs")
    }

    /// Sets whether ssh can reach a host.
    fn set_reachable(&self, host: &str, reachable: bool) {
        let mark = self.dir.path().join(host).join("unreachable");
        match reachable {
            true => drop(fs::remove_file(mark)),
            false => fs::write(mark, "").expect("writes"),
        }
    }

    fn node(&self, host: usize) -> String {
        format!("{}: node {}", HOSTS[host], FIRST_ID + host)
    }

    fn identity(&self, host: &str) -> String {
        let file = self.home(host).join("data/meta.properties");
        let text = fs::read_to_string(file).unwrap_or_default();
        let id = text
            .lines()
            .find_map(|line| line.strip_prefix("cluster.id="));
        id.unwrap_or_default().to_owned()
    }
}

#[test]
fn the_cluster_command_formats_starts_and_stops_all_hosts() {
    let machines = SshHosts::new();
    let hosts = HOSTS.join(",");

    let status = machines.cluster("status", &hosts);
    assert_eq!(status.status.code(), Some(1), "nothing runs");
    assert!(text(&status.stdout).contains("refused"), "{status:?}");

    let some = machines.cluster("start", "one,two");
    assert_eq!(some.status.code(), Some(1), "the third may have an id");
    assert!(text(&some.stderr).contains("List all hosts"), "{some:?}");
    assert_eq!(machines.identity("one"), "");

    let started = machines.cluster("start", &hosts);
    assert!(started.status.success(), "{started:?}");
    let shown = text(&started.stdout);
    assert_eq!(shown.matches(" leader ").count(), 1, "{shown}");
    machines.wait_until_two_follow();
    let id = machines.identity("one");
    assert!(!id.is_empty());
    assert!(HOSTS.iter().all(|host| machines.identity(host) == id));

    let again = machines.cluster("start", &hosts);
    assert!(again.status.success(), "{again:?}");
    assert_eq!(text(&again.stdout).matches("is already running").count(), 3);

    let stopped = machines.cluster("stop", &hosts);
    assert!(stopped.status.success(), "{stopped:?}");
    let status = machines.cluster("status", &hosts);
    assert_eq!(status.status.code(), Some(1));
    assert!(text(&status.stderr).contains("No leader"), "{status:?}");

    let alone = machines.cluster_with("start", "one", &["--timeout", "1"]);
    assert_eq!(alone.status.code(), Some(1));
    let told = text(&alone.stderr);
    assert!(
        told.starts_with("waiting for the controllers to elect a leader\n"),
        "{told}"
    );
    assert!(
        told.ends_with(
            "no leader was elected within 1 s; see one:kraftd/logs/kafkaServer.out, and run `kraftd status` on one of the hosts\n"
        ),
        "{told}"
    );
    assert!(text(&alone.stdout).contains("unavailable: "), "{alone:?}");
    let stopped = machines.cluster("stop", &hosts);
    let expected = [0, 1, 2].map(|at| (HOSTS[at], FIRST_ID + at));
    let [one, two, three] = expected;
    assert_eq!(
        text(&stopped.stdout),
        format!(
            "{}: node {} is stopping\n{}: node {} is not running\n{}: node {} is not running\n",
            one.0, one.1, two.0, two.1, three.0, three.1
        )
    );
}

#[test]
fn the_cluster_command_supports_voters_in_the_log() {
    let machines = SshHosts::of(true, "");
    let hosts = HOSTS.join(",");
    let some = machines.cluster("start", "one,two");
    assert_eq!(some.status.code(), Some(1), "the third may have an id");
    assert!(
        text(&some.stderr).contains("lists 3 controllers"),
        "{some:?}"
    );

    let started = machines.cluster("start", &hosts);
    assert!(started.status.success(), "{started:?}");
    machines.wait_until_two_follow();
    // The leader names the voters, whatever hosts are asked.
    let status = machines.cluster("status", "two");
    assert_eq!(text(&status.stdout).matches("localhost:").count(), 3);

    assert!(machines.cluster("stop", "three").status.success());
    fs::remove_dir_all(machines.home("three").join("data")).expect("deletes");
    let refused = machines.cluster("start", &hosts);
    assert!(
        text(&refused.stderr).contains("add --new-disk three"),
        "{refused:?}"
    );
    let started = machines.cluster_with("start", &hosts, &["--new-disk", "three"]);
    assert!(started.status.success(), "{started:?}");
    let told = text(&started.stdout);
    assert!(
        told.contains("three: this controller is not a voter yet. "),
        "{told}"
    );
    assert!(machines.cluster("stop", &hosts).status.success());
}

/// The voters of a new quorum know each other by the ids that they are formatted with.
#[test]
fn a_new_quorum_starts_only_if_all_voters_could_be_formatted() {
    let machines = SshHosts::of(true, "");
    let hosts = HOSTS.join(",");
    let data = machines.home("two").join("data");
    fs::write(&data, "no folder").expect("writes");
    let failed = machines.cluster("start", &hosts);
    let said = text(&failed.stderr);
    assert!(
        said.contains(
            "delete the directories that were just formatted (one data, three data), and run the \
             command again"
        ),
        "{said}"
    );
    assert!(!text(&failed.stdout).contains("started"), "{failed:?}");
    fs::remove_file(&data).expect("deletes");
    let again = machines.cluster("start", &hosts);
    let said = text(&again.stderr);
    assert!(
        said.contains("If this cluster has never had a leader"),
        "{said}"
    );

    machines.cluster("stop", &hosts);
    for host in ["one", "three"] {
        fs::remove_dir_all(machines.home(host).join("data")).expect("deletes");
    }
    let started = machines.cluster("start", &hosts);
    assert!(started.status.success(), "{started:?}");
}

/// Only the hosts have the stores with which their controllers answer.
#[test]
fn the_cluster_command_needs_no_certificates_of_its_own() {
    let machines = SshHosts::of(
        false,
        "listener.security.protocol.map=CONTROLLER:SSL\nlistener.name.controller.ssl.client.auth=required\n\
         ssl.keystore.location=config/node.jks\nssl.keystore.password=secret\n\
         ssl.truststore.location=config/trust.jks\nssl.truststore.password=secret\n",
    );
    for (host, store) in HOSTS
        .iter()
        .flat_map(|host| [(host, "node.jks"), (host, "trust.jks")])
    {
        let certificates = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/certificates");
        let copy = machines.home(host).join("config").join(store);
        fs::copy(certificates.join(store), copy).expect("copies");
    }
    let hosts = HOSTS.join(",");
    let started = machines.cluster("start", &hosts);
    assert!(started.status.success(), "{started:?}");
    machines.wait_until_two_follow();
    let again = machines.cluster("start", &hosts);
    assert_eq!(text(&again.stdout).matches("is already running").count(), 3);
}

/// The other hosts are shown, stopped and started as usual. The output and the exit code report the host that was
/// left out.
#[test]
fn an_unreachable_host_does_not_affect_the_others() {
    const UNREACHED: &str =
        "two: unreachable over ssh: ssh: connect to host two: No route to host\n";
    let machines = SshHosts::new();
    let hosts = HOSTS.join(",");
    machines.set_reachable("two", false);
    let refused = machines.cluster("start", &hosts);
    let said = text(&refused.stderr);
    assert!(said.starts_with(UNREACHED), "{said}");
    assert!(said.contains("two may already have a cluster id"), "{said}");
    assert_eq!(machines.identity("one"), "", "nobody knows the id");

    machines.set_reachable("two", true);
    let started = machines.cluster("start", &hosts);
    assert!(started.status.success(), "{started:?}");

    machines.wait_until_two_follow();
    machines.set_reachable("two", false);
    let status = machines.cluster("status", &hosts);
    let (shown, said) = (text(&status.stdout), text(&status.stderr));
    assert_eq!(status.status.code(), Some(1), "two was not looked at");
    assert_eq!(shown.matches(" leader ").count(), 1, "{shown}");
    assert_eq!(shown.matches(" follower ").count(), 2, "{shown}");
    assert!(said.starts_with(UNREACHED), "{said}");
    assert!(
        said.ends_with("failed on two: see the errors above\n"),
        "{said}"
    );

    let stopped = machines.cluster("stop", &hosts);
    let expected = format!(
        "{} is stopping\n{} is stopping\n",
        machines.node(0),
        machines.node(2)
    );
    assert_eq!(text(&stopped.stdout), expected);
    assert_eq!(stopped.status.code(), Some(1), "two runs on");
    assert!(text(&stopped.stderr).starts_with(UNREACHED), "{stopped:?}");

    let again = machines.cluster("start", &hosts);
    let (shown, said) = (text(&again.stdout), text(&again.stderr));
    let expected = format!(
        "{} started\n{} started\n",
        machines.node(0),
        machines.node(2)
    );
    assert!(shown.starts_with(&expected), "{shown}");
    assert!(!shown.contains("unavailable"), "{shown}");
    assert_eq!(again.status.code(), Some(1));
    assert!(said.starts_with(UNREACHED), "{said}");
}

#[test]
fn a_start_fails_if_a_controller_does_not_respond() {
    let machines = SshHosts::new();
    let hosts = HOSTS.join(",");
    let script = machines.home("three").join(home::START);
    let ours = fs::read_to_string(&script).expect("our script");
    home::write_program(&script, "#!/bin/sh\nexit 0\n");
    // The port accepts connections, but no node responds.
    let silent = TcpListener::bind(("localhost", machines.ports[2])).expect("a free port");
    let started = machines.cluster_with("start", &hosts, &["--timeout", "20"]);
    assert_eq!(started.status.code(), Some(1), "{started:?}");
    let said = text(&started.stderr);
    assert!(
        said.ends_with(
            "not all controllers respond after 20 s; see three:kraftd/logs/kafkaServer.out. Increase --timeout to wait longer\n"
        ),
        "{said}"
    );
    drop(silent);
    home::write_program(&script, &ours);
    let started = machines.cluster("start", &hosts);
    assert!(started.status.success(), "{started:?}");
}

/// With one of three nodes running, it follows no leader. It knows of none, or waits for the leader that it had
/// before its restart.
#[test]
fn a_node_without_a_leader_is_not_shown_as_a_follower() {
    let machines = SshHosts::new();
    let hosts = HOSTS.join(",");
    let assert_alone = |states: &[&str]| {
        // The node may not listen yet.
        home::wait_until("one that has no leader", || {
            let status = machines.cluster("status", &hosts);
            let shown = text(&status.stdout);
            assert_eq!(status.status.code(), Some(1));
            assert!(!shown.contains("follower"), "{shown}");
            states.iter().any(|state| shown.contains(state))
        });
    };
    for host in HOSTS {
        let format = ["storage", "format", "-t", home::CLUSTER_ID, "-c"];
        let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
        command.args(format).arg("config/controller.properties");
        let formatted = command.current_dir(machines.home(host)).output_in_time();
        assert!(formatted.expect("kraftd runs").status.success());
    }
    machines.cluster_with("start", "one", &["--timeout", "1"]);
    assert_alone(&["knows no leader"]);
    let started = machines.cluster("start", &hosts);
    assert!(started.status.success(), "{started:?}");
    machines.cluster("stop", &hosts);
    machines.cluster_with("start", "one", &["--timeout", "1"]);
    assert_alone(&["knows no leader", "waits for leader "]);
}

/// A node that waits for its disk runs, but does not answer. Here the whole process is suspended.
#[test]
fn a_node_that_does_not_respond_is_not_reported_as_stopped() {
    let machines = SshHosts::new();
    machines.cluster_with("start", "one,two,three", &[]);
    let one = Pid::from_raw(server_of(&machines.home("one")) as i32).expect("a process id");
    kill_process(one, Signal::STOP).expect("it runs");
    let stopped = machines.cluster_with("stop", "one,two,three", &["--timeout", "5"]);
    kill_process(one, Signal::CONT).expect("it runs");
    let said = text(&stopped.stderr);
    assert!(
        said.ends_with(
            " s; see one:kraftd/logs/kafkaServer.out. Increase --timeout to wait longer\n"
        ),
        "{said}"
    );
    assert_eq!(stopped.status.code(), Some(1));
}

#[test]
fn a_missing_directory_is_reported_with_its_option() {
    let machines = SshHosts::new();
    let missing = machines.cluster_with("status", "one", &["--dir", "elsewhere"]);
    assert_eq!(missing.status.code(), Some(1));
    let said = text(&missing.stderr);
    assert!(
        said.contains("elsewhere") && said.contains("hint: --dir is kraftd's directory"),
        "{said}"
    );
}

#[test]
fn hosts_of_different_clusters_are_rejected() {
    let machines = SshHosts::new();
    for (host, id) in [
        ("one", "AAAAAAAAAAAAAAAAAAAAXQ"),
        ("two", "BBBBBBBBBBBBBBBBBBBBXQ"),
    ] {
        fs::create_dir_all(machines.home(host).join("data")).expect("creates");
        let text = format!("version=1\ncluster.id={id}\nnode.id={FIRST_ID}\n");
        fs::write(machines.home(host).join("data/meta.properties"), text).expect("writes");
    }
    let refused = machines.cluster("start", &HOSTS.join(","));
    assert_eq!(refused.status.code(), Some(1));
    let error = text(&refused.stderr);
    assert!(
        error.contains("one AAAAAAAAAAAAAAAAAAAAXQ, two BBBBBBBBBBBBBBBBBBBBXQ, three none"),
        "{error}"
    );
    assert_eq!(machines.identity("three"), "");
}

/// The directory may be the mount point of a disk that is not mounted. Formatting it would hide what the disk has.
#[test]
fn a_host_with_an_unmounted_disk_is_not_formatted_again() {
    let machines = SshHosts::new();
    let hosts = HOSTS.join(",");
    let started = machines.cluster("start", &hosts);
    assert!(started.status.success(), "{started:?}");
    machines.wait_until_two_follow();
    let stopped = machines.cluster("stop", &hosts);
    assert!(stopped.status.success(), "{stopped:?}");
    let data = machines.home("three").join("data");
    fs::rename(&data, data.with_extension("away")).expect("unmounts");
    fs::create_dir(&data).expect("a mount point");

    let refused = machines.cluster("start", &hosts);
    let said = text(&refused.stderr);
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    assert!(
        said.contains("If the disk is new, add --new-disk three"),
        "{said}"
    );
    assert_eq!(machines.identity("three"), "");

    let started = machines.cluster_with("start", &hosts, &["--new-disk", "three"]);
    assert!(started.status.success(), "{started:?}");
    assert_eq!(machines.identity("three"), machines.identity("one"));
}
