//! Finds the nodes that the target of a fault stands for.

use std::collections::BTreeSet;

use kraftd_base::words::listed;
use kraftd_metadata::topics::TopicIdPartition;
use kraftd_protocol::NodeId;

use super::{
    cluster::Cluster,
    error::{ChaosError, Result},
    fault::{Fault, Target},
    messages,
    observer::Seen,
};

/// Out of ten faults of any controller, this many hit the active one.
const AT_ACTIVE_OF_TEN: u64 = 6;
const OFFSETS_TOPIC: &str = "__consumer_offsets";

pub(crate) struct Aim {
    /// Empty if the target is no node.
    pub nodes: Vec<NodeId>,
    pub description: String,
}

impl Aim {
    /// Fails if the nodes have the only copy of a partition.
    pub(crate) fn check_other_copies(&self, seen: &Seen) -> Result<()> {
        let mut partitions = seen.state.topics.by_name();
        match partitions.find(|(_, _, it)| it.isr == self.nodes) {
            None => Ok(()),
            Some((name, ..)) => Err(ChaosError::Impossible(format!(
                "{} has the only copy of a partition of {name}",
                self.description
            ))),
        }
    }
}

/// The nodes in `taken` have another fault, and are not chosen.
pub(super) fn choose(
    cluster: &Cluster,
    fault: &Fault,
    taken: &BTreeSet<NodeId>,
    active: Option<NodeId>,
) -> Result<Aim> {
    let shared = cluster.shared;
    let aim = aim(cluster, fault, taken, active, &shared.observer.seen())
        .map_err(ChaosError::Impossible)?;
    if let Some(id) = aim.nodes.iter().find(|id| taken.contains(id)) {
        return Err(ChaosError::Impossible(format!(
            "node {id} has another fault that has not ended yet"
        )));
    }
    Ok(aim)
}

fn aim(
    cluster: &Cluster,
    fault: &Fault,
    taken: &BTreeSet<NodeId>,
    active: Option<NodeId>,
    seen: &Seen,
) -> std::result::Result<Aim, String> {
    let (target, dice) = (fault.kind.target, fault.dice);
    let (role, all) = match target.is_broker() {
        true => ("broker", cluster.brokers()),
        false => ("controller", cluster.controllers()),
    };
    let free: Vec<NodeId> = all
        .iter()
        .copied()
        .filter(|id| !taken.contains(id))
        .collect();
    let none_left = || format!("every {role} has another fault");
    let (id, remark) = match (target, fault.subject.as_deref()) {
        (Target::Service, None) => {
            return Ok(Aim {
                nodes: Vec::new(),
                description: "your service".to_owned(),
            });
        }
        (Target::Groups, group) => {
            return Ok(Aim {
                nodes: Vec::new(),
                description: group.map_or("all groups".to_owned(), |it| format!("the group {it}")),
            });
        }
        (Target::Controllers | Target::Brokers, None) if free.is_empty() => return Err(none_left()),
        (Target::Controllers | Target::Brokers, None) => {
            return Ok(Aim {
                description: format!("{role}s {}", listed(&free)),
                nodes: free,
            });
        }
        (
            Target::Controllers
            | Target::Brokers
            | Target::ActiveController
            | Target::Standby
            | Target::Service,
            Some(_),
        ) => {
            return Err("this target takes no argument".to_owned());
        }
        (Target::ActiveController, None) => {
            (active.ok_or("no controller is active")?, String::new())
        }
        (Target::Standby, None) => {
            let standbys = Vec::from_iter(free.into_iter().filter(|id| Some(*id) != active));
            let id = pick(&standbys, dice).ok_or("there is no standby without another fault")?;
            (*id, ", a standby".to_owned())
        }
        (Target::Controller | Target::Broker, Some(id)) => {
            let named = all.iter().find(|it| it.to_string() == id);
            (
                *named.ok_or_else(|| {
                    format!("there is no {role} {id}. The ids are {}", listed(&all))
                })?,
                String::new(),
            )
        }
        (Target::Controller | Target::Broker, None) => {
            let preferred =
                active.filter(|id| free.contains(id) && (dice >> 16) % 10 < AT_ACTIVE_OF_TEN);
            (
                preferred
                    .or(pick(&free, dice).copied())
                    .ok_or_else(none_left)?,
                String::new(),
            )
        }
        (Target::Leader | Target::LastReplica, name) => {
            let (name, leader) = partition(seen, name, dice)?;
            (
                leader.ok_or_else(|| format!("{name} has no leader"))?,
                format!(", the leader of {name}"),
            )
        }
        (Target::Coordinator, group) => {
            let id = coordinator(seen, group.unwrap_or(messages::NAME))
                .ok_or("the group has no coordinator")?;
            (
                id,
                group.map_or(", the group coordinator".to_owned(), |it| {
                    format!(", the coordinator of {it}")
                }),
            )
        }
    };
    let remark = if Some(id) == active {
        ", the active one"
    } else {
        &remark
    };
    Ok(Aim {
        nodes: vec![id],
        description: format!("{role} {id}{remark}"),
    })
}

/// Returns the named partition with its leader. Without a name it chooses one: of the user's topics, if there are any.
fn partition(
    seen: &Seen,
    name: Option<&str>,
    dice: u64,
) -> std::result::Result<(String, Option<NodeId>), String> {
    if let Some(name) = name {
        let found = seen.partitions().find(|(other, _)| other == name);
        return found.ok_or_else(|| {
            format!("there is no partition {name}. Name one as TOPIC-NUMBER, such as orders-0")
        });
    }
    let public = seen
        .partitions()
        .filter(|(name, leader)| !name.starts_with("__") && leader.is_some());
    let public = public.filter(|(name, _)| !name.starts_with(messages::TRANSACTIONS));
    let (ours, users): (Vec<_>, Vec<_>) =
        public.partition(|(name, _)| name.starts_with(messages::NAME));
    let chosen = pick(&users, dice).or(pick(&ours, dice)).cloned();
    chosen.ok_or_else(|| "no partition has a leader".to_owned())
}

/// `GroupCoordinatorService.partitionFor`
fn coordinator(seen: &Seen, group: &str) -> Option<NodeId> {
    let topics = &seen.state.topics;
    let topic_id = topics.id(OFFSETS_TOPIC)?;
    let hash = group.encode_utf16().fold(0_i32, |hash, unit| {
        hash.wrapping_mul(31).wrapping_add(unit.into())
    });
    let partition_id = hash
        .checked_abs()
        .unwrap_or(0)
        .checked_rem(topics.partition_count(topic_id))?;
    topics
        .partition(TopicIdPartition {
            topic_id,
            partition_id,
        })?
        .leader
}

pub(super) fn pick<T>(items: &[T], dice: u64) -> Option<&T> {
    items.get(dice.checked_rem(items.len() as u64)? as usize)
}
