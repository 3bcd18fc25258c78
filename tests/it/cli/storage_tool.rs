//! `kafka-storage.sh`: its output and exit codes are the same as in Kafka 4.3.1.

use std::{
    fs::{self, File},
    os::unix::fs::symlink,
    path::Path,
    process::Output,
    thread,
    time::Duration,
};

use kraftd::{log::bootstrap, protocol::records::FeatureLevelRecord};
use kraftd::{
    log::{meta_properties, snapshot_file},
    protocol::{OffsetAndEpoch, control_records::ControlRecord},
};
use rustix::fs::{FlockOperation, flock};
use testing::{limit::RunInTime, process::new_command};

use crate::cli::{folder::Folder, home::CLUSTER_ID};

/// Returns a folder whose file has `log.dirs` and these lines.
fn with_lines(lines: &[&str]) -> Folder {
    let folder = Folder::new("");
    let data = folder.data();
    folder.write(format!("log.dirs={}\n{}", data.display(), lines.join("\n")));
    folder
}

fn controller() -> Folder {
    with_lines(&[
        "process.roles=controller",
        "node.id=1",
        "controller.quorum.voters=1@localhost:9093",
        "controller.listener.names=CONTROLLER",
        "listeners=CONTROLLER://localhost:9093",
    ])
}

impl Folder {
    fn format(&self, arguments: &[&str]) -> Output {
        let file = self.file();
        let file = file.to_str().expect("a path in ASCII");
        let mut all = vec!["format", "-t", CLUSTER_ID, "-c", file];
        all.extend(arguments);
        storage(&all)
    }

    fn info(&self) -> Output {
        storage(&["info", "-c", self.file().to_str().expect("a path in ASCII")])
    }
}

fn storage(arguments: &[&str]) -> Output {
    let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
    command
        .arg("storage")
        .args(arguments)
        .output_in_time()
        .expect("kraftd runs")
}

#[track_caller]
fn assert_output(output: &Output, code: i32, stdout: &str, stderr: &str) {
    assert_eq!(String::from_utf8_lossy(&output.stdout), stdout);
    assert_eq!(String::from_utf8_lossy(&output.stderr), stderr);
    assert_eq!(output.status.code(), Some(code));
}

#[track_caller]
fn assert_refused(output: &Output, reason: &str) {
    assert_output(output, 1, "", &format!("{reason}\n"));
}

fn properties(dir: &Path) -> String {
    fs::read_to_string(dir.join("meta.properties")).expect("formatted")
}

#[test]
fn a_directory_is_formatted_once() {
    let folder = controller();
    let dir = folder.data();
    let shown = dir.display();
    let said = format!("Formatting metadata directory {shown} with metadata.version 4.3-IV0.\n");
    assert_output(&folder.format(&[]), 0, &said, "");
    let written = properties(&dir);
    assert!(
        written.contains(&format!("cluster.id={CLUSTER_ID}\n")),
        "{written}"
    );
    assert!(written.contains("node.id=1\nversion=1\n"), "{written}");
    let again = format!(
        "Log directory {shown} is already formatted. Use --ignore-formatted to ignore this directory \
         and format the others."
    );
    assert_refused(&folder.format(&[]), &again);
    let ignored = folder.format(&["-g"]);
    assert_output(
        &ignored,
        0,
        "All of the log directories are already formatted.\n",
        "",
    );
    assert_eq!(properties(&dir), written, "nothing was changed");
}

#[test]
fn a_directory_of_another_cluster_or_node_is_not_formatted() {
    let folder = controller();
    folder.format(&[]);
    let file = folder.file();
    let file = file.to_str().expect("a path in ASCII");
    let other = storage(&["format", "-t", "AAAAAAAAAAAAAAAAAAAAAg", "-c", file, "-g"]);
    assert_refused(
        &other,
        &format!(
            "Invalid cluster.id in: {}/meta.properties. Expected AAAAAAAAAAAAAAAAAAAAAg, but read \
             {CLUSTER_ID}\nhint: if this node belongs to cluster {CLUSTER_ID}, format with -t {CLUSTER_ID}. To move it to another cluster, set log.dirs to an empty directory, or move the existing files away",
            folder.data().display()
        ),
    );
    let text = fs::read_to_string(folder.file()).expect("reads");
    let text = text.replace("node.id=1", "node.id=7").replace("1@", "7@");
    fs::write(folder.file(), text).expect("writes");
    let stderr = String::from_utf8_lossy(&folder.format(&["-g"]).stderr).into_owned();
    assert!(
        stderr.starts_with("Stored node id 1 doesn't match previous node id 7 in "),
        "{stderr}"
    );
}

/// A controller could not start on such a log. What a broker does with it is up to Java.
#[test]
fn a_directory_with_a_log_but_no_id_is_not_formatted() {
    let folder = controller();
    let log = folder.data().join("__cluster_metadata-0");
    fs::create_dir_all(&log).expect("creates");
    fs::write(log.join("voter-state"), "").expect("writes");
    let reason = format!(
        "{} is left over from this or another node, and its meta.properties is missing. If it belongs to this node, \
         restore the original meta.properties. To restart the node with an empty log, move __cluster_metadata-0 \
         away, format an empty one with the same cluster id, and start while the other voters are up. If the voters \
         are in the log, then remove the old voter and add this one. If this is the only voter, or no leader is elected without it, \
         keep the directory and run `kraftd recover FILE` instead.",
        log.display()
    );
    assert_refused(&folder.format(&[]), &reason);
    assert_refused(&folder.format(&["-g"]), &reason);
    assert!(!folder.data().join("meta.properties").exists());
    assert!(!folder.data().join("bootstrap.checkpoint").exists());
    fs::remove_file(log.join("voter-state")).expect("removes");
    assert_eq!(
        folder.format(&[]).status.code(),
        Some(0),
        "there is nothing in it"
    );

    let folder = with_lines(&[
        "process.roles=broker",
        "node.id=2",
        "controller.quorum.voters=1@localhost:9093",
        "controller.listener.names=CONTROLLER",
    ]);
    let log = folder.data().join("__cluster_metadata-0");
    fs::create_dir_all(&log).expect("creates");
    fs::write(log.join("00000000000000000000.log"), "").expect("writes");
    assert_eq!(folder.format(&[]).status.code(), Some(0));
}

#[test]
fn an_empty_cluster_id_is_rejected_and_an_odd_one_gets_a_hint() {
    for id in ["", " "] {
        let folder = controller();
        let output = folder.format(&["-t", id]);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(
            said.starts_with(
                "You must specify the cluster id.\n\
                 hint: the value of -t is empty: is the variable set?"
            ),
            "{said}"
        );
        assert_eq!(output.status.code(), Some(1));
        assert!(!folder.data().exists());
    }
    for (id, doubt) in [
        (
            "CLUSTER_ID",
            "hint: `CLUSTER_ID` looks like a placeholder, not a cluster id",
        ),
        ("<id>", "hint: `<id>` looks like a placeholder"),
        (
            "prod",
            "hint: the cluster id `prod` does not have the usual form",
        ),
    ] {
        let folder = controller();
        let output = folder.format(&["-t", id]);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(
            said.starts_with(doubt) && said.lines().count() == 1,
            "{said}"
        );
        assert_eq!(output.status.code(), Some(0), "Kafka takes it");
        assert!(properties(&folder.data()).contains(&format!("cluster.id={id}\n")));
    }
}

/// The command was `format -t $ID -c FILE`, and the variable is not set.
#[test]
fn a_missing_cluster_id_is_explained() {
    let folder = controller();
    let file = folder.file();
    let output = storage(&[
        "format",
        "-t",
        "-c",
        file.to_str().expect("a path in ASCII"),
    ]);
    let said = String::from_utf8_lossy(&output.stderr);
    let told = "hint: no cluster id follows -t: is the variable set? `kraftd storage random-uuid` generates an id. Run it once for the \
                whole cluster\nkafka-storage: error: argument --cluster-id/-t: expected one argument\n";
    assert!(said.ends_with(told), "{said}");
    assert_eq!(output.status.code(), Some(1));
}

/// Two formats can run at the same time, for example if an administrator repeats one that seems to hang.
#[test]
fn a_format_waits_for_another_and_keeps_what_that_wrote() {
    const LONG_ENOUGH_TO_LOOK: Duration = Duration::from_millis(300);
    let [folder, other] = [controller(), controller()];
    other.format(&[]);
    fs::create_dir(folder.data()).expect("creates");
    for (arguments, code, said) in [
        (&[][..], 1, "is already formatted. Use --ignore-formatted"),
        (
            &["-g"][..],
            0,
            "All of the log directories are already formatted.",
        ),
    ] {
        let another = File::open(folder.data()).expect("a directory");
        flock(&another, FlockOperation::LockExclusive).expect("locks");
        let output = thread::scope(|scope| {
            let format = scope.spawn(|| folder.format(arguments));
            thread::sleep(LONG_ENOUGH_TO_LOOK);
            assert!(!format.is_finished(), "it waits");
            let written = other.data().join("meta.properties");
            fs::copy(written, folder.data().join("meta.properties")).expect("copies");
            drop(another);
            format.join().expect("no panic")
        });
        let told = [output.stdout, output.stderr].concat();
        let told = String::from_utf8_lossy(&told);
        assert!(told.contains(said), "{told}");
        assert_eq!(output.status.code(), Some(code));
        assert_eq!(properties(&folder.data()), properties(&other.data()));
        fs::remove_file(folder.data().join("meta.properties")).expect("removes");
    }
}

/// Some users name a directory twice, once through a link.
#[test]
fn a_format_of_the_same_directory_under_two_names_ends() {
    let folder = controller();
    let (data, link) = (folder.data(), folder.path("link"));
    fs::create_dir(&data).expect("creates");
    symlink(&data, &link).expect("links");
    let text = fs::read_to_string(folder.file()).expect("reads");
    let both = format!("{},{}", data.display(), link.display());
    let text = text.replace(&format!("{}\n", data.display()), &format!("{both}\n"));
    fs::write(folder.file(), text).expect("writes");
    assert_eq!(folder.format(&[]).status.code(), Some(0));
}

/// Without the word `storage`, the command prints a hint.
#[test]
fn storage_commands_without_the_word_storage_get_a_hint() {
    for name in ["format", "random-uuid"] {
        let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
        let output = command.arg(name).output_in_time().expect("kraftd runs");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(
            said.contains(&format!("hint: type `kraftd storage {name}`")),
            "{said}"
        );
        assert_eq!(output.status.code(), Some(1));
    }
}

#[test]
fn info_reports_the_state_of_each_directory() {
    let folder = controller();
    let missing = folder.info();
    let shown = folder.data().display().to_string();
    let said = format!("Found problem:\n  {shown} does not exist\n\n");
    assert_output(&missing, 1, &said, "");
    fs::create_dir(folder.data()).expect("creates");
    let said = String::from_utf8_lossy(&folder.info().stdout).into_owned();
    assert!(
        said.ends_with(&format!("Found problem:\n  {shown} is not formatted.\n\n")),
        "{said}"
    );
    folder.format(&[]);
    let found = folder.info();
    let said = String::from_utf8_lossy(&found.stdout).into_owned();
    let expected = format!(
        "Found log directory:\n  {shown}\n\nFound metadata: {{cluster.id={CLUSTER_ID}, directory.id="
    );
    assert!(said.starts_with(&expected), "{said}");
    assert!(said.ends_with(", node.id=1, version=1}\n\n"), "{said}");
    assert_eq!(found.status.code(), Some(0));
}

#[test]
fn release_and_features_can_be_chosen() {
    let folder = controller();
    let done = folder.format(&["--release-version", "3.9"]);
    let said = String::from_utf8_lossy(&done.stdout).into_owned();
    let level = FeatureLevelRecord {
        name: "metadata.version".to_owned(),
        feature_level: 21,
        ..Default::default()
    };
    assert_eq!(
        bootstrap::read(&folder.data()).expect("reads"),
        Some(vec![level.into()])
    );
    assert!(
        said.ends_with(" with metadata.version 3.9-IV0.\n"),
        "{said}"
    );
    let folder = controller();
    for (arguments, reason) in [
        (
            &["-r", "9.9"][..],
            "Unknown metadata.version '9.9'. Supported metadata.version are: 3.3-IV3, ",
        ),
        (
            &["-r", "4.5-IV0"],
            "Unknown metadata.version '4.5-IV0'. Supported metadata.version are: ",
        ),
        (
            &["-f", "bogus=1"],
            "Unsupported feature: bogus. Supported features are: ",
        ),
        (
            &["-f", "bogus"],
            "Can't parse feature=level string bogus: equals sign not found.",
        ),
        (
            &["-f", "group.version=9"],
            "No feature:group.version with feature level 9",
        ),
        (
            &["-r", "3.9", "-f", "eligible.leader.replicas.version=1"],
            "eligible.leader.replicas.version could not be set to 1 because it depends on \
             metadata.version level 23",
        ),
        (
            &["--standalone"],
            "You cannot specify controller.quorum.voters and format the node with \
             --initial-controllers or --standalone. If you want to use dynamic quorum, please remove \
             controller.quorum.voters and specify controller.quorum.bootstrap.servers instead.",
        ),
    ] {
        let refused = folder.format(arguments);
        let stderr = String::from_utf8_lossy(&refused.stderr).into_owned();
        assert!(stderr.starts_with(reason), "{arguments:?}: {stderr}");
        assert_eq!(refused.status.code(), Some(1));
        assert!(
            !folder.data().exists(),
            "{arguments:?}: nothing was written"
        );
    }
}

/// Returns a controller whose file names no voters.
fn joining() -> Folder {
    with_lines(&[
        "process.roles=controller",
        "node.id=1",
        "controller.quorum.bootstrap.servers=localhost:9093",
        "controller.listener.names=CONTROLLER",
        "listeners=CONTROLLER://localhost:9093",
    ])
}

#[test]
fn format_writes_the_initial_voters_into_the_log() {
    let folder = joining();
    let reason = "Because controller.quorum.voters is not set on this controller, you must specify one of the following: \
                  --standalone, --initial-controllers, or --no-initial-controllers.";
    assert_refused(&folder.format(&[]), reason);
    assert_eq!(folder.format(&["--standalone"]).status.code(), Some(0));
    let log = folder.data().join("__cluster_metadata-0");
    let voters = snapshot_file::first_voters(&log).expect("readable");
    let [
        ControlRecord::KRaftVersion(level),
        ControlRecord::KRaftVoters(voters),
    ] = &voters[..]
    else {
        panic!("{voters:?}");
    };
    assert_eq!((level.kraft_version, voters.voters.len()), (1, 1));
    let properties = meta_properties::read(&folder.data()).expect("readable");
    let directory_id = properties.and_then(|properties| properties.directory_id);
    assert_eq!(Some(voters.voters[0].voter_directory_id), directory_id);
}

/// A format that is killed, or has no room, ends before it has written `meta.properties`.
#[test]
fn an_interrupted_format_can_be_repeated() {
    for (again, voters) in [("--standalone", 2), ("--no-initial-controllers", 0)] {
        let folder = joining();
        let obstacle = folder.data().join("meta.properties.tmp");
        fs::create_dir_all(&obstacle).expect("creates");
        assert_eq!(folder.format(&["--standalone"]).status.code(), Some(1));
        fs::remove_dir(obstacle).expect("removes");
        let log = folder.data().join("__cluster_metadata-0");
        let first = snapshot_file::path(&log, OffsetAndEpoch::default());
        fs::copy(&first, first.with_extension("checkpoint.part")).expect("copies");
        let output = folder.format(&[again]);
        assert_eq!(output.status.code(), Some(0), "{output:?}");
        let found = snapshot_file::first_voters(&log).expect("readable");
        assert_eq!(found.len(), voters, "{again}: {found:?}");
    }
}

#[test]
fn the_file_of_a_node_with_both_roles_can_be_formatted() {
    let folder = with_lines(&[
        "process.roles=broker,controller",
        "node.id=1",
        "controller.quorum.voters=1@localhost:9093",
        "controller.listener.names=CONTROLLER",
        "listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093",
    ]);
    assert_eq!(folder.format(&[]).status.code(), Some(0));
}

#[test]
fn a_cluster_id_may_begin_with_a_dash() {
    // Kafka's own tool takes such an id for an option (KAFKA-15754).
    let id = "-kU3OEVBNTcwNTJENDM2Qk";
    for arguments in [
        &["-t", id][..],
        &[&format!("-t={id}")],
        &["--cluster-id", id],
    ] {
        let folder = controller();
        let file = folder.file();
        let mut all = vec!["format", "-c", file.to_str().expect("a path in ASCII")];
        all.extend(arguments);
        assert_eq!(storage(&all).status.code(), Some(0), "{arguments:?}");
        let written = properties(&folder.data());
        assert!(written.contains(&format!("cluster.id={id}\n")), "{written}");
    }
}

#[test]
fn random_uuid_prints_a_valid_id() {
    for _ in 0..20 {
        let output = storage(&["random-uuid"]);
        let text = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        let id: kraftd::protocol::Uuid = text.parse().expect("an id");
        assert!(!id.is_reserved() && !text.starts_with('-'), "{text}");
    }
}

#[test]
fn version_mapping_and_feature_dependencies_are_printed() {
    let mapping = storage(&["version-mapping", "--release-version", "4.3"]);
    let said = String::from_utf8_lossy(&mapping.stdout).into_owned();
    assert!(said.starts_with("metadata.version=30 (4.3)\n"), "{said}");
    assert!(said.contains("\ntransaction.version=2\n"), "{said}");
    let none = storage(&["feature-dependencies", "-f", "transaction.version=2"]);
    assert_output(&none, 0, "transaction.version=2 has no dependencies.\n", "");
    assert_refused(
        &storage(&["feature-dependencies", "-f", "bogus=1"]),
        "Unknown feature: bogus",
    );
}

#[test]
fn usage_errors_exit_with_code_1() {
    let no_id = storage(&["format", "-c", "x"]);
    assert_eq!(no_id.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&no_id.stderr).contains("--cluster-id"));
    assert_eq!(storage(&[]).status.code(), Some(1));
    assert_eq!(storage(&["--help"]).status.code(), Some(0));
}

/// The password may come from a variable that is not set. Such a credential could not be removed later.
#[test]
fn an_empty_password_is_refused() {
    let folder = controller();
    for secret in ["password=", "password=\"\"", "salt=eA==,saltedpassword="] {
        let argument = format!("SCRAM-SHA-256=[name=admin,{secret}]");
        let output = folder.format(&["-S", &argument]);
        assert_refused(
            &output,
            "Empty key: 'password' and 'saltedpassword' must not be empty in add-scram",
        );
        assert!(!folder.data().exists(), "{secret}");
    }
}

/// Kafka's tool does the same since KAFKA-16363.
#[test]
fn format_skips_an_unreadable_directory() {
    let folder = controller();
    let at = |name: &str| folder.path(name).display().to_string();
    let (good, bad, metadata) = (at("good"), at("bad"), at("metadata"));
    let mut text = fs::read_to_string(folder.file()).expect("reads");
    text.push_str(&format!(
        "\nlog.dirs={bad},{good}\nmetadata.log.dir={metadata}\n"
    ));
    fs::write(folder.file(), text).expect("writes");
    fs::write(&bad, "").expect("writes");
    let ignoring = format!("I/O error trying to read log directory {bad}. Ignoring...\n");
    let why = |dir: &str| {
        format!(
            "hint: cannot read {dir}/meta.properties: Not a directory (os error 20). log.dirs and metadata.log.dir \
             must name directories\n"
        )
    };
    let said = format!(
        "{ignoring}Formatting metadata directory {metadata} with metadata.version 4.3-IV0.\n\
         Formatting data directory {good} with metadata.version 4.3-IV0.\n"
    );
    assert_output(&folder.format(&[]), 0, &said, &why(&bad));
    for dir in [&good, &metadata] {
        assert!(properties(Path::new(dir)).contains(CLUSTER_ID));
        fs::remove_dir_all(dir).expect("removes");
        fs::write(dir, "").expect("writes");
    }
    let output = folder.format(&[]);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        said.ends_with("No available log directories to format.\n"),
        "{said}"
    );
    let needed = format!(
        "hint: {metadata} is the directory of the metadata log. This node cannot start without it\n"
    );
    assert!(said.contains(&needed), "{said}");
    assert_eq!(output.status.code(), Some(1));
}
