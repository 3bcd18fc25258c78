//! What the checkers have found.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

const MAX_EXAMPLES: usize = 10;

/// A promise that was broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Violation {
    LostChange,
    UnexpectedChange,
    ReorderedChange,
    StaleRead,
    DivergedLog,
    LostMessage,
    DuplicatedMessage,
    ReorderedMessage,
    UnexpectedMessage,
    SkippedMessage,
    OffsetWentBack,
    NoRecovery,
    ProgramFailed,
}

impl Violation {
    pub fn title(self) -> &'static str {
        match self {
            Violation::LostChange => "Acknowledged metadata changes were lost",
            Violation::UnexpectedChange => "The metadata log has changes that it should not have",
            Violation::ReorderedChange => "Metadata changes are out of order",
            Violation::StaleRead => "Reads of metadata were stale",
            Violation::DivergedLog => "The controllers disagree about the committed log",
            Violation::LostMessage => "Messages were lost",
            Violation::DuplicatedMessage => "Messages were duplicated",
            Violation::ReorderedMessage => "Messages are out of order",
            Violation::UnexpectedMessage => "Messages were read that were refused or never sent",
            Violation::SkippedMessage => "Messages never reached the consumer group",
            Violation::OffsetWentBack => "Committed offsets went back",
            Violation::NoRecovery => "The cluster did not recover",
            Violation::ProgramFailed => "Your program failed",
        }
    }
}

/// The content of `verdict.json`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Verdict {
    pub violations: BTreeMap<Violation, Cases>,
    /// The checks that could not be made, with the reasons.
    pub unchecked: Vec<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Cases {
    pub count: usize,
    /// The first few.
    pub examples: Vec<String>,
}

impl Verdict {
    pub(super) fn add(&mut self, violation: Violation, case: String) {
        let cases = self.violations.entry(violation).or_default();
        cases.count += 1;
        if cases.examples.len() < MAX_EXAMPLES {
            cases.examples.push(case);
        }
    }

    pub fn has_passed(&self) -> bool {
        self.violations.is_empty() && self.unchecked.is_empty()
    }

    pub(super) fn headline(&self) -> &'static str {
        match (self.violations.is_empty(), self.unchecked.is_empty()) {
            (true, true) => "PASSED",
            (true, false) => "INCOMPLETE",
            (false, _) => "VIOLATED",
        }
    }
}
