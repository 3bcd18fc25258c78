//! Splits a file with `process.roles=broker,controller` into two: one for the controller, which kraftd runs,
//! and one for the broker, which Java's Kafka runs beside it. Both are copies of the file, line by line, except
//! for settings that the two cannot share.

use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

use kraftd_base::properties;
use kraftd_node::{
    config::{
        COLOCATED_BROKER, ConfigError, Endpoints, Environment, Identity, OWN_KEYS, Problem, Voter,
        listeners::{Listener, host_port},
        voters::BOOTSTRAP_SERVERS,
    },
    files,
    log::meta_properties::{self, MetaProperties},
};
use kraftd_protocol::NodeId;

use super::{
    SupervisorError,
    file_changes::{Change, leave_out, rewrite, set},
    layout::BROKER_DIR,
    layout::Layout,
};

/// Both files. The broker needs its own id, because controllers and brokers share one range of ids. It also
/// needs its own directories, because `meta.properties` names one node.
pub struct RoleFiles {
    pub controller: RoleFile,
    pub broker: RoleFile,
    /// The node in the original file, with the id, the voters and the directory of the controller.
    pub identity: Identity,
}

/// The configuration file for one role.
pub struct RoleFile {
    pub node_id: NodeId,
    pub listeners: Vec<Listener>,
    pub log_dirs: Vec<String>,
    pub metadata_log_dir: PathBuf,
    /// The content of the file, in Java's encoding ISO 8859-1.
    pub text: Vec<u8>,
}

impl RoleFile {
    /// Writes the file so that only its owner can read it, because it may contain passwords.
    pub fn write(&self, path: &Path) -> Result<(), SupervisorError> {
        let written = files::write_private(path, &self.text);
        written.map_err(|error| SupervisorError::io(format!("write {}", path.display()), error))
    }
}

const CORDONED: &str = "cordoned.log.dirs";

impl RoleFiles {
    /// Splits a file. `identity` was read from the file, the environment and the overrides. `made` is a note
    /// for the header of both files that says how they were created.
    pub fn of(
        path: &Path,
        overrides: &[String],
        environment: &Environment,
        identity: &Identity,
        layout: Layout,
        made: &str,
    ) -> Result<RoleFiles, ConfigError> {
        Original::read(path, overrides, environment, made)?.split(identity, layout, &[])
    }
}

/// The file that is split. It is read once, because an operator may edit it while the node waits for a leader.
pub(super) struct Original {
    /// The content, followed by the settings from the environment and the overrides.
    text: String,
    /// The name of the file and the note for the header.
    origin: String,
}

impl Original {
    pub(super) fn read(
        path: &Path,
        overrides: &[String],
        environment: &Environment,
        made: &str,
    ) -> Result<Original, ConfigError> {
        let keys = environment.keys()?;
        // The text has one character for each byte, so comments in any encoding are preserved.
        let mut text = match files::read_properties(path) {
            Err(error) if error.kind() == ErrorKind::NotFound && environment.can_replace_file() => {
                String::new()
            }
            read => read.map_err(|error| Problem::unreadable(path, error))?,
        };
        let environment = keys.iter().map(|(key, value)| format!("{key}={value}"));
        for assignment in environment.chain(overrides.iter().cloned()) {
            text = format!(
                // The empty line ends a last line with a trailing backslash, which would continue on the next
                // one.
                "{}\n\n{}\n",
                text.trim_end_matches('\n'),
                properties::escape(assignment.trim_start())
            );
        }
        let name = properties::escape(&path.file_name().unwrap_or_default().to_string_lossy());
        let origin = format!("{name} {made}");
        Ok(Original { text, origin })
    }

    /// `known_voters` are those that the quorum has named. There are none before the controller runs.
    pub(super) fn split(
        &self,
        identity: &Identity,
        layout: Layout,
        known_voters: &[Voter],
    ) -> Result<RoleFiles, ConfigError> {
        let (of_controller, of_broker) = listeners(identity)?;
        let own = layout.controller(identity);
        let mut controller = controller_changes(&own, &of_controller)?;
        let mut broker = broker_changes(identity, &of_broker)?;
        let broker_id = match layout {
            Layout::New { broker_id } => {
                let (id, why) = match broker_id {
                    Some(id) => (
                        chosen(id, &identity.voters)?,
                        "as --broker-id says".to_owned(),
                    ),
                    None => derived(identity)?,
                };
                broker.extend(id_changes(identity, id, &why).chain(subdirectories(identity)?));
                id
            }
            Layout::Adopted(_) => {
                controller.extend(id_changes(
                    identity,
                    own.node_id,
                    "the broker keeps the id of the node",
                ));
                controller.extend(voter_changes(&own));
                let dir = own.metadata_log_dir.join(BROKER_DIR).display().to_string();
                broker.push(set(
                    "metadata.log.dir",
                    &dir,
                    "the controller has taken the metadata log",
                ));
                identity.node_id
            }
        };
        controller.extend(identity.is_broker.then(|| {
            set(
                COLOCATED_BROKER,
                &broker_id.to_string(),
                "`kraftd broker can-stop` counts this voter with that broker",
            )
        }));
        if own.voters.is_empty() {
            broker.extend(voter_changes(&with_all_servers(&own, known_voters)?));
        } else {
            broker.push(leave_out(
                BOOTSTRAP_SERVERS,
                "a broker would prefer them to the static voters",
            ));
            if own.node_id != identity.node_id {
                broker.extend(voter_changes(&own));
            }
        }
        let role_file = |node_id: NodeId, what: &str, changes: &[Change], listeners| RoleFile {
            node_id,
            listeners,
            log_dirs: log_dirs(identity, changes),
            metadata_log_dir: metadata_log_dir(identity, changes),
            text: rewrite(
                &self.text,
                &format!(
                    "# {what}. Made from {}.\n# A comment stands above each line that was changed.\n\n",
                    self.origin
                ),
                &identity.values,
                changes,
            ),
        };
        let id = own.node_id;
        Ok(RoleFiles {
            controller: role_file(
                id,
                &format!("Controller {id}, for kraftd"),
                &controller,
                of_controller,
            ),
            broker: role_file(
                broker_id,
                &format!("Broker {broker_id}, for Java's Kafka"),
                &broker,
                of_broker,
            ),
            identity: own,
        })
    }
}

/// Returns the listeners of the controller and those of the broker.
fn listeners(identity: &Identity) -> Result<(Vec<Listener>, Vec<Listener>), ConfigError> {
    let endpoints = Endpoints::of(identity)?;
    let all = endpoints.listeners.iter().cloned();
    Ok(all.partition(|listener| endpoints.is_controllers(listener)))
}

/// Derives the broker's id from the controller's: adds the smallest multiple of 100 that leads from no voter's
/// id to that of another. All hosts compute the same distance, so no two brokers get the same id, and no broker
/// gets the id of a voter.
///
/// If the file does not list this node among the voters, a broker that was formatted before keeps its id.
fn derived(identity: &Identity) -> Result<(NodeId, String), ConfigError> {
    let mut dirs = identity
        .log_dirs
        .iter()
        .filter(|_| identity.own_voter().is_none());
    let formatted = dirs.find_map(|dir| meta_properties::read(&dir.join(BROKER_DIR)).ok()?);
    if let Some(MetaProperties { node_id, .. }) = formatted {
        return Ok((
            node_id,
            "the id with which the broker was formatted".to_owned(),
        ));
    }
    let is_voter = |id: i32| identity.voters.iter().any(|voter| voter.id.0 == id);
    let leads_to_none = |distance: &i32| {
        let moved = identity
            .voters
            .iter()
            .map(|voter| voter.id.0.checked_add(*distance));
        moved
            .into_iter()
            .all(|id| id.is_some_and(|id| !is_voter(id)))
    };
    let distance = (1..=i32::MAX / 100).map(|hundreds| hundreds * 100);
    // Each pair of voters rules out at most one distance.
    let distance = distance
        .take(identity.voters.len().pow(2) + 1)
        .find(leads_to_none);
    let id = distance.and_then(|distance| identity.node_id.0.checked_add(distance));
    match (id, distance) {
        (Some(id), Some(distance)) => {
            let free = if identity.voters.is_empty() {
                ""
            } else {
                "; no voter has it"
            };
            let why =
                format!("the id of its controller plus {distance}, on every host alike{free}");
            Ok((NodeId(id), why))
        }
        _ => Err(ConfigError::invalid(
            "cannot derive an id for the broker from the ids in controller.quorum.voters. Specify one with --broker-id",
        )),
    }
}

fn chosen(id: i32, voters: &[Voter]) -> Result<NodeId, ConfigError> {
    if id < 0 {
        return Err(ConfigError::invalid(format!(
            "--broker-id {id}: a node.id must not be negative"
        )));
    }
    if voters.iter().any(|voter| voter.id.0 == id) {
        Err(ConfigError::invalid(format!(
            "--broker-id {id}: {id} is the id of a voter in controller.quorum.voters. A broker needs a different id"
        )))
    } else {
        Ok(NodeId(id))
    }
}

fn controller_changes(
    identity: &Identity,
    listeners: &[Listener],
) -> Result<Vec<Change>, ConfigError> {
    let first_dir = identity.metadata_log_dir.display().to_string();
    let mut changes = vec![
        set("process.roles", "controller", "kraftd runs this half"),
        set("listeners", &join(listeners), "the controller's alone"),
        advertised(identity, listeners, "the controller's alone")?,
        set(
            identity.values.log_dirs_key(),
            &first_dir,
            "where the metadata log is, as before",
        ),
    ];
    for key in [
        "inter.broker.listener.name",
        "security.inter.broker.protocol",
    ] {
        changes.push(leave_out(key, "only brokers use it"));
    }
    changes.push(leave_out(
        "metadata.log.dir",
        "the same as the only one of log.dirs",
    ));
    changes.push(leave_out(CORDONED, "only brokers use it"));
    let refused = identity.values.only_for_kafka_3();
    changes.extend(refused.map(|key| leave_out(key, "only Kafka 3 accepts this value")));
    changes.extend(early_start(identity, listeners)?);
    Ok(changes)
}

fn broker_changes(identity: &Identity, listeners: &[Listener]) -> Result<Vec<Change>, ConfigError> {
    let mut changes = vec![
        set("process.roles", "broker", "Java's Kafka runs this half"),
        set("listeners", &join(listeners), "the broker's alone"),
        advertised(identity, listeners, "the broker's alone")?,
        leave_out(
            "controller.quorum.auto.join.enable",
            "only controllers join",
        ),
    ];
    let own = OWN_KEYS.iter().copied();
    changes.extend(own.map(|key| leave_out(key, "only kraftd uses it")));
    changes.extend(early_start(identity, listeners)?);
    Ok(changes)
}

fn id_changes(identity: &Identity, id: NodeId, why: &str) -> impl Iterator<Item = Change> {
    let keys = ["node.id", "broker.id"].into_iter();
    keys.filter(|key| identity.values.is_set(key))
        .map(move |key| set(key, &id.to_string(), why))
}

/// Returns the changes that give the broker a subdirectory of each directory.
fn subdirectories(identity: &Identity) -> Result<Vec<Change>, ConfigError> {
    const WHY: &str = "a directory belongs to one node";
    let below = |dir: &PathBuf| dir.join(BROKER_DIR).display().to_string();
    let dirs: Vec<String> = identity.log_dirs.iter().map(below).collect();
    let mut changes = vec![set(identity.values.log_dirs_key(), &dirs.join(","), WHY)];
    if identity.values.text("metadata.log.dir").is_some() {
        changes.push(set(
            "metadata.log.dir",
            &below(&identity.metadata_log_dir),
            WHY,
        ));
    }
    let cordoned = identity.values.list(CORDONED)?;
    if !cordoned.is_empty() {
        let below = |dir: &String| match dir.as_str() {
            "*" => dir.clone(),
            dir => below(&PathBuf::from(dir)),
        };
        let dirs: Vec<String> = cordoned.iter().map(below).collect();
        changes.push(set(CORDONED, &dirs.join(","), WHY));
    }
    Ok(changes)
}

/// Adds the node's own controller and these voters to its bootstrap servers.
///
/// Java's node is a voter and needs none of them, so those in the file may all be stale. A separate broker of Kafka 4.1
/// or earlier asks only these servers after one fetch timeout, even if they name another leader (KAFKA-19354).
fn with_all_servers(node: &Identity, voters: &[Voter]) -> Result<Identity, ConfigError> {
    let own = node.is_controller.then(|| node.voter_endpoint(&[]));
    let own = own.transpose()?.map(|it| (it.host, it.port));
    let voters = voters.iter().map(|it| (it.host.clone(), it.port));
    let mut node = node.clone();
    for address in own.into_iter().chain(voters) {
        if !node.bootstrap_servers.contains(&address) {
            node.bootstrap_servers.push(address);
        }
    }
    Ok(node)
}

/// Returns the changes that name the voters of a controller.
fn voter_changes(controller: &Identity) -> Vec<Change> {
    const VOTERS: &str = "controller.quorum.voters";
    let voters: Vec<String> = controller.voters.iter().map(Voter::to_string).collect();
    if !voters.is_empty() {
        return vec![set(VOTERS, &voters.join(","), "the ids of the controllers")];
    }
    let servers = controller.bootstrap_servers.iter();
    let servers = Vec::from_iter(servers.map(|(host, port)| host_port(host, *port)));
    vec![
        leave_out(VOTERS, "the voters are in the log"),
        set(
            BOOTSTRAP_SERVERS,
            &servers.join(","),
            "these controllers know the voters",
        ),
    ]
}

/// Returns the change of `early.start.listeners`: only the listeners of this role remain.
fn early_start(identity: &Identity, listeners: &[Listener]) -> Result<Option<Change>, ConfigError> {
    const EARLY_START: &str = "early.start.listeners";
    if !identity.values.is_set(EARLY_START) {
        return Ok(None);
    }
    let all = identity.values.list(EARLY_START)?;
    let is_here = |name: &&String| listeners.iter().any(|listener| listener.name == **name);
    let here: Vec<&str> = all.iter().filter(is_here).map(String::as_str).collect();
    let why = "those of this half";
    Ok(Some(if here.is_empty() {
        leave_out(EARLY_START, why)
    } else {
        set(EARLY_START, &here.join(","), why)
    }))
}

/// Returns the change of `advertised.listeners`: only the listeners of this role remain.
fn advertised(
    identity: &Identity,
    listeners: &[Listener],
    why: &str,
) -> Result<Change, ConfigError> {
    let mut all = Endpoints::of(identity)?.advertised;
    all.retain(|listener| listeners.iter().any(|own| own.name == listener.name));
    Ok(Change {
        key: "advertised.listeners".to_owned(),
        value: (!all.is_empty()).then(|| join(&all)),
        why: why.to_owned(),
    })
}

/// Formats listeners as the value of `listeners`.
pub fn join(listeners: &[Listener]) -> String {
    let all: Vec<String> = listeners.iter().map(Listener::to_string).collect();
    all.join(",")
}

/// Returns the new value of a key, if it has one.
fn changed<'a>(key: &str, changes: &'a [Change]) -> Option<&'a str> {
    changes
        .iter()
        .find(|change| change.key == key)?
        .value
        .as_deref()
}

fn log_dirs(identity: &Identity, changes: &[Change]) -> Vec<String> {
    match changed(identity.values.log_dirs_key(), changes) {
        Some(dirs) => dirs.split(',').map(str::to_owned).collect(),
        None => identity
            .log_dirs
            .iter()
            .map(|dir| dir.display().to_string())
            .collect(),
    }
}

fn metadata_log_dir(identity: &Identity, changes: &[Change]) -> PathBuf {
    let own = changed("metadata.log.dir", changes).map(PathBuf::from);
    own.unwrap_or_else(|| log_dirs(identity, changes).into_iter().take(1).collect())
}
