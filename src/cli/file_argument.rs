//! Lets each command take the file of a node in both ways: as `FILE`, and as `-c FILE`. A command declares only one of
//! them, so a command line that does not parse is tried again in the other form.

use std::{ffi::OsString, path::Path};

use clap::error::ErrorKind;

/// These commands keep the syntax of Kafka's scripts.
const OF_KAFKA: [&str; 3] = ["server", "stop", "storage"];
const OPTIONS: [&str; 2] = ["-c", "--config"];

/// Returns the command lines to try instead of this one, which has caused the error.
pub fn other_forms(words: &[OsString], error: ErrorKind) -> Vec<Vec<OsString>> {
    let has_unexpected_word = matches!(
        error,
        ErrorKind::UnknownArgument | ErrorKind::ValueValidation
    );
    if !has_unexpected_word
        || words
            .get(1)
            .is_none_or(|command| OF_KAFKA.iter().any(|it| command == it))
    {
        return Vec::new();
    }
    let is_option = |word: &OsString| OPTIONS.iter().any(|it| word == it);
    if let Some(at) = words.iter().skip(2).position(is_option).map(|it| it + 2) {
        // As a positional argument, the file comes before all others.
        let file = words.get(at + 1..at + 2);
        return Vec::from_iter(
            file.map(|file| [&words[..2], file, &words[2..at], &words[at + 2..]].concat()),
        );
    }
    let files = (2..words.len())
        .rev()
        .filter(|at| Path::new(&words[*at]).is_file());
    let with_option = |at: usize| [&words[..at], &[OPTIONS[0].into()], &words[at..]].concat();
    files.map(with_option).collect()
}
