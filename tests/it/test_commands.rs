//! Tests that the test commands tell the truth, ask only for what they use, and leave nothing running.

use std::{env, os::unix::fs::symlink, process::Command};

use kraftd::procfs;
use rustix::process::Pid;
use testing::{
    daemons::Daemons,
    limit::LIMIT,
    namespaces,
    process::{new_command, run_to_end},
    programs::write_program,
    repository, rerun,
};

use crate::{cli::home::wait_until, mistakes::site::exit_code_and_output};

const NEEDS_JQ: &str = "cli::status_jq::documented_jq_expressions_work_on_real_output";
const NEEDS_NOTHING: &str = "tidy::nested_imports_are_expanded";

/// Returns whether a command has succeeded, and its output.
fn outcome(command: Command) -> (bool, String) {
    let (code, said) = exit_code_and_output(command);
    (code == Some(0), said)
}

/// Counts two tests of this program, on a machine without jq.
fn count_with(variable: &str) -> (bool, String) {
    let mut command = new_command(repository("scripts/count-tests.sh"));
    command.args(["env", "-u", "NO_SKIPS", "PATH=/nowhere", variable]);
    command.arg(env::current_exe().expect("this program"));
    command.args([NEEDS_JQ, NEEDS_NOTHING]);
    outcome(command)
}

#[test]
fn a_skipped_test_does_not_count_as_passed() {
    let (has_passed, said) = count_with("CI=true");
    assert!(has_passed, "{said:?}");
    for part in [
        &format!("test {NEEDS_JQ} ... skipped, needs jq\n"),
        "test result: ok. 1 passed; 0 failed;",
        "Tests: 1 passed, 0 failed, 1 skipped.\n  1 skipped for lack of jq: install it.\n",
    ] {
        assert!(said.contains(part), "{said:?}");
    }
}

#[test]
fn a_skip_fails_if_none_is_allowed() {
    let (has_passed, said) = count_with("NO_SKIPS=1");
    let end = format!("Tests: 1 passed, 1 failed, 0 skipped.\n  FAILED: {NEEDS_JQ}\n");
    assert!(!has_passed && said.contains(&end), "{said:?}");
}

#[test]
fn a_run_fails_if_any_step_fails_or_no_test_runs() {
    let passes = "echo 'test result: ok. 3 passed; 0 failed; 0 ignored'";
    for (steps, must_pass) in [
        ([passes, "true"], true),
        ([passes, "exit 9"], false),
        (["exit 9", passes], false),
        (["true", "true"], false),
    ] {
        let mut command = new_command(repository("scripts/count-tests.sh"));
        command
            .arg(repository("scripts/side-by-side.sh"))
            .args(steps);
        let (has_passed, said) = outcome(command);
        assert_eq!(
            (has_passed, said.contains("FAILED")),
            (must_pass, !must_pass),
            "{steps:?}: {said:?}"
        );
    }
}

#[test]
#[should_panic(expected = "this program has no test renamed")]
fn an_inner_test_that_does_not_run_fails() {
    let program = new_command(env::current_exe().expect("this program"));
    rerun::assert_passes(program, "renamed", LIMIT);
}

#[test]
#[should_panic(expected = "must begin with `needs!(Namespaces)`")]
fn a_test_gets_no_privilege_that_it_has_not_declared() {
    namespaces::as_root(&["--mount"]);
}

#[test]
fn only_the_daemons_of_a_test_end_with_it() {
    let [(ended, first), (_running, second)] = [(); 2].map(|()| {
        let (daemons, mut command) = (Daemons::watch(), new_command("sh"));
        daemons.mark(command.args(["-c", "setsid sleep 600 >&- 2>&- & echo $!"]));
        let pid = run_to_end("a daemon", command).trim().parse();
        (daemons, pid.ok().and_then(Pid::from_raw).expect("its id"))
    });
    let runs = |pid| procfs::stat(pid).is_some_and(|stat| stat.runs());
    drop(ended);
    wait_until("the end of the first", || !runs(first));
    assert!(runs(second));
}

/// Runs `scripts/setup.sh` on a system that has only these programs, with this release of Java.
fn setup(option: &str, system: &str, java: &str, programs: &str) -> (bool, String) {
    let bin = tempfile::tempdir().expect("a folder");
    let prints = |name: &str, line: &str| {
        write_program(
            &bin.path().join(name),
            &format!("#!/bin/sh\necho '{line}'\n"),
        );
    };
    prints("uname", system);
    prints("id", "1000");
    for name in programs.split(' ') {
        prints(name, &format!("openjdk version \"{java}\""));
    }
    let path = env::var_os("PATH").expect("a PATH");
    for tool in ["grep", "sed"] {
        let found = env::split_paths(&path)
            .map(|dir| dir.join(tool))
            .find(|file| file.exists());
        symlink(found.expect(tool), bin.path().join(tool)).expect("links");
    }
    let mut command = new_command(repository("scripts/setup.sh"));
    command.arg(option).env("PATH", bin.path());
    outcome(command)
}

#[test]
fn each_command_asks_only_for_what_it_uses() {
    for (option, programs) in [
        ("", "cargo cc"),
        ("--kafka", "cargo cc java mvn"),
        ("--tests", "cargo cc java javac mvn openssl prlimit"),
    ] {
        let (is_ready, said) = setup(option, "Linux", "25.0.3", programs);
        assert!(is_ready, "{option}: {said}");
    }
}

#[test]
fn an_unsuitable_machine_is_refused_before_the_build() {
    for (system, java, programs, start) in [
        (
            "Darwin",
            "21",
            "cargo",
            "kraftd runs only on Linux, and this is Darwin.",
        ),
        (
            "Linux",
            "1.8.0_402",
            "cargo cc java mvn",
            "This needs Java 17 or later",
        ),
        ("Linux", "21", "cc java mvn", "missing: cargo."),
    ] {
        let (is_ready, said) = setup("--kafka", system, java, programs);
        assert!(!is_ready && said.starts_with(start), "{said}");
    }
}
