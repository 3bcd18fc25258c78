//! Files with mistakes, and keys of exporters that Maven does not have. tests/java/monitors compares with real ones.

use super::{
    Bean, BeanName, Datum,
    file::ExporterFile,
    rules::SlowRule,
    series::{Release, Series},
};

const STATE: &str = "{pattern: 'state: (.+)', name: is_$1, value: 1}";

fn beans() -> [Bean; 1] {
    [Bean {
        name: BeanName {
            domain: "kafka.server",
            properties: vec![("type", "raft-metrics".to_owned())],
        },
        attributes: vec![
            ("current-state".to_owned(), Datum::Text("leader".to_owned())),
            ("request-total".to_owned(), Datum::Double(2e7)),
        ],
    }]
}

/// Returns what is left out, and then the metrics without their help.
fn applied(file: impl AsRef<str>) -> Vec<String> {
    let (rules, mut lines) = ExporterFile::parse(file.as_ref()).expect("YAML").rules();
    let series = Series::of(rules.apply(&beans()).expect("quick rules"), Release::Since1);
    lines.extend(
        series
            .text
            .lines()
            .filter(|it| !it.starts_with("# HELP"))
            .map(str::to_owned),
    );
    lines
}

#[test]
fn a_wrong_rule_is_named_and_the_others_apply() {
    for (rule, cause) in [
        (
            "{pattern: '(?x)a'}",
            "pattern: (?x)a: kraftd does not support the flag (?x)",
        ),
        (
            "{pattern: '(.{99}){99}'}",
            "pattern: (.{99}){99}: it is invalid, or too large",
        ),
        (
            "{pattern: (a), name: $2}",
            "$2 names a group that the pattern does not have",
        ),
        ("{name: a}", "it has no pattern"),
        ("{labels: {a: b}}", "it has help or labels, but no name"),
        ("{valueFactor: half}", "valueFactor: expected a number"),
        ("a", "expected keys with values"),
        (&"a".repeat(5_000), "it is longer than 4096 bytes"),
    ] {
        let expected = [
            &format!("rule 1 is left out: {cause}"),
            "# TYPE is_leader untyped",
            "is_leader 1.0",
        ];
        assert_eq!(applied(format!("rules: [{rule}, {STATE}]")), expected);
    }
    let many = format!("rules: [{}]", "{},".repeat(1_001));
    assert_eq!(applied(many)[0], "only the first 1000 of 1001 rules apply");
    assert_eq!(
        applied("openTelemetry: {}\nrules: []"),
        ["openTelemetry is left out: kraftd does not support it"]
    );
}

#[test]
fn a_file_means_the_same_however_it_is_saved() {
    let clean = format!("lowercaseOutputName: true\nrules:\n- {STATE}\n");
    for file in [
        format!("help: '\u{fc}'# why\nrules: [{STATE}]#why"),
        clean.replace('\n', " \r\n"),
        clean.replace('\n', "\r"),
        clean.replace("true", "Yes"),
        format!("# f\u{fffd}r Kafka\n---\n{clean}"),
        format!("rules: []\nrules: [\n{STATE}\n]"),
        format!("shared: &a {STATE}\nrules:\n- <<: *a"),
    ] {
        assert_eq!(applied(file), applied(&clean));
    }
    assert_eq!(applied("# nothing"), applied("rules: [{}]"));
}

#[test]
fn aliases_and_nesting_have_limits() {
    let doubled =
        String::from_iter((1..40).map(|at| format!("a{at}: &a{at} [*a{0}, *a{0}]\n", at - 1)));
    let repeated = format!("a: &a {}\nb: [{}]", "x".repeat(100_000), "*a,".repeat(100));
    for file in [
        format!("a0: &a0 x\n{doubled}"),
        repeated,
        "[".repeat(100_000),
    ] {
        assert!(ExporterFile::parse(&file).is_err());
    }
}

#[test]
fn one_budget_limits_all_patterns() {
    let omissions = |pattern: &str| {
        let file = format!(
            "a: &a {{pattern: '{pattern}'}}\nrules: [{}]",
            "*a,".repeat(1_000)
        );
        ExporterFile::parse(&file).expect("YAML").rules().1
    };
    let usual =
        r"kafka.server<type=(.+), name=(.+), clientId=(.+), topic=(.+), partition=(.*)><>Value";
    assert_eq!(omissions(usual), [""; 0]);
    let large = omissions(&r"(?=\w{999})".repeat(10));
    assert!(large.len() > 950, "{}", large.len());
    assert!(
        large[0].ends_with("the patterns of the file are too large together"),
        "{}",
        large[0]
    );
}

#[test]
fn a_value_may_be_no_finite_number() {
    for (value, printed) in [
        (".NaN", "a NaN"),
        (".inf", "a Infinity"),
        ("-.Inf", "a -Infinity"),
    ] {
        let lines = applied(format!(
            "rules: [{{pattern: current-state, name: a, value: {value}}}]"
        ));
        assert_eq!(lines, ["# TYPE a untyped", printed]);
    }
}

#[test]
fn a_pattern_cannot_search_for_ever() {
    let file = format!(r"rules: [{{pattern: '(.*)(.*)(.*)(.*)(.*)\1\2\3\4\5(?=!)'}}, {STATE}]");
    let (mut rules, _) = ExporterFile::parse(&file).expect("YAML").rules();
    assert_eq!(rules.apply(&beans()).err(), Some(SlowRule(1)));
    rules.remove(SlowRule(1));
    assert_eq!(rules.apply(&beans()).map(|it| it.len()), Ok(1));
}

#[test]
fn a_port_counts_as_protected_in_doubt() {
    for (file, is_protected) in [
        ("httpServer: {authentication: {basic: {}}}", true),
        ("a: &a {ssl: {}}\n\"http\\x53erver\": {<<: *a}", true),
        ("httpServer: {ssl", true),
        ("httpServer:\n- ssl: {}", true),
        (
            "ssl: false\nhttpServer: {threads: {}} # authentication:",
            false,
        ),
        ("rules: [", false),
    ] {
        assert_eq!(ExporterFile::may_protect_port(file), is_protected, "{file}");
    }
}

#[test]
fn keys_of_newer_exporters_apply() {
    let file = format!(
        "inferCounterTypeFromName: true\nrules: [{STATE}, {{}}]\n\
         includeObjectNameAttributes: {{'kafka.server:type=raft-metrics': [request-total]}}"
    );
    let name = "kafka_server_raft_metrics_request_total";
    assert_eq!(
        applied(file),
        [format!("# TYPE {name} counter"), format!("{name} 2.0E7")]
    );
}
