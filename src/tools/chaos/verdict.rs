//! What was tested, and what the checkers have found.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{
    fault::Kind,
    history::Event,
    options::{Controllers, Options},
};

pub const FILE: &str = "verdict.json";
pub(super) const NO_MESSAGES: &str = "The messages were not checked, because the run ended early.";
const NOT_ENDED: &str = "The run did not get as far as its checks.";
const MAX_EXAMPLES: usize = 10;

/// A promise that was broken. Those of one checker stand together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Violation {
    LostChange,
    UnexpectedChange,
    ReorderedChange,
    StaleRead,
    DivergedLog,
    DivergedState,
    DivergedReplica,
    LostMessage,
    DuplicatedMessage,
    ReorderedMessage,
    UnexpectedMessage,
    SkippedMessage,
    AbortedRead,
    TornTransaction,
    PollSkipped,
    PollWentBack,
    Stall,
    OffsetWentBack,
    NoRecovery,
    ProgramFailed,
}

impl Violation {
    pub(super) fn is_of_metadata(self) -> bool {
        self <= Violation::StaleRead
    }

    pub(super) fn is_of_messages(self) -> bool {
        (Violation::LostMessage..=Violation::OffsetWentBack).contains(&self)
    }

    pub fn title(self) -> &'static str {
        match self {
            Violation::LostChange => "Acknowledged metadata changes were lost",
            Violation::UnexpectedChange => "The metadata log has changes that it should not have",
            Violation::ReorderedChange => "Metadata changes are out of order",
            Violation::StaleRead => "Reads of metadata were stale",
            Violation::DivergedLog => "The controllers disagree about the committed log",
            Violation::DivergedState => "The state of a controller differs from the committed log",
            Violation::DivergedReplica => "Replicas in sync have different messages",
            Violation::LostMessage => "Messages were lost",
            Violation::DuplicatedMessage => "Messages were duplicated",
            Violation::ReorderedMessage => "Messages are out of order",
            Violation::UnexpectedMessage => "Messages were read that were refused or never sent",
            Violation::SkippedMessage => "Messages never reached the consumer group",
            Violation::AbortedRead => "Messages of aborted transactions were read",
            Violation::TornTransaction => "Transactions were committed in part",
            Violation::PollSkipped => "A consumer skipped messages",
            Violation::PollWentBack => "A consumer went back without a rebalance",
            Violation::Stall => "The consumer group stalled",
            Violation::OffsetWentBack => "Committed offsets went back",
            Violation::NoRecovery => "The cluster did not recover",
            Violation::ProgramFailed => "Your program failed",
        }
    }
}

/// The content of `verdict.json`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Verdict {
    /// PASSED, VIOLATED or INCOMPLETE.
    pub result: String,
    pub seed: u64,
    /// The command line that repeats the plan.
    pub repeat: String,
    pub kraftd_version: String,
    pub kafka_version: String,
    pub controllers: Controllers,
    pub voters: u8,
    pub brokers: u8,
    /// How often each fault came.
    pub faults_injected: BTreeMap<Kind, usize>,
    /// The faults that were asked for and did not come, with the reasons.
    pub faults_left_out: BTreeMap<Kind, String>,
    /// What else the reader should know. These do not change the result.
    pub remarks: Vec<String>,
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
    /// Returns the verdict before anything has happened.
    pub fn of(options: &Options) -> Verdict {
        let reason = |kind| {
            options
                .obstacle(kind)
                .unwrap_or_else(|| "the run ended first".to_owned())
        };
        Verdict {
            seed: options.seed,
            repeat: options.repeat.clone(),
            kraftd_version: env!("CARGO_PKG_VERSION").to_owned(),
            kafka_version: options.kafka_version.clone(),
            controllers: options.controllers,
            voters: options.voters,
            brokers: options.brokers,
            faults_left_out: options.faults.iter().map(|it| (*it, reason(*it))).collect(),
            ..Default::default()
        }
    }

    /// Returns the verdict that holds if the run is killed.
    pub(super) fn before_the_end(mut self) -> Verdict {
        self.unchecked.push(NOT_ENDED.to_owned());
        self.conclude(&[]);
        self
    }

    pub(super) fn has_not_ended(&self) -> bool {
        self.unchecked.iter().any(|it| it == NOT_ENDED)
    }

    /// Whether the history has what the partitions have kept.
    pub(super) fn has_all_messages(&self) -> bool {
        !self.has_not_ended() && !self.unchecked.iter().any(|it| it == NO_MESSAGES)
    }

    /// Counts the faults, and sets the result.
    pub(super) fn conclude(&mut self, events: &[Event]) {
        self.faults_injected.clear();
        for injected in events.iter().filter_map(Event::fault) {
            *self.faults_injected.entry(injected.fault).or_default() += 1;
            self.faults_left_out.remove(&injected.fault);
        }
        self.result = self.headline().to_owned();
    }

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
