//! `kraftd split`: checks the files that it makes character by character.

use std::{fs, path::Path, process::Output};

use kraftd::words::shell_word;
use testing::{limit::RunInTime, process::new_command};

use crate::cli::{folder::Folder, home::text};

/// The file as readers of a popular tutorial type it, including the space after the comma and the capital L.
const LESSON: &str = "process.roles=broker, controller
node.id=2
controller.listener.names=CONTROLLER
controller.quorum.voters=2@hadoop102:9093,3@hadoop103:9093,4@hadoop104:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.Listeners=PLAINTEXT://hadoop102:9092
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL
log.dirs=/opt/module/kafka2/data
";

const CONTROLLER: &str = "\
# Controller 2, for kraftd. Made from server.properties by `kraftd split`.
# A comment stands above each line that was changed.

# Was broker, controller: kraftd runs this half.
process.roles=controller
node.id=2
controller.listener.names=CONTROLLER
controller.quorum.voters=2@hadoop102:9093,3@hadoop103:9093,4@hadoop104:9093
# Was PLAINTEXT://:9092,CONTROLLER://:9093: the controller's alone.
listeners=CONTROLLER://:9093
# Without inter.broker.listener.name: only brokers use it.
advertised.Listeners=PLAINTEXT://hadoop102:9092
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL
log.dirs=/opt/module/kafka2/data
# Added: `kraftd broker can-stop` counts this voter with that broker.
kraftd.colocated.broker.id=102
";

const BROKER: &str = "\
# Broker 102, for Java's Kafka. Made from server.properties by `kraftd split`.
# A comment stands above each line that was changed.

# Was broker, controller: Java's Kafka runs this half.
process.roles=broker
# Was 2: the id of its controller plus 100, on every host alike; no voter has it.
node.id=102
controller.listener.names=CONTROLLER
controller.quorum.voters=2@hadoop102:9093,3@hadoop103:9093,4@hadoop104:9093
# Was PLAINTEXT://:9092,CONTROLLER://:9093: the broker's alone.
listeners=PLAINTEXT://:9092
inter.broker.listener.name=PLAINTEXT
advertised.Listeners=PLAINTEXT://hadoop102:9092
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL
# Was /opt/module/kafka2/data: a directory belongs to one node.
log.dirs=/opt/module/kafka2/data/broker
";

impl Folder {
    fn split(&self, arguments: &[&str]) -> Output {
        let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
        command.args(["split", "server.properties"]).args(arguments);
        command
            .current_dir(self.dir())
            .output_in_time()
            .expect("kraftd runs")
    }

    #[track_caller]
    fn refused(&self, arguments: &[&str], reason: &str) {
        let output = self.split(arguments);
        let said = text(&output.stderr);
        assert!(said.contains(reason), "{arguments:?}: {said}");
        assert_eq!(output.status.code(), Some(1));
    }

    fn has_role_files(&self) -> bool {
        ["controller.properties", "broker.properties"]
            .iter()
            .any(|name| self.path(name).exists())
    }
}

/// Returns the value of a key in one of the files.
fn value<'a>(half: &'a str, key: &str) -> Option<&'a str> {
    half.lines()
        .find_map(|line| line.strip_prefix(key)?.strip_prefix('='))
}

#[test]
fn the_file_of_the_tutorial_is_split() {
    let folder = Folder::new(LESSON);
    let output = folder.split(&[]);
    assert_eq!(
        text(&output.stdout),
        "controller.properties: process.roles=controller, node.id=2, listeners=CONTROLLER://:9093, \
         log.dirs=/opt/module/kafka2/data\n\
         broker.properties: process.roles=broker, node.id=102, listeners=PLAINTEXT://:9092, \
         log.dirs=/opt/module/kafka2/data/broker\n\
         \n\
         Format both with the cluster id that all nodes share, and start them:\n\
         \x20 kraftd storage format -g -t CLUSTER_ID -r RELEASE -c controller.properties\n\
         \x20 kraftd storage format -g -t CLUSTER_ID -r RELEASE -c broker.properties\n\
         \x20 kraftd server controller.properties\n\
         \x20 KAFKA/bin/kafka-server-start.sh broker.properties\n\
         KAFKA is the folder of Java's Kafka, 3.3 or later. RELEASE is that of your oldest broker, such as 3.9.\n"
    );
    assert_eq!(output.status.code(), Some(0));
    assert_eq!(folder.read("controller.properties"), CONTROLLER);
    assert_eq!(folder.read("broker.properties"), BROKER);
    assert_eq!(folder.read("server.properties"), LESSON);
}

#[test]
fn the_printed_commands_run_if_kraftd_is_not_in_the_path() {
    let folder = tempfile::tempdir().expect("a folder");
    fs::write(folder.path().join("server.properties"), LESSON).expect("writes");
    let typed = |line: &str| {
        let mut shell = new_command("/bin/sh");
        shell.args(["-c", line]).env("PATH", folder.path());
        let output = shell.current_dir(folder.path()).output_in_time();
        let output = output.expect("runs");
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    };

    let kraftd = shell_word(testing::kraftd().display());
    let said = typed(&format!("{kraftd} split server.properties"));
    let start = said.lines().find(|line| line.contains(" server "));
    let help = typed(&format!("{} --help", start.expect("a command")));
    assert!(help.starts_with("Run a controller"), "{help}");
}

/// Everything that the tutorial's file does not have: both names of the id, continued lines, duplicate keys, several
/// directories, a directory for the metadata, addresses of both listeners, and comments in any encoding.
#[test]
fn keys_that_depend_on_the_role_are_split() {
    let file = b"# \xb9\xdc\xc0\xed\r\n! nothing=here \\\n\
        node.id=1\nprocess.roles=controller\n\
        process.roles : controller,\\\n    broker\n\
        broker.id=1\n\
        controller.quorum.voters=1@a:9093,101@b:9093\n\
        controller.listener.names=CTRL\n\
        listener.security.protocol.map=CTRL:PLAINTEXT,IN:PLAINTEXT,OUT:PLAINTEXT\n\
        listeners=CTRL://[::1]:9093, IN://:9092, OUT://a.example:9094\n\
        advertised.listeners=OUT://10.0.0.1:9094,CTRL://a:9093\n\
        inter.broker.listener.name=OUT\n\
        log.dirs=/d1,/d2\nmetadata.log.dir=/m\\\\e\nlast=line";
    let folder = Folder::new(file);
    assert_eq!(folder.split(&[]).status.code(), Some(0));
    let header = |what: &str| {
        format!(
            "# {what}. Made from server.properties by `kraftd split`.\n\
             # A comment stands above each line that was changed.\n\n# \u{b9}\u{dc}\u{c0}\u{ed}\r\n! nothing=here \\\n"
        )
    };
    let latin_1 = |name| -> String {
        let bytes = fs::read(folder.path(name)).expect("was written");
        bytes.into_iter().map(char::from).collect()
    };
    let controller = header("Controller 1, for kraftd")
        + "node.id=1\n\
           # Was controller,broker: kraftd runs this half.\nprocess.roles=controller\n\
           broker.id=1\n\
           controller.quorum.voters=1@a:9093,101@b:9093\n\
           controller.listener.names=CTRL\n\
           listener.security.protocol.map=CTRL:PLAINTEXT,IN:PLAINTEXT,OUT:PLAINTEXT\n\
           # Was CTRL://[::1]:9093, IN://:9092, OUT://a.example:9094: the controller's alone.\n\
           listeners=CTRL://[::1]:9093\n\
           # Was OUT://10.0.0.1:9094,CTRL://a:9093: the controller's alone.\n\
           advertised.listeners=CTRL://a:9093\n\
           # Without inter.broker.listener.name: only brokers use it.\n\
           # Was /d1,/d2: where the metadata log is, as before.\nlog.dirs=/m\\\\e\n\
           # Without metadata.log.dir: the same as the only one of log.dirs.\n\
           last=line\n\
           # Added: `kraftd broker can-stop` counts this voter with that broker.\nkraftd.colocated.broker.id=201\n";
    assert_eq!(latin_1("controller.properties"), controller);
    let id = "the id of its controller plus 200, on every host alike; no voter has it.";
    let broker = header("Broker 201, for Java's Kafka")
        + &format!("# Was 1: {id}\nnode.id=201\n")
        + "# Was controller,broker: Java's Kafka runs this half.\nprocess.roles=broker\n"
        + &format!("# Was 1: {id}\nbroker.id=201\n")
        + "controller.quorum.voters=1@a:9093,101@b:9093\n\
           controller.listener.names=CTRL\n\
           listener.security.protocol.map=CTRL:PLAINTEXT,IN:PLAINTEXT,OUT:PLAINTEXT\n\
           # Was CTRL://[::1]:9093, IN://:9092, OUT://a.example:9094: the broker's alone.\n\
           listeners=IN://:9092,OUT://a.example:9094\n\
           # Was OUT://10.0.0.1:9094,CTRL://a:9093: the broker's alone.\n\
           advertised.listeners=OUT://10.0.0.1:9094\n\
           inter.broker.listener.name=OUT\n\
           # Was /d1,/d2: a directory belongs to one node.\nlog.dirs=/d1/broker,/d2/broker\n\
           # Was /m\\\\e: a directory belongs to one node.\nmetadata.log.dir=/m\\\\e/broker\n\
           last=line\n";
    assert_eq!(latin_1("broker.properties"), broker);
}

#[test]
fn existing_files_are_not_overwritten() {
    let folder = Folder::new(LESSON);
    fs::write(folder.path("broker.properties"), "mine=1\n").expect("writes");
    folder.refused(
        &["--out", "."],
        "broker.properties already exists, so nothing was written",
    );
    assert_eq!(folder.read("broker.properties"), "mine=1\n");
    assert!(!folder.path("controller.properties").exists());
    assert_eq!(folder.split(&["--out", "halves"]).status.code(), Some(0));
    assert_eq!(folder.read("halves/broker.properties"), BROKER);
    assert_eq!(
        folder.split(&["--out", "halves"]).status.code(),
        Some(0),
        "the same again"
    );
    assert_eq!(folder.split(&["--overwrite"]).status.code(), Some(0));
    assert_eq!(folder.read("broker.properties"), BROKER);
}

#[test]
fn the_names_avoid_the_files_that_kafka_ships() {
    let folder = Folder::new(LESSON);
    fs::write(folder.path("controller.properties"), "of=kafka\n").expect("writes");
    for options in [&[][..], &[], &["--overwrite"]] {
        assert_eq!(folder.split(options).status.code(), Some(0));
        assert_eq!(folder.read("server-broker.properties"), BROKER);
        assert_eq!(folder.read("controller.properties"), "of=kafka\n");
    }
}

#[test]
fn the_brokers_id_can_be_chosen() {
    let folder = Folder::new(LESSON);
    folder.refused(
        &["--broker-id", "3"],
        "3 is the id of a voter in controller.quorum.voters",
    );
    folder.refused(&["--broker-id=-1"], "must not be negative");
    assert!(!folder.has_role_files());
    assert_eq!(folder.split(&["--broker-id", "7"]).status.code(), Some(0));
    let broker = folder.read("broker.properties");
    assert_eq!(value(&broker, "node.id"), Some("7"));
    assert!(
        broker.contains("# Was 2: as --broker-id says.\n"),
        "{broker}"
    );
}

/// Whatever ids the voters have, the broker on each host gets an id of its own, although each host is split
/// separately.
#[test]
fn every_node_gets_a_unique_id() {
    for voters in [
        vec![1, 2, 3],
        vec![1, 101, 201, 301],
        vec![0, 100, 300],
        vec![5, 2_147_483_000],
    ] {
        let list: Vec<String> = voters.iter().map(|id| format!("{id}@h{id}:9093")).collect();
        let list = list.join(",");
        let mut taken = voters.clone();
        for id in &voters {
            let folder = Folder::new(
                LESSON
                    .replace("node.id=2", &format!("node.id={id}"))
                    .replace("2@hadoop102:9093,3@hadoop103:9093,4@hadoop104:9093", &list),
            );
            assert_eq!(folder.split(&[]).status.code(), Some(0), "{list}");
            let broker = folder.read("broker.properties");
            taken.push(
                value(&broker, "node.id")
                    .expect("an id")
                    .parse()
                    .expect("a number"),
            );
        }
        let all = taken.len();
        taken.sort_unstable();
        taken.dedup();
        assert_eq!(taken.len(), all, "{list}: {taken:?}");
    }
    let full = LESSON.replace("4@", "2147483647@");
    Folder::new(full).refused(&[], "Specify one with --broker-id");
}

#[test]
fn files_that_cannot_be_split_are_reported() {
    let controller = LESSON.replace("broker, controller", "controller");
    let controller = controller.replace("PLAINTEXT://:9092,CONTROLLER", "CONTROLLER");
    Folder::new(controller).refused(&[], "has only one role");
    for (change, reason) in [
        (
            ("broker, controller", "controller"),
            "must only contain KRaft controller listeners",
        ),
        (
            ("PLAINTEXT://:9092,CONTROLLER", "CONTROLLER"),
            "There must be at least one broker advertised listener",
        ),
        (
            ("CONTROLLER://:9093", "SSL://:9093"),
            "controller.listener.names must contain at least one value appearing",
        ),
        (
            ("controller.listener.names=CONTROLLER", ""),
            "controller.listener.names",
        ),
        (("4@hadoop104", "4@hado op104"), "4@hado op104"),
        (
            ("node.id=2", "node.id=9"),
            "the node id 9 must be included in the set of voters",
        ),
    ] {
        let folder = Folder::new(LESSON.replace(change.0, change.1));
        folder.refused(&[], reason);
        assert!(!folder.has_role_files(), "{change:?}");
    }
}

#[test]
fn existing_data_is_reported() {
    let data = tempfile::tempdir().expect("a folder");
    let shown = data.path().display().to_string();
    let file = LESSON.replace("/opt/module/kafka2/data", &shown);
    let format = |folder: &Folder| {
        let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
        command.args(["storage", "format", "-t", "MkU3OEVBNTcwNTJENDM2Qk", "-c"]);
        let formatted = command
            .arg(folder.path("server.properties"))
            .output_in_time()
            .expect("runs");
        assert!(formatted.status.success(), "{formatted:?}");
    };
    let folder = Folder::new(&file);
    format(&folder);
    let formatted = format!(
        "\n{shown} is formatted for cluster MkU3OEVBNTcwNTJENDM2Qk: format the broker with the same cluster id.\n"
    );
    let said = text(&folder.split(&[]).stdout);
    assert!(said.contains(&formatted), "{said}");
    assert!(!said.contains("adopt"), "{said}");
    let trace = data.path().join("__cluster_metadata-0");
    fs::create_dir(&trace).expect("creates");
    assert!(!text(&folder.split(&[]).stdout).contains("adopt"), "ours");
    fs::write(trace.join("00000000000000000000.log"), "").expect("writes");
    let said = text(&folder.split(&[]).stdout);
    assert!(!said.contains("adopt"), "kraftd takes it over: {said}");
    let partition = data.path().join("orders-11");
    fs::create_dir(&partition).expect("creates");
    let said = text(&folder.split(&[]).stdout);
    assert!(!said.contains("adopt"), "somebody's folder");
    fs::write(partition.join("00000000000000000000.log"), "").expect("writes");
    assert_migration_reported(&folder, &formatted);
}

#[track_caller]
fn assert_migration_reported(folder: &Folder, formatted: &str) {
    let said = text(&folder.split(&[]).stdout);
    let way = "start the other voters, and run `kraftd adopt server.properties`";
    assert!(said.contains(formatted) && said.contains(way), "{said}");
}

/// The file that we ship has all keys of the tutorial's file, and can be split into valid files.
#[test]
fn the_shipped_file_can_be_split() {
    let shipped = Path::new(env!("CARGO_MANIFEST_DIR")).join("config/kraft/server.properties");
    let shipped = fs::read_to_string(shipped).expect("is shipped");
    let keys: Vec<&str> = LESSON
        .lines()
        .filter_map(|line| line.split('=').next())
        .collect();
    for key in keys {
        let key = key.replace("advertised.Listeners", "advertised.listeners");
        assert!(value(&shipped, &key).is_some(), "{key}");
    }
    let folder = Folder::new(&shipped);
    assert_eq!(folder.split(&[]).status.code(), Some(0));
    let controller = folder.path("controller.properties");
    let config = kraftd::config::Config::load(&controller, &[]).expect("a controller's file");
    assert_eq!(config.identity.node_id.0, 1);
    assert!(config.warnings.is_empty(), "{:?}", config.warnings);
}

#[test]
fn keys_that_refer_to_directories_or_listeners_are_split() {
    let more =
        "cordoned.log.dirs=/opt/module/kafka2/data\nearly.start.listeners=CONTROLLER,PLAINTEXT\n";
    let folder = Folder::new(format!("{LESSON}{more}"));
    let output = folder.split(&[]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    let (controller, broker) = (
        folder.read("controller.properties"),
        folder.read("broker.properties"),
    );
    assert_eq!(value(&controller, "cordoned.log.dirs"), None);
    assert_eq!(
        value(&broker, "cordoned.log.dirs"),
        Some("/opt/module/kafka2/data/broker")
    );
    assert_eq!(
        value(&controller, "early.start.listeners"),
        Some("CONTROLLER")
    );
    assert_eq!(value(&broker, "early.start.listeners"), Some("PLAINTEXT"));
}

/// Java ignores a backslash at the end of a file.
#[test]
fn a_backslash_at_the_end_does_not_swallow_added_lines() {
    let folder = Folder::new(format!("{LESSON}num.partitions=3\\"));
    let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
    command
        .args(["split", "server.properties"])
        .current_dir(folder.dir());
    let output = command
        .envs([("KRAFTD_CONTAINER", "1"), ("KAFKA_NODE_ID", "3")])
        .output_in_time();
    let output = output.expect("kraftd runs");
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    let controller = folder.read("controller.properties");
    let last = controller
        .lines()
        .rfind(|line| line.starts_with("node.id="));
    assert_eq!(last, Some("node.id=3"), "{controller}");
    assert_eq!(
        value(&controller, "num.partitions"),
        Some("3\\"),
        "{controller}"
    );
}
