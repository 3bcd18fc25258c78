//! Gives lines their priority in the journal of systemd, which takes it from a prefix (sd-daemon(3)).

use std::{borrow::Cow, env, os::fd::AsFd};

use rustix::fs::fstat;
use tracing::Level;

/// Whether this output leads to the journal. A child with another output still inherits the variable.
pub(super) fn is_journal(output: impl AsFd) -> bool {
    let id = fstat(output).map(|it| format!("{}:{}", it.st_dev, it.st_ino));
    id.is_ok_and(|id| env::var("JOURNAL_STREAM") == Ok(id))
}

/// Returns the lines with the prefix of a level. Lines without one have the priority `info`.
pub(super) fn with_priority(lines: &[u8], level: Level, is_journal: bool) -> Cow<'_, [u8]> {
    let prefix: &[u8] = match level {
        Level::ERROR if is_journal => b"<3>",
        Level::WARN if is_journal => b"<4>",
        _ => return lines.into(),
    };
    let lines = lines.split_inclusive(|byte| *byte == b'\n');
    lines
        .flat_map(|line| [prefix, line])
        .flatten()
        .copied()
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_line_of_a_warning_or_an_error_gets_its_priority() {
        let lines = b"cause\n\thint\n";
        assert_eq!(
            *with_priority(lines, Level::ERROR, true),
            *b"<3>cause\n<3>\thint\n"
        );
        assert_eq!(
            *with_priority(lines, Level::WARN, true),
            *b"<4>cause\n<4>\thint\n"
        );
        assert_eq!(*with_priority(lines, Level::INFO, true), *lines);
        assert_eq!(*with_priority(lines, Level::ERROR, false), *lines);
    }
}
