//! A finding and its remedy, as data and as text. Scripts read the JSON, so the serialized names must not change.

use std::fmt;

use kraftd_protocol::NodeId;
use serde::Serialize;

use super::Code;
use crate::{installation, status::Level};

/// The page that explains each code, and has the procedures.
const PAGE: &str = "TROUBLESHOOTING.md";
/// Begins each line of a printed finding that is to be copied as it stands. Such a line must not be wrapped.
pub(crate) const VERBATIM: &str = "        ";

/// The cause of a problem, and what to do about it.
#[derive(Serialize)]
pub struct Finding {
    pub code: Code,
    pub level: Level,
    /// The cause, and then each of its effects on a line.
    pub what: String,
    /// The steps as text.
    pub remedy: String,
    /// Steps with the same condition form one way to solve the problem. The safest way comes first.
    pub steps: Vec<Step>,
    /// Whether another log than the leader's may be the right one.
    #[serde(skip)]
    pub(in crate::status) is_split: bool,
}

/// One thing for the operator to do.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Step {
    /// The condition, if there is one. Only the operator can tell whether it holds.
    pub when: Option<String>,
    pub action: String,
    /// The nodes that it is about. The commands are for their hosts. Without a node, they are for this host.
    pub nodes: Vec<NodeId>,
    /// Commands for a shell, without placeholders.
    pub commands: Vec<String>,
    /// Lines for a file.
    pub lines: Vec<String>,
    /// The messages or the metadata that the step can lose.
    pub loses: Option<String>,
}

impl Finding {
    /// Returns a warning without steps.
    pub(super) fn new(code: Code, what: impl Into<String>) -> Finding {
        Finding {
            code,
            level: Level::Warning,
            what: what.into(),
            remedy: String::new(),
            steps: Vec::new(),
            is_split: false,
        }
    }

    pub(super) fn split_if(self, is_split: bool) -> Finding {
        Finding { is_split, ..self }.critical_if(is_split)
    }

    pub(super) fn critical_if(mut self, is_critical: bool) -> Finding {
        if is_critical {
            self.raise(Level::Critical);
        }
        self
    }

    pub(super) fn at(self, level: Level) -> Finding {
        Finding { level, ..self }
    }

    pub(super) fn raise(&mut self, level: Level) {
        self.level = self.level.max(level);
    }

    /// Adds the reasons why partitions have no leader.
    pub(super) fn add_outages(&mut self, reasons: Vec<String>) {
        if !reasons.is_empty() {
            self.raise(Level::Critical);
        }
        self.add_effects(reasons);
    }

    pub(super) fn add_effects(&mut self, effects: impl IntoIterator<Item = String>) {
        for effect in effects {
            self.what = format!("{}\n{effect}", self.what);
        }
    }

    /// Replaces the steps, because they rest on metadata that may be stale, and need an active controller.
    pub(super) fn postpone(&mut self) {
        self.level = self.level.min(Level::Unknown);
        self.steps = vec![Step::new(
            "This finding may be out of date. Ask again when the quorum has a leader, and its controllers have caught up.",
        )];
        self.remedy = remedy(self.code, &self.steps);
    }

    /// Adds the way to try first.
    pub(super) fn first(mut self, steps: impl IntoIterator<Item = Step>) -> Finding {
        self.steps.extend(steps);
        self.remedy = remedy(self.code, &self.steps);
        self
    }

    /// Adds a way with a condition, unless it has no steps.
    pub(super) fn when(self, condition: &str, steps: impl IntoIterator<Item = Step>) -> Finding {
        self.first(steps.into_iter().map(|step| Step {
            when: Some(condition.to_owned()),
            ..step
        }))
    }
}

impl Step {
    pub(super) fn new(action: impl Into<String>) -> Step {
        Step {
            action: action.into(),
            ..Step::default()
        }
    }

    /// Returns the step that names a procedure of the manual. `detail` continues its sentence.
    pub(super) fn follow(heading: &str, detail: &str) -> Step {
        let section = installation::section(heading, PAGE);
        Step::new(format!("Follow {section}{detail}."))
    }

    pub(super) fn on(mut self, nodes: &[NodeId]) -> Step {
        self.nodes.extend(nodes);
        self
    }

    pub(super) fn run(mut self, command: String) -> Step {
        self.commands.push(command);
        self
    }

    pub(super) fn line(mut self, line: String) -> Step {
        self.lines.push(line);
        self
    }

    /// `loss` continues the words `This loses`.
    pub(super) fn losing(self, loss: impl Into<String>) -> Step {
        Step {
            loses: Some(loss.into()),
            ..self
        }
    }
}

fn remedy(code: Code, steps: &[Step]) -> String {
    // The report indents the whole remedy.
    let verbatim = &VERBATIM[2..];
    let mut lines = Vec::new();
    for way in steps.chunk_by(|one, next| one.when == next.when) {
        let condition = way[0].when.as_ref();
        lines.extend(condition.map(|it| format!("{it}:")));
        let indent = if condition.is_some() { "  " } else { "" };
        for (step, number) in way.iter().zip(1..) {
            let number = match way.len() {
                1 => String::new(),
                _ => format!("{number}. "),
            };
            lines.push(format!("{indent}{number}{}", step.action));
            let below = format!("{indent}{}", " ".repeat(number.len()));
            lines.extend(
                step.loses
                    .iter()
                    .map(|it| format!("{below}This loses {it}.")),
            );
            let copied = step.lines.iter().chain(&step.commands);
            lines.extend(copied.map(|it| format!("{verbatim}{it}")));
        }
    }
    lines.push(format!("More: {}#{code}", installation::page(PAGE)));
    lines.join("\n")
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [what, remedy] = [&self.what, &self.remedy].map(|it| it.replace('\n', "\n  "));
        write!(f, "! {what}\n  {remedy}")
    }
}
