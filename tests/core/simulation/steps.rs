//! Steps through a part of a run: prints the state of each node that an event has changed.

use std::{collections::BTreeMap, env, ops::Range};

use kraftd::protocol::NodeId;

use crate::simulation::{node::Node, world::World};

/// The part of the run to print, in simulated milliseconds, and what was printed last of each node.
pub struct Steps {
    part_ms: Range<u64>,
    printed: BTreeMap<NodeId, String>,
}

impl Steps {
    /// Reads the part from `KRAFTD_STEPS`, for example `2900..2910`.
    pub fn wanted() -> Option<Steps> {
        let text = env::var("KRAFTD_STEPS").ok()?;
        let parse = |ms: &str| ms.parse().ok();
        let part_ms = text
            .split_once("..")
            .and_then(|(first, end)| Some(parse(first)?..parse(end)?));
        Some(Steps {
            part_ms: part_ms
                .unwrap_or_else(|| panic!("KRAFTD_STEPS={text} is not like 2900..2910")),
            printed: BTreeMap::new(),
        })
    }

    /// Must be called after each event.
    pub fn print(&mut self, world: &World) {
        let us = world.now.0;
        if !self.part_ms.contains(&(us / 1000)) {
            return;
        }
        for (id, node) in &world.nodes {
            let state = describe(node);
            if self.printed.get(id) != Some(&state) {
                println!("{}.{:03} ms, node {id}: {state}", us / 1000, us % 1000);
                self.printed.insert(*id, state);
            }
        }
    }
}

fn describe(node: &Node) -> String {
    let Some(core) = &node.core else {
        return "down".to_owned();
    };
    let status = core.raft().status();
    let id = |id: Option<NodeId>| id.map_or("none".to_owned(), |id| id.to_string());
    let high_watermark = status.high_watermark.map(|end| end.to_string());
    format!(
        "{} of epoch {}, leader {}, vote {}, log {} to {} (on disk to {}), committed to {}, {:?}",
        status.role,
        status.epoch,
        id(status.leader_id),
        id(status.voted_id),
        status.log_start_offset,
        status.log_end_offset,
        status.durable_end_offset,
        high_watermark.as_deref().unwrap_or("?"),
        status.standing
    )
}
