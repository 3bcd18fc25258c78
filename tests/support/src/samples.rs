//! The samples of the manual: commands that follow `$ ` in a code block, each with its output below it.
//!
//! A sample is true if a run prints the same words. Numbers, ids, line breaks and the leader may differ. `...`
//! stands for any text. With `UPDATE=1`, the output of the run replaces a sample that is not true.

use std::{env, fs, ops::Range, path::PathBuf, sync::LazyLock};

use regex::Regex;

use crate::repository;

#[derive(Clone, Debug)]
pub struct Sample {
    /// The name of its file in `docs`.
    pub page: String,
    /// The last heading above it.
    pub heading: String,
    pub command: String,
    /// Its position among the samples of the page.
    index: usize,
    indent: String,
    output: Vec<String>,
    /// Where the page has the output.
    lines: Range<usize>,
}

pub fn is_updating() -> bool {
    env::var_os("UPDATE").is_some()
}

/// Returns the names of the pages in `docs`.
pub fn pages() -> Vec<String> {
    let files = fs::read_dir(repository("docs")).expect("the manual");
    let names = files.map(|it| it.expect("a file").file_name().display().to_string());
    names.filter(|it| it.ends_with(".md")).collect()
}

/// Returns the samples of a page in their order.
pub fn of_page(page: &str) -> Vec<Sample> {
    let text = fs::read_to_string(path(page)).expect("a page of the manual");
    let (mut samples, mut heading) = (Vec::<Sample>::new(), "");
    let (mut is_in_block, mut is_in_sample) = (false, false);
    for (number, line) in text.lines().enumerate() {
        let (indent, words) = line.split_at(line.len() - line.trim_start().len());
        if words.starts_with("```") {
            (is_in_block, is_in_sample) = (!is_in_block, false);
        } else if !is_in_block && line.starts_with('#') {
            heading = line.trim_start_matches(['#', ' ']);
        } else if let Some(command) = words.strip_prefix("$ ").filter(|_| is_in_block) {
            is_in_sample = true;
            samples.push(Sample {
                page: page.to_owned(),
                heading: heading.to_owned(),
                command: command.to_owned(),
                index: samples.len(),
                indent: indent.to_owned(),
                output: Vec::new(),
                lines: number + 1..number + 1,
            });
        } else if let Some(sample) = samples.last_mut().filter(|_| is_in_sample) {
            sample.output.push(words.to_owned());
            sample.lines.end += 1;
        }
    }
    samples
}

/// Returns the first sample of a page whose command contains these words.
#[track_caller]
pub fn find(page: &str, words: &str) -> Sample {
    let mut samples = of_page(page).into_iter();
    let found = samples.find(|it| it.command.contains(words));
    found.unwrap_or_else(|| panic!("{page} has no sample with `{words}`"))
}

pub fn path(page: &str) -> PathBuf {
    repository("docs").join(page)
}

impl Sample {
    pub fn shows(&self, output: &str) -> bool {
        let text = self.output.join("\n");
        let pieces = text.split("...").map(|it| regex::escape(&masked(it)));
        let pattern = format!("^{}$", Vec::from_iter(pieces).join(".*"));
        Regex::new(&pattern)
            .expect("a pattern")
            .is_match(&masked(output))
    }

    #[track_caller]
    pub fn assert_shows(&self, output: &str) {
        if self.shows(output) {
            return;
        }
        assert!(
            is_updating(),
            "In {}, the sample of `{}` is not true. UPDATE=1 replaces it with:\n{output}",
            self.page,
            self.command
        );
        let text = fs::read_to_string(path(&self.page)).expect("a page of the manual");
        let mut lines = Vec::from_iter(text.lines().map(|line| format!("{line}\n")));
        let indented = |line| format!("{}{line}", self.indent).trim_end().to_owned() + "\n";
        // Other samples of the page may have changed their length.
        let old = of_page(&self.page).swap_remove(self.index).lines;
        lines.splice(old, output.lines().map(indented));
        fs::write(path(&self.page), lines.concat()).expect("writes");
    }
}

/// Returns the words of a text in one line, with placeholders for those that differ between runs.
fn masked(text: &str) -> String {
    static MASKS: LazyLock<[(Regex, &str); 10]> = LazyLock::new(|| {
        [
            // The last column of `kraftd status`, and the vote, depend on which voter leads.
            (r"(?m)^(\d+ .* (kraftd|java) [\d.]+)  .*$", "$1"),
            (r", (voted for \d+|has not voted)", ""),
            (r"\S*/docs/", "docs/"),
            (r"\s+", " "),
            (r"(^|[^\w-])[\w-]{22}([^\w-]|$)", "${1}ID${2}"),
            (r"\b(leader|follower)\b", "ROLE"),
            (r"\d+(\.\d+)*", "0"),
            (r"0 ?(µs|ms|s|min|h|[kMGT]?B)\b", "0"),
            (r"0((,|, | and )0)+", "0"),
            (r"0%? -> ", ""),
        ]
        .map(|(pattern, mask)| (Regex::new(pattern).expect("a pattern"), mask))
    });
    let mask = |text: String, (pattern, mask): &(Regex, &str)| {
        pattern.replace_all(&text, *mask).into_owned()
    };
    MASKS.iter().fold(text.trim().to_owned(), mask)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_numbers_ids_and_omitted_lines_may_differ() {
        let output = [
            "Cluster MkU3OEVBNTcwNTJENDM2Qg has 3 brokers.",
            "...",
            "Wrote 4 kB.",
        ];
        let sample = Sample {
            output: output.map(str::to_owned).into(),
            ..find("INSPECTING.md", "kraftd")
        };
        let true_one = "Cluster 4L6g3nShT-eMCtK--X86sw has\n12 brokers.\nMore.\nWrote 1.5 MB.\n";
        assert!(sample.shows(true_one));
        for (word, other) in [
            ("brokers", "topics"),
            ("Cluster", "No. Cluster"),
            ("MB.", "MB. Failed."),
        ] {
            assert!(!sample.shows(&true_one.replace(word, other)), "{other}");
        }
    }
}
