//! `kraftd broker drain` and `kraftd rebalance`, and the commands for maintenance. They show a plan, tell the controller the wish,
//! and watch it work.

pub mod maintain;
mod preview;
mod remarks;
mod session;

use std::{collections::BTreeSet, path::PathBuf, process::ExitCode, time::Duration};

use kraftd::{
    client::{sizes::Sizes, wishes::Setting},
    console::complain,
    metadata::{
        State,
        moves::{
            plan::{Goal, Plan},
            wishes::{DRAIN, Mode, ON, REBALANCE, RUNNING, THROTTLE, UNLIMITED},
        },
    },
    protocol::NodeId,
    words::{brokers, counted, joined},
};

use self::{
    preview::Preview,
    session::{Pending, Session},
};
use super::{
    broker, fail,
    output::{self, Done},
    progress::Bar,
    target,
};

/// A broker looks at each of its logs before it answers.
const SIZES_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(clap::Args)]
pub struct Drain {
    /// The brokers to empty. They may be down.
    #[arg(value_name = "ID", required = true, value_delimiter = ',', value_parser = broker::id)]
    brokers: Vec<NodeId>,
    #[command(flatten)]
    arguments: Arguments,
}

#[derive(clap::Args)]
#[group(skip)]
pub struct Arguments {
    /// Make the moves. Without this option, the command only prints them.
    #[arg(long)]
    execute: bool,
    /// Stop. The moves under way are undone, and those that have ended stay.
    #[arg(long, conflicts_with_all = ["execute", "throttle", "bootstrap_server"])]
    cancel: bool,
    /// Bytes per second that each broker may copy for the moves, such as 200MB, or none. Defaults to 50MB. Run the
    /// command again to change it.
    #[arg(long, value_name = "BYTES", value_parser = rate)]
    throttle: Option<Rate>,
    /// The address of a broker. The plan then has sizes and free space.
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',', value_parser = target::address)]
    bootstrap_server: Vec<(String, u16)>,
    /// The security settings for that broker, if they differ from those of --command-config.
    #[arg(long, value_name = "FILE", requires = "bootstrap_server")]
    broker_config: Option<PathBuf>,
    #[command(flatten)]
    session: session::Arguments,
}

/// Bytes per second, or no limit.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Rate(Option<u64>);

pub fn drain(
    Drain {
        brokers: ids,
        arguments,
    }: &Drain,
) -> Done {
    let mut session = Session::open(&arguments.session, "broker drain")?;
    broker::check_known(session.state(), ids)?;
    let is_draining = |state: &State, id: &NodeId| state.wishes.mode(*id) == Some(Mode::Draining);
    if arguments.cancel {
        let running = ids.iter().filter(|id| is_draining(session.state(), id));
        let settings: Vec<Setting> = running.map(|id| (Some(*id), DRAIN, None)).collect();
        return cancel(
            &mut session,
            &settings,
            &format!("drain of {}", brokers(ids)),
        );
    }
    // The controller plans for all drains together.
    let all: BTreeSet<NodeId> = session
        .state()
        .wishes
        .draining()
        .chain(ids.iter().copied())
        .collect();
    arguments.show(&mut session, &Goal::Drain(all))?;
    let settings = ids
        .iter()
        .map(|id| (Some(*id), DRAIN, Some(RUNNING.to_owned())));
    let runs = |state: &State| ids.iter().any(|id| is_draining(state, id));
    if !arguments.execute(&mut session, settings.collect(), runs)? {
        return Ok(());
    }
    let state = session.state();
    if let Some(id) = ids.iter().find(|id| state.topics.has_replica_on(**id)) {
        return Err(fail(format!(
            "The drain was cancelled. Broker {id} still has replicas."
        )));
    }
    session.tell(format!(
        "No replica is left on {}, and new topics get none there. To undo that, run: kraftd broker resume {}\n\
         To remove a broker for good, stop it and run: kafka-cluster.sh unregister --bootstrap-server HOST:PORT --id ID",
        brokers(ids),
        joined(ids)
    ));
    Ok(())
}

pub fn rebalance(arguments: &Arguments) -> Done {
    let mut session = Session::open(&arguments.session, "rebalance")?;
    let runs = |state: &State| state.wishes.rebalance;
    if arguments.cancel {
        let settings = runs(session.state()).then_some((None, REBALANCE, None));
        return cancel(&mut session, settings.as_slice(), "rebalance");
    }
    if let Some(id) = session.state().wishes.draining().next() {
        return Err(fail(format!(
            "Broker {id} is being drained. Wait until that has ended, or cancel it."
        )));
    }
    let is_even = arguments
        .show(&mut session, &Goal::Rebalance)?
        .moves
        .is_empty();
    if let Some(id) = remarks::starting(session.state())
        .next()
        .filter(|_| arguments.execute && !runs(session.state()))
    {
        return Err(fail(format!(
            "Wait until broker {id} is active. To leave it out, drain or unregister it."
        )));
    }
    if is_even && !runs(session.state()) {
        session.tell("Nothing to move: no move would make the brokers more even.");
        return Ok(());
    }
    let settings = vec![(None, REBALANCE, Some(ON.to_owned()))];
    if !arguments.execute(&mut session, settings, runs)? {
        return Ok(());
    }
    // After a change of the leader, the end may be in a snapshot, and the command has not seen it.
    if !session.replica.hook.has_rebalanced
        && !plan(session.state(), &Goal::Rebalance).moves.is_empty()
    {
        return Err(fail("The rebalance was cancelled."));
    }
    session.tell("The rebalance has ended. Leaderships now go to the preferred leaders, unless auto.leader.rebalance.enable is false.");
    Ok(())
}

impl Arguments {
    /// Prints the plan. Fails if it cannot be carried out.
    fn show(&self, session: &mut Session, goal: &Goal) -> Result<Plan, ExitCode> {
        let sizes = self.sizes(session)?;
        let state = session.state();
        let plan = plan(state, goal);
        let preview = Preview::new(state, &plan, sizes.as_ref());
        let throttle = self.throttle.map_or(state.wishes.throttle(), |it| it.0);
        match self.session.json {
            true => preview.print_json()?,
            false => output::print(|out| preview.write(out, throttle))?,
        }
        let obstacles = (!plan.obstacles.is_empty()).then(|| {
            let partitions = counted(plan.obstacles.len(), "partition");
            format!("{partitions} cannot be drained. Add a broker, or change the replicas or min.insync.replicas of those topics.")
        });
        let lack = preview.lack_of_space().map(|it| {
            format!(
                "{it} Add space or brokers first. To move anyway, leave out --bootstrap-server."
            )
        });
        let is_running = match goal {
            Goal::Drain(ids) => state.wishes.draining().eq(ids.iter().copied()),
            Goal::Rebalance => state.wishes.rebalance,
        };
        match obstacles.or(lack) {
            // The operator must be able to change the throttle.
            Some(problem) if self.execute && is_running => session.tell(problem),
            Some(problem) => return Err(fail(problem)),
            None => {}
        }
        for remark in remarks::remarks(state, goal, &plan, throttle.is_some()) {
            session.tell(remark);
        }
        Ok(plan)
    }

    fn sizes(&self, session: &mut Session) -> Result<Option<Sizes>, ExitCode> {
        if self.bootstrap_server.is_empty() {
            return Ok(None);
        }
        let connector = self
            .session
            .target
            .connector(self.broker_config.as_deref(), SIZES_TIMEOUT)?;
        let ask = |(host, port): &(String, u16)| {
            let answer = Sizes::ask((host, *port), &connector);
            answer
                .inspect_err(|error| complain!("{host}:{port}: {error}"))
                .ok()
        };
        let sizes = self.bootstrap_server.iter().find_map(ask).ok_or_else(|| {
            fail("Use the address of a broker's listener. If it has other security settings than the controllers, add --broker-config FILE.")
        })?;
        if session
            .replica
            .leader
            .cluster_id()
            .is_ok_and(|id| id != sizes.cluster_id)
        {
            return Err(fail(format!(
                "That broker belongs to another cluster, {}.",
                sizes.cluster_id
            )));
        }
        for (id, error) in &sizes.failures {
            complain!(
                "Cannot read the log sizes of broker {id}, so its free space is not checked: {error}"
            );
        }
        Ok(Some(sizes))
    }

    /// Sends the wish if the operator has asked for it. Returns whether the command has waited until it no longer `runs`.
    fn execute(
        &self,
        session: &mut Session,
        mut settings: Vec<Setting>,
        runs: impl Fn(&State) -> bool,
    ) -> Result<bool, ExitCode> {
        if !self.execute {
            session.tell("Nothing was changed. To begin, add --execute.");
            return Ok(false);
        }
        let value = |rate: Rate| rate.0.map_or(UNLIMITED.to_owned(), |it| it.to_string());
        settings.extend(
            self.throttle
                .map(|rate| (None, THROTTLE, Some(value(rate)))),
        );
        session.send(&settings)?;
        session.tell("The controller has the request, and works on it without this command. `kraftd status` shows its progress, and --cancel stops it.");
        if !self.session.no_wait {
            watch(session, runs)?;
        }
        Ok(!self.session.no_wait)
    }
}

fn plan(state: &State, goal: &Goal) -> Plan {
    let _bar = Bar::spinner("Planning");
    goal.plan(state)
}

fn cancel(session: &mut Session, settings: &[Setting], what: &str) -> Done {
    if session.arguments.json {
        output::print(|out| {
            writeln!(
                out,
                "{}",
                serde_json::json!({"cancelled": !settings.is_empty()})
            )
        })?;
    }
    if settings.is_empty() {
        session.tell(format!("No {what} is under way."));
        return Ok(());
    }
    session.send(settings)?;
    if !session.arguments.no_wait {
        watch(session, |_| false)?;
    }
    session.tell(format!("The {what} is cancelled."));
    Ok(())
}

/// Waits while a wish `runs`. If no other one does, it also waits until the throttles are removed.
fn watch(session: &mut Session, runs: impl Fn(&State) -> bool) -> Done {
    session.wait("Moving", |replica| {
        let progress = replica.state().progress()?;
        let is_ending = progress.draining.is_empty() && !progress.is_rebalancing;
        (runs(replica.state()) || is_ending).then(|| Pending {
            part: progress.done as f64 / progress.total().max(1) as f64,
            text: progress.to_string(),
            note: progress.hindrance.as_ref().map(remarks::of),
            needs_kraftd: true,
        })
    })
}

/// Parses the value of `--throttle`. A plain number is bytes, as in Kafka's tool.
fn rate(text: &str) -> Result<Rate, &'static str> {
    let text = text.trim().to_lowercase();
    if text == UNLIMITED {
        return Ok(Rate(None));
    }
    let text = text.trim_end_matches("/s").trim_end_matches('b');
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let units = [
        ("", 1.0),
        ("k", 1e3),
        ("m", 1e6),
        ("g", 1e9),
        ("ki", 1024.0),
        ("mi", 1_048_576.0),
        ("gi", 1_073_741_824.0),
    ];
    let factor = units.iter().find(|(name, _)| *name == unit);
    let bytes = number
        .trim()
        .parse::<f64>()
        .ok()
        .zip(factor)
        .map(|(number, (_, factor))| number * factor);
    match bytes {
        Some(bytes @ 1e3..1e15) => Ok(Rate(Some(bytes as u64))),
        _ => Err(
            "expected bytes per second, such as 200MB, and at least 1kB. For no limit, use none",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_throttle_is_bytes_or_has_a_unit() {
        for text in ["50000000", "50MB", "50 MB/s", "50m", "0.05GB"] {
            assert_eq!(rate(text), Ok(Rate(Some(50_000_000))), "{text}");
        }
        assert_eq!(rate("1MiB"), Ok(Rate(Some(1 << 20))));
        assert_eq!(rate("None"), Ok(Rate(None)));
        // 50 is probably meant as megabytes.
        for text in ["50", "0", "-1", "", "1e99", "NaN", "5 Mbit"] {
            assert!(rate(text).is_err(), "{text}");
        }
    }
}
