//! An operator who does what `kraftd status --json` says, and nothing else.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, thread,
    time::{Duration, Instant},
};

use kraftd::{status::Code, words::joined};
use serde::{Deserialize, de::IgnoredAny};
use testing::process::wait_for;

use super::stage::{Stage, TIMEOUT};

/// How long the operator waits for the effect of a way, before the next one.
const PATIENCE: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(200);
const HEALING_TIMEOUT: Duration = Duration::from_secs(300);
/// Words that must not be left in a command.
const PLACEHOLDERS: [&str; 6] = ["HOST", "PORT", "FILE", "ID", "DIR", "CLUSTER_ID"];

#[derive(Deserialize)]
pub struct Report {
    voters: Vec<IgnoredAny>,
    pub findings: Vec<Finding>,
}

#[derive(Debug, Deserialize)]
pub struct Finding {
    pub code: String,
    level: String,
    pub what: String,
    pub remedy: String,
    pub steps: Vec<Step>,
}

#[derive(Debug, Deserialize)]
pub struct Step {
    when: Option<String>,
    action: String,
    pub nodes: Vec<i32>,
    commands: Vec<String>,
    lines: Vec<String>,
    loses: Option<String>,
}

impl Stage {
    /// Waits for findings with these codes, follows all advice, and checks the result.
    pub fn heal(mut self, codes: &[Code]) {
        self.wait_for_findings(codes);
        self.agreed_verdict(&self.view);
        let (began, first_host) = (Instant::now(), self.view.0);
        let mut attempts = BTreeMap::new();
        while let Some(mut found) = self.open_findings(first_host) {
            // The operator passes over a finding for which nothing is left to try.
            let is_promising =
                |it: &Finding| !attempts.contains_key(&it.remedy) || self.known_way(it).is_some();
            let at = found.iter().position(is_promising);
            let finding = found.remove(at.unwrap_or(0));
            assert!(
                began.elapsed() < HEALING_TIMEOUT,
                "it does not heal: {finding:#?}"
            );
            let attempt = attempts.entry(finding.remedy.clone()).or_insert(0);
            *attempt += 1;
            if *attempt == 1 {
                println!("[{}] {}\n{}", finding.code, finding.what, finding.remedy);
            }
            self.follow(&finding, *attempt == 1);
        }
        let unused = Vec::from_iter(self.repairs.iter().map(|(words, _)| words));
        assert!(unused.is_empty(), "no step has asked for {unused:?}");
        // This finding also ends if no client asks any more.
        if codes.contains(&Code::TopicRefused) {
            assert_eq!(self.try_client("consume orders 100"), Ok("100".to_owned()));
        }
        self.assert_whole();
        self.agreed_verdict(&self.view);
    }

    pub fn wait_for_findings(&mut self, codes: &[Code]) {
        wait_for(&format!("the findings {codes:?}"), TIMEOUT, || {
            let found = self.findings(&self.view)?;
            match codes
                .iter()
                .all(|code| found.iter().any(|it| it.code == code.name()))
            {
                true => self.compare_by_address(&found),
                false => Err(format!("{found:#?}")),
            }
        });
    }

    pub fn report(&self, (host, command): &(i32, String)) -> Result<Report, String> {
        let said = self.shell.run(*host, &format!("{command} --json"));
        let report: Report = serde_json::from_str(&said.stdout)
            .map_err(|error| format!("{error}: {}", said.stderr))?;
        report.findings.iter().for_each(assert_well_formed);
        Ok(report)
    }

    pub fn findings(&self, view: &(i32, String)) -> Result<Vec<Finding>, String> {
        let report = self.report(view)?;
        // The command has found no file, or has reached no controller.
        let failures = [Code::NotChecked, Code::ControllersUnreachable].map(Code::name);
        match report.voters.is_empty()
            && report
                .findings
                .iter()
                .all(|it| failures.contains(&&*it.code))
        {
            true => Err(format!("{:#?}", report.findings)),
            false => Ok(report.findings),
        }
    }

    /// Waits until `status --monitor` has this exit code.
    #[track_caller]
    pub fn wait_for_verdict(&self, code: u8) {
        let (host, command) = &self.view;
        wait_for(&format!("the exit code {code}"), TIMEOUT, || {
            let said = self
                .shell
                .run(*host, &format!("{command} --monitor; echo $?"))
                .stdout;
            let lines = Vec::from_iter(said.lines());
            (lines[1..] == [code.to_string()]).then_some(()).ok_or(said)
        });
    }

    pub fn view_by_address(&self) -> (i32, String) {
        let addresses = joined(self.cluster.controllers.iter().map(|it| it.endpoint()));
        (
            1,
            format!(
                "kraftd status --bootstrap-controller {addresses}{}",
                self.login_option()
            ),
        )
    }

    fn compare_by_address(&mut self, found: &[Finding]) -> Result<(), String> {
        if !self.is_seen_everywhere || self.running_among(self.controller_ids()).is_empty() {
            return Ok(());
        }
        let codes = |all: &[Finding]| {
            BTreeSet::from_iter(all.iter().map(|it| (it.code.clone(), it.level.clone())))
        };
        let other = self.findings(&self.view_by_address())?;
        (codes(found) == codes(&other))
            .then_some(())
            .ok_or(format!("by file: {found:#?}\nby address: {other:#?}"))
    }

    /// Returns the findings. If there are none, it also asks on `first_host`, and on each running controller.
    fn open_findings(&mut self, first_host: i32) -> Option<Vec<Finding>> {
        // The node on another host may have stopped just before the operator was sent there.
        if self.findings(&self.view).is_err() {
            self.view = self.view_of(first_host);
        }
        let hosts = [vec![first_host], self.running_among(self.controller_ids())].concat();
        let views = Vec::from_iter(
            [self.view.clone()]
                .into_iter()
                .chain(hosts.iter().map(|id| self.view_of(*id))),
        );
        wait_for("a finding, or voters that have caught up", TIMEOUT, || {
            if let Some(found) = self.first_findings(&views)? {
                return Ok(Some(found));
            }
            let said = self
                .shell
                .run(self.view.0, &format!("{} --wait --timeout 2s", self.view.1));
            said.has_succeeded.then_some(()).ok_or(said.stdout)?;
            // The wait may have led to a finding: a missing disk shows only when its broker has registered.
            self.first_findings(&views)
        })
    }

    /// Returns the findings of the first view that has any, and makes that view the operator's.
    fn first_findings(&mut self, views: &[(i32, String)]) -> Result<Option<Vec<Finding>>, String> {
        for view in views {
            let mut found = self.findings(view)?;
            found.retain(|it| !self.is_past(it));
            if !found.is_empty() {
                self.view = view.clone();
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// Whether a finding is only the notice of a past event, for which the operator has nothing left to do.
    fn is_past(&self, finding: &Finding) -> bool {
        let is_notice = finding.code == Code::LeaderStartedOver.name();
        is_notice
            && self
                .known_way(finding)
                .is_some_and(|way| way[0].action.starts_with("Do nothing"))
    }

    /// Returns the first way whose condition is known to hold.
    fn known_way<'a>(&self, finding: &'a Finding) -> Option<&'a [Step]> {
        let holds = |condition: &String| {
            let mut facts = self.facts.iter();
            facts.any(|(code, words)| code.name() == finding.code && condition.contains(words))
        };
        ways(finding).find(|way| way[0].when.as_ref().is_some_and(holds))
    }

    /// Takes the way without a condition first. If the finding stays, it takes a way whose condition holds.
    fn follow(&mut self, finding: &Finding, is_first_attempt: bool) {
        let plain = ways(finding).find(|way| way[0].when.is_none());
        let way = match is_first_attempt {
            true => plain.or(self.known_way(finding)),
            false => self.known_way(finding).or(plain),
        };
        let view = self.view.clone();
        way.into_iter().flatten().for_each(|step| self.take(step));
        let began = Instant::now();
        let stays = |stage: &Stage| {
            let found = stage.findings(&view).unwrap_or_default();
            found.iter().any(|it| it.remedy == finding.remedy)
        };
        while self.view == view && began.elapsed() < PATIENCE && stays(self) {
            thread::sleep(PAUSE);
        }
    }

    pub fn take(&mut self, step: &Step) {
        println!("> {}", step.action);
        if !self.repair(&step.action) {
            self.do_by_hand(step);
        }
        let host = step.nodes.first().copied().unwrap_or(self.view.0);
        for command in &step.commands {
            if command.contains(" --wait") {
                // The operator loses patience, and presses Ctrl-C.
                self.shell.run(
                    host,
                    &format!("timeout -s INT {} {command}", PATIENCE.as_secs()),
                );
            } else if command.contains("kraftd status") {
                self.view = (host, command.clone());
            } else if step.action.contains("--add-scram") {
                self.run(host, &format!("{command} {}", self.setup.format_options()));
            } else {
                self.run_advised(host, command);
            }
        }
    }

    /// Runs a command of a step. The brokers use the disk of this machine, which may be too full for a drain. The
    /// operator then follows the remedy that the command prints.
    fn run_advised(&self, host: i32, command: &str) {
        let said = self.shell.run(host, command);
        if !said.has_succeeded {
            let output = said.stdout + &said.stderr;
            assert!(
                output.contains("raise --max-disk-use"),
                "on host {host}: {command}\n{output}"
            );
            self.run(host, &format!("{command} --max-disk-use 100"));
        }
    }

    /// Does the work that the story has prepared for a step with this text. Returns whether there was any.
    pub fn repair(&mut self, text: &str) -> bool {
        let found = self
            .repairs
            .iter()
            .position(|(words, _)| text.contains(words));
        found.map(|at| self.repairs.remove(at).1(self)).is_some()
    }

    fn do_by_hand(
        &mut self,
        Step {
            action,
            nodes,
            lines,
            ..
        }: &Step,
    ) {
        match action.split(' ').next().unwrap_or_default() {
            "Start" if action.contains("bootstrap.servers") => self.start(&self.controller_ids()),
            "Start" => self.start(nodes),
            "Stop" => self.stop(nodes),
            "Restart" => self.restart(nodes),
            "Set" => nodes
                .iter()
                .for_each(|id| self.node(*id).add_property(&lines.join("\n"))),
            "Replace" => self.edit(nodes[0], &self.quorum_line(nodes[0]), &lines[0]),
            "Move" if action.contains("__cluster_metadata-0") => nodes
                .iter()
                .for_each(|id| drop(self.move_away(*id, "data/__cluster_metadata-0"))),
            "Move" if action.contains("everything in its log directories") => {
                nodes.iter().for_each(|id| self.mount_empty_disks(*id))
            }
            "Write" => {
                let file = self.disk(nodes[0], "second/meta.properties");
                fs::write(
                    &file,
                    fs::read_to_string(&file).expect("a file") + &lines[0],
                )
                .expect("writes");
            }
            "Follow" => self.follow_manual(action, nodes),
            // The step is a command, a wait, or a check that finds nothing.
            _ => {}
        }
    }
}

fn ways(finding: &Finding) -> impl Iterator<Item = &[Step]> {
    finding.steps.chunk_by(|one, next| one.when == next.when)
}

fn assert_well_formed(finding: &Finding) {
    assert!(
        finding.remedy.ends_with(&format!("#{}", finding.code)),
        "{finding:#?}"
    );
    let commands = finding.steps.iter().flat_map(|it| &it.commands);
    let mut words = commands.flat_map(|it| it.split([' ', ':', '=']));
    assert!(!words.any(|it| PLACEHOLDERS.contains(&it)), "{finding:#?}");
    // Only the operator can accept a loss. After a lost majority, the procedure asks for that.
    let loses_unasked =
        |it: &Step| it.loses.is_some() && it.when.is_none() && !it.action.starts_with("Follow");
    assert!(!finding.steps.iter().any(loses_unasked), "{finding:#?}");
}
