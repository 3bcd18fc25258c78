//! The deficits that kraftd accepts. With its defaults, none is a loss. Each has a row with its name in
//! docs/DIFFERENCES.md.

use std::fs;

use kraftd::{
    chaos::{
        day::{Step, Topic},
        fault::{Action, Target},
    },
    protocol::NodeId,
};
use testing::repository;

use super::{
    compare::{Deficit, Measure},
    draw::{Episode, Scenario},
};

type Explains = fn(&Scenario, &Topic, Measure) -> bool;

const PRICES: [(&str, Explains); 2] = [
    ("early-fencing", early_fencing),
    ("replaced-disk", replaced_disk),
];

/// Returns the name of the price that explains a deficit.
pub fn name(scenario: &Scenario, deficit: &Deficit) -> Option<&'static str> {
    let Deficit::Topic(name, measure) = deficit else {
        return None;
    };
    let topic = scenario.day.topics.iter().find(|it| it.name == *name)?;
    let price = PRICES
        .iter()
        .find(|(_, explains)| explains(scenario, topic, *measure));
    price.map(|(name, _)| *name)
}

/// A new leader acknowledges messages with `acks=1` in the time that early fencing has saved, and loses them.
fn early_fencing(scenario: &Scenario, topic: &Topic, measure: Measure) -> bool {
    let has_second_fault =
        |it: &Episode| matches!(it, Episode::TwoCrashes | Episode::PowerCutAfter(_));
    scenario.fences_early
        && measure == Measure::Lost
        && topic.acks == "1"
        && scenario.episodes.iter().any(has_second_fault)
}

/// The only running replica gets a blank disk, and the partition waits for the broker that has an older copy.
fn replaced_disk(scenario: &Scenario, topic: &Topic, measure: Measure) -> bool {
    measure != Measure::Lost
        && !topic.is_unclean
        && has_partition_only_on(scenario, topic, Action::BlankDisk)
}

/// Whether clients use a partition with several replicas, each of which is long dead or gets this fault.
fn has_partition_only_on(scenario: &Scenario, topic: &Topic, action: Action) -> bool {
    let day = &scenario.day;
    let is_hit = |id: &NodeId| {
        day.long_dead == Some(*id) || day.steps.iter().any(|it| hits(it, action, *id))
    };
    let mut used = topic.used.iter().map(|index| &topic.replicas[*index]);
    used.any(|replicas| replicas.len() > 1 && replicas.iter().all(is_hit))
}

fn hits(step: &Step, action: Action, broker: NodeId) -> bool {
    let Step::Begin(fault) = step else {
        return false;
    };
    let is_meant =
        fault.kind.target == Target::Brokers || fault.subject == Some(broker.to_string());
    fault.kind.action == action && is_meant
}

#[test]
fn each_price_has_a_row_in_the_docs() {
    let page = fs::read_to_string(repository("docs/DIFFERENCES.md")).expect("a readable page");
    for (name, _) in PRICES {
        assert!(page.contains(&format!("\n| `{name}` |")), "{name}");
    }
}
