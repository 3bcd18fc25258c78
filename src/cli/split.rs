//! `kraftd split FILE`: splits a file with `process.roles=broker,controller` into one for kraftd and one for Java's
//! Kafka.

use std::{
    fs,
    path::{Path, PathBuf},
};

use kraftd::{
    config::{CheckedFile, Environment, Identity},
    console::{complain, say},
    failure::{Outcome, fail},
    files, installation,
    log::{kafka, meta_properties},
    supervisor::{
        layout::Layout,
        role_files::{RoleFile, RoleFiles, join},
        stored_node::of_java,
    },
    words::shell_word,
};

/// The words in the first line of each new file.
const MADE: &str = "by `kraftd split`";

#[derive(clap::Args)]
pub struct Arguments {
    /// The configuration file of a node with both roles.
    file: PathBuf,
    /// The directory for controller.properties and broker.properties. Default: the directory of FILE.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// The node.id of the broker. Default: the controller's id plus 100, or plus the next multiple of 100 that avoids
    /// the ids of the voters.
    #[arg(long, value_name = "ID")]
    broker_id: Option<i32>,
    /// Replace existing files that have different content.
    #[arg(long)]
    overwrite: bool,
}

pub fn run(arguments: &Arguments) -> Outcome {
    let file = &arguments.file;
    let CheckedFile { identity, warnings } = CheckedFile::load(file)?;
    if !(identity.is_broker && identity.is_controller) {
        return fail!(
            "{}: process.roles={} has only one role. Only a file with process.roles=broker,controller \
             can be split",
            file.display(),
            identity.values.text("process.roles").unwrap_or_default()
        );
    }
    for warning in warnings {
        complain!("{}: {warning}", file.display());
    }
    let environment = Environment::of_process();
    let layout = match (Layout::read(&identity)?, arguments.broker_id) {
        (Layout::New { .. }, broker_id) => Layout::New { broker_id },
        (adopted, None) => adopted,
        (_, Some(_)) => {
            return fail!("--broker-id: the broker of an adopted node keeps its id");
        }
    };
    let role_files = RoleFiles::of(file, &[], &environment, &identity, layout, MADE);
    let role_files = role_files.map_err(|error| format!("{}: {error}", file.display()))?;
    let dir = arguments.out.as_deref();
    let dir = dir.unwrap_or_else(|| file.parent().unwrap_or(Path::new("")));
    let [controller, broker] = paths(arguments, dir);
    let written = [
        (&controller, &role_files.controller),
        (&broker, &role_files.broker),
    ];
    if !arguments.overwrite {
        written
            .iter()
            .try_for_each(|(path, role_file)| refuse_to_replace(path, role_file))?;
    }
    fs::create_dir_all(dir).map_err(|error| format!("cannot create {}: {error}", dir.display()))?;
    for (path, role_file) in written {
        role_file.write(path)?;
    }
    say!(
        "{}: process.roles=controller, {}",
        controller.display(),
        describe(&role_files.controller)
    );
    say!(
        "{}: process.roles=broker, {}",
        broker.display(),
        describe(&role_files.broker)
    );
    report_existing_data(file, &identity, layout)?;
    let (controller, broker) = (
        shell_word(controller.display()),
        shell_word(broker.display()),
    );
    let kraftd = installation::program();
    say!(
        "\nFormat both with the cluster id that all nodes share, and start them:\n\
         \x20 {kraftd} storage format -g -t CLUSTER_ID -r RELEASE -c {controller}\n\
         \x20 {kraftd} storage format -g -t CLUSTER_ID -r RELEASE -c {broker}\n\
         \x20 {kraftd} server {controller}\n\
         \x20 KAFKA/bin/kafka-server-start.sh {broker}\n\
         KAFKA is the folder of Java's Kafka, 3.3 or later. RELEASE is that of your oldest broker, such as 3.9."
    );
    Ok(())
}

/// Returns the paths of the two new files. Kafka ships files with the plain names beside `server.properties`. If one of
/// those is there, both names begin with that of the original file.
fn paths(arguments: &Arguments, dir: &Path) -> [PathBuf; 2] {
    let named = |prefix: &str| {
        ["controller", "broker"].map(|role| dir.join(format!("{prefix}{role}.properties")))
    };
    let is_foreign = |path: &PathBuf| {
        path.exists()
            && !files::read(path).is_ok_and(|text| String::from_utf8_lossy(&text).contains(MADE))
    };
    let is_chosen = arguments.out.is_some() || arguments.overwrite;
    let stem = arguments
        .file
        .file_stem()
        .unwrap_or_default()
        .to_string_lossy();
    let (plain, prefixed) = (named(""), named(&format!("{stem}-")));
    let was_prefixed = prefixed
        .iter()
        .any(|path| path.exists() && !is_foreign(path));
    match was_prefixed || !is_chosen && plain.iter().any(is_foreign) {
        true => prefixed,
        false => plain,
    }
}

/// Refuses to replace an existing file with other content.
fn refuse_to_replace(path: &Path, role_file: &RoleFile) -> Outcome {
    match files::read(path).map(|found| found == role_file.text) {
        Ok(true) => Ok(()),
        Err(_) if !path.is_file() => Ok(()),
        Ok(false) | Err(_) => fail!(
            "{} already exists, so nothing was written. Use --out to choose another directory, or --overwrite to \
             replace it.",
            path.display()
        ),
    }
}

fn describe(role_file: &RoleFile) -> String {
    format!(
        "node.id={}, listeners={}, log.dirs={}",
        role_file.node_id,
        join(&role_file.listeners),
        role_file.log_dirs.join(",")
    )
}

/// Warns about existing data, which the split does not move.
fn report_existing_data(file: &Path, identity: &Identity, layout: Layout) -> Outcome {
    for dir in identity.all_dirs() {
        let found = meta_properties::read(&dir)?;
        let Some(found) = found else { continue };
        say!(
            "\n{} is formatted for cluster {}: format the broker with the same cluster id.",
            dir.display(),
            found.cluster_id
        );
        if let Layout::New { .. } = layout
            && let Some(partition) = kafka::partition_of_java(&dir)
        {
            let way = of_java(&partition, file, &identity.metadata_log_dir);
            say!("{way} Then split the file again, with --overwrite.");
        }
    }
    Ok(())
}
