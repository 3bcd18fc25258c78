//! `kraftd broker can-stop`

use std::{
    collections::BTreeMap,
    io::{self, Write},
    thread,
    time::{Duration, Instant},
};

use kraftd::{
    console::complain,
    failure::{Failure, Outcome, fail},
    inspect::can_stop::{
        AffectedPartition, Demands, Harm, Inquiry, LostMajority, MAX_SILENCE_MS, Question,
    },
    metadata::{
        State,
        configs::{MIN_INSYNC_REPLICAS, minimum::Source},
    },
    protocol::NodeId,
    words::{brokers, counted, joined, listed},
};
use serde_json::json;

use crate::cli::{
    broker_ids, duration,
    output::{self, MAX_ROWS},
    progress::Bar,
    target,
};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const MAX_LEADERLESS: Duration = Duration::from_secs(10);

#[derive(clap::Args)]
pub struct Arguments {
    /// The brokers that would be down at the same time.
    #[arg(value_name = "ID", required = true, value_delimiter = ',', value_parser = broker_ids::parse)]
    brokers: Vec<NodeId>,
    /// Wait until they can stop. Fails at once if the other brokers have too few replicas.
    #[arg(long)]
    wait: bool,
    /// With --wait: give up after this time, such as 90s or 10m.
    #[arg(long, value_name = "TIME", requires = "wait", value_parser = duration::with_unit)]
    timeout: Option<Duration>,
    /// Accept the outage of partitions that can never spare a replica, such as those with only one. Also accepts that
    /// of a quorum with fewer than three voters.
    #[arg(long)]
    accept_outage: bool,
    /// Say yes only if all replicas on the other brokers are in sync.
    #[arg(long)]
    all_in_sync: bool,
    /// The minimum for topics that set none. If the metadata has a higher default, that one counts. Without either, the
    /// node's file counts. If the answer depends on a minimum that is unknown, the command fails.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    min_insync_replicas: Option<u16>,
    /// Print one JSON object instead of text.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: target::Arguments,
}

pub fn run(arguments: &Arguments) -> Outcome {
    let began = Instant::now();
    let cluster = arguments.target.cluster("broker can-stop")?;
    let has_time = || arguments.wait && arguments.timeout.is_none_or(|it| began.elapsed() < it);
    let mut replica = cluster.read_patiently::<()>(&has_time)?;
    broker_ids::check_known(replica.state(), &arguments.brokers)?;
    let demands = Demands {
        stopping: arguments.brokers.clone(),
        typed_min_isr: arguments.min_insync_replicas.map(usize::from),
        accepts_outage: arguments.accept_outage,
        needs_all_in_sync: arguments.all_in_sync,
    };
    let mut inquiry = Inquiry::new(demands, cluster.options(), cluster.target.connector.clone());
    let (mut most, bar) = (0, Bar::new("Waiting for replicas"));
    let question = loop {
        let Some(question) = inquiry.question(&mut replica)? else {
            if !has_time() && began.elapsed() > MAX_LEADERLESS {
                return fail!("The leader does not describe its quorum. See `kraftd status`.");
            }
            thread::sleep(POLL_INTERVAL);
            cluster.refresh(&mut replica, &has_time)?;
            continue;
        };
        let (found, lost) = (
            || question.obstacles(replica.state()),
            question.lost_majority.as_ref(),
        );
        let count = found().count() + usize::from(lost.is_some());
        let may_pass =
            || found().all(|it| !it.is_permanent) && lost.is_none_or(|it| !it.is_permanent);
        if count == 0 || !(question.may_hear_more || has_time() && may_pass()) {
            break question;
        }
        if !question.may_hear_more {
            if most == 0 {
                complain!("{}", awaited(&question, count));
            }
            most = most.max(count);
            bar.set(1.0 - count as f64 / most as f64);
        }
        thread::sleep(POLL_INTERVAL);
        cluster.refresh(&mut replica, &has_time)?;
    };
    drop(bar);
    let state = replica.state();
    let can_stop = question.obstacles(state).next().is_none() && question.lost_majority.is_none();
    if arguments.json {
        let mut head = json!(question);
        head["canStop"] = can_stop.into();
        output::print_json(head, "obstacles", question.obstacles(state))?;
    } else {
        output::print(|out| {
            write_verdict(out, state, &question)?;
            write_assumptions(out, &question)
        })?;
    }
    can_stop.then_some(()).ok_or(Failure::REPORTED)
}

fn awaited(question: &Question, count: usize) -> String {
    let what = match &question.lost_majority {
        Some(_) => "the quorum can spare a voter".to_owned(),
        None => format!(
            "more replicas of {} are in sync",
            counted(count, "partition")
        ),
    };
    match &question.brokers_in_maintenance[..] {
        [] => format!("Waiting until {what}."),
        ids => format!(
            "Waiting until {what}, or until the maintenance of {} has ended.",
            brokers(ids)
        ),
    }
}

fn write_verdict(out: &mut dyn Write, state: &State, question: &Question) -> io::Result<()> {
    let (found, brokers) = (
        || question.obstacles(state),
        brokers(&question.demands.stopping),
    );
    if let Some(lost) = &question.lost_majority {
        writeln!(out, "No: if you stop {brokers} now, {}", about_quorum(lost))?;
    }
    let count = found().count();
    if count == 0 {
        return match (&question.lost_majority, harms(question.harms(state))) {
            (Some(_), _) => Ok(()),
            (None, accepted) if accepted.is_empty() => writeln!(
                out,
                "Yes: {brokers} can stop. No partition would go offline or fall below {MIN_INSYNC_REPLICAS}."
            ),
            (None, accepted) => writeln!(
                out,
                "Yes: {brokers} can stop. As you have accepted, {accepted}."
            ),
        };
    }
    writeln!(out, "No: if you stop {brokers} now, {}.\n", harms(found()))?;
    let mut table = vec![["TOPIC", "PARTITION", "REPLICAS", "ISR", "REASON"].map(str::to_owned)];
    let permanent_first = found()
        .filter(|it| it.is_permanent)
        .chain(found().filter(|it| !it.is_permanent));
    table.extend(permanent_first.take(MAX_ROWS).map(cells));
    output::write_first_rows(out, &table, count)?;
    let unknown = found().filter(|it| it.harm == Harm::UnknownMinIsr).count();
    if unknown > 0 {
        writeln!(
            out,
            "\nFor {}, the answer depends on {MIN_INSYNC_REPLICAS} in the files of the brokers, which controllers cannot \
             read. Add --min-insync-replicas N with that value, or with 1 if the files have none.",
            counted(unknown, "partition")
        )?;
    }
    match found()
        .filter(|it| it.is_permanent && it.harm != Harm::UnknownMinIsr)
        .count()
    {
        0 if unknown > 0 => Ok(()),
        0 if !question.brokers_in_maintenance.is_empty() => writeln!(out),
        0 => writeln!(
            out,
            "\nThis changes when the other replicas are in sync. `kraftd broker list` shows whether their brokers run."
        ),
        count => writeln!(
            out,
            "\nWaiting will not help: the other brokers have too few replicas of {}. Add replicas with `kraftd rebalance --topic NAME \
             --replication-factor N`, or stop one broker at a time with --accept-outage.",
            counted(count, "partition")
        ),
    }
}

/// Sums up what would happen to the partitions.
fn harms<'a>(obstacles: impl Iterator<Item = AffectedPartition<'a>>) -> String {
    let mut counts = BTreeMap::new();
    obstacles.for_each(|it| *counts.entry(it.harm).or_insert(0) += 1);
    let clause = |(harm, count): (Harm, usize)| {
        let harm = match harm {
            Harm::Offline => "would go offline",
            Harm::UnderMinIsr => "would fall below min.insync.replicas",
            Harm::UnknownMinIsr => "may fall below min.insync.replicas",
            Harm::UnderReplicated => "would still lack a replica on another broker",
        };
        format!("{} {harm}", counted(count, "partition"))
    };
    Vec::from_iter(counts.into_iter().map(clause)).join(", and ")
}

fn about_quorum(lost: &LostMajority) -> String {
    let controllers = |ids: &[NodeId]| listed(ids.iter().map(|id| format!("controller {id}")));
    let advice = match (lost.is_permanent, lost.voters) {
        (true, ..3) => "Waiting will not help. Add voters, or use --accept-outage.".to_owned(),
        (true, _) => "Stop fewer nodes at a time.".to_owned(),
        (false, _) => format!(
            "Wait for {} to run, catch up and leave any maintenance.",
            controllers(&lost.away)
        ),
    };
    format!(
        "{} would stop, too, and the quorum would lose its majority. {advice}",
        controllers(&lost.stopping)
    )
}

fn write_assumptions(out: &mut dyn Write, question: &Question) -> io::Result<()> {
    if !question.brokers_in_maintenance.is_empty() {
        writeln!(
            out,
            "The answer does not count on {}, because a broker in maintenance may stop at any time. To end that maintenance, run: kraftd broker resume ID",
            brokers(&question.brokers_in_maintenance)
        )?;
    }
    match (
        question.default_min_isr_source,
        question.default_min_isr,
        question.demands.typed_min_isr,
    ) {
        (Source::Metadata, Some(stored), Some(typed)) if stored > typed => {
            writeln!(
                out,
                "The metadata has {MIN_INSYNC_REPLICAS}={stored}, so the answer uses that, and not {typed}."
            )?;
        }
        (Source::File, Some(value), _) => writeln!(
            out,
            "The answer uses {MIN_INSYNC_REPLICAS}={value} from the file of this node."
        )?,
        _ => {}
    }
    if !question.silent_brokers.is_empty() && !question.may_hear_more {
        writeln!(
            out,
            "The leader has not heard from {} for {} s, so the answer does not count on those replicas.",
            brokers(&question.silent_brokers),
            MAX_SILENCE_MS / 1000
        )?;
    }
    Ok(())
}

fn cells(affected: AffectedPartition) -> [String; 5] {
    let reason = match affected.harm {
        Harm::Offline => "no replica would stay in sync".to_owned(),
        Harm::UnderReplicated => "not all replicas are in sync".to_owned(),
        Harm::UnderMinIsr | Harm::UnknownMinIsr => match affected.min_isr {
            Some(min_isr) => format!("{} would be in sync, {min_isr} needed", affected.remaining),
            None => format!(
                "{} would be in sync, and the minimum is unknown",
                affected.remaining
            ),
        },
    };
    [
        affected.topic.to_owned(),
        affected.partition.to_string(),
        joined(affected.replicas),
        joined(affected.isr),
        reason,
    ]
}
