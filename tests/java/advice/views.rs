//! Checks that the JSON, the text, the monitor, the web page and the metric give one verdict.

use serde::Deserialize;
use serde_json::Value;
use testing::{
    cluster::Cluster,
    process::{free_port, wait_for},
};

use super::stage::{Stage, TIMEOUT};

/// A variable, because stories rewrite the files, and mistakes are drawn from their lines.
const HTTP_LISTENER: &str = "KRAFTD_HTTP_LISTENER";

#[derive(Debug, PartialEq, Deserialize)]
pub struct Verdict {
    pub level: String,
    code: Option<String>,
}

/// Lets each controller serve its page and its metrics.
pub fn serve_http(cluster: &mut Cluster) {
    for node in &mut cluster.controllers {
        node.variables
            .push((HTTP_LISTENER, format!("127.0.0.1:{}", free_port())));
    }
}

impl Stage {
    /// Waits until all views on a host agree. The cluster may change between two of them, so one round proves nothing.
    #[track_caller]
    pub fn agreed_verdict(&self, view: &(i32, String)) -> Verdict {
        let verdict = wait_for("one verdict in all views", TIMEOUT, || {
            let report = self.json(view.0, &format!("{} --json", view.1))?;
            let verdict = Verdict::of(&report);
            self.compare_commands(view, &verdict)?;
            self.compare_http(view.0, &report)?;
            Ok(verdict)
        });
        println!("All views say {verdict:?}.");
        verdict
    }

    fn compare_commands(
        &self,
        (host, command): &(i32, String),
        verdict: &Verdict,
    ) -> Result<(), String> {
        let Verdict { level, code } = verdict;
        // A command that has no report prints only its error.
        let text = self.shell.run(*host, command).stdout;
        let second_line = text.lines().nth(1);
        let first_code = text
            .lines()
            .find_map(|it| Some(it.strip_prefix("  More: ")?.split_once('#')?.1));
        let is_same = second_line.is_none_or(|it| {
            it.starts_with(&format!("Verdict: {level}. ")) && first_code == code.as_deref()
        });
        is_same
            .then_some(())
            .ok_or(format!("{verdict:?}, but: {text}"))?;

        let (label, exit_code) = match level.as_str() {
            "healthy" => ("OK", 0),
            "warning" => ("WARNING", 1),
            "critical" => ("CRITICAL", 2),
            _ => ("UNKNOWN", 3),
        };
        let code = code
            .as_ref()
            .map(|it| format!("[{it}] "))
            .unwrap_or_default();
        let line = self
            .shell
            .run(*host, &format!("{command} --monitor; echo $?"))
            .stdout;
        let is_same = line.starts_with(&format!("{label}: {code}"))
            && line.ends_with(&format!("\n{exit_code}\n"));
        is_same
            .then_some(())
            .ok_or(format!("{verdict:?}, but: {line}"))
    }

    /// Compares the page and the metric of the node that has answered the command, if there is one.
    fn compare_http(&self, host: i32, report: &Value) -> Result<(), String> {
        let node = self.node(host);
        let listener = node
            .variables
            .iter()
            .find(|(name, _)| *name == HTTP_LISTENER);
        let Some((_, address)) = listener.filter(|_| report["node"]["nodeId"] == node.id) else {
            return Ok(());
        };
        let get = |path| format!("curl -s --noproxy '*' -m 10 {address}/{path}");
        let of_page = Verdict::of(&self.json(host, &get("status.json"))?["report"]);
        let Verdict { level, code } = &of_page;
        let series = format!(
            "kraftd_verdict{{code=\"{}\",level=\"{level}\"}}",
            code.as_deref().unwrap_or_default()
        );
        let metrics = self
            .shell
            .run(
                host,
                &(get("metrics") + " | grep -e ^kraftd_verdict -e ^kraftd_voters_unavailable"),
            )
            .stdout;

        let of_command = Verdict::of(report);
        let lost = lost_voters(report).map(|it| format!("kraftd_voters_unavailable {it}"));
        let counts_them = metrics.lines().nth(1) == lost.as_deref();
        (of_page == of_command && metrics.starts_with(&series) && counts_them)
            .then_some(())
            .ok_or(format!(
                "the command: {of_command:?} and {lost:?}, the page: {of_page:?}, the metric: {metrics}"
            ))
    }

    fn json(&self, host: i32, command: &str) -> Result<Value, String> {
        let said = self.shell.run(host, command);
        serde_json::from_str(&said.stdout)
            .map_err(|error| format!("{command}: {error}: {}", said.stderr))
    }
}

impl Verdict {
    fn of(report: &Value) -> Verdict {
        let verdict = Verdict::deserialize(&report["verdict"]).expect("a verdict");
        let first = &report["findings"][0];
        assert_eq!(
            verdict.code.as_deref(),
            first["code"].as_str(),
            "{report:#}"
        );
        assert!(
            first.is_null() || first["level"] == verdict.level,
            "{report:#}"
        );
        verdict
    }
}

/// Returns `None` if the node of the report is no voter.
fn lost_voters(report: &Value) -> Option<u64> {
    let voters = report["voters"].as_array()?;
    let findings = report["findings"].as_array()?.iter();
    let behind = findings.filter(|it| it["code"] == "voter-behind").count();
    let lost = (voters.len() + behind) as u64 - report["usable"].as_u64()?;
    voters
        .iter()
        .any(|it| it["id"] == report["nodeId"])
        .then_some(lost)
}
