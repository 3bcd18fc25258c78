//! `kraftd install-scripts`: keeps Kafka's commands in a Kafka folder, but lets kraftd run the controllers.

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Output,
};

use testing::{limit::RunInTime, process::new_command};

use crate::cli::home::{self, JavaServer, text};

/// Stands for each of Kafka's scripts. It prints its name and its arguments.
const OF_KAFKA: &str = "#!/bin/sh\necho \"Kafka's $(basename \"$0\"): $*\"\n";

/// A start script to which its user has added an option. kraftd refuses that option.
const WITH_OPTION: &str =
    "#!/bin/sh\n# JAVA_HOME=/opt/jdk\nexec \"$JAVA_HOME/bin/java\" @options kafka.Kafka \"$@\"\n";

/// A Kafka folder, and configuration files of controllers and brokers.
struct KafkaInstallation {
    dir: tempfile::TempDir,
}

impl KafkaInstallation {
    fn new() -> KafkaInstallation {
        let installation = KafkaInstallation {
            dir: tempfile::tempdir().expect("a folder"),
        };
        fs::create_dir_all(installation.bin()).expect("creates");
        for name in [
            "kafka-server-start.sh",
            "kafka-server-stop.sh",
            "kafka-storage.sh",
            "kafka-topics.sh",
        ] {
            installation.script(name, OF_KAFKA);
        }
        // Some people create links with such names.
        symlink("kafka-storage.sh", installation.bin().join("kafka-storage")).expect("links");
        let [port, broker_port] = home::free_ports();
        let of_controller = format!("CONTROLLER://localhost:{port}");
        let of_broker = format!("PLAINTEXT://localhost:{broker_port}");
        for (name, roles, listeners) in [
            ("controller", "controller", &of_controller),
            ("broker", "broker", &of_broker),
            (
                "both",
                "broker,controller",
                &format!("{of_controller},{of_broker}"),
            ),
        ] {
            let text = format!(
                "process.roles={roles}\nnode.id={}\ncontroller.quorum.voters=1@localhost:{port}\n\
                 controller.listener.names=CONTROLLER\nlisteners={listeners}\nlog.dirs={}\n",
                if name == "broker" { 2 } else { 1 },
                installation.dir.path().join(name).display()
            );
            fs::write(installation.file(name), text).expect("writes");
        }
        fs::write(
            installation.file("zookeeper"),
            "zookeeper.connect=localhost\nlog.dirs=/x\n",
        )
        .expect("writes");
        installation
    }

    fn kafka(&self) -> PathBuf {
        self.dir.path().join("kafka")
    }

    fn bin(&self) -> PathBuf {
        self.kafka().join("bin")
    }

    fn file(&self, name: &str) -> PathBuf {
        self.dir.path().join(format!("{name}.properties"))
    }

    fn script(&self, name: &str, text: &str) {
        home::write_program(&self.bin().join(name), text);
    }

    fn install(&self, more: &[&str]) -> Output {
        let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
        command.arg("install-scripts").arg(self.kafka()).args(more);
        command.output_in_time().expect("kraftd runs")
    }

    /// Runs a command of the folder. `FILE:name` stands for the path of the file with that name. Returns the exit
    /// code and the output.
    fn type_in(&self, line: &str) -> (Option<i32>, String) {
        home::assert_stops_only_own_nodes(&Vec::from_iter(line.split_whitespace()));
        let mut words = line.split_whitespace();
        let script = self.bin().join(words.next().expect("a command"));
        let mut command = new_command(script);
        for word in words {
            match word.split_once("FILE:") {
                Some((before, name)) => {
                    command.arg(format!("{before}{}", self.file(name).display()));
                }
                None => {
                    command.arg(word);
                }
            }
        }
        let output = command
            .env("KAFKA_HOME", self.dir.path().join("java-kafka"))
            .output_in_time()
            .expect("the script runs");
        let said = [output.stdout, output.stderr].concat();
        (
            output.status.code(),
            String::from_utf8_lossy(&said).into_owned(),
        )
    }

    /// Returns everything in the folder: files with their contents, and links with their targets.
    fn contents(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut contents = BTreeMap::new();
        let mut folders = vec![self.kafka()];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(folder).expect("lists") {
                let path = entry.expect("an entry").path();
                match fs::read_link(&path) {
                    Ok(target) => {
                        drop(contents.insert(path, target.into_os_string().into_encoded_bytes()))
                    }
                    Err(_) if path.is_dir() => folders.push(path),
                    Err(_) => drop(contents.insert(path.clone(), fs::read(path).expect("reads"))),
                }
            }
        }
        contents
    }
}

#[test]
fn installed_scripts_use_kraftd_only_for_controllers() {
    let installation = KafkaInstallation::new();
    let installed = installation.install(&[]);
    let said = text(&installed.stdout);
    assert_eq!(
        installed.status.code(),
        Some(0),
        "{}",
        text(&installed.stderr)
    );
    let line = "bin/kafka-storage.sh: installed; Kafka's original is now kafka-storage.sh.kafka-original\n";
    assert!(said.contains(line), "{said}");
    let id = "MkU3OEVBNTcwNTJENDM2Qk";
    for name in ["kafka-storage.sh", "kafka-storage"] {
        for argument in [
            "-c FILE:broker",
            "-cFILE:broker",
            "--config=FILE:broker",
            "-c FILE:broker --of-later x",
        ] {
            let (code, said) = installation.type_in(&format!("{name} format -t {id} {argument}"));
            let kafkas = format!("Kafka's kafka-storage.sh.kafka-original: format -t {id} ");
            assert!(code == Some(0) && said.starts_with(&kafkas), "{said}");
        }
    }
    let (code, said) = installation.type_in("kafka-storage.sh random-uuid");
    assert!(
        code == Some(0) && said.trim().parse::<kraftd::protocol::Uuid>().is_ok(),
        "{said}"
    );
    let (_, said) = installation.type_in("kafka-storage.sh info -c FILE:zookeeper");
    assert!(said.starts_with("Kafka's "), "{said}");
    for name in ["controller", "both"] {
        let (code, said) =
            installation.type_in(&format!("kafka-storage format -t {id} -c FILE:{name}"));
        assert!(
            code == Some(0) && said.starts_with("Formatting metadata directory "),
            "{said}"
        );
    }
    let (code, said) = installation.type_in("kafka-storage.sh info -c FILE:none");
    assert!(
        code == Some(1) && said.contains("none.properties"),
        "{said}"
    );

    for options in ["-daemon", ""] {
        let (code, said) = installation.type_in(&format!(
            "kafka-server-start.sh {options} FILE:broker --override a=b"
        ));
        let kafkas = "Kafka's kafka-server-start.sh.kafka-original: ";
        assert!(code == Some(0) && said.starts_with(kafkas), "{said}");
        assert!(
            said.contains(options) && said.ends_with(" --override a=b\n"),
            "{said}"
        );
    }
    let (_, said) = installation.type_in("kafka-storage.sh format -c FILE:controller --of-later x");
    assert!(said.starts_with("Kafka's "), "{said}");
    let (code, said) = installation.type_in("kafka-server-start.sh");
    assert!(
        code == Some(1) && said.contains("kafka-server-start.sh [-daemon] server.properties"),
        "{said}"
    );
}

#[test]
fn a_controller_starts_with_the_options_in_kafkas_script() {
    let installation = KafkaInstallation::new();
    installation.script("kafka-server-start.sh", WITH_OPTION);
    assert!(installation.install(&[]).status.success());
    for words in [
        "FILE:controller",
        "-daemon FILE:both",
        "FILE:broker --override process.roles=controller",
    ] {
        let (code, said) = installation.type_in(&format!("kafka-server-start {words}"));
        assert!(
            code == Some(1) && said.contains("does not read @options"),
            "{said}"
        );
    }
    installation.script(
        "kafka-server-start.sh.kafka-original",
        &WITH_OPTION.replace("@options", ""),
    );
    let (code, said) =
        installation.type_in("kafka-server-start FILE:broker --override process.roles=controller");
    assert!(
        code == Some(1) && said.contains("must be included in the set of voters"),
        "{said}"
    );
}

#[test]
fn a_script_that_may_choose_its_own_java_is_named() {
    for line in [
        "export JAVA_HOME=/opt/jdk",
        "JAVA=/opt/jdk/bin/java",
        "[ -f /etc/profile ] && . /etc/profile",
    ] {
        let installation = KafkaInstallation::new();
        installation.script(
            "kafka-run-class.sh",
            &format!("#!/bin/sh\nJAVA=\"$JAVA_HOME/bin/java\"\n{line}\n"),
        );
        let before = installation.contents();
        let said = text(&installation.install(&[]).stderr);
        assert!(
            said.contains(&format!("/kafka-run-class.sh:3: {line}\n")) && !said.contains(":2:"),
            "{said}"
        );
        assert_eq!(installation.contents(), before);
    }
}

#[test]
fn installed_scripts_use_their_own_kafka() {
    let installation = KafkaInstallation::new();
    home::fake_kafka(installation.dir.path(), "3.9.2", OF_KAFKA);
    fs::create_dir(installation.kafka().join("libs")).expect("creates");
    fs::write(installation.kafka().join("libs/kafka_2.13-4.2.0.jar"), "").expect("writes");
    assert!(installation.install(&[]).status.success());
    for command in [
        "kafka-storage.sh format -c FILE:both",
        "kraftd storage format -c FILE:controller",
    ] {
        let (_, said) = installation.type_in(&format!("{command} -t {}", home::CLUSTER_ID));
        assert!(said.contains("with metadata.version 4.2-"), "{said}");
    }
}

/// Kafka's own script would return at once.
#[test]
fn stop_waits_for_java_brokers() {
    let installation = KafkaInstallation::new();
    installation.install(&[]);
    let stop = "kafka-server-stop.sh --of-file=FILE:broker --wait";
    let id = 60;
    let text = fs::read_to_string(installation.file("broker")).expect("reads");
    let text = text.replace("node.id=2", &format!("node.id={id}"));
    fs::write(installation.file("broker"), text).expect("writes");
    let mut broker = JavaServer::start(installation.dir.path(), "broker.properties");
    let (code, said) = installation.type_in(&format!("{stop} --node-id={}", id + 1));
    assert_eq!(
        (code, said.as_str()),
        (Some(1), "No kafka server to stop\n")
    );
    let (code, said) = installation.type_in(&format!("{stop} --node-id={id}"));
    assert_eq!((code, said.as_str()), (Some(0), ""));
    assert_eq!(broker.exit_code(), Some(143));
}

#[test]
fn undo_restores_the_folder() {
    let installation = KafkaInstallation::new();
    let before = installation.contents();
    installation.install(&[]);
    let installed = installation.contents();
    assert_ne!(installed, before);
    // The same command again, as after an upgrade of kraftd.
    assert_eq!(installation.install(&[]).status.code(), Some(0));
    assert_eq!(installation.contents(), installed);
    let undone = installation.install(&["--undo"]);
    assert_eq!(undone.status.code(), Some(0), "{}", text(&undone.stderr));
    assert_eq!(installation.contents(), before);
    let again = installation.install(&["--undo"]);
    assert_eq!(again.status.code(), Some(1));
    assert!(text(&again.stderr).starts_with("no kraftd scripts are installed in "));
}

/// A full disk or a kill may interrupt the installation after Kafka's script was renamed and before ours was written.
#[test]
fn undo_restores_scripts_after_an_interrupted_installation() {
    let installation = KafkaInstallation::new();
    let before = installation.contents();
    installation.install(&[]);
    fs::remove_file(installation.bin().join("kafka-server-start.sh")).expect("removes");
    let undone = installation.install(&["--undo"]);
    assert_eq!(undone.status.code(), Some(0), "{}", text(&undone.stderr));
    assert_eq!(installation.contents(), before);
}

#[test]
fn an_installation_does_not_overwrite_other_scripts() {
    let installation = KafkaInstallation::new();
    installation.install(&[]);
    // A newer Kafka was unpacked into this folder.
    installation.script("kafka-storage.sh", "#!/bin/sh\necho newer\n");
    let before = installation.contents();
    let refused = installation.install(&[]);
    assert_eq!(refused.status.code(), Some(1));
    let said = text(&refused.stderr);
    assert!(
        said.contains("kafka-storage.sh is not kraftd's script, although "),
        "{said}"
    );
    assert_eq!(installation.contents(), before);
    let undone = installation.install(&["--undo"]);
    let said = text(&undone.stdout);
    let line = "bin/kafka-storage.sh: not installed by kraftd; kept it and kafka-storage.sh.kafka-original\n";
    assert!(
        undone.status.code() == Some(0) && said.contains(line),
        "{said}"
    );
    assert_eq!(
        installation.type_in("kafka-storage.sh"),
        (Some(0), "newer\n".to_owned())
    );

    let installation = KafkaInstallation::new();
    installation.script("kraftd", "#!/bin/sh\necho another program\n");
    let before = installation.contents();
    let refused = installation.install(&[]);
    assert!(
        text(&refused.stderr).contains("bin/kraftd already exists"),
        "{refused:?}"
    );
    assert_eq!(installation.contents(), before);
}

#[test]
fn a_folder_without_kafka_is_rejected() {
    let installation = KafkaInstallation::new();
    fs::remove_dir_all(installation.bin()).expect("removes");
    fs::create_dir(installation.bin()).expect("creates");
    let refused = installation.install(&[]);
    let said = text(&refused.stderr);
    assert_eq!(refused.status.code(), Some(1));
    assert!(
        said.contains("kafka is not a Kafka installation: "),
        "{said}"
    );
    assert!(installation.contents().is_empty());
    assert!(!Path::new(&installation.kafka().join("libexec")).exists());
}

#[test]
fn the_installed_start_command_prints_its_help() {
    let installation = KafkaInstallation::new();
    assert!(installation.install(&[]).status.success());
    for word in ["--help", "-h"] {
        let (code, said) = installation.type_in(&format!("kafka-server-start.sh {word}"));
        assert!(said.contains("--override <PROPERTY=VALUE>"), "{said}");
        assert_eq!(code, Some(1), "as Kafka has it");
    }
}
