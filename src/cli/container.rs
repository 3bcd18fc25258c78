//! `kraftd container`: the command and the health check of kraftd's image. It is configured like apache/kafka:
//! variables set keys, and win over a mounted file. The first start formats the directory.

use std::{
    env, fs,
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process,
    time::Duration,
};

use clap::{Parser, Subcommand};
use kraftd::{
    client::connection::Connector,
    config::{IMAGE_FILE, IMAGE_VOLUME, Identity},
    console::{self, complain},
    failure::{Outcome, fail},
    log::meta_properties,
    mounts::{Mounts, Place},
    server::signals::Startup,
    status::Reporter,
};
use rustix::{
    fs::{Access, access},
    io::Errno,
    process::{getgid, getuid},
};

use super::{node_file, storage::format, variable};

/// That of apache/kafka.
const DEFAULT_CLUSTER_ID: &str = "5L6g3nShT-eMCtK--X86sw";
const FIRST_VOTERS: &str = "KRAFTD_INITIAL_CONTROLLERS";
const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Subcommand)]
pub enum Command {
    /// Format the directory if it is new, and run the controller.
    Start,
    /// Succeed if the controller responds, and its disk is not stalled. The quorum need not have a leader.
    Health {
        /// The configuration file of the node.
        #[arg(short, long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
}

#[derive(Parser)]
struct Format {
    #[command(flatten)]
    arguments: format::Arguments,
}

pub fn run(command: Command) -> Outcome {
    match command {
        Command::Start => start(),
        Command::Health { config } => check_health(config.as_deref()),
    }
}

fn start() -> Outcome {
    // The first process of a container would miss a signal without a handler.
    let _startup = Startup::begin()?;
    let node = Identity::load_available(IMAGE_FILE.as_ref(), &[])?;
    check_access(&node.metadata_log_dir)?;
    let stored = meta_properties::read(&node.metadata_log_dir)?;
    check_mounts(&node, stored.is_some())?;
    let options = format_options(
        variable,
        stored.map(|it| it.cluster_id),
        !node.voters.is_empty(),
    )?;
    let words = ["format", "--ignore-formatted", "--config", IMAGE_FILE].map(str::to_owned);
    format::run(Format::try_parse_from(words.into_iter().chain(options))?.arguments)?;
    console::flush();
    // Commands find a node by this command line.
    let error = process::Command::new(env::current_exe()?)
        .args(["server", IMAGE_FILE])
        .exec();
    fail!("cannot start the server: {error}")
}

/// Fails if the volume belongs to another user.
fn check_access(dir: &Path) -> Outcome {
    let existing = dir.ancestors().find(|it| it.exists()).unwrap_or(dir);
    if access(existing, Access::WRITE_OK) != Err(Errno::ACCESS) {
        return Ok(());
    }
    let (user, group) = (getuid().as_raw(), getgid().as_raw());
    fail!(
        "User {user} may not write to {}. In Kubernetes, set securityContext.fsGroup in the pod. Under Docker, or for a \
         hostPath, run `chown -R {user}:{group}` on the folder that you have mounted.",
        existing.display()
    )
}

/// Fails if a format would leave a log behind, or if the directory misses the volume that is meant for it.
fn check_mounts(node: &Identity, is_formatted: bool) -> Outcome {
    let mounts =
        Mounts::of_process().map_err(|error| format!("cannot list the mounts: {error}"))?;
    let dir = &node.metadata_log_dir;
    let (shown, key) = match node.values.is_set("metadata.log.dir") {
        true => (dir.display(), "KAFKA_METADATA_LOG_DIR"),
        false => (dir.display(), "KAFKA_LOG_DIRS"),
    };
    if !is_formatted && let Some(other) = mounts.logs_of(node.node_id).first() {
        let other = other.display();
        return fail!(
            "{shown} is not formatted, but {other} has the metadata log of this node. If you have put that log aside on \
             purpose, rename its meta.properties. Otherwise set {key}={other}."
        );
    }
    let existing = dir.ancestors().find_map(|it| fs::canonicalize(it).ok());
    match mounts.place_of(existing.as_ref().unwrap_or(dir), IMAGE_VOLUME.as_ref()) {
        Place::Mounted => Ok(()),
        Place::Misses(mount) => fail!(
            "{shown} is not in your mount at {}, so the next container would start without the metadata. {}. If this \
             node has run before, first copy its directory into your volume. It is in this container, or in the \
             anonymous volume of an earlier one.",
            mount.display(),
            way_into(mount, dir, key)
        ),
        Place::Temporary => {
            complain!(
                "warning: you have mounted no volume for {shown}, so a new container may start without the metadata. To \
                 keep it, first save a backup (`kraftd backup`) outside this container. Then stop the container, copy that \
                 directory into a volume, and mount the volume there"
            );
            Ok(())
        }
    }
}

/// Says how `dir` gets into this mount. A mount above the image's volume must move, because that volume may hide a log.
fn way_into(mount: &Path, dir: &Path, key: &str) -> String {
    if mount.starts_with(IMAGE_VOLUME) {
        format!("Set {key}={}", mount.display())
    } else if dir.starts_with(IMAGE_VOLUME) {
        format!("Move the mount to {IMAGE_VOLUME}")
    } else {
        format!("Move the mount to {IMAGE_VOLUME}, and set {key} to that path")
    }
}

/// Returns the options of `storage format`. `stored_id` is the cluster id of a directory that is formatted already.
fn format_options(
    variable: impl Fn(&str) -> Option<String>,
    stored_id: Option<String>,
    has_static_voters: bool,
) -> Outcome<Vec<String>> {
    // A formatted directory has its voters and its release.
    let (first_voters, release) = match stored_id {
        Some(_) => (Some("none".to_owned()), None),
        None => (variable(FIRST_VOTERS), variable("KRAFTD_RELEASE_VERSION")),
    };
    let quorum = match first_voters.as_deref() {
        None | Some("none") if has_static_voters => None,
        Some("none") => Some("--no-initial-controllers".to_owned()),
        Some("standalone") => Some("--standalone".to_owned()),
        Some(list) if list.contains('@') => Some(format!("--initial-controllers={list}")),
        None | Some(_) => {
            return fail!(
                "A new controller needs KAFKA_CONTROLLER_QUORUM_VOTERS for a static quorum, or {FIRST_VOTERS} for a dynamic \
                 one. Set that to `standalone` to found a quorum alone, to `none` to join one, or to the first voters as \
                 ID@HOST:PORT:DIRECTORY_ID,..."
            );
        }
    };
    let id = variable("CLUSTER_ID").or(stored_id);
    let id = format!(
        "--cluster-id={}",
        id.as_deref().unwrap_or(DEFAULT_CLUSTER_ID)
    );
    let release = release.map(|it| format!("--release-version={it}"));
    Ok([Some(id), quorum, release].into_iter().flatten().collect())
}

fn check_health(file: Option<&Path>) -> Outcome {
    let file = node_file::named_or_found(file, "container health")?;
    let node = file.values().and_then(Identity::of)?;
    let id = node.node_id;
    let connector = Connector::of(&node, HEALTH_TIMEOUT);
    let report = Reporter::new(&file.path, node, None).report(&connector);
    // Some file systems cannot have the socket by which a node reports itself.
    let responds = report
        .voters
        .iter()
        .any(|it| it.id == id && it.error.is_none());
    match report.node {
        Some(node) if node.has_stalled_disk() => fail!("The disk of controller {id} is stalled."),
        None if !responds => fail!("Controller {id} does not respond. Run `kraftd status`."),
        Some(_) | None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(variables: &[(&str, &str)], stored_id: Option<&str>, is_static: bool) -> String {
        let variable = |name: &str| Some(variables.iter().find(|it| it.0 == name)?.1.to_owned());
        let options = format_options(variable, stored_id.map(str::to_owned), is_static);
        options.map_or_else(|error| error.to_string(), |it| it.join(" "))
    }

    #[test]
    fn variables_found_or_join_a_quorum() {
        assert_eq!(
            options(&[], None, true),
            format!("--cluster-id={DEFAULT_CLUSTER_ID}")
        );
        for (value, option) in [
            ("standalone", "--standalone"),
            ("none", "--no-initial-controllers"),
            ("1@a:9093:x", "--initial-controllers=1@a:9093:x"),
        ] {
            let variables = [
                ("CLUSTER_ID", "c"),
                (FIRST_VOTERS, value),
                ("KRAFTD_RELEASE_VERSION", "3.9"),
            ];
            assert_eq!(
                options(&variables, None, false),
                format!("--cluster-id=c {option} --release-version=3.9")
            );
        }
        for variables in [&[][..], &[(FIRST_VOTERS, "yes")]] {
            assert!(options(variables, None, false).contains(FIRST_VOTERS));
        }
    }

    #[test]
    fn no_remedy_leads_to_a_directory_beside_the_images_volume() {
        let way = |mount: &str, dir: &str| way_into(mount.as_ref(), dir.as_ref(), "KEY");
        assert_eq!(way(IMAGE_VOLUME, "/tmp/a"), "Set KEY=/var/lib/kafka/data");
        let moves = "Move the mount to /var/lib/kafka/data";
        assert_eq!(way("/var/lib/kafka", "/var/lib/kafka/data/a"), moves);
        assert_eq!(
            way("/var/lib", "/tmp/a"),
            format!("{moves}, and set KEY to that path")
        );
    }

    #[test]
    fn a_formatted_directory_founds_nothing() {
        let variables = [
            (FIRST_VOTERS, "standalone"),
            ("KRAFTD_RELEASE_VERSION", "9.9"),
        ];
        assert_eq!(options(&variables, Some("old"), true), "--cluster-id=old");
        assert_eq!(
            options(&variables, Some("old"), false),
            "--cluster-id=old --no-initial-controllers"
        );
        // The format then refuses the directory.
        assert_eq!(
            options(&[("CLUSTER_ID", "new")], Some("old"), true),
            "--cluster-id=new"
        );
    }
}
