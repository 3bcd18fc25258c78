//! The rules of a graceful shutdown: when a process that was told to stop may exit, and when it must.
//!
//! The code is pure, so that the scripts in `tests/core/scripts/stopping` can test every case. The driver of a
//! controller (`driver/mod.rs`) and the supervisor of several processes (`supervisor/nodes.rs`) pass in what
//! they observe, and act on the result.
//!
//! 1. SIGTERM, SIGINT and SIGHUP start a graceful shutdown. Wrappers, terminals and init systems send them more
//!    than once, so further signals change nothing. The exception is a SIGINT a second or more after the first
//!    signal ([`forces_exit`]): the user has pressed Ctrl-C again to end the process at once.
//! 2. Brokers stop before controllers. A Java broker asks the active controller for permission to shut down,
//!    and waits five minutes for it if there is none. So a supervisor stops its broker first, and a controller
//!    continues to serve while brokers shut down ([`ControllerStop`]).
//! 3. Everything has a time limit. A controller exits after [`CONTROLLER_TIMEOUT`] at the latest. A supervisor kills a
//!    process that takes longer than [`must_kill`] allows.

use std::time::Duration;

use crate::time::Time;

/// A SIGINT that arrives sooner than this after the first signal is a duplicate: `timeout` and terminals signal
/// both a process and its process group.
pub const SAME_SIGNAL: Duration = Duration::from_secs(1);

/// How long a stopping controller waits for brokers to announce their own shutdown. Counted from the signal to
/// the controller, or from the moment when a broker last became active, if that is later.
const TIME_TO_ANNOUNCE: Duration = Duration::from_millis(500);

/// How long a stopping controller continues to serve at most while brokers shut down.
pub(crate) const TIME_FOR_BROKERS: Duration = Duration::from_secs(10);

/// How long a stopping controller continues to serve after the number of active brokers has changed. Other
/// stopping controllers wait for the same brokers, and must learn of the change from the leader.
const TIME_TO_SPREAD: Duration = Duration::from_millis(200);

/// How long a stopping controller waits for a new leader while brokers shut down. Replacing a killed leader
/// takes less.
const LEADER_TIMEOUT: Duration = Duration::from_secs(4);

/// How long a stopping leader waits for the election of another one, since its vote may be needed.
pub(crate) const HAND_OVER_TIME: Duration = Duration::from_millis(500);

/// How long a stopping process waits for a stalled disk. Everything that was acknowledged is already durable.
pub const DISK_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a controller may take to stop. It takes longer than all steps together only if its disk stalls.
pub const CONTROLLER_TIMEOUT: Duration = TIME_FOR_BROKERS
    .saturating_add(HAND_OVER_TIME)
    .saturating_add(DISK_TIMEOUT)
    .saturating_add(Duration::from_secs(5));

/// How often a stopping controller checks whether the brokers still need it.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Returns whether a signal tells a process that is already stopping to exit at once.
pub fn forces_exit(is_interrupt: bool, since_first_signal: Duration) -> bool {
    is_interrupt && since_first_signal >= SAME_SIGNAL
}

/// What a stopping controller knows about its cluster.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cluster {
    /// All registered brokers, including fenced ones. Each of them may be about to announce its shutdown,
    /// because a broker that has just become active is still fenced in the state that a follower has replayed.
    pub registered_brokers: usize,
    /// Brokers that are not fenced.
    pub active_brokers: usize,
    /// Brokers that have announced their shutdown and wait for permission.
    pub leaving_brokers: usize,
    pub has_leader: bool,
    /// Whether this controller has begun a large operation that is not committed as a whole. If it handed over now, a
    /// dead broker would keep its remaining leaderships for another session.
    pub has_uncommitted_steps: bool,
}

/// What a stopping controller does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Continue to serve, and ask for the next step at this time at the latest.
    ServeUntil(Time),
    /// Resign if this is the leader, and do not stand for election any more.
    HandOver,
    /// Exit the process.
    End,
}

/// The graceful shutdown of a controller, from the first signal on.
#[derive(Clone, Copy, Debug)]
pub struct ControllerStop {
    told: Time,
    /// When the quorum last had a leader.
    last_led: Time,
    active_brokers: usize,
    /// When a broker last became active, or when the shutdown began.
    last_arrival: Time,
    /// When the number of active brokers last changed.
    last_change: Option<Time>,
    handed_over: Option<Time>,
}

impl ControllerStop {
    pub fn begin(now: Time, cluster: Cluster) -> ControllerStop {
        ControllerStop {
            told: now,
            last_led: now,
            active_brokers: cluster.active_brokers,
            last_arrival: now,
            last_change: None,
            handed_over: None,
        }
    }

    /// Returns the next step. `is_dispensable`: the controller has handed over, and the other voters can do
    /// without it.
    pub fn next(&mut self, now: Time, cluster: Cluster, is_dispensable: bool) -> Step {
        if let Some(since) = self.handed_over {
            let limit = since + HAND_OVER_TIME;
            return if is_dispensable || now >= limit {
                Step::End
            } else {
                Step::ServeUntil(limit)
            };
        }
        if cluster.has_leader {
            self.last_led = now;
        }
        if cluster.active_brokers > self.active_brokers {
            self.last_arrival = now;
        }
        if cluster.active_brokers != self.active_brokers {
            self.active_brokers = cluster.active_brokers;
            self.last_change = Some(now);
        }
        if now < self.told + TIME_FOR_BROKERS && self.is_needed(now, cluster) {
            return Step::ServeUntil(now + LOOK_EVERY);
        }
        self.handed_over = Some(now);
        Step::HandOver
    }

    fn is_needed(&self, now: Time, cluster: Cluster) -> bool {
        let may_announce =
            cluster.registered_brokers > 0 && now < self.last_arrival + TIME_TO_ANNOUNCE;
        // Only a leader can permit brokers to shut down. Wait for an election, but not longer.
        let may_permit_shutdown =
            cluster.leaving_brokers > 0 && now < self.last_led + LEADER_TIMEOUT;
        let change_is_recent = self
            .last_change
            .is_some_and(|change| now < change + TIME_TO_SPREAD);
        may_announce || may_permit_shutdown || change_is_recent || cluster.has_uncommitted_steps
    }
}

/// The kind of process that a supervisor runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A `kraftd server --supervised`.
    Controller,
    Broker,
}

/// How long any process may take to stop.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a broker may take to stop while there is a leader that can permit it. The broker itself waits five
/// minutes for the permission.
pub const BROKER_TIMEOUT: Duration = Duration::from_secs(6 * 60);

/// A broker that takes longer than [`STOP_TIMEOUT`] is killed if there has been no leader for this long. An
/// election takes only seconds, and a killed broker must check its whole log at its next start.
const BROKER_LEADER_TIMEOUT: Duration = Duration::from_secs(30);

/// When a supervisor begins to look for the leader that a stopping broker needs, counted from the signal to the
/// broker.
pub const LOOK_FOR_LEADER_AFTER: Duration = STOP_TIMEOUT.saturating_sub(BROKER_LEADER_TIMEOUT);

/// Returns whether a supervisor kills a process that it told to stop `since_asked` ago. `without_leader` is how
/// long the supervisor has found no leader.
pub fn must_kill(role: Role, since_asked: Duration, without_leader: Duration) -> bool {
    since_asked >= STOP_TIMEOUT
        && match role {
            Role::Controller => true,
            Role::Broker => {
                since_asked >= BROKER_TIMEOUT || without_leader >= BROKER_LEADER_TIMEOUT
            }
        }
}
