//! The metrics that Java does not have. Their names are the same in all dialects.

use kraftd_controller::Measurements;
use kraftd_metadata::brokers::fencing::FencingCause;
use kraftd_raft::LeaderLossCause;

use super::{
    Numbers, Source,
    moves::add_moves,
    process::ProcessNumbers,
    text::{Text, Value},
};
use crate::status::{Code, Report, Verdict};

pub(super) fn add(text: &mut Text, source: &Source, numbers: &Numbers) {
    if let Some(measured) = &numbers.measured {
        add_partitions(text, measured);
        add_moves(text, measured);
        add_fencings(text, measured);
        add_commits(text, measured);
    }
    add_node(text, numbers);
    add_certificates(text, source);
}

pub(super) fn add_report(text: &mut Text, report: Option<&Report>) {
    let verdict = report.map_or_else(Verdict::unknown, |it| it.verdict.clone());
    text.gauge(
        "kraftd_verdict",
        "The verdict of kraftd status: 0 healthy, 1 warning, 2 critical, 3 unknown. The code names the finding that decides it.",
        &[("code", verdict.code.map_or("", Code::name)), ("level", verdict.level.name())],
        verdict.level.exit_code().into(),
    );
    // An observer that is cut off would count all voters.
    let is_voter = |report: &&Report| report.voters.iter().any(|it| Some(it.id) == report.node_id);
    if let Some(report) = report.filter(is_voter) {
        let behind = report
            .findings
            .iter()
            .filter(|it| it.code == Code::VoterBehind);
        text.gauge(
            "kraftd_voters_unavailable",
            "Voters that do not respond to this voter, cannot vote, or are behind the leader.",
            &[],
            (report.voters.len() - report.usable + behind.count()) as f64,
        );
    }
}

/// Adds the partitions in trouble. With Java, only running brokers count them, and only those that they lead.
fn add_partitions(text: &mut Text, measured: &Measurements) {
    let totals = measured.metadata.totals;
    for (name, help, count) in [
        (
            "kraftd_partitions_under_replicated",
            "Partitions that have a replica out of sync, or no leader.",
            totals.under_replicated,
        ),
        (
            "kraftd_partitions_under_min_isr",
            "Partitions that have fewer replicas in sync than min.insync.replicas, or no leader.",
            totals.under_min_isr,
        ),
        (
            "kraftd_partitions_under_assumed_min_isr",
            "Those of kraftd_partitions_under_min_isr that count only because min.insync.replicas is assumed.",
            totals.under_assumed_min_isr,
        ),
        (
            "kraftd_partitions_reassigning",
            "Partitions that move to other brokers.",
            totals.reassigning,
        ),
    ] {
        text.gauge(name, help, &[], count as f64);
    }
}

/// Adds why brokers were fenced, which Java does not count.
fn add_fencings(text: &mut Text, measured: &Measurements) {
    let label = |cause| match cause {
        FencingCause::Dead => "dead",
        FencingCause::TimedOut => "timed_out",
        FencingCause::Shutdown => "shutdown",
        FencingCause::Requested => "requested",
    };
    for (cause, count) in &measured.fencings {
        let help = "Brokers that this controller has fenced, by cause.";
        text.counter(
            "kraftd_broker_fencings_total",
            help,
            &[("cause", label(*cause))],
            *count as f64,
        );
    }
    for (id, detection) in &measured.crash_detections {
        text.gauge(
            "kraftd_broker_crash_detection",
            "1 for each unfenced broker. The state is immediate, or the reason why a crashed broker would keep its session.",
            &[("broker", &id.to_string()), ("state", detection.name())],
            1.0,
        );
    }
    text.counter(
        "kraftd_broker_fencings_mistaken_total",
        "Brokers that this controller took for dead and removed from their ISRs, although they were alive.",
        &[],
        measured.mistaken_fencings as f64,
    );
}

/// Adds what Java does not have: how long commits take, and why elections were held.
fn add_commits(text: &mut Text, measured: &Measurements) {
    let commits = &measured.commits;
    text.histogram(
        "kraftd_commit_seconds",
        "Time from the arrival of a request to the commit of its records, on the leader.",
        &[],
        &commits.total,
    );
    for (part, histogram) in [
        ("queue", &commits.queue),
        ("disk", &commits.disk),
        ("replication", &commits.replication),
    ] {
        text.histogram(
            "kraftd_commit_part_seconds",
            "The parts of kraftd_commit_seconds: queue until the records are appended, disk until this node has them on \
             disk, replication until a majority has.",
            &[("part", part)],
            histogram,
        );
    }
    for (cause, count) in &measured.elections_held {
        let cause = match cause {
            LeaderLossCause::Disconnected => "leader_disconnected",
            LeaderLossCause::Resigned => "leader_resigned",
            LeaderLossCause::Silent => "leader_silent",
            LeaderLossCause::Unknown => "no_leader",
        };
        text.counter(
            "kraftd_elections_total",
            "Elections that this voter started, by the reason why it lost its leader.",
            &[("cause", cause)],
            *count as f64,
        );
    }
}

/// Adds what is known without the controller thread.
fn add_node(text: &mut Text, numbers: &Numbers) {
    text.gauge(
        "kraftd_build_info",
        "The release of kraftd.",
        &[("version", env!("CARGO_PKG_VERSION"))],
        1.0,
    );
    text.gauge(
        "kraftd_controller_busy_seconds",
        "How long the controller thread has been working without a pause.",
        &[],
        numbers.load.busy_for.as_secs_f64(),
    );
    text.gauge(
        "kraftd_disk_wait_seconds",
        "How long the disk has been busy with one write.",
        &[],
        numbers.disk_wait.as_secs_f64(),
    );

    if let Some(syncs) = &numbers.syncs {
        let value = Value::Histogram {
            buckets: &mut syncs.buckets.iter().copied(),
            sum: syncs.seconds,
            count: syncs.count,
        };
        let help = "Time that the disk took to sync the log.";
        text.add("kraftd_disk_sync_seconds", help, &[], value);
    }
}

fn add_certificates(text: &mut Text, source: &Source) {
    for (listener, tls) in &source.tls {
        for (depth, (subject, expires_at_s)) in tls.expiries().iter().enumerate() {
            text.gauge(
                "kraftd_certificate_expiry_timestamp_seconds",
                "When a certificate of the keystore expires, in seconds since 1970.",
                &[
                    ("depth", &depth.to_string()),
                    ("listener", listener),
                    ("subject", subject),
                ],
                *expires_at_s as f64,
            );
        }
    }
}

pub(crate) fn add_process(text: &mut Text, started_ms: i64) {
    let process = ProcessNumbers::read();
    let started = Some(started_ms as f64 / 1e3);
    for (name, help, value) in [
        (
            "process_resident_memory_bytes",
            "Memory of the process.",
            process.resident_bytes,
        ),
        (
            "process_open_fds",
            "Files that the process has open.",
            process.open_files,
        ),
        (
            "process_max_fds",
            "Files that the process may open.",
            process.max_files,
        ),
        (
            "process_threads",
            "Threads of the process.",
            process.threads,
        ),
        (
            "process_start_time_seconds",
            "When the process started, in seconds since 1970.",
            started,
        ),
    ] {
        if let Some(value) = value {
            text.gauge(name, help, &[], value);
        }
    }
    if let Some(seconds) = process.cpu_seconds {
        let help = "Processor time that the process has used.";
        text.counter("process_cpu_seconds_total", help, &[], seconds);
    }
}
