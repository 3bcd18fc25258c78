//! `kraftd import-zookeeper`: moves a cluster from ZooKeeper to kraftd in one stop.

use std::{
    fs,
    path::{Path, PathBuf},
};

use clap::ArgGroup;
use kraftd::{
    config::{CheckedFile, Environment, Identity, Voter, ZooKeeper, values::Values, voters},
    console::say,
    failure::{Outcome, fail},
    files::write_private,
    inspect,
    log::zookeeper::{Format, Note},
    protocol::NodeId,
    security::Secret,
    words::{bytes, counted, listed, shell_word},
    zookeeper::{
        self, Findings, Import, Kind, NewFile, NewFiles, Options, Running, folders,
        prepare::StoppedNode,
    },
};

use super::progress::Bar;

const STEPS: &str = "\
The steps, which ZOOKEEPER.md in the manual explains:
  1. On each broker, while the cluster runs:
       kraftd import-zookeeper --check FILE --voters VOTERS --new-files DIR
  2. Stop all brokers. Then, on one of them:
       kraftd import-zookeeper FILE --output BACKUP
  3. Stop ZooKeeper, or else disable the old brokers. On each broker and each controller:
       kraftd import-zookeeper NEW_FILE --prepare BACKUP
  4. Start the controllers, and then the brokers, with Kafka 3.9 or later.
  5. Run each kafka-delete-records.sh command that step 3 has printed.
Until a broker starts, --undo brings the old cluster back.";

const KAFKA_4: &str = "\
Kafka 4 refuses clients before Kafka 2.1, and by default also messages whose timestamps are over an hour ahead.
ZooKeeper does not know your clients, so check them yourself.";

const AS_THE_BROKER: &str =
    "Run this command on the broker's host, with each --override of its command line.";

const POINT_OF_NO_RETURN: &str = "\
Point of no return: the first start of a broker in KRaft mode. Until then, --undo on each broker brings the old
cluster back. Prepare all nodes with this import before you start one.";

#[derive(clap::Args)]
#[command(after_help = STEPS, group = ArgGroup::new("step").required(true))]
pub struct Arguments {
    /// The old file of a broker. Add the files of brokers that have another password.encoder.secret. With --prepare and
    /// --undo: the new file of this node.
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
    /// List what will move, the obstacles, and the new files. The cluster may be running.
    #[arg(long, group = "step")]
    check: bool,
    /// Write the metadata to this file. All brokers must have stopped.
    #[arg(long, value_name = "BACKUP", group = "step")]
    output: Option<PathBuf>,
    /// Prepare this stopped broker or controller with the file of --output.
    #[arg(long, value_name = "BACKUP", group = "step")]
    prepare: Option<PathBuf>,
    /// Let this prepared broker run on ZooKeeper again.
    #[arg(long, group = "step")]
    undo: bool,
    /// With --check: the future controllers, as ID@HOST:PORT,... The ids of brokers make nodes with both roles.
    #[arg(long, value_name = "VOTERS", conflicts_with_all = ["output", "prepare", "undo"])]
    voters: Option<String>,
    /// With --check: write the new files into this directory.
    #[arg(long, value_name = "DIR", requires = "voters", conflicts_with_all = ["output", "prepare", "undo"])]
    new_files: Option<PathBuf>,
    /// The brokers will run Kafka 3.9, so accept settings that Kafka 4 refuses.
    #[arg(long = "keep-kafka-3", conflicts_with_all = ["prepare", "undo"])]
    keeps_kafka_3: bool,
    /// With --prepare: accept folders that are not replicas of this broker. Kafka renames them to *-stray.
    #[arg(long, conflicts_with_all = ["check", "output", "undo"])]
    accept_strays: bool,
    /// Accept that this broker lacks folders of partitions for which it is not in sync. It will copy them.
    #[arg(long, conflicts_with_all = ["output", "undo"])]
    accept_missing: bool,
    /// Leave behind the znodes in Kafka's paths that kraftd does not know.
    #[arg(long, conflicts_with_all = ["prepare", "undo"])]
    accept_unknown: bool,
    /// Override a property of the first FILE, as the node's command line does. May be repeated.
    #[arg(long = "override", value_name = "PROPERTY=VALUE")]
    overrides: Vec<String>,
}

impl Arguments {
    fn accept_in(&self, findings: &mut Findings) {
        if self.accept_missing {
            findings.accept(Kind::MissingCopies);
        }
        if self.accept_unknown {
            findings.accept(Kind::Unknown);
        }
    }
}

pub fn run(arguments: &Arguments) -> Outcome {
    match (&arguments.output, &arguments.files[..]) {
        (Some(output), _) => write(arguments, output),
        (None, _) if arguments.check => check(arguments),
        (None, [file]) => change_node(arguments, file),
        (None, _) => fail!("Specify one FILE: the new file of this node."),
    }
}

/// A cluster on ZooKeeper, as the first file names it.
struct Cluster {
    values: Values,
    /// The address of ZooKeeper in commands.
    address: String,
    import: Import,
    /// Whether a broker has started or stopped while ZooKeeper was read.
    has_changed: bool,
}

impl Cluster {
    fn read(arguments: &Arguments) -> Outcome<Cluster> {
        let load = |(at, file): (usize, &PathBuf)| {
            let overrides = if at == 0 {
                &arguments.overrides[..]
            } else {
                &[]
            };
            Values::load(file, overrides, &Environment::of_process()).map_err(|it| it.in_file(file))
        };
        let mut all: Vec<Values> = arguments
            .files
            .iter()
            .enumerate()
            .map(load)
            .collect::<Result<_, _>>()?;
        let keys = ["password.encoder.secret", "password.encoder.old.secret"];
        let options = Options {
            secrets: all
                .iter()
                .flat_map(|it| keys.map(|key| it.text(key)))
                .flatten()
                .map(Secret::new)
                .collect(),
            keeps_kafka_3: arguments.keeps_kafka_3,
        };
        let values = all.swap_remove(0);
        let settings = ZooKeeper::of(&values).map_err(|it| it.in_file(&arguments.files[0]))?;
        let bar = Bar::new("Reading ZooKeeper");
        let (tree, has_changed) = zookeeper::read(&settings, &|part| bar.set(part))?;
        let mut import = zookeeper::convert(tree, &options);
        check_cluster_id(&values, &import.cluster_id)?;
        arguments.accept_in(&mut import.findings);
        let key = "authorizer.zookeeper.url";
        if values.text(key).is_some_and(|it| it != settings.connect) {
            import.findings.add(Kind::OtherAclStore, key);
        }
        Ok(Cluster {
            values,
            address: shell_word(&settings.connect),
            import,
            has_changed,
        })
    }

    fn summary(&self) -> String {
        let Import {
            cluster_id,
            counts,
            content,
            ..
        } = &self.import;
        let count = |record, noun| counted(counts.get(record).copied().unwrap_or_default(), noun);
        format!(
            "Cluster {cluster_id} has:\n  {} with {} on {}\n  {}, {}, {}, {} and {}\n  producer ids below {}",
            count("Topic", "topic"),
            count("Partition", "partition"),
            count("RegisterBroker", "broker"),
            count("Config", "dynamic setting"),
            count("ClientQuota", "quota"),
            count("UserScramCredential", "SCRAM credential"),
            count("AccessControlEntry", "ACL"),
            count("DelegationToken", "delegation token"),
            content.state.producer_ids.next()
        )
    }
}

fn check(arguments: &Arguments) -> Outcome {
    let typed = arguments.voters.as_deref().map(parse_voters).transpose()?;
    let mut cluster = Cluster::read(arguments)?;
    say!("{}", cluster.summary());
    let Import {
        content,
        running_brokers,
        endpoints,
        findings,
        ..
    } = &mut cluster.import;
    let (dirs, state) = (cluster.values.log_dirs()?, &content.state);
    let broker_id = broker_id(&cluster.values, &dirs)?;
    if findings.lacks_partitions() {
        say!("The import is incomplete, so the folders of broker {broker_id} were not checked.");
    } else if dirs.iter().any(|it| it.exists()) {
        let folders = folders::examine(&dirs, broker_id, state, findings)?;
        folders
            .strays
            .iter()
            .for_each(|it| findings.add(Kind::Strays, it));
        say!(
            "Broker {broker_id} will keep {}.",
            counted(folders.kept.len(), "partition folder")
        );
    } else if state.brokers.get(broker_id).is_none() && !running_brokers.contains(&broker_id) {
        return fail!(
            "Broker {broker_id} is not running, has no replicas, and has no directory here. {AS_THE_BROKER}"
        );
    } else {
        say!(
            "The directories of broker {broker_id} are not on this host, so its folders were not checked."
        );
    }
    if running_brokers.is_empty() {
        say!("No broker is running, so this check cannot tell which ones are dead.");
    }
    let highest = state
        .brokers
        .iter()
        .map(|(id, _)| id)
        .chain(running_brokers.iter().copied())
        .max();
    let voters =
        typed.unwrap_or_else(|| example_voters(highest.unwrap_or(broker_id).max(broker_id)));
    let files = NewFiles {
        file: &arguments.files[0],
        values: &cluster.values,
        broker_id,
        voters: &voters,
        running_brokers,
        state,
        keeps_kafka_3: arguments.keeps_kafka_3,
        edited_dir: arguments.new_files.as_deref(),
    };
    let running = Running {
        overrides: &arguments.overrides,
        endpoints: endpoints.get(&broker_id).map_or(&[], Vec::as_slice),
    };
    let files = files.make_for(&running, findings)?;
    say!(
        "\nChanges to the file of broker {broker_id}:\n  {}",
        files[0].summary.join("\n  ")
    );
    if let Some(first) = files.get(1) {
        say!(
            "\nThe file of controller {}:\n  {}",
            voters[0].id,
            first.summary.join("\n  ")
        );
    }
    match &arguments.new_files {
        Some(dir) => write_files(dir, &files)?,
        None => say!(
            "\nTo write these files, name your controllers with --voters, and add --new-files DIR."
        ),
    }
    say!("{}", findings.text(&cluster.address));
    if !arguments.keeps_kafka_3 {
        say!("{KAFKA_4}\n");
    }
    match findings.obstacles() {
        0 => say!("No obstacle was found. The cluster was not changed."),
        count => {
            return fail!(
                "Found {}. The cluster was not changed.",
                counted(count, "obstacle")
            );
        }
    }
    Ok(())
}

fn parse_voters(text: &str) -> Outcome<Vec<Voter>> {
    let values = Values::of([("controller.quorum.voters".to_owned(), text.to_owned())].into());
    let voters = voters::parse(&values).map_err(|it| it.within("--voters"))?;
    Ok(Some(voters)
        .filter(|it| !it.is_empty())
        .ok_or("--voters is empty. Specify ID@HOST:PORT,...")?)
}

/// Returns three voters whose ids leave room for further brokers.
fn example_voters(highest: NodeId) -> Vec<Voter> {
    let first = (highest.0 / 1000).saturating_add(3).saturating_mul(1000);
    let voter = |number: i32| Voter {
        id: NodeId(first.saturating_add(number)),
        host: format!("controller-{number}"),
        port: 9093,
    };
    (1..=3).map(voter).collect()
}

/// Fails if a directory of the broker belongs to another cluster than the one that was read.
fn check_cluster_id(values: &Values, in_zookeeper: &str) -> Outcome {
    for dir in values.log_dirs()? {
        if let Ok(Format::ZooKeeper {
            cluster_id: Some(id),
            ..
        }) = Note::first_format(&dir)
            && ![&id, ""].contains(&in_zookeeper)
        {
            return fail!(
                "{} belongs to cluster {}, but zookeeper.connect leads to cluster {in_zookeeper}. \
                 {AS_THE_BROKER}",
                dir.display(),
                id.escape_debug()
            );
        }
    }
    Ok(())
}

/// Returns the id in the file, or the one that the broker has generated.
fn broker_id(values: &Values, dirs: &[PathBuf]) -> Outcome<NodeId> {
    let in_file = values
        .set_text("broker.id")
        .and_then(|it| NodeId(it.parse().ok()?).known());
    let stored = || {
        dirs.iter().find_map(|dir| match Note::first_format(dir) {
            Ok(Format::ZooKeeper { broker_id, .. }) => Some(broker_id),
            _ => None,
        })
    };
    if let Some((in_file, stored)) = in_file.zip(stored()).filter(|(one, other)| one != other) {
        return fail!(
            "The file has broker.id={in_file}, but the meta.properties in its log.dirs has \
             broker.id={stored}. {AS_THE_BROKER}"
        );
    }
    let id = in_file.or_else(stored);
    Ok(id.ok_or(
        "The file has no valid broker.id. Run this command on the host of the broker, as its user.",
    )?)
}

/// Keeps a file that the operator has edited.
fn write_files(dir: &Path, files: &[NewFile]) -> Outcome {
    say!("");
    for file @ NewFile { name, text, .. } in files {
        let path = dir.join(name);
        let keys = file.differences_in(dir);
        let with_keys = |words| match keys.is_empty() {
            true => String::new(),
            false => format!(" {words} {}.", listed(&keys)),
        };
        if file.is_edited_in(dir) {
            say!(
                "Kept {}.{}",
                path.display(),
                with_keys("A new file would differ in")
            );
            continue;
        }
        let written = fs::create_dir_all(dir).and_then(|()| write_private(&path, text));
        written.map_err(|error| format!("Cannot write {}: {error}.", path.display()))?;
        say!(
            "Wrote {}.{}",
            path.display(),
            with_keys("Changed settings:")
        );
    }
    Ok(())
}

fn write(arguments: &Arguments, output: &Path) -> Outcome {
    const NOT_WRITTEN: &str = "No file was written.";
    let mut cluster = Cluster::read(arguments).map_err(|it| format!("{it}\n{NOT_WRITTEN}"))?;
    say!("{}", cluster.summary());
    let Import {
        cluster_id,
        content,
        running_brokers,
        findings,
        ..
    } = &mut cluster.import;
    if !running_brokers.is_empty() {
        findings.add(Kind::RunningBrokers, listed(&*running_brokers));
    } else if cluster.has_changed {
        findings.add(
            Kind::RunningBrokers,
            "one that has started or stopped while ZooKeeper was read",
        );
    }
    say!("{}", findings.text(&cluster.address));
    if let count @ 1.. = findings.obstacles() {
        return fail!("Found {}. {NOT_WRITTEN}", counted(count, "obstacle"));
    }
    let bar = Bar::new("Writing and verifying");
    let size = inspect::backup::write_import(output, content, cluster_id, &|part| bar.set(part))?;
    drop(bar);
    say!(
        "Wrote and verified import {} as {} ({}). It can hold passwords.\n\
         Stop ZooKeeper now, or disable the old brokers: if one runs on it again, this file is out of date.\n\
         Then copy the file to each broker and controller, and run there:\n  kraftd import-zookeeper NEW_FILE --prepare {}",
        content.id.offset,
        output.display(),
        bytes(size),
        shell_word(output.display())
    );
    Ok(())
}

fn load_new_file(file: &Path, overrides: &[String]) -> Outcome<Identity> {
    let is_old = |it: Values| !it.is_set("process.roles") && it.is_set("zookeeper.connect");
    match CheckedFile::load_with(file, overrides) {
        Ok(checked) => Ok(checked.identity),
        Err(_) if Values::read(file, &[], &Environment::of_process()).is_ok_and(is_old) => fail!(
            "{} is the old file. Specify the new one, which `--check --voters VOTERS --new-files DIR` writes.",
            file.display()
        ),
        Err(error) => Err(error.into()),
    }
}

fn change_node(arguments: &Arguments, file: &Path) -> Outcome {
    let identity = load_new_file(file, &arguments.overrides)?;
    let id = identity.node_id;
    let node =
        StoppedNode::open(file, &identity).map_err(|it| format!("Nothing was changed. {it}"))?;
    let Some(backup) = &arguments.prepare else {
        match identity.is_broker {
            true if node.undo()? => say!(
                "Broker {id} is as it was on ZooKeeper. When --undo has succeeded on all prepared brokers, start ZooKeeper.\n\
                 Then start the brokers with their old files and their old release."
            ),
            true => say!("Broker {id} is not prepared, so there is nothing to undo."),
            false => say!(
                "Controller {id} keeps its import. Leave it stopped. For a second attempt, prepare it again."
            ),
        }
        return Ok(());
    };
    let mut findings = Findings::default();
    arguments.accept_in(&mut findings);
    let prepared = node.prepare(backup, arguments.accept_strays, &mut findings)?;
    if let Some(text) = findings.text("ZOOKEEPER").strip_prefix('\n') {
        say!("{text}");
    }
    let prepared =
        prepared.ok_or_else(|| format!("Broker {id} was not prepared. Nothing was changed."))?;
    let number = prepared.number;
    if identity.is_broker {
        let kept = counted(prepared.kept_folders, "partition folder");
        say!("Prepared broker {id} with import {number}. It keeps {kept}.");
    }
    if prepared.added_topic_ids > 0 {
        say!(
            "Added the topic id to {}.",
            counted(prepared.added_topic_ids, "folder")
        );
    }
    if let Some(id) = prepared.controller_id {
        say!("Prepared controller {id} with import {number}. Use kraftd to start it.");
    }
    say!("{POINT_OF_NO_RETURN}");
    if let Some(path) = prepared.deleted_records {
        say!(
            "\nWarning: If a start of broker {id} fails, Kafka forgets which messages were \
             deleted, and serves them again.\n  \
             When all brokers run, and before the clients return, repeat those deletions:\n    \
             kafka-delete-records.sh --bootstrap-server HOST:PORT --offset-json-file {}",
            shell_word(path.display())
        );
    }
    Ok(())
}
