//! Tests `scripts/run-tests.sh`, with a script in the place of Cargo.

use std::env;

use testing::{limit::RunInTime, process::new_command, programs::write_program, repository};

const CARGO: &str = r#"#!/bin/sh
case "$*" in
*"--list --ignored") echo "slow::one: test" ;;
*--list) printf 'quick::one: test\nslow::one: test\n\n2 tests, 0 benchmarks\n' ;;
*) echo "$*" ;;
esac
"#;

#[test]
fn a_filter_that_selects_no_test_fails() {
    let folder = tempfile::tempdir().expect("a folder");
    write_program(&folder.path().join("cargo"), CARGO);
    let path = format!(
        "{}:{}",
        folder.path().display(),
        env::var("PATH").expect("a PATH")
    );
    for (words, stale) in [
        ("quick:: --test-threads 4", None),
        ("--ignored slow::", None),
        ("--include-ignored slow:: quick::", None),
        ("--skip slow::", None),
        ("quick:: renamed", Some("renamed")),
        ("slow::", Some("slow::")),
        ("--ignored quick::", Some("quick::")),
        ("--skip renamed", Some("renamed")),
        ("benchmarks", Some("benchmarks")),
    ] {
        let mut command = new_command(repository("scripts/run-tests.sh"));
        command.args(["--test", "it", "--"]).args(words.split(' '));
        let output = command.env("PATH", &path).output_in_time().expect("runs");
        let [printed, error] =
            [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
        assert_eq!(output.status.success(), stale.is_none(), "{words}: {error}");
        match stale {
            None => assert_eq!(
                printed,
                format!("test-optimised --locked --test it -- {words}\n")
            ),
            Some(filter) => assert!(
                error.starts_with(&format!("{filter} selects no test")),
                "{error}"
            ),
        }
    }
}
