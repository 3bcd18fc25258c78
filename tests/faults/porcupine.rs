//! Runs Porcupine, a third-party linearizability checker (`tests/faults/porcupine`, in Go), and tests it with
//! histories that it must reject.

use std::{
    io::Write,
    path::{Path, PathBuf},
    process::Stdio,
};

use kraftd::chaos::history::{Action, Call, Operation, Outcome};
use testing::{
    kafka::{lock, target_dir},
    limit::{RunInTime, in_time},
    process::new_command,
};

/// Returns the program, and builds it if necessary. The first build downloads Porcupine.
pub fn build() -> PathBuf {
    let program = target_dir().join("porcupine").join("check");
    let _lock = lock("porcupine");
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/faults/porcupine");
    let mut command = new_command("go");
    command
        .args(["build", "-buildvcs=false", "-o"])
        .arg(&program)
        .arg(".");
    let output = command
        .current_dir(source)
        .output_in_time()
        .unwrap_or_else(|error| {
            panic!("cannot run `go`: {error}. Run scripts/setup.sh --ci, which installs it")
        });
    assert!(
        output.status.success(),
        "go could not build the checker:\n{}",
        String::from_utf8_lossy(&output.stderr)
    );
    program
}

/// Checks a history, and writes visualizations of errors to `folder`. Returns the output of the program, as an error
/// if the history is not linearizable or could not be checked.
pub fn check(program: &Path, operations: &[Operation], folder: &Path) -> Result<String, String> {
    let mut child = new_command(program)
        .arg(folder)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("the checker");
    let mut input = child.stdin.take().expect("a pipe");
    let lines = operations
        .iter()
        .map(|it| serde_json::to_string(it).expect("plain data") + "\n");
    input
        .write_all(lines.collect::<String>().as_bytes())
        .expect("it reads all before it says anything");
    drop(input);
    let output = in_time(|| child.wait_with_output()).expect("its end");
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    match output.status.success() {
        true => Ok(said),
        false => Err(said),
    }
}

/// An operation in a test: client, object, action, value, outcome, start and end.
type Line = (usize, &'static str, Action, Option<i64>, Outcome, u64, u64);

#[track_caller]
fn judge(lines: &[Line]) -> Result<String, String> {
    let operation = |line: &Line| {
        let (client, object, action, value, outcome, start_us, end_us) = *line;
        Operation {
            client,
            object: object.to_owned(),
            era: 0,
            action,
            value,
            topic_id: None,
            call: Call {
                start_us,
                end_us,
                outcome,
                error: None,
            },
        }
    };
    let operations: Vec<Operation> = lines.iter().map(operation).collect();
    let folder = tempfile::tempdir().expect("a folder");
    check(&build(), &operations, folder.path())
}

const R: &str = "register";
const T: &str = "topic";
const P: &str = "producer-ids";

#[test]
fn linearizable_histories_pass() {
    use Action::*;
    use Outcome::*;
    let said = judge(&[
        (0, R, Read, None, Done, 0, 1),
        (0, R, Write, Some(1), Done, 2, 5),
        // Concurrent with the write, so either value is right.
        (1, R, Read, None, Done, 3, 4),
        (2, R, Read, Some(1), Done, 3, 4),
        // The outcome is unknown, and the value appears later.
        (1, R, Write, Some(2), Unknown, 6, 7),
        (0, R, Read, Some(1), Done, 8, 9),
        (0, R, Read, Some(2), Done, 10, 11),
        // Never done.
        (2, R, Write, Some(3), Failed, 12, 13),
        (0, T, Create, None, Done, 0, 1),
        (1, T, Create, None, Refused, 2, 3),
        (1, T, Delete, None, Unknown, 4, 5),
        (1, T, Delete, None, Refused, 6, 7),
        (0, P, Allocate, Some(0), Done, 0, 1),
        (1, P, Allocate, None, Unknown, 0, 1),
        (1, P, Allocate, Some(2000), Done, 2, 5),
        (0, P, Allocate, Some(3000), Done, 2, 5),
    ]);
    assert_eq!(
        said.as_deref().map(str::trim),
        Ok("14 operations on 3 objects")
    );
}

/// A leader that is not active yet answers dozens of requests with NOT_CONTROLLER. The read and the refusal show that
/// none of these had an effect.
#[test]
fn many_unknown_outcomes_are_checked_quickly() {
    use Action::*;
    use Outcome::*;
    let mut lines = vec![
        (0, R, Write, Some(0), Done, 0, 1),
        (0, T, Create, None, Done, 0, 1),
    ];
    for number in 2..42 {
        lines.push((0, R, Write, Some(number as i64), Unknown, number, number));
        lines.push((0, T, Delete, None, Unknown, number, number));
    }
    lines.extend([
        (0, R, Read, Some(0), Done, 50, 51),
        (0, T, Create, None, Refused, 50, 51),
    ]);
    judge(&lines).expect("linearizable");
}

#[test]
fn non_linearizable_histories_are_reported() {
    use Action::*;
    use Outcome::*;
    let cases: &[(&str, &[Line])] = &[
        (
            "a write that is lost",
            &[
                (0, R, Write, Some(1), Done, 0, 1),
                (0, R, Write, Some(2), Done, 2, 3),
                (1, R, Read, Some(1), Done, 4, 5),
            ],
        ),
        (
            "a read that goes back",
            &[
                (0, R, Write, Some(1), Done, 0, 1),
                (0, R, Write, Some(2), Unknown, 2, 3),
                (1, R, Read, Some(2), Done, 4, 5),
                (2, R, Read, Some(1), Done, 6, 7),
            ],
        ),
        ("a value from nowhere", &[(0, R, Read, Some(7), Done, 0, 1)]),
        (
            "a topic that is created twice",
            &[
                (0, T, Create, None, Done, 0, 1),
                (1, T, Create, None, Done, 2, 3),
            ],
        ),
        (
            "a topic that is gone",
            &[
                (0, T, Create, None, Done, 0, 1),
                (1, T, Delete, None, Refused, 2, 3),
            ],
        ),
        (
            "a deleted topic that is still there",
            &[
                (0, T, Create, None, Done, 0, 1),
                (0, T, Delete, None, Done, 2, 3),
                (1, T, Create, None, Refused, 4, 5),
            ],
        ),
        (
            "ids that are given twice",
            &[
                (0, P, Allocate, Some(1000), Done, 0, 9),
                (1, P, Allocate, Some(1000), Done, 1, 8),
            ],
        ),
        (
            "ids that go back",
            &[
                (0, P, Allocate, Some(2000), Done, 0, 1),
                (1, P, Allocate, Some(1000), Done, 2, 3),
            ],
        ),
    ];
    for (what, lines) in cases {
        let said = judge(lines).expect_err(what);
        assert!(said.contains("is not linearizable"), "{what}: {said}");
    }
}
