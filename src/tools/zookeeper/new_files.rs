//! Makes the files of a broker and of the controllers from the broker's old file. The controllers' listener is secured
//! like the one on which the old controller reaches the brokers.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use kraftd_base::{
    keys::{
        broker_keys::{BrokerKey, Usage},
        config_defs::UNCLEAN_LEADER_ELECTION_ENABLE,
    },
    properties,
    words::{joined, listed},
};
use kraftd_metadata::State;
use kraftd_node::{
    config::{
        CheckedFile, Endpoints, Environment, Identity, PROVIDERS, Voter, is_removed,
        listeners::{Protocols, own_key, parse_list},
        values::Values,
    },
    files,
};
use kraftd_protocol::NodeId;

use super::{
    Findings, Kind, addresses,
    stamp::{self, Earlier, stamped},
};
use crate::{
    failure::{Outcome, fail},
    supervisor::{
        file_changes::{Change, leave_out, rewrite, set},
        id_offset::lowest,
    },
};

const AUTHORIZER: &str = "authorizer.class.name";
const OLD_AUTHORIZERS: [&str; 2] = [
    "kafka.security.auth.SimpleAclAuthorizer",
    "kafka.security.authorizer.AclAuthorizer",
];
const NEW_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const METADATA_DIR: &str = "metadata.log.dir";
/// In a log directory, a broker ignores only the folders of this topic.
const GUARD_DIR: &str = "__cluster_metadata-1";
const REGISTRATION_TIMEOUT: &str = "initial.broker.registration.timeout.ms";
const VOTERS: &str = "controller.quorum.voters";
const PROTOCOLS: &str = "listener.security.protocol.map";

/// Keys of Kafka 3, each with a key of Kafka 4 that takes its value.
const RENAMED: [(&str, &str); 3] = [
    ("delegation.token.master.key", "delegation.token.secret.key"),
    (
        "log.message.timestamp.difference.max.ms",
        "log.message.timestamp.after.max.ms",
    ),
    (
        "log.message.timestamp.difference.max.ms",
        "log.message.timestamp.before.max.ms",
    ),
];
/// Removed keys whose effect on clients ends with them.
const WITHOUT_SUCCESSOR: [&str; 4] = [
    "log.message.downconversion.enable",
    "log.message.format.version",
    "quota.consumer.default",
    "quota.producer.default",
];

/// Whether the voters are nodes of their own, or brokers.
pub(super) enum Roles {
    Separate,
    Both,
}

impl Roles {
    pub(super) fn of(voters: &[Voter], brokers: &BTreeSet<NodeId>) -> Roles {
        match voters.iter().any(|it| brokers.contains(&it.id)) {
            true => Roles::Both,
            false => Roles::Separate,
        }
    }
}

/// Returns what the controllers of nodes with both roles add to their ids.
pub(super) fn id_offset(voters: &[Voter], brokers: &BTreeSet<NodeId>) -> Outcome<i32> {
    let moving = Vec::from_iter(voters.iter().map(|it| it.id));
    let taken = brokers.iter().chain(&moving).copied().collect();
    Ok(lowest(&moving, &taken).ok_or(
        "No multiple of 100 leads from the ids of the voters to free ids. Choose other voters.",
    )?)
}

pub(super) fn check_authorizer(values: &Values, state: &State, findings: &mut Findings) {
    if values.text(AUTHORIZER).is_none() && !state.acls.is_empty() {
        findings.add(Kind::UnusedAcls, format!("{AUTHORIZER} is not set"));
    }
}

pub struct NewFile {
    /// The name of the file, such as `broker-1.properties`.
    pub name: String,
    /// The content of the file, in Java's encoding ISO 8859-1.
    pub text: Vec<u8>,
    /// What may be printed: the changes to the broker's file, or the settings of a controller.
    pub summary: Vec<String>,
}

impl NewFile {
    /// Whether the operator has edited the file of this name in a directory.
    pub fn is_edited_in(&self, dir: &Path) -> bool {
        self.earlier(dir).is_some_and(|it| it != Earlier::Unedited)
    }

    /// Returns the keys in which the file of this name in a directory differs, if there is such a file.
    pub fn differences_in(&self, dir: &Path) -> BTreeSet<String> {
        let earlier = files::read(&dir.join(&self.name));
        earlier.map_or_else(
            |_| BTreeSet::new(),
            |it| stamp::differing_keys(&it, &self.text),
        )
    }

    fn earlier(&self, dir: &Path) -> Option<Earlier> {
        let path = dir.join(&self.name);
        path.exists()
            .then(|| stamp::compare(&files::read(&path).unwrap_or_default(), &self.text))
    }
}

/// What is known of a broker besides its file.
#[derive(Default)]
pub struct Running<'a> {
    /// The values of `--override` on its command line.
    pub overrides: &'a [String],
    /// The addresses that it has registered in ZooKeeper. Empty if it does not run.
    pub endpoints: &'a [String],
}

/// What the new files are made from.
pub struct NewFiles<'a> {
    pub file: &'a Path,
    /// The values of that file, after its config providers have filled them in.
    pub values: &'a Values,
    pub broker_id: NodeId,
    pub voters: &'a [Voter],
    pub running_brokers: &'a BTreeSet<NodeId>,
    pub state: &'a State,
    pub keeps_kafka_3: bool,
    /// Where the operator may have edited the files of an earlier check.
    pub edited_dir: Option<&'a Path>,
}

impl NewFiles<'_> {
    /// Returns the file of the broker, and then those of the controllers that are nodes of their own.
    pub fn make(&self, findings: &mut Findings) -> Outcome<Vec<NewFile>> {
        self.make_for(&Running::default(), findings)
    }

    /// Like [`NewFiles::make`], but the files must keep what the running broker has.
    pub fn make_for(&self, running: &Running, findings: &mut Findings) -> Outcome<Vec<NewFile>> {
        self.warn(findings);
        // The new files name the config providers, as the old one does.
        let read = |overrides| Values::read(self.file, overrides, &Environment::of_process());
        let (in_file, old) = (read(&[])?, read(running.overrides)?);
        let with_replicas = BTreeSet::from_iter(self.state.brokers.iter().map(|(id, _)| id));
        let brokers = &with_replicas | self.running_brokers;
        let (mut voters, roles) = (self.voters.to_vec(), Roles::of(self.voters, &brokers));
        let own = self.voters.iter().find(|it| it.id == self.broker_id);
        if let Roles::Both = roles {
            let offset = id_offset(self.voters, &with_replicas)?;
            let raised = Vec::from_iter(self.voters.iter().map(|it| it.raised(offset)));
            // A voter whose broker is dead would leave the quorum without a spare.
            let alive = if self.running_brokers.is_empty() {
                &brokers
            } else {
                self.running_brokers
            };
            if let Some(other) = voters.iter().find(|it| !alive.contains(&it.id)) {
                return fail!(
                    "Some voters have the ids of brokers ({}), but voter {} is not a running broker. Choose only running \
                     brokers, or only ids that no broker has.",
                    joined(&brokers),
                    other.id
                );
            }
            if let Some(taken) = raised.iter().find(|it| brokers.contains(&it.id)) {
                return fail!(
                    "A controller would get the id of broker {}. Choose other voters.",
                    taken.id
                );
            }
            if own.is_none() {
                voters = raised;
            }
        }

        let (listener, mut changes) = self.changes(&old, &voters, own.is_some())?;
        let of_controller = own.map(|it| format!("{listener}://{}", it.address()));
        changes.extend(addresses::changes(
            &old,
            of_controller,
            running.endpoints,
            findings,
        ));
        for (key, value) in old.all_set().iter() {
            if in_file.set_text(key) != Some(value) && changes.iter().all(|it| it.key != *key) {
                changes.push(set(key, value, "the broker has this --override"));
            }
        }

        let mut values = BTreeMap::clone(in_file.all_set());
        let mut summary = Vec::new();
        for Change { key, value, .. } in &changes {
            let before = match value {
                Some(value) => values.insert(key.clone(), value.clone()),
                None => values.remove(key),
            };
            if before != *value {
                summary.extend(before.map(|_| format!("- {key}")));
                summary.extend(
                    value
                        .as_ref()
                        .map(|it| format!("+ {}", self.shown(key, it))),
                );
            }
        }
        let text = files::read_properties(self.file)?;
        let mut made = vec![NewFile {
            name: format!("broker-{}.properties", self.broker_id),
            text: stamped(
                &rewrite(&text, "", &in_file, &changes),
                self.broker_id,
                running.overrides,
            ),
            summary,
        }];
        if let Some(broker) = self.check(&made[0], &values, findings) {
            addresses::compare(&broker.values, running.endpoints, findings);
            let dirs = self.values.log_dirs()?;
            for dir in dirs.iter().filter(|it| !broker.log_dirs.contains(it)) {
                findings.add(Kind::OtherDirectories, dir.display().to_string());
            }
        }
        if let Roles::Separate = roles {
            made.extend(
                voters
                    .iter()
                    .map(|it| self.controller(it, &listener, &values, running, findings)),
            );
        }
        Ok(made)
    }

    fn warn(&self, findings: &mut Findings) {
        let (values, file) = (self.values, self.file.display());
        for key in WITHOUT_SUCCESSOR.iter().filter(|it| values.is_set(it)) {
            findings.add(Kind::IgnoredSettings, format!("{file}: {key}"));
        }
        for key in values.only_for_kafka_3() {
            findings.add(
                Kind::refused_by_kafka_4(self.keeps_kafka_3),
                format!("{file}: {key}"),
            );
        }
        if values
            .boolean(UNCLEAN_LEADER_ELECTION_ENABLE)
            .is_ok_and(|it| it)
        {
            findings.add(
                Kind::UncleanElectionsInFile,
                format!("{file}: {UNCLEAN_LEADER_ELECTION_ENABLE}"),
            );
        }
        let stopped = self
            .state
            .brokers
            .iter()
            .filter(|(id, _)| !self.running_brokers.contains(id));
        for (id, _) in stopped.filter(|_| !self.running_brokers.is_empty()) {
            findings.add(Kind::StoppedBrokers, id.to_string());
        }
        check_authorizer(values, self.state, findings);
    }

    /// Returns the name of the controllers' listener, and the changes to the file, except those of addresses.
    fn changes(
        &self,
        old: &Values,
        voters: &[Voter],
        is_voter: bool,
    ) -> Outcome<(String, Vec<Change>)> {
        const KRAFT: &str = "KRaft mode needs it";
        let mut changes = Vec::new();
        for key in old.all_set().keys() {
            if is_removed(key) || key == "broker.id" || key.starts_with("authorizer.zookeeper.") {
                changes.push(leave_out(key, "KRaft mode or Kafka 4 does not use it"));
            }
        }
        for (from, to) in RENAMED.into_iter().filter(|(_, to)| !old.is_set(to)) {
            changes.extend(
                old.text(from)
                    .map(|it| set(to, it, &format!("it replaces {from}"))),
            );
        }
        if old
            .text(AUTHORIZER)
            .is_some_and(|it| OLD_AUTHORIZERS.contains(&it))
        {
            changes.push(set(
                AUTHORIZER,
                NEW_AUTHORIZER,
                "this one reads the ACLs in the metadata",
            ));
        }
        let protocols = Protocols::of(self.values)?;
        let name = ["CONTROLLER", "KRAFT"]
            .into_iter()
            .find(|it| protocols.get(it).is_none());
        let name =
            name.ok_or("The broker has listeners named CONTROLLER and KRAFT. Rename one of them.")?;
        let roles = if is_voter {
            "broker,controller"
        } else {
            "broker"
        };
        changes.extend([
            set("process.roles", roles, KRAFT),
            set(
                "node.id",
                &self.broker_id.to_string(),
                "the id of the broker",
            ),
            set(VOTERS, &joined(voters), KRAFT),
            set("controller.listener.names", name, KRAFT),
        ]);
        changes.extend(jmx_reporter(old));

        if !old.is_set(METADATA_DIR) {
            let dir = old
                .log_dirs()?
                .into_iter()
                .next()
                .unwrap_or_default()
                .join(GUARD_DIR);
            let why = "--prepare creates it, so an unprepared broker cannot start and set its partitions aside";
            changes.push(set(METADATA_DIR, &dir.display().to_string(), why));
        }
        if !old.is_set(REGISTRATION_TIMEOUT) {
            let why = "a broker that gives up waiting for the controllers forgets which messages \
                       were deleted";
            changes.push(set(REGISTRATION_TIMEOUT, &i32::MAX.to_string(), why));
        }
        changes.extend(self.security(old, name, &protocols)?);
        Ok((name.to_owned(), changes))
    }

    /// Returns the changes that secure the controllers' listener like the one that the old controller has used.
    fn security(
        &self,
        old: &Values,
        listener: &str,
        protocols: &Protocols,
    ) -> Outcome<Vec<Change>> {
        let keys = [
            "control.plane.listener.name",
            "inter.broker.listener.name",
            "security.inter.broker.protocol",
        ];
        let model = keys.iter().find_map(|key| self.values.text(key));
        let model = model.unwrap_or("PLAINTEXT").to_uppercase();
        let protocol = protocols.get(&model);
        let protocol =
            protocol.ok_or_else(|| format!("{PROTOCOLS} lacks the listener {model}."))?;
        let map = old
            .text(PROTOCOLS)
            .unwrap_or_default()
            .trim_end_matches([',', ' ']);
        let map = format!("{map},{listener}:{protocol}");
        let mut values = BTreeMap::from([(PROTOCOLS.to_owned(), map.as_str())]);
        for (key, value) in old.all_set().iter() {
            let end = key.strip_prefix(&own_key(&model, ""));
            values.extend(end.map(|end| (own_key(listener, end), value.as_str())));
        }
        if protocol.starts_with("SASL") {
            let mechanism = old
                .text("sasl.mechanism.inter.broker.protocol")
                .unwrap_or("GSSAPI");
            values.insert(own_key(listener, "sasl.enabled.mechanisms"), mechanism);
            values.insert("sasl.mechanism.controller.protocol".to_owned(), mechanism);
        }
        let why = format!("as for the listener {model}");
        Ok(values
            .iter()
            .map(|(key, value)| set(key, value, &why))
            .collect())
    }

    /// Returns the file of a controller, with those values of the broker's new file that a controller uses.
    fn controller(
        &self,
        voter: &Voter,
        listener: &str,
        of_broker: &BTreeMap<String, String>,
        running: &Running,
        findings: &mut Findings,
    ) -> NewFile {
        let refused = Vec::from_iter(self.values.only_for_kafka_3());
        let mut values = of_broker.clone();
        values.retain(|key, _| match BrokerKey::named(key) {
            _ if ["advertised.listeners", "log.dir", METADATA_DIR].contains(&key.as_str()) => false,
            // Its limits are meant for clients.
            _ if key.starts_with("max.connection") || refused.contains(&key.as_str()) => false,
            Some(known) => matches!(
                known.usage,
                Usage::Controller | Usage::JavaClass | Usage::JavaSecurity
            ),
            None => [
                PROVIDERS,
                &own_key(listener, ""),
                "super.users",
                "allow.everyone.if.no.acl.found",
            ]
            .iter()
            .any(|start| key.starts_with(start)),
        });
        let own = [
            ("process.roles", "controller".to_owned()),
            ("node.id", voter.id.to_string()),
            ("listeners", format!("{listener}://{}", voter.address())),
            ("log.dirs", "/var/lib/kraftd".to_owned()),
        ];
        values.extend(own.map(|(key, value)| (key.to_owned(), value)));
        let name = format!("controller-{}.properties", voter.id);
        let line = |(key, value): (&String, &String)| {
            format!(
                "{}={}\n",
                properties::escape(key),
                properties::escape(value)
            )
        };
        let file = NewFile {
            name,
            text: stamped(
                values.iter().map(line).collect::<String>().as_bytes(),
                self.broker_id,
                running.overrides,
            ),
            summary: values
                .iter()
                .map(|(key, value)| self.shown(key, value))
                .collect(),
        };
        if Some(voter) == self.voters.first() || self.edited(&file).is_some() {
            self.check(&file, &values, findings);
        }
        file
    }

    fn edited(&self, file: &NewFile) -> Option<PathBuf> {
        let dir = self.edited_dir.filter(|dir| file.is_edited_in(dir))?;
        Some(dir.join(&file.name))
    }

    /// Checks a file as the operator has edited it, or else with the values that it would get. Returns its node, if it
    /// could start.
    fn check(
        &self,
        file: &NewFile,
        made: &BTreeMap<String, String>,
        findings: &mut Findings,
    ) -> Option<Identity> {
        let (name, environment) = (&file.name, Environment::of_process());
        if let Some(dir) = self.edited_dir
            && file.earlier(dir) == Some(Earlier::Outdated)
        {
            let keys = listed(file.differences_in(dir));
            findings.add(Kind::OutdatedFiles, format!("{name} differs in {keys}"));
        }
        let values = match self.edited(file) {
            Some(edited) => Values::load(&edited, &[], &environment),
            None => Values::resolved(made.clone(), &environment),
        };
        let mut refuse = |why: String| findings.add(Kind::InvalidFiles, format!("{name}: {why}"));
        let identity = match values.and_then(CheckedFile::of) {
            Ok(checked) => checked.identity,
            Err(error) => {
                error
                    .problems
                    .iter()
                    .for_each(|it| refuse(it.on_one_line()));
                return None;
            }
        };
        if joined(&identity.voters) != made[VOTERS] {
            refuse(format!(
                "its voters differ from --voters. Set {VOTERS}={}",
                made[VOTERS]
            ));
        }
        if identity.is_broker && identity.node_id != self.broker_id {
            refuse(format!(
                "a broker must keep its id. Set node.id={}",
                self.broker_id
            ));
        }
        if identity.is_controller && is_open(&identity) && is_secured(self.values) {
            findings.add(Kind::OpenListener, name);
        }
        Some(identity)
    }

    fn shown(&self, key: &str, value: &str) -> String {
        let value = match key {
            "super.users" | "allow.everyone.if.no.acl.found" => value.to_owned(),
            _ => self.values.safe_to_print(key, value),
        };
        format!("{}={}", properties::escape(key), properties::escape(&value))
    }
}

/// Returns whether a broker has an authorizer, or a listener with TLS or SASL.
fn is_secured(broker: &Values) -> bool {
    let listeners = Protocols::of(broker)
        .ok()
        .and_then(|it| parse_list(broker, "listeners", &it, true).ok());
    let mut listeners = listeners.into_iter().flatten();
    broker.text(AUTHORIZER).is_some() || listeners.any(|it| it.security_protocol != "PLAINTEXT")
}

/// Returns whether a controller serves clients that have neither a login nor a certificate.
fn is_open(controller: &Identity) -> bool {
    Endpoints::of(controller).is_ok_and(|endpoints| {
        endpoints.controller_listeners().any(|listener| {
            let own = controller.values.with_prefix(&own_key(&listener.name, ""));
            match listener.security_protocol.as_str() {
                "SSL" => own.text("ssl.client.auth") != Some("required"),
                protocol => !protocol.starts_with("SASL"),
            }
        })
    })
}

/// Kafka 3 adds its JMX reporter to any list of reporters. Kafka 4 does not.
fn jmx_reporter(old: &Values) -> Option<Change> {
    const KEY: &str = "metric.reporters";
    const CLASS: &str = "org.apache.kafka.common.metrics.JmxReporter";
    let list = old.set_text(KEY).filter(|it| !it.contains(CLASS))?;
    let is_added = old.own_boolean("auto.include.jmx.reporter", true) == Ok(true);
    let classes = list.split(',').map(str::trim).filter(|it| !it.is_empty());
    is_added.then(|| {
        set(
            KEY,
            &joined(classes.chain([CLASS])),
            "Kafka 4 no longer adds the JMX reporter",
        )
    })
}
