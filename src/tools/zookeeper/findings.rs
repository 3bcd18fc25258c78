//! The obstacles and warnings of an import, each with its remedy.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write,
};

use kraftd_node::installation;

/// Further subjects of a finding are only counted.
const MAX_SUBJECTS: usize = 50;

/// In the order of the report. The warnings follow the obstacles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    RunningBrokers,
    Migration,
    OtherAclStore,
    Moves,
    Deletions,
    NoState,
    NoSettings,
    Missing,
    Broken,
    Unknown,
    Passwords,
    DynamicListeners,
    RefusedByKafka4,
    InvalidFiles,
    OutdatedFiles,
    OtherEndpoints,
    SetAside,
    MissingFolders,
    MissingCopies,
    NewerFolders,
    OtherTopicIds,
    FutureFolders,
    DuplicateFolders,
    UnacceptedStrays,

    Strays,
    StoppedBrokers,
    OldAddressKeys,
    UnnamedHosts,
    OtherDirectories,
    OtherApplications,
    OpenListener,
    UncleanElections,
    UncleanElectionsInFile,
    OnlyKafka3,
    IgnoredSettings,
    ListenerSettings,
    UnusedAcls,
    OldConsumers,
    OldFormats,
}

impl Kind {
    pub(super) fn refused_by_kafka_4(keeps_kafka_3: bool) -> Kind {
        if keeps_kafka_3 {
            Kind::OnlyKafka3
        } else {
            Kind::RefusedByKafka4
        }
    }

    fn is_obstacle(self) -> bool {
        self < Kind::Strays
    }

    /// Returns what is wrong, and what to do. `{zookeeper}` stands for the value of `zookeeper.connect`, and
    /// `{manual}` for the folder of the manual.
    fn texts(self) -> (&'static str, &'static str) {
        match self {
            Kind::RunningBrokers => (
                "These brokers are running",
                "Stop all brokers. ZooKeeper forgets a killed one after zookeeper.session.timeout.ms.",
            ),
            Kind::Migration => (
                "Kafka's own migration to KRaft has begun, so ZooKeeper may be out of date",
                "Finish that migration, and then replace Java's controllers. If you have reverted it, remove its znode:\n\
                 zookeeper-shell.sh {zookeeper} delete /migration",
            ),
            Kind::OtherAclStore => (
                "The authorizer keeps its ACLs in another place",
                "Save them with `kafka-acls.sh --list`. Restart the brokers without that key, and add the ACLs again.",
            ),
            Kind::Moves => (
                "Partitions are being moved",
                "Let the brokers finish. If a move waits for a broker that is gone, cancel it with\n\
                 `kafka-reassign-partitions.sh --cancel`.",
            ),
            Kind::Deletions => (
                "Topics are being deleted",
                "Let the brokers finish. If a deletion waits for a broker that is gone, stop all brokers, and run:\n\
                 zookeeper-shell.sh {zookeeper} deleteall /brokers/topics/TOPIC\n\
                 zookeeper-shell.sh {zookeeper} delete /admin/delete_topics/TOPIC",
            ),
            Kind::NoState => (
                "ZooKeeper does not say which replicas of these partitions are in sync",
                "Run the brokers until these partitions have leaders. If the brokers of a topic are gone, delete it.",
            ),
            Kind::NoSettings => (
                "The znodes with the settings of these topics are missing",
                "Give each topic its settings again with kafka-configs.sh. For a topic that has none, run:\n\
                 zookeeper-shell.sh {zookeeper} create /config/topics/TOPIC",
            ),
            Kind::Missing => (
                "These znodes are missing",
                "Restore them from a backup of ZooKeeper. Brokers before Kafka 0.11 lack them: upgrade those first.",
            ),
            Kind::Broken => (
                "These znodes are not as Apache Kafka writes them",
                "If a vendor's Kafka has written them, use its own migration. Otherwise look at each with\n\
                 `zookeeper-shell.sh {zookeeper} get PATH`, and correct it with `set`.",
            ),
            Kind::Unknown => (
                "kraftd does not know these znodes, so their content would not move",
                "If neither the brokers nor their plugins need them, add --accept-unknown. They stay in ZooKeeper.",
            ),
            Kind::Passwords => (
                "Cannot decrypt these dynamic settings",
                "Add the file of each such broker to the command, for its password.encoder.secret. If a broker is gone, run:\n\
                 zookeeper-shell.sh {zookeeper} delete /config/brokers/ID",
            ),
            Kind::DynamicListeners => (
                "In KRaft mode, these settings must not be dynamic",
                "Put their values into the brokers' files, and restart these brokers. Then delete the dynamic settings with\n\
                 `kafka-configs.sh --alter --delete-config`.",
            ),
            Kind::RefusedByKafka4 => (
                "Brokers of Kafka 4 would refuse these settings",
                "Change them, the dynamic ones with kafka-configs.sh. If the brokers will run Kafka 3.9, add --keep-kafka-3.",
            ),
            Kind::InvalidFiles => (
                "A node could not start with its new file",
                "Write the files with --new-files, and edit them. Then run the same command again.",
            ),
            Kind::OutdatedFiles => (
                "The old file or the options have changed, but rewriting these files would lose an edit or an --override",
                "If you have forgotten an --override, add it. Otherwise move the files away, check again, and repeat your edits.",
            ),
            Kind::OtherEndpoints => (
                "The broker now advertises these addresses, but its new file lacks them, so clients may not reach it",
                "If the broker's command line has --override, add the same options here. Otherwise write the addresses into\n\
                 advertised.listeners of the new file. If you want other addresses, change them before or after the move.",
            ),
            Kind::SetAside => (
                "An unprepared start has set these replicas aside, and they may be the only copies of their messages",
                "Delete none of them. Follow \"A broker has started unprepared\" in {manual}ZOOKEEPER.md.",
            ),
            Kind::MissingFolders => (
                "This broker is in sync for these partitions, but has no folder of them",
                "It could lead with an empty log, and the other replicas would then drop their messages. Check log.dirs, and\n\
                 mount all disks. If the folders are lost, repair that while the cluster runs on ZooKeeper.",
            ),
            Kind::MissingCopies => (
                "This broker is a replica of these partitions, but has no folder of them",
                "Check log.dirs, and mount all disks. If it has lost these folders, or was down when they were assigned,\n\
                 add --accept-missing. It then copies them from their leaders.",
            ),
            Kind::NewerFolders => (
                "These folders have had a later leader than the import knows",
                "If a broker has run since the import, import again, and prepare all nodes with the new file. Otherwise such\n\
                 a folder is left from a deleted topic of that name: move it out of the log directory.",
            ),
            Kind::OtherTopicIds => (
                "These folders have another topic id than ZooKeeper, although this broker is in sync",
                "If the topic was not deleted and created again, delete the file partition.metadata in these folders. Old\n\
                 admin tools change the ids of topics. Otherwise import again, and prepare all nodes with the new file.",
            ),
            Kind::FutureFolders => (
                "This broker is copying partitions between its disks",
                "Let the broker finish. If it has stopped, move these partial copies out of the log directories.",
            ),
            Kind::DuplicateFolders => (
                "These partitions have two folders",
                "Move the one with fewer messages out of its log directory.",
            ),
            Kind::UnacceptedStrays | Kind::Strays => (
                "These folders are not replicas of this broker, so in KRaft mode it renames them to *-stray",
                "If a broker has run on ZooKeeper since the import, they may be new topics: import again, and prepare all\n\
                 nodes with the new file. If they are left from moves or deleted topics, move them out of the log\n\
                 directories, or add --accept-strays to --prepare.",
            ),
            Kind::StoppedBrokers => (
                "These brokers have replicas, but are not running",
                "A partition stays offline if only such a broker is in sync for it. If the broker will return, keep the import,\n\
                 and prepare it then. If it is gone, drain it after the move.",
            ),
            Kind::OldAddressKeys => (
                "The new file takes its addresses from keys that Kafka 2 obeys, but that Kafka 3 ignores",
                "Run this check while the broker is running, or check listeners and advertised.listeners yourself.",
            ),
            Kind::UnnamedHosts => (
                "The broker advertises these addresses, but its file names no host for them",
                "If they come from an --override, add it here. If Java has looked them up, there is nothing to do.",
            ),
            Kind::OtherDirectories => (
                "The broker has these directories, but log.dirs of its new file lacks them",
                "Put them back, unless you will mount their disks at the new paths.",
            ),
            Kind::OtherApplications => (
                "These znodes are not Apache Kafka's, so they do not move",
                "If they belong to other applications, there is nothing to do. If a vendor's Kafka has written them, use\n\
                 its own migration.",
            ),
            Kind::OpenListener => (
                "In these files, the controllers' listener asks for no login, although the brokers use TLS, SASL or ACLs",
                "Let only brokers and controllers reach its port, or secure it in all new files, as {manual}SECURITY.md says.",
            ),
            Kind::UncleanElections => (
                "Unclean elections are on, so the first broker to start leads, and messages that it lacks are lost",
                "Set them to false while the cluster runs, and to true again after the move. If the brokers have stopped,\n\
                 and no node has both roles, start the controllers, and run this before you start a broker:\n\
                 kafka-configs.sh --bootstrap-controller HOST:PORT --alter --topic TOPIC --add-config unclean.leader.election.enable=false\n\
                 For all brokers, replace --topic TOPIC with --broker-defaults.",
            ),
            Kind::UncleanElectionsInFile => (
                "Unclean elections are the default, so the first broker to start leads, and messages that it lacks are lost",
                "In the new files of the controllers, set that key to false until all replicas are in sync again.",
            ),
            Kind::OnlyKafka3 => (
                "Brokers of Kafka 4 would refuse these settings",
                "Change them before you upgrade the brokers.",
            ),
            Kind::IgnoredSettings => (
                "Kafka 4 ignores these settings",
                "Make sure that you can do without them. Dynamic ones move all the same.",
            ),
            Kind::ListenerSettings => (
                "Listeners have dynamic settings",
                "In KRaft mode, a broker opens its listeners with the values in its file. Put valid ones there.",
            ),
            Kind::UnusedAcls => (
                "The cluster has ACLs, but this file lets every client do everything",
                "To enforce them, set authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer.",
            ),
            Kind::OldConsumers => (
                "These groups have kept their offsets in ZooKeeper, as consumers did before Kafka 0.9",
                "Those offsets do not move. If a group is still in use, give it a newer consumer first.",
            ),
            Kind::OldFormats => (
                "These folders begin with messages in a format before Kafka 0.11",
                "Kafka 4 still serves those, but writes only the present format, and converts nothing for old clients.",
            ),
        }
    }
}

/// The subjects of each kind of finding, such as the names of topics. They are safe to print.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    subjects: BTreeMap<Kind, Vec<String>>,
    accepted: BTreeSet<Kind>,
}

impl Findings {
    pub fn add(&mut self, kind: Kind, subject: impl Into<String>) {
        if !self.accepted.contains(&kind) {
            self.subjects.entry(kind).or_default().push(subject.into());
        }
    }

    /// Drops the findings of a kind that the operator has accepted, including later ones.
    pub fn accept(&mut self, kind: Kind) {
        self.subjects.remove(&kind);
        self.accepted.insert(kind);
    }

    /// Whether the import may lack partitions that the cluster has.
    pub fn lacks_partitions(&self) -> bool {
        [Kind::Broken, Kind::Deletions, Kind::NoState]
            .into_iter()
            .any(|it| self.has(it))
    }

    pub fn has(&self, kind: Kind) -> bool {
        self.subjects.contains_key(&kind)
    }

    pub fn obstacles(&self) -> usize {
        self.subjects.keys().filter(|it| it.is_obstacle()).count()
    }

    /// Returns a paragraph for each kind, after an empty line. `zookeeper` is the address for commands.
    pub fn text(&self, zookeeper: &str) -> String {
        let mut text = String::new();
        for (kind, subjects) in &self.subjects {
            let (what, remedy) = kind.texts();
            let label = if kind.is_obstacle() {
                "Obstacle"
            } else {
                "Warning"
            };
            let _infallible = write!(text, "\n{label}: {what}:\n");
            let more = subjects
                .len()
                .checked_sub(MAX_SUBJECTS + 1)
                .map(|it| format!("and {} more", it + 1));
            for subject in subjects.iter().take(MAX_SUBJECTS).chain(&more) {
                let _infallible = writeln!(text, "    {subject}");
            }
            let remedy = remedy.replace("{manual}", &installation::page(""));
            let remedy = remedy.replace("{zookeeper}", zookeeper);
            text += &textwrap::indent(&remedy, "  ");
            text.push('\n');
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_remedy_names_the_page_of_the_manual() {
        let mut findings = Findings::default();
        findings.add(Kind::SetAside, "orders-0");
        let text = findings.text("zookeeper-1:2181");
        assert!(text.ends_with(" in docs/ZOOKEEPER.md.\n"), "{text}");
    }
}
