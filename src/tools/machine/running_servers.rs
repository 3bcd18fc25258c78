//! Finds the servers that run on this machine, kraftd's and Java's, by parsing the command lines of all processes.

use std::{
    collections::BTreeSet,
    fs, iter,
    path::{Path, PathBuf},
};

use clap::Parser;
use kraftd_node::{
    config::{ConfigError, Environment, Identity, JavaCommand, SERVER_CLASS, values::Values},
    log::{adopted, directory, directory::LOCK_NAME, meta_properties},
    procfs::{self, Stat},
};
use kraftd_protocol::NodeId;
use rustix::process::{Pid, geteuid, getpid};
use serde::{Deserialize, Serialize};

use super::{LAUNCHED_NAME, LAUNCHER, ServerArguments, read_with_timeout};
use crate::supervisor::{as_owner, combined, stored_node::StoredNode};

pub struct Process {
    pub pid: Pid,
    /// The start time, which distinguishes this process from a later one with the same id.
    started: u64,
    parent: Option<Pid>,
    pub server: Option<Server>,
    place: Place,
}

/// The role of a process in the supervision of nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    /// It may start other nodes, and stops them itself.
    Supervisor,
    /// Its parent is a supervisor, unless that has been killed.
    Supervised,
    Other,
}

/// A running `kraftd server FILE` or `java ... kafka.Kafka FILE`. Only [`Server::node`] reads the file.
#[derive(Clone)]
pub struct Server {
    pub kind: Kind,
    /// The path of its file. Relative if this user may not see the working directory of the process.
    pub file: PathBuf,
    pub overrides: Vec<String>,
    pub pid: Pid,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Kraftd,
    Java,
}

/// The node that a server runs.
#[derive(Serialize, Deserialize)]
pub struct RunningNode {
    pub id: NodeId,
    pub roles: BTreeSet<String>,
    /// Whether this is the Java broker of a node with both roles, whose controller is run by kraftd.
    pub is_combined_broker: bool,
    /// The id of its controller or its broker, if that is not `id`.
    pub second_id: Option<NodeId>,
}

/// The maximum size of a configuration file. Any process can look like a server and name a huge file.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// Returns all processes of the machine.
pub fn all() -> Vec<Process> {
    procfs::pids().filter_map(process).collect()
}

/// Returns the other servers that have files open in this directory, or in its metadata log.
pub(crate) fn using(dir: &Path) -> impl Iterator<Item = Server> {
    let servers = all().into_iter().filter_map(|it| it.server);
    servers.filter(move |it| it.uses(dir))
}

/// Returns the process with this id, if it exists.
pub fn process(pid: Pid) -> Option<Process> {
    let Stat {
        parent, started, ..
    } = procfs::stat(pid)?;
    // The directory comes first. If the process exits meanwhile, it has no command line either. In the other order, its
    // file would keep a relative name, and could be taken for a file in the directory of this process.
    let directory = procfs::working_directory(pid);
    let command_line = procfs::command_line(pid);
    let mut words: Vec<&str> = command_line.iter().map(String::as_str).collect();
    if words.first() == Some(&LAUNCHED_NAME) {
        words.splice(..1, ["kraftd", LAUNCHER]);
    }
    Some(Process {
        pid,
        started,
        parent,
        server: Server::of(pid, &words, directory.as_deref()),
        place: Place::of(&words),
    })
}

/// Returns the servers of one kind on this machine, except those in containers. For a node with both roles, returns
/// only the supervisor.
pub fn servers(kind: Kind) -> Vec<Server> {
    let all = all();
    let runs_itself = |process: &&Process| process.is(kind) && !process.is_part_of_node(&all);
    let servers = all.iter().filter(runs_itself);
    servers
        .filter_map(|process| process.server.clone())
        .filter(|server| !procfs::is_in_container(server.pid))
        .collect()
}

impl Place {
    fn of(words: &[&str]) -> Place {
        match (server_arguments(words), after_kraftd(words)) {
            (
                Some(ServerArguments {
                    supervised: true, ..
                }),
                _,
            )
            | (_, ["tethered", ..]) => Place::Supervised,
            (Some(_), _) | (_, ["quickstart", ..]) => Place::Supervisor,
            _ => Place::Other,
        }
    }
}

/// Returns the arguments of a process with the name `kraftd`, and none of any other.
fn after_kraftd<'a>(words: &'a [&'a str]) -> &'a [&'a str] {
    match words {
        [program, arguments @ ..] if Path::new(program).ends_with("kraftd") => arguments,
        _ => &[],
    }
}

/// A launcher that runs a node counts as `kraftd server`.
fn server_arguments(words: &[&str]) -> Option<ServerArguments> {
    let arguments = match after_kraftd(words) {
        ["server", arguments @ ..] => arguments,
        [LAUNCHER, for_java @ ..] => {
            JavaCommand::parse(for_java)
                .filter(|(_, class, _)| *class == SERVER_CLASS)?
                .2
        }
        _ => return None,
    };
    ServerArguments::try_parse_from(["server"].iter().chain(arguments)).ok()
}

impl Process {
    pub fn runs(&self) -> bool {
        procfs::stat(self.pid).is_some_and(|stat| stat.runs() && stat.started == self.started)
    }

    /// Returns the supervisor of this process: a `kraftd server` with both roles or a `kraftd quickstart`. The
    /// supervisor stops this process gracefully, and may restart it.
    pub fn supervisor<'a>(&'a self, all: &'a [Process]) -> Option<&'a Process> {
        let parent = self.supervised(all)?.parent(all);
        parent.filter(|parent| parent.place == Place::Supervisor)
    }

    /// Whether a supervisor has started this process. That may have been killed since.
    pub(super) fn is_supervised(&self, all: &[Process]) -> bool {
        self.supervised(all).is_some()
    }

    /// Returns the child of a supervisor among this process and its ancestors.
    fn supervised<'a>(&'a self, all: &'a [Process]) -> Option<&'a Process> {
        // The list is not a consistent snapshot, so the parents could form a cycle.
        let mut ancestors = iter::successors(Some(self), |it| it.parent(all)).take(all.len());
        ancestors.find(|process| process.place == Place::Supervised)
    }

    fn parent<'a>(&self, all: &'a [Process]) -> Option<&'a Process> {
        all.iter().find(|other| Some(other.pid) == self.parent)
    }

    /// Whether this process is the controller or the broker of a node with both roles, which another server
    /// supervises.
    pub fn is_part_of_node(&self, all: &[Process]) -> bool {
        let supervisor = self.supervisor(all);
        supervisor.is_some_and(|supervisor| supervisor.server.is_some())
    }

    pub fn is(&self, kind: Kind) -> bool {
        self.server
            .as_ref()
            .is_some_and(|server| server.kind == kind)
    }

    /// Describes the process to users.
    pub fn describe(&self) -> String {
        let pid = self.pid.as_raw_nonzero();
        let process = match as_owner::user(self.pid).map(as_owner::user_name) {
            Some(owner) => format!("process {pid} of {owner}"),
            None => format!("process {pid}"),
        };
        match &self.server {
            Some(server) => format!("{process} ({})", server.describe()),
            None => process,
        }
    }
}

impl Server {
    fn of(pid: Pid, words: &[&str], directory: Option<&Path>) -> Option<Server> {
        let (kind, file, overrides) = match words.first()?.rsplit('/').next()? {
            "kraftd" => Server::of_kraftd(words)?,
            "java" => Server::of_java(words)?,
            _ => return None,
        };
        Some(Server {
            kind,
            file: directory.map_or(file.clone(), |directory| directory.join(file)),
            overrides,
            pid,
        })
    }

    fn of_kraftd(words: &[&str]) -> Option<(Kind, PathBuf, Vec<String>)> {
        let arguments = server_arguments(words)?;
        let file = arguments.file.filter(|_| !arguments.check)?;
        Some((Kind::Kraftd, file, arguments.overrides))
    }

    fn of_java(words: &[&str]) -> Option<(Kind, PathBuf, Vec<String>)> {
        let class = words.iter().position(|word| *word == SERVER_CLASS)?;
        let (file, options) = words.get(class + 1..)?.split_first()?;
        let overrides = options.windows(2).filter(|pair| pair[0] == "--override");
        let overrides = overrides.map(|pair| pair[1].to_owned()).collect();
        Some((Kind::Java, PathBuf::from(file), overrides))
    }

    /// Whether its file is accessible from here and may be a configuration, or whether its variables replace the file.
    pub fn names_configuration(&self) -> bool {
        let may_be = match fs::metadata(&self.file) {
            Ok(found) => found.is_file() && found.len() <= MAX_FILE_BYTES,
            Err(_) => Environment::of(self.pid.as_raw_nonzero().get()).can_replace_file(),
        };
        may_be && self.file.is_absolute()
    }

    /// Reads which node the server is. If this is root, the file is read with the rights of the process's
    /// owner.
    pub fn node(&self) -> Result<RunningNode, String> {
        if procfs::is_in_container(self.pid) {
            return Err("it runs in a container".to_owned());
        }
        if !as_owner::is_needed(self.pid) {
            return self.read_node();
        }
        let pid = self.pid.as_raw_nonzero().to_string();
        let printed = as_owner::output(self.pid, &["node-of", &pid]);
        let printed = printed.map_err(|error| {
            format!("cannot read the file as the owner of the process: {error}")
        })?;
        let node: Result<RunningNode, String> =
            serde_json::from_str(&printed).map_err(|error| {
                format!("cannot read the file as the owner of the process: {error}")
            })?;
        node
    }

    /// Returns the id of the node whose log directory the process has locked. The supervisor of a node with both roles
    /// locks the directory itself (`supervisor/combined`), other servers a file in it.
    fn id_in_locked_directory(&self) -> Option<NodeId> {
        let open = fs::read_dir(format!("/proc/{}/fd", self.pid.as_raw_nonzero())).ok()?;
        let files = open
            .flatten()
            .filter_map(|file| fs::read_link(file.path()).ok());
        let mut directories = files.filter_map(|file| {
            if file.ends_with(LOCK_NAME) {
                file.parent().map(Path::to_owned)
            } else {
                file.is_dir().then_some(file)
            }
        });
        let read = |dir: PathBuf| {
            read_with_timeout(move || {
                meta_properties::read(adopted::node_dir(&dir))
                    .ok()
                    .flatten()
            })
        };
        let found = directories.find_map(|dir| read(dir).flatten());
        found.map(|found| found.node_id)
    }

    /// Reads which node the server is, with the rights of this process. The file may have changed since the start, for
    /// example to start another node from it. So the id comes from the log directory, if possible.
    pub fn read_node(&self) -> Result<RunningNode, String> {
        let mut node = self.node_in_file()?;
        if let Some(id) = self.id_in_locked_directory() {
            node.id = id;
        }
        Ok(node)
    }

    fn node_in_file(&self) -> Result<RunningNode, String> {
        if !self.file.is_absolute() {
            return Err("no permission to see the working directory of the process".to_owned());
        }
        let (file, overrides) = (&self.file, &self.overrides);
        match fs::metadata(file) {
            Ok(found) if !found.is_file() => {
                Err(format!("{} is not a regular file", file.display()))
            }
            Ok(found) if found.len() > MAX_FILE_BYTES => Err(format!(
                "{} has {} bytes, but a configuration file may have at most {MAX_FILE_BYTES}",
                file.display(),
                found.len()
            )),
            _ if self.kind == Kind::Kraftd => {
                let identity = values_of(self.pid, file, overrides).and_then(Identity::of);
                identity
                    .map(RunningNode::of)
                    .map_err(|error| error.to_string())
            }
            _ => {
                let values = Values::read(file, overrides, &Environment::default());
                let node = values.and_then(|values| {
                    RunningNode::of_java(&values, combined::is_generated_for_broker(file))
                });
                node.map_err(|problem| problem.to_string())
            }
        }
    }

    /// Whether it has files open in a node's `metadata.log.dir`. The lock does not tell that: Java gives it up when its
    /// broker has stopped, while its controller still writes. This process does not count: it may have its text log
    /// there.
    pub fn uses(&self, dir: &Path) -> bool {
        self.pid != getpid()
            && [dir, &dir.join(directory::NAME)]
                .iter()
                .any(|dir| procfs::has_open_file_in(self.pid, dir))
    }

    /// Whether this is the Java broker of a node with both roles, whose controller is run by kraftd.
    pub fn is_combined_broker(&self) -> bool {
        let may_be = self.kind == Kind::Java && self.file.ends_with(combined::BROKER_FILE);
        may_be && self.node().is_ok_and(|node| node.is_combined_broker)
    }

    fn describe(&self) -> String {
        let file = self.file.display();
        match self.node() {
            Ok(node) => format!("node {}, {file}", node.id),
            Err(_) => file.to_string(),
        }
    }
}

impl RunningNode {
    fn of(identity: Identity) -> RunningNode {
        let roles = [
            ("broker", identity.is_broker),
            ("controller", identity.is_controller),
        ];
        let roles = roles.into_iter().filter(|(_, has)| *has);
        RunningNode {
            id: identity.node_id,
            roles: roles.map(|(role, _)| role.to_owned()).collect(),
            is_combined_broker: false,
            second_id: read_with_timeout(move || StoredNode::of(&identity).ok()?.second_id())
                .flatten(),
        }
    }

    /// Reads the node of a Java server. Java itself validates the rest of the file.
    fn of_java(
        values: &Values,
        is_combined_broker: bool,
    ) -> Result<RunningNode, kraftd_node::config::Problem> {
        Ok(RunningNode {
            id: NodeId(values.number("node.id", 0)?),
            roles: values.list("process.roles")?.into_iter().collect(),
            is_combined_broker,
            second_id: None,
        })
    }
}

/// Returns the configuration that a process has read, including its environment if this user may see it. Config
/// providers in the files of other users are not run.
fn values_of(pid: Pid, file: &Path, overrides: &[String]) -> Result<Values, ConfigError> {
    let environment = Environment::of(pid.as_raw_nonzero().get());
    if as_owner::user(pid) == Some(geteuid().as_raw()) {
        Values::load_available(file, overrides, &environment)
    } else {
        Ok(Values::read(file, overrides, &environment)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_huge_file_is_not_a_configuration() {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("server.properties");
        let file = fs::File::create(&path).expect("creates");
        let words = ["kraftd", "server", "server.properties"];
        let pid = rustix::process::getpid();
        let server = Server::of(pid, &words, Some(folder.path())).expect("a server");
        assert!(server.names_configuration());
        file.set_len(1 << 40).expect("a sparse file");
        assert!(!server.names_configuration());
    }
}
