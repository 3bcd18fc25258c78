//! Runs the `jq` expressions in the docs with the real `jq`, against the output of `kraftd status --json`.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Output,
};

use regex::Regex;
use serde_json::Value;
use testing::{limit::RunInTime, needs, process::new_command, repository, samples};

use crate::{
    cli::home::{kraftd, text, wait_until},
    server::controllers::Controllers,
};

/// Returns README.md and the pages in docs/.
fn pages() -> Vec<PathBuf> {
    let pages = samples::pages().into_iter().map(|it| samples::path(&it));
    pages.chain([repository("README.md")]).collect()
}

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("a valid pattern")
}

/// Returns the first group of each match.
fn captures(pattern: &str, text: &str) -> Vec<String> {
    let pattern = regex(pattern);
    let found = pattern.captures_iter(text);
    found.map(|groups| groups[1].to_owned()).collect()
}

/// Returns the expressions of a page that apply to the report.
fn expressions(page: &str, report: &Value) -> Vec<String> {
    let fields = report.as_object().expect("an object").keys();
    let fields: Vec<&str> = fields.map(String::as_str).collect();
    // Paths in the text, such as `.leader.id`.
    let mut found = captures(&format!(r"`(\.(?:{})\b[^`]*)`", fields.join("|")), page);
    // The first column of a table in a section about the JSON, unless it lists URLs or options.
    for section in page.split("\n#").filter(|it| it.contains("status --json")) {
        found.extend(captures(r"(?m)^\| `([^`/-][^`]*)`", section));
    }
    // The arguments of `jq` commands, except those that read the output of `kraftd dump`.
    let lines: Vec<&str> = page.lines().filter(|it| !it.contains("dump ")).collect();
    let commands = lines.join("\n");
    found.extend(captures(r"\bjq (?:-\S+ )*'([^']+)'", &commands));
    found.extend(captures(r"\bjq (?:-\S+ )*(\.[^\s`]*)", &commands));
    found.sort();
    found.dedup();
    found
}

fn jq(program: &str, file: &Path) -> Output {
    let output = new_command("jq").arg(program).arg(file).output_in_time();
    output.expect("this test needs jq")
}

/// Returns whether the expression runs, and reads only fields that exist. By itself, `jq` returns `null` for a missing
/// field.
fn is_valid(expression: &str, file: &Path) -> bool {
    let holds = |condition: String| text(&jq(&condition, file).stdout).trim() == "true";
    if regex(r"^(\.\w+(\[\d*\])?)+$").is_match(expression) {
        return holds(format!(
            "[paths] as $all | [path({expression})] | length > 0 and . - $all == []"
        ));
    }
    let exists = |name: &String| holds(format!(r#"any(paths; .[-1] == "{name}")"#));
    let names = captures(r"\.([a-zA-Z]\w*)", expression);
    jq(expression, file).status.success() && names.iter().all(exists)
}

#[test]
fn documented_jq_expressions_work_on_real_output() {
    needs!(Jq);
    let mut controllers = Controllers::start(|_| String::new(), &[], "");
    // With one voter down, the report has both a leader and findings.
    controllers.cluster.controllers[2].kill();
    let file = controllers.cluster.folder().join("status.json");
    let mut report = Value::Null;
    wait_until("a leader among the other two voters", || {
        let mut command = kraftd(&["status", "--json", "--timeout", "2s"]);
        let output = command
            .arg(&controllers.files[0])
            .output_in_time()
            .expect("runs");
        report = serde_json::from_slice(&output.stdout).expect("JSON");
        fs::write(&file, &output.stdout).expect("writes");
        output.status.success() && report["usable"] == 2 && report["node"]["metadata"].is_object()
    });

    // The check itself must tell a missing field from one that is null.
    for (expression, expected) in [
        (".nodeTrouble", true),
        (".voters[] | select(.trouble) | .id", true),
        (".node.offlinePartitions", false),
        ("node.metadata", false),
        (".voters[] | .missing", false),
    ] {
        assert_eq!(is_valid(expression, &file), expected, "{expression}");
    }

    let (mut count, mut invalid) = (0, Vec::new());
    for page in pages() {
        for expression in expressions(&fs::read_to_string(&page).expect("a page"), &report) {
            count += 1;
            if !is_valid(&expression, &file) {
                invalid.push(format!("{}: {expression}", page.display()));
            }
        }
    }
    assert!(count > 0, "no jq expression was found in the docs");
    assert!(invalid.is_empty(), "{invalid:#?} fail on {report:#}");
}
