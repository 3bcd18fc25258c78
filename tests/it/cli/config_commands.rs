//! `kraftd check`, `format` and the start accept and refuse the same files. Their messages name the user's file, not
//! one that was generated from it.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Output,
};

use kraftd::config::{Config, Environment, values::Values};
use testing::{limit::RunInTime, process::new_command};

use crate::cli::{
    folder::Folder,
    home::{CLUSTER_ID, free_ports, text},
};

/// A configuration file. In its text, `DATA` stands for a directory beside it, and `PORT` for a free port.
pub struct ConfigFile {
    folder: Folder,
    port: u16,
}

impl ConfigFile {
    pub fn new(text: &[u8]) -> ConfigFile {
        let [port] = free_ports();
        ConfigFile {
            folder: Folder::new(text),
            port,
        }
    }

    /// Creates a file in ISO-8859-1.
    pub fn latin_1(text: &str) -> ConfigFile {
        let config_file = ConfigFile::new(b"");
        let text = config_file.expand(text);
        let bytes: Vec<u8> = text.chars().map(|letter| letter as u8).collect();
        config_file.folder.write(bytes);
        config_file
    }

    pub fn utf_8(text: &str) -> ConfigFile {
        let config_file = ConfigFile::new(b"");
        config_file.folder.write(config_file.expand(text));
        config_file
    }

    fn expand(&self, text: &str) -> String {
        let data = self.folder.data().display().to_string();
        let port = self.port.to_string();
        text.replace("DATA", &data).replace("PORT", &port)
    }

    fn file(&self) -> PathBuf {
        self.folder.file()
    }

    fn run(&self, words: &[&str]) -> Output {
        self.folder
            .command(words)
            .env("KRAFTD_LOG", "off")
            .output_in_time()
            .expect("runs")
    }

    fn format(&self) -> Output {
        self.run(&["storage", "format", "-t", CLUSTER_ID, "-c"])
    }

    /// Checks that all commands refuse the file with this message, and write nothing.
    #[track_caller]
    pub fn assert_refused(&self, message: &str) {
        let file = self.file().display().to_string();
        let message = self.expand(message).replace("FILE", &file);
        for output in [
            self.format(),
            self.run(&["server"]),
            self.run(&["server", "--check"]),
        ] {
            assert_eq!(text(&output.stderr), format!("{message}\n"));
            assert_eq!(output.status.code(), Some(1));
        }
        let (sentence, _) = message.split_once('\n').unwrap_or((&message, ""));
        let sentence = sentence
            .strip_prefix(&format!("{file}: "))
            .unwrap_or(sentence);
        let output = self.run(&["check"]);
        let said = text(&output.stdout);
        assert!(
            said.contains(&format!("{file}: error: {sentence}")),
            "{said}"
        );
        assert_eq!(output.status.code(), Some(1));
        let entries = fs::read_dir(self.folder.dir()).expect("a folder");
        assert_eq!(entries.count(), 1, "nothing was written");
    }

    /// Checks that all commands accept the file with these warnings.
    #[track_caller]
    pub fn assert_warned(&self, warnings: &[&str]) {
        let file = self.file();
        let expand = |warning: &&str| self.expand(warning);
        let warnings: Vec<String> = warnings.iter().map(expand).collect();
        let lines = |warning: &String| format!("{}: {warning}\n", file.display());
        let expected: String = warnings.iter().map(lines).collect();
        for output in [
            self.format(),
            self.run(&["server", "--check"]),
            self.run(&["config"]),
        ] {
            assert_eq!(text(&output.stderr), expected);
            assert_eq!(output.status.code(), Some(0));
        }
        let output = self.run(&["check"]);
        let said = text(&output.stdout);
        for warning in &warnings {
            let line = format!("{}: warning: {warning}", file.display());
            assert!(said.contains(&line), "{line}\n{said}");
        }
        assert_eq!(output.status.code(), Some(0), "{said}");
    }
}

pub const CONTROLLER: &str = "process.roles=controller\nnode.id=1\ncontroller.quorum.voters=1@localhost:PORT\n\
    listeners=CONTROLLER://localhost:PORT\ncontroller.listener.names=CONTROLLER\nlog.dirs=DATA\n";

const COMBINED: &str = "process.roles=broker,controller\nnode.id=1\ncontroller.quorum.voters=1@localhost:PORT\n\
    listeners=PLAINTEXT://localhost:0,CONTROLLER://localhost:PORT\ncontroller.listener.names=CONTROLLER\n\
    log.dirs=DATA\n";

#[test]
fn check_and_format_reject_what_a_start_with_both_roles_rejects() {
    for (lines, message) in [
        (
            "listener.security.protocol.map=CONTROLLER:SSL,PLAINTEXT:PLAINTEXT\n\
             ssl.keystore.password=secret\n",
            "FILE: SSL key store is not specified, but key store password is specified.".to_owned(),
        ),
        (
            "create.topic.policy.class.name=org.example.Policy\n",
            "FILE: create.topic.policy.class.name=org.example.Policy names a Java class, which \
             kraftd cannot run\n\
             hint: the controller would make different decisions without this class: remove the \
             key if the cluster does not need it"
                .to_owned(),
        ),
        (
            "controller.quorum.voters=1@0.0.0.0:PORT\n",
            "FILE: Host string (0.0.0.0) is not routeable\n\
             hint: controller.quorum.voters has this host for voter 1: use a name or address at \
             which other nodes can reach that voter"
                .to_owned(),
        ),
        (
            "controller.quorum.fetch.timeout.ms=0\n",
            "FILE: Invalid value 0 for configuration controller.quorum.fetch.timeout.ms: Value \
             must be at least 1"
                .to_owned(),
        ),
    ] {
        ConfigFile::utf_8(&format!("{COMBINED}{lines}")).assert_refused(&message);
    }
}

#[test]
fn the_output_of_config_has_the_settings_of_its_input() {
    let settings = |config_file: &ConfigFile| {
        let values =
            Values::load(&config_file.file(), &[], &Environment::default()).expect("loads");
        let config = Config::of(values).expect("valid");
        // These are the lines of the file, and the rest is what they mean.
        format!("{config:?}").replace(&format!("{:?}", config.identity.values), "")
    };
    let authority = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/certificates/authority.pem");
    let node = authority.with_file_name("node.pem");
    for file in [
        CONTROLLER.to_owned(),
        COMBINED.to_owned(),
        CONTROLLER.replace("voters=1@", "bootstrap.servers="),
        CONTROLLER
            .replace("node.id", "broker.id")
            .replace("log.dirs", "log.dir"),
        format!("{CONTROLLER}controller.quorum.append.linger.ms=25\nlog.retention.minutes=5\n"),
        format!(
            "{CONTROLLER}listener.security.protocol.map=CONTROLLER:SSL\nssl.keystore.type=PEM\nssl.keystore.location={}\n\
             ssl.truststore.type=PEM\nssl.truststore.location={}\nlistener.name.controller.ssl.client.auth=required\n",
            node.display(),
            authority.display()
        ),
    ] {
        let input = ConfigFile::utf_8(&file);
        let printed = input.run(&["config"]);
        assert!(printed.status.success(), "{printed:?}");
        assert_eq!(
            settings(&ConfigFile::new(&printed.stdout)),
            settings(&input),
            "{file}"
        );
    }
}

#[test]
fn a_log_file_is_no_configuration() {
    let log = ConfigFile::utf_8("[2027-01-05 10:00:00,000] INFO Kafka Server started\n");
    let output = log.run(&["config"]);
    assert!(text(&output.stderr).contains("sets none of Kafka's keys"));
    assert_eq!((output.status.code(), output.stdout.len()), (Some(1), 0));
}

/// The output of `kraftd config` is a valid file with the same configuration.
#[test]
fn the_effective_configuration_is_a_valid_file() {
    let config_file = ConfigFile::utf_8(&format!(
        "{CONTROLLER}broker.rack=two words\nnum.partitions=\\\n  2\nssl.key.password=geheim\nours.token=geheim\n"
    ));
    let config = |file: &Path, overrides: &[&str]| {
        let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
        command.arg("config").arg(file).args(overrides);
        command
            .env("KRAFTD_CONTAINER", "1")
            .env("KAFKA_BROKER_RACK", "three words of it");
        let output = command.output_in_time().expect("runs");
        assert_eq!(output.status.code(), Some(0), "{output:?}");
        text(&output.stdout)
    };
    let printed = config(
        &config_file.file(),
        &["--override", "default.replication.factor=2"],
    );
    let file = config_file.file();
    for lines in [
        &format!(
            "# {}\ncontroller.listener.names=CONTROLLER\n",
            file.display()
        ),
        "\nnum.partitions=2\nours.token=[hidden]\nprocess.roles=controller\nssl.key.password=[hidden]\n\n# environment\n\
         broker.rack=three words of it\n\n# --override\ndefault.replication.factor=2\n\n# Kafka's defaults",
        "\ncontroller.quorum.fetch.timeout.ms=2000\n",
        "\ncontroller.quorum.append.linger.ms=0\n",
        "\n# Replace each [hidden] with its value",
    ] {
        assert!(printed.contains(lines), "{lines}\n{printed}");
    }
    let copy = config_file.folder.path("copy.properties");
    fs::write(&copy, &printed).expect("writes");
    let again = config(&copy, &[]);
    let sorted = |printed: &str| {
        let lines = printed.lines();
        let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
        let mut lines: Vec<String> = lines.map(str::to_owned).collect();
        lines.sort();
        lines
    };
    assert_eq!(sorted(&again), sorted(&printed));
    kraftd::config::Config::load(&copy, &[]).expect("a controller's file");
}
