//! Stories in which controllers have lost their logs, or have different ones.

use kraftd::status::Code;

use super::{
    controllers::new_quorum,
    stage::{
        Quorum::{self, Dynamic, Static},
        Stage,
    },
};

pub fn two_static_voters_were_formatted() -> Stage {
    with_one_log(Static, 0)
}

pub fn two_dynamic_voters_were_formatted() -> Stage {
    with_one_log(Dynamic, 1)
}

fn with_one_log(quorum: Quorum, brokers: usize) -> Stage {
    let mut stage = Stage::running(&Stage::settings(quorum, 3, brokers));
    if brokers > 0 {
        stage.fill("orders", "101");
    }
    stage.kill(&[1, 2, 3]);
    [2, 3]
        .iter()
        .for_each(|id| stage.format_again(*id, "--no-initial-controllers"));
    // Two empty voters would found a quorum, unless they learn of the old one first.
    (1..=3).for_each(|id| stage.start(&[id]));
    stage
}

/// Gives a static voter a history of its own, and stops it.
fn run_alone(stage: &mut Stage, id: i32) {
    let (all, alone) = (
        stage.quorum_line(id),
        format!(
            "controller.quorum.voters={id}@{}",
            stage.node(id).endpoint()
        ),
    );
    stage.kill(&[1, 2, 3]);
    stage.edit(id, &all, &alone);
    stage.format_again(id, "");
    stage.start(&[id]);
    stage.cluster.write("log.retention.ms", "1000");
    stage.stop(&[id]);
    stage.edit(id, &alone, &all);
    stage.knows(Code::OtherHistory, "nothing is missing");
}

pub fn a_voter_has_run_alone() -> Stage {
    let mut stage = Stage::controllers(Static);
    stage.fake_topic();
    run_alone(&mut stage, 3);
    stage.start(&[1, 2]);
    stage.leader();
    stage.start(&[3]);
    stage
}

pub fn two_voters_have_different_histories() -> Stage {
    let mut stage = Stage::controllers(Static);
    stage.fake_topic();
    stage.run(1, "kraftd status FILE --wait");
    run_alone(&mut stage, 3);
    stage.start(&[1, 3]);
    stage
}

pub fn the_only_controller_was_formatted() -> Stage {
    let mut stage = Stage::brokers(1);
    stage.fill("orders", "101,101");
    stage.format_again(1, "");
    stage.start(&[1]);
    stage.knows(Code::NewerLog, "had topics");
    stage
}

pub fn all_controllers_were_formatted_as_standalone() -> Stage {
    let mut stage = new_quorum(["--standalone"; 3]);
    for id in [3, 2, 1] {
        stage.start(&[id]);
        if id == 1 {
            stage.mark();
        }
        stage.fake_topic();
        stage.kill(&[id]);
    }
    stage.start(&[1, 2, 3]);
    stage.knows(Code::SeveralQuorums, "the quorum of node 1");
    stage
}

pub fn the_only_voter_got_two_more() -> Stage {
    let mut stage = Stage::formatted(&Stage::settings(Static, 3, 0));
    let (all, alone) = (
        stage.quorum_line(1),
        format!("controller.quorum.voters=1@{}", stage.node(1).endpoint()),
    );
    stage.edit(1, &all, &alone);
    stage.start(&[1]);
    stage.mark();
    stage.stop(&[1]);
    stage.edit(1, &alone, &all);
    (1..=3).for_each(|id| stage.start(&[id]));
    stage
}
