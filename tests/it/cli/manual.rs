//! `kraftd manual DIR`, and help texts that fit a terminal with 80 columns.

use std::fs;

use testing::{limit::RunInTime, process::new_command};

use crate::cli::home::text;

fn kraftd(words: &[&str]) -> std::process::Output {
    let mut command = new_command(env!("CARGO_BIN_EXE_kraftd"));
    command.args(words).output_in_time().expect("kraftd runs")
}

#[test]
fn man_pages_and_completions_are_written() {
    let dir = tempfile::tempdir().expect("a folder");
    let share = dir.path().join("share");
    let output = kraftd(&["manual", share.to_str().expect("a path in ASCII")]);
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    for (file, content) in [
        ("man/man1/kraftd.1", "kraftd\\-status(1)"),
        ("man/man1/kraftd-storage-format.1", "\\-\\-cluster\\-id"),
        (
            "bash-completion/completions/kraftd.bash",
            "--ignore-formatted",
        ),
        ("zsh/site-functions/_kraftd", "#compdef kraftd"),
        (
            "fish/vendor_completions.d/kraftd.fish",
            "complete -c kraftd",
        ),
    ] {
        let written = fs::read_to_string(share.join(file)).expect(file);
        assert!(written.contains(content), "{file}: {written}");
    }
    let hidden = share.join("man/man1/kraftd-tethered.1");
    assert!(!hidden.exists(), "a command for kraftd itself has no page");
}

#[test]
fn help_has_80_columns() {
    for words in [
        &["--help"][..],
        &["server", "--help"],
        &["status", "--help"],
        &["storage", "format", "--help"],
        &["cluster", "start", "--help"],
    ] {
        let help = text(&kraftd(words).stdout);
        let long = help.lines().find(|line| line.chars().count() > 80);
        assert_eq!(long, None, "{words:?}");
        assert!(help.lines().count() > 10, "{words:?}: {help}");
    }
}
