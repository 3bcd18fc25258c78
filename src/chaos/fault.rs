//! The kinds of faults. Each is an action and a target, and its name joins the two: `kill-leader`.

use std::{fmt, ops::Range, str::FromStr, time::Duration};

use serde::{Deserialize, Serialize};

use self::Target::{
    ActiveController, Broker, Brokers, Controller, Controllers, Coordinator, Leader,
};
use crate::words::listed;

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
}

struct Row {
    action: Action,
    name: &'static str,
    help: &'static str,
    targets: &'static [Target],
    /// The targets that `--faults all` has.
    planned: &'static [Target],
    /// How long the fault lasts in a plan, for controllers and for brokers. A broker's session lasts nine seconds.
    lasts_ms: [Range<u64>; 2],
}

const TARGETS: [(Target, &str, &str); 7] = [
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
];

const ANY: &[Target] = &[
    ActiveController,
    Controller,
    Controllers,
    Leader,
    Coordinator,
    Broker,
    Brokers,
];
const ONE_NODE: &[Target] = &[ActiveController, Controller, Leader, Coordinator, Broker];
const ONE_CONTROLLER: &[Target] = &[ActiveController, Controller];
const EITHER: &[Target] = &[Controller, Broker];

#[rustfmt::skip]
const ACTIONS: [Row; 16] = [
    Row { action: Action::Kill, name: "kill", help: "kill -9, and a start later",
          targets: ANY, planned: &[ActiveController, Controller, Controllers, Leader, Coordinator, Broker], lasts_ms: [0..2_500, 100..4_000] },
    Row { action: Action::Stop, name: "stop", help: "SIGTERM, and a start later",
          targets: ANY, planned: ONE_NODE, lasts_ms: [100..1_500, 100..1_500] },
    Row { action: Action::Pause, name: "pause", help: "SIGSTOP, and SIGCONT later",
          targets: ANY, planned: ONE_NODE, lasts_ms: [500..4_000, 500..12_000] },
    Row { action: Action::Restart, name: "restart", help: "a rolling restart",
          targets: &[Controllers, Brokers], planned: &[Controllers, Brokers], lasts_ms: [0..1, 0..1] },
    Row { action: Action::Isolate, name: "isolate", help: "no packets to or from other nodes, but clients get through",
          targets: ANY, planned: &[Controller, Controllers, Leader], lasts_ms: [500..4_500, 10_000..13_000] },
    Row { action: Action::CutLink, name: "cut-link", help: "no packets to or from some other nodes",
          targets: ONE_NODE, planned: EITHER, lasts_ms: [500..4_500, 500..4_500] },
    Row { action: Action::Deafen, name: "deafen", help: "no packets from some other nodes",
          targets: ONE_NODE, planned: EITHER, lasts_ms: [500..4_500, 500..4_500] },
    Row { action: Action::Mute, name: "mute", help: "no packets to some other nodes",
          targets: ONE_NODE, planned: EITHER, lasts_ms: [500..4_500, 500..4_500] },
    Row { action: Action::LosePackets, name: "lose-packets", help: "5 to 34 % of all packets are lost, those of clients too",
          targets: ANY, planned: EITHER, lasts_ms: [1_000..4_000, 1_000..4_000] },
    Row { action: Action::Slow, name: "slow", help: "a slow link",
          targets: ANY, planned: &[Controller], lasts_ms: [1_000..4_000, 1_000..4_000] },
    Row { action: Action::CutClients, name: "cut-clients", help: "no packets to or from clients",
          targets: &[Leader, Coordinator, Broker, Brokers], planned: &[Leader, Coordinator], lasts_ms: [0..1, 500..4_500] },
    Row { action: Action::BlockListener, name: "block-listener", help: "no packets to the port for clients, from any host; not a part of `all`",
          targets: &[Leader, Coordinator, Broker], planned: &[], lasts_ms: [0..1, 500..4_500] },
    Row { action: Action::FillDisk, name: "fill-disk", help: "the disk is full until the node exits",
          targets: ONE_CONTROLLER, planned: &[Controller], lasts_ms: [100..1_000, 0..1] },
    Row { action: Action::CorruptDisk, name: "corrupt-disk", help: "a restart with one bit flipped",
          targets: ONE_CONTROLLER, planned: &[Controller], lasts_ms: [0..1_000, 0..1] },
    Row { action: Action::BlankDisk, name: "blank-disk", help: "a restart with an empty, formatted disk",
          targets: ONE_NODE, planned: EITHER, lasts_ms: [0..1_000, 0..1_000] },
    Row { action: Action::Outvote, name: "outvote", help: "only a lagging voter and one with a blank disk are up",
          targets: &[ActiveController], planned: &[ActiveController], lasts_ms: [20_000..21_000, 0..1] },
];

impl Action {
    fn row(self) -> &'static Row {
        let row = ACTIONS.iter().find(|row| row.action == self);
        row.expect("each action has a row")
    }

    pub fn is_of_network(self) -> bool {
        use Action::*;
        matches!(
            self,
            Isolate | CutLink | Deafen | Mute | LosePackets | Slow | CutClients | BlockListener
        )
    }

    /// Whether it destroys data.
    pub fn damages(self) -> bool {
        matches!(
            self,
            Action::CorruptDisk | Action::BlankDisk | Action::Outvote
        )
    }
}

impl Target {
    fn name(self) -> &'static str {
        let row = TARGETS.iter().find(|(target, ..)| *target == self);
        row.expect("each target has a row").1
    }

    pub fn is_broker(self) -> bool {
        matches!(self, Leader | Coordinator | Broker | Brokers)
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
            (_, Some(row)) if row.planned.is_empty() => Ok(row.kinds(row.targets).collect()),
            (_, Some(row)) => Ok(row.kinds(row.planned).collect()),
            (_, None) => Ok(vec![word.parse()?]),
        }
    }

    /// Kafka's quorum assumes that a voter keeps what it has acknowledged.
    fn is_survived_by_kafka(self) -> bool {
        self.target.is_broker() || !self.action.damages()
    }

    pub fn lasts_ms(self) -> Range<u64> {
        self.action.row().lasts_ms[usize::from(self.target.is_broker())].clone()
    }

    /// Returns `None` if no other fault may happen meanwhile, because this one waits for the cluster.
    pub fn group(self) -> Option<Group> {
        match (self.action, self.target.is_broker()) {
            (Action::Restart | Action::Outvote, _) | (Action::Stop | Action::BlankDisk, true) => {
                None
            }
            (_, true) => Some(Group::Broker),
            (Action::Kill | Action::Stop | Action::Pause, false) => Some(Group::Process),
            (action, false) if action.is_of_network() => Some(Group::Network),
            (_, false) => Some(Group::Disk),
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
        text += &format!("  {:<13} {}\n", row.name, row.help);
        if ![ANY, ONE_NODE].contains(&row.targets) {
            let targets = listed(row.targets.iter().map(|it| it.name()));
            text += &format!("  {:<13} (only {targets})\n", "");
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
    fn every_planned_fault_can_be_named() {
        for kind in Kind::named("all").expect("a known word") {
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
