//! Restarts a quorum that has lost most of its logs, or whose directories are copies. [`Situation`] says whether that
//! is allowed, [`partitions`] what becomes of the partitions, and [`carry_out`] does it.

pub mod partitions;
mod situation;

use std::path::Path;

use kraftd_metadata::restore::Plan;
use kraftd_node::{
    config::Identity,
    log::{
        adopted::Handover,
        directory,
        lost_majority::{self, NewQuorum, Restarted},
        meta_properties::random_uuid,
    },
};
use kraftd_protocol::ReplicaKey;

pub use self::situation::Situation;
use crate::{
    adopt,
    failure::{Outcome, fail},
    first_voters::FirstVoters,
    supervisor::layout::Layout,
};

/// A node after its recovery.
pub struct Recovered {
    pub controller: Identity,
    /// How much the id of the controller is above that of the node, if it is adopted.
    pub id_offset: Option<i32>,
    pub restarted: Restarted,
}

/// Returns the controller of a node. A node whose adoption is not whole counts as not adopted.
pub fn controller_of(node: &Identity, file: &Path) -> Outcome<Identity> {
    Ok(match Layout::read(node)? {
        Layout::Adopted(it) if it.check_finished(&node.metadata_log_dir, file).is_err() => {
            node.clone()
        }
        layout => layout.controller(node),
    })
}

/// Gives the node the chosen log. `wanted_offset` is for a node that must be adopted.
pub fn carry_out(
    file: &Path,
    wanted_offset: Option<i32>,
    node: &Identity,
    chosen: &Situation,
    plan: Plan,
    now_ms: i64,
) -> Outcome<Recovered> {
    let mut best = chosen.best.clone();
    let id_offset =
        |controller: &Identity| Some(controller.node_id.0 - node.node_id.0).filter(|it| *it != 0);
    let mut handover = None;
    if chosen.needs_adoption() {
        let begun = adopt::recovery::begin(file, &best, wanted_offset)?;
        // The adoption has moved the node's own log.
        if !best.dir.exists() {
            best.dir = begun.controller_dir().join(directory::NAME);
        }
        handover = Some(begun);
    } else if wanted_offset.is_some() && wanted_offset != id_offset(chosen.identity) {
        return fail!(
            "Nothing was changed. This controller already has the id {}, so remove --id-offset",
            chosen.node_id()
        );
    }
    let identity = Layout::read(node)?.controller(node);
    let situation = Situation::new(&identity, chosen.logs, &best, chosen.new_cluster_id);
    let own = ReplicaKey {
        id: identity.node_id,
        directory_id: situation.ensemble().name_directories(random_uuid)?,
    };
    let quorum = match situation.is_exact_copy(&plan) {
        true => None,
        false => Some(new_quorum(&situation, own, plan, now_ms)?),
    };
    if let Some(new_id) = situation.new_cluster_id {
        situation.ensemble().set_cluster_id(new_id)?;
    }
    let dir = &identity.metadata_log_dir;
    let restarted = match quorum {
        None => lost_majority::copy_log(dir, &best, own)?,
        Some(quorum) => lost_majority::restart_quorum(dir, &best, &quorum)?,
    };
    handover.map_or(Ok(()), Handover::finish_adoption)?;
    Ok(Recovered {
        id_offset: id_offset(&identity),
        controller: identity,
        restarted,
    })
}

/// Returns the history whose best log ends at `offset`, or why it must not be recovered.
pub fn chosen<'a>(histories: &'a [Situation], offset: i64) -> Outcome<&'a Situation<'a>> {
    if let Some(obstacle) = histories.iter().find_map(Situation::obstacle) {
        return Err(obstacle.into());
    }
    let end = |history: &Situation| history.best.end.offset.0;
    let ending = histories.iter().filter(|history| end(history) == offset);
    match ending.collect::<Vec<_>>()[..] {
        [history] => Ok(history),
        [] => {
            let ends: Vec<String> = histories.iter().map(|it| end(it).to_string()).collect();
            fail!(
                "The best log ends at offset {}, not at {offset}. The report above shows what would be lost",
                ends.join(" or ")
            )
        }
        [..] => fail!(
            "Several histories end at offset {offset}. Run the command on a controller that has the right one, or an empty \
             directory, and specify only logs of that history"
        ),
    }
}

fn new_quorum(
    situation: &Situation,
    own: ReplicaKey,
    plan: Plan,
    now_ms: i64,
) -> Outcome<NewQuorum> {
    let Situation { identity, logs, .. } = situation;
    let epoch = lost_majority::next_epoch(logs, now_ms);
    let first_records = if let Some(before) = &situation.best.voters {
        FirstVoters::recovered(identity, own.directory_id, &before.voters)?.with_leader(own.id)
    } else {
        Vec::new()
    };
    Ok(NewQuorum {
        own,
        epoch: epoch.ok_or(
            "The epoch has reached its maximum, so this quorum cannot be recovered. Create a new \
                            cluster",
        )?,
        first_records,
        changes: plan.records,
        now_ms,
    })
}
