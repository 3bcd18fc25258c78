//! The quorum of the hosts, as `kraftd status` sees it there. The command runs on the hosts, because only they have the
//! certificates and passwords with which their nodes connect.

use std::thread;

use kraftd::{
    config::listeners::host_port,
    failure::{Outcome, fail},
    protocol::{Epoch, NodeId, Offset},
};
use serde::Deserialize;

use super::host::Host;

/// The fields of a report that matter here (`kraftd status --json`).
#[derive(Deserialize)]
struct Report {
    leader: Option<Leader>,
    voters: Vec<Voter>,
    /// The host's own node, if it runs.
    node: Option<ReportedNode>,
}

/// The leader, according to itself.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Leader {
    pub id: NodeId,
    pub epoch: Epoch,
    pub high_watermark: Option<Offset>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReportedNode {
    node_id: NodeId,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Voter {
    id: NodeId,
    host: String,
    port: u16,
    /// Why it has not answered.
    trouble_reason: Option<String>,
    is_foreign: bool,
    leader_id: Option<NodeId>,
    log_end_offset: Option<Offset>,
    lag: Option<i64>,
}

/// The reports of the hosts.
pub struct Quorum<'a> {
    reports: Vec<(&'a Host<'a>, Outcome<Report>)>,
}

impl<'a> Quorum<'a> {
    /// Asks all hosts at the same time.
    pub fn ask(hosts: &'a [Host<'a>]) -> Quorum<'a> {
        let reports = thread::scope(|scope| {
            let asked = hosts.iter().map(|host| scope.spawn(|| report(host)));
            let asked: Vec<_> = asked.collect();
            let wait = |asked: thread::ScopedJoinHandle<'_, _>| {
                let failed = |_| fail!("the status query panicked");
                asked.join().unwrap_or_else(failed)
            };
            hosts.iter().zip(asked.into_iter().map(wait)).collect()
        });
        Quorum { reports }
    }

    /// Returns the leader, if a majority follows it.
    pub fn leader(&self) -> Option<&Leader> {
        self.best()?.leader.as_ref()
    }

    /// Returns the hosts whose controllers do not answer.
    pub fn silent(&self) -> impl Iterator<Item = &'a Host<'a>> {
        let hosts = self.reports.iter().map(|(host, _)| *host);
        hosts.filter(|host| !self.answers(host.controller.id))
    }

    /// Returns id, address, state, log end and lag of each voter, and of the hosts' controllers that are not voters.
    pub fn rows(&self) -> Vec<[String; 5]> {
        let voters = self.best().map_or(&[][..], |report| &report.voters);
        let mut rows: Vec<_> = voters.iter().map(|voter| self.row(voter)).collect();
        for (host, report) in &self.reports {
            let (id, controller) = (host.controller.id, &host.controller);
            if voters.iter().any(|voter| voter.id == id) {
                continue;
            }
            let state = match report {
                _ if self.answers(id) => "not a voter".to_owned(),
                Ok(_) => "not running".to_owned(),
                Err(error) => format!("unavailable: {error}"),
            };
            let address = controller.address();
            rows.push([&id.to_string(), &address, &state, "-", "-"].map(str::to_owned));
        }
        rows
    }

    /// Returns the report that knows the leader of the newest epoch, or any if there is no leader.
    fn best(&self) -> Option<&Report> {
        let reports = self.reports.iter().filter_map(|(_, it)| it.as_ref().ok());
        reports.max_by_key(|report| {
            let epoch = report.leader.as_ref().map(|leader| leader.epoch);
            (epoch, report.voters.len())
        })
    }

    /// Whether a controller answers on its host or over the network.
    fn answers(&self, id: NodeId) -> bool {
        let mut reports = self.reports.iter().filter_map(|(_, it)| it.as_ref().ok());
        reports.any(|report| {
            let is_here = report.node.as_ref().is_some_and(|node| node.node_id == id);
            let mut voters = report.voters.iter();
            is_here || voters.any(|voter| voter.id == id && voter.trouble_reason.is_none())
        })
    }

    fn row(&self, voter: &Voter) -> [String; 5] {
        let leader = self.leader().map(|leader| leader.id);
        let state = match (&voter.trouble_reason, voter.leader_id) {
            (Some(reason), _) if !self.answers(voter.id) => format!("unavailable: {reason}"),
            _ if voter.is_foreign => "wrong cluster".to_owned(),
            (_, None) => "knows no leader".to_owned(),
            (_, Some(known)) if Some(known) != leader => format!("waits for leader {known}"),
            (_, Some(known)) if known == voter.id => "leader".to_owned(),
            (_, Some(_)) => "follower".to_owned(),
        };
        let end = voter.log_end_offset.map(|end| end.0);
        let shown = |number: Option<i64>| number.map_or("-".to_owned(), |it| it.to_string());
        [
            voter.id.to_string(),
            host_port(&voter.host, voter.port),
            state,
            shown(end),
            shown(voter.lag),
        ]
    }
}

fn report(host: &Host) -> Outcome<Report> {
    let told = host.status()?;
    // Warnings may come first.
    let json = told.find('{').map_or("", |at| &told[at..]);
    let report: Result<Report, _> = serde_json::from_str(json);
    let mut report = report.map_err(|_not_a_report| told.trim().to_owned())?;
    // Until it has committed something, no majority follows it.
    report
        .leader
        .take_if(|leader| leader.high_watermark.is_none());
    Ok(report)
}
