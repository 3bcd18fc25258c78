//! Errors and warnings about a configuration. They are data, so that `kraftd check` can report many of them together.

use std::{
    fmt,
    path::{Path, PathBuf},
};

/// How many wrong entries of one list are reported. Each problem may quote the whole list.
pub(crate) const MAX_MISTAKES: usize = 10;

/// An error in a configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Kafka's own message, if it has one, because users search for it.
    pub message: String,
    /// What to do about it, if the message does not say so.
    pub hint: Option<String>,
    /// The file that cannot be read, if that is the problem. The message names it.
    unreadable_file: Option<PathBuf>,
    /// The system property of Java that would solve the problem.
    missing_option: Option<&'static str>,
}

impl Problem {
    pub fn new(message: impl Into<String>) -> Problem {
        Problem {
            message: message.into(),
            hint: None,
            unreadable_file: None,
            missing_option: None,
        }
    }

    /// Returns the problem of a file that cannot be read, or has the wrong format.
    pub fn unreadable(path: &Path, reason: impl fmt::Display) -> Problem {
        Problem {
            unreadable_file: Some(path.to_owned()),
            ..Problem::new(format!("cannot read {}: {reason}", path.display()))
        }
    }

    /// Notes that this system property would solve the problem.
    pub(crate) fn for_lack_of(self, option: &'static str) -> Problem {
        Problem {
            missing_option: Some(option),
            ..self
        }
    }

    /// Returns a warning if a system property would solve the problem.
    pub(crate) fn as_missing_option(&self) -> Option<Warning> {
        let text = format!(
            "the node would not start from this shell: {}",
            self.on_one_line()
        );
        Some(Warning::new(self.missing_option?, text))
    }

    /// Puts `context` and a colon in front of the message.
    pub fn within(self, context: &str) -> Problem {
        Problem {
            message: format!("{context}: {}", self.message),
            ..self
        }
    }

    pub fn hint(self, hint: impl Into<String>) -> Problem {
        Problem {
            hint: Some(hint.into()),
            ..self
        }
    }

    /// Returns the message and the hint on one line, for a log.
    pub fn on_one_line(&self) -> String {
        let hint = self.hint.iter().map(|hint| format!(": {hint}"));
        hint.fold(self.message.clone(), |all, hint| all + &hint)
    }

    /// Like [`Problem::hint`], unless there already is a hint.
    pub(crate) fn or_hint(self, hint: impl Into<String>) -> Problem {
        match self.hint {
            Some(_) => self,
            None => self.hint(hint),
        }
    }

    /// Adds a hint if the value contains something that was probably typed or pasted by mistake: a comment,
    /// quotation marks, a character outside ASCII, or a blank where a line was broken.
    pub(crate) fn hint_at_typo_in(self, value: &str) -> Problem {
        if has_comment(value) {
            return self.hint(COMMENT_HINT);
        }
        if !value.is_ascii() {
            return self.hint(format!("the value {NOT_ASCII}"));
        }
        if is_quoted(value) {
            return self.hint(QUOTES_HINT);
        }
        let mut items = value.split(',').map(str::trim);
        match items.find(|item| item.contains(char::is_whitespace)) {
            Some(item) => self.hint(format!(
                "remove the space in '{item}'; it may come from a wrapped line"
            )),
            None => self,
        }
    }
}

/// Returns whether a value is followed by a comment, which Java's properties files do not support.
pub(crate) fn has_comment(value: &str) -> bool {
    let mut words = value.split_whitespace();
    words.any(|word| word.starts_with(['#', '!']))
}

pub(crate) const COMMENT_HINT: &str =
    "a comment needs a line of its own: after a value, it is read as part of the value";

/// Follows the place of such a character, which may be invisible.
pub(crate) const NOT_ASCII: &str = "has a character outside ASCII, which Java reads as ISO-8859-1. Replace it with its ASCII form, delete it, or write it as an escape such as \\u00e9";

pub(crate) fn is_quoted(value: &str) -> bool {
    value.starts_with(QUOTES)
}

pub(crate) const QUOTES: [char; 2] = ['"', '\''];

pub(crate) const QUOTES_HINT: &str = "the quotes are read as part of the value; remove them";

/// Returns a problem in the form that Scala's `require` gives to Kafka's messages.
pub(super) fn requirement(what: impl AsRef<str>) -> Problem {
    Problem::new(format!("requirement failed: {}", what.as_ref()))
}

impl std::error::Error for Problem {}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        match &self.hint {
            Some(hint) => write!(f, "\nhint: {hint}"),
            None => Ok(()),
        }
    }
}

/// A setting that is probably not intended, but does not stop the start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Warning {
    pub kind: WarningKind,
    /// The key that the warning is about.
    pub key: String,
    pub text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WarningKind {
    /// A value contains a variable for which no config provider has a value.
    UnresolvedVariable,
    /// Such a variable names a Secret. A running node may still have its value.
    UnreadSecret,
    /// A line has a character that Java may read differently than it was typed.
    NotAscii,
    Other,
}

impl Warning {
    pub fn new(key: impl Into<String>, text: String) -> Warning {
        Warning {
            kind: WarningKind::Other,
            key: key.into(),
            text,
        }
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Everything that is wrong with a configuration, as far as it could be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// The file that the user must correct.
    pub file: Option<PathBuf>,
    /// Never empty.
    pub problems: Vec<Problem>,
}

impl ConfigError {
    pub fn invalid(what: impl Into<String>) -> ConfigError {
        Problem::new(what).into()
    }

    /// Returns an error if there are problems.
    pub fn of(problems: Vec<Problem>) -> Result<(), ConfigError> {
        if problems.is_empty() {
            Ok(())
        } else {
            Err(problems.into())
        }
    }

    /// Adds the problems that it does not have yet.
    pub fn and(mut self, others: Vec<Problem>) -> ConfigError {
        for other in others {
            if !self.problems.contains(&other) {
                self.problems.push(other);
            }
        }
        self
    }

    /// Adds the name of the file, which is printed in front of each problem.
    pub fn in_file(self, file: &Path) -> ConfigError {
        ConfigError {
            file: Some(file.to_owned()),
            ..self
        }
    }
}

impl std::error::Error for ConfigError {}

impl From<Problem> for ConfigError {
    fn from(problem: Problem) -> ConfigError {
        vec![problem].into()
    }
}

impl From<Vec<Problem>> for ConfigError {
    /// The list must not be empty.
    fn from(problems: Vec<Problem>) -> ConfigError {
        ConfigError {
            file: None,
            problems,
        }
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |problem: &Problem| match &self.file {
            Some(file) if problem.unreadable_file != self.file => {
                format!("{}: {problem}", file.display())
            }
            Some(_) | None => problem.to_string(),
        };
        let texts: Vec<String> = self.problems.iter().map(text).collect();
        f.write_str(&texts.join("\n"))
    }
}
