//! The node that is adopted or given back, and the checks that come before any change.

use std::{
    collections::BTreeSet,
    path::{Display, Path},
    time::Duration,
};

use kraftd_base::words::listed;
use kraftd_node::{
    client::{
        connection::Connector,
        probe::{self, Probe},
        quorum::voters_of,
        target::Target,
    },
    config::{Config, Environment, Identity, Voter},
    log::{
        adopted::{self, Adoption, Handover, Stage},
        directory,
        ensemble::Ensemble,
        kafka,
        lost_majority::Survivor,
        meta_properties::MetaProperties,
        snapshot_file,
    },
    server::security::Tls,
    status,
    transport::PeerError,
};
use kraftd_protocol::{
    NodeId,
    control_records::{ControlRecord, VotersRecord},
};

use super::Task;
use crate::{
    failure::{Outcome, fail},
    inspect::Replica,
    inspect::cluster_id_of,
    machine::{
        advice_for_owner,
        running_servers::{self, Kind},
    },
    supervisor::{
        id_offset,
        java_kafka::JavaKafka,
        layout::Layout,
        stored_node::{NodeKind, StoredNode, without_log},
    },
    voters::quorum::{ANSWER_TIMEOUT, Quorum},
};

/// The variables with which operators configure the JVM of a broker.
const JVM_VARIABLES: [&str; 5] = [
    "KAFKA_OPTS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_JMX_OPTS",
    "JMX_PORT",
];
/// Kafka's start script sets this itself.
const DEFAULT_HEAP: &str = "-Xmx1G -Xms1G";

/// How long a voter that may be running has to answer.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

pub struct StoppedNode<'a> {
    pub task: &'a Task,
    pub config: Config,
    pub properties: MetaProperties,
    /// The metadata log, wherever it is now.
    pub log: Survivor,
    /// The adoption that is noted in the directory, or else the one that is planned.
    pub adoption: Adoption,
    /// `None` if nothing is noted.
    pub noted: Option<Stage>,
}

impl<'a> StoppedNode<'a> {
    pub fn read(task: &'a Task) -> Outcome<StoppedNode<'a>> {
        let config = Config::load(&task.file, &task.overrides)?;
        let identity = &config.identity;
        let stored = StoredNode::of(identity)?;
        if !identity.is_broker && stored.adoption().is_none() {
            let file = task.file.display();
            return fail!(
                "{file} has only the controller role, so there is nothing to adopt. kraftd takes over such a node when it starts, \
                 and `kraftd storage export` gives it back."
            );
        }
        let dir = &identity.metadata_log_dir;
        if let Some(advice) = advice_for_owner(dir).filter(|_| !task.is_user_of_node) {
            return fail!("Nothing was changed. {advice}.");
        }
        let ensemble = Ensemble::load(dir, &identity.log_dirs);
        let properties = ensemble.verify(identity.node_id, identity.has_voters_in_log())?;
        let (noted, log) = (stored.adoption(), Survivor::read(dir)?);
        let noted = noted
            .map(|it| update(it, task, identity, &log))
            .transpose()?;
        let mut node = StoppedNode {
            task,
            adoption: noted.map_or_else(|| plan(identity, &log, task.id_offset), Ok)?,
            noted: noted.map(|it| {
                if it.has_lost_controller(dir) {
                    Stage::Adopting
                } else {
                    it.stage
                }
            }),
            config,
            properties,
            log,
        };
        if !node.log.has_records() {
            match node.quorum().metadata() {
                Ok(mut running) => node.follow(&mut running)?,
                Err(_) => node.log.voters = node.standalone_voters()?,
            }
        }
        let offset = node.adoption.id_offset(node.id());
        if task.id_offset.is_some_and(|typed| typed != offset) {
            return fail!(
                "The controller of this node has the id {}, so --id-offset can only be {offset}. Nothing was changed.",
                node.adoption.controller_id
            );
        }
        Ok(node)
    }

    /// Returns the first voters of a node that was formatted with `--standalone`, unless its file names further
    /// controllers.
    fn standalone_voters(&self) -> Outcome<Option<VotersRecord>> {
        let is_alone = self.identity().bootstrap_servers.len() == 1;
        let mut first = snapshot_file::first_voters(&self.log.dir)?.into_iter();
        Ok(first.find_map(|record| match record {
            ControlRecord::KRaftVoters(it) if is_alone && it.voters.len() == 1 => Some(it),
            _ => None,
        }))
    }

    /// Takes from a running quorum what the node's log would say: where the voters are, and which ids are in use.
    fn follow(&mut self, running: &mut Replica<()>) -> Outcome {
        self.adoption.has_voters_in_log = !running.content.voters.is_empty();
        if self.noted.is_some() {
            return Ok(());
        }
        let mut log = self.log.clone();
        log.brokers = running.state().brokers.iter().map(|(id, _)| id).collect();
        let (voters, identity) = (
            voters_of(&running.leader.describe_quorum()?),
            self.identity(),
        );
        let own = identity.voter_endpoint(&[])?;
        let lowest = |voters: &[Voter]| voters.iter().map(|it| it.id).min();
        let renamed = match self.adoption.has_voters_in_log {
            true => voters
                .iter()
                .find(|it| it.host == own.host && it.port == own.port)
                .map(|it| (self.id(), it.id)),
            false => lowest(&identity.voters).zip(lowest(&voters)),
        };
        let offset = renamed.map(|(old, new)| new.0 - old.0).filter(|it| *it > 0);
        self.adoption.controller_id =
            plan(identity, &log, offset.or(self.task.id_offset))?.controller_id;
        Ok(())
    }

    /// Returns the node as it will be with a recovered log. The old voters in that log give up their ids.
    pub fn with_log(mut self, log: &Survivor) -> Outcome<StoppedNode<'a>> {
        self.log = log.clone();
        self.log.voters.iter_mut().for_each(|it| it.voters.clear());
        if self.noted.is_none() {
            self.adoption = plan(self.identity(), &self.log, self.task.id_offset)?;
        }
        self.adoption.has_voters_in_log = log.voters.is_some();
        Ok(self)
    }

    /// Returns whether the node is already as the command would leave it.
    pub fn is_done(&self) -> bool {
        self.noted == (!self.task.undo).then_some(Stage::Adopted)
    }

    /// Returns the quorum at the addresses in the node's file and in its log.
    pub fn quorum(&self) -> Quorum {
        let voters = self.log.voters.iter().flat_map(|record| &record.voters);
        let in_log = voters.filter_map(|voter| voter.endpoints.first());
        let mut target = Target::of(
            self.identity(),
            Connector::of(self.identity(), ANSWER_TIMEOUT),
        );
        target
            .servers
            .extend(in_log.map(|it| (it.host.clone(), it.port)));
        target.cluster_id = cluster_id_of(self.identity()).unwrap_or_default();
        Quorum {
            target,
            timeout: self.task.timeout,
        }
    }

    pub fn identity(&self) -> &Identity {
        &self.config.identity
    }

    pub fn id(&self) -> NodeId {
        self.identity().node_id
    }

    /// Returns the installation that runs the broker, if one is known and usable.
    pub fn kafka(&self) -> Option<JavaKafka> {
        JavaKafka::find(self.task.with_java_broker.as_deref())
            .ok()
            .flatten()
            .or_else(JavaKafka::nearby)
    }

    pub fn file(&self) -> Display<'_> {
        self.task.file.display()
    }

    fn dir(&self) -> &Path {
        &self.identity().metadata_log_dir
    }

    /// Returns the static voters before the command and after it.
    fn static_voters(&self) -> (Vec<Voter>, Vec<Voter>) {
        let old = self.identity().voters.clone();
        let new = Layout::Adopted(self.adoption)
            .controller(self.identity())
            .voters;
        if self.task.undo {
            (new, old)
        } else {
            (old, new)
        }
    }

    /// Fails if the node has run on kraftd from its beginning.
    pub(crate) fn check_is_of_java(&self) -> Outcome {
        if let NodeKind::OwnBroker(id) = StoredNode::of(self.identity())?.kind {
            return fail!(
                "kraftd has run this node with a broker of its own, {id}, so it cannot be adopted or given back. If it is a new node or disk of an \
                 adopted cluster, empty its directories, format them, and start it while the other voters run. To run it on Java as \
                 two nodes, see `kraftd split` and `kraftd storage export`."
            );
        }
        Ok(adopted::check_movable(self.dir())?)
    }

    /// Fails if kraftd could not run the node after its adoption.
    pub(crate) fn check_adoptable(&self) -> Outcome {
        self.check_is_of_java()?;
        self.refuse_partitions_without_log()?;
        let kafka =
            JavaKafka::find(self.task.with_java_broker.as_deref())?.or_else(JavaKafka::nearby);
        if self.identity().is_broker {
            let kafka = kafka.ok_or(
                "The broker needs Java's Kafka. Set KAFKA_HOME to its folder, or add \
                 --with-java-broker DIR, now and when you start the node.",
            )?;
            kafka.check_cluster(self.dir())?;
        }
        kafka::refuse_migration(&self.log)?;
        for settings in self.config.listeners().filter_map(|it| it.tls.as_ref()) {
            Tls::new(settings)?;
        }
        kafka::refuse_unknown_version(self.dir(), &self.log)?;
        let is_stopped = !self.is_running();
        if let Some(loss) = self
            .log
            .loss
            .as_ref()
            .filter(|_| self.noted.is_none() && is_stopped && self.log.has_records())
        {
            return fail!(
                "The metadata log in {} has lost records: {loss}. Start the node with Java, let it catch up, and stop it again.",
                self.dir().display()
            );
        }
        let voters = self.identity().voters.iter().map(|voter| voter.id);
        let alone: Vec<NodeId> = voters.filter(|id| !self.log.brokers.contains(id)).collect();
        // A cluster whose brokers have never started has no registrations.
        if !self.adoption.has_voters_in_log && !self.log.brokers.is_empty() && !alone.is_empty() {
            return fail!(
                "Not every static voter is also a broker ({}), but all of them would get a new id. Move the voters into the log \
                 first: with Kafka 4.1 or later, run kafka-features.sh upgrade --feature kraft.version=1.",
                listed(&alone)
            );
        }
        Ok(())
    }

    /// An empty log is safe only if a leader will fill it. Otherwise the broker would drop its partitions.
    pub(crate) fn refuse_partitions_without_log(&self) -> Outcome {
        let dirs = self.identity().all_dirs();
        let partition = dirs.iter().find_map(|dir| kafka::partition_of_java(dir));
        let Some(partition) = partition.filter(|_| !self.log.has_records()) else {
            return Ok(());
        };
        let reason = match self.quorum().metadata() {
            Ok(it) if !it.state().topics.has_replica_on(self.id()) => {
                "The running quorum knows no partition of this broker.".to_owned()
            }
            Ok(_) if self.task.undo => "Java must not vote with an empty log, so adopt the node \
                                        and let it catch up before --undo."
                .to_owned(),
            Ok(_) => return Ok(()),
            Err(error) => format!("No leader has answered:\n{error}"),
        };
        let advice = without_log(&partition, &self.task.file, self.dir());
        fail!("Nothing was changed. {reason}\n{advice}")
    }

    /// Fails if `--undo` would refuse the log. With static voters, it would do so only after the others have stopped.
    pub(crate) fn check_exportable(&self) -> Outcome {
        if !self.task.undo || self.noted != Some(Stage::Adopted) {
            return Ok(());
        }
        let running = status::ask(&self.adoption.controller_dir(self.dir()), PROBE_TIMEOUT);
        if running.map_or(self.log.loss.is_some(), |it| it.must_not_vote()) {
            return fail!(
                "This controller lacks records, so Java must not vote with its log. Let it run until `kraftd status` \
                        says that it votes."
            );
        }
        Ok(())
    }

    /// Returns a manual step if the running node was started with settings that this command lacks, and so might the
    /// next start.
    pub(crate) fn step_for_start(&self) -> Option<String> {
        let server = running_servers::using(self.dir())
            .find(|it| it.kind == Kind::Java && !self.task.undo)?;
        let (own, theirs) = (
            Environment::of_process(),
            Environment::of(server.pid.as_raw_nonzero().get()),
        );
        let is_lost = |name: &&str| {
            own.get(name).is_none()
                && theirs
                    .get(name)
                    .is_some_and(|it| !["", DEFAULT_HEAP].contains(&it))
        };
        let mut lost: Vec<&str> = JVM_VARIABLES.into_iter().filter(is_lost).collect();
        lost.extend((server.overrides != self.task.overrides).then_some("--override"));
        (!lost.is_empty()).then(|| {
            format!(
                "Do this by hand: Java was started with {}. Give kraftd the same when you start it.",
                listed(&lost)
            )
        })
    }

    fn is_running(&self) -> bool {
        let mut dirs = self.identity().all_dirs();
        dirs.push(self.adoption.controller_dir(self.dir()));
        // A data directory may have failed. `Handover::lock` reports errors of the others.
        if dirs
            .iter()
            .any(|dir| directory::is_in_use(dir).unwrap_or_default())
        {
            return true;
        }
        running_servers::using(self.dir()).next().is_some()
    }

    /// Fails if the node runs.
    pub fn lock(&self) -> Outcome<Handover> {
        if self.is_running() {
            let (id, dir) = (self.id(), self.dir().display());
            return fail!(
                "Node {id} is running on {dir}. Nothing was changed. Stop it, and wait until it has exited."
            );
        }
        let voters = self
            .identity()
            .voters
            .iter()
            .map(|voter| voter.id)
            .collect();
        Ok(Handover::lock(
            self.dir(),
            self.properties.clone(),
            self.adoption,
            voters,
        )?)
    }

    /// Fails if the static voters still work under the ids that they are about to give up. They would lose a voter with
    /// each node, until none of the two quorums has a majority.
    pub fn refuse_running_voters(&self) -> Outcome {
        // A command that has begun must be able to finish.
        let begun = if self.task.undo {
            Stage::Returning
        } else {
            Stage::Adopting
        };
        if self.adoption.has_voters_in_log || self.noted == Some(begun) {
            return Ok(());
        }
        let (voters, renamed) = self.static_voters();
        let connector = Connector::of(self.identity(), PROBE_TIMEOUT);
        let probes = probe::all_patiently(&voters, Some(&self.properties.cluster_id), &connector);
        let is_led_by =
            |probe: &Probe, voters: &[Voter]| voters.iter().any(|it| Some(it.id) == probe.leader);
        // Once the renamed voters have a leader, an old one has merely been left behind.
        let have_switched = probes.iter().flatten().any(|it| is_led_by(it, &renamed));
        for (voter, probed) in voters.iter().zip(probes) {
            let runs = match probed {
                Ok(probe) => is_led_by(&probe, &voters) || probe.has_confirmed_id && !have_switched,
                // Releases before 3.9 do not know the request.
                Err(error) => matches!(error.kind, PeerError::Closed | PeerError::NotKafka),
            };
            if runs {
                return fail!(
                    "Voter {voter} is still running. Nothing was changed. Stop all voters first."
                );
            }
        }
        Ok(())
    }

    /// Returns how a broker without a controller must name the static voters.
    pub(crate) fn setting_for_brokers(&self) -> String {
        let voters: Vec<String> = self
            .static_voters()
            .1
            .iter()
            .map(Voter::to_string)
            .collect();
        format!("controller.quorum.voters={}", voters.join(","))
    }

    /// Returns the brokers without a controller, if the voters are static.
    pub(crate) fn brokers_to_change(&self) -> Vec<NodeId> {
        let is_alone = |id: &NodeId| self.identity().voters.iter().all(|voter| voter.id != *id);
        let brokers = self.log.brokers.iter().copied();
        brokers
            .filter(|id| !self.adoption.has_voters_in_log && is_alone(id))
            .collect()
    }

    /// Returns a manual step if there are such brokers.
    pub(crate) fn step_for_brokers(&self) -> Option<String> {
        let alone = self.brokers_to_change();
        (!alone.is_empty()).then(|| {
            format!(
                "Do this by hand: stop each broker without a controller ({}), delete {}/quorum-state in its directory, and \
                 start it with:\n  {}",
                listed(&alone),
                directory::NAME,
                self.setting_for_brokers()
            )
        })
    }
}

/// Corrects a note from the time of static voters, if they have moved into the log since.
fn update(noted: Adoption, task: &Task, identity: &Identity, log: &Survivor) -> Outcome<Adoption> {
    let Some(in_log) = log.voters.as_ref().filter(|_| !noted.has_voters_in_log) else {
        return Ok(noted);
    };
    // The other nodes would not follow this one under its old id.
    if task.undo && in_log.voters.len() > 1 && !identity.voters.is_empty() {
        return fail!(
            "The voters have moved into the log since the adoption, but the file still lists them. Nothing was changed. \
                    Replace controller.quorum.voters with controller.quorum.bootstrap.servers on all nodes, and restart them one \
                    at a time. Then run this command again."
        );
    }
    Ok(Adoption {
        has_voters_in_log: true,
        ..noted
    })
}

/// Chooses the id of the controller. All static voters come to the same offset, because their logs name the same
/// brokers.
fn plan(identity: &Identity, log: &Survivor, offset: Option<i32>) -> Outcome<Adoption> {
    let in_log = log.voters.iter().flat_map(|record| &record.voters);
    // A voter at the node's own address is its controller from an earlier disk, and gives its id to the new one.
    let own = identity.voter_endpoint(&[]).ok();
    let is_here = |host: &str, port| {
        own.as_ref()
            .is_some_and(|it| it.host == host && it.port == port)
    };
    let in_log =
        in_log.filter(|voter| !voter.endpoints.iter().any(|it| is_here(&it.host, it.port)));
    let voters = identity.voters.iter().map(|voter| voter.id);
    let voters: BTreeSet<NodeId> = voters
        .chain(in_log.map(|voter| voter.voter_id))
        .chain([identity.node_id])
        .collect();
    let has_voters_in_log = log.voters.is_some() || identity.voters.is_empty();
    let moving = voters
        .iter()
        .filter(|id| !has_voters_in_log || **id == identity.node_id);
    let moving = Vec::from_iter(moving.copied());
    let taken = &voters | &log.brokers;
    let offset = match offset {
        Some(offset) => Some(offset)
            .filter(|it| id_offset::fits(*it, &moving, &taken))
            .ok_or_else(|| {
                format!(
                    "--id-offset {offset} leads to the id of a broker or voter, or beyond the \
                     highest id. Choose another number."
                )
            })?,
        None => id_offset::lowest(&moving, &taken)
            .ok_or("No multiple of 100 leads to a free id. Specify --id-offset.")?,
    };
    Ok(Adoption {
        controller_id: NodeId(identity.node_id.0 + offset),
        has_voters_in_log,
        stage: Stage::Adopting,
    })
}
