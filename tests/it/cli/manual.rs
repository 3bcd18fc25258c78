//! `kraftd manual DIR`, and help texts that fit a terminal with 80 columns.

use std::{fs, path::Path};

use testing::{limit::RunInTime, process::new_command, repository};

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
fn the_help_says_where_the_launcher_and_the_manual_are() {
    let help = text(&kraftd(&["--help"]).stdout);
    for (before, file) in [
        ("JAVA_HOME=", "bin/java"),
        ("The manual is in ", "MIGRATION.md"),
    ] {
        let folder = help
            .lines()
            .find_map(|line| line.trim().strip_prefix(before));
        let path = Path::new(folder.expect(before)).join(file);
        assert!(path.is_absolute() && path.exists(), "{help}");
    }
}

#[test]
fn help_has_80_columns() {
    let root = repository("").display().to_string();
    for words in [
        &["--help"][..],
        &["server", "--help"],
        &["status", "--help"],
        &["storage", "format", "--help"],
        &["cluster", "start", "--help"],
    ] {
        // A path cannot be wrapped, so the place of the checkout must not count.
        let help = text(&kraftd(words).stdout).replace(&root, "/usr/share/kraftd/");
        let long = help.lines().find(|line| line.chars().count() > 80);
        assert_eq!(long, None, "{words:?}");
        assert!(help.lines().count() > 10, "{words:?}: {help}");
    }
}
