//! The spaces to search: quorums, and what may happen to them.

use kraftd::protocol::{Epoch, NodeId, api::Request};

use crate::search::{
    message::{Content, Message},
    quorum::{Quorum, Setting},
    step::{Left, Step},
};

pub struct Space {
    /// Bugs that the search finds here, if they are built into the core (tests/core/simulation/core_bugs).
    pub bugs: &'static [&'static str],
    pub voters: i32,
    pub is_dynamic: bool,
    /// Voters that speak the versions of Kafka 3.9.
    pub old: &'static [i32],
    /// What happens before the search begins.
    pub before: fn(&mut Quorum),
    pub left: Left,
    /// The search must visit this many states. If the space has fewer, a change has cut off orders of events.
    pub min_states: u64,
}

const NOTHING: Left = Left::NOTHING;

/// Three voters, all connected.
const PLAIN: Space = Space {
    bugs: &[],
    voters: 3,
    is_dynamic: false,
    old: &[],
    before: |_| {},
    left: NOTHING,
    min_states: u64::MAX,
};

pub const SPACES: &[Space] = &[
    Space {
        bugs: &["OldVoterDeposes"],
        old: &[3],
        left: Left {
            broken_connections: 1,
            ..NOTHING
        },
        min_states: 3,
        ..PLAIN
    },
    Space {
        bugs: &["StrangerElected"],
        left: Left {
            proposals: 1,
            delays: 2,
            lost_disks: 1,
            strangers: 1,
            ..NOTHING
        },
        min_states: 30_000,
        ..PLAIN
    },
    Space {
        bugs: &["CommittedIsEnough"],
        before: |quorum| quorum.cut(NodeId(1), NodeId(2)),
        left: Left {
            proposals: 1,
            delays: 2,
            waits: 1,
            lost_disks: 1,
            ..NOTHING
        },
        min_states: 35_000,
        ..PLAIN
    },
    Space {
        bugs: &["AcknowledgesAtOnce", "AnyRecordsWillDo"],
        before: deposed_without_knowing,
        left: Left {
            proposals: 2,
            delays: 1,
            waits: 1,
            lost_disks: 1,
            cuts: 1,
            ..NOTHING
        },
        min_states: 55_000,
        ..PLAIN
    },
    Space {
        bugs: &["AnyoneAnswers"],
        before: deposed_without_knowing,
        left: Left {
            proposals: 2,
            delays: 1,
            waits: 1,
            lost_disks: 1,
            wrong_names: 1,
            ..NOTHING
        },
        min_states: 50_000,
        ..PLAIN
    },
    Space {
        bugs: &["SilentVoterForgotten"],
        voters: 5,
        before: voted_for_a_silent_candidate,
        left: Left {
            proposals: 1,
            delays: 1,
            waits: 1,
            lost_disks: 1,
            ..NOTHING
        },
        min_states: 25_000,
        ..PLAIN
    },
    Space {
        left: Left {
            proposals: 1,
            delays: 1,
            waits: 1,
            crashes: 1,
            lost_disks: 1,
            repeats: 1,
            ..NOTHING
        },
        min_states: 25_000,
        ..PLAIN
    },
];

const RUNS_APART: Left = Left {
    delays: 1,
    waits: 2,
    runs_apart: 1,
    ..NOTHING
};

/// Spaces with voters that run apart, join or leave. They are small enough to be searched completely.
pub const IDENTITY_SPACES: &[Space] = &[
    Space {
        bugs: &["AloneTrustsJava"],
        before: |quorum| quorum.has_claims = false,
        left: RUNS_APART,
        min_states: 15_000,
        ..PLAIN
    },
    Space {
        bugs: &["ReceiverIgnored", "ResignationForAnyone", "AnswerOfAnyone"],
        is_dynamic: true,
        before: |quorum| quorum.has_claims = false,
        left: RUNS_APART,
        min_states: 20_000,
        ..PLAIN
    },
    Space {
        bugs: &[
            "OtherHistoryAccepted",
            "AloneKeepsItsId",
            "OneStrangerStops",
            "AnyLogRejoins",
        ],
        left: Left {
            proposals: 1,
            ..RUNS_APART
        },
        min_states: 70_000,
        ..PLAIN
    },
    Space {
        is_dynamic: true,
        left: RUNS_APART,
        min_states: 20_000,
        ..PLAIN
    },
    Space {
        is_dynamic: true,
        left: Left {
            delays: 1,
            waits: 1,
            changes: 2,
            ..NOTHING
        },
        min_states: 3_500,
        ..PLAIN
    },
    Space {
        is_dynamic: true,
        before: |quorum| quorum.run(&Step::LoseDisk(NodeId(3))),
        left: Left {
            delays: 1,
            waits: 1,
            changes: 2,
            ..NOTHING
        },
        min_states: 3_000,
        ..PLAIN
    },
];

/// Voter 2 leads epoch 2 with the vote of 3. Voter 1 still leads epoch 1, and has not heard of it.
fn deposed_without_knowing(quorum: &mut Quorum) {
    quorum.cut(NodeId(1), NodeId(2));
    quorum.cut(NodeId(1), NodeId(3));
    quorum.run(&Step::Wait(NodeId(3)));
    quorum.run(&Step::Wait(NodeId(2)));
}

/// Voter 4 stands for election in epoch 2. Only voter 5 has heard of that, and has voted for it.
fn voted_for_a_silent_candidate(quorum: &mut Quorum) {
    let asks_others = |message: &Message| match &message.content {
        Content::Request(Request::Vote(vote)) => {
            !vote.topics[0].partitions[0].pre_vote && message.to != NodeId(5)
        }
        _ => false,
    };
    quorum.run(&Step::Wait(NodeId(2)));
    quorum.run(&Step::Wait(NodeId(5)));
    quorum.cut(NodeId(4), NodeId(1));
    quorum.cut(NodeId(4), NodeId(3));
    quorum.run_without(&Step::Wait(NodeId(4)), asks_others);
    quorum.cut(NodeId(4), NodeId(5));
}

impl Space {
    /// Returns the quorum that the search begins with. `more` events may be delayed in addition to those of the
    /// space, and the search goes on for as many more epochs.
    pub fn start(&self, more: u8) -> Quorum {
        let setting = Setting {
            voters: self.voters,
            is_dynamic: self.is_dynamic,
            old: self.old.iter().copied().map(NodeId).collect(),
            keeps_leader: self.left.broken_connections > 0,
            last_epoch: Epoch(2 + i32::from(more + 2 * self.left.runs_apart)),
        };
        let mut quorum = Quorum::led_by(NodeId(1), setting);
        (self.before)(&mut quorum);
        quorum.left = self.left;
        quorum.left.delays += more;
        quorum
    }
}
