//! The kinds of faults. Each is an action and a target, and its name joins the two: `kill-leader`.

use std::{fmt, ops::Range, str::FromStr, time::Duration};

use kraftd_base::words::listed;
use serde::{Deserialize, Serialize};

use self::Target::{
    ActiveController, Broker, Brokers, Controller, Controllers, Coordinator, Groups, LastReplica,
    Leader, Service, Standby,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    Kill,
    Stop,
    Pause,
    Restart,
    Isolate,
    CutLink,
    Deafen,
    Mute,
    LosePackets,
    Slow,
    CutClients,
    BlockListener,
    FillDisk,
    CorruptDisk,
    BlankDisk,
    Outvote,
    CutPower,
    LoseResponses,
    Delay,
    Blackout,
    Rebalance,
    Drain,
    Remove,
    Switch,
    Reset,
    Reject,
    DelayPackets,
    Vanish,
    LateClients,
    Throttle,
    WrongMtu,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    ActiveController,
    Controller,
    Controllers,
    Leader,
    Coordinator,
    Broker,
    Brokers,
    LastReplica,
    Groups,
    Service,
    Standby,
}

/// How a fault is injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Means {
    Process,
    Network,
    Disk,
    /// Something that operators do.
    Operation,
    Relay,
    Groups,
    Service,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Kind {
    pub action: Action,
    pub target: Target,
}

/// One fault that is to be injected.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Fault {
    pub kind: Kind,
    /// The node, partition or group that the target refers to. Without it, `dice` chooses one.
    pub subject: Option<String>,
    /// Decides everything else about the fault.
    pub dice: u64,
    pub lasts: Duration,
}

/// What a fault affects. A plan never has two faults of one group at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    Process,
    Network,
    Disk,
    Broker,
    Clients,
}

struct Row {
    action: Action,
    means: Means,
    name: &'static str,
    help: &'static str,
    targets: &'static [Target],
    /// The targets that `--faults all` has.
    planned: &'static [Target],
    /// How long the fault lasts in a plan, for controllers, for brokers and for the service. The last entry stands for
    /// those that are missing. A broker's session lasts 9 s, a consumer's 45 s, and a Java producer gives up after 120
    /// s.
    lasts_ms: &'static [(u64, u64)],
}

const TARGETS: [(Target, &str, &str); 11] = [
    (
        ActiveController,
        "active-controller",
        "the leader of the quorum",
    ),
    (
        Controller,
        "controller",
        "any controller, or the one with this ID",
    ),
    (Standby, "standby", "a controller that is not active"),
    (Controllers, "controllers", "all controllers"),
    (
        Leader,
        "leader",
        "the leader of any partition, or of TOPIC-NUMBER",
    ),
    (
        Coordinator,
        "coordinator",
        "the coordinator of the consumer groups, or of GROUP",
    ),
    (Broker, "broker", "any broker, or the one with this ID"),
    (Brokers, "brokers", "all brokers"),
    (
        LastReplica,
        "last-replica",
        "like leader, after all other brokers have stopped",
    ),
    (Groups, "groups", "all consumer groups, or GROUP"),
    (Service, "service", "the command of --service"),
];

const ANY: &[Target] = &[
    ActiveController,
    Standby,
    Controller,
    Controllers,
    Leader,
    Coordinator,
    Broker,
    Brokers,
];
const ONE_NODE: &[Target] = &[
    ActiveController,
    Standby,
    Controller,
    Leader,
    Coordinator,
    Broker,
];
const ANY_PROCESS: &[Target] = &[
    ActiveController,
    Standby,
    Controller,
    Controllers,
    Leader,
    Coordinator,
    Broker,
    Brokers,
    Service,
];
const ONE_PROCESS: &[Target] = &[
    ActiveController,
    Controller,
    Leader,
    Coordinator,
    Broker,
    Service,
];
const ANY_BROKERS: &[Target] = &[Leader, Coordinator, Broker, Brokers];
const ONE_CONTROLLER: &[Target] = &[ActiveController, Controller];
const EITHER: &[Target] = &[Controller, Broker];

/// The faults of `--faults flaky`.
const FLAKY: [&str; 9] = [
    "reset-active-controller",
    "reset-broker",
    "reject-active-controller",
    "reject-leader",
    "delay-packets-active-controller",
    "delay-packets-leader",
    "vanish-active-controller",
    "vanish-leader",
    "late-clients-leader",
];

/// If one name begins with another, the longer one comes first.
#[rustfmt::skip]
const ACTIONS: [Row; 31] = [
    Row { action: Action::Kill, means: Means::Process, name: "kill", help: "kill -9, and a start later",
          targets: ANY_PROCESS, planned: &[ActiveController, Controller, Controllers, Leader, Coordinator, Broker, Service], lasts_ms: &[(0, 2_500), (100, 4_000)] },
    Row { action: Action::Stop, means: Means::Process, name: "stop", help: "SIGTERM, and a start later",
          targets: ANY_PROCESS, planned: ONE_PROCESS, lasts_ms: &[(100, 1_500)] },
    Row { action: Action::Pause, means: Means::Process, name: "pause", help: "SIGSTOP, and SIGCONT later",
          targets: ANY_PROCESS, planned: ONE_PROCESS, lasts_ms: &[(500, 4_000), (500, 12_000), (50_000, 52_000)] },
    Row { action: Action::Restart, means: Means::Process, name: "restart", help: "a rolling restart",
          targets: &[Controllers, Brokers], planned: &[Controllers, Brokers], lasts_ms: &[(0, 1)] },
    Row { action: Action::Isolate, means: Means::Network, name: "isolate", help: "no packets to or from other nodes, but clients get through",
          targets: ANY, planned: &[Controller, Controllers, Leader], lasts_ms: &[(500, 4_500), (10_000, 13_000)] },
    Row { action: Action::CutLink, means: Means::Network, name: "cut-link", help: "no packets to or from some other nodes",
          targets: ONE_NODE, planned: EITHER, lasts_ms: &[(500, 4_500)] },
    Row { action: Action::Deafen, means: Means::Network, name: "deafen", help: "no packets from some other nodes",
          targets: ONE_NODE, planned: EITHER, lasts_ms: &[(500, 4_500)] },
    Row { action: Action::Mute, means: Means::Network, name: "mute", help: "no packets to some other nodes",
          targets: ONE_NODE, planned: EITHER, lasts_ms: &[(500, 4_500)] },
    Row { action: Action::LosePackets, means: Means::Network, name: "lose-packets", help: "5 to 34 % of all packets are lost, those of clients too",
          targets: ANY, planned: EITHER, lasts_ms: &[(1_000, 4_000)] },
    Row { action: Action::Slow, means: Means::Network, name: "slow", help: "a slow link",
          targets: ANY, planned: &[Controller], lasts_ms: &[(1_000, 4_000)] },
    Row { action: Action::CutClients, means: Means::Network, name: "cut-clients", help: "no packets to or from clients",
          targets: ANY_BROKERS, planned: &[Leader, Coordinator], lasts_ms: &[(500, 4_500)] },
    Row { action: Action::BlockListener, means: Means::Network, name: "block-listener", help: "no packets to the port for clients, from any host; not a part of `all`",
          targets: &[Leader, Coordinator, Broker], planned: &[], lasts_ms: &[(500, 4_500)] },
    Row { action: Action::Reset, means: Means::Network, name: "reset", help: "all connections with other nodes are reset once",
          targets: ANY, planned: &[], lasts_ms: &[(0, 1)] },
    Row { action: Action::Reject, means: Means::Network, name: "reject", help: "a firewall answers the packets of controllers with resets",
          targets: ANY, planned: &[], lasts_ms: &[(500, 4_500)] },
    Row { action: Action::DelayPackets, means: Means::Network, name: "delay-packets", help: "packets to other nodes take 50 to 200 ms longer",
          targets: ANY, planned: &[], lasts_ms: &[(2_000, 4_000)] },
    Row { action: Action::Vanish, means: Means::Network, name: "vanish", help: "no packets to or from any node or client",
          targets: ONE_NODE, planned: &[], lasts_ms: &[(15_000, 18_000)] },
    Row { action: Action::LateClients, means: Means::Network, name: "late-clients", help: "a restart, after which nodes reach it before clients do",
          targets: &[Leader, Coordinator, Broker], planned: &[], lasts_ms: &[(25_000, 30_000)] },
    Row { action: Action::Throttle, means: Means::Network, name: "throttle", help: "the host sends 1 Mbit/s; the quorum gets a large write",
          targets: ANY, planned: &[], lasts_ms: &[(10_000, 13_000)] },
    Row { action: Action::WrongMtu, means: Means::Network, name: "wrong-mtu", help: "large packets to other nodes are lost; the quorum gets a large write",
          targets: ONE_NODE, planned: &[], lasts_ms: &[(10_000, 13_000)] },
    Row { action: Action::FillDisk, means: Means::Disk, name: "fill-disk", help: "the disk is full until the node exits",
          targets: ONE_CONTROLLER, planned: &[Controller], lasts_ms: &[(100, 1_000)] },
    Row { action: Action::CorruptDisk, means: Means::Disk, name: "corrupt-disk", help: "a restart with one bit flipped",
          targets: ONE_CONTROLLER, planned: &[Controller], lasts_ms: &[(0, 1_000)] },
    Row { action: Action::BlankDisk, means: Means::Disk, name: "blank-disk", help: "a restart with an empty, formatted disk",
          targets: ONE_NODE, planned: EITHER, lasts_ms: &[(0, 1_000)] },
    Row { action: Action::Outvote, means: Means::Disk, name: "outvote", help: "only a lagging voter and one with a blank disk are up",
          targets: &[ActiveController], planned: &[ActiveController], lasts_ms: &[(20_000, 21_000)] },
    Row { action: Action::CutPower, means: Means::Disk, name: "cut-power", help: "a restart without the messages that were not synced",
          targets: &[Leader, Coordinator, Broker, LastReplica], planned: &[Leader], lasts_ms: &[(0, 1_000)] },
    Row { action: Action::LoseResponses, means: Means::Relay, name: "lose-responses", help: "writes are carried out, but their responses are lost",
          targets: ANY_BROKERS, planned: &[Brokers], lasts_ms: &[(1_500, 3_000)] },
    Row { action: Action::Delay, means: Means::Relay, name: "delay", help: "requests and responses each take 0.1 to 1 s longer",
          targets: ANY_BROKERS, planned: &[Leader], lasts_ms: &[(2_000, 4_000)] },
    Row { action: Action::Blackout, means: Means::Relay, name: "blackout", help: "no answers for your program, beyond the clients' timeouts",
          targets: ANY_BROKERS, planned: &[Brokers], lasts_ms: &[(125_000, 127_000)] },
    Row { action: Action::Rebalance, means: Means::Groups, name: "rebalance", help: "the members lose their partitions, as if their sessions had ended",
          targets: &[Groups], planned: &[Groups], lasts_ms: &[(0, 1)] },
    Row { action: Action::Drain, means: Means::Operation, name: "drain", help: "the replicas move to other brokers, and back later",
          targets: &[Leader, Coordinator, Broker], planned: &[Broker], lasts_ms: &[(500, 2_000)] },
    Row { action: Action::Remove, means: Means::Operation, name: "remove", help: "the voter is removed, and added later",
          targets: ONE_CONTROLLER, planned: &[Controller], lasts_ms: &[(500, 3_000)] },
    Row { action: Action::Switch, means: Means::Operation, name: "switch", help: "a restart with kraftd in place of Java, or the reverse",
          targets: ONE_CONTROLLER, planned: &[], lasts_ms: &[(0, 1)] },
];

impl Action {
    fn row(self) -> &'static Row {
        let row = ACTIONS.iter().find(|row| row.action == self);
        row.expect("each action has a row")
    }

    /// Whether it is over as soon as it has been injected.
    pub(crate) fn is_instant(self) -> bool {
        self.row().lasts_ms == [(0, 1)]
    }

    /// Whether it destroys data.
    pub(crate) fn damages(self) -> bool {
        matches!(
            self,
            Action::CorruptDisk | Action::BlankDisk | Action::Outvote | Action::CutPower
        )
    }
}

impl Target {
    fn name(self) -> &'static str {
        let row = TARGETS.iter().find(|(target, ..)| *target == self);
        row.expect("each target has a row").1
    }

    pub fn is_broker(self) -> bool {
        matches!(self, Leader | Coordinator | Broker | Brokers | LastReplica)
    }

    pub fn is_controller(self) -> bool {
        matches!(self, ActiveController | Standby | Controller | Controllers)
    }
}

impl Kind {
    /// Returns the kinds that a word of `--faults` stands for.
    pub fn named(word: &str) -> Result<Vec<Kind>, String> {
        let all = ACTIONS.iter().flat_map(|row| row.kinds(row.planned));
        match (word, ACTIONS.iter().find(|row| row.name == word)) {
            ("none", _) => Ok(Vec::new()),
            ("all", _) => Ok(all.collect()),
            ("default", _) => Ok(all.filter(|kind| kind.is_survived_by_kafka()).collect()),
            ("flaky", _) => FLAKY.into_iter().map(str::parse).collect(),
            (_, Some(row)) if row.planned.is_empty() => Ok(row.kinds(row.targets).collect()),
            (_, Some(row)) => Ok(row.kinds(row.planned).collect()),
            (_, None) => Ok(vec![word.parse()?]),
        }
    }

    /// Kafka's quorum assumes that a voter keeps what it has acknowledged.
    fn is_survived_by_kafka(self) -> bool {
        self.target.is_broker() || !self.action.damages()
    }

    pub(crate) fn lasts_ms(self) -> Range<u64> {
        let all = self.action.row().lasts_ms;
        let index = if self.target == Service {
            2
        } else {
            self.target.is_broker().into()
        };
        let (shortest, longest) = all[index.min(all.len() - 1)];
        shortest..longest
    }

    pub fn means(self) -> Means {
        if self.target == Service {
            Means::Service
        } else {
            self.action.row().means
        }
    }

    /// A plan for an application has the faults that it feels first, and of those the short ones. Returns `None` for
    /// the others.
    pub(crate) fn urgency(self) -> Option<u8> {
        match (self.action, self.target) {
            // After any other fault, the service might be idle.
            (Action::Kill, Service) => Some(4),
            (Action::LoseResponses | Action::Delay | Action::Rebalance, _)
            | (Action::Isolate, Leader) => Some(3),
            (Action::Blackout, _) => Some(2),
            (_, Service) => Some(1),
            _ => None,
        }
    }

    /// Returns `None` if a plan has no other fault meanwhile, because this one waits for the cluster, or is long.
    pub fn group(self) -> Option<Group> {
        match (self.action, self.means(), self.target.is_broker()) {
            (Action::Restart | Action::Outvote | Action::Blackout | Action::LateClients, ..)
            | (Action::Stop, _, true)
            | (_, Means::Disk, true)
            | (_, Means::Operation | Means::Service | Means::Groups, _) => None,
            (_, Means::Relay, _) => Some(Group::Clients),
            (.., true) => Some(Group::Broker),
            (_, Means::Process, _) => Some(Group::Process),
            (_, Means::Network, _) => Some(Group::Network),
            (_, Means::Disk, _) => Some(Group::Disk),
        }
    }
}

impl Row {
    fn kinds(&self, targets: &'static [Target]) -> impl Iterator<Item = Kind> + use<> {
        let action = self.action;
        targets.iter().map(move |&target| Kind { action, target })
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.action.row().name, self.target.name())
    }
}

impl FromStr for Kind {
    type Err = String;

    fn from_str(name: &str) -> Result<Kind, String> {
        let Some(row) = ACTIONS.iter().find(|row| name.starts_with(row.name)) else {
            let actions = listed(ACTIONS.iter().map(|row| row.name));
            return Err(format!(
                "the name of a fault is ACTION-TARGET, such as kill-leader. The actions are {actions}"
            ));
        };
        let found = row.kinds(row.targets).find(|kind| kind.to_string() == name);
        found.ok_or_else(|| {
            format!(
                "the faults of this action are {}",
                listed(row.kinds(row.targets))
            )
        })
    }
}

impl From<Kind> for String {
    fn from(kind: Kind) -> String {
        kind.to_string()
    }
}

impl TryFrom<String> for Kind {
    type Error = String;

    fn try_from(name: String) -> Result<Kind, String> {
        name.parse()
    }
}

/// Returns the list of actions and targets for `--help`.
pub fn help() -> String {
    let mut text =
        "The name of a fault is ACTION-TARGET, such as kill-leader.\n\nActions:\n".to_owned();
    for row in &ACTIONS {
        text += &format!("  {:<14} {}\n", row.name, row.help);
        if ![ANY, ANY_PROCESS, ONE_NODE].contains(&row.targets) {
            let targets = listed(row.targets.iter().map(|it| it.name()));
            text += &format!("  {:<14} (only {targets})\n", "");
        }
    }
    text += "\nTargets:\n";
    for (_, name, help) in TARGETS {
        text += &format!("  {name:<18} {help}\n");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_can_be_named() {
        assert_eq!(Kind::named("flaky").map(|it| it.len()), Ok(FLAKY.len()));
        for kind in ACTIONS.iter().flat_map(|row| row.kinds(row.targets)) {
            assert_eq!(Kind::named(&kind.to_string()), Ok(vec![kind]));
        }
    }

    #[test]
    fn by_default_no_controller_loses_data() {
        let [all, default] =
            ["all", "default"].map(|word| Kind::named(word).expect("a known word"));
        assert_eq!(
            listed(all.iter().filter(|kind| !default.contains(kind))),
            "corrupt-disk-controller, blank-disk-controller and outvote-active-controller"
        );
    }

    #[test]
    fn a_wrong_target_lists_the_right_ones() {
        let expected = "the faults of this action are restart-controllers and restart-brokers";
        assert_eq!(Kind::named("restart-leader"), Err(expected.to_owned()));
    }
}
