//! Tests `kraftd check`: it reports all problems in the files of a cluster at once, and changes nothing.

use std::{env, fs, net::TcpListener, path::PathBuf, process::Command};

use tempfile::TempDir;

use super::{
    disks::{mounting, with_hosts},
    site::{
        CLUSTER_ID, OTHER_CLUSTER, TIMEOUT, assert_same, exit_code_and_output, kraftd, listing,
    },
};
use testing::{
    needs,
    process::{Process, free_port, run_to_end, wait_for},
};

/// A directory with the files of several nodes. In the files, `{folder}` stands for the directory, and `{p1}`
/// to `{p5}` for ports.
struct Files {
    folder: TempDir,
    /// The folder for [`HOSTS`], if the files use those names.
    names: Option<TempDir>,
    ports: [u16; 5],
}

/// The known host names. Each has its own loopback address. hadoop104 and hadoop105 are missing on purpose.
const HOSTS: &str = "127.0.0.1 localhost\n127.0.0.102 hadoop102\n127.0.0.103 hadoop103\n";

impl Files {
    fn new(files: &[(&str, &str)]) -> Files {
        let found = Files {
            folder: tempfile::tempdir().expect("a folder"),
            names: None,
            ports: [(); 5].map(|()| free_port()),
        };
        for (name, text) in files {
            fs::write(found.path(name), found.expand(text)).expect("writes");
        }
        found
    }

    /// Makes the check see only the host names of [`HOSTS`].
    fn with_host_names(mut self) -> Files {
        self.names = Some(tempfile::tempdir().expect("a folder"));
        self
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn expand(&self, text: &str) -> String {
        let text = text.replace("{folder}", &self.folder.path().display().to_string());
        let ports = self.ports.iter().zip(1..);
        ports.fold(text, |text, (port, at)| {
            text.replace(&format!("{{p{at}}}"), &port.to_string())
        })
    }

    fn format(&self, name: &str, cluster_id: &str) {
        let mut command = kraftd(&["storage", "format", "-t", cluster_id, "-c"]);
        command.arg(self.path(name));
        run_to_end("kraftd storage format", command);
    }

    /// Runs the check, and verifies that it changes nothing.
    #[track_caller]
    fn check(&self, names: &[&str]) -> (Option<i32>, String) {
        let before = listing(self.folder.path());
        let said = exit_code_and_output(self.command(names));
        assert_same("a check", &before, &listing(self.folder.path()));
        said
    }

    fn command(&self, names: &[&str]) -> Command {
        let mut command = match &self.names {
            Some(folder) => with_hosts(folder.path(), HOSTS, "exec \"$KRAFTD\" check \"$@\""),
            None => kraftd(&["check"]),
        };
        command.args(names).current_dir(self.folder.path());
        command
    }
}

const MISTAKEN: &[(&str, &str)] = &[
    (
        "one.properties",
        "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@hadoop102:{p1},2@hadoop103:{p2}\n\
         controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://hadoop102:{p1}\n\
         log.dirs={folder}/one\nnum.partition=3\n",
    ),
    (
        // A copy of the first file in which not everything was adapted.
        "two.properties",
        "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@hadoop102:{p1},2@hadoop103:{p2}\n\
         controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://hadoop103:{p2}\n\
         log.dirs={folder}/one\ndefault.replication.factor=3\n",
    ),
    (
        "three.properties",
        "process.roles=controller\nnode.id=3\n\
         controller.quorum.voters=1@hadoop102:{p1},2@hadoop103:{p2},3@hadoop105:{p3}\n\
         controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://:{p3}\nlog.dirs={folder}/three\n\
         num.partitions=many\ncreate.topic.policy.class.name=org.example.Policy\n",
    ),
    (
        "four.properties",
        "process.roles=broker\nnode.id=2\ncontroller.quorum.bootstrap.servers=hadoop103:{p2},hadoop102:1\n\
         controller.listener.names=CONTROLLER\nlisteners=PLAINTEXT://hadoop103:{p2}\n\
         listener.security.protocol.map=CONTROLLER:SSL,PLAINTEXT:PLAINTEXT\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\n\
         broker.heartbeat.interval.ms=5000\nlog.dirs={folder}/four\n",
    ),
    (
        "five.properties",
        "process.roles=controller\nnode.id=5\ncontroller.quorum.voters=1@hadoop102:{p1},5@hado op105:{p5}\n\
         controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://:{p5}\nlog.dirs={folder}/five\n",
    ),
    (
        "six.properties",
        "process.roles=broker,controller\nnode.id=6\n\
         controller.quorum.voters=1@hadoop102:{p1},2@hadoop103:{p2}\ncontroller.listener.names=CONTROLLER\n\
         listeners=CONTROLLER://hadoop102:{p1},PLAINTEXT://:{p5}\nauthorizer.class.name=org.example.Authorizer\n\
         log.dirs={folder}/six\n",
    ),
    (
        "seven.properties",
        "process.roles=broker\nnode.id=7\ncontroller.quorum.voters=1@hadoop102:{p1}\n\
         controller.listener.names=CONTROLLER\nlisteners=PLAINTEXT://hadoop102:{p4}\n\
         log.dirs={folder}/seven\nmin.insync.replicas=2\ndelete.topic.enable=TRUE\n",
    ),
];

/// The expected output for these files. Run the test with `UPDATE=1` to rewrite it.
const FOUND: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/tests/it/mistakes/data/check.txt"
);

#[test]
fn all_errors_are_reported_at_once() {
    needs!(Namespaces);
    let files = Files::new(MISTAKEN).with_host_names();
    files.format("one.properties", CLUSTER_ID);
    files.format("four.properties", OTHER_CLUSTER);
    fs::create_dir(files.path("six")).expect("creates");
    fs::write(files.path("six/recovery-point-offset-checkpoint"), "").expect("writes");
    fs::create_dir(files.path("seven")).expect("creates");
    let of_another = format!("version=1\ncluster.id={CLUSTER_ID}\nnode.id=8\n");
    fs::write(files.path("seven/meta.properties"), of_another).expect("writes");
    let _taken = TcpListener::bind(("127.0.0.102", files.ports[0])).expect("binds");
    let mut names: Vec<&str> = MISTAKEN.iter().map(|(name, _)| *name).collect();
    names.push("none.properties");
    let (code, said) = files.check(&names);
    let mut told = said;
    for (port, at) in files.ports.iter().zip(1..) {
        told = told.replace(&port.to_string(), &format!("{{p{at}}}"));
    }
    let folder = files.folder.path().display().to_string();
    let told = told.replace(&folder, "{folder}");
    if env::var_os("UPDATE").is_some() {
        fs::write(FOUND, &told).expect("writes");
    }
    assert_eq!(told, fs::read_to_string(FOUND).expect("a file"));
    assert_eq!(code, Some(1));
}

/// Returns the correct files of three controllers and a broker.
fn good() -> Files {
    let controller = |id: usize| {
        format!(
            "process.roles=controller\nnode.id={id}\n\
             controller.quorum.voters=1@localhost:{{p1}},2@localhost:{{p2}},3@localhost:{{p3}}\n\
             controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://:{{p{id}}}\n\
             log.dirs={{folder}}/data-{id}\n"
        )
    };
    let broker = "process.roles=broker\nnode.id=4\n\
         controller.quorum.voters=2@localhost:{p2},1@localhost:{p1},3@localhost:{p3}\n\
         controller.listener.names=CONTROLLER\nlisteners=PLAINTEXT://localhost:{p4}\nlog.dirs={folder}/data-4\n";
    let (one, two, three) = (controller(1), controller(2), controller(3));
    Files::new(&[("1", &one), ("2", &two), ("3", &three), ("4", broker)])
}

#[test]
fn voters_with_the_same_address_are_reported() {
    let files = Files::new(&[(
        "1",
        "process.roles=controller\nnode.id=1\n\
         controller.quorum.voters=1@localhost:{p1},2@127.0.0.1:{p1},3@localhost:{p3}\n\
         controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://:{p2}\nlog.dirs={folder}/data\n",
    )]);
    files.format("1", CLUSTER_ID);
    let told = files.expand(
        "1: error: controller.quorum.voters has 1@localhost:{p1} and 2@127.0.0.1:{p1}, which are \
         the same address. Each controller needs its own.\n\
         1: error: listeners has CONTROLLER://:{p2}, but controller.quorum.voters has \
         1@localhost:{p1}. One of the two is wrong.\n\
         Found 2 errors and 0 warnings in 1 file.\n",
    );
    assert_eq!(files.check(&["1"]), (Some(1), told));
}

#[test]
fn a_mapped_port_that_is_advertised_is_no_mistake() {
    let files = Files::new(&[(
        "1",
        "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@localhost:{p1}\ncontroller.listener.names=C\n\
         listeners=C://localhost:{p2}\nadvertised.listeners=C://localhost:{p1}\nlog.dirs={folder}/data\n",
    )]);
    files.format("1", CLUSTER_ID);
    let (code, said) = files.check(&["1"]);
    assert_eq!(code, Some(0), "{said}");
}

const ALL: &[&str] = &["1", "2", "3", "4"];

#[test]
fn consistent_files_have_no_problems() {
    let files = good();
    let (code, said) = files.check(ALL);
    let told = |id: usize| {
        format!(
            "{id}: warning: {}/data-{id} is not formatted. Run `kraftd storage format -t CLUSTER_ID -c {id}` with the \
             id that all nodes of the cluster share.\n",
            files.folder.path().display()
        )
    };
    let unformatted: String = (1..=4).map(told).collect();
    assert_eq!(
        said,
        format!("{unformatted}Found 0 errors and 4 warnings in 4 files.\n")
    );
    assert_eq!(code, Some(0));
    for name in ALL {
        files.format(name, CLUSTER_ID);
    }
    let no_problems = (Some(0), "No problems found in 4 files.\n".to_owned());
    assert_eq!(files.check(ALL), no_problems);
    // A file that is named twice counts once.
    let one = (Some(0), "No problems found in 1 file.\n".to_owned());
    assert_eq!(files.check(&["1", "./1"]), one);
}

/// `rm -rf DIR/*` leaves files that begin with a dot. Such a directory only needs to be formatted, unless it
/// still holds a log.
#[test]
fn controllers_of_two_new_quorums_are_reported() {
    let file = |id: i32| {
        format!(
            "process.roles=controller\nnode.id={id}\ncontroller.quorum.bootstrap.servers=localhost:{{p1}}\n\
             controller.listener.names=CONTROLLER\nlisteners=CONTROLLER://localhost:{{p{id}}}\nlog.dirs={{folder}}/data-{id}\n"
        )
    };
    let files = Files::new(&[("1", &file(1)), ("2", &file(2))]);
    for name in ["1", "2"] {
        let mut command = kraftd(&["storage", "format", "-t", CLUSTER_ID, "--standalone", "-c"]);
        command.arg(files.path(name));
        run_to_end("kraftd storage format", command);
    }
    let (code, printed) = files.check(&["1", "2"]);
    let expected = "This controller was formatted for a new quorum with the voters 2, but ";
    assert!(code == Some(1) && printed.contains(expected), "{printed}");
}

#[test]
fn an_emptied_directory_is_reported_as_not_formatted() {
    let files = good();
    let data = files.path("data-1");
    fs::create_dir(&data).expect("creates");
    for name in [".lock", "status.sock", "lost+found"] {
        fs::write(data.join(name), "").expect("writes");
    }
    let told = |text: &str| {
        format!(
            "{}/data-1 is not formatted{text}",
            files.folder.path().display()
        )
    };
    let (_, said) = files.check(&["1"]);
    let warning = told(". Run `kraftd storage format -t CLUSTER_ID");
    assert!(said.contains(&format!("1: warning: {warning}")), "{said}");
    assert!(!said.contains("error:"), "{said}");
    fs::create_dir(data.join("__cluster_metadata-0")).expect("creates");
    fs::write(data.join(".kafka_cleanshutdown"), "").expect("writes");
    let (code, said) = files.check(&["1"]);
    let error = told(
        ", but contains __cluster_metadata-0 from an earlier run or another node. If only its meta.properties is \
         lost, format it again with the same cluster id. Otherwise use an empty directory.",
    );
    assert!(said.contains(&format!("1: error: {error}\n")), "{said}");
    assert_eq!(code, Some(1));
}

/// A running node uses its port and its directory. Neither is a problem, and the check leaves both alone.
#[test]
fn the_port_and_directory_of_a_running_node_are_no_error() {
    let files = good();
    for name in ALL {
        files.format(name, CLUSTER_ID);
    }
    let mut command = kraftd(&["server"]);
    command.arg(files.path("1"));
    let log = tempfile::NamedTempFile::new().expect("a file");
    let _running = Process::start("kraftd", command, log.path());
    wait_for("the start", TIMEOUT, || {
        let text = fs::read_to_string(log.path()).expect("a log");
        match text.contains("Kafka Server started") {
            true => Ok(()),
            false => Err(text),
        }
    });
    let said = exit_code_and_output(files.command(ALL));
    assert_eq!(
        said,
        (Some(0), "No problems found in 4 files.\n".to_owned())
    );
}

/// Nothing is formatted yet, so the directories do not exist.
#[test]
fn a_read_only_or_full_disk_is_an_error() {
    needs!(Namespaces);
    let files = good();
    for (options, told) in [
        (
            "ro",
            "cannot write to {disk}/data-1: Read-only file system (os error 30). Mount the file system read-write. \
             The kernel may have made it read-only after a disk error: see the system log.",
        ),
        (
            "size=1m",
            "The disk of {disk}/data-1 has 1 MiB free, and a node needs 16 MiB to start. Free up space, or use a \
             directory on another disk.",
        ),
    ] {
        let disk = files.path("disk");
        fs::create_dir_all(&disk).expect("creates");
        let text = fs::read_to_string(files.path("1")).expect("reads");
        let text = text.replace("/data-1", "/disk/data-1");
        fs::write(files.path("on-disk"), text).expect("writes");
        let script = "mount -t tmpfs -o \"$OPTIONS\" none disk; exec \"$KRAFTD\" check on-disk";
        let mut command = mounting(script);
        command
            .current_dir(files.folder.path())
            .env("OPTIONS", options);
        let (code, said) = exit_code_and_output(command);
        let told = told.replace("{disk}", &disk.display().to_string());
        assert!(
            said.contains(&format!("on-disk: error: {told}\n")),
            "{said}"
        );
        assert_eq!(code, Some(1));
    }
}

/// Kafka's sample advertises it, and tutorials change only the broker's address.
#[test]
fn an_advertised_localhost_is_reported_if_the_quorum_has_several_machines() {
    needs!(Namespaces);
    for (other, is_reported) in [("hadoop103", true), ("hadoop102", false)] {
        let file = format!(
            "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@hadoop102:{{p1}},2@{other}:{{p2}}\n\
             listeners=CONTROLLER://:{{p1}}\nadvertised.listeners=CONTROLLER://localhost:{{p1}}\n\
             controller.listener.names=CONTROLLER\nlog.dirs={{folder}}/data\n"
        );
        let (_, said) = Files::new(&[("1", &file)]).with_host_names().check(&["1"]);
        assert_eq!(
            said.contains("but the quorum runs on several machines"),
            is_reported,
            "{said}"
        );
    }
}
