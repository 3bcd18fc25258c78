//! Finds contradictions between the files of all nodes, and obstacles on this machine. It finds everything at once,
//! before any node is started, and changes nothing. [`live_quorum`] examines a running quorum instead.

mod adopted_voters;
mod broker_rules;
mod cluster_rules;
mod handshakes;
mod live_nodes;
pub mod live_quorum;
mod machine;
mod names;
mod scram_users;

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use kraftd_node::{
    config::{
        CheckedFile, Environment, Monitoring, Problem, Voter, Warning, java_classes,
        listeners::{self, Listener, Protocols, in_order, is_any},
        monitor_warnings,
        values::Values,
        voters,
    },
    log::LogError,
};
use kraftd_protocol::{
    NodeId,
    hosts::{Spread, is_local},
};

use self::names::Names;
use crate::supervisor::{
    java_kafka::{JavaKafka, JavaKafkaError},
    layout::Layout,
    role_files::RoleFiles,
    stored_node::StoredNode,
};

pub fn files(files: &[&Path]) -> Findings {
    files_in(files, |_| Environment::of_process())
}

/// Checks each file in the environment that `environment_of` returns for it.
pub fn files_in(files: &[&Path], environment_of: impl Fn(&Path) -> Environment) -> Findings {
    let mut findings = Findings::default();
    let mut nodes: Vec<CheckedNode> = files
        .iter()
        .filter_map(|file| CheckedNode::read(file, environment_of(file), &mut findings))
        .collect();
    adopted_voters::check(&mut nodes, &mut findings);
    let names = Names::of(&nodes);
    cluster_rules::check(&nodes, &names, &mut findings);
    broker_rules::check(&nodes, &names, &mut findings);
    machine::check(&nodes, &names, &mut findings);
    findings
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    Error,
    Warning,
}

/// The problems found, grouped by file when they are printed.
#[derive(Default)]
pub struct Findings {
    found: Vec<(PathBuf, Severity, String)>,
    /// What could not be checked on this machine.
    pub notes: BTreeSet<&'static str>,
}

impl Findings {
    /// Adds a problem that prevents a node from starting or makes it do something unintended.
    pub fn error(&mut self, file: &Path, text: impl Into<String>) {
        self.add(file, Severity::Error, text.into());
    }

    /// Adds a setting that is valid, but probably a mistake.
    pub fn warning(&mut self, file: &Path, text: impl Into<String>) {
        self.add(file, Severity::Warning, text.into());
    }

    /// Adds a finding, unless another rule has already added it.
    fn add(&mut self, file: &Path, severity: Severity, text: String) {
        let finding = (file.to_owned(), severity, text);
        if !self.found.contains(&finding) {
            self.found.push(finding);
        }
    }

    fn problems(&mut self, file: &Path, problems: &[Problem]) {
        for problem in problems {
            self.error(file, one_line(problem));
        }
    }

    fn warnings(&mut self, file: &Path, warnings: &[Warning]) {
        for warning in warnings {
            self.warning(file, sentence(&warning.text));
        }
    }

    pub fn of(&self, file: &Path, severity: Severity) -> impl Iterator<Item = &str> {
        let found = self
            .found
            .iter()
            .filter(move |(at, found, _)| at == file && *found == severity);
        found.map(|(.., text)| text.as_str())
    }

    pub fn count(&self, severity: Severity) -> usize {
        self.found
            .iter()
            .filter(|(_, found, _)| *found == severity)
            .count()
    }
}

/// Formats a problem and its hint as sentences on one line.
pub(crate) fn one_line(problem: &Problem) -> String {
    let message = sentence(&problem.message);
    match &problem.hint {
        None => message,
        Some(hint) => {
            let mut letters = hint.chars();
            let first = letters.next().map(|first| first.to_uppercase().to_string());
            let rest = letters.as_str();
            format!(
                "{message} {}",
                sentence(&(first.unwrap_or_default() + rest))
            )
        }
    }
}

fn sentence(text: &str) -> String {
    let text = text.replace('\n', " ");
    if text.ends_with(['.', '?', '!']) {
        text
    } else {
        text + "."
    }
}

/// The settings of a node, as far as its file can be parsed. An error in one setting does not hide errors in
/// others.
pub(crate) struct CheckedNode<'a> {
    pub file: &'a Path,
    pub values: Values,
    pub is_broker: bool,
    pub is_controller: bool,
    pub id: Option<NodeId>,
    /// The id of the broker that runs beside the controller of the same file, if it is not `id`.
    pub broker_id: Option<NodeId>,
    pub voters: Vec<Voter>,
    /// By how much an adoption has raised the ids of the static voters, if a directory on this machine shows one.
    pub id_offset: Option<i32>,
    pub protocols: Option<Protocols>,
    pub listeners: Vec<Listener>,
    pub advertised: Vec<Listener>,
    /// Where a controller serves HTTP.
    pub monitoring: Option<Monitoring>,
    pub log_dirs: Vec<PathBuf>,
    pub metadata_log_dir: Option<PathBuf>,
}

impl<'a> CheckedNode<'a> {
    /// Reads a file, and reports the problems of this file alone.
    fn read(
        file: &'a Path,
        environment: Environment,
        findings: &mut Findings,
    ) -> Option<CheckedNode<'a>> {
        let values = match Values::load(file, &[], &environment) {
            Ok(values) => values,
            Err(error) => {
                findings.problems(file, &error.problems);
                // A config provider may need files that exist only on the host of the node.
                Values::read(file, &[], &environment).ok()?
            }
        };
        let roles = values.list("process.roles").unwrap_or_default();
        let is = |role: &str| roles.iter().any(|other| other == role);
        let mut node = CheckedNode {
            file,
            is_broker: is("broker"),
            is_controller: is("controller"),
            id: None,
            broker_id: None,
            id_offset: None,
            voters: voters::parse(&values).unwrap_or_default(),
            protocols: Protocols::of(&values).ok(),
            listeners: Vec::new(),
            advertised: Vec::new(),
            monitoring: None,
            log_dirs: values.log_dirs().unwrap_or_default(),
            metadata_log_dir: values.metadata_log_dir(),
            values,
        };
        let values = &node.values;
        node.monitoring = Monitoring::of(values).ok().filter(|_| is("controller"));
        let id = ["node.id", "broker.id"].into_iter();
        let id = id
            .filter(|key| values.is_set(key))
            .find_map(|key| values.number(key, 0).ok());
        node.id = id.map(NodeId);
        if let Some(protocols) = &node.protocols {
            let parse = |key: &str, distinct: bool| {
                listeners::parse_list(values, key, protocols, distinct).unwrap_or_default()
            };
            node.listeners = parse("listeners", true);
            node.advertised = parse("advertised.listeners", false);
        }
        node.validate(&environment, findings);
        Some(node)
    }

    /// Applies the checks that a node does at its start.
    fn validate(&mut self, environment: &Environment, findings: &mut Findings) {
        let (file, values) = (self.file, &self.values);
        findings.warnings(file, &values.warnings);
        findings.warnings(file, &environment.unknown_variables());
        let checked = CheckedFile::of(values.clone()).and_then(|checked| {
            findings.warnings(file, &checked.warnings);
            let identity = checked.identity;
            let has_both_roles = identity.is_broker && identity.is_controller;
            // The check of the directories reports a note that cannot be read.
            let layout = Layout::read(&identity).unwrap_or(Layout::of(None));
            if let Layout::Adopted(adoption) = layout
                && !adoption.has_voters_in_log
            {
                self.id_offset = Some(adoption.id_offset(identity.node_id));
            }
            let role_files = has_both_roles
                .then(|| RoleFiles::of(file, &[], environment, &identity, layout, ""));
            role_files.transpose()
        });
        match checked {
            Ok(role_files) => {
                let broker_id = role_files.map(|role_files| role_files.broker.node_id);
                self.broker_id = broker_id.filter(|id| Some(*id) != self.id);
            }
            Err(error) => findings.problems(file, &error.problems),
        }
        let has_both_roles = self.is_broker && self.is_controller;
        if has_both_roles && let Err(error @ JavaKafkaError::TooOld(_)) = JavaKafka::find(None) {
            findings.error(file, error.to_string());
        }
        // Check these even if there are other errors.
        if self.is_controller {
            findings.problems(file, &java_classes(&self.values));
            findings.warnings(file, &monitor_warnings(&self.values));
        }
    }

    /// Returns what this machine's directories say about the node, if the file names any.
    fn stored(&self) -> Option<Result<StoredNode, LogError>> {
        let dir = self.metadata_log_dir.as_ref()?;
        Some(StoredNode::read(self.is_broker, dir, &self.log_dirs))
    }

    /// Returns the entry of this controller in `controller.quorum.voters`, which the other controllers use.
    pub(crate) fn own_voter(&self) -> Option<&Voter> {
        let id = self.id.filter(|_| self.is_controller)?;
        self.voters.iter().find(|voter| voter.id == id)
    }

    /// Returns the listeners of this controller, in the order of `controller.listener.names`.
    pub(crate) fn controller_listeners(&self) -> Vec<&Listener> {
        let names = self.values.list("controller.listener.names");
        let names = names
            .ok()
            .filter(|_| self.is_controller)
            .unwrap_or_default();
        in_order(&self.listeners, &names).collect()
    }

    /// Returns the listener on which other controllers reach this one.
    pub(crate) fn controller_listener(&self) -> Option<&Listener> {
        self.controller_listeners().first().copied()
    }

    /// Returns the name of this node's host, if the file contains it. Any other name wins over `localhost`.
    pub(crate) fn host(&self) -> Option<&str> {
        let told = self.advertised.iter().chain(&self.listeners);
        let told = told.map(|listener| listener.host.as_str());
        let voter = self.own_voter().map(|voter| voter.host.as_str());
        let told = told.filter(|host| !is_any(host));
        voter
            .filter(|host| !is_any(host))
            .or(told.min_by_key(|host| is_local(host)))
    }

    /// Returns on how many machines the controllers run, according to this file.
    fn spread_of_quorum(&self) -> Spread {
        let servers = voters::bootstrap_servers(&self.values).unwrap_or_default();
        let voters = self.voters.iter().map(|it| it.host.as_str());
        Spread::of(voters.chain(servers.iter().map(|(host, _)| host.as_str())))
    }

    /// Returns every host that the file names, with the property that names it.
    pub(crate) fn hosts(&self) -> Vec<(&'static str, String)> {
        let voters = self
            .voters
            .iter()
            .map(|voter| ("controller.quorum.voters", &voter.host));
        let listeners = self
            .listeners
            .iter()
            .map(|listener| ("listeners", &listener.host));
        let advertised = self.advertised.iter();
        let advertised = advertised.map(|listener| ("advertised.listeners", &listener.host));
        let named = voters.chain(listeners).chain(advertised);
        let named = named.map(|(key, host)| (key, host.clone()));
        let servers = voters::bootstrap_servers(&self.values).unwrap_or_default();
        let servers = servers
            .into_iter()
            .map(|(host, _)| (voters::BOOTSTRAP_SERVERS, host));
        named
            .chain(servers)
            .filter(|(_, host)| !is_any(host))
            .collect()
    }
}
