//! Reads any bytes as the file of `--plan`, and checks the plan against a small cluster.
#![no_main]

use std::sync::LazyLock;

use kraftd::{
    metadata::{
        State,
        moves::{command::Command, plan::Goal},
    },
    plans::PlanFile,
    protocol::NodeId,
};
use libfuzzer_sys::fuzz_target;
use testing::{metadata_world::World, script};

static STATE: LazyLock<State> = LazyLock::new(|| {
    let mut world = World::default();
    for line in ["start 1 2 3", "create-topic orders replicas=1,2"] {
        world.play(&mut script::Command::parse(line)).expect(line);
    }
    world.state().clone()
});

fuzz_target!(|bytes: &[u8]| {
    let file = tempfile::NamedTempFile::new_in("/dev/shm").expect("a file in memory");
    let id = STATE.topics.id("orders").expect("a topic").to_string();
    let with_id = str::from_utf8(bytes).map(|it| it.replace("TOPIC_ID", &id));
    std::fs::write(&file, with_id.as_ref().map_or(bytes, String::as_bytes)).expect("writes");
    for goal in [Goal::Rebalance, Goal::Drain([NodeId(1)].into())] {
        let _refused = PlanFile::read(file.path())
            .and_then(|it| it.proposal(&STATE, "cluster", &Command::of(goal), Default::default()));
    }
});
