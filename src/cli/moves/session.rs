//! A command's connection to the cluster while it sends a request and waits for the result.

use std::{
    fmt::Display,
    thread,
    time::{Duration, Instant},
};

use kraftd::{
    client::operator_requests::{self, Setting},
    client::remote_log,
    console::{complain, say},
    failure::{Outcome, fail},
    inspect::{Replica, Start},
    metadata::{
        State,
        moves::{
            operator_requests::{REBALANCE, THROTTLE},
            stored_plan::StoredPlan,
        },
    },
    protocol::ErrorCode,
};

use crate::cli::{
    duration,
    progress::Bar,
    target::{self, Cluster},
};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How often a request is sent if the leader changes.
const ATTEMPTS: usize = 5;
/// A reason to wait is printed if it lasts for this long.
const NOTE_DELAY: Duration = Duration::from_secs(2);

#[derive(clap::Args)]
#[group(skip)]
pub struct Arguments {
    /// Return at once, and let the controller do the work.
    #[arg(long)]
    pub no_wait: bool,
    /// Stop waiting after this time, such as 90s or 10m, and exit with 1. That cancels nothing.
    #[arg(long, value_name = "TIME", conflicts_with = "no_wait", value_parser = duration::with_unit)]
    timeout: Option<Duration>,
    /// Print one JSON object instead of text.
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub target: target::Arguments,
}

pub struct Session<'a> {
    pub arguments: &'a Arguments,
    cluster: Cluster,
    pub replica: Replica<()>,
}

/// What a command still waits for.
pub struct Pending {
    /// The part of the work that is done, from 0 to 1.
    pub part: f64,
    pub text: String,
    /// Why the work does not go on.
    pub note: Option<String>,
    /// Whether only a kraftd leader can do the rest.
    pub needs_kraftd: bool,
}

impl<'a> Session<'a> {
    /// Opens the session of a command that changes the cluster.
    pub fn open(arguments: &'a Arguments, command: &str) -> Outcome<Session<'a>> {
        Session::with(
            arguments,
            arguments
                .target
                .cluster_to_change(command, remote_log::TIMEOUT)?,
        )
    }

    pub fn with(arguments: &'a Arguments, cluster: target::Cluster) -> Outcome<Session<'a>> {
        Ok(Session {
            arguments,
            replica: cluster.read(Start::Newest)?,
            cluster,
        })
    }

    /// Returns a command about the same cluster, for the user to type.
    pub fn next_command(&self, words: &str) -> String {
        self.arguments.target.next_command(&self.cluster, words)
    }

    pub fn state(&self) -> &State {
        self.replica.state()
    }

    /// Prints a message for people. With `--json`, it goes to standard error.
    pub fn tell(&self, message: impl Display) {
        match self.arguments.json {
            true => complain!("{message}"),
            false => say!("{message}"),
        }
    }

    /// Changes settings, and returns when the copy of the metadata has them.
    pub fn send(&mut self, settings: &[Setting]) -> Outcome {
        for attempt in 1.. {
            match operator_requests::send(&mut self.replica.leader, settings) {
                Ok(()) => break,
                Err(error) if attempt < ATTEMPTS && may_pass(error.code) => {
                    thread::sleep(POLL_INTERVAL);
                    self.replica = self.cluster.read(Start::Newest)?;
                }
                Err(error) => return Err(error.into()),
            }
        }
        self.refresh()
    }

    /// Gives the controller a plan, a throttle, or both in one batch.
    pub fn send_plan(&mut self, plan: Option<&StoredPlan>, throttle: Option<String>) -> Outcome {
        let values = plan.map(StoredPlan::settings).unwrap_or_default();
        let of_plan = values
            .iter()
            .map(|(key, value)| (None, key.as_str(), Some(value.clone())));
        self.send(&Vec::from_iter(
            of_plan.chain(throttle.map(|it| (None, THROTTLE, Some(it)))),
        ))
    }

    pub fn refresh(&mut self) -> Outcome {
        self.cluster.refresh(&mut self.replica, &|| false)
    }

    /// Follows the metadata until `look` finds nothing pending, also through changes of the leader.
    pub fn wait(
        &mut self,
        title: &'static str,
        mut look: impl FnMut(&mut Replica<()>) -> Option<Pending>,
    ) -> Outcome {
        let (began, bar) = (Instant::now(), Bar::new(title));
        let has_time = || self.arguments.timeout.is_none_or(|it| began.elapsed() < it);
        let (mut note, mut print_at, mut checked_epoch) = (None, None, None);
        while let Some(pending) = look(&mut self.replica) {
            if !has_time() {
                drop(bar);
                return fail!("Timed out, but nothing is cancelled. {}", pending.text);
            }
            let epoch = Some(self.replica.content.id.epoch);
            if pending.needs_kraftd && checked_epoch != epoch {
                match operator_requests::check_leader(&mut self.replica.leader, REBALANCE) {
                    Err(error) if error.code == ErrorCode::UNSUPPORTED_VERSION => {
                        return Err(error.into());
                    }
                    Err(_has_changed) => {}
                    Ok(()) => checked_epoch = epoch,
                }
            }
            if pending.note != note {
                (note, print_at) = (pending.note, Some(Instant::now() + NOTE_DELAY));
            }
            if let (Some(note), Some(_)) = (&note, print_at.take_if(|at| *at < Instant::now())) {
                bar.complain(note);
            }
            bar.set(pending.part);
            bar.describe(pending.text);
            thread::sleep(POLL_INTERVAL);
            self.cluster.refresh(&mut self.replica, &has_time)?;
        }
        Ok(())
    }
}

/// Whether an error may be caused by a change of the leader. Without a response, there is no code.
fn may_pass(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NONE | ErrorCode::NOT_CONTROLLER | ErrorCode::REQUEST_TIMED_OUT
    )
}
