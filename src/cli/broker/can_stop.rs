//! `kraftd broker can-stop`

use std::{
    io::{self, Write},
    process::ExitCode,
    thread,
    time::{Duration, Instant},
};

use kraftd::{
    console::complain,
    inspect::can_stop::{Harm, Inquiry, MAX_SILENCE_MS, Obstacle, Question},
    metadata::{State, configs::MIN_INSYNC_REPLICAS},
    protocol::NodeId,
    words::{brokers, counted, joined},
};
use serde_json::json;

use super::check_known;
use crate::cli::{
    fail,
    output::{self, Done, MAX_ROWS},
    progress::Bar,
    target,
};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(clap::Args)]
pub struct Arguments {
    /// The brokers that would be down at the same time.
    #[arg(value_name = "ID", required = true, value_delimiter = ',', value_parser = super::id)]
    brokers: Vec<NodeId>,
    /// Wait until they can stop. Fails at once if the other brokers have too few replicas.
    #[arg(long)]
    wait: bool,
    /// With --wait: give up after this time, such as 90s or 10m.
    #[arg(long, value_name = "TIME", requires = "wait", value_parser = output::duration)]
    timeout: Option<Duration>,
    /// The min.insync.replicas in the files of the brokers. Used only if the metadata sets no default. Defaults to that of
    /// the node's file, or else to 2 for topics with three or more replicas.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    min_insync_replicas: Option<u16>,
    /// Print one JSON object instead of text.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: target::Arguments,
}

pub fn run(arguments: &Arguments) -> Done {
    let began = Instant::now();
    let cluster = arguments.target.cluster("broker can-stop")?;
    let has_time = || arguments.wait && arguments.timeout.is_none_or(|it| began.elapsed() < it);
    let mut replica = cluster.read_patiently::<()>(&has_time)?;
    check_known(replica.state(), &arguments.brokers)?;
    let typed_min_isr = arguments.min_insync_replicas.map(usize::from);
    let mut inquiry = Inquiry::new(arguments.brokers.clone(), typed_min_isr, cluster.options());
    let (mut most, bar) = (0, Bar::new("Waiting for replicas"));
    let question = loop {
        let question = inquiry.question(&mut replica).map_err(fail)?;
        let found = || question.obstacles(replica.state());
        let count = found().count();
        let may_hear_more = question.may_hear_more;
        if count == 0 || !(may_hear_more || has_time() && found().all(|it| !it.is_permanent)) {
            break question;
        }
        if !may_hear_more {
            if most == 0 {
                complain!(
                    "Waiting until more replicas of {} are in sync.",
                    counted(count, "partition")
                );
            }
            most = most.max(count);
            bar.set(1.0 - count as f64 / most as f64);
        }
        thread::sleep(POLL_INTERVAL);
        cluster.refresh(&mut replica, &has_time)?;
    };
    drop(bar);
    let state = replica.state();
    let can_stop = question.obstacles(state).next().is_none();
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
    can_stop.then_some(()).ok_or(ExitCode::FAILURE)
}

fn write_verdict(out: &mut dyn Write, state: &State, question: &Question) -> io::Result<()> {
    let found = || question.obstacles(state);
    let (count, brokers) = (found().count(), brokers(question.stopping));
    if count == 0 {
        return writeln!(
            out,
            "Yes: {brokers} can stop. No partition would go offline or fall below {MIN_INSYNC_REPLICAS}."
        );
    }
    let offline = found().filter(|it| it.harm == Harm::Offline).count();
    let harms = [
        (offline, "go offline"),
        (count - offline, "fall below min.insync.replicas"),
    ];
    let harms = harms.iter().filter(|(count, _)| *count > 0);
    let harms = harms.map(|(count, harm)| format!("{} would {harm}", counted(count, "partition")));
    writeln!(
        out,
        "No: if you stop {brokers} now, {}.\n",
        harms.collect::<Vec<_>>().join(", and ")
    )?;
    let mut table = vec![["TOPIC", "PARTITION", "REPLICAS", "ISR", "REASON"].map(str::to_owned)];
    let permanent_first = found()
        .filter(|it| it.is_permanent)
        .chain(found().filter(|it| !it.is_permanent));
    table.extend(permanent_first.take(MAX_ROWS).map(cells));
    output::write_first_rows(out, &table, count)?;
    match found().filter(|it| it.is_permanent).count() {
        0 => writeln!(
            out,
            "\nThis changes when the other replicas are in sync. `kraftd broker list` shows whether their brokers run."
        ),
        count => writeln!(
            out,
            "\nWaiting will not help: the other brokers have too few replicas of {}. Add replicas, or accept the outage.",
            counted(count, "partition")
        ),
    }
}

fn write_assumptions(out: &mut dyn Write, question: &Question) -> io::Result<()> {
    if !question.silent_brokers.is_empty() {
        writeln!(
            out,
            "The leader has not heard from {} for {} s, so the answer does not count on those replicas.",
            brokers(&question.silent_brokers),
            MAX_SILENCE_MS / 1000
        )?;
    }
    if question.default_min_isr.is_none() {
        writeln!(
            out,
            "The metadata sets no default for {MIN_INSYNC_REPLICAS}, so the answer assumes 2 for topics with three or more \
             replicas. If the brokers have another default, use --min-insync-replicas."
        )?;
    }
    Ok(())
}

fn cells(obstacle: Obstacle) -> [String; 5] {
    let reason = match obstacle.harm {
        Harm::Offline => "no other replica is in sync".to_owned(),
        Harm::UnderMinIsr => format!(
            "{} would be in sync, {} needed",
            obstacle.remaining, obstacle.min_isr
        ),
    };
    [
        obstacle.topic.to_owned(),
        obstacle.partition.to_string(),
        joined(obstacle.replicas),
        joined(obstacle.isr),
        reason,
    ]
}
