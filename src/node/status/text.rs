//! Formats the text of `kraftd status`: the leader, the verdict, a line for each voter and observer, what the
//! local node reports about itself, and the problems found.

use std::{collections::BTreeMap, fmt::Write};

use kraftd_base::words::{brokers, counted, escaped, listed};
use kraftd_metadata::{
    brokers::detection::{Detection, Detections},
    configs::minimum::Minimum,
    overview::{BrokerView, Overview, Totals},
};
use kraftd_protocol::{
    NodeId,
    features::{FEATURES, KRAFT_VERSION, METADATA_VERSION, MetadataVersion},
};
use kraftd_raft::StandingStatus;
use textwrap::WordSplitter;

use super::{
    findings::VERBATIM,
    node::{NodeStatus, PeerAnswer, PeerStatus},
    report::{ReplicaReport, Report, VoterReport},
    table,
};

/// A node retries a failed request for as long as it needs the other voter. If the last attempt is older than this, the
/// node has stopped trying, and the failure says nothing about the present.
const CURRENT_FAILURE_MS: i64 = 3000;

/// Formats the report. Without the `width` of a terminal, no line is wrapped.
pub fn format(report: &Report, width: Option<usize>) -> String {
    let verdict = &report.verdict;
    let verdict = format!("Verdict: {}. {}", verdict.level, verdict.reason);
    let mut text = match report.node.as_ref().filter(|_| report.is_local_only) {
        Some(node) => format!(
            "{}\n{verdict}\nThis command cannot read the Secrets, so it has not asked the other voters.\n",
            local_headline(node)
        ),
        None => format!(
            "{}\n{verdict}\n{}\n\n{}",
            headline(report),
            source_of_voters(report),
            table::format(&rows(report), width)
        ),
    };
    if let Some(overview) = report.metadata.as_ref().map(|it| &it.overview) {
        let _ = writeln!(text, "\n{}", totals(overview));
        let notes = [
            assumed_minimum(overview.default_min_isr, &overview.counts),
            overview.moves.as_ref().map(ToString::to_string),
            features(&overview.features),
        ];
        text.extend(notes.into_iter().flatten().map(|it| it + "\n"));
    }
    if let Some(leader) = &report.leader {
        let topics = report.metadata.as_ref().map(|it| &it.lone_replica_topics);
        text += &late_detections(&leader.crash_detection, topics.unwrap_or(&BTreeMap::new()));
    }
    if let Some(node) = &report.node {
        let _ = write!(text, "\n{}", local_node(node));
    }
    for finding in &report.findings {
        let _ = write!(text, "\n{finding}\n");
    }
    match width {
        Some(width) => wrap(&text, width),
        None => text,
    }
}

fn wrap(text: &str, width: usize) -> String {
    let fill = |line: &str| {
        let indent = match line.chars().next() {
            _ if line.starts_with(VERBATIM) => return line.to_owned(),
            Some('!') => "  ",
            _ => &line[..line.len() - line.trim_start().len()],
        };
        let options = textwrap::Options::new(width).subsequent_indent(indent);
        textwrap::fill(line, options.word_splitter(WordSplitter::NoHyphenation))
    };
    let lines: Vec<String> = text.lines().map(fill).collect();
    lines.join("\n")
}

fn local_headline(node: &NodeStatus) -> String {
    let leader = node.quorum.leader_id.filter(|_| node.quorum.hears_leader);
    let leader = leader.map_or("no leader".to_owned(), |id| format!("the leader is {id}"));
    format!(
        "Cluster {}: {leader}, according to node {}.",
        node.cluster_id, node.node_id
    )
}

fn headline(report: &Report) -> String {
    let cluster = match &report.cluster_id {
        Some(id) => format!("Cluster {id}"),
        None => "This cluster".to_owned(),
    };
    let leader = match &report.leader {
        Some(leader) => {
            let committed = match leader.high_watermark {
                _ if let Some(ms) = leader.stalled_ms => {
                    format!("nothing committed for {}", span(ms as i64))
                }
                Some(high_watermark) => format!("high watermark {high_watermark}"),
                None => "nothing committed in this epoch yet".to_owned(),
            };
            format!(
                "the leader is {}, epoch {}, {committed}",
                leader.id, leader.epoch
            )
        }
        None if report.is_leader_unknown() => "the leader is unknown".to_owned(),
        None => "no leader".to_owned(),
    };
    let availability = match report.may_leader_refuse() || report.only_witness().is_some() {
        true => "controllers refuse this command".to_owned(),
        false => availability(report),
    };
    format!("{cluster}: {leader}; {availability}.")
}

fn source_of_voters(report: &Report) -> String {
    match report.has_voters_in_log {
        true => "The voters are stored in the metadata log (kraft.version 1).".to_owned(),
        false => format!("The voters are listed in {}.", report.file),
    }
}

/// Returns a text like `2 of 3 voters available, 2 needed`.
pub(super) fn availability(report: &Report) -> String {
    let voters = counted(report.voters.len(), "voter");
    let (usable, majority) = (report.usable, report.majority);
    format!("{usable} of {voters} available, {majority} needed")
}

fn rows(report: &Report) -> Vec<[String; 9]> {
    let last_title = match &report.node {
        Some(node) => format!("LAST RESPONSE TO NODE {}", node.node_id),
        None => String::new(),
    };
    let titles = [
        "NODE",
        "ADDRESS",
        "STATE",
        "EPOCH",
        "LEADER",
        "LOG END",
        "LAG",
        "PROGRAM",
        &last_title,
    ];
    let mut rows = vec![titles.map(str::to_owned)];
    let voters = report.voters.iter();
    rows.extend(voters.map(|voter| voter_row(voter, report)));
    let brokers = report.metadata.iter().flat_map(|it| &it.overview.brokers);
    let brokers: BTreeMap<NodeId, &BrokerView> = brokers.map(|it| (it.id, it)).collect();
    // A Java node with both roles fetches as a voter.
    let fetches = |id: &NodeId| {
        report.observers.iter().any(|it| it.id == *id)
            || report.voters.iter().any(|it| it.id == *id)
    };
    let silent = brokers.keys().filter(|id| !fetches(id));
    let silent = silent.map(|id| ReplicaReport {
        id: *id,
        ..Default::default()
    });
    let mut others: Vec<ReplicaReport> = report.observers.iter().cloned().chain(silent).collect();
    others.sort_by_key(|it| it.id);
    let row = |it: &ReplicaReport| observer_row(it, brokers.get(&it.id).copied(), report.now_ms);
    rows.extend(others.iter().map(row));
    rows
}

fn totals(overview: &Overview) -> String {
    let counts = &overview.counts;
    format!(
        "{}, {}, {}: {} offline, {} under min.insync.replicas, {} under-replicated, {} reassigning.",
        counted(overview.brokers.len(), "broker"),
        counted(counts.topics, "topic"),
        counted(counts.partitions, "partition"),
        counts.offline,
        counts.under_min_isr,
        counts.under_replicated,
        counts.reassigning
    )
}

/// Says that the counts rest on an assumed minimum, if that matters now.
pub fn assumed_minimum(minimum: Minimum, counts: &Totals) -> Option<String> {
    let matters = counts.under_replicated > counts.under_min_isr - counts.under_assumed_min_isr;
    (minimum.known().is_none() && matters).then(|| {
        format!(
            "Only the brokers know their min.insync.replicas. It is assumed to be {}, or 1 for a partition with \
             fewer than three replicas. Set the real value in the files of the controllers, too.", minimum.value
        )
    })
}

/// Lists the features, including those that are off. The line about the voters has kraft.version.
pub(crate) fn features(levels: &BTreeMap<String, i16>) -> Option<String> {
    let version = MetadataVersion(*levels.get(METADATA_VERSION)?).name()?;
    let names = FEATURES
        .iter()
        .map(|it| it.name)
        .filter(|it| *it != KRAFT_VERSION);
    let others = names.map(|name| format!(", {name}={}", levels.get(name).unwrap_or(&0)));
    Some(format!(
        "Features: {METADATA_VERSION}={version}{}.",
        String::from_iter(others)
    ))
}

/// Returns a line for each obstacle to early fencing. `topics` has those that would be left with a lone replica.
pub fn late_detections(detections: &Detections, topics: &BTreeMap<NodeId, String>) -> String {
    let mut by_reason: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
    for (id, reason) in detections
        .iter()
        .filter_map(|(id, it)| Some((*id, it.obstacle()?)))
    {
        by_reason.entry(reason).or_default().push(id);
    }
    let line = |(reason, ids): (&str, Vec<NodeId>)| {
        format!(
            "After a crash, {} would be fenced only at the session timeout, as in Kafka: {reason}.\n",
            brokers(ids)
        )
    };
    let mut lone = detections
        .iter()
        .filter(|(_, it)| **it == Detection::LoneReplica)
        .peekable();
    let cure = lone.peek().is_some().then(|| match lone.filter_map(|(id, _)| topics.get(id)).min() {
        Some(topic) => format!(
            "Topic {topic} has a partition with only two replicas in sync, and no min.insync.replicas above 1 in the \
             metadata. If the topic has two replicas, add a third with `kraftd rebalance --topic {topic} \
             --replication-factor 3`. If it has more, set its minimum to 2 with kafka-configs.sh. Then check again: \
             other topics may need the same.\n"
        ),
        None => "`kraftd broker list` names such a topic, and the cure.\n".to_owned(),
    });
    by_reason.into_iter().map(line).chain(cure).collect()
}

fn voter_row(voter: &VoterReport, report: &Report) -> [String; 9] {
    let is_here = report
        .node
        .as_ref()
        .is_some_and(|it| it.node_id == voter.id);
    [
        voter.id.to_string(),
        voter.address(),
        voter.state.to_string(),
        or_dash(voter.epoch),
        or_dash(voter.leader_id),
        or_dash(voter.replica.log_end_offset),
        or_dash(voter.replica.lag),
        or_dash(voter.program.as_ref()),
        match &voter.peer_status {
            Some(peer) if let Some(at_ms) = fetched_since(voter, peer, report) => {
                format!("fetched {}", ago(report.now_ms, at_ms))
            }
            Some(peer) => peer_text(peer, voter.error.is_none(), report.now_ms),
            None if is_here => "(this node)".to_owned(),
            None => String::new(),
        },
    ]
}

/// Returns when the voter last fetched from the leader, if the leader is the local node and has not contacted
/// the voter since.
fn fetched_since(voter: &VoterReport, peer: &PeerStatus, report: &Report) -> Option<i64> {
    let leader = report.leader.as_ref().map(|leader| leader.id);
    report
        .node
        .as_ref()
        .filter(|node| Some(node.node_id) == leader)?;
    let answered = peer.last_response().map(|(_, answer)| answer.at_ms);
    let failed = peer.last_failure.as_ref().map(|failure| failure.at_ms);
    let fetched = voter.replica.last_fetch_ms;
    fetched.filter(|_| fetched >= answered.max(failed))
}

fn observer_row(observer: &ReplicaReport, broker: Option<&BrokerView>, now_ms: i64) -> [String; 9] {
    let fetched = observer.last_fetch_ms.map(|at| ago(now_ms, at));
    [
        observer.id.to_string(),
        or_dash(broker.and_then(|it| it.address.as_deref()).map(escaped)),
        broker.map_or("observer".to_owned(), |it| {
            format!("{} broker{}", it.state, it.remarks())
        }),
        "-".to_owned(),
        "-".to_owned(),
        or_dash(observer.log_end_offset),
        or_dash(observer.lag),
        "-".to_owned(),
        fetched.map_or(String::new(), |ago| format!("fetched {ago}")),
    ]
}

fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or("-".to_owned(), |value| value.to_string())
}

/// Describes the last response and the last failure. An old failure is left out if the voter responds now.
fn peer_text(peer: &PeerStatus, responds: bool, now_ms: i64) -> String {
    let answer = peer.last_response();
    let answer =
        answer.map(|(api, it)| format!("{}, {}", response_text(api, it), ago(now_ms, it.at_ms)));
    let failure = peer.last_failure.as_ref();
    let failure = failure.filter(|it| !responds || now_ms - it.at_ms <= CURRENT_FAILURE_MS);
    let failure = failure.map(|failure| {
        let duration = span(now_ms - failure.since_ms);
        let attempts = counted(failure.attempts, "attempt");
        format!("{} for {duration} ({attempts})", failure.kind)
    });
    match (answer, failure) {
        (None, None) if peer.last_failure.is_some() => "no recent request".to_owned(),
        (None, None) => "no request sent yet".to_owned(),
        (Some(text), None) | (None, Some(text)) => text,
        (Some(answer), Some(failure)) => format!("{answer}; {failure}"),
    }
}

/// Summarizes a response.
pub(super) fn response_text(api: &str, answer: &PeerAnswer) -> String {
    let api = match answer.pre_vote {
        Some(true) => "pre-vote",
        Some(false) => "vote",
        None => api,
    };
    let result = match (answer.error.as_str(), answer.vote_granted) {
        ("NONE", Some(true)) => "granted",
        ("NONE", Some(false)) => "rejected",
        ("NONE", None) => "ok",
        (error, _) => error,
    };
    let leader = match (answer.leader_id, answer.leader_epoch) {
        (Some(leader), Some(epoch)) => format!(" (leader {leader}, epoch {epoch})"),
        (None, Some(epoch)) => format!(" (no leader in epoch {epoch})"),
        (_, None) => String::new(),
    };
    format!("{api}: {result}{leader}")
}

fn local_node(node: &NodeStatus) -> String {
    let quorum = &node.quorum;
    let up = span(node.now_ms - node.started_ms);
    let voted = match quorum.voted_id {
        Some(id) => format!("voted for {id}"),
        None => "has not voted".to_owned(),
    };
    let mut text = format!(
        "Node {}, kraftd {}, up {up}: {} in epoch {}, {voted}.\n",
        node.node_id, node.version, quorum.role, quorum.epoch
    );
    let (start, end) = (quorum.log_start_offset, quorum.log_end_offset);
    let high_watermark = quorum
        .high_watermark
        .map_or("unknown".to_owned(), |offset| offset.to_string());
    let _ = writeln!(
        text,
        "Log: start offset {start}, end offset {end} (epoch {}), durable up to {}, high watermark {high_watermark}.",
        quorum.log_end_epoch, quorum.durable_end_offset
    );
    if !quorum.granted.is_empty() {
        let (granted, rejected) = (listed(&quorum.granted), listed(&quorum.refused));
        let _ = writeln!(
            text,
            "Election: vote granted by {granted}, rejected by {rejected}."
        );
    }
    match &quorum.standing {
        StandingStatus::Sound => {}
        StandingStatus::Blank => {
            text += "This node started with an empty log, so it votes only for candidates with an empty log.\n";
        }
        StandingStatus::Amnesiac { why, .. } => {
            let _ = writeln!(text, "This node does not vote: {why}.");
        }
    }
    text
}

/// Formats the time since `then_ms`: `3 s ago`.
pub fn ago(now_ms: i64, then_ms: i64) -> String {
    format!("{} ago", span(now_ms - then_ms))
}

/// Formats a duration with a suitable unit.
pub fn span(ms: i64) -> String {
    let seconds = ms.max(0) / 1000;
    match seconds {
        0 => format!("{} ms", ms.max(0)),
        1..120 => format!("{seconds} s"),
        120..7_200 => format!("{} min", seconds / 60),
        7_200..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} d", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{status::node::PeerFailure, transport::PeerError};

    #[test]
    fn long_lines_are_wrapped_to_the_width_of_the_terminal() {
        let text = "! There is no leader in epoch 7.\n    Ask again, with --timeout 30s.";
        let expected =
            "! There is no leader in\n  epoch 7.\n    Ask again, with\n    --timeout 30s.";
        assert_eq!(wrap(text, 24), expected);
        assert_eq!(wrap(text, 80), text);
        let command = format!("{VERBATIM}kraftd broker resume 101 -c controller.properties");
        assert_eq!(wrap(&command, 24), command);
    }

    #[test]
    fn an_old_failure_is_not_shown_beside_a_voter_that_responds() {
        let peer = PeerStatus {
            id: NodeId(2),
            host: "localhost".to_owned(),
            port: 9093,
            last_answers: Default::default(),
            last_failure: Some(PeerFailure {
                at_ms: 1000,
                since_ms: 0,
                attempts: 9,
                api: "Vote".to_owned(),
                kind: PeerError::Closed,
                reason: String::new(),
            }),
        };
        assert_eq!(peer_text(&peer, true, 54_000), "no recent request");
        assert!(peer_text(&peer, false, 54_000).ends_with("for 54 s (9 attempts)"));
        // The voter responds to this command, but the node still fails to reach it.
        assert!(peer_text(&peer, true, 2000).ends_with("for 2 s (9 attempts)"));
    }
}
