//! Clients that change and read metadata through the active controller: registers (configs of client metrics
//! subscriptions), members of a set (topics), and a counter (blocks of producer ids).
//!
//! Kafka's controllers answer reads from the state that they know, even before they are active or when they have been
//! deposed and do not know it yet. A deposed controller also refuses requests that would change nothing. So a client
//! confirms every observation: it makes the same controller allocate a block of ids at once. If that is committed, no
//! other leader had committed anything before. Another block is allocated before each read, because an active
//! controller knows everything that is committed. Observations that were not confirmed are ignored.
//!
//! Topics and ids need a phantom broker. Beside a user's program or faults there is none, because it would get replicas
//! of the user's topics. Then one client writes registers, slowly.

use std::{
    ops::RangeInclusive,
    sync::atomic::{AtomicBool, AtomicI64, Ordering},
    thread,
    time::Duration,
};

use kraftd_protocol::{BrokerEpoch, ErrorCode, Uuid};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::requests::{self, PHANTOM, Versioned};
use crate::chaos::{
    cluster::{Cluster, Shared},
    error::Result,
    finder::{Active, Finder},
    history::{Action, Call, Event, Operation, Outcome},
    observer::PHANTOM_TOPICS,
};

pub(crate) const COUNTER: &str = "producer-ids";
pub(crate) const REGISTERS: &str = "kraftd-chaos-register";

const CLIENTS: usize = 4;
/// Number of registers, and of topics, in use at a time.
const NAMES: u32 = 3;
/// How long names are in use. Operations of unknown outcome make a check of linearizability slow, and they end with
/// their name.
const ERA_US: u64 = 3_000_000;

/// Pause between two requests of a client, with and without a phantom. Without it, two cores could do little else.
const THINK_MS: [RangeInclusive<u64>; 2] = [0..=12, 20..=60];
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

/// What all clients share.
pub(crate) struct Workload<'a> {
    shared: &'a Shared,
    phantom: Option<BrokerEpoch>,
    /// No value is written twice.
    next_value: AtomicI64,
}

impl<'a> Workload<'a> {
    pub(crate) fn prepare(cluster: &mut Cluster<'a>) -> Result<Workload<'a>> {
        let (shared, mut phantom) = (cluster.shared, None);
        if !shared.options.has_application() && !shared.options.faults.is_empty() {
            let address = shared.options.address(PHANTOM);
            let request = requests::register(&cluster.id, address, &shared.observer.seen().state);
            phantom = Some(cluster.wait_for(
                "the registration of the workload's broker",
                || {
                    let (code, epoch, _) = ask(&mut shared.finder.find()?, &request);
                    epoch.filter(|_| code.is_ok()).map(BrokerEpoch)
                },
            )?);
        }
        Ok(Workload {
            shared,
            phantom,
            next_value: AtomicI64::new(0),
        })
    }

    /// Runs the clients until `is_over`.
    pub(crate) fn run(&self, is_over: &AtomicBool) {
        thread::scope(|scope| match self.phantom {
            None => self.work(0, is_over),
            Some(epoch) => {
                for client in 0..CLIENTS {
                    scope.spawn(move || self.work(client, is_over));
                }
                let heartbeat = requests::heartbeat(epoch);
                self.shared.finder.repeat(is_over, |active| {
                    ask(active, &heartbeat)
                        .0
                        .is_ok()
                        .then_some(HEARTBEAT_INTERVAL)
                });
            }
        });
    }

    fn work(&self, client: usize, is_over: &AtomicBool) {
        let mut rng = ChaCha8Rng::seed_from_u64(self.shared.options.seed);
        rng.set_stream(client as u64 + 1);
        self.shared.finder.repeat(is_over, |active| {
            let action = match rng.random_range(0..10) {
                _ if self.phantom.is_none() => Action::Write,
                0..=3 => Action::Write,
                4 | 5 => Action::Read,
                6 | 7 => Action::Create,
                8 => Action::Delete,
                _ => Action::Allocate,
            };
            let is_usable = self.act(client, action, rng.random_range(0..NAMES), active);
            let think_ms = rng.random_range(THINK_MS[usize::from(self.phantom.is_none())].clone());
            is_usable.then(|| Duration::from_millis(think_ms))
        });
    }

    /// Executes an operation and notes its outcome. Returns whether the connection can be used again.
    fn act(&self, client: usize, action: Action, number: u32, active: &mut Active) -> bool {
        let confirm = |active: &mut Active| {
            let confirmation = self.execute(client, Action::Allocate, 0, active);
            let call = confirmation.call.clone();
            self.shared.history.push(Event::Metadata(confirmation));
            call
        };
        if action == Action::Read && confirm(active).outcome != Outcome::Done {
            return false;
        }
        let mut operation = self.execute(client, action, number, active);
        let call = &mut operation.call;
        let mut is_usable = call.outcome != Outcome::Unknown;
        if call.outcome == Outcome::Refused
            || (call.outcome, action) == (Outcome::Done, Action::Read)
        {
            let confirmation = confirm(active);
            call.end_us = confirmation.end_us;
            is_usable = confirmation.outcome == Outcome::Done;
            if !is_usable {
                call.outcome = Outcome::Failed;
            }
        }
        self.shared.history.push(Event::Metadata(operation));
        is_usable
    }

    fn execute(
        &self,
        client: usize,
        action: Action,
        number: u32,
        active: &mut Active,
    ) -> Operation {
        let history = &self.shared.history;
        let era = history.now_us() / ERA_US;
        let object = match action {
            Action::Write | Action::Read => format!("{REGISTERS}-{era}-{number}"),
            Action::Create | Action::Delete => format!("{PHANTOM_TOPICS}-{era}-{number}"),
            Action::Allocate => COUNTER.to_owned(),
        };
        let written = self.next_value.fetch_add(1, Ordering::Relaxed);
        let request = match action {
            Action::Write => requests::write(&object, written.to_string()),
            Action::Read => requests::read(&object),
            Action::Create => requests::create(&object),
            Action::Delete => requests::delete(&object),
            Action::Allocate => requests::allocate(self.phantom.unwrap_or_default()),
        };
        let start_us = history.now_us();
        let (code, value, topic_id) = ask(active, &request);
        let call = Call {
            start_us,
            end_us: history.now_us(),
            outcome: outcome(code),
            error: (!code.is_ok()).then(|| code.to_string()),
        };
        let value = (action == Action::Write).then_some(written).or(value);
        Operation {
            client,
            object,
            era,
            action,
            value,
            topic_id: topic_id.filter(|_| code.is_ok()),
            call,
        }
    }
}

/// Returns the error, value and topic id in the response.
fn ask(
    active: &mut Active,
    (request, version): &Versioned,
) -> (ErrorCode, Option<i64>, Option<Uuid>) {
    match active.client.exchange(request, *version) {
        Ok(response) => {
            requests::meaning(response).unwrap_or((ErrorCode::UNKNOWN_SERVER_ERROR, None, None))
        }
        Err(_) => (ErrorCode::NETWORK_EXCEPTION, None, None),
    }
}

fn outcome(code: ErrorCode) -> Outcome {
    match code {
        ErrorCode::NONE => Outcome::Done,
        ErrorCode::TOPIC_ALREADY_EXISTS | ErrorCode::UNKNOWN_TOPIC_OR_PARTITION => Outcome::Refused,
        // The phantom was fenced because its heartbeats did not arrive.
        ErrorCode::INVALID_REPLICA_ASSIGNMENT => Outcome::Failed,
        // Even NOT_CONTROLLER: a deposed leader gives it to all waiting requests, but the next one may have their
        // records.
        _ => Outcome::Unknown,
    }
}

/// Writes a large value that nothing reads, to fill what is left of a disk.
pub(crate) fn flood(finder: &Finder, number: usize) {
    /// Kafka accepts no longer values.
    const BYTES: usize = 30_000;
    if let Some(mut active) = finder.find() {
        ask(
            &mut active,
            &requests::write("kraftd-chaos-flood", format!("{number:0BYTES$}")),
        );
    }
}
